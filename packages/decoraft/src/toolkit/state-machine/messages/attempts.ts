import { getActor, getUser, withAttribution } from '../../base/index.js';
import { EntityMissing, type MessageError } from '../../protocol/index.js';
import { isExact } from '../realm/realm.js';
import { encodeStableError, isDeliberate, wrapsBug } from '../supervision/replies.js';
import { CallFailed } from '../supervision/user-calls.js';
import { type Need, ShortageError } from '../entry/shortage.js';
import { MAX_ERROR_LENGTH } from './capacity.js';
import type { DeliveryFailure, DeliveryOutcome, Message } from '../entry/delivery.js';
import type { Mailbox } from './mailboxes.js';
import { getKind, type Letter } from './message.js';
import { formatCommand, shorten } from './selection.js';
import type { Semantics } from '../semantics/versions.js';
import type { MessageGroup, Messages } from './messages.js';

const NO_ROOM =
  'there is no room for more dead letters; retry or discard some, or raise the limit `messageBytes`';

const NO_TIME = 'faults of other calls have shortened its time limit; it runs again with the full limit';

const NO_TURN: MessageError = {
  code: 'Overloaded',
  message: 'its user waits for its turn; if that lasts, raise quotas.workMs in startNode',
};

/** The ways in which an attempt after a wait differs from the first. */
export interface Privileges {
  /** See `UserCall.hasFullLimit`. */
  readonly hasFullLimit?: boolean;
  /** See {@link Messages.isOverdue}. */
  readonly isOverdue?: boolean;
}

/** Runs the command of one letter, and acts on its outcome. `messages.ts` lists the four outcomes. */
export class Attempts {
  readonly #core: MessageGroup;
  readonly #messages: Messages;

  constructor(core: MessageGroup, messages: Messages) {
    this.#core = core;
    this.#messages = messages;
  }

