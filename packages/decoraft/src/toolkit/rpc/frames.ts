import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessageWithoutCode,
  isErrorCode,
  MalformedBytes,
  unreachable,
} from '../base/index.js';
import { MAX_BATCH_BYTES, type RpcLimits } from './limits.js';
import { decodeValue, encodeValue } from './values.js';

/**
 * A message contains one or more frames. All numbers are little-endian:
 *
 *     frame    length u32 (of everything after it) · kind u8 · [number u16] · request ID u32 · body
 *     hello    magic u32 · version u16 · limits · [token] · [its life u32] · [time u53]: see {@link writeHello}
 *     call, open, send, gather, converse
 *              flags u8 · service u32 · method u32 · [remaining milliseconds u32] · [metadata] · [credit u32] · payload
 *     reply, item, fail, refuse, silence
 *              payload
 *     credit   bytes u32
 *     end, cancel, ping, pong, goodbye
 *              empty
 *     pulse    empty; the field of the request ID is 1 if members have changed: see `pulses.ts`
 *     part     offset u32 · bytes; the field of the request ID holds the total size: see `parts.ts`
 *
 * Clients send requests and `cancel`. Servers send `reply`, `fail`, `refuse`, `pulse` and `goodbye`. Both send
 * `hello`, `item`, `end`, `credit`, `ping` and `pong`. The client assigns request IDs. A hello has no request
 * ID; the field contains feature bits instead. A server that does not accept the client responds to its hello
 * with `refuse`.
 *
 * A server sends `silence` when one of its peers has stopped responding. The payload lists the addresses of
 * the other peers: a client may use another address for the silent one than the server does.
 *
 * Each side numbers its frames, so that the other one detects a message that a proxy has swallowed. `hello`
 * and `send`, which may be lost, have no number. The highest bit of the kind says whether there is one.
 *
 * The client sends the items of a `gather` or `converse` only as the server grants credit. It finishes them
 * with `end` or `cancel`, even if the server has already replied; until then, the server drops further items.
 */
export type Frame = HelloFrame | RequestFrame | PayloadFrame | CreditFrame | BareFrame | PartFrame;

interface HelloFrame {
  readonly kind: 'hello';
  /** Feature bits, see {@link HAS_TOKEN}. */
  readonly features: number;
  readonly body: Uint8Array;
}

/**
 * `call` expects one reply, `open` a stream of items, `send` nothing. The caller sends a stream of items
 * after `gather`, which expects one reply, and after `converse`, which expects a stream.
 */
export interface RequestFrame {
  readonly kind: 'call' | 'open' | 'send' | 'gather' | 'converse';
  readonly requestId: number;
  readonly service: number;
  readonly method: number;
  /** Milliseconds until the caller's deadline; `undefined` without one. */
  readonly remainingMs: number | undefined;
  /** Encoded metadata; `undefined` if there is none. */
  readonly metadata: Uint8Array | undefined;
  /** Initial credit for response items, in bytes. Only for `open` and `converse`. */
  readonly creditBytes: number;
  readonly payload: Uint8Array;
}

/**
 * `fail` contains an error thrown by the handler; `refuse` an error of the RPC layer before the handler was
 * called.
 */
export interface PayloadFrame {
  readonly kind: 'reply' | 'item' | 'fail' | 'refuse' | 'silence';
  readonly requestId: number;
  readonly payload: Uint8Array;
}

/** Only observers see one: a connection joins the parts before it reads frames. */
interface PartFrame {
  readonly kind: 'part';
  /** The size of the whole message. */
  readonly totalBytes: number;
}

interface CreditFrame {
  readonly kind: 'credit';
  readonly requestId: number;
  readonly bytes: number;
}

/** `goodbye`: the server accepts no new requests on this connection. */
export interface BareFrame {
  readonly kind: 'end' | 'cancel' | 'ping' | 'pong' | 'goodbye' | 'pulse';
  readonly requestId: number;
}

