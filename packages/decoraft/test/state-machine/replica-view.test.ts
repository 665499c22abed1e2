import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import { scaled } from '../../../../test/support/seeds.js';
import { concatBytes, hash128 } from '../../src/base/index.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  type MachineId,
  machineId,
  isSystemMachine,
  MASTER_MACHINE,
  type Proposal,
  type SessionId,
} from '../../src/protocol/index.js';
import { cmd, defineOperations, type Replica, StateMachine } from '../../src/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';
import { applyTo, createReplica, history, visible } from './ledger.js';

const CHUNK_BYTES = 256 * 1024;
const text = { kind: 'string' } as const;
const open: Proposal = { kind: 'open-session', timeoutMs: 5_000 };
const put = (sequence: number, key: string, value: string): Proposal => ({
  kind: 'command',
  origin: { session: 1 as SessionId, sequence, acknowledged: 0 },
  calls: [call('things', 'put', key, value)],
});

interface Item {
  value: string;
  readonly tags: string[];
}

/** Keeps all data in fields and changes objects in place. */
class Plain extends StateMachine {
  readonly items = new Map<string, Item>();
  readonly order: Item[] = [];
  @cmd put(key: string, value: string): void {
    const item = this.items.get(key) ?? { value, tags: [] };
    item.value = value;
    item.tags.push(value);
    this.items.set(key, item);
    this.order.unshift(item);
  }
}

/** Streams a copy of its entries. */
class Streaming extends StateMachine {
  items = new Map<string, string>();
  ended = 0;
  @cmd put(key: string, value: string): void {
    this.items.set(key, value);
  }
  override *snapshot(): Generator<readonly (readonly [string, string])[]> {
    const entries = [...this.items];
    try {
      for (let at = 0; at < entries.length; at += 100) yield entries.slice(at, at + 100);
    } finally {
      this.ended += 1;
    }
  }
  override restore(chunks: Iterable<readonly (readonly [string, string])[]>): void {
    this.items = new Map([...chunks].flat());
  }
}

const table = createTable('Things', { put: ['cmd', text, text] });
for (const machine of [Plain, Streaming]) defineOperations(machine, table);

type Things = (StateMachine & { items: Map<string, unknown> }) | Streaming;

function createHost<Machine extends StateMachine>(
  instance: Machine,
): { replica: Replica; instance: Machine } {
  const replica = new ActiveReplica(jsonCodec);
  replica.register('things', instance);
  return { replica, instance };
}

/** Appends `count` puts to the log of the replica. */
function fill(replica: Replica, count: number): Proposal[] {
  const log = [
    open,
    ...Array.from({ length: count }, (_, at) => put(at + 1, `key ${at}`, `value ${at}`.repeat(4))),
  ];
  for (const at of log.keys()) applyTo(replica, log, at);
  return log;
}

async function readAll(
  chunks: AsyncIterable<Uint8Array>,
  between: () => void = () => {},
): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const chunk of chunks) {
    all.push(chunk);
    between();
  }
  return concatBytes(all);
}

async function* split(image: Uint8Array, lengths: readonly number[]): AsyncGenerator<Uint8Array> {
  for (let [at, number] = [0, 0]; at < image.length; number++) {
    const length = Math.max(1, lengths[number % lengths.length] ?? 1);
    const chunk = image.slice(at, at + length);
    yield chunk;
    // The sender may reuse the memory of a chunk.
    chunk.fill(0xff);
    at += length;
  }
}

