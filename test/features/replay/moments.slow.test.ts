import { connect } from 'decoraft/client';
import { hash128, noopLogger } from 'decoraft/internal/base';
import { readNodeSnapshot } from 'decoraft/internal/host';
import { nodeId } from 'decoraft/internal/raft';
import { openSource } from 'decoraft/internal/features/replay';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { removeSessions } from 'decoraft/internal/state-machine';
import { durableStorage } from 'decoraft/parts';
import { restoreBackup, type RestoreOptions, startNode } from 'decoraft/server';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { Bucket } from '../backup/bucket.js';
import { Account } from '../../toolkit/state-machine/entities/generated/operations.js';
import { freePeers } from '../../support/node-process.js';
import { FullReplica } from '../../support/replicas.js';
import { createRandom, scaled } from '../../support/seeds.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createCounter, createMachines, getHistory, saveBucket } from './history.js';

let recorded: Awaited<ReturnType<typeof getHistory>>;
let root: string;
let from: string;
let count = 0;

const { sections } = new FullReplica({ encode: encodeValue, decode: decodeValue });

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), 'decoraft-restore-'));
  from = join(root, 'backup');
  recorded = await getHistory();
  saveBucket(recorded.bucket, from);
  return () => rmSync(root, { recursive: true });
});

async function restore(options: Partial<RestoreOptions> = {}) {
  const directory = join(root, `restored-${count++}`);
  const result = await restoreBackup({
    from,
    directory,
    id: 'r',
    address: 'r:1',
    ...createMachines(),
    erasures: 'none',
    replacesSource: true,
    ...options,
  });
  return { ...result, directory, main: result.groups.find(({ group }) => group === 'main')! };
}

async function expectRefusal(options: Partial<RestoreOptions>, code: string, message: RegExp): Promise<void> {
  const before = readdirSync(root);
  await expect(restore(options)).rejects.toMatchObject({ code, message: expect.stringMatching(message) });
  expect(readdirSync(root)).toEqual(before);
}

async function hash(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const all = await Array.fromAsync(chunks);
  return hash128(Buffer.concat(all));
}

async function hashDirectory(directory: string): Promise<string> {
  const log = await durableStorage(directory, { segmentBytes: 4_096 }).open({ nodeId: nodeId('r') });
  const snapshot = (await log.readSnapshot())!;
  const result = await hash((await readNodeSnapshot(snapshot.chunks())).replica);
  await log.close();
  return result;
}

async function readChain(group = 'main') {
  return (await (await openSource(from)).readHistories(group)).histories[0]!.chains[0]!;
}

/** Copies the backup. `objects` are the paths of the main group's entries, in order. */
function copyBackup() {
  const copy = join(root, `copy-${count++}`);
  cpSync(from, copy, { recursive: true });
  return { copy, objects: recorded.bucket.keys(/^main.*\.entries$/).map((key) => join(copy, key)) };
}

const parseIndexes = (path: string): number[] => /(\d{16})-(\d{16})/.exec(path)!.slice(1).map(Number);

