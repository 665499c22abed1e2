import { BOOTSTRAP_TERM, encodeNodeSnapshotHeader } from '../../../toolkit/host/index.js';
import {
  encodeMembershipSnapshot,
  type MemberAddress,
  memberRecord,
} from '../../../toolkit/protocol/index.js';
import { createConfiguration, type LogStore, nodeId, toIndex } from '../../../toolkit/raft/index.js';
import { createChildSnapshot } from '../../split/index.js';
import { beginWithSnapshot } from '../../../toolkit/storage/index.js';
import type { SplitRecord } from '../records.js';

/** Like `bootstrapLog`, for a group that a split creates. Every founder writes the same bytes. */
export function bootstrapChild(
  log: LogStore,
  founders: readonly MemberAddress[],
  { clusterId, index, parent }: SplitRecord & { readonly clusterId: string },
): Promise<void> {
  const configuration = createConfiguration({ voters: founders.map(({ id }) => nodeId(id)) });
  const members = encodeMembershipSnapshot({ clusterId, members: founders.map(memberRecord), retired: [] });
  async function* read(): AsyncGenerator<Uint8Array> {
    yield encodeNodeSnapshotHeader(members);
    yield createChildSnapshot(parent, index);
  }
  return beginWithSnapshot(log, { index: toIndex(index), term: BOOTSTRAP_TERM, configuration }, read);
}
