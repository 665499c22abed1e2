import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  type ErrorCode,
  hash32,
  isErrorCode,
  MalformedBytes,
  MAX_INT32,
  NO_BYTES,
  type PendingWait,
  unreachable,
} from '../base/index.js';
import type { Dispute, Divergence } from './digests.js';
import type { SessionId, SubscriptionId } from './ids.js';
import {
  type Call,
  countCallBytes,
  type EventPosition,
  readCallCount,
  readCalls,
  readPositions,
  type SubscriptionPosition,
  writeCalls,
  writePositions,
} from './log-entries.js';
import type { Problem } from './problems.js';
import { readMany } from './read-many.js';
import { readSlots, type SlotRange, writeSlots } from './splits.js';

/** The first byte of an outcome with a stack. A value begins with 0, and any other error with 1. */
const ERROR_WITH_STACK = 2;
/** The first byte of a value with `rangeSlots`. */
const VALUE_WITH_SLOTS = 3;
const SLOTS_BYTES = 16;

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

/** Returns the stronger one of two levels. */
export function getStrongerConsistency(one: Consistency, other: Consistency): Consistency {
  return CONSISTENCIES.indexOf(one) >= CONSISTENCIES.indexOf(other) ? one : other;
}

/** Methods of a group's RPC service. Their names are hashed to method IDs: never rename them. */
export const GROUP_METHOD = {
  /** One-way, between servers: a Raft message. */
  step: 'step',
  /** Client stream, between servers: a Raft message in parts, if it is too large for one RPC message. */
  stepInParts: 'step-in-parts',
  /** Unary: a proposal. Followers forward it to the leader. */
  propose: 'propose',
  /** Unary, between servers: a forwarded proposal, which must not be forwarded again. */
  forward: 'forward',
  /** Unary, between servers: reports the faults of a call, and requests the promise not to finish it. */
  promise: 'promise',
  /** Unary, between nodes: returns the node's `FaultList`. */
  listFaults: 'list-faults',
  /** Like `offerSnapshot`, for a member that has diverged. The snapshot is later than that member's state. */
  offerState: 'offer-state',
  /** Unary: a batch of queries with one consistency level. */
  query: 'query',
  /** Server stream, from any node: the results of live queries. See `live-queries.ts`. */
  live: 'live',
  /**
   * Unary: changes the queries of a {@link live} stream on the same connection. Returns the errors of refused
   * ones.
   */
  watch: 'watch',
  /** Unary, between servers: returns the number of `live` streams. See `ViewerBalance`. */
  viewers: 'viewers',
  /**
   * Unary, to the leader: keeps a session alive, and acknowledges events up to these positions. Responds with
   * the session's timeout. See {@link CONFIRM_SESSION}.
   */
  keepAlive: 'keep-alive',
  /** Server stream, from the leader: the events of a session after these positions. */
  events: 'events',
  /** {@link keepAlive} from a client that cannot reach the leader. Forwarded once. */
  relayKeepAlive: 'relay-keep-alive',
  /** {@link events} from a client that cannot reach the leader. Forwarded once. */
  relayEvents: 'relay-events',
  /** Unary: leader, members and progress of the server. */
  info: 'info',
  /** Unary, for administrators and nodes: the info with the problems of the replica. See `ReplicaReport`. */
  report: 'report',
  /** Unary: the children of a group, see `SplitInfo`. Takes a {@link Freshness}. */
  children: 'children',
  /** Unary, to the leader: adds a server. Returns the new members. */
  join: 'join',
  /** Unary, between nodes: throws `SchemaMismatch` unless the build can run these `MachineDefinition`s. */
  checkMachines: 'check-machines',
  /** Unary, between nodes: returns the definitions that a member runs. */
  activeMachines: 'active-machines',
  /**
   * Unary, to the leader: the machines that a joining server must be able to run, as an `agree-machines`
   * proposal.
   */
  joinCheck: 'join-check',
  /** Unary, between servers: exchanges the identities of both, also while they start. */
  identify: 'identify',
  /** Unary: the disk ID of a member; 0 if unknown. */
  memberDisk: 'member-disk',
  /** Unary, to the leader: the hashes of a server's state. */
  stateHashes: 'state-hashes',
  /** From a member to the leader: starts a comparison of states, and returns its index. */
  compareStates: 'compare-states',
  /** Unary, between servers: versions of the machines that this server supports. */
  machines: 'machines',
  /** Unary, between servers: the `agree-machines` proposal with which this server would found the group. */
  firstMachines: 'first-machines',
  /** Unary, between servers: whether a server still belongs to the group. */
  memberStatus: 'member-status',
  /** One-way, between servers: the receiver may have been removed, and should call {@link memberStatus}. */
  checkMembership: 'check-membership',
  /** Unary, to the leader: the sender has no space for more data. Repeated for as long as that is true. */
  noSpace: 'no-space',
  /** Unary, from the leader: offers a snapshot. Returns when the follower has downloaded it. */
  installSnapshot: 'install-snapshot',
  /** Unary, between servers: returns the offer of a snapshot, to a member whose own is damaged. */
  offerSnapshot: 'offer-snapshot',
  /** Stream, between servers: the bytes of an offered snapshot, from an offset on. */
  readSnapshot: 'read-snapshot',
} as const;

