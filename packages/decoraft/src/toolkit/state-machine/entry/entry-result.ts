import {
  DecoraftError,
  type ErrorCode,
  getErrorMessageWithoutCode,
  NO_BYTES,
  type Principal,
  readUserValue,
  hasCode,
} from '../../base/index.js';
import {
  type DeclaredErrors,
  decodeTimestampedProposal,
  type Outcome,
  type Reply,
  type SessionId,
  type SubscriptionId,
  type TimestampedProposal,
} from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import { findSharedStack } from '../fields/bugs.js';

/** A change that concerns event delivery. The same on every replica. */
export type DeliveryNotice =
  /** New events were published under this key. */
  | { readonly kind: 'events'; readonly key: string }
  /** The subscription has ended; `Subscriptions.ended` may know why. */
  | {
      readonly kind: 'subscription-over';
      readonly session: SessionId;
      readonly subscription: SubscriptionId;
    }
  | { readonly kind: 'session-over'; readonly session: SessionId }
  /** A named subscription has overflowed, or an operator has skipped an event. */
  | { readonly kind: 'events-lost'; readonly reason: string };

/** The result of applying one entry; the same on every replica. Only the leader acts on it. */
export interface Applied extends Reply {
  /** For a batch of commands, the replies to all of them. The other fields are then those of the first. */
  readonly replies?: readonly Reply[] | undefined;
  /** Changes for event delivery, in order; usually absent. */
  readonly notices?: readonly DeliveryNotice[] | undefined;
  /** Further instructions, in order; usually absent. */
  readonly effects?: readonly Effect[] | undefined;
}

/** An instruction from an applied entry to the host of the replica; the same on every replica. */
export type Effect =
  | StateCheckDue
  | DeliveryFailed
  | HookFailed
  | MachineUpgraded
  | MigrationFailed
  | StagingChanged
  | MachineRemoved
  | EntityFailed
  | ErrorWithheld
  | RunPaused
  | OperatorActed
  | EntitiesPurged;

/** The text of an error that the state only has in general terms: see `encodeStableError`. */
export interface ErrorWithheld {
  readonly kind: 'error-withheld';
  readonly code: ErrorCode;
  readonly message: string;
}

/** A run of a workflow cannot continue. Its clients receive no error, so the leader logs it. */
export interface RunPaused {
  readonly kind: 'run-paused';
  readonly machine: string;
  /** The ID of the run. */
  readonly key: string | undefined;
  readonly reason: string;
}

/** An operator has changed the state in a way that clients cannot. The leader logs it. */
interface OperatorActed {
  readonly kind: 'operator-acted';
  readonly index: number;
  /** Completes "an operator has …". */
  readonly action: string;
  readonly key: string | undefined;
  /** The ID of the principal; `undefined` without authentication. */
  readonly operator: string | undefined;
}

/** A build without the machine can only start from a snapshot at or after this entry. */
interface MachineRemoved {
  readonly kind: 'machine-removed';
  readonly index: number;
}

/** The group has deleted the last rows that a split or a removal has left, so its snapshot is too large. */
interface EntitiesPurged {
  readonly kind: 'entities-purged';
  readonly index: number;
}

/**
 * The group must compare its states at this entry. Every node in `nodes` hashes the view from
 * `StateChecks.takeView` and proposes the result as `state-hashes`.
 */
export interface StateCheckDue {
  readonly kind: 'state-check-due';
  readonly index: number;
  readonly nodes: readonly string[];
}

/** An entity cannot wake or migrate. It keeps its record, and its calls fail until the next release. Or the same for a row. */
export interface EntityFailed {
  readonly kind: 'entity-failed' | 'row-failed';
  readonly index: number;
  readonly machine: string;
  readonly key: string;
  readonly code: ErrorCode;
  readonly message: string;
}

/** A message or timer has become a dead letter, or has begun to wait. The leader logs it. */
export interface DeliveryFailed {
  readonly kind: `${'message' | 'timer'}-${'failed' | 'waits'}`;
  readonly index: number;
  /** See `MessageRecord`. */
  readonly id: number;
  readonly sender: string;
  readonly command: string;
  readonly key: string | undefined;
  readonly principal: Principal | undefined;
  readonly code: ErrorCode;
  readonly message: string;
}

/** A machine's `sessionEnded()` or `beforeErasure()` has failed. No client awaits its result, so the leader logs the error. */
export interface HookFailed {
  readonly kind: 'session-end-failed' | 'cleanup-failed';
  /** The entry at which it was called. */
  readonly index: number;
  /** The registered name of the machine. */
  readonly machine: string;
  readonly session?: SessionId;
  readonly code: ErrorCode;
  readonly message: string;
}

/** The group has activated an operation table of a machine, and a version, which may be the current one. */
export interface MachineUpgraded {
  readonly kind: 'machine-agreed';
  readonly index: number;
  /** The project or package whose machines switch together. */
  readonly application: string;
  /** The registered name of the machine. */
  readonly machine: string;
  /** The previous version; `undefined` for a new machine. */
  readonly from: number | undefined;
  readonly to: number;
  /** The number of the release that runs from now on. */
  readonly release: number;
  /** False for a new machine, and if a deployment has changed neither the release nor the arguments. */
  readonly hasNewBehaviour: boolean;
}

