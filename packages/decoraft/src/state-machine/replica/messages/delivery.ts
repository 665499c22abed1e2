/**
 * The seam for commands without a caller. No client would repeat them, so each runs once, waits, or is kept as
 * failed.
 */
import type { LoggedPrincipal } from '../../../base/index.js';
import type { Call, MachineId, TimerId } from '../../../protocol/index.js';
import type { Timer } from '../timers.js';

/** The reason why a command runs. */
export type CommandCause = 'client' | 'message' | 'timer' | 'session-end';

/** A single machine, or one of the instances of a machine. */
export interface Address {
  readonly machine: MachineId;
  readonly key: string | undefined;
}

/** A message of the running command. If it has a key, that is also its first argument. */
export interface NewMessage extends Call, Address {
  readonly principal: LoggedPrincipal | undefined;
  /**
   * The message that carries the outcome back, with two more arguments: `'value'` or `'error'`, and the encoded
   * result or `StableError`. If the command throws, there is no dead letter then.
   */
  readonly reply: (Call & Address) | undefined;
}

/** The limit of an encoded result or error in a reply. A change needs a new `SEMANTICS_VERSION`. */
export const MAX_REPLY_BYTES = 256 * 1_024;

/** A message, or a timer that is due. */
export interface Message extends NewMessage {
  /** `machine`, or `machine/key`. */
  readonly sender: string;
  /** The log time at which it was sent or due. */
  readonly timeMs: number;
  readonly timer: TimerId | undefined;
  /** Equal for a message and all that follow from it. */
  readonly chain: number;
  /** The number of messages that have led to this one. */
  readonly hops: number;
}

/** An amount of messages. */
export interface Backlog {
  count: number;
  bytes: number;
}

/** Runs messages and due timers, and holds those that cannot run yet. */
export interface Delivery {
  /**
   * @param uncommitted The messages of the running command, including this one.
   * @throws DecoraftError `Overloaded`
   */
  assertRoom(receiver: Address, uncommitted: Backlog, cause: CommandCause): void;
  /** Takes the messages of a command that has succeeded. */
  send(messages: readonly NewMessage[], sender: Address): void;
  /** While this is false, the due timers of the machine must stay where they are. */
  takesTimers(machine: MachineId): boolean;
  /** Takes a timer that is due, and runs it unless it has to wait. */
  fire(timer: Timer, key?: string): void;
  findTimer(owner: Address, id: TimerId): Message | undefined;
  /** Removes a timer that waits; without an ID, all of them. */
  cancelTimers(owner: Address, id?: TimerId): void;
}

/** A change needs a new `SEMANTICS_VERSION`. */
const OVERDRAFT = 4;

/**
 * Returns how much of a limited resource a command may fill. Only clients stop at the limit: the work that they
 * have caused needs room to finish. `sessionEnded()` cannot wait, because all later sessions would.
 */
export function getAllowance(cause: CommandCause, limit: number, defaultLimit = limit): number {
  if (cause === 'client') return limit;
  return cause === 'session-end' ? Infinity : OVERDRAFT * Math.max(limit, defaultLimit);
}
