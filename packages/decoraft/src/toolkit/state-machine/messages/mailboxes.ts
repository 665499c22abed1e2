/**
 * The order in which letters run: the messages and due timers that a group stores. A mailbox is a queue of letters that must run in order, and a receiver can have
 * three kinds of them:
 *
 * - One **shared** mailbox for the messages of all senders.
 * - One for the due **timers** of each user. Timers must not queue after messages, because a message may be waiting
 *   for the receiver's timers to fire.
 * - One for each sender whose message was **set aside**, because that message waits for something of its own, such as
 *   the turn of its user, and must not delay other senders. The later messages of that sender follow it there.
 *
 * The **ranges** of one sender for one class have a mailbox of that last kind, so they run one after another.
 *
 * A mailbox exists while it has a letter. It is in exactly one queue of mailboxes: see {@link MailboxPlace}.
 */
import {
  assertInvariant,
  getUser,
  Ledger,
  type LoggedQuotas,
  type LoggedPrincipal,
  WaitQueue,
  type WaitQueueEntry,
} from '../../base/index.js';
import type { MachineId, MessageError, TimerId } from '../../protocol/index.js';
import type { Need } from '../entry/shortage.js';
import {
  type Address,
  type Backlog,
  countCall,
  type EntityRange,
  isRange,
  type Message,
} from '../entry/delivery.js';
import { getKind, type Letter, tally } from './message.js';
import { RangeQueue, type RangeQueueEntry } from './range-queue.js';

const PAUSED: MessageError = {
  code: 'Unavailable',
  message: 'an operator has paused its machine; run `decoraft machine resume`',
};

/** The queue that a mailbox is in, which depends on its first letter. */
type MailboxPlace =
  /** The first letter can run. */
  | { readonly kind: 'ready'; readonly entry: WaitQueueEntry<Mailbox> }
  /** The first letter is a range that can take a step. */
  | { readonly kind: 'ranges'; readonly entry: RangeQueueEntry<Mailbox> }
  /** The first letter cannot run until its need is met. */
  | { readonly kind: 'waiting'; readonly entry: WaitQueueEntry<Mailbox>; readonly need: Need }
  /** An operator has paused the receiver. */
  | { readonly kind: 'paused'; readonly entry: WaitQueueEntry<Mailbox> }
  /** The first letter waits for the turn of the user that has caused it. */
  | { readonly kind: 'held'; readonly entry: WaitQueueEntry<Mailbox>; readonly user: string };

/** The pending messages of a chain. */
interface ChainBacklog extends Backlog {
  /** The part of them that are ranges. */
  readonly ranges: Backlog;
}

/** Letters for one receiver that must run in order. */
export class Mailbox implements Backlog {
  readonly letters = new WaitQueue<Letter>();
  count = 0;
  bytes = 0;
  /** Only {@link Mailboxes} changes the place. It is `undefined` after the last letter has been removed. */
  place: MailboxPlace | undefined;
  /** The reason why the first letter cannot run, for operators. Replicas do not compare it. */
  reason: MessageError | undefined;

  /** The number of letters of each user, in a mailbox that is set aside. */
  countByUser: Ledger | undefined;

  get first(): Letter {
    return this.firstEntry.item;
  }

  get firstEntry(): WaitQueueEntry<Letter> {
    const entry = this.letters.firstEntry;
    assertInvariant(entry !== undefined, 'a mailbox in use has a letter');
    return entry;
  }

  /** The need of a mailbox that {@link isWaiting}. */
  get need(): Need {
    assertInvariant(this.place?.kind === 'waiting', 'only a waiting mailbox has a need');
    return this.place.need;
  }

  get isWaiting(): boolean {
    return this.place?.kind === 'waiting';
  }

  /** Whether the first letter is set aside for its user, and a letter of another caller is queued after it. */
  get blocksOthers(): boolean {
    const user = getUser(this.first.message.principal);
    return user !== undefined && this.countByUser !== undefined && this.countByUser.get(user) < this.count;
  }

