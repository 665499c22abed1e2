/**
 * # Messages
 *
 * A command can send a message to another machine or entity, and can schedule a timer. Both run a command later,
 * without a client that would repeat it after an error. So the group must never drop one. This folder treats a
 * timer that is due like a message from its owner to itself, and calls either a **letter** while it is stored.
 *
 * An attempt to run a letter ends in one of four ways:
 *
 * 1. The command **succeeds**, and the letter is removed. Messages run at the end of the entry that has sent them,
 *    or at later entries if there are many.
 * 2. The command meets a transient error, such as a full queue. The letter **waits**, and so do the later letters in
 *    its mailbox, which keeps their order. It is tried again four times a second.
 * 3. The user that has caused the letter has used up its share of time. The letter is **held** until that user's
 *    next turn: see `quotas/user-quotas.ts`. It only delays later messages of the same sender.
 * 4. The command throws. The letter becomes a **dead letter**, which stays until an operator retries or discards
 *    it. If there is no room for another dead letter, it waits instead.
 *
 * A message may request a **reply**: a further message that carries its result or error back to the sender.
 * Workflows use that. The sender then handles the error, so there is no dead letter.
 *
 * Read in this order:
 *
 * - `delivery.ts`: the types of a message and of its outcome. `message.ts` has its size and encoding.
 * - `mailboxes.ts`: the order in which letters run.
 * - This file: accepts letters, runs them, and acts on their outcomes.
 * - `capacity.ts`: the limits on sending.
 * - `message-state.ts`: snapshots. `selection.ts`: the lists for operators.
 *
 * The numbers in this folder are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 */
import type {
  MachineId,
  MessageError,
  MessageList,
  MessageSelection,
  ResolveMessagesProposal,
  TimerId,
} from '../../../protocol/index.js';
import { encodeStableError } from '../calls/replies.js';
import type { PausableWork } from '../pausable.js';
import type { UserQuotas } from '../quotas/user-quotas.js';
import type { ReplicaContext } from '../replica-context.js';
import type { Section } from '../snapshot/sections.js';
import type { Timer } from '../timers.js';
import { Capacity, MAX_ERROR_LENGTH } from './capacity.js';
import type {
  Address,
  Backlog,
  CommandCause,
  Delivery,
  DeliveryFailure,
  DeliveryOutcome,
  Message,
  NewMessage,
} from './delivery.js';
import type { Mailbox } from './mailboxes.js';
import { getKind, type Letter } from './message.js';
import { MessageState } from './message-state.js';
import { createFilter, formatCommand, listMessages, shorten } from './selection.js';

/**
 * For each message that an entry has added, it may run this many more letters than other entries. Otherwise clients
 * could add messages faster than the group runs them.
 */
const RUNS_PER_ADDED = 100;
/** The most messages and due timers that one entry runs, without the retries of waiting ones. */
const MAX_RUNS = 4_000;
/** After this many hops, a chain continues at the next entry. So an endless chain cannot delay the commands of clients. */
const HOPS_PER_ENTRY = 16;
/** The log time between two rounds of retries for the waiting mailboxes. */
const RETRY_INTERVAL_MS = 250;
/** A round of retries ends early when this many mailboxes have been tried and still have to wait. */
const MAX_FUTILE_RETRIES = 100;
/** The most due timers of one machine in the mailboxes, which are in the heap. Further timers stay with their owners, which may be on disk. */
const MAX_WAITING_TIMERS = 50_000;
/** A machine without rollback may fill this multiple of the room for dead letters: see `Messages.#attempt`. */
const RESERVE_WITHOUT_ROLLBACK = 2;

const NO_ROOM: DeliveryFailure = {
  kind: 'transient',
  error: {
    code: 'Overloaded',
    message:
      'there is no room for more dead letters; retry or discard some, or raise the limit `messageBytes`',
  },
};

const NO_TURN: MessageError = {
  code: 'Overloaded',
  message: 'its user waits for its turn; if that lasts, raise quotas.workMs in startNode',
};

const DISCARDED: MessageError = { code: 'Unavailable', message: 'an operator has discarded the message' };