  /** Runs the command of a letter, and sends its reply. Returns `undefined` if that has finished the letter. */
  attempt(message: Message, privileges: Privileges = {}): DeliveryFailure | undefined {
    const { machines } = this.#core;
    // Without room for a dead letter, a command that throws normally waits, and runs again later. A machine without
    // rollback cannot run a command twice. So it has a reserve for dead letters, and beyond that waits before it runs.
    const usedFraction = this.#messages.capacity.getDeadLetterFraction(message);
    const usesReserve =
      usedFraction >= 1 &&
      machines.activations.of(message.machine) !== undefined &&
      machines.find(message.machine)?.active.isTransactional === false;
    const maxFraction = usesReserve ? this.#core.semantics.messages.reserveWithoutRollback : 1;
    const hasRoom = usedFraction < maxFraction;
    if (usesReserve && !hasRoom) return waitFor({ kind: 'dead-letter', maxFraction }, NO_ROOM);

    const outcome = this.#deliver(message, privileges);

    if (outcome.kind === 'succeeded') {
      if (!message.reply?.isDeferred) this.#messages.reply(message, 'value', outcome.result);
      return undefined;
    }
    if (outcome.kind === 'transient') return outcome;
    if (outcome.kind === 'failed' && outcome.thrown instanceof CallFailed) {
      const need = this.#planSecondTry(message, outcome.thrown, privileges);
      if (need) return waitFor(need, NO_TIME);
    }
    const fitsLater = outcome.kind === 'no-room' && !outcome.shortage.isTooLarge;
    if (fitsLater && !risksDeadlock(message, outcome.shortage.need)) return outcome;
    const awaitsQuotas =
      outcome.kind === 'no-room' && outcome.shortage.need.kind === 'quota' && this.mayHaveOldQuotas(message);
    if (message.reply && !awaitsQuotas) {
      const thrown = outcome.kind === 'failed' ? outcome.thrown : new ShortageError(outcome.shortage);
      const where = formatCommand(this.#core, message);
      // Users read this error in the status of a run. Version 1 of the rules has stored the text of a wrapped bug.
      const receiver = this.#core.machines.find(message.machine)?.active.instance;
      const withholdsText = receiver !== undefined && isExact(receiver) && wrapsBug(thrown);
      const error = encodeStableError(this.#core, this.#core.semantics, thrown, where, withholdsText);
      if (fitsLater) this.#messages.reply(message, 'failure', error);
      else this.#messages.reply(message, isDeliberate(thrown) ? 'error' : 'refused', error);
      return undefined;
    }
    if (isReceiverMissing(outcome) && this.#core.dispatcher.resolve('cmd', message).dropIfMissing) {
      this.#messages.state.countDropped(formatCommand(this.#core, message));
      return undefined;
    }
    if (this.#fitsAsLate(message, outcome)) return outcome;
    return hasRoom || fitsLater ? outcome : waitFor({ kind: 'dead-letter', maxFraction }, NO_ROOM);
  }

  /** Returns the need of a letter that has had a fault, if it gets another try with the full time limit. */
  #planSecondTry(message: Message, failure: CallFailed, { hasFullLimit }: Privileges): Need | undefined {
    if (!hasFullLimit && !failure.mayBeInnocent) return undefined;
    const { mailboxes } = this.#messages.state;
    const user = getUser(message.principal);
    const ofUser = mailboxes.waiting
      .toArray()
      .filter(({ first, need }) => need.kind === 'full-limit' && getUser(first.message.principal) === user);
    const need = {
      kind: 'full-limit',
      dueMs: this.#core.time + this.#core.semantics.messages.fullLimitPauseMs,
    } as const;
    // Thousands of letters may have the same bug. The pause leaves most of the time to clients.
    if (hasFullLimit) for (const mailbox of ofUser) mailboxes.wait(mailbox, need);
    const hasRoom = ofUser.length < this.#core.semantics.messages.maxWaitingForFullLimit;
    return failure.mayBeInnocent && hasRoom && !this.#hasFailedBefore(message) ? need : undefined;
  }

  /** Whether the same command has a dead letter for the same user and entity. */
  #hasFailedBefore({ key, machine, operation, principal }: Message): boolean {
    const user = getUser(principal);
    if (user === undefined && key === undefined) return false;
    const isAlike = ({ message }: Letter): boolean =>
      message.machine === machine &&
      message.operation === operation &&
      message.key === key &&
      getUser(message.principal) === user;
    return [...this.#messages.state.deadLetters.values()].some(isAlike);
  }

  #deliver(message: Message, { hasFullLimit = false, isOverdue = false }: Privileges): DeliveryOutcome {
    const { commands, quotas } = this.#core;
    this.#messages.running = message;
    this.#messages.isOverdue = isOverdue;
    try {
      return quotas.runDeferred(message.principal, 'calls', () => commands.deliver(message, hasFullLimit));
    } finally {
      this.#messages.running = undefined;
      this.#messages.isOverdue = false;
    }
  }

  /** Makes the first letter of a mailbox wait, holds it, or keeps it as a dead letter. */
  handleFailure(mailbox: Mailbox, failure: DeliveryFailure): void {
    if (this.#passToNextPayer(mailbox, failure)) return;
    const { state } = this.#messages;
    const letter = mailbox.first;
    const error = { code: failure.error.code, message: shorten(failure.error.message, MAX_ERROR_LENGTH) };
    const shortage = failure.kind === 'no-room' ? failure.shortage : undefined;
    const hasMissedDeadline =
      shortage?.need.kind === 'quota' && this.getDeadlineMs(mailbox, 'failsMs') <= this.#core.time;
    if (shortage?.need.kind === 'quota' && this.mayHaveOldQuotas(letter.message)) {
      // The turn of the user is an entry with its current quotas, which decide whether the letter runs, waits or fails.
      this.holdFirst(mailbox);
    } else if (shortage && !shortage.isTooLarge && !hasMissedDeadline) {
      this.#waitFor(shortage.need, mailbox, error);
    } else if (failure.kind === 'transient') {
      this.#waitFor({ kind: 'release' }, mailbox, error);
    } else {
      const isLate = this.#fitsAsLate(letter.message, failure);
      // The dead letter gets a new, highest ID. An operator who has listed a range of IDs can then discard that
      // range, and never removes a letter that has failed in the meantime.
      const dead = { id: ++state.lastId, message: letter.message, error, isLate };
      this.#report('failed', dead, error);
      state.mailboxes.shift(mailbox);
      state.addDeadLetter(dead);
    }
  }

  #fitsAsLate(message: Message, failure: DeliveryFailure): boolean {
    return isReceiverMissing(failure) && this.#messages.state.hasRoomForLate(message, this.#core.semantics);
  }

  /** The first round of a shared, recurring timer must not wait for the quota of the user who has started it. */
  #passToNextPayer(mailbox: Mailbox, failure: DeliveryFailure): boolean {
    const { message } = mailbox.first;
    const { principal: user, timer } = message;
    const lacksQuota = failure.kind === 'no-room' && failure.shortage.need.kind === 'quota';
    if (!lacksQuota || failure.nextPayer === undefined || !user || timer === undefined) return false;
    const principal = withAttribution({ ...user, id: failure.nextPayer }, { actor: getActor(user) });
    this.#messages.state.mailboxes.shift(mailbox);
    this.#messages.state.mailboxes.add(this.#messages.createLetter({ ...message, principal }));
    return true;
  }