/** Result of a proposal or query. Deterministic for proposals: errors are part of the result. */
export type Outcome =
  | {
      readonly kind: 'value';
      readonly value: Uint8Array;
      /**
       * Set if a command has sent ranges to other parts of a split group. Includes the slots of all their entities. The
       * client must not return the value until the ranges have arrived: see `client/range-wait.ts`.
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
  /**
   * Log index of the entry; {@link NOT_LOGGED} if the leader refused the call. For a query, the last applied
   * index.
   */
  readonly index: number;
  readonly term: number;
  readonly outcome: Outcome;
}

/** The index in the reply to a call that the leader refused. */
export const NOT_LOGGED = 0;

/** Response to a proposal or to a batch of queries. */
export interface BatchResponse {
  /** Identifies the cluster: log indexes are only comparable within one cluster. */
  readonly cluster: number;
  /** Where to send the next proposal, if the server knows the leader. */
  readonly leaderAddress: string | undefined;
  /**
   * One reply per call, in order. If the results are large, only the first ones: the client repeats the other
   * calls.
   */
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
      // A stack only takes the room that the replies have left.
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

/**
 * Replaces a result above `maxBytes` by `ResultTooLarge`. Truncates the message of such an error and drops
 * its data.
 */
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
  const leaderAddress = reader.text() || undefined;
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

/** The state that a read needs. */
export interface Freshness {
  readonly consistency: Consistency;
  /** The cluster that the client has seen, as in {@link BatchResponse.cluster}; 0 if none. */
  readonly cluster: number;
  /** The highest index that the client has seen. Results must not be older, except for `local`. */
  readonly minIndex: number;
}

/** A batch of queries that need the same freshness. */
export interface QueryRequest extends Freshness {
  readonly calls: readonly Call[];
  /** Whether an earlier attempt has failed. One of the queries may have ended the process of another node. */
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
  return { calls: readCalls(reader), ...readFreshness(reader), ...(reader.u8() === 1 && { isRetry: true }) };
}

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

/**
 * A key in the metadata of `keepAlive`: the leader responds only after a majority has confirmed that it still
 * leads.
 */
export const CONFIRM_SESSION = 'decoraft-confirm-session';

/**
 * A key in the metadata of each request that names a session: the {@link BatchResponse.cluster} that has opened
 * it. The ID of a session is a log index, so another cluster may have given the same ID to another client.
 */
export const SESSION_CLUSTER = 'decoraft-cluster';

/** A key in the metadata of an operator's call: the name of the group, `main` by default. */
export const GROUP_METADATA = 'decoraft-group';

/** Returns the options with which the client of an operator's service calls a group, or one part of it. */
export function inGroup(group: string): { readonly metadata: Readonly<Record<string, string>> } {
  return { metadata: { [GROUP_METADATA]: group } };
}

/** The service with the operators' methods that every group has. */
export const ADMIN_SERVICE = 'decoraft.admin';

/** Only a plain server has this service. Its method `report` returns a {@link PlainServerReport}. */
export const PLAIN_SERVER_SERVICE = 'decoraft.server';

export interface PlainServerReport {
  /** The names of the user's services. */
  readonly services: readonly string[];
  readonly problems: readonly Problem[];
}

/** Reply to `keepAlive`, in milliseconds. */
export function encodeSessionTimeout(timeoutMs: number): Uint8Array {
  return new ByteWriter(4).u32(Math.min(Math.floor(timeoutMs), MAX_INT32)).finish();
}

export function decodeSessionTimeout(bytes: Uint8Array): number {
  return new ByteReader(bytes).u32();
}

/** Reply to `info`, from the point of view of the server. */
export interface GroupInfo {
  /** See {@link BatchResponse.cluster}. */
  readonly cluster: number;
  readonly id: string;
  readonly role: string;
  readonly term: number;
  readonly leader: string | undefined;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  readonly members: readonly GroupMember[];
  readonly sessions: { readonly open: number; readonly principals: number; readonly limit: number };
  /** Activated versions and releases of the group's machines. */
  readonly machines: readonly {
    readonly name: string;
    readonly version: number;
    readonly release: number;
  }[];
  readonly applications: readonly ApplicationRelease[];
  /** The machines that an operator has removed, and whether the group is still deleting their rows. */
  readonly removedMachines: readonly { readonly name: string; readonly hasRows: boolean }[];
  /** Whether a snapshot covers the last switch or removal, so that a restart needs only the active code. */
  readonly isSwitchSaved: boolean;
  /** Set if the last snapshot of this node has failed, so that its log grows. The node has logged the reason. */
  readonly hasFailingSnapshots?: boolean;
  readonly areUpgradesHeld: boolean;
  /** The number of messages and timers whose command has thrown. */
  readonly deadLetters?: number;
  /** The call that has had a fault, while the group waits for a decision on it. */
  readonly undecided?: { readonly index: number; readonly step: number };
  /** Whether a new version of a machine waits for members or for the end of a hold. */
  readonly hasPendingUpgrades: boolean;
  /** Set if a class or a late log time keeps the group from being split: the reason and the remedy. */
  readonly splitObstacle?: string | undefined;
  /** The distance of `CommandContext.index` from the index of its entry. */
  readonly indexOffset: number;
  /** Set until the group has activated its first machines, which decides its {@link indexOffset}. */
  readonly isNew?: boolean;
  /** A hash of the server's build, for as long as the server would hold back due work for a switch to it. */
  readonly awaitedBuild?: string;
  /** Set while the server avoids leadership, because its disk is full or slow. */
  readonly isSick?: boolean;
  /** Set if the state of this server has differed from that of its group, since the start of its process. */
  readonly divergence?: Divergence;
  /** Set while the states of members differ without a majority. */
  readonly dispute?: Dispute;
  /** Operations that the server is waiting for. */
  readonly waiting?: readonly PendingWait[];
  /** Only from a leader with a continuous backup. */
  readonly backup?: BackupState;
  /** Set by a follower that has a continuous backup, which all members should have. */
  readonly expectsBackup?: true;
}

/** An index that a group builds before it switches to a release. */
export interface IndexBuild {
  /** As in `users.byEmail` or `rooms.messages.index('author')`. */
  readonly name: string;
  /** About how many entities the build has not reached. For a single machine, 1 until its last row. */
  readonly pending: number;
  /** Names the first 20 duplicates, and entities or rows for which the new code throws. Each prevents the switch. */
  readonly problems: readonly string[];
  /** Set if the index has further problems, which appear when the listed ones are corrected. */
  readonly hasMoreProblems?: true;
}

/** The release that a group runs of one project or package. */
export interface ApplicationRelease {
  readonly application: string;
  readonly release: number;
  /** The registered names of its machines in this group. */
  readonly machines: readonly string[];
  /** The newest release, while an operator has rolled it back. */
  readonly rolledBackFrom?: number | undefined;
  /** The machines that only a rolled-back release has. They refuse new commands. */
  readonly leftOver: readonly string[];
  /** Set while the switch to another release waits for its indexes. `decoraft rollback` cancels it. */
  readonly staged?:
    | {
        readonly release: number;
        /** Empty for callers that are not trusted. */
        readonly indexes: readonly IndexBuild[];
        /** In a split group: the children that are not ready yet, or the parent, which switches first. */
        readonly waitsFor: readonly string[];
      }
    | undefined;
  /** Set if the switch to the server's build has failed. Only trusted callers receive it. */
  readonly failure?:
    | { readonly release: number; readonly machine: string; readonly reason: string }
    | undefined;
}

/** The state of a group's continuous backup. */
export interface BackupState {
  /** The last uploaded entry; 0 if unknown. */
  readonly index: number;
  /** Everything that was applied this many milliseconds ago can be restored. */
  readonly ageMs: number;
  /** Set while uploads fail, the backup has a gap, its location has a fault, or it keeps data for too long. */
  readonly problem?: string;
}

/**
 * Role of a member: a `voter` votes, a `learner` only receives the log. During a joint configuration (§6),
 * `joining` and `leaving` voters only vote in the new or old half.
 */
export type MemberRole = 'voter' | 'learner' | 'joining' | 'leaving';

export interface GroupMember {
  readonly id: string;
  readonly address: string;
  readonly role: MemberRole;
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

/**
 * Joins events that arrive in parts. Create one per stream: a resumed stream repeats an event from its
 * beginning.
 */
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

const TOKEN_FORMAT = 1;

/** The state that a client has seen. Another client that uses the token sees at least the same. */
export interface ReadToken {
  /** As in {@link BatchResponse.cluster}; 0 if the client has seen nothing. */
  readonly cluster: number;
  /** ID of the group's RPC service. */
  readonly service: number;
  /** The highest log index that the client has seen. */
  readonly index: number;
}

/**
 * Encodes a token as lower-case hexadecimal text, safe in URLs, headers and cookies. Neither secret nor
 * signed.
 */
export function encodeToken({ cluster, index, service }: ReadToken): string {
  const body = new ByteWriter(24).u8(TOKEN_FORMAT).u32(cluster).u32(service).u53(index).finish();
  return new ByteWriter(24).raw(body).u32(hash32(body)).finish().toHex();
}

/** @throws DecoraftError `InvalidArgument` for malformed text, and for tokens of a later format. */
export function decodeToken(text: string): ReadToken {
  const bytes = parseBytes(text);
  try {
    const reader = new ByteReader(bytes);
    const format = reader.u8();
    if (format !== TOKEN_FORMAT)
      throw createTokenError(`has format ${format}, but this version supports ${TOKEN_FORMAT}`);
    const token = { cluster: reader.u32(), service: reader.u32(), index: reader.u53() };
    const sum = hash32(bytes.subarray(0, reader.offset));
    if (reader.u32() !== sum) throw createTokenError('has a wrong checksum');
    reader.end();
    return token;
  } catch (cause) {
    if (cause instanceof MalformedBytes) throw createTokenError('has the wrong length', cause);
    throw cause;
  }
}

function parseBytes(text: unknown): Uint8Array {
  if (typeof text !== 'string' || !/^(?:[0-9a-f]{2}){1,64}$/.test(text)) {
    throw createTokenError('must be hexadecimal text');
  }
  return Uint8Array.fromHex(text);
}

function createTokenError(what: string, cause?: unknown): DecoraftError {
  return new DecoraftError('InvalidArgument', `the read token ${what}`, { cause });
}
