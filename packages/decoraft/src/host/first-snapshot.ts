import { DecoraftError } from '#base';
import { encodeMembershipSnapshot, type MemberAddress, memberRecord } from '#protocol';
import { createConfiguration, type LogStore, NO_NODE, nodeId, type SnapshotMetadata, toIndex } from '#raft';
import { createChildSnapshot } from '#state-machine';
import { computeLengthAndChecksum } from '#storage';
import { BOOTSTRAP_TERM } from './bootstrap.js';
import { encodeNodeSnapshotHeader } from './group-state.js';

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
  const { checksum, dataBytes } = await computeLengthAndChecksum(read());
  const incoming = await log.receiveSnapshot({ ...metadata, checksum, dataBytes });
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

/** The start of a group that a split creates. */
export interface ChildFounding {
  readonly clusterId: string;
  readonly founders: readonly MemberAddress[];
  readonly parent: string;
  /** Above all indexes that the parent can reach. */
  readonly index: number;
}

/** Like `bootstrapLog`, for the child of a split. Every founder writes the same bytes. */
export function bootstrapChild(
  log: LogStore,
  { clusterId, founders, index, parent }: ChildFounding,
): Promise<void> {
  const configuration = createConfiguration({ voters: founders.map(({ id }) => nodeId(id)) });
  const members = encodeMembershipSnapshot({ clusterId, members: founders.map(memberRecord), retired: [] });
  return beginWithSnapshot(
    log,
    { index: toIndex(index), term: BOOTSTRAP_TERM, configuration },
    async function* () {
      yield encodeNodeSnapshotHeader(members);
      yield createChildSnapshot(parent, index);
    },
  );
}
