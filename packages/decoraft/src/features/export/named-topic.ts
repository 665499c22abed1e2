import {
  CONSUME_NAMED,
  type EventPosition,
  getShownPosition,
  type GroupLimits,
  type MachineId,
  machineId,
  type NamedSelection,
  type OperationId,
  type SessionId,
  type StoredEvent,
  type SubscriptionId,
  SUBSCRIPTIONS_MACHINE,
  type WhenFull,
} from '../../toolkit/protocol/index.js';
import { decodeValue } from '../../toolkit/rpc/index.js';
import { subscriptionKey } from '../../toolkit/state-machine/events/event-keys.js';
import { type PublishedEvent, type Subscription, Topic } from '../../toolkit/state-machine/events/topic.js';

export type PendingLimits = Pick<GroupLimits, 'pendingEventBytes' | 'pendingEvents'>;

/**
 * The events of a named subscription, which stay without subscribers. Its subscriptions are its consumers:
 * they share one position, and only the oldest receives and acknowledges events. So the IDs of active
 * consumers rise, and are fencing tokens.
 */
export class NamedTopic extends Topic {
  readonly selection: NamedSelection;
  readonly machine: MachineId;
  whenFull: WhenFull = 'end';
  /** If true, the topic is empty and stays so. */
  hasOverflowed = false;
  /** The position that programs have seen for the last acknowledged event. */
  acknowledged: EventPosition | undefined;
  /** The number of the first event that is not acknowledged. No earlier one is stored. */
  #seen = 0;

  constructor(selection: NamedSelection) {
    super(getTopicKey(selection));
    this.selection = selection;
    this.machine = machineId(selection[1]);
  }

  get name(): string {
    return this.selection[0];
  }

  get active(): Subscription | undefined {
    return this.subscriptions.values().next().value;
  }

  /** The oldest stored event. */
  get first() {
    return this.at(this.#seen);
  }

  /** Returns the used part of the nearer limit, after further events of this number and total size. */
  getUsedFraction({ pendingEventBytes, pendingEvents }: PendingLimits, count = 0, bytes = 0): number {
    return Math.max((this.count + count) / pendingEvents, (this.bytes + bytes) / pendingEventBytes);
  }

  override subscribe(id: SubscriptionId, session: SessionId): Subscription {
    const subscription = super.subscribe(id, session);
    subscription.seen = this.#seen;
    return subscription;
  }

  override isServed(subscription: Subscription): boolean {
    return subscription === this.active;
  }

  override acknowledge(subscription: Subscription, position: EventPosition): void {
    const seen = this.numberAfter(position);
    if (seen <= this.#seen || !this.isServed(subscription)) return;
    this.acknowledged = readPosition(this.at(seen - 1)!);
    this.#advance(seen);
  }

  /** Drops {@link first}, which must exist. */
  skip(): void {
    this.acknowledged = readPosition(this.first!);
    this.#advance(this.#seen + 1);
  }

  /** Drops some events. The others get new numbers, so the topic must have no consumers. */
  remove(events: ReadonlySet<PublishedEvent>): void {
    const kept = this.from(this.#seen).filter((event) => !events.has(event));
    this.#advance(this.end);
    for (const { position, value } of kept) this.publish(position, value);
  }

  /** Drops all events. */
  overflow(): void {
    this.hasOverflowed = true;
    this.#advance(this.end);
  }

  protected override getFirstNeeded(): number {
    return this.#seen;
  }

  #advance(seen: number): void {
    this.#seen = seen;
    for (const subscription of this.subscriptions) subscription.seen = seen;
    this.trim();
  }
}

/** Returns the position that programs see for an event of a named topic. */
export function readPosition({ position, value }: PublishedEvent): EventPosition {
  return getShownPosition(decodeValue(value) as StoredEvent, position);
}

/** Returns the key that the consumers of a named subscription subscribe to. */
export function getTopicKey(selection: NamedSelection): string {
  return subscriptionKey(SUBSCRIPTIONS_MACHINE, CONSUME_NAMED.id as OperationId, selection);
}
