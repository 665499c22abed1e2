import { crc32 } from 'node:zlib';
import type { SnapshotHeader } from './archive/index.js';
import { ADMIN_ROLE, DecoraftError, NO_BYTES, onAbort } from '../../toolkit/base/index.js';
import { type GroupHost, type GroupMeters, listMembers, type RaftNode } from '../../toolkit/host/index.js';
import { getNodeName, type GroupMember } from '../../toolkit/protocol/index.js';
import { type Entry, type LogStore, type StoredSnapshot, toIndex } from '../../toolkit/raft/index.js';
import {
  type CallContext,
  decodeValue,
  encodeValue,
  type Method,
  type Service,
} from '../../toolkit/rpc/index.js';
import type { RpcServer } from '../../toolkit/rpc/server/index.js';
import { ServerGroups } from '../../toolkit/server/index.js';
import { exportSnapshot, type NodeLog } from '../../toolkit/storage/index.js';
import { findTable } from '../placement/index.js';
import { listUnreadMachines } from './table-owners.js';

/** Name of the server stream that serves backups. Never rename it. */
export const BACKUP_METHOD = 'backup';

/** Name of the server stream of the applied entries after an index. Each item is a list of entries. */
export const BACKUP_ENTRIES_METHOD = 'backup-entries';

/** Name of the unary method that lists the groups which a group has placed. Only `main` has any. */
export const PLACED_GROUPS_METHOD = 'placed-groups';

/** The payload with which a dump requests its temporary copy. */
export interface CopyRequest {
  /** The rows of machines without such a table may be left out. By default, none are. */
  readonly tables?: readonly string[] | undefined;
}

/** The first item of the stream that is not empty. */
export interface BackupHeader extends Omit<SnapshotHeader, 'group'> {
  readonly members: readonly GroupMember[];
  /** Whether a split involves the group. The stream then stays open after the data, and holds the log. */
  readonly needsEntries: boolean;
}

/** Maximum size of a stream item. The reader's credit limits how much is in flight. */
const MAX_ITEM_BYTES = 64 * 1024;
const MAX_ITEM_ENTRIES = 1_024;
/** Interval of the empty items sent while a large snapshot is being taken. */
const PROGRESS_INTERVAL_MS = 1_000;

/** The group whose backups are served. */
interface BackedUpGroup extends Pick<GroupHost, 'group' | 'ports' | 'servingNode'> {
  readonly log: NodeLog | undefined;
  readonly meters: GroupMeters;
  readonly server: RpcServer;
}

/**
 * Serves backups from any node, as part of the group's service. The stream has a {@link BackupHeader}, then
 * the data in items of up to 64 KiB, then its CRC-32. Empty items may come first; they show that the snapshot
 * is still being taken.
 *
 * A backup includes everything acknowledged to any client before the call: this node confirms the leader's
 * commit index (§6.4), applies up to it and takes a snapshot. It then exports the snapshot at the
 * caller's pace, so a slow caller costs no memory and delays no command.
 */
export class BackupService implements Service {
  readonly methods: readonly Method[];
  readonly #group: BackedUpGroup;

  constructor(group: BackedUpGroup) {
    this.#group = group;
    this.methods = [
      {
        kind: 'stream',
        name: BACKUP_METHOD,
        access: [ADMIN_ROLE],
        handle: (payload, context) =>
          this.#stream(context, payload.length > 0 ? (decodeValue(payload) as CopyRequest) : undefined),
      },
      {
        kind: 'stream',
        name: BACKUP_ENTRIES_METHOD,
        access: [ADMIN_ROLE],
        handle: (payload) => this.#streamEntries(toIndex(decodeValue(payload) as number)),
      },
      {
        kind: 'unary',
        name: PLACED_GROUPS_METHOD,
        access: [ADMIN_ROLE],
        handle: () => this.#listPlacedGroups(),
      },
    ];
  }