/** A kind is encoded as its position in this list, counted from 1. */
const KINDS = [
  'hello',
  'call',
  'open',
  'send',
  'reply',
  'item',
  'fail',
  'refuse',
  'credit',
  'end',
  'cancel',
  'ping',
  'pong',
  'goodbye',
  'gather',
  'converse',
  'part',
  'silence',
  'pulse',
] as const satisfies readonly Frame['kind'][];

export const PART_KIND = KINDS.indexOf('part') + 1;

export const LENGTH_BYTES = 4;
const HEADER_BYTES = 5;
const NUMBER_BYTES = 2;
export const HAS_NUMBER = 0x80;
const HAS_DEADLINE = 1;
const HAS_METADATA = 2;
const MAX_U32 = 0xffff_ffff;

/** Upper bound of the bytes that a frame adds to its payload and metadata. */
export const FRAME_OVERHEAD_BYTES = 32;
/** The size of a part with its header. A link must carry one within the 3 s of an attempt: 11 kB/s. */
export const PART_BYTES = 32_768;
/** The largest payload that needs no parts, and therefore no copy to join them. */
export const WHOLE_PAYLOAD_BYTES = PART_BYTES - FRAME_OVERHEAD_BYTES;

/** Whether a message has the size in which bulk data travels: that of a part, or of the largest whole payload. */
export function fillsPart(bytes: number): boolean {
  return bytes >= WHOLE_PAYLOAD_BYTES && bytes <= PART_BYTES;
}

/** Counts the numbered frames in one direction of a connection. */
export interface FrameCounter {
  count: number;
}

const nextNumber = (counter: FrameCounter): number => (counter.count = (counter.count + 1) & 0xffff);

/** Destination of frames. */
export interface FrameSink {
  /** If omitted, frames have no numbers. */
  readonly sent?: FrameCounter;
  /** Returns a writer with room for `bytes` in the next message. */
  reserve(bytes: number): ByteWriter;
}

export function writeBare(sink: FrameSink, kind: BareFrame['kind'], requestId = 0): void {
  writeHeader(sink, kind, requestId, 0);
}

export function writePayload(
  sink: FrameSink,
  kind: PayloadFrame['kind'] | 'hello',
  requestId: number,
  payload: Uint8Array,
): void {
  writeHeader(sink, kind, requestId, payload.length).raw(payload);
}

/** Returns the bytes that precede the payload of an item, for a sender that does not copy the payload. */
export function encodeItemHeader(sent: FrameCounter, requestId: number, payloadBytes: number): Uint8Array {
  const sink = { sent, reserve: () => new ByteWriter(FRAME_OVERHEAD_BYTES) };
  return writeHeader(sink, 'item', requestId, payloadBytes).finish();
}

export function writeCredit(sink: FrameSink, requestId: number, bytes: number): void {
  writeHeader(sink, 'credit', requestId, 4).u32(bytes);
}

export function writeRequest(sink: FrameSink, request: RequestFrame): void {
  const { kind, payload, metadata, remainingMs } = request;
  let bodyBytes = 9 + payload.length;
  if (remainingMs !== undefined) bodyBytes += 4;
  if (metadata) bodyBytes += 4 + metadata.length;
  if (hasCredit(kind)) bodyBytes += 4;
  const writer = writeHeader(sink, kind, request.requestId, bodyBytes);
  writer.u8((remainingMs === undefined ? 0 : HAS_DEADLINE) | (metadata ? HAS_METADATA : 0));
  writer.u32(request.service).u32(request.method);
  if (remainingMs !== undefined) writer.u32(Math.min(Math.ceil(remainingMs), MAX_U32));
  if (metadata) writer.bytes(metadata);
  if (hasCredit(kind)) writer.u32(request.creditBytes);
  writer.raw(payload);
}

function hasCredit(kind: RequestFrame['kind']): boolean {
  return kind === 'open' || kind === 'converse';
}

