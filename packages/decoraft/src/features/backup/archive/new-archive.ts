import { fileURLToPath, pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { DecoraftError, systemRandom } from '../../../toolkit/base/index.js';
import { DEFAULT_GROUP } from '../../../toolkit/protocol/index.js';
import type { Entry } from '../../../toolkit/raft/index.js';
import {
  type ExportedSnapshot,
  getPathKind,
  makeDirectory,
  type ObjectStore,
} from '../../../toolkit/storage/index.js';
import type { FileArchive } from '../../files/index.js';
import { type Archive, type ArchiveOptions, isUrl, openArchive } from './archive.js';

/** A snapshot that a node sends. */
export interface SnapshotHeader extends Omit<ExportedSnapshot, 'chunks'> {
  readonly group: string;
  readonly clusterId: string;
  readonly nodeId: string;
  /** When it was taken, in milliseconds since 1970. */
  readonly timeMs: number;
}

/**
 * Stores a snapshot, and reads it back. May be repeated after a failure. Rejects with any error of
 * `chunks` or of the store.
 */
export type AddSnapshot = (header: SnapshotHeader, chunks: AsyncIterable<Uint8Array>) => Promise<AddEntries>;

/** Stores the next entries after a snapshot, and reads them back. */
export type AddEntries = (entries: readonly Entry[]) => Promise<void>;

/** Opens the files of `sendFile` in the history of a cluster. */
export type OpenFiles = (clusterId: string) => FileArchive;

/**
 * Creates an archive with one snapshot per group. A directory appears completely or not at all. In a store,
 * each object does, and a failure deletes the earlier ones as far as the store responds.
 *
 * The location must be empty. Next to other histories, a restore would need `--cluster`, or would combine
 * groups of different days or clusters.
 *
 * @param to A path, a URL or a store.
 * @throws DecoraftError `InvalidArgument` if the location is in use; like {@link openArchive}; any error of
 *   `fill`; the signal's reason.
 */
export async function writeNewArchive(
  to: string | ObjectStore,
  options: ArchiveOptions & { readonly signal?: AbortSignal | undefined },
  fill: (add: AddSnapshot, openFiles: OpenFiles) => Promise<void>,
): Promise<void> {
  const { signal } = options;
  const url = typeof to === 'string' && !isUrl(to) ? pathToFileURL(to).href : to;
  const archive = openArchive(url, options);
  const path = typeof url === 'string' && url.startsWith('file:') ? fileURLToPath(url) : undefined;
  if ((path && (await getPathKind(path)) === 'file') || !(await archive.isEmpty(signal))) {
    const message = `${path ?? archive.url} already exists and will not be overwritten; give each backup a new folder`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (!path) return fillArchive(archive, fill, signal);
  return makeDirectory(path, DEFAULT_GROUP, (temporary) =>
    fillArchive(openArchive(pathToFileURL(temporary).href, options), fill, signal),
  );
}

async function fillArchive(
  archive: Archive,
  fill: (add: AddSnapshot, openFiles: OpenFiles) => Promise<void>,
  signal: AbortSignal | undefined,
): Promise<void> {
  // All attempts use one folder per group.
  const suffix = systemRandom();
  const removals: (() => Promise<void>)[] = [];
  async function add(header: SnapshotHeader, chunks: AsyncIterable<Uint8Array>): Promise<AddEntries> {
    const { clusterId, group, nodeId, timeMs } = header;
    const history = archive.createHistory(group, clusterId, () => suffix, signal);
    const snapshot = { ...header, chunks: () => chunks };
    // Without disks, no continuous backup continues this history or lets it expire.
    const origin = { nodeId, disks: [], mainDisks: [] };
    const object = await history.writeSnapshot(snapshot, timeMs, origin);
    // Without the signal, which may be the reason for the removal.
    const remover = archive.createHistory(group, clusterId, () => suffix);
    removals.push(() => remover.delete(object));
    try {
      await history.verifySnapshot(object);
    } catch (thrown) {
      await remover.delete(object).catch(() => undefined);
      throw thrown;
    }
    let lastTimeMs = timeMs;
    return async (entries) => {
      const segment = await history.writeSegment(entries, lastTimeMs, origin);
      removals.push(() => remover.delete(segment));
      await history.readSegment(segment);
      ({ lastTimeMs } = segment);
    };
  }
  function openFiles(clusterId: string): FileArchive {
    removals.push(() => archive.createHistory(DEFAULT_GROUP, clusterId, () => suffix).files.deleteAll());
    return archive.createHistory(DEFAULT_GROUP, clusterId, () => suffix, signal).files;
  }
  try {
    await fill(add, openFiles);
    signal?.throwIfAborted();
  } catch (thrown) {
    await Promise.allSettled(removals.map((remove) => remove()));
    throw thrown;
  }
}

/**
 * Yields the data of a snapshot, whose CRC-32 is the next item, in decimal digits. Leaves the stream open.
 *
 * @throws DecoraftError `Corrupted` at the end if the data differs, so that no object appears.
 */
export async function* readCheckedData(
  items: AsyncIterator<Uint8Array>,
  { dataBytes, group, nodeId }: SnapshotHeader,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  let checksum = 0;
  let next = await items.next();
  for (; next.done !== true && bytes < dataBytes; next = await items.next()) {
    bytes += next.value.length;
    checksum = crc32(next.value, checksum);
    yield next.value;
  }
  if (bytes === dataBytes && next.done !== true && new TextDecoder().decode(next.value) === String(checksum))
    return;
  const problem = bytes === dataBytes ? 'does not match its checksum' : `has ${bytes} of ${dataBytes} bytes`;
  throw new DecoraftError(
    'Corrupted',
    `the snapshot of group ${group} from node ${nodeId} ${problem}; retry`,
  );
}