describe('a restore', () => {
  it('reaches the hash of the live cluster at random indexes', { tags: 'sampled' }, async () => {
    const { states, terms } = recorded;
    const { starts } = await readChain();
    expect(starts.length).toBeGreaterThan(3);
    expect(terms.size).toBeGreaterThan(4);
    const random = createRandom();
    const indexes = [...states.keys()].filter(
      (index) => index >= starts[0].index && states.get(index)!.timeMs > 0,
    );
    expect(indexes.length).toBeGreaterThan(120);
    for (let left = Math.min(scaled(100), indexes.length); left > 0; left--) {
      const [index = 0] = indexes.splice(Math.floor(random() * indexes.length), 1);
      const { directory, main } = await restore({ before: index + 1, ignoresOtherGroups: true });
      async function* readLive(): AsyncGenerator<Uint8Array> {
        yield states.get(index)!.snapshot;
      }
      // Apart from its index and its ended sessions, the restored state has the same bytes.
      const live = await hash(removeSessions(readLive(), main.index, sections));
      expect({ index: main.sourceIndex, hash: await hashDirectory(directory) }).toEqual({
        index,
        hash: live,
      });
    }
  });

  it('at a time includes exactly the entries up to it', async () => {
    const sorted = [...recorded.states].toSorted(([left], [right]) => left - right).slice(20);
    const steps = sorted.filter(
      ([index, { timeMs }]) => (recorded.states.get(index + 1)?.timeMs ?? 0) > timeMs,
    );
    for (const [index, { timeMs }] of steps.filter((_, at) => at % 50 === 0)) {
      for (const atMs of [timeMs, recorded.states.get(index + 1)!.timeMs - 1])
        expect((await restore({ at: new Date(atMs), skip: ['orders'] })).main).toMatchObject({
          sourceIndex: index,
          timeMs,
        });
    }
  });

  it('creates a node that runs all groups, each at the time of the chosen entry', async () => {
    const peers = await freePeers(['r']);
    const latest = await restore();
    expect(latest.main.sourceIndex).toBeGreaterThanOrEqual(recorded.lastIndex);
    const { directory, groups, main } = await restore({ before: 100, address: peers['r']! });
    expect(groups.map(({ group }) => group)).toEqual(['main', 'orders']);
    expect(main.index).toBeGreaterThan(1e12);
    const next = await restore({ group: 'orders', before: groups[1]!.sourceIndex + 2 });
    const { main: chosen } = await restore({ before: 101 });
    expect([groups[1]!.timeMs, chosen.timeMs, next.groups[0]!.timeMs]).toSatisfy(
      ([earlier, own, later]: number[]) => earlier! <= own! && own! <= later!,
    );

    const settings = { electionTicks: 3 };
    const node = await startNode({
      id: 'r',
      peers,
      dataDir: directory,
      logger: noopLogger,
      settings,
      ...createMachines(),
    });
    onTestFinished(() => node.close());
    const client = await connect(Object.values(peers));
    onTestFinished(() => client.close());
    const orders = await new CounterClient(client.group('orders'), 'counter').add(0);
    expect(orders).toSatisfy((value: number) => value > 0 && value < 30);
    expect(await new CounterClient(client, 'counter').add(0)).toBeGreaterThan(0);
  });
});