  /** Whether this is the mailbox that takes the messages of all senders. */
  get isShared(): boolean {
    const { isAside, message } = this.first;
    return !isAside && message.timer === undefined;
  }
}

/** The position of a letter, from which it can be removed in constant time. */
export interface LetterPlace {
  readonly mailbox: Mailbox;
  readonly entry: WaitQueueEntry<Letter>;
}

/**
 * All mailboxes of a group. After one letter, a mailbox moves to the end of its queue, so that a receiver with many
 * letters does not delay the others.
 */
export class Mailboxes {
  readonly ready = new WaitQueue<Mailbox>();
  readonly ranges = new RangeQueue<Mailbox>();
  readonly waiting = new WaitQueue<Mailbox>();
  /** Separate from {@link waiting}, whose mailboxes are checked again after every change of the group. */
  readonly paused = new WaitQueue<Mailbox>();
  /** The mailboxes that wait for the turn of a user, by its ID. No queue in this map is empty. */
  readonly held = new Map<string, WaitQueue<Mailbox>>();
  /** The letters of each user, for its quotas. `MessageState` also counts the dead letters here. */
  readonly byUser = { message: new Ledger(), timer: new Ledger() };
  /** The part of those messages that are pending ranges. */
  readonly rangesByUser = new Ledger();
  /** The ranges that are first in their mailboxes, by user and then by their hops. Only these can take a step. */
  readonly firstRangesByUser = new Map<string, Ledger>();
  /** The numbers of the ranges that are pending or dead letters. Entities keep their marks. */
  readonly unfinishedRanges = new Set<number>();
  /** The size of the arguments of each user's pending messages. */
  readonly argumentBytesByUser = new Ledger();
  /** The letters in all mailboxes. */
  readonly total: Backlog = { count: 0, bytes: 0 };
  /**
   * The part of {@link total} that the limits for clients do not count: the messages that other messages have sent, and
   * the timers that a full quota may stop. Otherwise a few users could keep those limits full.
   */
  readonly exempt: Backlog = { count: 0, bytes: 0 };
  /** The rest of {@link total}, by the machine of the receiver. */
  readonly #countedByMachine = new Map<MachineId, Backlog>();
  /** The number of those letters, by user. */
  readonly countedByUser = new Ledger();
  /** See {@link getMailboxName}. */
  readonly #byName = new Map<string, Mailbox>();
  /** The due timers by the address of their owner, which can still cancel them. */
  readonly #timersByOwner = new Map<string, Map<TimerId, LetterPlace>>();
  /** The messages that other messages have sent, by the ID of each chain. */
  readonly #chains = new Map<number, ChainBacklog>();
  readonly #timerCounts = new Map<MachineId, number>();
  /** The part of those timers that no ledger limits. */
  readonly #timerCountsWithoutUser = new Map<MachineId, number>();
  /** The number of letters that are set aside. It is usually 0, which spares {@link wouldOvertake} a lookup. */
  #asideCount = 0;

  /** Returns the shared mailbox of a receiver. */
  findMessages(receiver: Address): Mailbox | undefined {
    return this.#byName.get(formatAddress(receiver));
  }

  /** Returns the mailbox whose wait would stop a new message from this sender. */
  findWaiting(receiver: Address, sender: string): Mailbox | undefined {
    const own = this.#byName.get(getSenderName(formatAddress(receiver), sender));
    return [this.findMessages(receiver), own].find((mailbox) => mailbox?.isWaiting);
  }

  /** Returns the due timers of a machine or entity that have not run yet. */
  findTimers(owner: Address): ReadonlyMap<TimerId, LetterPlace> | undefined {
    if (this.countTimers(owner.machine) === 0) return undefined;
    return this.#timersByOwner.get(formatAddress(owner));
  }