/** The switch to a release has begun to wait for its indexes, or such a release was cancelled or replaced. */
export interface StagingChanged {
  readonly kind: 'release-staged' | 'release-dropped';
  readonly index: number;
  readonly application: string;
  readonly release: number;
}

/** A machine could not switch, as after a failed migration. All machines of its application keep their release. */
export interface MigrationFailed {
  readonly kind: 'migration-failed';
  readonly index: number;
  /** The project or package whose machines switch together. */
  readonly application: string;
  /** The registered name of the machine. */
  readonly machine: string;
  /** The version that the machine keeps. */
  readonly from: number;
  readonly to: number;
  /** The number of the release to which the group could not switch. */
  readonly release: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** An entry of the log. */
export interface LogEntry {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
}

/** Side effects of applying one entry, besides its outcome. Usually empty. */
export class ApplyEffects {
  #effects: Effect[] = [];
  #notices: DeliveryNotice[] = [];

  /** Starts a new entry. */
  reset(): void {
    if (this.#effects.length > 0) this.#effects = [];
    if (this.#notices.length > 0) this.#notices = [];
  }

  addEffects(effects: readonly Effect[]): void {
    this.#effects.push(...effects);
  }

  addNotices(notices: readonly DeliveryNotice[]): void {
    for (const notice of notices) {
      // Several events of one command under one key need only one notice.
      const last = this.#notices.at(-1);
      const isRepeated = notice.kind === 'events' && last?.kind === 'events' && last.key === notice.key;
      if (!isRepeated) this.#notices.push(notice);
    }
  }

  attachTo(applied: Applied): Applied {
    if (this.#effects.length === 0 && this.#notices.length === 0) return applied;
    return {
      ...applied,
      ...(this.#effects.length > 0 && { effects: this.#effects }),
      ...(this.#notices.length > 0 && { notices: this.#notices }),
    };
  }
}

/** The outcome of an entry without a result. */
export const EMPTY_OUTCOME: Outcome = { kind: 'value', value: NO_BYTES };

/** The outcome of a request that its client has withdrawn before it ran. */
export const WITHDRAWN_OUTCOME: Outcome = {
  kind: 'error',
  code: 'Cancelled',
  message: 'the client has withdrawn this request',
  data: NO_BYTES,
};

/** Converts an error to an outcome; the same on every replica. */
export function toErrorOutcome(codec: ValueCodec, thrown: unknown): Outcome & { readonly kind: 'error' } {
  // A suspended call has no outcome yet.
  if (thrown === SUSPENDED) throw thrown;
  const error = DecoraftError.from(thrown);
  const data = encodeData(codec, error.data);
  const outcome = {
    kind: 'error',
    code: error.code,
    message: getErrorMessageWithoutCode(error),
    data,
  } as const;
  const stack = findSharedStack(thrown);
  // Not enumerable, so that no copy or encoding of the outcome takes the stack into the replicated state.
  return stack === undefined ? outcome : Object.defineProperty(outcome, 'stack', { value: stack });
}

/** Unwinds a step whose call is not decided yet: see `supervision/user-calls.ts`. */
export const SUSPENDED = new Error('the call is suspended, and its step will start again');

/**
 * Copies an error with its data, which may refer to state that a rollback is about to change.
 *
 * @param declared Trims the data of a rejection, also of one that the method has passed on from a nested call.
 */
export function detachError(codec: ValueCodec, thrown: unknown, declared?: DeclaredErrors): DecoraftError {
  const error = DecoraftError.from(thrown);
  const isRejection = error.code === 'CommandRejected';
  const bytes = readUserValue(() => encodeData(codec, error.data, isRejection ? declared : undefined));
  const data = bytes.length > 0 ? codec.decode(bytes) : undefined;
  return new DecoraftError(error.code, getErrorMessageWithoutCode(error), { cause: error.cause, data });
}

/** Encodes the data of an error. Data that cannot be encoded is dropped rather than the whole error. */
function encodeData(codec: ValueCodec, data: unknown, declared?: DeclaredErrors): Uint8Array {
  if (data === undefined) return NO_BYTES;
  try {
    return codec.encode(declared ? declared.trim(data) : data);
  } catch {
    return NO_BYTES;
  }
}

/**
 * Decodes an entry, except for the arguments of a call. A leader decodes every proposal before it logs it, so
 * a failure means that a newer release wrote the entry. Other replicas apply it, so it must not be skipped.
 */
export function decodeEntry({ data, index }: LogEntry): TimestampedProposal {
  try {
    return decodeTimestampedProposal(data);
  } catch (cause) {
    // The error of an unknown format has its own next step.
    const advice = hasCode(cause, 'Unimplemented')
      ? ''
      : '; start this node with the newest version of Decoraft that any node has run';
    const message = `cannot read log entry ${index}: ${getErrorMessageWithoutCode(cause)}${advice}`;
    throw new DecoraftError('SchemaMismatch', message, { cause });
  }
}
