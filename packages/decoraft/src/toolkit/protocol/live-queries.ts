/**
 * Messages of live queries. A client opens one `live` stream, and changes its queries with `watch` requests.
 */
import { ByteReader, ByteWriter } from '../base/index.js';
import { readMany } from './read-many.js';

/** The largest encoded arguments of a live query. A node keeps them in memory. */
export const MAX_LIVE_ARGUMENT_BYTES = 16_384;

/** The first item of a stream. */
interface LiveOpening {
  readonly id: number;
  /** If the stream breaks, its client waits for a random part of this time before it opens another one. */
  readonly spreadMs: number;
}

export function encodeLiveOpening({ id, spreadMs }: LiveOpening): Uint8Array {
  return new ByteWriter().u53(id).u32(spreadMs).finish();
}

export function decodeLiveOpening(bytes: Uint8Array): LiveOpening {
  const reader = new ByteReader(bytes);
  return { id: reader.u53(), spreadMs: reader.u32() };
}

export interface WatchRequest {
  /** The first item of the stream. */
  readonly stream: Uint8Array;
  /** The IDs of the queries to stop. */
  readonly removed: readonly number[];
  /** One new ID per call in {@link query}. */
  readonly added: readonly number[];
  /** Output of `encodeQuery`; empty if nothing is added. */
  readonly query: Uint8Array;
}

export function encodeWatchRequest({ added, query, removed, stream }: WatchRequest): Uint8Array {
  const writer = new ByteWriter().bytes(stream);
  for (const ids of [removed, added]) {
    writer.u32(ids.length);
    for (const id of ids) writer.u53(id);
  }
  return writer.bytes(query).finish();
}

export function decodeWatchRequest(bytes: Uint8Array): WatchRequest {
  const reader = new ByteReader(bytes);
  const readIds = (): readonly number[] => readMany(reader, () => reader.u53());
  return { stream: reader.bytes(), removed: readIds(), added: readIds(), query: reader.bytes() };
}

/** A new result of one query. Every item of the stream, except the first, contains one or more. */
export interface LiveUpdate {
  readonly id: number;
  /** Output of `encodeResponse`, with one reply. */
  readonly response: Uint8Array;
  /** Whether the value of the reply is a delta to the previous value of this query. */
  readonly isDelta: boolean;
}

export function encodeLiveUpdates(updates: readonly LiveUpdate[]): Uint8Array {
  const writer = new ByteWriter().u32(updates.length);
  for (const { id, isDelta, response } of updates)
    writer
      .u53(id)
      .u8(isDelta ? 1 : 0)
      .bytes(response);
  return writer.finish();
}

export function decodeLiveUpdates(bytes: Uint8Array): readonly LiveUpdate[] {
  const reader = new ByteReader(bytes);
  return readMany(reader, () => ({ id: reader.u53(), isDelta: reader.u8() === 1, response: reader.bytes() }));
}
