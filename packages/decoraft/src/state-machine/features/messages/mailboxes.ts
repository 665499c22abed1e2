import { WaitQueue, type WaitQueueEntry } from '../../../base/index.js';
import type { MachineId, MessageError, TimerId } from '../../../protocol/index.js';
import type { Address, Backlog, Message } from '../../replica/delivery.js';
import { type Letter, tally } from './message.js';

/**
 * The messages of one receiver, or its due timers, in order. These are apart, because a message may wait for
 * the receiver's timers to fire.
 */
export class Mailbox implements Backlog {
  readonly letters = new WaitQueue<Letter>();
  count = 0;
  bytes = 0;
  /** Whether its first letter has met a passing condition. */
  isWaiting = false;
  /** That condition. Not replicated: each attempt sets it again. */
  reason: MessageError | undefined;
  /** Its place among the ready or the waiting mailboxes. */
  turn: WaitQueueEntry<Mailbox> | undefined;
  /** Finds a timer that is cancelled. */
  timers: Map<TimerId, WaitQueueEntry<Letter>> | undefined;
}

/** All mailboxes that have a letter. They take turns, so that no receiver holds up another. */
export class Mailboxes {
  readonly ready = new WaitQueue<Mailbox>();
  readonly waiting = new WaitQueue<Mailbox>();
  readonly total: Backlog = { count: 0, bytes: 0 };
  /** The part of {@link total} that other messages have sent. */
  readonly inChains: Backlog = { count: 0, bytes: 0 };
  readonly #byAddress = new Map<string, Mailbox>();
  readonly #chains = new Map<number, Backlog>();
  readonly #timerCounts = new Map<MachineId, number>();

  findMessages(receiver: Address): Mailbox | undefined {
    return this.#byAddress.get(toName(receiver, false));
  }

  findTimers(owner: Address): Mailbox | undefined {
    return this.countTimers(owner.machine) > 0 ? this.#byAddress.get(toName(owner, true)) : undefined;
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
    const name = toName(message, message.timer !== undefined);
    let mailbox = this.#byAddress.get(name);
    if (!mailbox) {
      this.#byAddress.set(name, (mailbox = new Mailbox()));
      this.requeue(mailbox, false);
    }
    const entry = mailbox.letters.add(letter);
    if (message.timer !== undefined) (mailbox.timers ??= new Map()).set(message.timer, entry);
    this.#tally(mailbox, message, 1);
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
    mailbox.letters.remove(entry);
    mailbox.timers?.delete(message.timer!);
    this.#tally(mailbox, message, -1);
    if (mailbox.count > 0) return;
    this.#getQueue(mailbox).remove(mailbox.turn!);
    this.#byAddress.delete(toName(message, message.timer !== undefined));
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
    if (mailbox.turn) this.#getQueue(mailbox).remove(mailbox.turn);
    mailbox.isWaiting = isWaiting;
    mailbox.turn = this.#getQueue(mailbox).add(mailbox);
  }

  #getQueue({ isWaiting }: Mailbox): WaitQueue<Mailbox> {
    return isWaiting ? this.waiting : this.ready;
  }

  #tally(mailbox: Mailbox, message: Message, change: 1 | -1): void {
    const { chain, hops, machine, timer } = message;
    tally(mailbox, message, change);
    tally(this.total, message, change);
    if (timer !== undefined) this.#timerCounts.set(machine, this.countTimers(machine) + change);
    if (hops === 0) return;
    const backlog = this.#chains.get(chain) ?? { count: 0, bytes: 0 };
    tally(backlog, message, change);
    tally(this.inChains, message, change);
    if (backlog.count > 0) this.#chains.set(chain, backlog);
    else this.#chains.delete(chain);
  }
}

function toName({ key = '', machine }: Address, isForTimers: boolean): string {
  return `${machine}${isForTimers ? '@' : '/'}${key}`;
}
