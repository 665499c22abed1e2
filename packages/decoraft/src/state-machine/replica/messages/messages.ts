/**
 * # Messages
 *
 * A message, or a timer that is due, has one of three outcomes:
 *
 * 1. It **runs**, once. Messages run at the end of the entry that has sent them, or at the next entries.
 * 2. It **waits** for a passing condition, with the later ones for its receiver (`mailboxes.ts`), and is tried
 *    again. `capacity.ts` pushes back on clients long before it makes a message wait. A message that waits
 *    for the turn of its user steps aside, and only delays the later ones of its sender.
 * 3. Its command throws, and it stays as a **dead letter** until an operator retries or discards it
 *    (`selection.ts`). Without room for another dead letter, it waits.
 *
 * A message may request a reply: another message, which carries its result or error back. That error is then the
 * concern of its sender, and leaves no dead letter.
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
import type { DeliveryFailure } from '../calls/run-command.js';
import type {
  Address,
  Backlog,
  CommandCause,
  Delivery,
  Message,
  NewMessage,
} from './delivery.js';
import type { PausableWork } from '../pausable.js';
import type { ReplicaCore } from '../replica-core.js';
import type { EntryHandlers, Feature } from '../seams.js';
import type { Section } from '../snapshot/sections.js';
import type { Timer } from '../timers.js';
import { Capacity, MAX_ERROR_LENGTH } from './capacity.js';
import type { Mailbox } from './mailboxes.js';
import { getKind, type Letter } from './message.js';
import { MessageState } from './message-state.js';
import { createFilter, getCommand, listMessages, shorten } from './selection.js';

/** An entry runs this many further messages for each that it has added, so that clients cannot outrun them. */
const RUNS_PER_ADDED = 100;
const MAX_RUNS = 4_000;
/** A chain continues at the next entry after this many hops, so an endless one delays no client. */
const HOPS_PER_ENTRY = 16;
const RETRY_INTERVAL_MS = 250;
/** A round of retries ends when this many mailboxes still have to wait. */
const MAX_FUTILE_RETRIES = 100;
/** With this many waiting timers, the others of that machine stay where they are, which may be on disk. */
const MAX_WAITING_TIMERS = 50_000;

const NO_ROOM: MessageError = {
  code: 'Overloaded',
  message: 'there is no room for more dead letters; retry or discard some, or raise the limit `messageBytes`',
};

const NO_TURN: MessageError = {
  code: 'Overloaded',
  message: 'its user waits for its turn; if that lasts, raise quotas.workMs in startNode',
};

const DISCARDED: MessageError = { code: 'Unavailable', message: 'an operator has discarded the message' };

/** Counts of messages and due timers. */
export interface MessageStatus {
  /** In mailboxes, including the waiting ones. */
  readonly pending: number;
  readonly waiting: number;
  /** Dead letters. */
  readonly failed: number;
}

export class Messages implements Feature, Delivery {
  readonly delivery: Delivery = this;
  readonly entries: EntryHandlers = { 'resolve-messages': (proposal) => this.#resolve(proposal) };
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
  /** Only `apply` and a restore may change it. */
  state = new MessageState();
  readonly #core: ReplicaCore;
  #running: Message | undefined;
  /** The letters that the entry with this index has added. */
  #added = { index: 0, count: 0 };
  /** Whether the last entry has left more than the next hops of chains. Only a hint for the leader. */
  #isBehind = false;

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.capacity = new Capacity(core, this);
  }

  get status(): MessageStatus {
    const { failed, mailboxes } = this.state;
    const waiting = mailboxes.waiting.toArray().reduce((sum, { count }) => sum + count, 0);
    return { pending: mailboxes.total.count, waiting, failed: failed.count };
  }

  /** The leader appends an entry at once for a time in the past, and at its next tick for the present. */
  get nextDueMs(): number {
    const { mailboxes, retryMs } = this.state;
    if (mailboxes.ready.size > 0) return this.#isBehind ? 0 : this.#core.time;
    return mailboxes.waiting.size > 0 ? retryMs : Infinity;
  }

