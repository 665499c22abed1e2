import type { Principal } from '../../base/index.js';
import type { Call, EventPosition, MachineId, Outcome, Proposal, SessionId } from '../../protocol/index.js';
import type { Notification } from './calls/running-command.js';
import type { DeliveryNotice } from './entry-result.js';
import type { RegisteredMachine } from './machines/registration.js';
import type { Steps } from './pausable.js';
import type { Session } from './sessions.js';
import type { ReplicaSnapshotHeader } from './snapshot/replica-snapshot.js';
import type { Timer } from './timers.js';

/** Replicated behaviour besides sessions, timers and commands. Every hook must be deterministic. */
export interface Feature {
  /** The kinds of entries that it applies. */
  readonly entries?: {
    readonly [Kind in Proposal['kind']]?: (proposal: Proposal & { kind: Kind }) => Uint8Array | void;
  };
  /** The commands that it runs in place of a machine. */
  readonly commands?: { readonly machine: MachineId; readonly run: RunCommand };
  /** The log time at which {@link runDue} has work. */
  readonly nextDueMs?: number;
  /** @param isIdle Whether the entry has no proposal of its own, so that slow steps delay no command. */
  runDue?(limit: number, isIdle: boolean): Steps | void;
  sessionOpened?(session: Session): void;
  sessionRemoved?(id: SessionId): void;
  /** Limits or activated versions may have changed. */
  settingsChanged?(): void;
  save?(): Partial<ReplicaSnapshotHeader>;
  restore?(head: ReplicaSnapshotHeader): void;
}

export type RunCommand = (call: Call, session?: SessionId, principal?: Principal, seed?: number) => Outcome;

/** Says which keys and sessions this group serves. */
export interface Ownership {
  readonly isSplit: boolean;
  /** Whether the state is still arriving: no code of a machine may run. */
  readonly isImporting: boolean;
  readonly children: readonly unknown[];
  assertReady(session?: SessionId): void;
  readonly assertCanSend: (key: string | undefined) => void;
  /** Takes a due message whose receiver is elsewhere. */
  forward(timer: Timer): boolean;
}

/** Receives all events, and may refuse the command that notifies them. */
export interface EventSink {
  readonly isActive: boolean;
  assertRoom(machine: RegisteredMachine, method: string, events?: readonly Notification[]): void;
  publish(event: Notification, position: EventPosition, timeMs: number): readonly DeliveryNotice[];
}