/** Counts of messages and due timers. */
export interface MessageStatus {
  /** The messages and due timers that have not run yet. */
  readonly pending: number;
  /** The part of {@link pending} that a transient error stops. */
  readonly waiting: number;
  /** The messages and timers whose command has thrown: the dead letters. */
  readonly failed: number;
}

interface Core extends ReplicaContext {
  /** See `CommandRunner.deliver`. */
  readonly commands: { deliver(message: Message): DeliveryOutcome };
  readonly quotas: UserQuotas;
}

/** Keeps the messages and due timers of one group, and runs each of them once. */
export class Messages implements Delivery {
  readonly section: Section = {
    name: 'messages',
    save: () => this.state.save(),
    decode: (data) => {
      const state = data ? MessageState.decode(data) : new MessageState();
      return () => this.reset(state);
    },
    convertForRestore: (head) => head,
  };
  readonly capacity: Capacity;
  /** The replicated state. Only applying an entry or restoring a snapshot may change it. */
  state = new MessageState();
  readonly #core: Core;
  /** The message or timer whose command is running. */
  #running: Message | undefined;
  /** The latest entry that has added messages, and their number: see {@link RUNS_PER_ADDED}. */
  #added = { index: 0, count: 0 };
  /** Whether the last entry has reached its limit of runs. Not replicated: only {@link nextDueMs} reads it. */
  #isBehind = false;

  constructor(core: Core) {
    this.#core = core;
    this.capacity = new Capacity(core, this);
  }

  /** Replaces the state; by default, with one that has no letters. */
  reset(state = new MessageState()): void {
    this.state = state;
    this.#added = { index: 0, count: 0 };
  }

  // Accepting messages and timers