function writeHeader(sink: FrameSink, kind: Frame['kind'], requestId: number, bodyBytes: number): ByteWriter {
  const counter = kind === 'hello' || kind === 'send' ? undefined : sink.sent;
  const length = HEADER_BYTES + (counter ? NUMBER_BYTES : 0) + bodyBytes;
  const writer = sink.reserve(LENGTH_BYTES + length).u32(length);
  const code = KINDS.indexOf(kind) + 1;
  if (counter) writer.u8(code | HAS_NUMBER).u16(nextNumber(counter));
  else writer.u8(code);
  return writer.u32(requestId);
}

/**
 * Passes the frames of a message to `handle` until it returns false. Payloads are views of the message.
 * Throws MalformedBytes for an invalid frame, and for a message above {@link MAX_BATCH_BYTES} with several
 * frames.
 *
 * @param received If given, also throws at the first frame after a lost one.
 */
export function readFrames(
  message: Uint8Array,
  handle: (frame: Frame) => boolean,
  received?: FrameCounter,
): void {
  const reader = new ByteReader(message);
  while (handle(readNextFrame(reader, received)) && reader.remaining > 0);
}

/** One step of {@link readFrames}. A message that waits takes far less memory than its decoded frames. */
export function readNextFrame(reader: ByteReader, received?: FrameCounter): Frame {
  const { offset } = reader;
  if (offset > 0 && offset + reader.remaining > MAX_BATCH_BYTES)
    throw new MalformedBytes(`${offset + reader.remaining} bytes hold more than one frame`);
  return readFrame(reader, received);
}

/** An undecoded frame. */
export interface RawFrame {
  readonly kind: Frame['kind'];
  /** A view of the message, including the frame's length. */
  readonly bytes: Uint8Array;
}

/** Splits a message into frames without decoding them, for proxies. Throws MalformedBytes. */
export function splitFrames(message: Uint8Array): readonly RawFrame[] {
  const reader = new ByteReader(message);
  const frames: RawFrame[] = [];
  while (reader.remaining > 0) {
    const start = reader.offset;
    const length = reader.u32();
    const kind = KINDS[(reader.u8() & ~HAS_NUMBER) - 1];
    if (kind === undefined || length === 0) throw new MalformedBytes('unknown frame kind');
    reader.raw(length - 1);
    frames.push({ kind, bytes: message.subarray(start, reader.offset) });
  }
  return frames;
}

/** Reads the next frame. Throws MalformedBytes. */
export function readFrame(reader: ByteReader, received?: FrameCounter): Frame {
  const length = reader.u32();
  const end = reader.offset + length;
  if (length > reader.remaining) {
    throw new MalformedBytes(`a frame of ${length} bytes declared, ${reader.remaining} left`);
  }
  const kindByte = reader.u8();
  const kind = KINDS[(kindByte & ~HAS_NUMBER) - 1];
  if (kind === undefined) throw new MalformedBytes(`unknown frame kind ${kindByte}`);
  if (kindByte & HAS_NUMBER) {
    const number = reader.u16();
    if (received && number !== nextNumber(received)) {
      throw new MalformedBytes(
        `expected frame ${received.count}, got ${number}; check for a proxy that loses messages`,
      );
    }
  }
  const requestId = reader.u32();
  switch (kind) {
    case 'call':
    case 'open':
    case 'send':
    case 'gather':
    case 'converse':
      return readRequest(reader, kind, requestId, end);
    case 'reply':
    case 'item':
    case 'fail':
    case 'refuse':
    case 'silence':
      return { kind, requestId, payload: readRest(reader, end) };
    case 'credit': {
      const bytes = reader.u32();
      readEnd(reader, end);
      return { kind, requestId, bytes };
    }
    case 'end':
    case 'cancel':
    case 'ping':
    case 'pong':
    case 'goodbye':
    case 'pulse':
      readEnd(reader, end);
      return { kind, requestId };
    case 'hello':
      return { kind, features: requestId, body: readRest(reader, end) };
    case 'part':
      readRest(reader, end);
      return { kind, totalBytes: requestId };
    default:
      return unreachable(kind);
  }
}

