import type { EventPosition, MachineId } from '../../protocol/index.js';
import type { DeliveryNotice } from '../entry/entry-result.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Topic } from './topic.js';

/** An event of a command. */
export interface NewEvent {
  /** Identifies the event and its parameters: see `subscriptionKey`. */
  readonly key: string;
  readonly value: Uint8Array;
}

/** Receives events in addition to the subscriptions of sessions. Must be deterministic. */
export interface EventSink {
  /** Whether it takes any event. */
  readonly isActive: boolean;
  /** Whether it takes the events with this `eventPrefix`. Events without any receiver are not encoded. */
  takes(prefix: string): boolean;
  /**
   * Called before a command commits.
   *
   * @param events `undefined` for a command that cannot be rolled back, before it runs: any event of the
   *   machine must fit then.
   * @param isAccepted True for a message or timer. It may exceed the limits: see `events.overdraft` of the semantics.
   * @throws ShortageError If the events do not fit. The command is then refused, or waits.
   */
  assertRoom(
    machine: RegisteredMachine,
    method: string,
    events: readonly NewEvent[] | undefined,
    isAccepted: boolean,
  ): void;
  /** Whether messages and timers must still wait for a queue named by {@link assertRoom}. False for other queues. */
  isFull(queue: string): boolean;
  /** Receives every encoded event of a successful command. Must not throw. */
  publish(event: NewEvent, position: EventPosition, timeMs: number): readonly DeliveryNotice[];
  /** Set if sessions can subscribe to the events that this sink has taken. */
  readonly topics?: SinkTopics;
}

/** Topics that a sink creates, fills, saves and removes. `Subscriptions` only adds and ends their subscriptions. */
export interface SinkTopics {
  /** A subscription to an event of this system machine gets its topic from {@link select}. */
  readonly machine: MachineId;
  readonly all: readonly Topic[];
  /** Returns the topic for the parameters of a new subscription. Throws to refuse it. */
  select(parameters: readonly unknown[]): Topic;
  topic(key: string): Topic | undefined;
  /** Returns the topics that take an event. `key` is a `subscriptionKey`, or only its `eventPrefix`. */
  ofEvent(key: string): readonly Topic[];
}