  assertRoom(receiver: Address, uncommitted: Backlog, cause: CommandCause): void {
    if (cause === 'client') this.capacity.admitFromClient(receiver, uncommitted);
    else if (this.#running) this.capacity.admitFromAccepted(this.#running, receiver, uncommitted);
    // `sessionEnded()` has no limit, because it cannot wait: see `getAllowance`.
  }

  /** @param cause The letter whose command has sent the messages, if any. */
  send(messages: readonly NewMessage[], from: Address, cause = this.#running): void {
    const sender = this.#formatAddress(from);
    // Only a message continues a chain. Each message of a client or timer begins its own.
    const previous = cause?.timer === undefined ? cause : undefined;
    for (const { args, key, machine, operation, principal, reply } of messages) {
      // The arguments are copied, because they are views that would keep the encoder's whole buffer in memory.
      this.post({
        machine,
        operation,
        args: new Uint8Array(args),
        key,
        sender,
        timeMs: this.#core.time,
        timer: undefined,
        chain: previous ? previous.chain : ++this.state.lastChain,
        hops: previous ? previous.hops + 1 : 0,
        principal,
        reply: reply && { ...reply, args: new Uint8Array(reply.args) },
      });
    }
  }

  /** Adds an accepted message to its mailbox, or forwards it if its receiver is in another part of a split group. */
  post(message: Message): void {
    const { features, visibleIndex: index } = this.#core;
    const neighbour = features.ownership.findRoute(message.key);
    if (neighbour !== undefined) return features.ownership.forward(neighbour, message);
    this.state.mailboxes.add(this.#createLetter(message));
    if (this.#added.index !== index) this.#added = { index, count: 0 };
    this.#added.count += 1;
  }

  /** Whether {@link fire} accepts more timers of a machine. Until it does, they stay with their owners. */
  takesTimers(machine: MachineId): boolean {
    return this.state.mailboxes.countTimers(machine) < MAX_WAITING_TIMERS;
  }

  /**
   * Runs a timer that is due. Most timers succeed at once and never enter a mailbox.
   *
   * @param key The entity that owns the timer, unless a single machine does.
   */
  fire(timer: Timer, key?: string): void {
    const { mailboxes } = this.state;
    const message = this.#toMessage(timer, key);
    const { calls, quotas } = this.#core;
    const mayRunNow =
      calls.verdictCount === 0 && !mailboxes.hasEarlier(message) && quotas.mayRun(timer.principal, 'calls');
    const failure = mayRunNow ? this.#attempt(message) : undefined;
    if (mayRunNow && !failure) return;
    // The arguments are copied, because they may be a view of a much larger buffer.
    const mailbox = mailboxes.add(this.#createLetter({ ...message, args: new Uint8Array(message.args) }));
    if (failure) this.#handleFailure(mailbox, failure);
  }

  findTimer(owner: Address, id: TimerId): Message | undefined {
    const message = this.state.mailboxes.findTimers(owner)?.get(id)?.entry.item.message;
    // A running timer is still in its mailbox, but it is too late to cancel it.
    return message === this.#running ? undefined : message;
  }

  cancelTimers(owner: Address, id?: TimerId): void {
    const { mailboxes } = this.state;
    const timers = mailboxes.findTimers(owner);
    if (!timers) return;
    const places = id === undefined ? timers.values() : [timers.get(id)];
    for (const place of places)
      if (place && place.entry.item.message !== this.#running) mailboxes.remove(place);
  }

  /** Removes the pending messages and timers of the entities that move to another group, and returns them, the oldest first. */
  extract(isSelected: (key: string) => boolean): readonly Message[] {
    const { mailboxes } = this.state;
    const all = [...mailboxes.ready.toArray(), ...mailboxes.listStopped()];
    const letters = mailboxes.extract(all, ({ message: { key } }) => key !== undefined && isSelected(key));
    return letters.toSorted((left, right) => left.id - right.id).map(({ message }) => message);
  }

  // Running them

  /**
   * The log time at which {@link runPending} has work. For a time in the past, the leader appends an entry at once.
   * For the present time, it waits until its next tick, which slows down an endless chain.
   */
  get nextDueMs(): number {
    const { mailboxes, retryMs } = this.state;
    if (mailboxes.ready.size > 0) return this.#isBehind ? 0 : this.#core.time;
    return mailboxes.waiting.size > 0 ? retryMs : Infinity;
  }

  /**
   * Runs messages and due timers at the end of an entry: first those that have met a transient error, if their retry
   * is due, and then those that have not been tried yet.
   *
   * @param limit The number of runs for each of these two, if the entry has added no messages.
   */
  *runPending(limit: number): PausableWork {
    const addedCount = this.#added.index === this.#core.visibleIndex ? this.#added.count : 0;
    if (this.state.retryMs <= this.#core.time) yield* this.#retryWaiting(limit);
    yield* this.#runReady(Math.min(limit + RUNS_PER_ADDED * addedCount, MAX_RUNS));
  }

  *#runReady(limit: number): PausableWork {
    const { mailboxes } = this.state;
    const { calls } = this.#core;
    const { verdictCount } = calls;
    const lastIdBefore = this.state.lastId;
    let left = limit;
    // When all ready mailboxes were skipped in a row, only chains that must pause are left.
    let skippedInARow = 0;
    for (; left > 0 && skippedInARow < mailboxes.ready.size; left--) {
      yield;
      const mailbox = mailboxes.ready.first;
      if (!mailbox || calls.verdictCount > verdictCount) break;
      const { id, message } = mailbox.first;
      const isNew = id > lastIdBefore;
      if (isNew && message.hops % HOPS_PER_ENTRY === 0) {
        skippedInARow += 1;
        mailboxes.requeue(mailbox, 'ready');
      } else {
        skippedInARow = 0;
        yield* calls.step(() => this.#runFirst(mailbox));
      }
    }
    this.#isBehind = left === 0;
  }

  /** Tries the first letter of each waiting mailbox again. A mailbox that still has to wait moves to the end. */
  *#retryWaiting(limit: number): PausableWork {
    const { waiting } = this.state.mailboxes;
    let left = limit;
    let futile = 0;
    while (futile < Math.min(waiting.size, MAX_FUTILE_RETRIES)) {
      // `retryMs` stays in the past, so the next entry continues this round.
      if (left === 0) return;
      yield;
      const mailbox = waiting.first;
      if (!mailbox) break;
      const failure = yield* this.#core.calls.step(() => this.#runFirst(mailbox));
      if (failure?.kind === 'transient') futile += 1;
      else left -= 1;
    }
    this.state.retryMs = this.#core.time + RETRY_INTERVAL_MS;
  }

  /**
   * Runs the first letter of a mailbox, unless another letter or its user's turn must come first.
   *
   * @returns The failure, if the letter was tried and has failed.
   */
  #runFirst(mailbox: Mailbox): DeliveryFailure | undefined {
    const { mailboxes } = this.state;
    const { message } = mailbox.first;
    if (mailbox.isShared && mailboxes.hasEarlier(message)) {
      // An earlier message of the same sender was set aside, so this one queues after it.
      mailboxes.setAside(mailbox);
      return undefined;
    }
    if (!this.#core.quotas.mayRun(message.principal, 'calls')) {
      this.#holdFirst(mailbox);
      return undefined;
    }
    // The letter stays in its mailbox during the attempt. If it has to wait, it is still ahead of all later ones.
    const failure = this.#attempt(message);
    if (failure) this.#handleFailure(mailbox, failure);
    else mailboxes.shift(mailbox);
    return failure;
  }

  /** Runs the command of a letter, and sends its reply. Returns `undefined` if that has finished the letter. */
  #attempt(message: Message): DeliveryFailure | undefined {
    const { machines } = this.#core;
    // Without room for a dead letter, a command that throws normally waits, and runs again later. A machine without
    // rollback cannot run a command twice. So it has a reserve for dead letters, and beyond that waits before it runs.
    const usedFraction = this.capacity.deadLetterFraction;
    const usesReserve = usedFraction >= 1 && machines.find(message.machine)?.active.isTransactional === false;
    const hasRoom = usedFraction < (usesReserve ? RESERVE_WITHOUT_ROLLBACK : 1);
    if (usesReserve && !hasRoom) return NO_ROOM;

    const outcome = this.#deliver(message);

    if (outcome.kind === 'succeeded') {
      this.#reply(message, 'value', outcome.result);
      return undefined;
    }
    if (outcome.kind === 'transient') return outcome;
    // An exceeded quota is not sent as a reply, because the command itself has not failed. It may be the step that
    // undoes an earlier one, such as a refund, so it stays where an operator can retry it.
    if (outcome.kind === 'failed' && message.reply) {
      const error = encodeStableError(this.#core, outcome.thrown, formatCommand(this.#core, message));
      this.#reply(message, 'error', error);
      return undefined;
    }
    return hasRoom ? outcome : NO_ROOM;
  }

  #deliver(message: Message): DeliveryOutcome {
    const { commands, quotas } = this.#core;
    this.#running = message;
    try {
      return quotas.runDeferred(message.principal, 'calls', () => commands.deliver(message));
    } finally {
      this.#running = undefined;
    }
  }

  /**
   * Sends the outcome of a message to its sender, if that has requested a reply. The limits are not checked, because
   * the reply takes the place of the message.
   */
  #reply(message: Message, kind: 'value' | 'error', outcome: Uint8Array): void {
    if (!message.reply) return;
    const { codec } = this.#core;
    const { key, machine, operation } = message.reply;
    const ownArguments = codec.decode(message.reply.args) as unknown[];
    const args = codec.encode([...ownArguments, kind, outcome]);
    const reply = { machine, operation, args, key, principal: message.principal, reply: undefined };
    // The reply comes from the receiver of the message, and continues its chain.
    this.send([reply], message, message);
  }

  /** Makes the first letter of a mailbox wait, holds it, or keeps it as a dead letter. */
  #handleFailure(mailbox: Mailbox, failure: DeliveryFailure): void {
    const { state } = this;
    const letter = mailbox.first;
    const error = { code: failure.error.code, message: shorten(failure.error.message, MAX_ERROR_LENGTH) };
    if (failure.kind === 'transient') {
      if (!mailbox.isWaiting) this.#report('waits', letter, error);
      mailbox.reason = error;
      state.mailboxes.requeue(mailbox, 'waiting');
    } else if (failure.kind === 'above-quota' && this.#mayHaveOldQuotas(letter.message)) {
      // The turn of the user is an entry with its current quotas. If the letter exceeds those too, it fails there.
      this.#holdFirst(mailbox);
    } else {
      // The dead letter gets a new, highest ID. An operator who has listed a range of IDs can then discard that
      // range, and never removes a letter that has failed in the meantime.
      const dead = { id: ++state.lastId, message: letter.message, error };
      this.#report('failed', dead, error);
      state.addDeadLetter(dead);
      state.mailboxes.shift(mailbox);
    }
  }

  /**
   * A message carries the quotas that its user had when it was sent. An operator may have raised them since, which a
   * replica only sees in an entry of that same user.
   */
  #mayHaveOldQuotas({ principal }: Message): boolean {
    return principal !== undefined && principal.id !== this.#core.principal?.id;
  }

