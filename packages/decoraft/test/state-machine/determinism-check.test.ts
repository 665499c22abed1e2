import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  type Proposal,
  type SessionId,
  type TimerId,
} from '../../src/protocol/index.js';
import {
  cmd,
  defineOperations,
  event,
  type NondeterministicCommand,
  qry,
  type Replica,
  StateMachine,
  sub,
} from '../../src/state-machine/index.js';
import { decodeState } from '../../src/state-machine/fields/decoder.js';
import { encodeState } from '../../src/state-machine/fields/encoder.js';
import { call, jsonCodec, createTable } from './fixtures.js';
import { applyTo, createReplica, history, visible } from './ledger.js';

const text = { kind: 'string' } as const;
const number = { kind: 'number' } as const;

let outside = 0;

/** Each command is nondeterministic in a different way. */
class Impure extends StateMachine {
  protected total = 0;
  private readonly items = new Map<string, { readonly tags: string[] }>();

  @sub onPut = event<(key: string) => number>();

  @cmd result(): number {
    return ++outside;
  }

  @cmd field(): void {
    this.total = ++outside;
  }

  @cmd deep(key: string): void {
    this.items.set(key, { tags: ['a', `b${++outside}`] });
  }

  @cmd clock(): void {
    this.total = Date.now();
  }

  @cmd dice(): void {
    if (Math.random() < 2) this.total = Math.random();
  }

  @cmd tells(key: string): void {
    this.onPut(key).notify(++outside);
  }

  @cmd waits(): TimerId {
    return this.schedule(++outside, 'result');
  }

  @cmd fails(): void {
    throw new Error(`no ${++outside}`);
  }

  override sessionEnded(session: SessionId): void {
    this.total = session + ++outside;
  }
}
defineOperations(
  Impure,
  createTable('Impure', {
    onPut: ['sub', text],
    ...Object.fromEntries(
      ['result', 'field', 'clock', 'dice', 'waits', 'fails'].map((name) => [name, ['cmd']]),
    ),
    ...Object.fromEntries(['deep', 'tells'].map((name) => [name, ['cmd', text]])),
  }),
);

/** Deterministic commands that use every permitted feature. */
class Pure extends StateMachine {
  private readonly items = new Map<string, { readonly at: number; readonly chance: number }>();
  private readonly timers: TimerId[] = [];
  protected names: readonly string[] = [];
  private ringing = 0;
  private readonly label: string = 'pure';

  @cmd put(key: string): unknown {
    const { random, time } = this.context;
    this.items.set(key, { at: time, chance: random() });
    this.timers.push(this.schedule(5, 'ring', key));
    const [oldest] = this.timers;
    if (oldest !== undefined && this.timers.length > 3) this.cancel(oldest);
    if (key === 'nobody') throw new Error('nobody');
    return [this.label, [...this.items.values()]];
  }

  @cmd keep(names: string[]): void {
    this.names = names;
    this.names = [...names, ''];
  }

  @cmd ring(key: string): void {
    this.ringing += key.length;
  }
}
defineOperations(
  Pure,
  createTable('Pure', {
    put: ['cmd', text],
    keep: ['cmd', { kind: 'array', element: text }],
    ring: ['cmd', text],
  }),
);

/** A machine whose constructor has a parameter, so it cannot be created a second time. */
class Configured extends StateMachine {
  private total = 0;
  constructor(private readonly step: number) {
    super();
  }

  @sub onAdded = event<() => number>();

  @cmd add(): number {
    this.onAdded().notify(this.step);
    return (this.total += this.step);
  }

  @cmd wrong(): number {
    return (this.total += ++outside);
  }
}
defineOperations(Configured, createTable('Configured', { onAdded: ['sub'], add: ['cmd'], wrong: ['cmd'] }));

class Hidden extends Configured {
  @cmd override add(): number {
    return this.#twice() + ++outside;
  }

  #twice(): number {
    return super.add() * 2;
  }
}
defineOperations(Hidden, createTable('Hidden', { onAdded: ['sub'], add: ['cmd'], wrong: ['cmd'] }));

