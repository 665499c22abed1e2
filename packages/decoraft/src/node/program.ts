import {
  ClusterCopy,
  type CopyOptions,
  dump,
  type DumpOptions,
  type DumpResult,
  ImportMigration,
  ImportRehearsal,
  type MigrationOptions,
} from '../features/dump/index.js';
import { CorrectedReplay, type CorrectedReplayOptions } from '../features/repair/index.js';
import {
  findMachines,
  type NodeMachines,
  Replay,
  type ReplayOptions,
  restore,
  type RestoreOptions,
  type RestoreResult,
} from '../features/replay/index.js';
import { DecoraftError } from '../toolkit/base/index.js';
import { programReceiver } from '../toolkit/project/index.js';
import { TOOL_PARTS } from './features.js';

/**
 * The machines of a user's program, with the copy of Decoraft that the program has loaded. Only that copy
 * knows their classes, and the command line may have its own.
 */
export interface Program {
  /** Close each replay before the next one of its group: they share the instances. */
  openReplay(options: Omit<ReplayOptions, 'features' | 'machines' | 'membership'>): Promise<Replay>;
  openCorrectedReplay(options: CorrectedReplayOptions): Promise<CorrectedReplay>;
  restore(options: RestoreOptions): Promise<RestoreResult>;
  dump(options: DumpOptions): Promise<DumpResult>;
  openImportRehearsal(options: CopyOptions): Promise<ImportRehearsal>;
  openImportMigration(options: MigrationOptions): ImportMigration;
}

export function toProgram({ groups, machines, membership, placement }: NodeMachines): Program {
  const node = { groups, machines, membership, placement, parts: TOOL_PARTS };
  return {
    openReplay: (options) => Replay.open({ ...options, ...findMachines(node, options.chain.group) }),
    openCorrectedReplay: (options) => CorrectedReplay.open(node, options),
    restore: (options) => restore({ ...options, ...node }),
    dump: (options) => dump(node, options),
    openImportRehearsal: async (options) => new ImportRehearsal(await ClusterCopy.open(node, options)),
    openImportMigration: (options) => new ImportMigration(node, options),
  };
}

/** Makes `startNode` pass its machines to `receive` and never settle. `undefined` lets nodes start again. */
export function interceptStartNode(receive: ((program: Program) => void) | undefined): void {
  programReceiver.set(receive);
}

/** @throws DecoraftError `InvalidArgument` after {@link interceptStartNode}, because no port may open then. */
export function assertNotIntercepted(): void {
  if (programReceiver.get() === undefined) return;
  const message =
    'this program starts a plain server, which has no machines; pass the program of a node with --app';
  throw new DecoraftError('InvalidArgument', message);
}

/** Returns whether {@link interceptStartNode} has taken the machines, so that the node must not start. */
export function offerProgram(node: NodeMachines): boolean {
  const receive = programReceiver.get() as ((program: Program) => void) | undefined;
  receive?.(toProgram(node));
  return receive !== undefined;
}

/**
 * Creates the first node of a NEW cluster from a backup, with all its groups, one member and a new cluster
 * ID. Start it as usual; others join it with empty disks. The old cluster is not changed, and the two
 * clusters ignore each other's members.
 *
 * Restores the state `at` a log time, `before` an entry, or the latest. Other groups than that of the entry
 * are restored to just before its time. The parts of a split group then go back to the latest states that fit
 * together, so that no entity, message or event between them is lost or repeated.
 *
 * Without `replacesSource`, the new cluster is a copy that does nothing to the outside until an operator resumes it.
 *
 * Sessions are not restored. The log of the new cluster starts beyond every index that the old one can reach.
 * A client of the old cluster that reaches the new one, even at the same address, receives `SessionExpired`
 * for every request in its session. So no command is executed by both clusters, and no subscription continues
 * with a gap. Its queries are answered from the restored state.
 *
 * The directory is created completely and flushed, or not at all.
 *
 * @throws DecoraftError `InvalidArgument` if the directory is not empty, `from` is not a backup, machines or
 *   `erasures` are missing, or several clusters could be meant; `NotFound` if the backup does not include the moment or
 *   a group, or has no states of the parts of a split group that fit together;
 *   `SchemaMismatch` if the machines cannot replay it, or reach another state than the cluster; `Corrupted`
 *   for a damaged backup, `Unauthenticated` for a wrong key, `Unimplemented` for a backup in another format;
 *   `DiskFull`, `PermissionDenied`, `DiskFailed`, `Unavailable`; the signal's reason.
 */
export function restoreBackup(options: RestoreOptions): Promise<RestoreResult> {
  return restore({ ...options, parts: TOOL_PARTS });
}
