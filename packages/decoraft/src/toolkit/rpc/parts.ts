/**
 * A WebSocket only delivers whole messages, so a large one on a slow link looks like silence to both sides.
 * Therefore it travels in parts. Each part is a sign of life for the receiver, which responds with `pong` now
 * and then, as a sign of life for the sender.
 */
import { ByteReader, ByteWriter, concatBytes, MalformedBytes, WaitQueue } from '../base/index.js';
import type { Connection } from './connection.js';
import { fillsPart, HAS_NUMBER, LENGTH_BYTES, PART_BYTES, PART_KIND } from './frames.js';

const HEADER_BYTES = 13;
const CONTENT_BYTES = PART_BYTES - HEADER_BYTES;
const PONG_INTERVAL_MS = 250;

/** For each message that has arrived in parts, by its memory: the time from its first part to its last. */
const transferTimes = /* @__PURE__ */ new WeakMap<ArrayBufferLike, number>();

/** Returns the milliseconds that the message with this payload has needed to arrive; 0 if it was not split. */
export const getTransferMs = ({ buffer }: Uint8Array): number => transferTimes.get(buffer) ?? 0;

export function isPart(message: Uint8Array): boolean {
  return message[LENGTH_BYTES] === PART_KIND;
}

/**
 * Only a message with a single frame is larger than a part. One-way frames, which have no number, stay whole:
 * no caller waits for them, and Raft splits its own large messages.
 */
function needsParts(message: Uint8Array): boolean {
  return message.length > PART_BYTES && (message[LENGTH_BYTES]! & HAS_NUMBER) !== 0;
}

interface QueuedMessage {
  /** Precedes a `message` that other connections also send, and that is therefore not copied. */
  readonly head: Uint8Array | undefined;
  readonly message: Uint8Array;
  readonly onWritten: (() => void) | undefined;
  /** The bytes before it, with those of the head, have been passed to the connection. */
  offset: number;
}

/** Passes messages to a connection in order, the large ones in parts. */
export class PartSender {
  readonly #connection: Connection;
  readonly #windowBytes: number;
  readonly #queue = new WaitQueue<QueuedMessage>();
  #queuedBytes = 0;

  /**
   * @param windowBytes Parts wait here while the connection has more unsent bytes. A socket would write them
   *   all in one operation, and report no progress before its end.
   */
  constructor(connection: Connection, windowBytes: number) {
    this.#connection = connection;
    this.#windowBytes = windowBytes;
  }

  /** Bytes that have not been passed to the connection yet. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Bytes that have been passed on, but stay in memory until the last part of their message has. */
  get passedBytes(): number {
    return this.#queue.first?.offset ?? 0;
  }

