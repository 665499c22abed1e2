import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  type ErrorCode,
  isErrorCode,
  MAX_INT32,
  unreachable,
} from '../base/index.js';
import type { SessionId, SubscriptionId } from './ids.js';
import {
  type EventPosition,
  readPositions,
  type SubscriptionPosition,
  writePositions,
} from './log-entries.js';
import { readMany } from './read-many.js';

/** Request of both `keepAlive` and `events`. */
export interface SessionPositions {
  readonly session: SessionId;
  readonly positions: readonly SubscriptionPosition[];
}

export function encodeSessionPositions(request: SessionPositions): Uint8Array {
  const writer = new ByteWriter().u53(request.session);
  writePositions(writer, request.positions);
  return writer.finish();
}

export function decodeSessionPositions(bytes: Uint8Array): SessionPositions {
  const reader = new ByteReader(bytes);
  const request = { session: reader.u53() as SessionId, positions: readPositions(reader) };
  reader.end();
  return request;
}

/** Reply to `keepAlive`, in milliseconds. */
export function encodeSessionTimeout(timeoutMs: number): Uint8Array {
  return new ByteWriter(4).u32(Math.min(Math.floor(timeoutMs), MAX_INT32)).finish();
}

export function decodeSessionTimeout(bytes: Uint8Array): number {
  return new ByteReader(bytes).u32();
}

/** A record of a session's event stream, as decoded by the client. */
export type EventRecord =
  | {
      readonly kind: 'event';
      readonly subscription: SubscriptionId;
      readonly position: EventPosition;
      /** The encoded value. */
      readonly value: Uint8Array;
    }
  | EventPartRecord
  | SubscriptionEndedRecord;

/** Part of an event that is too large for one stream item. See {@link EventJoiner}. */
export interface EventPartRecord {
  readonly kind: 'part';
  readonly subscription: SubscriptionId;
  /** Offset of this part in the event's body. */
  readonly offset: number;
  /** Length of the whole body. */
  readonly totalBytes: number;
  readonly part: Uint8Array;
}

export interface SubscriptionEndedRecord {
  readonly kind: 'ended';
  readonly subscription: SubscriptionId;
  readonly code: ErrorCode;
  readonly message: string;
}

/** A record as sent by the server. The body of an event is encoded once for all subscribers. */
export type OutgoingEventRecord =
  | {
      readonly kind: 'event';
      readonly subscription: SubscriptionId;
      /** Output of {@link encodeEventBody}. */
      readonly body: Uint8Array;
    }
  | EventPartRecord
  | SubscriptionEndedRecord;

/** Size of the position and the length before an event's value. */
const BODY_HEAD_BYTES = 16;
/** Size of the part of a record that differs between subscribers. */
export const RECORD_HEAD_BYTES = 9;
const PART_HEAD_BYTES = 12;
const EVENT = 0;
const ENDED = 1;
const PART = 2;

/** Encodes the part of an event that is the same for all subscribers. */
export function encodeEventBody({ index, ordinal }: EventPosition, value: Uint8Array): Uint8Array {
  return new ByteWriter(BODY_HEAD_BYTES + value.length).u53(index).u32(ordinal).bytes(value).finish();
}

/** Returns the encoded value as a view of the body. */
export function getEventValue(body: Uint8Array): Uint8Array {
  return body.subarray(BODY_HEAD_BYTES);
}

/**
 * Encodes several records as one stream item, so that all records of one turn are sent together. An item
 * without records confirms that the stream is open.
 */
export function encodeEventRecords(records: readonly OutgoingEventRecord[]): Uint8Array {
  let bytes = 4;
  for (const record of records) {
    bytes += RECORD_HEAD_BYTES + getRecordBytes(record);
  }
  const writer = new ByteWriter(bytes).u32(records.length);
  for (const record of records) {
    switch (record.kind) {
      case 'event':
        writer.u8(EVENT).u53(record.subscription).raw(record.body);
        break;
      case 'part':
        writer.u8(PART).u53(record.subscription).u32(record.offset).u32(record.totalBytes).bytes(record.part);
        break;
      case 'ended':
        writer.u8(ENDED).u53(record.subscription).text(record.code).text(record.message);
        break;
      default:
        unreachable(record);
    }
  }
  return writer.finish();
}

function getRecordBytes(record: OutgoingEventRecord): number {
  if (record.kind === 'event') return record.body.length;
  return record.kind === 'part' ? PART_HEAD_BYTES + record.part.length : 64 + record.message.length;
}

export function decodeEventRecords(bytes: Uint8Array): readonly EventRecord[] {
  const reader = new ByteReader(bytes);
  return readMany(reader, (): EventRecord => {
    const kind = reader.u8();
    const subscription = reader.u53() as SubscriptionId;
    if (kind === EVENT) return readEvent(subscription, reader);
    if (kind === PART) {
      const place = { offset: reader.u32(), totalBytes: reader.u32() };
      return { kind: 'part', subscription, ...place, part: reader.bytes() };
    }
    const code = reader.text();
    const message = reader.text();
    return { kind: 'ended', subscription, code: isErrorCode(code) ? code : 'Internal', message };
  });
}

function readEvent(
  subscription: SubscriptionId,
  reader: ByteReader,
): Extract<EventRecord, { readonly kind: 'event' }> {
  const position = { index: reader.u53(), ordinal: reader.u32() };
  return { kind: 'event', subscription, position, value: reader.bytes() };
}

/** Joins the parts of events. Create one per stream, because a resumed stream repeats the whole event. */
export class EventJoiner {
  readonly #bodies = new Map<SubscriptionId, ByteWriter>();

  /**
   * @returns The event after its last part; before that, `undefined`.
   * @throws DecoraftError `Unavailable` if a part is missing. Resume the stream to receive the event again.
   */
  add({ offset, part, subscription, totalBytes }: EventPartRecord): ReturnType<typeof readEvent> | undefined {
    const body = offset === 0 ? new ByteWriter(part.length) : this.#bodies.get(subscription);
    if (body?.length !== offset) {
      throw new DecoraftError(
        'Unavailable',
        `a part of an event is missing before byte ${offset}; resume the stream to receive the event again`,
      );
    }
    this.#bodies.set(subscription, body.raw(part));
    if (body.length < totalBytes) return undefined;
    this.#bodies.delete(subscription);
    return readEvent(subscription, new ByteReader(body.finish()));
  }
}