function readRequest(reader: ByteReader, kind: RequestFrame['kind'], requestId: number, end: number): Frame {
  const flags = reader.u8();
  if (flags > (HAS_DEADLINE | HAS_METADATA)) throw new MalformedBytes(`unknown request flags ${flags}`);
  return {
    kind,
    requestId,
    service: reader.u32(),
    method: reader.u32(),
    remainingMs: flags & HAS_DEADLINE ? reader.u32() : undefined,
    metadata: flags & HAS_METADATA ? reader.bytes() : undefined,
    creditBytes: hasCredit(kind) ? reader.u32() : 0,
    payload: readRest(reader, end),
  };
}

function readRest(reader: ByteReader, end: number): Uint8Array {
  const count = end - reader.offset;
  if (count < 0) throw new MalformedBytes(`frame is ${-count} bytes too short for its fields`);
  return reader.raw(count);
}

function readEnd(reader: ByteReader, end: number): void {
  if (reader.offset !== end) throw new MalformedBytes('frame length does not match its fields');
}

/** "DRPC" as a little-endian number. */
const MAGIC = 0x43_50_52_44;

/** Incremented with every incompatible change of the frames, or of the messages that they carry. */
const PROTOCOL_VERSION = 3;

/** Short, because the reason for closing a WebSocket has at most 123 bytes. */
export const UPGRADE_ADVICE = 'upgrade the older side (nodes: `dump` with the old version, then `import`)';

/**
 * Feature bits: the optional fields of a hello. Unknown bits are ignored, so a side can announce a new feature
 * without a new protocol version.
 */
const HAS_TOKEN = 1;
const HAS_EXPIRY = 2;
const HAS_TIME = 4;
const HAS_PRINCIPAL = 8;
const HAS_PULSES = 16;
/** Has no field, and is always set: a server of 1.0.0-rc.7 only sends its routes if a hello has this bit. */
const TAKES_ROUTES = 32;
const HAS_ROUTES = 64;

/** A client renews its token with another hello, and the server responds with one. */
interface HelloAuthentication {
  /** Sent by clients. */
  readonly token?: string | undefined;
  /** Sent by servers: the remaining life of the token. */
  readonly expiresInMs?: number | undefined;
  /** Sent by servers: their wall clock, in milliseconds since 1970. */
  readonly timeMs?: number | undefined;
  /** Sent by servers: the ID that the credentials of the client have proved. */
  readonly principalId?: string | undefined;
  /** Sent by servers: true if the client is a user, and so receives pulses. */
  readonly hasPulses?: boolean | undefined;
  /** Sent by servers: see `RpcServer.setRoutes`. */
  readonly routes?: Uint8Array | undefined;
}

/** Limits that each side announces in its first message. */
export interface Hello extends HelloAuthentication {
  readonly maxMessageBytes: number;
  readonly maxInFlightCalls: number;
  readonly maxStreams: number;
}

export function writeHello(
  sink: FrameSink,
  limits: RpcLimits,
  { expiresInMs, hasPulses, principalId, routes, timeMs, token }: HelloAuthentication = {},
): void {
  const body = new ByteWriter()
    .u32(MAGIC)
    .u16(PROTOCOL_VERSION)
    .u32(limits.maxMessageBytes)
    .u32(limits.maxInFlightCalls)
    .u32(limits.maxStreams);
  if (token) body.text(token);
  if (expiresInMs) body.u32(Math.min(Math.ceil(expiresInMs), MAX_U32 - 1));
  if (timeMs) body.u53(Math.max(0, Math.floor(timeMs)));
  if (principalId) body.text(principalId);
  if (routes) body.bytes(routes);
  const features =
    (token ? HAS_TOKEN : 0) |
    (expiresInMs ? HAS_EXPIRY : 0) |
    (timeMs ? HAS_TIME : 0) |
    (principalId ? HAS_PRINCIPAL : 0) |
    (hasPulses ? HAS_PULSES : 0) |
    TAKES_ROUTES |
    (routes ? HAS_ROUTES : 0);
  writePayload(sink, 'hello', features, body.finish());
}