describe('a restore changes nothing', () => {
  it('for a moment before the oldest backup, or an index after the latest', async () => {
    await expectRefusal(
      { at: new Date(1) },
      'NotFound',
      /group main at 1970.* is before the oldest backup; choose from 1970/,
    );
    await expectRefusal({ before: 1 }, 'NotFound', /before entry 1 is before the oldest backup/);
    await expectRefusal({ before: 10_000 }, 'NotFound', /before entry 10000 is after the latest backup/);
    await expectRefusal({ before: 50, at: new Date() }, 'InvalidArgument', /either/);
  });

  it('for a moment in the gap that a missing object leaves', async () => {
    const { copy, objects } = copyBackup();
    const { starts } = await readChain();
    const lost = objects.find((path) => {
      const [first = 0, last = 0] = parseIndexes(path);
      return first > 40 && last > first + 1 && starts.every(({ index }) => index < first - 1 || index > last);
    })!;
    const [first = 0] = parseIndexes(lost);
    rmSync(lost);
    await expectRefusal(
      { from: copy, before: first + 1 },
      'NotFound',
      /is in a gap of the backup; choose from .*, or from/,
    );
    const at = new Date(Number(/-(\d+)-\d+\.entries/.exec(lost)![1]));
    await expectRefusal({ from: copy, at }, 'NotFound', /is in a gap/);
    expect((await restore({ from: copy, before: first, skip: ['orders'] })).main.sourceIndex).toBe(first - 1);
  });

  it('for the latest state, if an object after the last snapshot is missing', async () => {
    const { copy, objects } = copyBackup();
    for (const key of recorded.bucket.keys(/^main.*\.snapshot$/).slice(1)) rmSync(join(copy, key));
    const [first = 0] = parseIndexes(objects[2]!);
    for (const path of objects)
      if (parseIndexes(path)[0]! <= first && first <= parseIndexes(path)[1]!) rmSync(path);
    await expectRefusal(
      { from: copy },
      'NotFound',
      new RegExp(`entry ${first} is missing; .* --before ${first}$`),
    );
    expect((await restore({ from: copy, before: first, skip: ['orders'] })).main.sourceIndex).toBe(first - 1);
  });

  it('for a damaged object', async () => {
    const { copy, objects } = copyBackup();
    for (const path of objects)
      writeFileSync(
        path,
        readFileSync(path).map((byte, at, all) => (at === all.length - 30 ? ~byte : byte)),
      );
    const { starts } = await readChain();
    await expectRefusal({ from: copy, before: starts[1]!.index }, 'Corrupted', /\.entries/);
  });

  it('for a key that the backup does not have', async () => {
    await expectRefusal({ key: 'k'.repeat(32) }, 'Unauthenticated', /key/);
  });

  it('for a group that is missing at that time, unless it is skipped', async () => {
    const { copy } = copyBackup();
    for (const key of recorded.bucket.keys(/^orders.*\.snapshot$/).slice(0, -1)) rmSync(join(copy, key));
    await expectRefusal(
      { from: copy, before: 30 },
      'NotFound',
      /group orders at .* leave out groups with --skip orders$/,
    );
    const { directory } = await restore({ from: copy, before: 30, skip: ['orders'] });
    expect(existsSync(join(directory, 'placed'))).toBe(false);
  });

  it('without the machines, or without the version of that time', async () => {
    const { end, starts } = await readChain();
    const before = end.index === starts.at(-1)!.index ? end.index : end.index + 1;
    await expectRefusal({ before, machines: undefined }, 'InvalidArgument', /group main needs its machines/);
    const old = createMachines(undefined, Account);
    await expectRefusal(
      { before, ...old },
      'SchemaMismatch',
      /cannot replay group main at entry \d+: .* release 2 of machine accounts/,
    );
  });

  it('with code that reaches another state than the cluster, unless hashes are ignored', async () => {
    const { copy } = copyBackup();
    for (const key of recorded.bucket.keys(/^main.*\.snapshot$/).slice(1)) rmSync(join(copy, key));
    const options = { from: copy, ...createMachines(createCounter((value) => value + 1)) };
    await expectRefusal(options, 'SchemaMismatch', /counter.add.* in entr.* differed from its first run/);
    // No call sees this field, so only the hashes of the whole state differ.
    const stray = createCounter((amount) => {
      queueMicrotask(() => Object.assign(stray, { stray: 1 }));
      return amount;
    });
    await expectRefusal(
      { from: copy, ...createMachines(stray) },
      'SchemaMismatch',
      /the state of counter .*differs after entry \d+/,
    );
    await restore({ ...options, ignoresHashes: true });
  });

  it('if several clusters could be meant, until one is chosen for all groups', async () => {
    const { copy } = copyBackup();
    const [id = ''] = readdirSync(join(copy, 'main'));
    const random = createRandom();
    const accident = new Bucket();
    const cluster = new VirtualCluster(
      {},
      { groups: ['orders'], random: () => random() / 2, backup: () => ({ to: accident }) },
    );
    cluster.clock.advance(3_600_000);
    for (const node of ['a', 'b', 'c']) await cluster.startNode(node);
    await cluster.pass(4_000, 50);
    await cluster.close();
    saveBucket(accident, copy);
    await expectRefusal(
      { from: copy },
      'InvalidArgument',
      new RegExp(`several clusters .*\\n  --cluster ${id} .*\\n  --cluster`),
    );
    await expectRefusal({ from: copy, cluster: ['other'] }, 'NotFound', /by cluster other; choose/);
    const [chosen, original] = [await restore({ from: copy, cluster: [id] }), await restore()];
    expect(chosen.groups.map(({ sourceIndex }) => sourceIndex)).toEqual(
      original.groups.map(({ sourceIndex }) => sourceIndex),
    );
  });
});