  /** Returns the number of due timers of a machine, or of all its entities, that have not run yet. */
  countTimers(machine: MachineId): number {
    return this.#timerCounts.get(machine) ?? 0;
  }

  /** Like {@link countTimers}, without the timers of users. */
  countTimersWithoutUser(machine: MachineId): number {
    return this.#timerCountsWithoutUser.get(machine) ?? 0;
  }

  /** Returns the letters for these machines, without those in {@link exempt}. */
  sumCounted(machines: Iterable<MachineId>): Backlog {
    const sum = { count: 0, bytes: 0 };
    for (const machine of machines) {
      const { bytes, count } = this.#getCounted(machine);
      sum.count += count;
      sum.bytes += bytes;
    }
    return sum;
  }

  /** Returns the pending messages of a chain, without its first. */
  findChain(chain: number): ChainBacklog | undefined {
    return this.#chains.get(chain);
  }

  /** Whether a running or waiting letter is in a mailbox. Only the first attempt of a timer runs outside of one. */
  isStored(message: Message): boolean {
    if (message.timer === undefined) return true;
    return this.findTimers(message)?.get(message.timer)?.entry.item.message === message;
  }

  /** Whether a timer that has just become due would overtake an earlier timer of the same owner and user. */
  hasEarlierTimer(message: Message): boolean {
    return this.countTimers(message.machine) > 0 && this.#byName.has(getMailboxName({ message }));
  }