/** Reads a message that must contain a hello and nothing else. Throws MalformedBytes otherwise. */
export function readHello(message: Uint8Array): Hello {
  const outer = new ByteReader(message);
  const frame = readFrame(outer);
  if (frame.kind !== 'hello') throw new MalformedBytes(`the first frame must be hello, got ${frame.kind}`);
  outer.end();
  return decodeHello(frame);
}

/** Throws MalformedBytes. */
export function decodeHello(frame: HelloFrame): Hello {
  const reader = new ByteReader(frame.body);
  if (reader.u32() !== MAGIC) throw new MalformedBytes('the first frame belongs to another protocol');
  const version = reader.u16();
  if (version !== PROTOCOL_VERSION) {
    throw new MalformedBytes(
      `unsupported protocol version ${version}, expected ${PROTOCOL_VERSION}; ${UPGRADE_ADVICE}`,
    );
  }
  const hello = {
    maxMessageBytes: reader.u32(),
    maxInFlightCalls: reader.u32(),
    maxStreams: reader.u32(),
    ...(frame.features & HAS_TOKEN ? { token: reader.text() } : {}),
    ...(frame.features & HAS_EXPIRY ? { expiresInMs: reader.u32() } : {}),
    ...(frame.features & HAS_TIME ? { timeMs: reader.u53() } : {}),
    ...(frame.features & HAS_PRINCIPAL ? { principalId: reader.text() } : {}),
    ...(frame.features & HAS_PULSES ? { hasPulses: true } : {}),
    ...(frame.features & HAS_ROUTES ? { routes: new Uint8Array(reader.bytes()) } : {}),
  };
  reader.end();
  return hello;
}

/** WebSocket close codes (RFC 6455 §7.4.1). */
export const CloseCode = {
  normal: 1000,
  goingAway: 1001,
  protocolError: 1002,
  unsupportedData: 1003,
  policyViolation: 1008,
  internalError: 1011,
  tryAgainLater: 1013,
} as const;

const MAX_REASON_BYTES = 120;
const encoder = new TextEncoder();

/** Truncates a reason to the size of a close frame (123 bytes), without splitting characters. */
export function truncateCloseReason(reason: string): string {
  if (reason.length * 3 <= MAX_REASON_BYTES) return reason;
  return reason.slice(0, encoder.encodeInto(reason, new Uint8Array(MAX_REASON_BYTES)).read);
}

const MAX_CODE_CHARACTERS = 64;
const MAX_MESSAGE_CHARACTERS = 4_096;

/**
 * Encodes an error for a `fail` or `refuse` frame: its code, its message truncated to 4,096 characters, and
 * its data if it can be encoded and fits into `maxBytes`. Never includes the stack or the cause.
 */
export function encodeError(error: DecoraftError, maxBytes: number): Uint8Array {
  const { code, data, retryAfterMs } = error;
  const message = getErrorMessageWithoutCode(error).slice(0, MAX_MESSAGE_CHARACTERS).toWellFormed();
  try {
    const encoded = encodeValue([code, message, retryAfterMs, data]);
    if (encoded.length <= maxBytes) return encoded;
  } catch {
    // The data cannot be encoded; send the rest.
  }
  return encodeValue([code, message, retryAfterMs]);
}

/**
 * Decodes an error: the handler's from a `fail` frame, or that of the server's RPC layer from a `refuse`
 * frame. A code that this release does not have becomes `Internal`, and starts the message.
 */
export function decodeError({ kind, payload }: PayloadFrame): DecoraftError {
  const fields = decodeValue(payload);
  const [code, message, retryAfterMs, details] = Array.isArray(fields) ? (fields as readonly unknown[]) : [];
  if (typeof code !== 'string' || typeof message !== 'string') {
    throw new MalformedBytes('an encoded error must be an array with a code and a message');
  }
  const data = typeof retryAfterMs === 'number' ? { ...Object(details), retryAfterMs } : details;
  const options = { data, mayHaveHappened: kind === 'fail' };
  if (isErrorCode(code)) return new DecoraftError(code, message, options);
  return new DecoraftError('Internal', `${code.slice(0, MAX_CODE_CHARACTERS)}: ${message}`, options);
}
