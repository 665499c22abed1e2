import { DecoraftError } from '../base/index.js';
import { CorrectedReplay, type CorrectedReplayOptions } from './corrected-replay.js';
import { ClusterCopy, type CopyOptions } from './dump/cluster-copy.js';
import { dump, type DumpOptions, type DumpResult } from './dump/dump.js';
import { ImportMigration, type MigrationOptions } from './dump/migration.js';
import { ImportRehearsal } from './dump/rehearsal.js';
import { findMachines, type NodeMachines } from './machines.js';
import { Replay, type ReplayOptions } from './replay.js';
import { restoreBackup, type RestoreOptions, type RestoreResult } from './restore.js';

/**
 * The machines of a user's program, with the copy of Decoraft that the program has loaded. Only that copy
 * knows their classes, and the command line may have its own.
 */
export interface Program {
  /** Close each replay before the next one of its group: they share the instances. */
  openReplay(options: Omit<ReplayOptions, 'machines' | 'membership'>): Promise<Replay>;
  openCorrectedReplay(options: CorrectedReplayOptions): Promise<CorrectedReplay>;
  restore(options: RestoreOptions): Promise<RestoreResult>;
  dump(options: DumpOptions): Promise<DumpResult>;
  openImportRehearsal(options: CopyOptions): Promise<ImportRehearsal>;
  openImportMigration(options: MigrationOptions): ImportMigration;
}

export function toProgram({ groups, machines, membership, placement }: NodeMachines): Program {
  const node = { groups, machines, membership, placement };
  return {
    openReplay: (options) => Replay.open({ ...options, ...findMachines(node, options.chain.group) }),
    openCorrectedReplay: (options) => CorrectedReplay.open(node, options),
    restore: (options) => restoreBackup({ ...options, ...node }),
    dump: (options) => dump(node, options),
    openImportRehearsal: async (options) => new ImportRehearsal(await ClusterCopy.open(node, options)),
    openImportMigration: (options) => new ImportMigration(node, options),
  };
}

const RECEIVER = Symbol.for('decoraft.receiveProgram');
/** Shared by all copies of Decoraft in the process. */
const globals = globalThis as { [RECEIVER]?: ((program: Program) => void) | undefined };

/** Makes `startNode` pass its machines to `receive` and never settle. `undefined` lets nodes start again. */
export function interceptStartNode(receive: ((program: Program) => void) | undefined): void {
  globals[RECEIVER] = receive;
}

/** Returns whether {@link interceptStartNode} has taken the machines, so that the node must not start. */
export function offerProgram(node: NodeMachines): boolean {
  const receive = globals[RECEIVER];
  receive?.(toProgram(node));
  return receive !== undefined;
}

/**
 * Keeps a program that assembles its node by hand from starting it on the real data, while the command line
 * only loads its machines.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function assertNotReplaying(): void {
  if (!globals[RECEIVER]) return;
  throw new DecoraftError(
    'InvalidArgument',
    'this program would start a RaftService; pass a module with --app that only exports `machines` and `groups`',
  );
}
