import { crc32 } from 'node:zlib';
import { DecoraftError } from '../../base/index.js';
import { type LogStore, NO_NODE, type SnapshotMetadata } from '../../raft/index.js';

/**
 * Begins an empty log with a snapshot, as if a leader had sent it. Atomic.
 *
 * @param read Called twice. The second call receives the size of the data.
 * @throws DecoraftError `Corrupted` if the two calls yield different data; the errors of the log.
 */
export async function beginWithSnapshot(
  log: LogStore,
  metadata: SnapshotMetadata,
  read: (dataBytes?: number) => AsyncIterable<Uint8Array>,
): Promise<void> {
  let dataBytes = 0;
  let checksum = 0;
  for await (const chunk of read()) {
    dataBytes += chunk.length;
    checksum = crc32(chunk, checksum);
  }
  const incoming = await log.receiveSnapshot({ ...metadata, checksum, dataBytes, files: [] });
  let skipped = incoming.receivedBytes;
  for await (const chunk of read(dataBytes)) {
    if (chunk.length > skipped) await incoming.write(chunk.subarray(skipped));
    skipped = Math.max(0, skipped - chunk.length);
  }
  if (!(await incoming.finish()))
    throw new DecoraftError('Corrupted', 'the snapshot that was written differs from its source');
  const { index: commit, term } = metadata;
  await log.append({ snapshot: metadata, entries: [], hardState: { term, vote: NO_NODE, commit } });
}
