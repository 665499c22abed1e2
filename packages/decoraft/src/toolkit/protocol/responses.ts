import { ByteReader, ByteWriter, type ErrorCode, isErrorCode, NO_BYTES } from '../base/index.js';
import { readSlots, type SlotRange, writeSlots } from './splits.js';
import { type SessionId } from './ids.js';

/** The first byte of an outcome with a stack. A value begins with 0, and any other error with 1. */
const ERROR_WITH_STACK = 2;
/** The first byte of a value with `rangeSlots`. */
const VALUE_WITH_SLOTS = 3;
const SLOTS_BYTES = 16;

/** Result of a proposal or query. Deterministic for proposals: errors are part of the result. */
export type Outcome =
  | {
      readonly kind: 'value';
      readonly value: Uint8Array;
      /**
       * Set if a command has used `sendEach` on key ranges in other parts of a split group. Covers the slots
       * of all entities in these ranges. The client holds the value until those parts have received the
       * messages: see `client/range-wait.ts`.
       */
      readonly rangeSlots?: SlotRange;
    }
  | {
      readonly kind: 'error';
      readonly code: ErrorCode;
      readonly message: string;
      readonly data: Uint8Array;
      /** In development, the stack of a bug in the user's code. Only for the caller: it is not replicated. */
      readonly stack?: string;
    };

/** Reply to one command, query or other proposal. */
export interface Reply {
  /** The entry's index, or {@link NOT_LOGGED} if the leader refused it. For a query, the last applied index. */
  readonly index: number;
  readonly term: number;
  readonly outcome: Outcome;
}

/** The value of `Reply.index` for a call that the leader refused. */
export const NOT_LOGGED = 0;

/** Response to a proposal or to a batch of queries. */
export interface BatchResponse {
  /** Identifies the cluster: log indexes are only comparable within one cluster. */
  readonly cluster: number;
  /** Where to send the next proposal, if the server knows the leader. */
  readonly leaderAddress: string | undefined;
  /** One reply per call, in order. Large results may cut the list short; the client repeats the other calls. */
  readonly replies: readonly Reply[];
}

/** Upper bound of the bytes that a response adds to a single result. */
const MAX_RESPONSE_HEAD_BYTES = 1_024;
const REPLY_HEAD_BYTES = 21;
const MAX_TRUNCATED_MESSAGE_CHARACTERS = 4_096;

/** Encodes as many replies as fit into `maxBytes`, and at least one. */
export function encodeResponse(
  { cluster, leaderAddress = '', replies }: BatchResponse,
  request: 'command' | 'query',
  maxBytes: number,
): Uint8Array {
  const maxResultBytes = maxBytes - MAX_RESPONSE_HEAD_BYTES;
  const fitting: Reply[] = [];
  let bytes = 0;
  for (const whole of replies) {
    const reply = limitReply(whole, request, maxResultBytes);
    const replyBytes = REPLY_HEAD_BYTES + countOutcomeBytes(reply.outcome);
    if (bytes > 0 && bytes + replyBytes > maxResultBytes) break;
    fitting.push(reply);
    bytes += replyBytes;
  }
  const writer = new ByteWriter(8 + leaderAddress.length + bytes).u32(cluster).text(leaderAddress);
  for (const { index, outcome, term } of fitting) {
    writer.u53(index).u53(term);
    if (outcome.kind === 'value') {
      const { rangeSlots, value } = outcome;
      writer.u8(rangeSlots ? VALUE_WITH_SLOTS : 0).bytes(value);
      if (rangeSlots) writeSlots(writer, rangeSlots);
    } else {
      // Include the stack only if it fits into the bytes that the replies have left free.
      const { code, data, message, stack } = outcome;
      if (stack !== undefined) bytes += 4 + 3 * stack.length;
      const hasStack = stack !== undefined && bytes <= maxResultBytes;
      writer
        .u8(hasStack ? ERROR_WITH_STACK : 1)
        .text(code)
        .text(message)
        .bytes(data);
      if (hasStack) writer.text(stack.toWellFormed());
    }
  }
  return writer.finish();
}

/** Returns the encoded size of a result, or an upper bound of that of an error. */
export function countOutcomeBytes(outcome: Outcome): number {
  if (outcome.kind === 'value') return outcome.value.length + (outcome.rangeSlots ? SLOTS_BYTES : 0);
  return 8 + outcome.code.length + 3 * outcome.message.length + outcome.data.length;
}

/** Above `maxBytes`, a value becomes `ResultTooLarge`, and an error loses its data and the end of its message. */
function limitReply(reply: Reply, request: 'command' | 'query', maxBytes: number): Reply {
  const { outcome } = reply;
  const bytes = countOutcomeBytes(outcome);
  if (bytes <= maxBytes) return reply;
  if (outcome.kind === 'error') {
    const truncated = outcome.message.slice(0, MAX_TRUNCATED_MESSAGE_CHARACTERS).toWellFormed();
    return { ...reply, outcome: { ...outcome, message: truncated, data: NO_BYTES } };
  }
  const message =
    (request === 'command' ? 'the command was executed, but its' : 'the') +
    ` result has ${bytes} bytes, but the caller accepts ${maxBytes}; return less, for example in pages, ` +
    'or raise limits.maxMessageBytes on all nodes and clients';
  return { ...reply, outcome: { kind: 'error', code: 'ResultTooLarge', message, data: NO_BYTES } };
}

export function decodeResponse(bytes: Uint8Array): BatchResponse {
  const reader = new ByteReader(bytes);
  const cluster = reader.u32();
  const leaderAddress = reader.repeatedText() || undefined;
  const replies: Reply[] = [];
  do replies.push({ index: reader.u53(), term: reader.u53(), outcome: readOutcome(reader) });
  while (reader.remaining > 0);
  return { cluster, leaderAddress, replies };
}

function readOutcome(reader: ByteReader): Outcome {
  const tag = reader.u8();
  if (tag === 0) return { kind: 'value', value: reader.bytes() };
  if (tag === VALUE_WITH_SLOTS)
    return { kind: 'value', value: reader.bytes(), rangeSlots: readSlots(reader) };
  const code = reader.text();
  return {
    kind: 'error',
    code: isErrorCode(code) ? code : 'Internal',
    message: reader.text(),
    data: reader.bytes(),
    ...(tag === ERROR_WITH_STACK && { stack: reader.text() }),
  };
}

/** Returns the session of a successful request to open one. The reply only names an ID that differs from its index. */
export function getOpenedSession(
  { index, outcome }: Pick<Reply, 'index' | 'outcome'>,
  decode: (bytes: Uint8Array) => unknown,
): SessionId {
  const isNamed = outcome.kind === 'value' && outcome.value.length > 0;
  return (isNamed ? decode(outcome.value) : index) as SessionId;
}