  /** Makes the first letter of a mailbox wait for the turn of its user, without delaying other senders. */
  #holdFirst(mailbox: Mailbox): void {
    const { mailboxes } = this.state;
    const own = mailbox.isShared ? mailboxes.setAside(mailbox) : mailbox;
    own.reason = NO_TURN;
    const user = mailboxes.hold(own);
    this.#core.quotas.hold(user);
  }

  // Serving operators

  get status(): MessageStatus {
    const { failed, mailboxes } = this.state;
    const waiting = mailboxes.waiting.toArray().reduce((sum, { count }) => sum + count, 0);
    return { pending: mailboxes.total.count, waiting, failed: failed.count };
  }

  list(selection: MessageSelection): MessageList {
    return listMessages(this.#core, this.state, selection);
  }

  /** Retries or discards the failed or waiting messages and timers that an operator has selected. Returns their number. */
  resolve({ action, selection }: ResolveMessagesProposal): number {
    // Messages that wait after a transient error are retried at intervals anyway.
    if (action === 'retry' && selection.state === 'waiting') return 0;
    const letters = this.#removeSelected(selection);
    for (const { message } of letters) {
      // A failed timer is retried as a message. It has fired, so its owner can no longer cancel it, and may have
      // reused its ID.
      if (action === 'retry') this.post({ ...message, timer: undefined });
      else this.#reply(message, 'error', this.#core.codec.encode(DISCARDED));
    }
    return letters.length;
  }

  #removeSelected(selection: MessageSelection): readonly Letter[] {
    const { state } = this;
    const isSelected = createFilter(this.#core, selection);
    if (selection.state === 'waiting')
      return state.mailboxes.extract(state.mailboxes.listStopped(), isSelected);
    const selected = [...state.deadLetters.values()].filter(isSelected);
    for (const letter of selected) state.removeDeadLetter(letter);
    return selected;
  }

  /** Reports to the node, for its log and metrics, that a letter has begun to wait or has failed. */
  #report(outcome: 'failed' | 'waits', { id, message }: Letter, error: MessageError): void {
    const { effects, visibleIndex: index } = this.#core;
    const { key, principal, sender } = message;
    const kind = `${getKind(message)}-${outcome}` as const;
    const command = formatCommand(this.#core, message);
    effects.addEffects([{ kind, index, id, sender, command, key, principal, ...error }]);
  }

  #createLetter(message: Message): Letter {
    return { id: ++this.state.lastId, message };
  }

  #toMessage({ args, dueMs, id, machine, operation, principal }: Timer, key: string | undefined): Message {
    return {
      machine,
      operation,
      args,
      key,
      sender: this.#formatAddress({ machine, key }),
      timeMs: dueMs,
      timer: id,
      chain: 0,
      hops: 0,
      principal,
      reply: undefined,
    };
  }

  /** Returns `machine`, or `machine/key` for an entity. */
  #formatAddress({ key, machine }: Address): string {
    const name = this.#core.machines.findName(machine) ?? `#${machine}`;
    return key === undefined ? name : `${name}/${key}`;
  }
}