describe('a view shows the state at its index, whatever is applied while it is read', () => {
  it('taken at any point of any history, and read at any later point', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.asyncProperty(history, fc.nat(), fc.nat(), async (log, from, to) => {
        const replica = createReplica();
        const [taken, read] = [from % log.length, to % log.length].toSorted(
          (left, right) => left - right,
        ) as [number, number];
        const views = [];
        let expected = new Uint8Array(0);
        for (const at of log.keys()) {
          applyTo(replica, log, at);
          if (at === taken) {
            expected = replica.snapshot().slice();
            views.push(replica.view(), replica.view());
          }
          const [view] = views;
          if (at === read && view) expect(await readAll(view.chunks())).toEqual(expected);
        }
        expect(views[1]?.index).toBe(taken + 1);
        expect(concatBytes([...(views[1]?.chunksNow() ?? [])])).toEqual(expected);
      }),
      { numRuns: scaled(200) },
    );
  });

  it.each<[string, () => Things]>([
    ['of fields that commands change in place', () => new Plain()],
    ['of a machine that streams', () => new Streaming()],
  ])('%s, with a command after every chunk', async (_, create) => {
    const { instance, replica } = createHost(create());
    const log = fill(replica, 15_000);
    const target = createHost(create());
    const index = replica.appliedIndex;
    const before = structuredClone(instance.items);
    const change = (): void => {
      const sequence = log.length;
      log.push(
        put(sequence, `key ${sequence % 7}`, 'changed'),
        put(sequence + 1, `new ${sequence}`, 'added'),
      );
      expect(applyTo(replica, log, sequence).outcome.kind).toBe('value');
      applyTo(replica, log, sequence + 1);
    };
    const view = replica.view();
    change();
    const image = await readAll(view.chunks(), change);
    expect(image.length).toBeGreaterThan(2 * CHUNK_BYTES);
    let turns = 0;
    await target.replica.restoreFrom(split(image, [100_000]), async () => void (turns += 1));
    expect(turns).toBeGreaterThan(10);
    expect(target.replica.appliedIndex).toBe(index);
    expect(target.instance.items).toEqual(before);
    expect(instance.items).not.toEqual(before);
  });

  it('several views can be open, and one that is never read does no harm', async () => {
    const { replica } = createHost(new Plain());
    const log = fill(replica, 10);
    const expected = replica.snapshot().slice();
    const [one, unread, other] = [replica.view(), replica.view(), replica.view()];
    log.push(put(11, 'key 0', 'changed'));
    applyTo(replica, log, 11);
    const later = replica.view();
    expect(await readAll(one.chunks())).toEqual(expected);
    expect(await readAll(other.chunks())).toEqual(expected);
    expect(await readAll(later.chunks())).toEqual(replica.snapshot());
    unread.close();
    expect([...unread.chunksNow()]).toEqual([]);
  });

  it.each<[string, boolean]>([
    ['at once', false],
    ['from a stream', true],
  ])('even if the replica is restored in between, %s', async (_, isStreamed) => {
    class InPlace extends Plain {
      override snapshot(): unknown {
        return this.items;
      }
      override restore(items: ReadonlyMap<string, Item>): void {
        this.items.clear();
        for (const [key, item] of items) this.items.set(key, item);
      }
    }
    defineOperations(InPlace, table);
    const { replica } = createHost(new InPlace());
    fill(replica, 10);
    const expected = replica.snapshot().slice();
    const view = replica.view();
    const other = createHost(new InPlace());
    fill(other.replica, 20);
    if (isStreamed) await replica.restoreFrom(other.replica.view().chunks());
    else replica.restore(other.replica.snapshot());
    expect(replica.stateHash()).toBe(other.replica.stateHash());
    expect(await readAll(view.chunks())).toEqual(expected);
  });
});

describe('the chunks of a view', () => {
  it('have the same length, except for the last', async () => {
    const { replica } = createHost(new Plain());
    fill(replica, 15_000);
    const lengths: number[] = [];
    for await (const { length } of replica.view().chunks()) lengths.push(length);
    expect(lengths.slice(0, -1)).toEqual(Array.from({ length: lengths.length - 1 }, () => CHUNK_BYTES));
    expect(lengths.at(-1)).toBeLessThan(CHUNK_BYTES);
    expect(lengths.length).toBeGreaterThan(4);
  });

  it('can be split differently and restore the same state', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.asyncProperty(
        history,
        fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 1 }),
        async (log, lengths) => {
          const source = createReplica();
          for (const at of log.keys()) applyTo(source, log, at);
          const target = createReplica();
          await target.restoreFrom(split(source.snapshot(), lengths));
          expect(visible(target)).toEqual(visible(source));
          expect(target.stateHash()).toBe(source.stateHash());
        },
      ),
      { numRuns: scaled(100) },
    );
  });

  it('change nothing if they end early or fail', async () => {
    const { replica } = createHost(new Streaming());
    const image = await readAll(replica.view().chunks());
    const held = createHost(new Streaming());
    fill(held.replica, 3);
    await expect(held.replica.restoreFrom(split(image.subarray(0, -1), [7]))).rejects.toThrow('Corrupted');
    const broken = async function* (): AsyncGenerator<Uint8Array> {
      yield image.subarray(0, 5);
      await Promise.resolve();
      throw new Error('the connection is lost');
    };
    await expect(held.replica.restoreFrom(broken())).rejects.toThrow('the connection is lost');
    await expect(held.replica.restoreFrom(split(image, [9]))).rejects.toThrow(
      'the snapshot at index 0 is older than the applied state at index 4',
    );
    expect(held.instance.items.size).toBe(3);
  });
});

