import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { NO_BYTES, type Row } from '../../../src/toolkit/base/index.js';
import { nodeId, type StoredSnapshot, toIndex, toTerm } from '../../../src/toolkit/raft/index.js';
import {
  GroupRows,
  type MachineRows,
  RowSource,
  RowTotals,
  type RowView,
} from '../../../src/toolkit/rows/index.js';
import { type Disk, durableStorage, nodeDisk, type OpenOptions } from '../../../src/toolkit/storage/index.js';
import { metadata, read, toChunks } from '../storage/support/snapshots.js';

export const EVERYTHING = { from: '', to: '\xff' };

export const toBytes = (text: string): Uint8Array => new TextEncoder().encode(text);
export const show = (rows: readonly Row[]): string[] =>
  rows.map(([key, value]) => `${key}=${Buffer.from(value).toString()}`);

class TextSource extends RowSource {
  text = '';

  constructor(readonly fullKey: string) {
    super();
  }

  encodeRow = (): Uint8Array => toBytes(this.text);
  evict = (): boolean => false;
}

/** A cache of objects that stand for rows, like that of entities. */
export class TextSources {
  readonly cached = new Map<string, TextSource>();

  constructor(readonly rows: MachineRows) {
    rows.addSources((key) => this.cached.get(key));
  }

  change(key: string, text: string): void {
    const { cached, rows } = this;
    const source =
      cached.get(key) ?? Object.assign(new TextSource(rows.toFullKey(key)), { stored: rows.get(key) });
    cached.set(key, source);
    source.prepareChange();
    source.text = text;
    rows.markDirty(source, text.length);
  }
}

export async function createDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-rows-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return directory;
}

/** Opens a log with the rows of its newest snapshot, whose data is their totals. */
export async function openRows(directory: string, disk: Disk = nodeDisk, options: Partial<OpenOptions> = {}) {
  const log = await durableStorage(directory, { disk, segmentBytes: 4_096 }).open({
    ...options,
    nodeId: nodeId('a'),
  });
  const group = new GroupRows();
  group.useEngine(await log.loadRowEngine!());
  const stored = await log.readSnapshot();
  if (stored) {
    const restored = group.beginImport(await stored.openRows('copy'));
    restored.verify(RowTotals.decode((await read(log))!.data));
    restored.install();
    await stored.close();
  }
  return {
    log,
    group,
    rows: group.forMachine(7),
    async save(view: RowView = group.openView(), pause = async (): Promise<void> => {}): Promise<void> {
      const index = toIndex(log.lastIndex() + 1);
      await log.append({ entries: [{ index, term: toTerm(1), kind: 'normal', data: NO_BYTES }] });
      const checkpoint = await view.checkpoint(pause);
      await log.saveSnapshot(metadata(index, 1), toChunks(view.totals.encode()), checkpoint);
      view.close();
      await log.compact(index);
    },
    async receive(snapshot: StoredSnapshot): Promise<void> {
      const incoming = await log.receiveSnapshot(snapshot);
      do {
        const pieces: Buffer[] = [];
        for await (const piece of snapshot.contents(incoming.receivedBytes)) pieces.push(Buffer.from(piece));
        for await (const chunk of toChunks(Buffer.concat(pieces), 700)) await incoming.write(chunk);
      } while (!(await incoming.finish()));
      await log.append({ snapshot: metadata(snapshot.index, 1), entries: [] });
    },
    async [Symbol.asyncDispose](): Promise<void> {
      group.close();
      await log.close();
    },
  };
}
