/**
 * # Messages
 *
 * A command can send a message to another machine or entity, and can schedule a timer. Both run a command later,
 * without a client that would repeat it after an error. So the group must not lose one. This folder treats a
 * timer that is due like a message from its owner to itself, and calls either a **letter** while it is stored.
 *
 * An attempt to run a letter ends in one of four ways:
 *
 * 1. The command **succeeds**, and the letter is removed. Messages run at the end of the entry that has sent them,
 *    or at later entries if there are many.
 * 2. The command lacks something, such as room in a queue. The letter **waits**, and so do the later letters in
 *    its mailbox, which keeps their order. It runs again when its need is met: see `entry/shortage.ts`. A full quota
 *    rarely causes that, because it refuses the sending command first: see `quotas/debts.ts`.
 * 3. The user that has caused the letter has used up its share of time. The letter is **held** until that user's
 *    next turn: see `messages/group-ledger.ts`. It only delays later messages of the same sender.
 * 4. The command throws, can never fit, or has delayed other users for too long while it lacked a quota. The letter
 *    becomes a **dead letter**, which stays until an operator retries or discards it. If there is no room for another
 *    dead letter, a letter whose command throws waits instead.
 *
 * A letter is **late** if its command needs an entity that does not exist. Any user can cause that for the messages of
 * others, by deleting an entity of its own. If the command has the option `dropIfMissing`, the letter is **dropped** and
 * counted. Otherwise its entity may be created later, and must be kept. These dead letters count towards no quota,
 * and have a room of their own. If that is full, a late letter is like any other failed one.
 *
 * While an operator has **paused** its receiver, a letter gets no attempt, and keeps its place in its
 * mailbox.
 *
 * A message may request a **reply**: a further message that carries its result or error back to the sender.
 * Workflows use that. The sender then handles the error, so there is no dead letter.
 *
 * Read in this order:
 *
 * - `entry/delivery.ts`: the types of a message and of its outcome. `message.ts` has its size and encoding.
 * - `mailboxes.ts`: the order in which letters run.
 * - This file accepts letters. `runner.ts` chooses the next one, and `attempts.ts` runs it and acts on its outcome.
 * - `capacity.ts`: the limits on sending, and the end of a wait.
 * - `ranges.ts`: one message for many entities.
 * - `message-state.ts`: snapshots. `selection.ts`, `interventions.ts`: the lists and the actions of operators.
 */
import {
  type MachineId,
  type MessageError,
  type MessageList,
  type MessageSelection,
  OPERATOR_MACHINE,
  OPERATOR_NAME,
  type QueueProgress,
  type TimerId,
} from '../../protocol/index.js';
import { getFirstName } from '../machines/machine-versions.js';
import type { Shortage } from '../entry/shortage.js';
import type { Section } from '../sections/sections.js';
import { Capacity } from './capacity.js';
import {
  type Address,
  type Backlog,
  type CommandCause,
  type Delivery,
  type DeliveryOutcome,
  type InterventionListener,
  isRange,
  type Message,
  type NewMessage,
  type RangeMessage,
  type ReplyKind,
} from '../entry/delivery.js';
import type { Letter } from './message.js';
import { MessageState } from './message-state.js';
import { type RangeGroup, Ranges } from './ranges.js';
import { listMailboxes, listMessages } from './selection.js';

/** Counts of messages and due timers. */
export interface MessageStatus {
  /** The messages and due timers that have not run yet. */
  readonly pending: number;
  /** The part of {@link pending} that waits for room, an index or a release. */
  readonly waiting: number;
  /** The messages and timers whose command has thrown: the dead letters. */
  readonly failed: number;
}

export interface MessageGroup extends RangeGroup {
  readonly options: InterventionListener;
  /** See `CommandRunner.deliver`. */
  readonly commands: { deliver(message: Message, hasFullLimit: boolean): DeliveryOutcome };
}

/** Keeps the messages and due timers of one group until `MessageRunner` has run them. */
export class Messages implements Delivery {
  readonly section: Section = {
    name: 'messages',
    save: () => this.state.save(),
    decode: (data) => {
      const state = data ? MessageState.decode(data) : new MessageState();
      return () => this.reset(state);
    },
  };
  readonly capacity: Capacity;
  readonly ranges: Ranges;
  /** The replicated state. Only applying an entry or restoring a snapshot may change it. */
  state = new MessageState();
  /** Whether the letter that runs has passed its deadline, and may take its user to the highest debt. */
  isOverdue = false;
  /** The message or timer whose command is running. */
  running: Message | undefined;
  readonly #core: MessageGroup;
  /** The latest entry that has added messages, and their number: see `runsPerAdded`. */
  #added = { index: 0, count: 0 };

