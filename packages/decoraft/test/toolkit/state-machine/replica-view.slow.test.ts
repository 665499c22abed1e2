import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { scaled } from '../../../../../test/support/seeds.js';
import { concatBytes } from '../../../src/toolkit/base/index.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  type MachineId,
  machineId,
  isSystemMachine,
  MASTER_MACHINE,
  type Proposal,
  type SessionId,
} from '../../../src/toolkit/protocol/index.js';
import {
  cmd,
  defineOperations,
  type Replica,
  StateMachine,
} from '../../../src/toolkit/state-machine/index.js';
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

const table = createTable('Things', { put: ['cmd', text, text] });
defineOperations(Plain, table);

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
      fc.property(history, fc.nat(), fc.nat(), async (log, from, to) => {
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

  it('of fields that commands change in place, with a command after every chunk', async () => {
    const { instance, replica } = createHost(new Plain());
    const log = fill(replica, 15_000);
    const target = createHost(new Plain());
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
    const { replica } = createHost(new Plain());
    fill(replica, 10);
    const expected = replica.snapshot().slice();
    const view = replica.view();
    const other = createHost(new Plain());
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
      fc.property(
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
    const { replica } = createHost(new Plain());
    const image = await readAll(replica.view().chunks());
    const held = createHost(new Plain());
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

it('a machine is reset if a snapshot does not contain it', async () => {
  const { instance, replica } = createHost(new Plain());
  fill(replica, 250);
  const empty = new ActiveReplica(jsonCodec);
  for (let index = 1; index <= 300; index++) empty.skip(index);
  await replica.restoreFrom(empty.view().chunks());
  expect(instance.items.size).toBe(0);
});

it('a view that was closed has no hashes', async () => {
  const view = createHost(new Plain()).replica.view();
  view.close();
  view.close();
  await expect(view.hashes(async () => {})).rejects.toThrow('closed before it was read completely');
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
    const { replica } = createHost(new Plain());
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
