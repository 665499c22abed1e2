import {
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  type MemberAddress,
  operationId,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { bootstrapLog, GroupState, MemberDirectory } from 'decoraft/internal/host';
import { localProject } from 'decoraft/internal/project';
import { type Entry, toIndex, NO_NODE, nodeId, toTerm } from 'decoraft/internal/raft';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { durableStorage, type NodeLog } from 'decoraft/internal/storage';
import { setImmediate as turn } from 'node:timers/promises';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { FullReplica } from '../../test/support/replicas.js';

const TERM = toTerm(1);
const ENTRIES_PER_BATCH = 1_000;
const SESSION_MS = 1_000 * 60 * 60 * 24 * 365;

export interface HistoryOptions {
  /** Addresses of the initial members, by id. */
  readonly peers: Readonly<Record<string, string>>;
  /** Data directories by node id. All receive the same log. */
  readonly directories: Readonly<Record<string, string>>;
  /** Index of the last entry. All entries except the first few set a different key to a short value. */
  readonly entries: number;
  readonly snapshotAt: number;
}

/**
 * Writes the disks of a key-value cluster after many commands, directly through the storage: clients would
 * need minutes. Compacts nothing.
 */
export async function writeHistory(options: HistoryOptions): Promise<void> {
  const { directories, entries, peers, snapshotAt } = options;
  const members = toMembers(peers);
  const logs = await Promise.all(
    Object.entries(directories).map(([id, directory]) =>
      durableStorage(directory).open({ nodeId: nodeId(id) }),
    ),
  );
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue }, { project: localProject });
  replica.register('users', new KeyValue());
  const group = new GroupState(new MemberDirectory(), replica);
  await Promise.all(logs.map((log) => bootstrapLog(log, members, { clusterId: 'bench' })));
  for (const entry of logs[0]?.entries(toIndex(1), toIndex(members.length + 1), Infinity) ?? [])
    group.apply(entry);
  const activation = createEntry(members.length + 1, replica.upgrades.createFirstProposal());
  await Promise.all(logs.map((log) => log.append({ entries: [activation] })));
  group.apply(activation);
  const sessionIndex = activation.index + 1;
  const session = replica.indexOffset.getSessionId(sessionIndex, false, replica.semantics);
  for (let first = sessionIndex; first <= entries;) {
    // End a batch at the snapshot.
    const end = first <= snapshotAt ? snapshotAt : entries;
    const count = Math.min(ENTRIES_PER_BATCH, end - first + 1);
    const batch = Array.from({ length: count }, (_, at) =>
      createEntry(first + at, createProposal(first + at, sessionIndex, session)),
    );
    first += count;
    await Promise.all(logs.map((log) => log.append({ entries: batch })));
    if (first - 1 <= snapshotAt) for (const entry of batch) group.apply(entry);
    if (first - 1 === snapshotAt) for (const log of logs) await saveSnapshot(log, group);
  }
  const hardState = { term: TERM, vote: NO_NODE, commit: toIndex(entries) };
  await Promise.all(logs.map((log) => log.append({ entries: [], hardState })));
  await Promise.all(logs.map((log) => log.close()));
}

/** Compacts the log, as a node does after a snapshot. */
export async function compact(directory: string, id: string, through: number): Promise<void> {
  const log = await durableStorage(directory).open({ nodeId: nodeId(id) });
  await log.compact(toIndex(through));
  await log.close();
}

function toMembers(peers: Readonly<Record<string, string>>): readonly MemberAddress[] {
  return Object.entries(peers).map(([id, address]) => ({ id, address }));
}

function createProposal(at: number, sessionIndex: number, session: SessionId): Proposal {
  const sequence = at - sessionIndex;
  if (sequence === 0) return { kind: 'open-session', timeoutMs: SESSION_MS };
  const args = encodeValue([`key-${at}`, `value-${at}`]);
  const calls = [{ machine: machineId('users'), operation: operationId('set'), args }];
  return { kind: 'command', origin: { session, sequence, acknowledged: sequence - 1 }, calls };
}

function createEntry(at: number, proposal: Proposal): Entry {
  return {
    index: toIndex(at),
    term: TERM,
    kind: 'normal',
    data: encodeTimestampedProposal(Date.now(), encodeProposal(proposal)),
  };
}

async function saveSnapshot(log: NodeLog, group: GroupState): Promise<void> {
  const view = group.view();
  if (!view) throw new Error('no state to save');
  await log.saveSnapshot(
    view.metadata,
    view.chunks(() => turn()),
  );
}
