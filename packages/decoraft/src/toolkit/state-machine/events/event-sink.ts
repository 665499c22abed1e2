import type { EventPosition, MachineId } from '../../protocol/index.js';
import type { DeliveryNotice } from '../entry/entry-result.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Topic } from './topic.js';

/** An event of a command. */
export interface NewEvent {
  /** See `subscriptionKey`. */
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
   * @param isAccepted For a message or timer, which may exceed the limits: see `events.overdraft` of the semantics.
   * @throws ShortageError That refuses the command, or makes it wait.
   */
  assertRoom(
    machine: RegisteredMachine,
    method: string,
    events: readonly NewEvent[] | undefined,
    isAccepted: boolean,
  ): void;
  /** Whether messages and timers must still wait for a queue that {@link assertRoom} has named. False for others. */
  isFull(queue: string): boolean;
  /** Receives every encoded event of a successful command. Must not throw. */
  publish(event: NewEvent, position: EventPosition, timeMs: number): readonly DeliveryNotice[];
  /** Set if sessions can subscribe to the events that it has taken. */
  readonly topics?: SinkTopics;
}

/** Topics that a sink creates, fills, saves and removes. The core only adds and ends their subscriptions. */
export interface SinkTopics {
  /** The system machine whose events select these topics. */
  readonly machine: MachineId;
  readonly all: readonly Topic[];
  /** Returns the topic for the parameters of a new subscription. Throws to refuse it. */
  select(parameters: readonly unknown[]): Topic;
  topic(key: string): Topic | undefined;
  /** Returns the topics that take the events of a key, or of its prefix. */
  ofEvent(key: string): readonly Topic[];
}