  constructor(core: MessageGroup) {
    this.#core = core;
    this.capacity = new Capacity(core, this);
    this.ranges = new Ranges(core, this);
  }

  /** Replaces the state; by default, with one that has no letters. */
  reset(state = new MessageState()): void {
    this.state = state;
    this.#added = { index: 0, count: 0 };
    // No attempt follows a restart, so the leader would never activate a new machine that a letter waits for.
    for (const { need } of state.mailboxes.waiting.toArray())
      if (need.kind === 'release' && need.missing !== undefined)
        this.#core.machines.missedReceivers.add(need.missing);
  }

  /** The number of messages that the current entry has added. */
  get addedCount(): number {
    return this.#added.index === this.#core.visibleIndex ? this.#added.count : 0;
  }

  // Accepting messages and timers

  findShortage(
    receiver: Address,
    uncommitted: Backlog,
    cause: CommandCause,
    sender: Address,
  ): Shortage | undefined {
    if (cause === 'client')
      return this.capacity.checkClient(receiver, uncommitted, this.formatAddress(sender));
    // `sessionEnded()` has no limit, because it cannot wait: see `getAllowance`.
    return this.running && this.capacity.checkAccepted(this.running, receiver, uncommitted);
  }

  /** @param cause The letter whose command has sent the messages, if any. */
  send(messages: readonly NewMessage[], from: Address, cause = this.running): void {
    const sender = this.formatAddress(from);
    // Only a message continues a chain. Each message of a client or timer begins its own.
    const previous = cause?.timer === undefined ? cause : undefined;
    for (const { args, isGuarded, key, machine, operation, principal, range, reply } of messages) {
      // The arguments are copied, because they are views that would keep the encoder's whole buffer in memory.
      const message: Message = {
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
        isGuarded,
        range,
      };
      this.post(message);
      if (isRange(message)) this.#core.features.ownership.spread(message);
    }
  }

