import { DecoraftError } from '../toolkit/base/index.js';
import {
  forceNewCluster as force,
  type ForcedClusterPlan,
  planForcedCluster as plan,
  readStoredCluster,
  type StoredCluster,
} from '../toolkit/host/index.js';
import { memberRecord, toMemberId } from '../toolkit/protocol/index.js';
import { nodeId } from '../toolkit/raft/index.js';
import {
  inspectDirectory,
  type InspectedDirectory,
  type Inspection,
  type InspectOptions,
  type NodeLog,
  type Storage,
} from '../toolkit/storage/index.js';

/** A surviving node that is not running, with its storage. */
export interface Survivor {
  readonly id: string;
  readonly storage: Storage;
}

/**
 * First step after the permanent loss of a majority: describes what it would mean to continue from this
 * survivor alone. Changes nothing. The survivor must not be running. If there are several, choose the one
 * with the highest `lastTerm`, then the highest `lastIndex`.
 *
 * @throws DecoraftError `InvalidArgument`, `Unavailable` while the node runs, `Corrupted`
 */
export async function planForcedCluster({ id, storage }: Survivor): Promise<ForcedClusterPlan> {
  return withLog({ id, storage }, (log) => plan(log, toMemberId(id, log.owner.generation)));
}

/**
 * Second step: makes the survivor the only member of a new cluster. **Data that only the other nodes had is
 * lost, and they must never be started again with their disks.** Afterwards, start the node as usual; others
 * join it with empty directories.
 *
 * @param options.address Future address of the node.
 * @param options.token From {@link planForcedCluster}.
 * @throws DecoraftError `InvalidArgument` if the token does not match the current log, `Unavailable` while
 *   the node runs, `Corrupted`, `DiskFailed`
 */
export async function forceNewCluster(
  survivor: Survivor,
  { address, token }: { readonly address: string; readonly token: string },
): Promise<void> {
  await withLog(survivor, async (log) => {
    const { generation } = log.owner;
    // The log names the cluster from now on.
    if (generation !== undefined) await log.updateOwner({ generation });
    const member = {
      ...memberRecord({ id: toMemberId(survivor.id, generation), address }),
      disk: log.diskId,
    };
    return force(log, member, token);
  });
}

async function withLog<Result>(
  { id, storage }: Survivor,
  action: (log: NodeLog) => Promise<Result>,
): Promise<Result> {
  try {
    const log = await storage.open({ nodeId: nodeId(id) });
    try {
      return await action(log);
    } finally {
      await log.close();
    }
  } catch (thrown) {
    throw DecoraftError.from(thrown);
  }
}

/** Result of {@link inspectDirectory}, with the cluster that the log belongs to. */
export type NodeInspection =
  | Exclude<Inspection, InspectedDirectory>
  | (InspectedDirectory & {
      /** `undefined` if the log cannot be read. */
      readonly cluster: StoredCluster | undefined;
    });

/**
 * Inspects the data directory of a node. Reads without a lock, so the node may be running.
 *
 * @throws DecoraftError For file system errors that say nothing about the directory's content.
 */
export async function inspectNode(directory: string, options: InspectOptions = {}): Promise<NodeInspection> {
  try {
    const inspection = await inspectDirectory(directory, options);
    if (inspection.kind !== 'inspected') return inspection;
    return { ...inspection, cluster: await readCluster(inspection) };
  } catch (thrown) {
    throw DecoraftError.from(thrown);
  }
}

async function readCluster({ log }: InspectedDirectory): Promise<StoredCluster | undefined> {
  if (!log) return undefined;
  return readStoredCluster({
    configuration: log.snapshot?.configuration,
    snapshotBeginning: log.snapshotBeginning,
    entries: log.configurationEntries,
  });
}