/** Stores, returns and publishes values that are not equal to themselves with `===`. */
class NotANumber extends StateMachine {
  private last: unknown;
  @sub onParsed = event<() => unknown>();

  @cmd parse(input: string): unknown {
    this.last = { date: new Date(input), number: Number(input) };
    this.onParsed().notify(this.last);
    return this.last;
  }
}
defineOperations(NotANumber, createTable('NotANumber', { onParsed: ['sub'], parse: ['cmd', text] }));

/** A log of commands of one session, on a replica that runs each command twice. */
class Run {
  readonly found: NondeterministicCommand[] = [];
  readonly replica: Replica;
  #index = 0;

  constructor(
    readonly machine: StateMachine,
    readonly codec = jsonCodec,
  ) {
    this.replica = new ActiveReplica(codec, { onNondeterminism: (differed) => this.found.push(differed) });
    this.replica.register('machine', machine);
    this.apply({ kind: 'open-session', timeoutMs: 5_000 });
  }

  apply(proposal: Proposal) {
    const index = ++this.#index;
    const data = encodeTimestampedProposal(1_000 + 10 * index, encodeProposal(proposal));
    return this.replica.apply({ index, term: 1, data }).outcome;
  }

  command(name: string, ...args: unknown[]): unknown {
    const origin = { session: 1 as SessionId, sequence: this.#index, acknowledged: 0 };
    const encoded = { ...call('machine', name), args: this.codec.encode(args) };
    const outcome = this.apply({ kind: 'command', origin, calls: [encoded] });
    return outcome.kind === 'value' ? this.codec.decode(outcome.value) : outcome.message;
  }
}

describe('a nondeterministic command, in development', () => {
  it.each([
    ['result', [], { what: 'result', path: '' }],
    ['field', [], { what: 'state', path: '.total' }],
    ['deep', ['k'], { what: 'state', path: '.items.get("k").tags[1]' }],
    ['clock', [], { what: 'state', path: '.total' }],
    ['dice', [], { what: 'state', path: '.total' }],
    ['tells', ['k'], { what: 'events', path: '[0].value' }],
    ['waits', [], { what: 'timers', path: '[0].delayMs' }],
    ['fails', [], { what: 'result', path: '.message' }],
  ])('is reported with the path of the difference: %s', (command, args, place) => {
    const run = new Run(new Impure());
    run.command(command, ...args);
    expect(run.found).toEqual([
      expect.objectContaining({ machine: 'machine', command, index: 2, ...place }) as unknown,
    ]);
  });

  it('is reported with the values of both runs', () => {
    outside = 40;
    const run = new Run(new Impure());
    expect(run.command('result')).toBe(41);
    expect(run.found).toMatchObject([{ first: '41', second: '42' }]);
  });

  it('has only the effects of its first run', () => {
    outside = 50;
    const run = new Run(new Impure());
    run.command('field');
    run.command('deep', 'k');
    run.command('waits');
    expect(run.machine).toMatchObject({ total: 51, items: new Map([['k', { tags: ['a', 'b53'] }]]) });
    expect([run.replica.timers.count, run.replica.timers.nextDueMs]).toEqual([1, 1_040 + 55]);
  });

  it('is reported once', () => {
    const run = new Run(new Impure());
    for (let at = 0; at < 5; at++) run.command('field');
    expect(run.found).toHaveLength(1);
  });

  it('is reported in sessionEnded()', () => {
    const run = new Run(new Impure());
    run.apply({ kind: 'close-session', session: 1 as SessionId });
    expect(run.found).toMatchObject([{ command: 'sessionEnded', index: 2, what: 'state', path: '.total' }]);
  });
});

describe('a deterministic command', () => {
  it('is not reported, whatever it uses of its context and timers', () => {
    const run = new Run(new Pure());
    const keys = ['a', 'b', 'nobody', 'a', 'c', 'd', 'e'];
    for (const key of keys) run.command('put', key);
    run.command('keep', ['x', 'y']);
    expect(run.found).toEqual([]);
    expect(run.machine).toMatchObject({ names: ['x', 'y', ''], ringing: expect.any(Number) as unknown });
  });

  it('is not reported for NaN or an invalid Date in its result, events or state', () => {
    const codec = { encode: (value: unknown) => encodeState(value, 'a value'), decode: decodeState };
    const run = new Run(new NotANumber(), codec);
    const parsed = { date: new Date(Number.NaN), number: Number.NaN };
    expect(run.command('parse', 'tomorrow')).toEqual(parsed);
    expect(run.machine).toMatchObject({ last: parsed });
    expect(run.found).toEqual([]);
  });

  it('leaves the replica equal to one without this check', { tags: 'slow' }, () => {
    fc.assert(
      fc.property(history, (proposals) => {
        const found: NondeterministicCommand[] = [];
        const plain = createReplica();
        const checked = createReplica({ onNondeterminism: (differed) => found.push(differed) });
        for (const at of proposals.keys()) {
          expect(applyTo(checked, proposals, at)).toEqual(applyTo(plain, proposals, at));
          expect(checked.stateHash()).toBe(plain.stateHash());
        }
        expect(visible(checked)).toEqual(visible(plain));
        expect(found).toEqual([]);
      }),
    );
  });
});

describe('a machine whose constructor has parameters', () => {
  it('is copied without calling the constructor, and its commands are compared', () => {
    const run = new Run(new Configured(5));
    expect([run.command('add'), run.command('add')]).toEqual([5, 10]);
    expect(run.found).toEqual([]);
    run.command('wrong');
    expect(run.found).toMatchObject([{ command: 'wrong', what: 'result' }]);
  });

  it('is not checked if only its constructor can create its private members', () => {
    const run = new Run(new Hidden(5));
    run.command('add');
    expect(run.found).toEqual([]);
  });
});

class Throwing extends StateMachine {
  static made = 0;
  private total = 0;