  /** Adds an accepted message to its mailbox, or forwards it if its receiver is in another part of a split group. */
  post(message: Message): void {
    if (isRange(message)) return this.#postRange(message);
    const { features, visibleIndex: index } = this.#core;
    const neighbour = features.ownership.findRoute(message);
    if (neighbour !== undefined) return features.ownership.forward(neighbour, message);
    this.state.mailboxes.add(this.createLetter(message));
    if (this.#added.index !== index) this.#added = { index, count: 0 };
    this.#added.count += 1;
  }

  /** A range that is retried, or that a split has copied, keeps its number. */
  #postRange(message: RangeMessage): void {
    if (!this.#core.features.ownership.holdsAnyKey(message.machine)) return;
    const range = { ...message.range, number: message.range.number || ++this.state.lastRange };
    this.state.mailboxes.add({ ...this.createLetter({ ...message, range }), isAside: true });
  }

  /** Whether `MessageRunner.fire` accepts more timers of a machine. Until it does, they stay with their owners. */
  takesTimers(machine: MachineId): boolean {
    const { heldTimers, pausedMachines } = this.#core.features;
    if (pausedMachines.has(machine) || heldTimers.has(machine)) return false;
    return this.state.mailboxes.countTimersWithoutUser(machine) < this.#core.semantics.timers.maxWaiting;
  }

  findTimer(owner: Address, id: TimerId): Message | undefined {
    const message = this.state.mailboxes.findTimers(owner)?.get(id)?.entry.item.message;
    // A running timer is still in its mailbox, but it is too late to cancel it.
    return message === this.running ? undefined : message;
  }

  cancelTimers(owner: Address, id?: TimerId): void {
    const { mailboxes } = this.state;
    const timers = mailboxes.findTimers(owner);
    if (!timers) return;
    const places = id === undefined ? timers.values() : [timers.get(id)];
    for (const place of places)
      if (place && place.entry.item.message !== this.running) mailboxes.remove(place);
  }

  /** Removes the due timers of a machine, or of all its entities. */
  cancelTimersOfMachine(machine: MachineId): void {
    const { mailboxes } = this.state;
    const all = mailboxes.listAll();
    mailboxes.extract(all, ({ message }) => message.machine === machine && message.timer !== undefined);
  }

  /** Removes the pending messages and timers of the entities that move to another group, and returns them, the oldest first. */
  extract(isSelected: (machine: MachineId, key: string) => boolean): readonly Message[] {
    const { mailboxes } = this.state;
    const all = mailboxes.listAll();
    const letters = mailboxes.extract(
      all,
      ({ message: { key, machine } }) => key !== undefined && isSelected(machine, key),
    );
    return letters.toSorted((left, right) => left.id - right.id).map(({ message }) => message);
  }

  /** Returns the failed and the pending ranges. The ranges of one mailbox keep their order. */
  listRanges(): readonly RangeMessage[] {
    const { deadLetters, mailboxes } = this.state;
    const pending = listMailboxes(mailboxes, 'running').flatMap(({ letters }) => letters.toArray());
    return [...deadLetters.values(), ...pending].map(({ message }) => message).filter(isRange);
  }

  // Ending waits, and replying

  /** Must be called for each entry and each letter that may free any room. The needs are then checked again. */
  noteChange(): void {
    this.state.checkedCount = 0;
  }

  /** Retries every waiting mailbox. Must be called after an upgrade, because other code has other needs. */
  wakeAll(): void {
    const { mailboxes } = this.state;
    for (const mailbox of mailboxes.waiting.toArray()) mailboxes.requeue(mailbox);
  }

  wake({ key, machine }: Address): void {
    const { mailboxes } = this.state;
    for (const mailbox of mailboxes.waiting.toArray()) {
      const { message } = mailbox.first;
      if (message.machine === machine && message.key === key) mailboxes.requeue(mailbox);
    }
  }

  /** Lets the mailboxes of the machines run again that are no longer paused. */
  wakeResumed(): void {
    const { mailboxes } = this.state;
    const { pausedMachines } = this.#core.features;
    for (const mailbox of mailboxes.paused.toArray())
      if (!pausedMachines.has(mailbox.first.message.machine)) mailboxes.requeue(mailbox);
  }

  /**
   * Sends the outcome of a message to its sender, if that has requested a reply. The limits are not checked, because
   * the reply takes the place of the message.
   */
  reply(message: Message, kind: ReplyKind, outcome: Uint8Array): void {
    if (!message.reply) return;
    const { codec } = this.#core;
    const { key, machine, operation } = message.reply;
    const ownArguments = codec.decode(message.reply.args) as unknown[];
    const args = codec.encode([...ownArguments, kind, outcome]);
    const reply = { machine, operation, args, key, principal: message.principal, reply: undefined };
    // The reply comes from the receiver of the message, and continues its chain.
    this.send([reply], message, message);
  }

  // Serving operators

  get status(): MessageStatus {
    const { deadLetters, mailboxes } = this.state;
    const waiting = mailboxes.waiting.toArray().reduce((sum, { count }) => sum + count, 0);
    return { pending: mailboxes.total.count, waiting, failed: deadLetters.size };
  }

  /** See `SplitInfo.queues`. */
  get progress(): QueueProgress {
    const { lastId, mailboxes } = this.state;
    const done = mailboxes.ready
      .toArray()
      .reduce((least, { first }) => Math.min(least, first.id - 1), lastId);
    return { added: lastId, done };
  }

  list(selection: MessageSelection): MessageList {
    return listMessages(this.#core, this.state, selection);
  }

  /** Returns all messages that are pending or have failed. */
  listLetters(): readonly Letter[] {
    const { deadLetters, mailboxes } = this.state;
    return [...mailboxes.listAll().flatMap(({ letters }) => letters.toArray()), ...deadLetters.values()];
  }

  /** Sends an error to the sender of a removed message, if that awaits a reply. */
  fail(message: Message, error: MessageError): void {
    this.reply(message, 'error', this.#core.codec.encode(error));
  }

  createLetter(message: Message): Letter {
    return { id: ++this.state.lastId, message };
  }

  /** Returns `machine`, or `machine/key` for an entity. */
  formatAddress({ key, machine }: Address): string {
    const { machines } = this.#core;
    if (machine === OPERATOR_MACHINE) return OPERATOR_NAME;
    const known = machines.findTable(machine) ?? machines.removals.get(machine);
    // Mailboxes keep the order of each sender by this text, so it must not change with the registered name.
    const name = known ? getFirstName(known) : `#${machine}`;
    return key === undefined ? name : `${name}/${key}`;
  }
}
