/**
 * The types that messages share with the commands that send and receive them. For an overview, see `messages.ts`.
 */
import { getUser, type Ledger, type LoggedPrincipal, type RowKey } from '../../base/index.js';
import type { Call, EntityAddress, MachineId, MessageError, TimerId } from '../../protocol/index.js';
import type { Shortage } from './shortage.js';

/** The reason why a command runs. */
export type CommandCause = 'client' | 'message' | 'timer' | 'session-end' | 'erasure';

/** No limit refuses `sessionEnded()` and `beforeErasure()`, because they can neither wait nor be repeated. */
export const isHook = (cause: CommandCause): cause is 'session-end' | 'erasure' =>
  cause === 'session-end' || cause === 'erasure';

/** A single machine, or one of the instances of a machine. */
export interface Address {
  readonly machine: MachineId;
  readonly key: string | undefined;
}

/** A message that the running command sends. If its receiver has a key, that key is also the first argument. */
export interface NewMessage extends Call, Address {
  readonly principal: LoggedPrincipal | undefined;
  /**
   * The call that receives the outcome of this message, if the sender needs it. The call gets two more arguments:
   * a {@link ReplyKind}, and the encoded result or `StableError`. The sender handles that error, so a message with a
   * reply leaves no dead letter.
   */
  readonly reply: Reply | undefined;
  /** Whether the receiver's `access` must admit the principal. */
  readonly isGuarded?: boolean | undefined;
  /** Set for a {@link RangeMessage}, and for each message that it sends to an entity. */
  readonly range?: EntityRange | undefined;
}

/** The entities that `sendEach` has selected, and its progress: see `messages/ranges.ts`. Stored as JSON. */
export interface EntityRange {
  /** Missing for a range of keys. The `id` changes with the code of the index. */
  readonly index?: { readonly operation: number; readonly id: string };
  /** The encoded bounds. `to` is exclusive. */
  readonly from: RowKey;
  readonly to: RowKey;
  /** Set if all selected entities are in this partition. */
  readonly partition: string | undefined;
  /** Rises with each range that arrives in a group; 0 before the arrival. */
  readonly number: number;
  /** The cursor: the last position that the current pass has read. Empty at its start. */
  readonly after: RowKey;
  /** The number of entities that were reached in this group: in all, and before the current pass. */
  readonly sent: number;
  readonly sentBeforePass: number;
}

/** A message to many entities. It has no key. In the place of one, its first argument describes the range. */
export interface RangeMessage extends Message {
  readonly range: EntityRange;
}

export const isRange = (message: Message): message is RangeMessage =>
  message.range !== undefined && message.key === undefined;

export interface Reply extends Call, Address {
  /** Whether the group only sends an error. After a success, the receiver may send a result itself, at any time. */
  readonly isDeferred: boolean;
}

/**
 * `error` is a deliberate rejection. `failure` is a full quota, so the sender may try again later. `refused` is any
 * other failure, such as a bug or an exceeded limit.
 */
export type ReplyKind = 'value' | 'error' | 'failure' | 'refused';

/** A message that the group has accepted, or a timer that is due. */
export interface Message extends NewMessage {
  /** The name of the sending machine, followed by `/key` for an entity. The owner of a timer counts as its sender. */
  readonly sender: string;
  /** The log time at which the message was sent, or the timer was due. */
  readonly timeMs: number;
  /** The ID of a timer; `undefined` for a message. */
  readonly timer: TimerId | undefined;
  /** The ID of a chain: a first message, the messages that its command sends, those that theirs send, and so on. */
  readonly chain: number;
  /** The number of messages before this one in its chain: 0 for the first. */
  readonly hops: number;
}

/** The number and total size of some messages. */
export interface Backlog {
  count: number;
  bytes: number;
}

/** The result of one attempt to run the command of a message or timer. */
export type DeliveryOutcome = { readonly kind: 'succeeded'; readonly result: Uint8Array } | DeliveryFailure;

export type DeliveryFailure =
  /** The command needs other code. It has had no effect, and can run again. */
  | { readonly kind: 'transient'; readonly error: MessageError }
  /** The command does not fit, now or ever. It has had no effect. */
  | {
      readonly kind: 'no-room';
      readonly error: MessageError;
      readonly shortage: Shortage;
      /** See `ObstructedCommand.nextPayer`. */
      readonly nextPayer?: string | undefined;
    }
  /** The call is invalid, or the method has thrown. */
  | { readonly kind: 'failed'; readonly error: MessageError; readonly thrown: unknown };

/**
 * The methods of `Messages` that a running command uses. Commands send messages and messages run commands, so the
 * commands import this interface instead of the class.
 */
export interface Delivery {
  /**
   * Checks that the running command may send another message.
   *
   * @param uncommitted The messages that the command has sent so far, including the new one.
   */
  findShortage(
    receiver: Address,
    uncommitted: Backlog,
    cause: CommandCause,
    sender: Address,
  ): Shortage | undefined;
  /** Accepts the messages of a command that has succeeded. */
  send(messages: readonly NewMessage[], sender: Address): void;
  /** See `Message.sender`. */
  formatAddress(address: Address): string;
  /** Retries the messages and timers that wait for this receiver. */
  wake(receiver: Address): void;
  /** Returns a timer that is due but has not run yet. Its owner can still cancel it. */
  findTimer(owner: Address, id: TimerId): Message | undefined;
  /** Removes a timer that is due but has not run yet; without an ID, all such timers of the owner. */
  cancelTimers(owner: Address, id?: TimerId): void;
}

/**
 * Returns how much of a limited resource a command may fill. Only the commands of clients stop at the limit: the
 * messages and timers that they have caused need room to finish. `sessionEnded()` has no limit, because sessions
 * end in order: if one had to wait, so would all later ones.
 */
export function getAllowance(
  cause: CommandCause,
  overdraft: number,
  limit: number,
  defaultLimit = limit,
): number {
  if (cause === 'client') return limit;
  return isHook(cause) ? Infinity : overdraft * Math.max(limit, defaultLimit);
}

/** A timer or message. */
interface DeferredCall {
  readonly args: Uint8Array;
  readonly principal?: LoggedPrincipal | undefined;
}

/** In the ledger of its user, a call counts once more for each KiB of its arguments. */
export const weighCall = ({ args }: DeferredCall): number => 1 + (args.length >> 10);

/** Charges a call to the user that has caused it, or relieves that user. */
export function countCall(ledger: Ledger, call: DeferredCall, change: 1 | -1): void {
  const user = getUser(call.principal);
  if (user !== undefined) ledger.add(user, change * weighCall(call));
}

/** Observes the actions of operators on this node, which a repair cannot repeat. */
export interface InterventionListener {
  /**
   * Called when an operator has changed an instance or its pending work. Must not throw.
   *
   * @param action Completes the sentence "an operator has …".
   */
  readonly onIntervention?: (address: Address, action: string) => void;
  /** Called when an operator has replaced the whole state of an entity. Must not throw. */
  readonly onReplaced?: (entity: EntityAddress & { readonly operator: string }) => void;
  /** Called when an entity was erased, and without one at the end of each erasure. Must not throw. */
  readonly onErased?: (entity?: EntityAddress) => void;
}