  #getRunning(): { readonly log: NodeLog; readonly node: RaftNode } {
    const { log, servingNode: node } = this.#group;
    if (node && log) return { log, node };
    throw new DecoraftError(
      'Unavailable',
      'cannot take a backup: the node has not started or is out of service',
    );
  }

  /** Leaves out groups that are not founded yet or no longer declared: no node could serve them. */
  async #listPlacedGroups(): Promise<Uint8Array> {
    const { node } = this.#getRunning();
    await node.reads.linearize();
    const table = findTable(node);
    const { ports, server } = this.#group;
    const isDeclared = (name: string): boolean => ServerGroups.of(server).placed?.isDeclared(name) ?? false;
    const founded = table?.view().groups.flatMap(({ name }) => (table.isFounded(name) ? name : [])) ?? [];
    const undeclared = founded.filter((name) => !isDeclared(name)).join(', ');
    if (undeclared)
      ports.logger.log('warn', 'a backup leaves out groups that the option groups lacks', { undeclared });
    return encodeValue(founded.filter(isDeclared));
  }

  async *#streamEntries(after: number): AsyncGenerator<Uint8Array> {
    const { log, node } = this.#getRunning();
    await node.reads.linearize();
    const end = toIndex(node.containment.completeIndex + 1);
    for (let next = after + 1; next < end;) {
      if (next < log.firstIndex())
        throw new DecoraftError('Unavailable', `entry ${next} was compacted; retry the backup`);
      const entries = log.entries(
        toIndex(next),
        toIndex(Math.min(end, next + MAX_ITEM_ENTRIES)),
        MAX_ITEM_BYTES,
      );
      next += entries.length;
      yield encodeValue(entries.map(({ data, index, kind, term }): Entry => ({ index, term, kind, data })));
    }
  }

  async *#stream({ caller, signal }: CallContext, copy: CopyRequest | undefined): AsyncGenerator<Uint8Array> {
    const { ports } = this.#group;
    const { log, node } = this.#getRunning();
    ports.logger.log(
      'warn',
      `an operator copies ${copy?.tables ? 'some tables' : 'all data'}, for a backup or a dump`,
      {
        principal: caller?.principal.id,
      },
    );
    const preparing = takeCurrentSnapshot(node, log, signal);
    let release: (() => void) | undefined;
    try {
      while (await this.#isPending(preparing)) yield NO_BYTES;
      const stored = await preparing;
      // After the snapshot, because a split may begin in the meantime.
      const isSplit =
        node.replica.features.ownership.hasNeighbours ||
        !!findTable(node)
          ?.view()
          .groups.some(({ split }) => split);
      if (isSplit) release = node.snapshots.holdLog();
      const omitted = copy?.tables && listUnreadMachines(node.replica, copy.tables);
      const snapshot = await exportSnapshot(stored, ports.soon, omitted);
      // An entry may need any row. So the snapshots of a partial copy must fit together as they are.
      const needsEntries = isSplit && !snapshot.isPartial;
      const { configuration, dataBytes, index, term } = snapshot;
      yield encodeValue({
        configuration,
        index,
        term,
        timeMs: Math.floor(ports.clock.now()),
        dataBytes,
        clusterId: node.members.clusterId,
        nodeId: getNodeName(node.id),
        members: listMembers(node.members, configuration),
        needsEntries,
      } satisfies BackupHeader);
      let checksum = 0;
      for await (const chunk of snapshot.chunks()) {
        checksum = crc32(chunk, checksum);
        for (let at = 0; at < chunk.length; at += MAX_ITEM_BYTES)
          yield chunk.subarray(at, at + MAX_ITEM_BYTES);
      }
      if (!copy) this.#group.meters.lastBackupMs = ports.clock.now();
      yield new TextEncoder().encode(String(checksum));
      if (needsEntries && !signal.aborted)
        await new Promise<void>((resolve) => onAbort(signal, () => resolve()));
    } finally {
      release?.();
      // The caller may disconnect before the snapshot is ready.
      void preparing.then((snapshot) => snapshot.close()).catch(() => undefined);
    }
  }

  /** Whether `work` is still pending after the progress interval. */
  #isPending(work: Promise<unknown>): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = this.#group.ports.clock.after(PROGRESS_INTERVAL_MS, () => resolve(true));
      const settled = (): void => {
        timer.cancel();
        resolve(false);
      };
      work.then(settled, settled);
    });
  }
}

/** Returns a snapshot with everything acknowledged before the call, after comparing it with the other members. */
async function takeCurrentSnapshot(
  node: RaftNode,
  log: LogStore,
  signal: AbortSignal,
): Promise<StoredSnapshot> {
  await node.reads.linearize();
  const minIndex = node.replica.appliedIndex;
  signal.throwIfAborted();
  const isStale = (): boolean => (log.snapshot()?.index ?? 0) < minIndex;
  // The first call may join a snapshot that began earlier.
  for (let calls = 0; calls < 2 && isStale(); calls++) await node.snapshots.take();
  const snapshot = await log.readSnapshot();
  try {
    if (!snapshot || snapshot.index < minIndex)
      throw new DecoraftError('Unavailable', `the snapshot of index ${minIndex} no longer exists; retry`);
    await node.copyGuard.approve(snapshot.index);
    return snapshot;
  } catch (thrown) {
    await snapshot?.close();
    throw thrown;
  }
}