  list(selection: MessageSelection): MessageList {
    return listMessages(this.#core, this.state, selection);
  }

  reset(state = new MessageState()): void {
    this.state = state;
    this.#added = { index: 0, count: 0 };
  }

  assertRoom(receiver: Address, uncommitted: Backlog, cause: CommandCause): void {
    if (cause === 'client') this.capacity.admitFromClient(receiver, uncommitted);
    else if (this.#running) this.capacity.admitFromAccepted(this.#running, receiver, uncommitted);
  }

  send(messages: readonly NewMessage[], from: Address, cause = this.#running): void {
    const [sender, timeMs] = [this.#format(from), this.#core.time];
    const previous = cause?.timer === undefined ? cause : undefined;
    const hops = previous ? previous.hops + 1 : 0;
    for (const { args, key, machine, operation, principal, reply } of messages) {
      const chain = previous?.chain ?? ++this.state.lastChain;
      // A copy, because a view would keep the encoder's whole buffer.
      const copy = new Uint8Array(args);
      this.post({
        machine,
        operation,
        args: copy,
        key,
        sender,
        timeMs,
        timer: undefined,
        chain,
        hops,
        principal,
        reply: reply && { ...reply, args: new Uint8Array(reply.args) },
      });
    }
  }

  /** Adds an accepted message to its mailbox, or passes it on to the group of its receiver. */
  post(message: Message): void {
    const { features, visibleIndex: index } = this.#core;
    const route = features.ownership.findRoute(message.key);
    if (route !== undefined) return features.ownership.forward(route, message);
    this.state.mailboxes.add(this.#toLetter(message));
    if (this.#added.index !== index) this.#added = { index, count: 0 };
    this.#added.count += 1;
  }

  /** Removes the pending messages and timers of some instances, and returns them in order. */
  extract(isSelected: (key: string) => boolean): readonly Message[] {
    const { mailboxes } = this.state;
    const all = [...mailboxes.ready.toArray(), ...mailboxes.listStopped()];
    return mailboxes
      .extract(all, ({ message: { key } }) => key !== undefined && isSelected(key))
      .toSorted((left, right) => left.id - right.id)
      .map(({ message }) => message);
  }

  takesTimers(machine: MachineId): boolean {
    return this.state.mailboxes.countTimers(machine) < MAX_WAITING_TIMERS;
  }

  fire({ args, dueMs: timeMs, id: timer, machine, operation, principal }: Timer, key?: string): void {
    const { mailboxes } = this.state;
    const sender = this.#format({ machine, key });
    const message = {
      machine,
      operation,
      args,
      key,
      sender,
      timeMs,
      timer,
      chain: 0,
      hops: 0,
      principal,
      reply: undefined,
    };
    const isFirst = !mailboxes.hasEarlier(message) && this.#core.features.users.mayRun(principal, 'calls');
    const failure = isFirst ? this.#attempt(message) : undefined;
    if (isFirst && !failure) return;
    const letter = this.#toLetter({ ...message, args: new Uint8Array(args) });
    const mailbox = mailboxes.add(letter);
    if (failure) this.#handleFailure(mailbox, failure);
  }

  findTimer(owner: Address, id: TimerId): Message | undefined {
    const message = this.state.mailboxes.findTimers(owner)?.get(id)?.[1].item.message;
    return message === this.#running ? undefined : message;
  }

  cancelTimers(owner: Address, id?: TimerId): void {
    const { mailboxes } = this.state;
    const timers = mailboxes.findTimers(owner);
    if (!timers) return;
    for (const each of id === undefined ? timers.keys() : [id])
      if (this.findTimer(owner, each)) mailboxes.remove(...timers.get(each)!);
  }

  *runLast(limit: number): PausableWork {
    const { count, index } = this.#added;
    const added = index === this.#core.visibleIndex ? count : 0;
    if (this.state.retryMs <= this.#core.time) yield* this.#retryWaiting(limit);
    yield* this.#runReady(Math.min(limit + RUNS_PER_ADDED * added, MAX_RUNS));
  }

  *#runReady(limit: number): PausableWork {
    const { lastId, mailboxes } = this.state;
    let [left, skipped] = [limit, 0];
    for (; left > 0 && skipped < mailboxes.ready.size; left--) {
      yield;
      const mailbox = mailboxes.ready.first!;
      const { id, message } = mailbox.letters.first!;
      const isPaused = id > lastId && message.hops % HOPS_PER_ENTRY === 0;
      skipped = isPaused ? skipped + 1 : 0;
      if (isPaused) mailboxes.requeue(mailbox, false);
      else this.#runFirst(mailbox);
    }
    this.#isBehind = left === 0;
  }

  *#retryWaiting(limit: number): PausableWork {
    const { waiting } = this.state.mailboxes;
    let futile = 0;
    for (let left = limit; futile < Math.min(waiting.size, MAX_FUTILE_RETRIES);) {
      // The next entry continues the round.
      if (left === 0) return;
      yield;
      if (this.#runFirst(waiting.first!)) left--;
      else futile++;
    }
    this.state.retryMs = this.#core.time + RETRY_INTERVAL_MS;
  }

  /** Returns false if the letter has to wait. It stays first meanwhile, before any that it sends to itself. */
  #runFirst(mailbox: Mailbox): boolean {
    const { mailboxes } = this.state;
    const { message } = mailbox.letters.first!;
    let failure: DeliveryFailure | undefined;
    if (mailbox.isShared && mailboxes.hasEarlier(message)) mailboxes.setAside(mailbox);
    else if (!this.#core.features.users.mayRun(message.principal, 'calls')) this.#hold(mailbox);
    else if ((failure = this.#attempt(message))) this.#handleFailure(mailbox, failure);
    else mailboxes.shift(mailbox);
    return !failure?.isPassing;
  }

  /** Lets the first letter of a mailbox wait for the turn of its user. */
  #hold(mailbox: Mailbox): void {
    const { mailboxes } = this.state;
    const own = mailbox.isShared ? mailboxes.setAside(mailbox) : mailbox;
    own.reason = NO_TURN;
    mailboxes.hold(own);
    this.#core.features.users.hold(own.letters.first!.message.principal!);
  }

  #attempt(message: Message): DeliveryFailure | undefined {
    const { commands, features, machines } = this.#core;
    const used = this.capacity.deadLetterFraction;
    // A command that is not rolled back cannot wait after it has thrown. It has a reserve, and then waits before.
    const hasReserve = used >= 1 && machines.find(message.machine)?.active.isTransactional === false;
    if (hasReserve && used >= 2) return { error: NO_ROOM, isPassing: true };
    this.#running = message;
    const outcome = features.users.runDeferred(message.principal, 'calls', () => commands.deliver(message));
    this.#running = undefined;
    if (outcome instanceof Uint8Array) return this.#reply(message, 'value', outcome);
    if (outcome.isPassing) return outcome;
    // A quota says nothing about the command, which its sender may rely on to undo an earlier one.
    if (message.reply && !outcome.isAboveQuota)
      return this.#reply(
        message,
        'error',
        encodeStableError(this.#core, outcome.thrown, getCommand(this.#core, message)),
      );
    return used >= 1 && !hasReserve ? { error: NO_ROOM, isPassing: true } : outcome;
  }

  /** A reply takes the place of its message, so it needs no room. */
  #reply(message: Message, kind: 'value' | 'error', outcome: Uint8Array): undefined {
    if (!message.reply) return;
    const { codec } = this.#core;
    const { key, machine, operation } = message.reply;
    const args = codec.encode([...(codec.decode(message.reply.args) as unknown[]), kind, outcome]);
    this.send(
      [{ machine, operation, args, key, principal: message.principal, reply: undefined }],
      message,
      message,
    );
  }

  /** Lets the first letter of a mailbox wait, or keeps it as a dead letter. */
  #handleFailure(mailbox: Mailbox, failure: DeliveryFailure): void {
    const { state } = this;
    const letter = mailbox.letters.first!;
    const error = { code: failure.error.code, message: shorten(failure.error.message, MAX_ERROR_LENGTH) };
    if (failure.isAboveQuota && letter.message.principal?.id !== this.#core.principal?.id) {
      // The quota may have been raised since. Only an entry of the user shows that.
      this.#hold(mailbox);
    } else if (failure.isPassing) {
      if (!mailbox.isWaiting) this.#report('waits', letter, error);
      mailbox.reason = error;
      state.mailboxes.requeue(mailbox, true);
    } else {
      // A new ID, so that a range of IDs never gains a letter that the operator has not seen.
      const dead = { id: ++state.lastId, message: letter.message, error };
      this.#report('failed', dead, error);
      state.addDeadLetter(dead);
      state.mailboxes.shift(mailbox);
    }
  }

  #resolve({ action, selection }: ResolveMessagesProposal): Uint8Array {
    const { state } = this;
    const isSelected = createFilter(this.#core, selection);
    let selected: readonly Letter[] = [];
    if (selection.state === 'failed') {
      selected = [...state.deadLetters.values()].filter(isSelected);
      for (const letter of selected) state.removeDeadLetter(letter);
      // A timer has fired: its owner can no longer cancel it, and may have reused its ID.
      if (action === 'retry') for (const { message } of selected) this.post({ ...message, timer: undefined });
    } else if (action === 'discard') {
      selected = state.mailboxes.extract(state.mailboxes.listStopped(), isSelected);
    }
    if (action === 'discard')
      for (const { message } of selected) this.#reply(message, 'error', this.#core.codec.encode(DISCARDED));
    return this.#core.codec.encode(selected.length);
  }

  #report(outcome: 'failed' | 'waits', { id, message }: Letter, error: MessageError): void {
    const { effects, visibleIndex: index } = this.#core;
    const { key, principal, sender } = message;
    const command = getCommand(this.#core, message);
    effects.addEffects([
      { kind: `${getKind(message)}-${outcome}`, index, id, sender, command, key, principal, ...error },
    ]);
  }

  #toLetter(message: Message): Letter {
    return { id: ++this.state.lastId, message };
  }

  #format({ key, machine }: Address): string {
    const name = this.#core.machines.findName(machine)!;
    return key === undefined ? name : `${name}/${key}`;
  }
}