  /** Whether a letter of a shared mailbox has a sender whose earlier messages were set aside. */
  wouldOvertake({ isAside, message }: Letter): boolean {
    if (this.#asideCount === 0 || message.timer !== undefined || isAside) return false;
    return this.#byName.has(getMailboxName({ message, isAside: true }));
  }

  /** Returns the mailboxes that wait for the turn of any user. */
  listHeld(): Mailbox[] {
    return [...this.held.values()].flatMap((queue) => queue.toArray());
  }

  /**
   * Returns the mailboxes that cannot run now: until their need is met, the turn of a user, or a pause ends.
   */
  listStopped(): Mailbox[] {
    return [...this.waiting.toArray(), ...this.listHeld(), ...this.paused.toArray()];
  }

  listAll(): Mailbox[] {
    return [...this.ready.toArray(), ...this.ranges.toArray(), ...this.listStopped()];
  }

  /** Appends a letter to its mailbox, and returns that mailbox. A new mailbox is ready. */
  add(letter: Letter): Mailbox {
    const name = getMailboxName(letter);
    let mailbox = this.#byName.get(name);
    if (!mailbox) {
      mailbox = new Mailbox();
      this.#byName.set(name, mailbox);
    }
    const entry = mailbox.letters.add(letter);
    if (!mailbox.place) {
      this.requeue(mailbox);
      this.#countFirstRange(letter, 1);
    }
    const { message } = letter;
    if (message.timer !== undefined) this.#indexTimer(message, message.timer, { mailbox, entry });
    this.#tally(mailbox, letter, 1);
    return mailbox;
  }

  /** Removes the first letter of a mailbox. Its next letter runs after those of the other ready mailboxes. */
  shift(mailbox: Mailbox): void {
    this.remove({ mailbox, entry: mailbox.firstEntry });
    if (mailbox.count > 0) this.requeue(mailbox);
  }

  /** Stores the progress of the range that is first in a mailbox. */
  advance({ firstEntry }: Mailbox, range: EntityRange): void {
    const letter = firstEntry.item;
    firstEntry.item = { ...letter, message: { ...letter.message, range } };
  }

  /** Replaces the quotas that the first letter of a mailbox has inherited from its user. */
  renewQuotas({ firstEntry }: Mailbox, quotas: LoggedQuotas): void {
    const { message } = firstEntry.item;
    if (!message.principal?.quotas) return;
    const principal = { ...message.principal, quotas };
    firstEntry.item = { ...firstEntry.item, message: { ...message, principal } };
  }

  /** Adds a letter to {@link unfinishedRanges}, or removes it. */
  countUnfinished(message: Message, change: 1 | -1): void {
    if (!isRange(message)) return;
    if (change > 0) this.unfinishedRanges.add(message.range.number);
    else this.unfinishedRanges.delete(message.range.number);
  }

  /** Removes a letter, and its mailbox if that is empty then. */
  remove({ entry, mailbox }: LetterPlace): void {
    const letter = entry.item;
    const { message } = letter;
    const isFirst = entry === mailbox.firstEntry;
    // A mailbox stops for its first letter. The next letter may have another user or another need.
    const needsNewPlace = mailbox.place?.kind !== 'ready' && isFirst;
    mailbox.letters.remove(entry);
    if (message.timer !== undefined) this.#forgetTimer(message, message.timer);
    this.#tally(mailbox, letter, -1);
    if (isFirst) this.#countFirstRange(letter, -1);
    if (mailbox.count > 0 && isFirst) this.#countFirstRange(mailbox.first, 1);
    if (mailbox.count > 0 && needsNewPlace) this.requeue(mailbox);
    if (mailbox.count > 0) return;
    this.#dequeue(mailbox);
    this.#byName.delete(getMailboxName(letter));
  }

  /** Removes the selected letters of these mailboxes, and returns them, mailbox after mailbox. */
  extract(mailboxes: readonly Mailbox[], isSelected: (letter: Letter) => boolean): Letter[] {
    const selected: Letter[] = [];
    for (const mailbox of mailboxes) {
      let entry = mailbox.letters.firstEntry;
      while (entry) {
        // Removing an entry clears its link to the next one.
        const next = entry.after;
        if (isSelected(entry.item)) {
          selected.push(entry.item);
          this.remove({ mailbox, entry });
        }
        entry = next;
      }
    }
    return selected;
  }

  /** Moves a mailbox to the end of those that can run. */
  requeue(mailbox: Mailbox): void {
    this.#dequeue(mailbox);
    mailbox.place = isRange(mailbox.first.message)
      ? { kind: 'ranges', entry: this.ranges.add(mailbox) }
      : { kind: 'ready', entry: this.ready.add(mailbox) };
  }

  /** Moves a mailbox to the end of those that wait. */
  wait(mailbox: Mailbox, need: Need): void {
    this.#dequeue(mailbox);
    mailbox.place = { kind: 'waiting', entry: this.waiting.add(mailbox), need };
  }

  /** Stops a mailbox until an operator resumes its machine. */
  pause(mailbox: Mailbox): void {
    this.#dequeue(mailbox);
    mailbox.place = { kind: 'paused', entry: this.paused.add(mailbox) };
    mailbox.reason = PAUSED;
  }

  /** Moves the first message of a shared mailbox to the mailbox of its sender, and returns that mailbox. */
  setAside(mailbox: Mailbox): Mailbox {
    const letter = mailbox.first;
    this.shift(mailbox);
    return this.add({ ...letter, isAside: true });
  }

  /** Stops a mailbox until the turn of the user that has caused its first letter. Returns that user. */
  hold(mailbox: Mailbox): LoggedPrincipal {
    const { principal } = mailbox.first.message;
    assertInvariant(principal !== undefined, 'only the letters of a user wait for a turn');
    this.#dequeue(mailbox);
    const queue = this.held.get(principal.id) ?? new WaitQueue<Mailbox>();
    this.held.set(principal.id, queue);
    mailbox.place = { kind: 'held', entry: queue.add(mailbox), user: principal.id };
    return principal;
  }

  /** Lets up to `limit` mailboxes run again that have waited for a user's turn. Returns whether more are waiting. */
  resume(user: string, limit: number): boolean {
    for (let left = limit; left > 0; left--) {
      const mailbox = this.held.get(user)?.first;
      if (!mailbox) break;
      this.requeue(mailbox);
    }
    return this.held.has(user);
  }

  #dequeue(mailbox: Mailbox): void {
    const { place } = mailbox;
    mailbox.place = undefined;
    if (place?.kind === 'held') {
      const queue = this.held.get(place.user);
      queue?.remove(place.entry);
      if (queue?.size === 0) this.held.delete(place.user);
    } else if (place?.kind === 'ranges') {
      this.ranges.remove(place.entry);
    } else if (place) {
      this[place.kind].remove(place.entry);
    }
  }