describe('a machine that streams', () => {
  it('produces equal snapshots for equal states, also when encoded at once', async () => {
    const [one, other] = [createHost(new Streaming()), createHost(new Streaming())];
    for (const { replica } of [one, other]) fill(replica, 1_000);
    expect(other.replica.stateHash()).toBe(one.replica.stateHash());
    expect(hash128(await readAll(one.replica.view().chunks()))).toBe(other.replica.stateHash());
    const target = createHost(new Streaming());
    target.replica.restore(one.replica.snapshot());
    expect(target.instance.items).toEqual(one.instance.items);
    expect(target.replica.stateHash()).toBe(one.replica.stateHash());
  });

  it('is reset if a snapshot does not contain it', async () => {
    for (const { instance, replica } of [createHost(new Streaming()), createHost(new Plain())]) {
      fill(replica, 250);
      const empty = new ActiveReplica(jsonCodec);
      for (let index = 1; index <= 300; index++) empty.skip(index);
      await replica.restoreFrom(empty.view().chunks());
      expect(instance.items.size).toBe(0);
    }
  });

  it('has its generator closed if reading stops', async () => {
    const { instance, replica } = createHost(new Streaming());
    fill(replica, 1_000);
    const ended = instance.ended;
    for await (const chunk of createHost(new Streaming()).replica.view().chunks())
      expect(chunk.length).toBeGreaterThan(0);
    const view = replica.view();
    expect(instance.ended).toBe(ended);
    view.close();
    view.close();
    expect(instance.ended).toBe(ended + 1);
    await expect(view.hashes(async () => {})).rejects.toThrow('closed before it was read completely');
  });

  it('is named in errors: if it throws, yields something that is not data, or receives another format', async () => {
    class Throwing extends Streaming {
      override *snapshot(): Generator<readonly (readonly [string, string])[]> {
        yield [];
        if (this.items.size > 0) throw new Error('no more');
      }
    }
    class Function extends Streaming {
      override *snapshot(): Generator<never> {
        if (this.items.size > 0) yield [() => 1] as never;
      }
    }
    const failing: readonly [Streaming, string][] = [
      [new Throwing(), 'Internal: things.snapshot() threw: no more'],
      [new Function(), 'InvalidArgument: things.snapshot()[0] holds a function'],
    ];
    for (const [machine, message] of failing) {
      defineOperations(machine.constructor as typeof Streaming, table);
      const { replica } = createHost(machine);
      const log = fill(replica, 2);
      await expect((async () => readAll(replica.view().chunks()))()).rejects.toThrow(message);
      expect(() => replica.snapshot()).toThrow(message);
      log.push(put(3, 'a', 'b'));
      expect(applyTo(replica, log, 3).outcome.kind).toBe('value');
    }
    const plain = createHost(new Plain());
    expect(() => plain.replica.restore(createHost(new Streaming()).replica.snapshot())).toThrow(
      'Corrupted: the state of machine things is not a plain object of fields',
    );
    const earlier: unknown[] = [];
    class Later extends Streaming {
      override restore(state: unknown): void {
        earlier.push(state);
      }
    }
    defineOperations(Later, table);
    createHost(new Later()).replica.restore(plain.replica.snapshot());
    expect(earlier).toEqual([{ items: new Map(), order: [] }]);
  });

  it.each([
    ['snapshot', async function* () {}],
    ['restore', async () => {}],
  ])('is rejected at registration if %s() is asynchronous', (hook, value) => {
    class Waiting extends Streaming {}
    Object.defineProperty(Waiting.prototype, hook, { value });
    defineOperations(Waiting, table);
    expect(() => createHost(new Waiting())).toThrow(`InvalidArgument: Waiting.${hook} is async`);
  });

  it('fails the restore, with its name, if restore() throws', async () => {
    class Rejecting extends Streaming {
      override restore(): void {
        throw new Error('no');
      }
    }
    defineOperations(Rejecting, table);
    const { replica } = createHost(new Rejecting());
    await expect(replica.restoreFrom(replica.view().chunks())).rejects.toThrow(
      'Internal: things.restore() threw: no',
    );
  });

  it('is rejected at registration if its first chunk is not data, or only one of its methods is a generator', () => {
    class Bad extends Streaming {
      override *snapshot(): Generator<never> {
        yield Symbol('x') as never;
      }
    }
    class Half extends StateMachine {
      override snapshot(): unknown {
        return 1;
      }
      override restore(): void {}
    }
    const generator = function* (): Generator<number> {
      yield 1;
    };
    Object.defineProperty(Half.prototype, 'restore', { value: generator });
    for (const machine of [Bad, Half]) defineOperations(machine, createTable('Things', {}));
    defineOperations(Bad, table);
    expect(() => createHost(new Bad())).toThrow('InvalidArgument: things.snapshot() holds a symbol');
    expect(() => createHost(new Half())).toThrow('Half.restore is async or a generator');
  });
});

