import { ByteReader, ByteWriter, DecoraftError } from '../base/index.js';
import { type Call, countCallBytes, readCallCount, readCalls, writeCalls } from './log-entries.js';

/**
 * How fresh a result must be, from weakest to strongest. Each level includes the guarantees of the previous
 * ones.
 *
 * - `local`: the current state of the node that replies.
 * - `session`: at least everything that the client has already seen. Any node can reply.
 * - `lease`: everything acknowledged to any client, provided that the nodes' clocks run at similar speed. The
 *   leader replies without contacting others. Same as `linearizable` unless the cluster enables
 *   `settings.leaseReads`.
 * - `linearizable`: everything acknowledged to any client before the request. The default. The leader first confirms its
 *   leadership with a majority (ReadIndex, thesis §6.4).
 */
export type Consistency = 'session' | 'linearizable' | 'lease' | 'local';

/** All levels, from weakest to strongest. */
export const CONSISTENCIES: readonly Consistency[] = ['local', 'session', 'lease', 'linearizable'];

/** One byte on the wire. Never renumber. */
export const CONSISTENCY_CODE = {
  session: 0,
  linearizable: 1,
  local: 2,
  lease: 3,
} as const satisfies Record<Consistency, number>;

/** @throws DecoraftError `InvalidArgument` */
export function decodeConsistency(code: number): Consistency {
  const consistency = CONSISTENCIES.find((level) => CONSISTENCY_CODE[level] === code);
  if (consistency) return consistency;
  throw new DecoraftError('InvalidArgument', `unknown consistency number ${code}`);
}

export function isConsistency(value: unknown): value is Consistency {
  return CONSISTENCIES.some((level) => level === value);
}

export function getStrongerConsistency(one: Consistency, other: Consistency): Consistency {
  return CONSISTENCIES.indexOf(one) >= CONSISTENCIES.indexOf(other) ? one : other;
}

/** The state that a read needs. */
export interface Freshness {
  readonly consistency: Consistency;
  /** The cluster that the client has seen, as in `BatchResponse.cluster`; 0 if none. */
  readonly cluster: number;
  /** The highest index that the client has seen. Results must not be older, except for `local`. */
  readonly minIndex: number;
}

/** A batch of queries that need the same freshness. */
export interface QueryRequest extends Freshness {
  readonly calls: readonly Call[];
  /** Whether an earlier attempt has failed. If so, one of the queries may have crashed another node. */
  readonly isRetry?: boolean;
}

export function encodeQuery(request: QueryRequest): Uint8Array {
  const writer = new ByteWriter(16 + countCallBytes(request.calls));
  writeCalls(writer, request.calls);
  return writeFreshness(writer, request)
    .u8(Number(request.isRetry === true))
    .finish();
}

export function writeFreshness(
  writer: ByteWriter,
  { cluster, consistency, minIndex }: Freshness,
): ByteWriter {
  return writer.u8(CONSISTENCY_CODE[consistency]).u32(cluster).u53(minIndex);
}

export function readFreshness(reader: ByteReader): Freshness {
  return { consistency: decodeConsistency(reader.u8()), cluster: reader.u32(), minIndex: reader.u53() };
}

/** Returns the number of queries in an encoded request, without decoding them. */
export function countQueries(request: Uint8Array): number {
  return readCallCount(new ByteReader(request));
}

export function decodeQuery(bytes: Uint8Array): QueryRequest {
  const reader = new ByteReader(bytes);
  const calls = readCalls(reader);
  const { cluster, consistency, minIndex } = readFreshness(reader);
  const request = { calls, consistency, cluster, minIndex };
  return reader.u8() === 1 ? { ...request, isRetry: true } : request;
}
