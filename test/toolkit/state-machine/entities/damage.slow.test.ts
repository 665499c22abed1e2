/** Damages the files of the real engine. `DAMAGES=200` tries more of them. */
import { connect } from 'decoraft/client';
import { noopLogger, seededRandom } from 'decoraft/internal/base';
import { inspectDirectory } from 'decoraft/internal/storage';
import { entities, restoreBackup, takeBackup } from 'decoraft/server';
import { createHash } from 'node:crypto';
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { startTunedNode } from '../../../support/tuned-node.js';
import { Room } from './generated/operations.js';
import { RoomClient } from './generated/room.client.js';

const KEYS = Array.from({ length: 120 }, (_, at) => `room-${at}`);
/** The engine keeps values above 2 kB in files of another kind. */
const TEXTS = KEYS.map((key, at) => [
  createHash('shake128', { outputLength: at * 20 })
    .update(key)
    .digest('base64'),
]);

const DAMAGES: readonly ((bytes: Buffer, at: number) => Uint8Array | undefined)[] = [
  (bytes, at) => bytes.with(at, bytes[at]! ^ 4),
  (bytes, at) => bytes.fill(0x55, at, Math.min(bytes.length, at + 4_096)),
  (bytes, at) => bytes.subarray(0, at),
  () => undefined,
];

let root: string;
let peers: Record<string, string>;

/** Rejects as soon as the node fails. */
async function withNode<Result>(
  folder: string,
  work: (getRoom: (key: string) => RoomClient, takeSnapshot: () => Promise<number>) => Promise<Result>,
): Promise<Result> {
  const { promise: failure, reject: onFatal } = Promise.withResolvers<never>();
  failure.catch(() => undefined);
  const options = {
    id: 'a',
    peers,
    onFatal,
    logger: noopLogger,
    settings: { cacheBytes: 0, snapshotTailEntries: 0 },
  };
  const node = await startTunedNode({
    ...options,
    dataDir: join(root, folder),
    machines: { rooms: entities(Room) },
  });
  await using cluster = await connect(Object.values(peers));
  const rooms = RoomClient.entities(cluster, 'rooms');
  try {
    return await Promise.race([
      failure,
      work(
        (key) => rooms.get(key),
        () => node.raft.takeSnapshot(),
      ),
    ]);
  } finally {
    await node.close();
  }
}

const verify = (folder: string) =>
  withNode(folder, async (getRoom) => {
    for (const [at, key] of KEYS.entries()) expect(await getRoom(key).list()).toEqual(TEXTS[at]);
  });

beforeAll(async () => {
  [root, peers] = [await mkdtemp(join(tmpdir(), 'decoraft-damage-')), await freePeers(['a'])];
  await withNode('intact', async (getRoom, takeSnapshot) => {
    for (const half of [0, 1]) {
      await Promise.all(
        KEYS.flatMap((key, at) => (at % 2 === half ? getRoom(key).post(TEXTS[at]![0]!) : [])),
      );
      await takeSnapshot();
    }
    await takeBackup({ from: Object.values(peers), to: join(root, 'backup') });
  });
  return () => rm(root, { recursive: true });
});

it.each(['backup', 'intact'])('the rows return from the folder %s, and become files again', async (from) => {
  const directory = join(root, `from-${from}`);
  await restoreBackup({
    from: join(root, from),
    directory,
    id: 'a',
    address: peers['a']!,
    machines: { rooms: entities(Room) },
    erasures: 'none',
    replacesSource: true,
  });
  await withNode(`from-${from}`, () =>
    expect.poll(() => readdir(join(directory, 'rows'))).toContain('snapshot-2'),
  );
  await verify(`from-${from}`);
});

const seeds = Array.from({ length: Number(process.env['DAMAGES'] ?? 8) }, (_, seed) => seed);

it.for(seeds)('a damaged or missing file is named, and never served (%i)', { tags: 'slow' }, async (seed) => {
  const [random, folder] = [seededRandom(seed + 1), `damaged-${seed}`];
  await cp(join(root, 'intact'), join(root, folder), { recursive: true });
  const rows = join(root, folder, 'rows');
  const newest = join(rows, (await readdir(rows)).toSorted().at(-1)!);
  const names = (await readdir(newest)).filter((name) => !name.endsWith('.log'));
  const name = names[Math.floor(random() * names.length)]!;
  const bytes = await readFile(join(newest, name));
  const damaged = DAMAGES[seed % DAMAGES.length]!(bytes, Math.floor(random() * bytes.length));
  await (damaged ? writeFile(join(newest, name), damaged) : rm(join(newest, name)));

  expect(await inspectDirectory(join(root, folder), { verify: true })).toMatchObject({
    damages: [{ file: join(newest, name) }, { file: join(root, folder) }],
  });
  // No query reads some parts of a file, such as its padding.
  await verify(folder).catch(async (thrown: unknown) => {
    expect(thrown).toMatchObject({ code: 'Corrupted' });
    await expect(withNode(folder, async () => {})).rejects.toThrow(name);
  });
});