describe('the hashes of a view', () => {
  it('are one for each machine and one for the rest, and change only with their part', async () => {
    const [one, other] = [createReplica(), createReplica()];
    const shelf = { ...put(1, 'a', 'b'), calls: [call('shelf', 'put', 'cup')] };
    const log = [open, shelf];
    for (const replica of [one, other]) for (const at of log.keys()) applyTo(replica, log, at);
    const yieldToEventLoop = async (): Promise<void> => {};
    const hashes = new Map(
      (await one.view().hashes(yieldToEventLoop)).map(({ hash, machine }) => [machine, hash]),
    );
    expect(
      new Map(
        other
          .view()
          .hashesNow()
          .map(({ hash, machine }) => [machine, hash]),
      ),
    ).toEqual(hashes);
    expect(new Set([...hashes.keys()].filter((id) => !isSystemMachine(id)))).toEqual(
      new Set([MASTER_MACHINE, machineId('ledger'), machineId('shelf')]),
    );
    const changed = (replica: Replica): MachineId[] =>
      replica
        .view()
        .hashesNow()
        .filter(({ hash, machine }) => hashes.get(machine) !== hash)
        .map(({ machine }) => machine);
    other.skip(3);
    expect(changed(other)).toEqual([MASTER_MACHINE]);
    const again = { ...put(2, 'a', 'b'), calls: [call('shelf', 'put', 'cup')] };
    one.apply({ index: 3, term: 1, data: stamped(again) });
    expect(changed(one)).toEqual([MASTER_MACHINE, machineId('shelf')]);
  });

  it('are the same before and after the chunks were read', async () => {
    const { replica } = createHost(new Streaming());
    fill(replica, 500);
    const view = replica.view();
    await readAll(view.chunks());
    const turns: number[] = [];
    const yieldToEventLoop = async (): Promise<void> => void turns.push(1);
    expect(await view.hashes(yieldToEventLoop)).toEqual(await replica.view().hashes(yieldToEventLoop));
    expect(turns.length).toBeGreaterThan(0);
    const external = [{ machine: 1 as MachineId, hash: 'members' }];
    const bound = new ActiveReplica(jsonCodec, { getExternalHashes: () => external });
    expect(bound.view().hashesNow()).toContainEqual(external[0]);
  });
});

function stamped(proposal: Proposal): Uint8Array {
  return encodeTimestampedProposal(1_000, encodeProposal(proposal));
}
