import {
  decodeGroupMessages,
  decodeMessage,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
} from '../toolkit/host/index.js';
import { DEFAULT_GROUP, GROUP_METHOD, groupServiceName } from '../toolkit/protocol/index.js';
import type { Message } from '../toolkit/raft/index.js';
import { methodId, readFrames, serviceId } from '../toolkit/rpc/index.js';

/** One event of a run. */
export interface TraceEvent {
  readonly timeMs: number;
  readonly process: string;
  readonly kind: string;
  readonly detail: Uint8Array | string | undefined;
}

/** Number of events kept in full. */
const MAX_KEPT_EVENTS = 512;

/**
 * Hashes all events, and keeps the latest ones in full. The hash covers the time, process, kind and bytes of
 * every event, in order. Two runs are identical exactly if their hashes are equal.
 */
export class Trace {
  readonly #ring: TraceEvent[] = [];
  #count = 0;
  #low = 0x811c9dc5;
  #high = 0x9e3779b9;
  /** Called with every event, if set. */
  observe: ((event: TraceEvent) => void) | undefined;

  get count(): number {
    return this.#count;
  }

  /** 16 hexadecimal digits over all events so far. */
  get hash(): string {
    return [this.#high, this.#low].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
  }

  record(event: TraceEvent): void {
    this.#ring[this.#count % MAX_KEPT_EVENTS] = event;
    this.#count += 1;
    this.observe?.(event);
    this.#mix(Math.round(event.timeMs * 1_000));
    this.#mixText(event.process);
    this.#mixText(event.kind);
    const { detail } = event;
    if (typeof detail === 'string') this.#mixText(detail);
    else if (detail) for (let at = 0; at < detail.length; at++) this.#mix(detail[at] ?? 0);
  }

  /** Returns the latest events, oldest first. */
  last(count: number): readonly TraceEvent[] {
    const size = Math.min(count, MAX_KEPT_EVENTS, this.#count);
    const events: TraceEvent[] = [];
    for (let at = this.#count - size; at < this.#count; at++) {
      const event = this.#ring[at % MAX_KEPT_EVENTS];
      if (event) events.push(event);
    }
    return events;
  }

  #mixText(text: string): void {
    this.#mix(text.length);
    for (let at = 0; at < text.length; at++) this.#mix(text.charCodeAt(at));
  }

  /**
   * Two 32-bit lanes with different multipliers, each mixed into the other: a 64-bit hash without bigints.
   */
  #mix(value: number): void {
    this.#low = Math.imul(this.#low ^ value, 0x01000193) ^ (this.#high >>> 15);
    this.#high = Math.imul(this.#high ^ value, 0x85ebca6b) ^ (this.#low >>> 13);
  }
}

/** Describes Raft messages in detail, and other frames by their kind. */
function describeMessage(bytes: Uint8Array): string {
  const parts: string[] = [];
  try {
    readRaftMessages(bytes, (message) => parts.push(describeRaft(message)));
    readFrames(bytes, ({ kind }) => {
      if (kind !== 'send') parts.push(kind);
      return true;
    });
  } catch {
    parts.push('unreadable');
  }
  return `${parts.join(', ')} (${bytes.length} bytes)`;
}

function describeRaft(message: Message): string {
  const { from, kind, term, to } = message;
  return `${kind} ${from}→${to} term ${term}${describeDetails(message)}`;
}

function describeDetails(message: Message): string {
  switch (message.kind) {
    case 'append-request':
      return ` ${message.entries.length} entries after ${message.previousIndex}, commit ${message.commit}`;
    case 'append-response':
      return message.rejected ? ' rejected' : ` matches ${message.matchIndex}`;
    case 'vote-response':
    case 'pre-vote-response':
      return message.granted ? ' granted' : ' refused';
    default:
      return '';
  }
}

/** Formats an event as one line: time, process, kind and details. */
export function describeEvent({ detail, kind, process, timeMs }: TraceEvent): string {
  const parts = [timeMs.toFixed(3).padStart(12), process.padEnd(9), kind];
  if (typeof detail === 'string') parts.push(detail);
  else if (detail) parts.push(describeMessage(detail));
  return parts.join(' ');
}

const SERVICE = serviceId(groupServiceName(DEFAULT_GROUP));
const STEP = methodId(GROUP_METHOD.step);
const PEER_SERVICE = serviceId(PEER_SERVICE_NAME);
const PEER_MESSAGES = methodId(PEER_SERVICE_METHOD.messages);

/** Passes all Raft messages in an RPC message to `onMessage`. Ignores other frames. */
export function readRaftMessages(
  bytes: Uint8Array,
  onMessage: (message: Message) => void,
  ofService = SERVICE,
): void {
  readFrames(bytes, (frame) => {
    if (frame.kind === 'send' && frame.service === ofService && frame.method === STEP) {
      onMessage(decodeMessage(frame.payload).message);
    }
    if (frame.kind === 'send' && frame.service === PEER_SERVICE && frame.method === PEER_MESSAGES) {
      for (const { payload, service } of decodeGroupMessages(frame.payload)) {
        if (service === ofService) onMessage(decodeMessage(payload).message);
      }
    }
    return true;
  });
}