  #waitFor(need: Need, mailbox: Mailbox, reason: MessageError): void {
    const { mailboxes } = this.#messages.state;
    const letter = mailbox.first;
    if (!mailbox.isWaiting) this.#report('waits', letter, reason);
    const isOfUser =
      need.kind === 'quota' ||
      (need.kind === 'dead-letter' && letter.message.principal?.quotas !== undefined);
    // The messages of other senders would not have these needs, and continue.
    const isOwnNeed = isOfUser || need.kind === 'full-limit';
    const own = isOwnNeed && mailbox.isShared ? mailboxes.setAside(mailbox) : mailbox;
    own.reason = reason;
    mailboxes.wait(own, need);
  }

  /**
   * A message carries the quotas that its user had when it was sent. An operator may have raised them since, which a
   * replica only sees in an entry of that same user.
   */
  mayHaveOldQuotas({ principal }: Message): boolean {
    return principal !== undefined && principal.id !== this.#core.principal?.id;
  }

  /** Makes the first letter of a mailbox wait for the turn of its user, without delaying other senders. */
  holdFirst(mailbox: Mailbox): void {
    const { mailboxes } = this.#messages.state;
    const own = mailbox.isShared ? mailboxes.setAside(mailbox) : mailbox;
    own.reason = NO_TURN;
    const user = mailboxes.hold(own);
    this.#core.quotas.hold(user);
  }

  /** Reports to the node, for its log and metrics, that a letter has begun to wait or has failed. */
  #report(outcome: 'failed' | 'waits', { id, message }: Letter, error: MessageError): void {
    const { effects, visibleIndex: index } = this.#core;
    const { key, principal, sender } = message;
    const kind = `${getKind(message)}-${outcome}` as const;
    const command = formatCommand(this.#core, message);
    effects.addEffects([{ kind, index, id, sender, command, key, principal, ...error }]);
  }

  /**
   * Returns the log time at which the first letter of a mailbox gets more room, or fails. A user can keep its quota
   * full forever. That must not stop the messages of other users, such as the message that removes its access.
   */
  getDeadlineMs({ blocksOthers, first }: Mailbox, stage: keyof Semantics['messages']['blocking']): number {
    return blocksOthers && !first.message.reply
      ? first.message.timeMs + this.#core.semantics.messages.blocking[stage]
      : Infinity;
  }
}

/** A missing entity in a nested call does not count: its error is a copy, which has no such class. */
function isReceiverMissing(failure: DeliveryFailure): boolean {
  return failure.kind === 'failed' && failure.thrown instanceof EntityMissing;
}

/** Returns the failure that makes a letter wait. */
function waitFor(need: Need, message: string): DeliveryFailure {
  return {
    kind: 'no-room',
    error: { code: 'Overloaded', message },
    shortage: { need, isTooLarge: false, message },
  };
}

/**
 * Whether a wait could be a deadlock. A sender that awaits the deferred reply of another instance keeps its own
 * share of the user's quotas until then, and its later messages would queue after the waiting one.
 */
function risksDeadlock({ key, machine, reply }: Message, need: Need): boolean {
  if (!reply?.isDeferred || (reply.machine === machine && reply.key === key)) return false;
  return need.kind === 'quota' && need.holding !== 'messages';
}
