/**
 * # The events of a service on the wire
 *
 * A subscription is a stream whose items are batches. Its first batch has no events, and confirms the subscription.
 * Each batch has the server's time, from which a client detects a delay in any queue between the two.
 */
import { ByteReader, ByteWriter, DecoraftError } from '../base/index.js';

/** An event that has waited longer than this is never delivered. Its subscriber has a gap instead. */
export const MAX_EVENT_DELAY_MS = 2_000;

export interface EventBatch {
  /** The monotonic time of the server at the first event, in milliseconds, plus the pauses of the server since then. */
  readonly timeMs: number;
  /** The encoded values, in the order of their `notify`. */
  readonly values: readonly Uint8Array[];
}

export function encodeEventBatch({ timeMs, values }: EventBatch): Uint8Array {
  const writer = new ByteWriter(values.reduce((bytes, { length }) => bytes + 4 + length, 8));
  writer.f64(timeMs);
  for (const value of values) writer.bytes(value);
  return writer.finish();
}

/** @throws MalformedBytes */
export function decodeEventBatch(bytes: Uint8Array): EventBatch {
  const reader = new ByteReader(bytes);
  const timeMs = reader.f64();
  const values: Uint8Array[] = [];
  while (reader.remaining > 0) values.push(reader.bytes());
  return { timeMs, values };
}

/** @param where Names the event: `rooms.onMoved`. */
export function createSlowSubscriberError(where: string): DecoraftError {
  return new DecoraftError(
    'SubscriptionOverflow',
    `${where}: the subscriber is too far behind, so its events were dropped; subscribe again, and read the current state`,
  );
}
