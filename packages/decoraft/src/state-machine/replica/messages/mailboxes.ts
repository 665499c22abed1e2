/**
 * The order in which letters run: the messages and due timers that a group stores. A mailbox is a queue of letters that must run in order, and a receiver can have
 * three kinds of them:
 *
 * - One **shared** mailbox for the messages of all senders.
 * - One for the due **timers** of each user. Timers must not queue after messages, because a message may be waiting
 *   for the receiver's timers to fire.
 * - One for each sender whose message was **set aside**, because that message waits for the turn of its user and
 *   must not delay other senders.
 *
 * A mailbox exists while it has a letter. It is in exactly one queue of mailboxes: see {@link MailboxPlace}.
 */
import {
  assertInvariant,
  type LoggedPrincipal,
  WaitQueue,
  type WaitQueueEntry,
} from '../../../base/index.js';
import type { MachineId, MessageError, TimerId } from '../../../protocol/index.js';
import { CallsByUser, getUser } from '../quotas/holdings.js';
import type { Address, Backlog, Message } from './delivery.js';
import { getKind, type Letter, tally } from './message.js';

/** The queue that a mailbox is in, which depends on its first letter. */
type MailboxPlace =
  /** The first letter can run. */
  | { readonly kind: 'ready'; readonly entry: WaitQueueEntry<Mailbox> }
  /** The first letter has met a transient error, and is retried at intervals. */
  | { readonly kind: 'waiting'; readonly entry: WaitQueueEntry<Mailbox> }
  /** The first letter waits for the turn of the user that has caused it. */
  | { readonly kind: 'held'; readonly entry: WaitQueueEntry<Mailbox>; readonly user: string };

/** Letters for one receiver that must run in order. */
export class Mailbox implements Backlog {
  readonly letters = new WaitQueue<Letter>();
  count = 0;
  bytes = 0;
  /** Only {@link Mailboxes} changes the place. It is `undefined` after the last letter has been removed. */
  place: MailboxPlace | undefined;
  /** The reason why the first letter cannot run, for operators. Snapshots omit it: the next attempt sets it again. */
  reason: MessageError | undefined;

  get first(): Letter {
    return this.firstEntry.item;
  }

  get firstEntry(): WaitQueueEntry<Letter> {
    const entry = this.letters.firstEntry;
    assertInvariant(entry !== undefined, 'a mailbox in use has a letter');
    return entry;
  }

