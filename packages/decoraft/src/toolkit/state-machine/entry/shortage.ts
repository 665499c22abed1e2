/**
 * # Work that does not fit
 *
 * One rule holds for the limits on messages, timers and events, and for the quotas of users:
 *
 * - A command that is **too large** would exceed the limit even if nothing else counted towards it. It fails at once:
 *   a client receives `InvalidArgument`, and a message or timer becomes a dead letter. A user's share of the heap
 *   or disk varies, so no command is too large for that.
 * - Any other command fits later. A client receives `Overloaded`, and a message or timer waits with its {@link Need}.
 *
 * A need has the arguments of the check that has failed. So the group can repeat that check without running the
 * command, and runs the command again only after the check has passed: see `messages/capacity.ts`.
 */
import { DecoraftError } from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';

/** The condition that a message or timer waits for. Part of the replicated state, which stores it as JSON. */
export type Need =
  /** Room for the messages that the command sends. `machine` and `key` name the last receiver that had none. */
  | {
      readonly kind: 'messages';
      readonly machine: MachineId;
      readonly key: string | undefined;
      readonly count: number;
      readonly bytes: number;
    }
  /** Room for one timer, in addition to `uncommitted` others of the same command. */
  | { readonly kind: 'timers'; readonly uncommitted: number; readonly reservedFor?: MachineId | undefined }
  | QuotaNeed
  /** Room in a queue of events: see `EventSink.isFull`. */
  | { readonly kind: 'events'; readonly queue: string }
  /** Room for a dead letter, within this multiple of the limit. */
  | { readonly kind: 'dead-letter'; readonly maxFraction: number }
  /** Room for the next step of a range: see `Ranges.findObstacle`. `sinceMs` is the log time at which the wait began. */
  | { readonly kind: 'step'; readonly sinceMs: number }
  /** A try with the full time limit, after the faults of other calls had shortened it. */
  | { readonly kind: 'full-limit'; readonly dueMs: number }
  /** Other code. `missing` is set if the command sends to a machine that the group has not activated. */
  | { readonly kind: 'release'; readonly missing?: MachineId };

/** The limits that a group counts for each user across all its machines: see `LIMITS`. */
export type Holding = 'entities' | 'storedBytes' | 'machineBytes' | 'keyBytes' | 'timers' | 'messages';

/** The holdings of one user in some entities. */
export type Usage = Record<'entities' | 'storedBytes' | 'timers', number>;

/** Room for `added` more in the ledger of a user, under the limits that the last attempt has used. */
export interface QuotaNeed {
  readonly kind: 'quota';
  readonly user: string;
  readonly holding: Holding | 'dueTimers' | 'entityTimers' | 'machineTimers';
  readonly added: number;
  /** The user's own quota. JSON stores Infinity as `null`. */
  readonly limit: number | null;
  /** The room of all users together, stored in the same way. */
  readonly room: number | null;
  readonly overdraft: number;
}

/** The result of a check that has found no room. Plain data, because one command may fail a check many times. */
export interface Shortage {
  readonly need: Need;
  readonly isTooLarge: boolean;
  /** Names the limit, and the way to raise it. */
  readonly message: string;
  /** See `DecoraftError.data`. */
  readonly data?: unknown;
}

const TOO_LARGE = 'the command can never fit, so split it into smaller ones';

export class ShortageError extends DecoraftError {
  readonly shortage: Shortage;

  constructor(shortage: Shortage, codeIfFitsLater: 'NotFound' | 'Overloaded' = 'Overloaded') {
    const { data, isTooLarge, message } = shortage;
    super(
      isTooLarge ? 'InvalidArgument' : codeIfFitsLater,
      isTooLarge ? `${TOO_LARGE}: ${message}` : message,
      { data },
    );
    this.shortage = shortage;
  }
}
