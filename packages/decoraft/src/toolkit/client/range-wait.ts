/**
 * Delays the result of a command until its `sendEach` has arrived in the other parts of a split group.
 *
 * A part skips the entities that were created after a range has arrived there. If the command returned earlier, its
 * caller could create an entity that the range then deletes.
 *
 * A range travels along the edges of the tree of parts, through ordered queues. The client *follows* it: when a part has
 * passed on all messages that it had queued for a neighbour, that neighbour has the range, and has queued its copies.
 *
 * The client waits, and not the leader, because a leader replies to a whole batch of commands at once. A part that is
 * down thus only delays the commands whose ranges go there.
 */
import { type Clock, DecoraftError } from '../base/index.js';
import type { SlotRange, SplitInfo } from '../protocol/index.js';
import type { PendingCommand } from './commands/pending-command.js';
import { describeCause, describeTimeLimit } from './connection/group-call.js';
import { drain, type QueueSource } from './message-wait.js';

/** The wait of all commands whose replies have arrived together with the same slots. */
interface Journey {
  readonly slots: SlotRange;
  /** The latest deadline of these commands, in monotonic time. */
  deadlineMs: number;
}

/** Follows the ranges that the commands of one part have sent. */
export class RangeWaits {
  readonly #origin: QueueSource;
  readonly #clock: Clock;
  /** The journeys that have not begun, by their slots. Once one has read a queue, it could miss a later range. */
  readonly #planned = new Map<string, { readonly journey: Journey; readonly ended: Promise<void> }>();

  constructor(origin: QueueSource, clock: Clock) {
    this.#origin = origin;
    this.#clock = clock;
  }

  /**
   * Resolves when all parts with any of these slots have the ranges of a command that has succeeded.
   *
   * @throws DecoraftError `Indeterminate` at the deadline of the command, or if a part cannot be read.
   */
  wait(command: PendingCommand, slots: SlotRange): Promise<void> {
    return new Promise((resolve, reject) => {
      const leftMs = Math.max(0, command.deadlineMs - this.#clock.monotonicMs());
      const timer = this.#clock.after(leftMs, () => reject(createUnconfirmedError(command)));
      void this.#join(slots, command.deadlineMs)
        .then(resolve, (thrown: unknown) =>
          reject(createUnconfirmedError(command, DecoraftError.from(thrown))),
        )
        .finally(() => timer.cancel());
    });
  }

  #join(slots: SlotRange, deadlineMs: number): Promise<void> {
    const name = `${slots.from}-${slots.to}`;
    const planned = this.#planned.get(name);
    if (planned) {
      planned.journey.deadlineMs = Math.max(planned.journey.deadlineMs, deadlineMs);
      return planned.ended;
    }
    const journey = { slots, deadlineMs };
    const ended = Promise.resolve().then(() => {
      this.#planned.delete(name);
      return this.#follow(journey, this.#origin);
    });
    this.#planned.set(name, { journey, ended });
    return ended;
  }

  /** @param from The neighbour from which `part` has received the ranges. */
  async #follow(journey: Journey, part: QueueSource, from?: QueueSource): Promise<void> {
    const { slots } = journey;
    const { children, links } = await this.#describe(journey, part);
    // These have the order of `SplitInfo.links`.
    const neighbours = [
      contains(part.slots, slots) ? undefined : part.parent,
      ...children.map((child) => (overlaps(child, slots) ? part.getChild(child) : undefined)),
    ];
    const isOnRoute = (_: unknown, at: number): boolean =>
      neighbours[at] !== undefined && neighbours[at] !== from;
    const read = async () => (await this.#describe(journey, part)).links.filter(isOnRoute);
    await drain(links.filter(isOnRoute), read, this.#clock);
    await Promise.all(neighbours.filter(isOnRoute).map((next) => this.#follow(journey, next!, part)));
  }

  #describe({ deadlineMs }: Journey, part: QueueSource): Promise<SplitInfo> {
    const timeoutMs = Math.ceil(deadlineMs - this.#clock.monotonicMs());
    if (timeoutMs <= 0) throw new DecoraftError('DeadlineExceeded', 'a queue between two parts is not empty');
    return part.describe({ timeoutMs });
  }
}

const contains = (outer: SlotRange, inner: SlotRange): boolean =>
  outer.from <= inner.from && inner.to <= outer.to;

const overlaps = (one: SlotRange, other: SlotRange): boolean => one.from < other.to && other.from < one.to;

function createUnconfirmedError({ options, what }: PendingCommand, cause?: DecoraftError): DecoraftError {
  const message =
    `${what}: the command was applied, but not all parts of the group have confirmed its sendEach ` +
    `${describeTimeLimit(options)}${describeCause(cause)}; they receive it later, so do not call it again, ` +
    'and await cluster.waitForMessages() before you create entities in its range';
  return new DecoraftError('Indeterminate', message, { cause });
}