  /** See {@link Connection.send}. */
  send(message: Uint8Array, onWritten?: () => void): void {
    const isBulk = message.length > PART_BYTES ? needsParts(message) : fillsPart(message.length);
    if (this.#queuedBytes === 0 && !isBulk) return this.#connection.send(message, onWritten);
    this.#queue.add({ head: undefined, message, onWritten, offset: 0 });
    this.#queuedBytes += message.length;
    this.sendQueued();
  }

  /** Sends a numbered frame from its header and a payload that never changes. */
  sendShared(head: Uint8Array, payload: Uint8Array): void {
    if (!this.#connection.sendJoined) return this.send(concatBytes([head, payload]));
    this.#queue.add({ head, message: payload, onWritten: undefined, offset: 0 });
    this.#queuedBytes += head.length + payload.length;
    this.sendQueued();
  }

  sendQueued(windowBytes = this.#windowBytes): void {
    if (this.#queuedBytes === 0) return;
    // Otherwise each part would be a system call, and would wake the receiver.
    this.#connection.socket?.cork();
    for (let next = this.#queue.first; next; next = this.#queue.first) {
      if (this.#connection.bufferedBytes > windowBytes) break;
      if (next.head) {
        this.#sendSharedPart(next, next.head);
      } else if (needsParts(next.message)) {
        this.#sendPart(next);
      } else {
        this.#queue.shift();
        this.#queuedBytes -= next.message.length;
        this.#connection.send(next.message, next.onWritten);
      }
    }
    this.#connection.socket?.uncork();
  }

  #sendPart(queued: QueuedMessage): void {
    const { message, offset, onWritten } = queued;
    const { buffers } = this.#connection;
    const content = message.subarray(offset, offset + CONTENT_BYTES);
    const bytes = HEADER_BYTES + content.length;
    const writer = buffers?.take(bytes) ?? new ByteWriter(bytes);
    writePartHeader(writer, content.length, message.length, offset).raw(content);
    queued.offset += content.length;
    this.#queuedBytes -= content.length;
    this.#connection.send(writer.finish(), buffers?.prepareReturn(writer));
    if (queued.offset < message.length) return;
    this.#queue.shift();
    onWritten?.();
  }

  #sendSharedPart(queued: QueuedMessage, head: Uint8Array): void {
    const { message, offset } = queued;
    const totalBytes = head.length + message.length;
    const isWhole = totalBytes <= PART_BYTES;
    const end = isWhole ? totalBytes : Math.min(offset + CONTENT_BYTES, totalBytes);
    const writer = new ByteWriter(HEADER_BYTES + head.length);
    if (!isWhole) writePartHeader(writer, end - offset, totalBytes, offset);
    if (offset === 0) writer.raw(head);
    queued.offset = end;
    this.#queuedBytes -= end - offset;
    if (end === totalBytes) this.#queue.shift();
    const body = message.subarray(Math.max(0, offset - head.length), end - head.length);
    this.#connection.sendJoined!(writer.finish(), body);
  }
}

function writePartHeader(
  writer: ByteWriter,
  contentBytes: number,
  totalBytes: number,
  offset: number,
): ByteWriter {
  return writer
    .u32(HEADER_BYTES - LENGTH_BYTES + contentBytes)
    .u8(PART_KIND)
    .u32(totalBytes)
    .u32(offset);
}

/** Joins the parts that arrive on one connection. Takes memory only for bytes that have arrived. */
export class PartJoiner {
  readonly #contents: Uint8Array[] = [];
  #totalBytes = 0;
  #startedMs = 0;
  #pongMs = -Infinity;

  /** The bytes of the incomplete message. */
  get heldBytes(): number {
    return this.#contents.length * CONTENT_BYTES;
  }

  /**
   * Returns the whole message after its last part. Throws MalformedBytes, also if a part was lost.
   *
   * @param nowMs The monotonic time, for {@link getTransferMs}.
   */
  add(part: Uint8Array, maxMessageBytes: number, nowMs = 0): Uint8Array | undefined {
    const reader = new ByteReader(part);
    const length = reader.u32();
    reader.u8();
    const totalBytes = reader.u32();
    const offset = reader.u32();
    if (totalBytes > maxMessageBytes)
      throw new MalformedBytes(`a message of ${totalBytes} bytes exceeds the limit of ${maxMessageBytes}`);
    if (offset === 0) {
      this.#totalBytes = totalBytes;
      this.#startedMs = nowMs;
    }
    const expected = this.#contents.length * CONTENT_BYTES;
    if (offset !== expected || totalBytes !== this.#totalBytes)
      throw new MalformedBytes(`expected the part at ${expected}; check for a proxy that loses messages`);
    // Tiny parts would each keep a buffer of the socket alive.
    const bytes = Math.min(CONTENT_BYTES, totalBytes - offset);
    if (reader.remaining !== bytes || length !== part.length - LENGTH_BYTES)
      throw new MalformedBytes(`the part at ${offset} of ${totalBytes} must have ${bytes} bytes`);
    this.#contents.push(reader.raw(bytes));
    if (offset + bytes < totalBytes) return undefined;
    const whole = concatBytes(this.#contents.splice(0));
    if (nowMs > this.#startedMs) transferTimes.set(whole.buffer, nowMs - this.#startedMs);
    return whole;
  }

  /** Drops the incomplete message. */
  clear(): void {
    this.#contents.length = 0;
  }

  /** Whether the sender needs a sign of life now. If so, the caller must send it. */
  isPongDue(nowMs: number): boolean {
    if (nowMs - this.#pongMs < PONG_INTERVAL_MS) return false;
    this.#pongMs = nowMs;
    return true;
  }
}
