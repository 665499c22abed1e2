import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { entities, type NodeOptions, startNode } from 'decoraft/server';
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { findKeys } from '../../../features/split/support.js';
import { freePeers } from '../../../support/node-process.js';
import { RoomClient } from './generated/room.client.js';
import { Room } from './generated/operations.js';

let dataDir: string;
let peers: Record<string, string>;

beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'decoraft-entities-'));
  peers = await freePeers(['a']);
  onTestFinished(() => rm(dataDir, { recursive: true }));
});

async function start(options: Partial<NodeOptions> = {}) {
  const machines = { rooms: entities(Room) };
  const settings = { cacheBytes: 0 };
  const node = await startNode({
    id: 'a',
    dataDir,
    peers,
    machines,
    settings,
    logger: noopLogger,
    ...options,
  });
  const cluster = await connect(Object.values(peers));
  const close = (): Promise<void> => cluster.close().then(() => node.close());
  onTestFinished(close);
  return { node, cluster, close, rooms: RoomClient.entities(cluster, 'rooms') };
}

const listTables = async (folder: string): Promise<string[]> =>
  (await readdir(folder, { recursive: true })).flatMap((name) =>
    name.endsWith('.sst') ? join(folder, name) : [],
  );

it('a split compacts the rows of the parent without further commands', { tags: 'long' }, async () => {
  const { cluster, node } = await start({
    machines: {},
    groups: { chat: () => ({ machines: { rooms: entities(Room) } }) },
  });
  const rooms = RoomClient.entities(cluster.group('chat'), 'rooms');
  const keys = Array.from({ length: 40 }, (_, at) => `room-${at}`);
  await Promise.all(
    keys.flatMap((key) => [rooms.get(key).post(randomBytes(750).toString('base64')), rooms.get(key).enter()]),
  );
  await node.groups.get('chat')!.takeSnapshot();
  // Counts the links to a file once.
  const measure = async (): Promise<number[]> => {
    const paths = await listTables(join(dataDir, 'placed', 'chat'));
    const files = await Promise.all(paths.map((path) => stat(path, { bigint: true })));
    return [...new Map(files.map(({ ino, size }) => [ino, Number(size)])).values()];
  };
  const measureAll = async (): Promise<number> => (await measure()).reduce((sum, bytes) => sum + bytes);
  const before = await measureAll();
  const hasRemainingRows = (bytes: number): boolean => bytes > 0.25 * before && bytes < 0.7 * before;

  await node.splitGroup('chat');
  await vi.waitFor(async () => expect((await measure()).some(hasRemainingRows)).toBe(true), 20_000);
  // Two snapshots link the old file. After a read during the compaction, the engine keeps it until the next one.
  await vi.waitFor(async () => {
    await rooms.get(findKeys(1, 0)[0]!).close();
    await node.groups.get('chat')!.takeSnapshot();
    expect(await measureAll()).toBeLessThan(0.7 * before);
  }, 20_000);
  await cluster.close();
  await using other = await connect(Object.values(peers), { group: 'chat' });
  const listAll = () => Promise.all(keys.map((key) => RoomClient.entities(other, 'rooms').get(key).list()));
  await vi.waitFor(
    async () => expect((await listAll()).map((texts) => texts[1])).toEqual(keys.map(() => 'left')),
    20_000,
  );
});

it('entities sleep on disk, and return with their timers after a restart', async () => {
  const first = await start();
  const keys = Array.from({ length: 1_200 }, (_, at) => `team-${1_000 + at}`);
  await Promise.all(
    [...keys, 'lobby'].map((key) => first.rooms.get(key).with({ timeoutMs: 60_000 }).post(`to ${key}`)),
  );
  await first.rooms.get('lobby').remind(600_000, 'later');
  expect(await readdir(join(dataDir, 'rows'))).toContain('live-1');
  await first.node.raft.takeSnapshot();
  await first.rooms.get('lobby').post('after the snapshot');
  await first.close();

  const { rooms } = await start();
  const lobby = rooms.get('lobby').with({ consistency: 'linearizable', timeoutMs: 60_000 });
  expect(await lobby.list()).toEqual(['to lobby', 'after the snapshot']);
  expect(await lobby.forget()).toBe(true);
  expect(await Array.fromAsync(rooms.keys({ prefix: 'team-' }))).toEqual(keys);
  expect(await Array.fromAsync(rooms.keys({ prefix: 'team-219', after: 'team-2197' }))).toEqual(
    keys.slice(-2),
  );
});

it('events and live queries follow one entity, from before it exists until after its end', async () => {
  const { rooms } = await start();
  const lobby = rooms.get('lobby');
  expect(rooms.get('lobby')).toBe(lobby);
  const events: string[] = [];
  await lobby.onPosted((text) => events.push(text));
  const live = lobby.live.list();
  onTestFinished(live.subscribe(() => undefined));
  await expect.poll(() => live.getSnapshot().value).toEqual([]);

  for (const text of ['one', 'two']) {
    await lobby.post(text);
    await rooms.get('attic').post('elsewhere');
  }
  await expect.poll(() => live.getSnapshot().value).toEqual(['one', 'two']);
  await lobby.close();
  await expect.poll(() => live.getSnapshot().value).toEqual([]);
  await expect.poll(() => events).toEqual(['one', 'two', 'closed']);
});

it('a damaged sleeping entity stops the node, and is not the result of a command', async () => {
  const onFatal = vi.fn();
  const { close, node, rooms } = await start({ onFatal });
  for (const key of ['damaged', 'b', 'c']) await rooms.get(key).post(`the text of ${key}`);
  await node.raft.takeSnapshot();
  for (const path of await listTables(dataDir)) await writeFile(path, 'damage', { flag: 'r+' });

  const posting = rooms.get('damaged').post('again');
  const failure = posting.catch((thrown: unknown) => thrown);
  await expect.poll(() => onFatal.mock.calls).toMatchObject([[{ code: 'Corrupted' }]]);
  await close();
  expect(await failure).toMatchObject({ mayHaveHappened: true });
  const restarted = (await start()).rooms.get('damaged');
  expect(await restarted.list()).toEqual(['the text of damaged', 'again']);
});

it('the client of a single machine cannot pass its first argument as a key', async () => {
  const { cluster } = await start();
  await expect(new RoomClient(cluster, 'rooms').post('lobby')).rejects.toThrow('Client.entities(…)');
});