  get isWaiting(): boolean {
    return this.place?.kind === 'waiting';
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
  readonly waiting = new WaitQueue<Mailbox>();
  /** The mailboxes that wait for the turn of a user, by its ID. No queue in this map is empty. */
  readonly held = new Map<string, WaitQueue<Mailbox>>();
  /** The letters of each user, for its quotas. `MessageState` also counts the dead letters here. */
  readonly byUser = { message: new CallsByUser(), timer: new CallsByUser() };
  /** The letters in all mailboxes. */
  readonly total: Backlog = { count: 0, bytes: 0 };
  /** The part of {@link total} that other messages have sent. */
  readonly inChains: Backlog = { count: 0, bytes: 0 };
  /** See {@link getMailboxName}. */
  readonly #byName = new Map<string, Mailbox>();
  /** The due timers by the address of their owner, which can still cancel them. */
  readonly #timersByOwner = new Map<string, Map<TimerId, LetterPlace>>();
  /** {@link inChains}, by the ID of each chain. */
  readonly #chains = new Map<number, Backlog>();
  readonly #timerCounts = new Map<MachineId, number>();
  /** The number of letters that are set aside. It is usually 0, which spares {@link hasEarlier} a lookup. */
  #asideCount = 0;

  /** Returns the shared mailbox of a receiver. */
  findMessages(receiver: Address): Mailbox | undefined {
    return this.#byName.get(formatAddress(receiver));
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

  /** Returns the pending messages of a chain, without its first. */
  findChain(chain: number): Backlog | undefined {
    return this.#chains.get(chain);
  }

  /**
   * Whether running a message now would overtake a letter that has to run before it. For a timer that has just
   * become due, that is an earlier timer of the same owner and user. For the first message of a shared mailbox, it is
   * a message of the same sender that was set aside.
   */
  hasEarlier(message: Message): boolean {
    const candidates = message.timer === undefined ? this.#asideCount : this.countTimers(message.machine);
    return candidates > 0 && this.#byName.has(getMailboxName({ message, isAside: true }));
  }

  /** Returns the mailboxes that wait for the turn of any user. */
  listHeld(): Mailbox[] {
    return [...this.held.values()].flatMap((queue) => queue.toArray());
  }

  /** Returns the mailboxes that cannot run now: after a transient error, or until the turn of a user. */
  listStopped(): Mailbox[] {
    return [...this.waiting.toArray(), ...this.listHeld()];
  }

  /** Appends a letter to its mailbox, and returns that mailbox. A new mailbox is ready. */
  add(letter: Letter): Mailbox {
    const name = getMailboxName(letter);
    let mailbox = this.#byName.get(name);
    if (!mailbox) {
      mailbox = new Mailbox();
      this.#byName.set(name, mailbox);
      this.requeue(mailbox, 'ready');
    }
    const entry = mailbox.letters.add(letter);
    const { message } = letter;
    if (message.timer !== undefined) this.#indexTimer(message, message.timer, { mailbox, entry });
    this.#tally(mailbox, letter, 1);
    return mailbox;
  }

  /** Removes the first letter of a mailbox. Its next letter runs after those of the other ready mailboxes. */
  shift(mailbox: Mailbox): void {
    this.remove({ mailbox, entry: mailbox.firstEntry });
    if (mailbox.count > 0) this.requeue(mailbox, 'ready');
  }

  /** Removes a letter, and its mailbox if that is empty then. */
  remove({ entry, mailbox }: LetterPlace): void {
    const letter = entry.item;
    const { message } = letter;
    // A mailbox is held for the user of its first letter. The next letter may belong to another user.
    if (mailbox.place?.kind === 'held' && entry === mailbox.firstEntry) this.requeue(mailbox, 'ready');
    mailbox.letters.remove(entry);
    if (message.timer !== undefined) this.#forgetTimer(message, message.timer);
    this.#tally(mailbox, letter, -1);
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

  /** Moves a mailbox to the end of a queue: of those that can run, or of those that wait for a retry. */
  requeue(mailbox: Mailbox, kind: 'ready' | 'waiting'): void {
    this.#dequeue(mailbox);
    mailbox.place = { kind, entry: this[kind].add(mailbox) };
  }

  /**
   * Moves the first letter of a shared mailbox to a mailbox for its sender, so that it delays no other sender.
   *
   * @returns The mailbox of that sender.
   */
  setAside(shared: Mailbox): Mailbox {
    const letter = shared.first;
    this.shift(shared);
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
      this.requeue(mailbox, 'ready');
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
    } else if (place) {
      this[place.kind].remove(place.entry);
    }
  }

  #indexTimer(owner: Address, id: TimerId, place: LetterPlace): void {
    const address = formatAddress(owner);
    const timers = this.#timersByOwner.get(address) ?? new Map<TimerId, LetterPlace>();
    timers.set(id, place);
    this.#timersByOwner.set(address, timers);
  }

  #forgetTimer(owner: Address, id: TimerId): void {
    const address = formatAddress(owner);
    const timers = this.#timersByOwner.get(address);
    timers?.delete(id);
    if (timers?.size === 0) this.#timersByOwner.delete(address);
  }

  /** Adds a letter to all counts that include it, or subtracts it. */
  #tally(mailbox: Mailbox, { isAside, message }: Letter, change: 1 | -1): void {
    const { chain, hops, machine, timer } = message;
    tally(mailbox, message, change);
    tally(this.total, message, change);
    if (timer !== undefined) this.#timerCounts.set(machine, this.countTimers(machine) + change);
    if (isAside) this.#asideCount += change;
    this.byUser[getKind(message)].count(message, change);
    if (hops === 0) return;
    const ofChain = this.#chains.get(chain) ?? { count: 0, bytes: 0 };
    tally(ofChain, message, change);
    tally(this.inChains, message, change);
    if (ofChain.count > 0) this.#chains.set(chain, ofChain);
    else this.#chains.delete(chain);
  }
}

/** Returns a text that is equal for the letters of one mailbox. A shared mailbox has the address of its receiver. */
function getMailboxName({ isAside, message }: Omit<Letter, 'id'>): string {
  const address = formatAddress(message);
  if (message.timer !== undefined) return JSON.stringify({ address, user: getUser(message.principal) });
  return isAside ? JSON.stringify({ address, sender: message.sender }) : address;
}

function formatAddress({ key = '', machine }: Address): string {
  return `${machine}/${key}`;
}
