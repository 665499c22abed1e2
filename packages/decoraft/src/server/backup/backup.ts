import type { SnapshotHeader } from '../../archive/index.js';
import { DecoraftError, NO_BYTES } from '../../base/index.js';
import { type GroupHost, type GroupMeters, listMembers, type RaftNode } from '../../host/index.js';
import { PLACEMENT_NAME, PlacementTable } from '../../placement/index.js';
import { getNodeName, type GroupMember, machineId } from '../../protocol/index.js';
import type { LogStore, StoredSnapshot } from '../../raft/index.js';
import { encodeValue, type Method, type Service } from '../../rpc/index.js';
import type { NodeLog } from '../../storage/index.js';

/** Name of the server stream that serves backups. Never rename it. */
export const BACKUP_METHOD = 'backup';

/** Name of the unary method that lists the groups which a group has placed. Only `main` has any. */
export const PLACED_GROUPS_METHOD = 'placed-groups';

/** The first item of the stream that is not empty. */
export interface BackupHeader extends Omit<SnapshotHeader, 'group'> {
  readonly members: readonly GroupMember[];
}

/** Maximum size of a stream item. The reader's credit limits how much is in flight. */
const MAX_ITEM_BYTES = 64 * 1024;
/** Interval of the empty items sent while a large snapshot is being taken. */
const PROGRESS_INTERVAL_MS = 1_000;

/** The group whose backups are served. */
interface BackedUpGroup extends Pick<GroupHost, 'group' | 'ports' | 'servingNode'> {
  readonly log: NodeLog | undefined;
  readonly meters: GroupMeters;
}

/**
 * Serves backups from any node, as part of the group's service. The stream has a {@link BackupHeader}, then
 * the data in items of up to 64 KiB. Empty items may come first; they show that the snapshot is still being
 * taken.
 *
 * A backup includes everything acknowledged to any client before the call: this node confirms the leader's
 * commit index (§6.4), applies up to it and takes a snapshot. It then streams the snapshot file at the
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
        access: ['admin'],
        handle: (_, { signal }) => this.#stream(signal),
      },
      {
        kind: 'unary',
        name: PLACED_GROUPS_METHOD,
        access: ['admin'],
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

  /**
   * Leaves out groups that are not founded yet: they have no data, and no node could serve them. But a restore
   * needs every child of a split.
   */
  async #listPlacedGroups(): Promise<Uint8Array> {
    const { node } = this.#getRunning();
    await node.reads.linearize();
    const table = node.replica.machines.find(machineId(PLACEMENT_NAME))?.active.instance;
    if (!(table instanceof PlacementTable)) return encodeValue([]);
    return encodeValue(
      table.view().groups.flatMap(({ name, split }) => (split || table.isFounded(name) ? name : [])),
    );
  }

  async *#stream(signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { ports } = this.#group;
    const { log, node } = this.#getRunning();
    const preparing = takeCurrentSnapshot(node, log, signal);
    try {
      while (await this.#isPending(preparing)) yield NO_BYTES;
      const snapshot = await preparing;
      // After the snapshot, because a split may begin in the meantime.
      if (node.replica.split.hasNeighbours) {
        const message = `the group ${this.#group.group} is split, so a snapshot of it would be incomplete and could not be restored; use the continuous backup (DECORAFT_BACKUP)`;
        throw new DecoraftError('InvalidArgument', message);
      }
      const { checksum, configuration, dataBytes, index, term } = snapshot;
      yield encodeValue({
        configuration,
        index,
        term,
        timeMs: Math.floor(ports.clock.now()),
        dataBytes,
        checksum,
        clusterId: node.members.clusterId,
        nodeId: getNodeName(node.id),
        members: listMembers(node.members, configuration),
      } satisfies BackupHeader);
      for await (const chunk of snapshot.chunks()) {
        for (let at = 0; at < chunk.length; at += MAX_ITEM_BYTES)
          yield chunk.subarray(at, at + MAX_ITEM_BYTES);
      }
      this.#group.meters.lastBackupMs = ports.clock.now();
    } finally {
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

/** Returns a snapshot with everything acknowledged before the call. */
async function takeCurrentSnapshot(
  node: RaftNode,
  log: LogStore,
  signal: AbortSignal,
): Promise<StoredSnapshot> {
  await node.reads.linearize();
  const minIndex = node.replica.appliedIndex;
  signal.throwIfAborted();
  if ((log.snapshot()?.index ?? 0) < minIndex) await node.snapshots.take();
  const snapshot = await log.readSnapshot();
  if (snapshot && snapshot.index >= minIndex) return snapshot;
  await snapshot?.close();
  throw new DecoraftError('Unavailable', `the snapshot of index ${minIndex} no longer exists; retry`);
}
