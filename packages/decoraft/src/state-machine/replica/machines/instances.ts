import type { SessionId } from '../../../protocol/index.js';
import type { CommandExecution } from '../../features/checks/determinism-check.js';
import type { PartDecoder } from '../../state/part-decoder.js';
import type { BoundOperation, CommandMethod } from '../calls/operation.js';
import type { CommandPosition } from '../calls/running-command.js';
import type { Steps } from '../pausable.js';
import type { PartView } from '../snapshot/replica-view.js';
import type { ActivatedOperations, RunnableVersion } from './machine-versions.js';

/** Runs a method on its instance, as a transaction. */
export type Execute = (
  method: CommandMethod,
  args: Uint8Array,
  position: CommandPosition,
) => CommandExecution;

/** The instances of one machine: a single one, or one per key. */
export interface Instances {
  /** Set if the first argument of every call is a key. */
  readonly keys?: {
    readonly count: number;
    exists(key: unknown): boolean;
    assertHolds(key: string): void;
    readonly listKeys: (prefix: string, after: string) => readonly string[];
    readonly getBytes: (key: string) => number;
  };
  /** Returns an instance for work outside of the log. */
  read(key: unknown, version: RunnableVersion): RunnableVersion;
  /** Runs a command on its instance, and keeps the changes. */
  run(bound: BoundOperation, args: Uint8Array, position: CommandPosition, execute: Execute): CommandExecution;
  /** Like {@link run}, for a hook. */
  change(key: unknown, execute: Execute, ...command: Parameters<Execute>): CommandExecution;
  /** Returns whether any instance holds more for the session. So does `release`. */
  endSession(id: SessionId, limit: number, release: (limit: number, key?: string) => boolean): Steps<boolean>;
  openView(): PartView;
  createDecoder(): PartDecoder;
  /** Validates a part of a snapshot, and returns the function that installs it. */
  decode(version: RunnableVersion, table?: ActivatedOperations, stored?: PartDecoder): () => void;
  restored?(): void;
  /** Does the work of {@link beforeSwitch} in advance. Returns false after a pause. */
  prepareSwitch?(shouldPause: () => boolean): boolean;
  beforeSwitch(isOtherClass: boolean): void;
  versionChanged?(): void;
}
