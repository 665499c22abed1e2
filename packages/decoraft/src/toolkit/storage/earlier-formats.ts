/**
 * Recognises the data of 1.0.0-rc.4. Its files have the same formats as ours, and only the entries and snapshots in
 * them differ. The layers above would notice that after the directory was locked and repaired. So this file knows
 * how those entries and snapshots began. It needs no change for a new format.
 */
import { ByteReader, concatBytes, type DecoraftError, hasCode, unknownFormat } from '../base/index.js';
import type { Entry } from '../raft/index.js';
import type { Disk } from './disk.js';
import { listSegments, readSegment, type RecoverySource, scanSegment } from './log/segment-reader.js';
import { readMetadata } from './metadata.js';
import { readOnlyDisk } from './node-disk.js';
import {
  checkSnapshotFile,
  openSnapshotFile,
  parseSnapshotName,
  type SnapshotFile,
} from './snapshots/snapshot-file.js';

const EARLIER_ENTRY_FORMAT = 5;
/** 1.0.0-rc.4 wrote format 9, and the builds before and after it wrote the others. */
const EARLIER_SNAPSHOT_FORMATS: ReadonlySet<number> = new Set([8, 9, 10, 11]);
/** The first bytes of a node's snapshot: its format, and the length of the members. The replica follows them. */
const NODE_HEADER_BYTES = 5;
/** A log begins with a few small entries. */
const SAMPLE_BYTES = 256 << 10;

/** Returns the refusal of entries in an earlier format; `undefined` for all others. */
export function findEarlierEntries(place: string, entries: readonly Entry[]): DecoraftError | undefined {
  const data = entries.find((entry) => entry.kind === 'normal' && entry.data.length > 0)?.data;
  if (data?.[0] !== EARLIER_ENTRY_FORMAT || data.length < 9) return undefined;
  // A storage accepts any bytes. The time after the format tells a node's entry from those.
  const year = new Date(new ByteReader(data.subarray(1)).f64()).getUTCFullYear();
  return year > 2000 ? unknownFormat(place, 'log entry', EARLIER_ENTRY_FORMAT) : undefined;
}

/** Like {@link findEarlierEntries}, for the data of a snapshot. Reads only its beginning. */
export async function findEarlierSnapshot(
  place: string,
  chunks: AsyncIterable<Uint8Array>,
): Promise<DecoraftError | undefined> {
  let read: Uint8Array = new Uint8Array();
  for await (const chunk of chunks) {
    read = concatBytes([read, chunk]);
    if (read.length < NODE_HEADER_BYTES) continue;
    const header = new ByteReader(read);
    if (header.u8() !== 1) break;
    const replicaAt = NODE_HEADER_BYTES + header.u32();
    if (replicaAt > SAMPLE_BYTES) break;
    const format = read[replicaAt];
    if (format === undefined) continue;
    return EARLIER_SNAPSHOT_FORMATS.has(format) ? unknownFormat(place, 'snapshot', format) : undefined;
  }
  return undefined;
}

/**
 * Refuses a data directory of another format, and writes nothing. Opening the log reports all other problems.
 *
 * @throws DecoraftError `Unimplemented`
 */
export async function assertKnownFormat(directory: string, disk: Disk = readOnlyDisk): Promise<void> {
  const metadata = await readMetadata(disk, directory).catch(keepRefusal);
  if (!metadata) return;
  const refusal = await findEarlierData({ disk, directory, salt: metadata.salt }).catch(keepRefusal);
  if (refusal) throw refusal;
}

function keepRefusal(thrown: unknown): undefined {
  if (hasCode(thrown, 'Unimplemented')) throw thrown;
}

/** The first readable snapshot decides. A node that was killed early has only a log. */
async function findEarlierData(source: RecoverySource): Promise<DecoraftError | undefined> {
  const { directory, disk, salt } = source;
  for (const position of (await disk.list(directory)).flatMap((name) => parseSnapshotName(name) ?? [])) {
    let file: SnapshotFile | undefined;
    try {
      file = await openSnapshotFile(disk, directory, position, true);
      const refusal = await findEarlierSnapshot(directory, file.chunks());
      // One flipped bit turns format 12 into 8, so verify the checksum before refusing.
      if (refusal) await checkSnapshotFile(disk, directory, position);
      return refusal;
    } catch (thrown) {
      if (!hasCode(thrown, 'Corrupted')) throw thrown;
    } finally {
      await file?.close();
    }
  }
  const [first] = (await listSegments(source)).values();
  if (!first) return undefined;
  const { content } = await readSegment(source, first.path, 0, SAMPLE_BYTES);
  const items = scanSegment({ ...first, content }, salt).records.flatMap((record) => record.items);
  const entries = items.flatMap((item) => (item.kind === 'entries' ? item.entries : []));
  return findEarlierEntries(directory, entries);
}
