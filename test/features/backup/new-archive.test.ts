import { readdirSync, readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { createConfiguration, nodeId, toIndex, toTerm } from 'decoraft/internal/raft';
import { describe, expect, it } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import {
  openArchive,
  readCheckedData,
  writeNewArchive,
} from '../../../packages/decoraft/dist/features/backup/archive/index.js';
import { Bucket } from './bucket.js';

const PIECES = [Buffer.alloc(300_000, 1), Buffer.alloc(1, 2), Buffer.alloc(5_000, 3)] as const;
const DATA = Buffer.concat(PIECES);
const SNAPSHOT = {
  index: toIndex(1_234),
  term: toTerm(7),
  configuration: createConfiguration({ voters: [nodeId('a')] }),
  timeMs: Date.UTC(2026, 0, 2),
  dataBytes: DATA.length,
  nodeId: 'a',
};
const HEADER = { ...SNAPSHOT, group: 'main', clusterId: 'örders' };

/** Writes an intact snapshot of `orders`, and then one of `main` from `chunks`. */
function write(
  to: string | Bucket,
  chunks: AsyncIterable<Uint8Array> = Readable.from(PIECES),
  signal?: AbortSignal,
) {
  return writeNewArchive(to, { signal }, async (add) => {
    await add({ ...HEADER, group: 'orders' }, Readable.from(PIECES));
    await add(HEADER, chunks);
  });
}

async function read(from: string | Bucket) {
  const archive = openArchive(typeof from === 'string' ? pathToFileURL(from).href : from);
  const history = (await archive.listHistories('main'))[0]!;
  const snapshot = await history.readSnapshot((await history.listSnapshots())[0]!);
  return { ...snapshot, clusterId: history.clusterId, isEqual: DATA.equals(await buffer(snapshot.chunks())) };
}

async function* sendThen(end: () => void): AsyncGenerator<Uint8Array> {
  yield* PIECES;
  end();
}

describe.each(['directory', 'bucket'])('a backup in a %s', (kind) => {
  function createTarget() {
    const [workspace, bucket] = [new Workspace(), new Bucket()];
    return kind === 'bucket'
      ? { to: bucket, list: () => bucket.keys(/./) }
      : { to: workspace.path('backup'), list: () => readdirSync(workspace.path('.'), { recursive: true }) };
  }

  it('returns the data that was written, leaves nothing temporary, and refuses a second backup', async () => {
    const { list, to } = createTarget();
    await write(to);
    const names = list();
    expect(names.join()).not.toContain('partial');
    await expect(write(to)).rejects.toThrow(/^InvalidArgument: .* already exists/);
    expect(list()).toEqual(names);
    expect(await read(to)).toMatchObject({ ...SNAPSHOT, clusterId: 'örders', disks: [], isEqual: true });
  });

  it('is not created if the data is too short, too long or different', async () => {
    const { list, to } = createTarget();
    for (const pieces of [[PIECES[0]], [DATA, Buffer.of(0)], [DATA.with(17, 0)]]) {
      const items = Readable.from([...pieces, Buffer.from(String(crc32(DATA)))]).iterator();
      await expect(write(to, readCheckedData(items, HEADER))).rejects.toMatchObject({ code: 'Corrupted' });
      expect(list()).toEqual([]);
    }
  });

  it('is not created if it is aborted or its source fails', async () => {
    const { list, to } = createTarget();
    const controller = new AbortController();
    const interrupted = sendThen(() => controller.abort(new Error('enough')));
    await expect(write(to, interrupted, controller.signal)).rejects.toThrow('enough');
    const failing = sendThen(() => expect.fail('connection lost'));
    await expect(write(to, failing)).rejects.toThrow('connection lost');
    expect(list()).toEqual([]);
  });
});

describe('a backup', () => {
  it.each(['backup', 'backup/letter'])(
    'never overwrites the file %s, even if that appears later',
    async (file) => {
      const workspace = new Workspace();
      const late = sendThen(() => workspace.write(file, 'mine'));
      for (const chunks of [late, undefined])
        await expect(write(workspace.path('backup'), chunks)).rejects.toMatchObject({
          code: 'InvalidArgument',
        });
      expect([workspace.list(), readFileSync(workspace.path(file), 'utf8')]).toEqual([['backup'], 'mine']);
    },
  );

  it('is read back, and a repeated attempt leaves no damaged object', async () => {
    const bucket = new Bucket();
    bucket.cuts = /1235-/;
    await writeNewArchive(bucket, {}, async (add) => {
      await expect(add({ ...HEADER, index: toIndex(1_235) }, Readable.from(PIECES))).rejects.toThrow(
        'damaged',
      );
      await add(HEADER, Readable.from(PIECES));
    });
    expect(bucket.keys(/./)).toEqual([expect.stringContaining('1234-')]);
  });

  it('is rejected if a bit is flipped, if it is truncated, or if more data follows', async () => {
    const bucket = new Bucket();
    await write(bucket);
    const key = bucket.keys(/^main/)[0]!;
    const whole = bucket.objects.get(key)!;
    async function expectRefusal(content: Uint8Array, label: string): Promise<void> {
      bucket.objects.set(key, content);
      await expect(read(bucket), label).rejects.toMatchObject({ code: 'Corrupted' });
    }
    for (const at of [...Array(250).keys(), 150_000, whole.length - 1])
      await expectRefusal(Buffer.from(whole).fill(whole[at]! ^ (1 << (at % 8)), at, at + 1), `byte ${at}`);
    for (const length of [17, 100, whole.length - 1, whole.length + 1])
      await expectRefusal(Buffer.concat([whole], length), `${length} bytes`);
  });
});