  #indexTimer(owner: Address, id: TimerId, place: LetterPlace): void {
    const address = formatAddress(owner);
    this.#timersByOwner.getOrInsertComputed(address, () => new Map()).set(id, place);
  }

  #forgetTimer(owner: Address, id: TimerId): void {
    const address = formatAddress(owner);
    const timers = this.#timersByOwner.get(address);
    timers?.delete(id);
    if (timers?.size === 0) this.#timersByOwner.delete(address);
  }

  #getCounted(machine: MachineId): Backlog {
    const existing = this.#countedByMachine.get(machine);
    if (existing) return existing;
    const counted = { count: 0, bytes: 0 };
    this.#countedByMachine.set(machine, counted);
    return counted;
  }

  #countFirstRange({ message }: Letter, change: 1 | -1): void {
    const user = isRange(message) ? getUser(message.principal) : undefined;
    if (user === undefined) return;
    const byHops = this.firstRangesByUser.get(user) ?? new Ledger();
    byHops.add(String(message.hops), change);
    if (byHops.total > 0) this.firstRangesByUser.set(user, byHops);
    else this.firstRangesByUser.delete(user);
  }

  /** Adds a letter to all counts that include it, or subtracts it. */
  #tally(mailbox: Mailbox, { isAside, message }: Letter, change: 1 | -1): void {
    const { chain, hops, machine, timer } = message;
    tally(mailbox, message, change);
    tally(this.total, message, change);
    if (timer !== undefined) this.#timerCounts.set(machine, this.countTimers(machine) + change);
    if (timer !== undefined && !message.principal?.quotas)
      this.#timerCountsWithoutUser.set(machine, this.countTimersWithoutUser(machine) + change);
    if (isAside) this.#asideCount += change;
    if (isAside && message.principal?.quotas) {
      mailbox.countByUser ??= new Ledger();
      mailbox.countByUser.add(message.principal.id, change);
    }
    countCall(this.byUser[getKind(message)], message, change);
    if (isRange(message)) countCall(this.rangesByUser, message, change);
    this.countUnfinished(message, change);
    if (timer === undefined && message.principal?.quotas)
      this.argumentBytesByUser.add(message.principal.id, change * message.args.length);
    const mayWaitForQuota = timer !== undefined && message.principal?.quotas !== undefined;
    const isExempt = hops > 0 || mayWaitForQuota;
    if (!isExempt && message.principal?.quotas) this.countedByUser.add(message.principal.id, change);
    if (isExempt) tally(this.exempt, message, change);
    else tally(this.#getCounted(machine), message, change);
    if (hops === 0) return;
    const ofChain = this.#chains.get(chain) ?? { count: 0, bytes: 0, ranges: { count: 0, bytes: 0 } };
    tally(ofChain, message, change);
    if (isRange(message)) tally(ofChain.ranges, message, change);
    if (ofChain.count > 0) this.#chains.set(chain, ofChain);
    else this.#chains.delete(chain);
  }
}

/** Returns a text that is equal for the letters of one mailbox. A shared mailbox has the address of its receiver. */
function getMailboxName({ isAside, message }: Omit<Letter, 'id'>): string {
  const address = formatAddress(message);
  if (message.timer !== undefined) return JSON.stringify({ address, user: getUser(message.principal) });
  return isAside ? getSenderName(address, message.sender) : address;
}

const getSenderName = (address: string, sender: string): string => JSON.stringify({ address, sender });

function formatAddress({ key = '', machine }: Address): string {
  return `${machine}/${key}`;
}