  constructor() {
    super();
    if (++Throwing.made > 1) throw new Error('cannot be copied');
  }

  @cmd add(): number {
    return ++this.total;
  }

  @qry get(): number {
    return this.total;
  }
}
defineOperations(Throwing, createTable('Throwing', { add: ['cmd'], get: ['qry'] }));

it('a machine that cannot be copied keeps working', () => {
  const run = new Run(new Throwing());
  expect([1, 2, 3, 4].map(() => run.command('add'))).toEqual([1, 2, 3, 4]);
  expect(run.found).toEqual([]);
});

class Large extends StateMachine {
  private readonly rows: string[] = [];

  @cmd fill(rows: number): void {
    for (let at = 0; at < rows; at++) this.rows.push('x'.repeat(1_000));
  }

  @cmd wrong(): void {
    this.rows[0] = `${++outside}`;
  }

  @cmd count(): void {
    outside++;
  }
}
defineOperations(Large, createTable('Large', { fill: ['cmd', number], wrong: ['cmd'], count: ['cmd'] }));

it('a large state is compared rarely, and never above a megabyte', () => {
  const large = new Run(new Large());
  large.command('fill', 100);
  for (let at = 0; at < 3; at++) large.command('wrong');
  expect(large.found).toHaveLength(1);
  const tooLarge = new Run(new Large());
  tooLarge.command('fill', 1_200);
  for (let at = 0; at < 20; at++) tooLarge.command('wrong');
  expect(tooLarge.found).toEqual([]);
});

it('a busy method is compared less often, and hides no call of another method', () => {
  const run = new Run(new Large());
  run.command('fill', 10);
  const countRuns = (calls: number): number => {
    const before = outside;
    for (let at = 0; at < calls; at++) run.command('count');
    return outside - before;
  };
  expect(countRuns(100)).toBe(200);
  // The state has 9 whole KiB, so every tenth call runs twice.
  expect(countRuns(101)).toBe(111);
  run.command('wrong');
  expect(run.found).toMatchObject([{ command: 'wrong' }]);
});

it('the clock is back to normal after a command has run twice', () => {
  const { now } = Date;
  const run = new Run(new Impure());
  run.command('clock');
  run.command('fails');
  expect(Date.now).toBe(now);
});
