import { WaitQueue, type WaitQueueEntry } from '../../../base/index.js';
import type { MachineId, MessageError, TimerId } from '../../../protocol/index.js';
import type { Address, Backlog, Message } from './delivery.js';
import { CallsByUser, getUser } from '../quotas/holdings.js';
import { getKind, type Letter, tally } from './message.js';

/**
 * The messages of one receiver, or its due timers of one user, in order. These are apart, because a message
 * may wait for the receiver's timers to fire.
 */
export class Mailbox implements Backlog {
  readonly letters = new WaitQueue<Letter>();
  count = 0;
  bytes = 0;
  /** Whether its first letter has met a passing condition. */
  isWaiting = false;
  /** That condition. Not replicated: each attempt sets it again. */
  reason: MessageError | undefined;
  /** The user for whose turn its first letter waits. */
  heldFor: string | undefined;
  /** Its place among the ready, the waiting or the held mailboxes. */
  turn: WaitQueueEntry<Mailbox> | undefined;

  /** Whether it takes the messages of all senders. */
  get isShared(): boolean {
    const { isAside, message } = this.letters.first!;
    return !isAside && message.timer === undefined;
  }
}

/** The place of a letter. */
type Place = readonly [mailbox: Mailbox, entry: WaitQueueEntry<Letter>];

/** All mailboxes that have a letter. They take turns, so that no receiver holds up another. */
export class Mailboxes {
  readonly ready = new WaitQueue<Mailbox>();
  readonly waiting = new WaitQueue<Mailbox>();
  /** By {@link Mailbox.heldFor}. */
  readonly held = new Map<string, WaitQueue<Mailbox>>();
  /** Includes the dead letters. */
  readonly byUser = { message: new CallsByUser(), timer: new CallsByUser() };
  readonly total: Backlog = { count: 0, bytes: 0 };
  /** The part of {@link total} that other messages have sent. */
  readonly inChains: Backlog = { count: 0, bytes: 0 };
  readonly #byAddress = new Map<string, Mailbox>();
  readonly #timersByOwner = new Map<string, Map<TimerId, Place>>();
  readonly #chains = new Map<number, Backlog>();
  readonly #timerCounts = new Map<MachineId, number>();
  #asideCount = 0;

  findMessages(receiver: Address): Mailbox | undefined {
    return this.#byAddress.get(formatAddress(receiver));
  }

  findTimers(owner: Address): ReadonlyMap<TimerId, Place> | undefined {
    return this.countTimers(owner.machine) > 0 ? this.#timersByOwner.get(formatAddress(owner)) : undefined;
  }

  /** Whether a due timer, or the first message in a shared mailbox, must follow a letter in another mailbox. */
  hasEarlier(message: Message): boolean {
    const count = message.timer === undefined ? this.#asideCount : this.countTimers(message.machine);
    return count > 0 && this.#byAddress.has(toName({ message, isAside: true }));
  }

  listHeld(): Mailbox[] {
    return [...this.held.values()].flatMap((queue) => queue.toArray());
  }

  /** Returns the mailboxes that are not ready. */
  listStopped(): Mailbox[] {
    return [...this.waiting.toArray(), ...this.listHeld()];
  }

  countTimers(machine: MachineId): number {
    return this.#timerCounts.get(machine) ?? 0;
  }

  /** Returns the pending messages that follow from one message. */
  findChain(chain: number): Backlog | undefined {
    return this.#chains.get(chain);
  }

  /** Appends a letter. A new mailbox is ready. */
  add(letter: Letter): Mailbox {
    const { message } = letter;
    const name = toName(letter);
    let mailbox = this.#byAddress.get(name);
    if (!mailbox) {
      this.#byAddress.set(name, (mailbox = new Mailbox()));
      this.requeue(mailbox, false);
    }
    const entry = mailbox.letters.add(letter);
    if (message.timer !== undefined) {
      const timers = this.#timersByOwner.get(formatAddress(message)) ?? new Map<TimerId, Place>();
      this.#timersByOwner.set(formatAddress(message), timers.set(message.timer, [mailbox, entry]));
    }
    this.#tally(mailbox, letter, 1);
    return mailbox;
  }

