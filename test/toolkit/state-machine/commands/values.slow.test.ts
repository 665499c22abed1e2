import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import {
  canonicalKey,
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  operationId,
  parseCanonicalKey,
  type Proposal,
  type SessionId,
  toJson,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import * as fc from 'fast-check';
import { deepStrictEqual } from 'node:assert';
import { CacheBudget } from 'decoraft/internal/state-machine';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../support/active-replica.js';
import { emptyCaches } from '../../../support/caches.js';
import { scaled, seeds } from '../../../support/seeds.js';
import { createCart } from './lossy-values.js';
import { anyData, leaf } from './random-data.js';
import { RandomSteps } from './transactions/random-steps.js';

type Script = (self: Box) => unknown;

const scripts: Script[] = [];
const DEFAULTS = { members: [] as unknown[], since: new Date(0), bytes: new Uint8Array(1) };
const FROZEN = Object.freeze({ limits: Object.freeze([1]) });

class Box extends StateMachine {
  team = { ...DEFAULTS };
  map = new Map<unknown, unknown>();
  record: Record<string, unknown> = {};
  value: unknown = undefined;

  @sub onValue = event<(selector: unknown) => unknown>();

  @cmd run(script: number): unknown {
    return scripts[script]!(this);
  }

  @cmd spread(value: unknown): unknown {
    this.onValue(value).notify({ value });
    this.schedule(1, 'keep', { value });
    this.send(Box, 'box', 'other').keep({ value });
    return { value };
  }

  @cmd keep(value: unknown): void {
    this.team.members.push(value);
  }

  @cmd fail(data: unknown): void {
    throw Object.assign(new Error('no'), { data });
  }

  @qry list(): unknown {
    return this.team.members;
  }
}

class Cell {
  readonly content: unknown;

  constructor(content?: unknown) {
    this.content = content;
  }
}

/** The undo log cannot record a change of a prototype, so each command takes a checkpoint. */
class Checkpointed extends Box {
  override run(script: number): unknown {
    Object.setPrototypeOf(this.map, Map.prototype);
    return super.run(script);
  }
}

class Direct extends Box {
  static readonly $withoutRollback = true;
}

const TABLE = `machine Box
sub onValue(selector: unknown): unknown
cmd run(script: number): unknown
cmd spread(value: unknown): unknown
cmd keep(value: unknown): void
cmd fail(data: unknown): void
qry list(): unknown`;
for (const type of [Box, Checkpointed, Direct]) defineOperations(type, TABLE);

const nest = (levels: number, value: unknown): unknown => (levels === 0 ? value : [nest(levels - 1, value)]);

describe('a value that one stage accepts', () => {
  it('passes all later stages unchanged', { tags: 'sampled' }, async () => {
    emptyCaches();
    const deepest = leaf.map((value) => nest(63, value));
    const property = fc.property(fc.oneof(anyData, anyData, deepest), (value) => {
      const boxes = testMachine(entities(Box), { name: 'box' });
      const box = boxes.get('one');
      const result = box.spread(value);
      boxes.$advance(1);
      for (const received of [[result], box.onValue(value), boxes.get('other').list(), box.list()])
        expect(received).toEqual([{ value }]);
      expect(() => box.fail(value)).toThrow(
        expect.objectContaining({ data: { message: 'no', data: value, isFromApplication: true } }),
      );
      JSON.parse(toJson(result));
      expect(canonicalKey(parseCanonicalKey(canonicalKey(result)))).toBe(canonicalKey(result));
    });
    await fc.assert(property, { numRuns: scaled(150) });
  });

  it('is sent as it is at that moment, with the values of its getters', () => {
    const boxes = testMachine(entities(Box), { name: 'box' });
    const box = boxes.get('one');
    const sendAndChange: Script = (self) => {
      const cart = createCart();
      cart.prices.push(10);
      self.spread(cart);
      cart.prices.push(32);
    };
    box.run(scripts.push(sendAndChange) - 1);
    boxes.$advance(1);
    const sent = { prices: [10], total: 10 };
    for (const received of [box.onValue(sent), boxes.get('other').list(), box.list()])
      expect(received).toEqual([{ value: sent }]);
  });

  it.each([-0, NaN, '\ud800', new Int8Array(1)])('is decoded at the limit of depth: %o', (value) => {
    expect(decodeValue(encodeValue(nest(256, value)))).toEqual(nest(256, value));
  });

  it('is decoded at the limit of items', () => {
    const items = [...new Uint8Array(999_992), -0, '\ud800', new Map()];
    expect(decodeValue(encodeValue(items))).toHaveLength(items.length);
    expect(() => encodeValue([0, ...items])).toThrow('more than 1000000 items');
  });

  it('leaves room for wrapping, because arguments have a lower limit', () => {
    expect(() => testMachine(new Box()).keep(nest(64, 0))).toThrow('more than 64 levels deep');
  });

  it.each([[{ a: 1 }], [[1]], [new Map()], [new Uint8Array(1)]])(
    'is a result even under __proto__: %o',
    (value) => {
      expect(decodeValue(encodeValue({ __proto__: value, b: 2 }))).toEqual({ b: 2 });
    },
  );
});

describe.each([
  ['a machine', Box, false],
  ['an entity', Box, true],
  ['a machine whose commands need checkpoints', Checkpointed, false],
  ['an entity whose class is not transactional', Direct, true],
])('%s', (_, type, hasKeys) => {
  it.each<[string, Script]>([
    ['a function', (self) => (self.value = self.record['constructor'])],
    ['a symbol', ({ team }) => team.members.unshift([Symbol('value')])],
    ['an instance of Cell', ({ map }) => map.set(new Set([new Cell()]), 1)],
    ['an instance of Error', ({ record }) => (record['a'] = { cause: new Error('no') })],
    ['a bigint of more than', ({ map }) => map.set('a', 2n ** 8191n)],
    ['a symbol as a key', ({ record }) => Reflect.set(record, Symbol('key'), 1)],
    ['a prototype', ({ record }) => Reflect.set(record, '__proto__', { a: 1 })],
    ['an array with holes', ({ team }) => (team.members[4e9] = 1)],
    ['be encoded: a function', (self) => self.onValue(1).notify(nest)],
  ])('rolls back a command that stores anything but data: %s', (fault, script) => {
    const run = createReplicas(type, hasKeys);
    const read: Script = ({ map, record, team, value }) => [map, record, team, value];
    const before = run(read);
    expect(() => run((self) => void [self.map.set('first', 1), script(self)])).toThrow(fault);
    expect(run(read)).toEqual(before);
  });

  it('shares no object with the program', () => {
    const run = createReplicas(type, hasKeys);
    const change = ({ bytes, members, since }: typeof DEFAULTS) => [
      members.push(1),
      ++bytes[0]!,
      since.setTime(+since + 1),
    ];
    expect(run(({ team }) => change(team))).toEqual([1, 1, 1]);
    run((self) => (self.team = DEFAULTS));
    run(({ map }) => map.set(DEFAULTS, FROZEN));
    run(({ record }) => Object.assign(record, DEFAULTS, FROZEN));
    for (const find of [
      ({ team }) => team,
      ({ map }) => [...map.keys()][0],
      ({ record }) => record,
    ] as Script[])
      expect(run((self) => change(find(self) as typeof DEFAULTS))).toEqual([1, 1, 1]);
  });

  it.each<[string, (self: Box) => unknown]>([
    ['a Buffer', () => Buffer.from('ab')],
    ['a view of stored memory', ({ team }) => team.bytes.subarray(0)],
    ['holes and properties', () => Object.assign([], { 3: -0, '-1': 1 })],
    ['a getter', () => Object.defineProperty({}, 'a', { get: () => 1, enumerable: true })],
    ['a hidden property', () => Object.defineProperty({}, 'a', { value: 1 })],
    ['a date with a property', ({ team }) => Object.assign(team.since, { a: 1 })],
    ['NaN with other bits', () => new Float64Array(BigInt64Array.of(-1n).buffer)[0]],
  ])('gives the same results after sleep and restart, with %s', (_name, create) => {
    const run = createReplicas(type, hasKeys);
    run((self) => void (self.value = create(self)));
    run(({ team, value }) => [team.bytes.fill(7), value, String(value), Reflect.ownKeys(Object(value))]);
  });

  it('keeps the identity of a part of a frozen object', () => {
    const run = createReplicas(type, hasKeys);
    run((self) => (self.value = FROZEN));
    run(({ map, value }) => map.set((value as typeof FROZEN).limits, 1));
    expect(run(({ map, value }) => map.has((value as typeof FROZEN).limits))).toBe(true);
  });

  it('gives the results of plain JavaScript through sleep and restarts', { tags: 'sampled' }, () => {
    for (const seed of seeds(10, 3)) {
      const [run, plain] = [
        createReplicas(type, hasKeys),
        Object.assign(new Box(), { team: structuredClone(DEFAULTS) }),
      ];
      for (let round = 0; round < 6; round++) {
        const script: Script = ({ map, record, team }) => {
          const steps = new RandomSteps(seed * 8 + round, [map, record, team.members], seed % 2 === 0);
          for (let step = 0; step < 30; step++) steps.step();
          return steps.trace.join();
        };
        expect(run(script), `seed ${seed}`).toBe(script(plain));
      }
    }
  });
});

it('a deep frozen list has the same identities, whatever was read before', () => {
  const run = createReplicas(Box, false);
  const chain = (length: number): readonly unknown[] =>
    Object.freeze(length === 0 ? [] : [chain(length - 1)]);
  run(({ map }) => void map.set('list', chain(20)).set('tail', (map.get('list') as unknown[])[0]));
  const compare: Script = ({ map }) => {
    const tail = map.get('tail') as unknown[];
    return tail.flat(20).length === 0 && (map.get('list') as unknown[])[0] === tail;
  };
  expect([run(compare), run(compare)]).toEqual([true, true]);
});

it('a key from a caller cannot lead a command to Object.prototype', () => {
  const pollute: Script = ({ record }) => Object.assign(Reflect.get(record, '__proto__')!, { polluted: 1 });
  expect(() => createReplicas(Box, true)(pollute)).toThrow('cannot store a prototype');
  expect('polluted' in {}).toBe(false);
});

/**
 * Returns a function that runs a script on replicas in one process, and compares their results and snapshots.
 * The entities of the second sleep between commands, and the third restarts before each entry.
 */
function createReplicas(
  type: typeof Box | typeof Direct,
  hasKeys: boolean,
  count = 3,
): (script: Script) => unknown {
  const create = (at: number): ActiveReplica => {
    const cache = new CacheBudget(at === 1 ? 0 : undefined);
    const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue }, { cache });
    replica.register('box', hasKeys ? entities(type) : new type());
    return replica;
  };
  const replicas = Array.from({ length: count }, (_, at) => create(at));
  let index = 0;
  const append = (proposal: Proposal) => {
    const entry = { index: ++index, term: 1, data: encodeTimestampedProposal(1, encodeProposal(proposal)) };
    const [first, ...others] = replicas.map((replica) => ({
      ...replica.apply(entry),
      state: replica.snapshot(),
    }));
    for (const other of others) deepStrictEqual(other, first);
    if (count > 2) (replicas[2] = create(2)).restore(first!.state);
    return first!.outcome;
  };
  const call = (...args: unknown[]) => {
    const origin = { session: 1 as SessionId, sequence: index, acknowledged: index - 1 };
    const calls = [{ machine: machineId('box'), operation: operationId('run'), args: encodeValue(args) }];
    return append({ kind: 'command', origin, calls });
  };
  append({ kind: 'open-session', timeoutMs: 5_000 });
  return (script) => {
    const at = scripts.push(script) - 1;
    const outcome = hasKeys ? call('one', at) : call(at);
    if (hasKeys) deepStrictEqual(call('other', at), outcome);
    if (outcome.kind === 'error') throw new Error(outcome.message);
    return decodeValue(outcome.value);
  };
}