  /** Removes the first letter. The next one gets a turn after the other mailboxes. */
  shift(mailbox: Mailbox): void {
    this.remove(mailbox, mailbox.letters.firstEntry!);
    if (mailbox.count > 0) this.requeue(mailbox, false);
  }

  /** Removes a letter, and its mailbox if that is empty then. */
  remove(mailbox: Mailbox, entry: WaitQueueEntry<Letter>): void {
    const { message } = entry.item;
    // The next letter may belong to another user.
    if (mailbox.heldFor !== undefined && entry === mailbox.letters.firstEntry) this.requeue(mailbox, false);
    mailbox.letters.remove(entry);
    const timers = message.timer === undefined ? undefined : this.#timersByOwner.get(formatAddress(message));
    if (timers?.delete(message.timer!) && timers.size === 0)
      this.#timersByOwner.delete(formatAddress(message));
    this.#tally(mailbox, entry.item, -1);
    if (mailbox.count > 0) return;
    this.#dequeue(mailbox);
    this.#byAddress.delete(toName(entry.item));
  }

  /** Removes the selected letters of these mailboxes, and returns them in order. */
  extract(mailboxes: readonly Mailbox[], isSelected: (letter: Letter) => boolean): Letter[] {
    const selected: Letter[] = [];
    for (const mailbox of mailboxes) {
      for (let entry = mailbox.letters.firstEntry, next; entry; entry = next) {
        next = entry.after;
        if (!isSelected(entry.item)) continue;
        selected.push(entry.item);
        this.remove(mailbox, entry);
      }
    }
    return selected;
  }

  /** Moves a mailbox to the end of the ready or the waiting ones. */
  requeue(mailbox: Mailbox, isWaiting: boolean): void {
    this.#dequeue(mailbox);
    mailbox.isWaiting = isWaiting;
    mailbox.turn = (isWaiting ? this.waiting : this.ready).add(mailbox);
  }

  /** Moves the first letter of a shared mailbox to a mailbox for its sender, so that it delays no other sender. */
  setAside(shared: Mailbox): Mailbox {
    const letter = shared.letters.first!;
    this.shift(shared);
    return this.add({ ...letter, isAside: true });
  }

  /** Stops a mailbox until the turn of the user that has caused its first letter. */
  hold(mailbox: Mailbox): void {
    const { id: user } = mailbox.letters.first!.message.principal!;
    this.#dequeue(mailbox);
    if (!this.held.has(user)) this.held.set(user, new WaitQueue());
    Object.assign(mailbox, { isWaiting: false, heldFor: user, turn: this.held.get(user)!.add(mailbox) });
  }

  /** Makes some held mailboxes of a user ready. Returns whether it has more. */
  resume(user: string, limit: number): boolean {
    for (let left = limit; left > 0 && this.held.has(user); left--)
      this.requeue(this.held.get(user)!.first!, false);
    return this.held.has(user);
  }

  #dequeue(mailbox: Mailbox): void {
    const { heldFor, isWaiting, turn } = mailbox;
    const held = heldFor === undefined ? undefined : this.held.get(heldFor);
    if (turn) (held ?? (isWaiting ? this.waiting : this.ready)).remove(turn);
    if (held?.size === 0) this.held.delete(heldFor!);
    mailbox.heldFor = undefined;
  }

  #tally(mailbox: Mailbox, { isAside, message }: Letter, change: 1 | -1): void {
    const { chain, hops, machine, timer } = message;
    tally(mailbox, message, change);
    tally(this.total, message, change);
    if (timer !== undefined) this.#timerCounts.set(machine, this.countTimers(machine) + change);
    if (isAside) this.#asideCount += change;
    this.byUser[getKind(message)].count(message, change);
    if (hops === 0) return;
    const backlog = this.#chains.get(chain) ?? { count: 0, bytes: 0 };
    tally(backlog, message, change);
    tally(this.inChains, message, change);
    if (backlog.count > 0) this.#chains.set(chain, backlog);
    else this.#chains.delete(chain);
  }
}

function toName({ isAside, message }: Omit<Letter, 'id'>): string {
  const address = formatAddress(message);
  if (message.timer !== undefined) return JSON.stringify({ address, user: getUser(message.principal) });
  return isAside ? JSON.stringify({ address, sender: message.sender }) : address;
}

function formatAddress({ key = '', machine }: Address): string {
  return `${machine}/${key}`;
}
