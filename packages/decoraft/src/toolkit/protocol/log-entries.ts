import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  hasAttribution,
  type LoggedPrincipal,
  NO_BYTES,
  type Random,
  unreachable,
  withAttribution,
  unknownFormat,
} from '../base/index.js';
import { canonicalDecode, canonicalEncode } from './canonical-encoding.js';
import { FIRST_RUN_BYTES, type FirstRun, readFirstRun, type StateRead, writeFirstRun } from './digests.js';
import type { VerdictProposal } from './faults.js';
import type { GroupLimits, MachineDefinition } from './group-settings.js';
import type { MachineId, OperationId, SessionId, SubscriptionId } from './ids.js';
import type { MachineRemovalProposal } from './machine-removal.js';
import type { ResolveMessagesProposal } from './messages.js';
import { MAX_BATCH_CALLS } from './message-limits.js';
import { readMany } from './read-many.js';

/**
 * A request that is replicated through the log. Each session numbers its requests by `sequence`, from 1
 * without gaps. The client has received all replies up to `acknowledged`, so replicas can delete them (thesis
 * §6.3).
 */
export type Proposal =
  | ClientProposal
  | ExpireSessionsProposal
  | SealSessionProposal
  | AcknowledgeEventsProposal
  | StateCheckProposal
  | StateHashesProposal
  | RejectStatesProposal
  | SetGroupLimitsProposal
  | AdvanceTimeProposal
  | UserTurnsProposal
  | MachineRemovalProposal
  | UpgradeMachinesProposal
  | HoldUpgradesProposal
  | ResolveMessagesProposal
  | VerdictProposal
  | FeatureProposal;

/** Proposed by the leader for a feature, which declares the further fields. They must be plain data. */
export interface FeatureProposal {
  /** The name of the feature, a dot, and the name of the entry. */
  readonly kind: `${string}.${string}`;
}

/** The proposals that clients send. Nodes make the others. */
export type ClientProposal =
  | CommandProposal
  | OpenSessionProposal
  | CloseSessionProposal
  | SubscribeProposal
  | UnsubscribeProposal
  | WithdrawProposal;

/** Identifies a request by its session and number. */
export interface RequestId {
  readonly session: SessionId;
  readonly sequence: number;
  readonly acknowledged: number;
}

/** A call of a command or query, or a subscription to an event. */
export interface Call {
  readonly machine: MachineId;
  readonly operation: OperationId;
  /** Positional arguments as encoded by the client. */
  readonly args: Uint8Array;
}

/** A batch of commands of one session. Each is a transaction of its own and has its own reply. */
export interface CommandProposal {
  readonly kind: 'command';
  /** Identifies the first command. The others have the following sequence numbers. */
  readonly origin: RequestId;
  /** From 1 to {@link MAX_BATCH_CALLS} commands. */
  readonly calls: readonly Call[];
}

export interface OpenSessionProposal {
  readonly kind: 'open-session';
  /** The session expires after this time without a sign of life from its client. */
  readonly timeoutMs: number;
  /** See `ConnectOptions.reservedSession`. */
  readonly isReserved?: boolean;
  /** Requests a brief session, which excludes {@link isReserved}. If there is one, the reply has its ID as its value. */
  readonly isBrief?: boolean;
  /** The reply to a repeated ticket has the ID of the ticket's session as its value. */
  readonly ticket?: SessionTicket | undefined;
  /** Needs a ticket. The leader logs these commands as the next entry, and adds their replies to its response. */
  readonly first?: FirstCommands | undefined;
}

/** Identifies a request to open a session, across its attempts. */
export interface SessionTicket {
  /** By the wall clock of a node: that of a client may be far off. */
  readonly issuedAtMs: number;
  readonly nonce: number;
}

/** The commands of a new session, from sequence number 1. */
interface FirstCommands {
  /** The cluster that the client has seen; 0 if none. No other cluster runs the commands. */
  readonly cluster: number;
  readonly calls: readonly Call[];
}

/** The most commands that travel with the opening of a session. Admission counts them as one. */
export const MAX_FIRST_CALLS = 16;

interface CloseSessionProposal {
  readonly kind: 'close-session';
  readonly session: SessionId;
}

/** Proposed by the leader when it has received nothing from sessions for their whole timeout. */
interface ExpireSessionsProposal {
  readonly kind: 'expire-sessions';
  readonly sessions: readonly SessionId[];
}

/** Proposed by the leader before a request that needs a lease: see `brief-sessions.ts`. */
interface SealSessionProposal {
  readonly kind: 'seal-session';
  readonly session: SessionId;
}

export interface SubscribeProposal extends Call {
  readonly kind: 'subscribe';
  readonly origin: RequestId;
}

export interface UnsubscribeProposal {
  readonly kind: 'unsubscribe';
  readonly origin: RequestId;
  readonly subscription: SubscriptionId;
}

/**
 * Takes the place of a request whose outcome is unknown to its client. If that request has run, the reply is its
 * reply. Otherwise the reply is the error `Cancelled`, and the request can no longer run.
 */
interface WithdrawProposal {
  readonly kind: 'withdraw';
  readonly origin: RequestId;
}

/** Proposed by the leader: events that clients have seen since the last such entry. */
export interface AcknowledgeEventsProposal {
  readonly kind: 'events-seen';
  readonly places: readonly AcknowledgedPosition[];
}

/** Groups subscriptions by position, because many clients have seen the same events. */
export interface AcknowledgedPosition {
  readonly position: EventPosition;
  /** The clients of these subscriptions have seen all events up to the position. */
  readonly subscriptions: readonly SubscriptionId[];
}

/** Proposed by the leader: makes all replicas compare their states at this entry. */
export interface StateCheckProposal {
  readonly kind: 'state-check';
  /** IDs of the servers that should report. */
  readonly nodes: readonly string[];
  /** The servers among {@link nodes} that do not count towards a majority. */
  readonly learners: readonly string[];
  /** Set to compare only one earlier read of the leader, in place of the whole states. */
  readonly read?: StateRead | undefined;
  /** Set if a server is about to copy the state of another one. The recipient is not among {@link nodes}. */
  readonly copy?: { readonly source: string; readonly recipient: string } | undefined;
}

/** Proposed by each server: its reply to a {@link StateCheckProposal}. */
export interface StateHashesProposal {
  readonly kind: 'state-hashes';
  /** ID of the server. */
  readonly node: string;
  /** Index of the state check. */
  readonly index: number;
  /** The server's digest of the calls up to that index. */
  readonly digest: number;
  readonly hashes: readonly MachineHash[];
}

/** Proposed by the leader for an operator: decides a state check that has no majority. */
export interface RejectStatesProposal {
  readonly kind: 'reject-states';
  /** Index of the state check. */
  readonly index: number;
  /** IDs of the servers that must copy the state of another one. */
  readonly nodes: readonly string[];
}

export type ComparisonProposal = StateCheckProposal | StateHashesProposal | RejectStatesProposal;

/** Proposed by the leader: changes the limits of the group. */
export interface SetGroupLimitsProposal {
  readonly kind: 'configure';
  /** If true, ignored once the group has limits: startup options never override them. */
  readonly onlyFirst: boolean;
  /** Limits that are not named stay unchanged. */
  readonly limits: Partial<GroupLimits>;
}

/** Proposed by the leader when a timer is due and there is no other entry, or for an operator. Only its time has an effect. */
interface AdvanceTimeProposal {
  readonly kind: 'advance-time';
}

/** Proposed by the leader: the timers, messages and ended sessions of these users may continue. */
interface UserTurnsProposal {
  readonly kind: 'user-turns';
  readonly users: readonly string[];
}

/**
 * Proposed by the leader: from this entry on, all replicas check calls to these machines against these tables
 * and behave as these versions, even if their code is newer.
 */
export interface UpgradeMachinesProposal {
  readonly kind: 'agree-machines';
  /**
   * If true, ignored once the group has activated anything: the code of one server never overrides the
   * activated versions. A hold of upgrades does not delay it.
   */
  readonly onlyFirst: boolean;
  /** Machines that are not named stay unchanged. Versions never decrease. Each application switches as a whole. */
  readonly machines: readonly MachineDefinition[];
  /**
   * Set for a rollback and its undo, which a hold does not delay: the active release of each of {@link machines}, or 0.
   * If any differs by the time of the entry, that has no effect.
   */
  readonly replaces?: readonly number[];
}

/**
 * Proposed by the leader for an operator. While upgrades are held, replicas ignore
 * {@link UpgradeMachinesProposal}.
 */
interface HoldUpgradesProposal {
  readonly kind: 'hold-upgrades';
  readonly isHeld: boolean;
}

/** Hash of one machine's state. `MASTER_MACHINE` stands for all state outside of machines. */
export interface MachineHash {
  readonly machine: MachineId;
  /** Only compared for equality. */
  readonly hash: string;
}

/** Position of an event: the log index of the command, and the number of the event within the command. */
export interface EventPosition {
  readonly index: number;
  readonly ordinal: number;
}

/** The last event of a subscription that its client has seen. */
export interface SubscriptionPosition {
  readonly subscription: SubscriptionId;
  readonly position: EventPosition;
}

/** The position before the first event. */
export const BEFORE_ALL_EVENTS: EventPosition = { index: 0, ordinal: 0 };

/** Negative if `left` is before `right`, zero if they are equal, positive otherwise. */
export function compareEventPositions(left: EventPosition, right: EventPosition): number {
  return left.index - right.index || left.ordinal - right.ordinal;
}

/**
 * The first byte of each proposal that a client may make. Never renumber. A node stops at an entry that it cannot
 * decode, so a release that adds a kind or a field, also to the leader's proposals, must not log it before the group has
 * activated a new version of the semantics: see `state-machine/semantics/versions.ts`.
 */
const CLIENT_KIND = {
  command: 15,
  'open-session': 2,
  'close-session': 3,
  subscribe: 5,
  unsubscribe: 6,
  withdraw: 23,
} as const satisfies Record<ClientProposal['kind'], number>;

/** The first byte of all other proposals. Their kind follows as text, and then their fields in the canonical encoding. */
const LEADER_KIND = 100;

/** The kind of session that a client requests. */
const SESSION_KIND = { lease: 0, reserved: 1, brief: 2 } as const;

function toSessionKind({ isBrief, isReserved }: OpenSessionProposal): number {
  if (isBrief) return SESSION_KIND.brief;
  return isReserved ? SESSION_KIND.reserved : SESSION_KIND.lease;
}

function fromSessionKind(kind: number): Pick<OpenSessionProposal, 'isBrief' | 'isReserved'> {
  if (kind === SESSION_KIND.brief) return { isBrief: true };
  return kind === SESSION_KIND.reserved ? { isReserved: true } : {};
}

const isClientProposal = (proposal: Proposal): proposal is ClientProposal =>
  Object.hasOwn(CLIENT_KIND, proposal.kind);

/** Separate from {@link encodeProposal}, so that bundles of clients do not include the canonical encoding. */
export function encodeClientProposal(proposal: ClientProposal): Uint8Array {
  const writer = new ByteWriter(32 + countCallBytes(getCalls(proposal))).u8(CLIENT_KIND[proposal.kind]);
  switch (proposal.kind) {
    case 'command':
      writeCalls(writer, proposal.calls);
      writeOrigin(writer, proposal.origin);
      return writer.finish();
    case 'subscribe':
      writeOrigin(writer, proposal.origin);
      return writer.u32(proposal.machine).u32(proposal.operation).raw(proposal.args).finish();
    case 'open-session':
      writer.u32(proposal.timeoutMs).u8(toSessionKind(proposal));
      if (proposal.ticket) writer.u53(proposal.ticket.issuedAtMs).u53(proposal.ticket.nonce);
      if (proposal.first) writeCalls(writer.u32(proposal.first.cluster), proposal.first.calls);
      return writer.finish();
    case 'close-session':
      return writer.u53(proposal.session).finish();
    case 'withdraw':
      writeOrigin(writer, proposal.origin);
      return writer.finish();
    case 'unsubscribe':
      writeOrigin(writer, proposal.origin);
      return writer.u53(proposal.subscription).finish();
    default:
      return unreachable(proposal);
  }
}

export function encodeProposal(proposal: Proposal): Uint8Array {
  if (isClientProposal(proposal)) return encodeClientProposal(proposal);
  const { kind, ...fields } = proposal;
  return new ByteWriter(64).u8(LEADER_KIND).text(kind).raw(canonicalEncode(fields)).finish();
}

/**
 * Only for bytes from the log or from another node: the fields of a leader's proposal are not checked.
 *
 * @throws DecoraftError `InvalidArgument` for malformed bytes.
 */
export function decodeProposal(bytes: Uint8Array): Proposal {
  if (bytes[0] !== LEADER_KIND) return decodeClientProposal(bytes);
  const reader = new ByteReader(bytes.subarray(1));
  const kind = reader.text();
  return { ...(canonicalDecode(reader.rest()) as object), kind } as Proposal;
}

/** @throws DecoraftError `PermissionDenied` for a proposal that only the leader may make; `InvalidArgument`. */
export function decodeClientProposal(bytes: Uint8Array): ClientProposal {
  const reader = new ByteReader(bytes);
  const proposal = readClientProposal(reader);
  reader.end();
  return proposal;
}

function readClientProposal(reader: ByteReader): ClientProposal {
  const code = reader.u8();
  switch (code) {
    case CLIENT_KIND.command:
      return { kind: 'command', calls: readCalls(reader), origin: readOrigin(reader) };
    case CLIENT_KIND.subscribe:
      return {
        kind: 'subscribe',
        origin: readOrigin(reader),
        machine: reader.u32() as MachineId,
        operation: reader.u32() as OperationId,
        args: reader.rest(),
      };
    case CLIENT_KIND['open-session']:
      return {
        kind: 'open-session',
        timeoutMs: reader.u32(),
        ...fromSessionKind(reader.u8()),
        ...(reader.remaining > 0 && { ticket: { issuedAtMs: reader.u53(), nonce: reader.u53() } }),
        ...(reader.remaining > 0 && { first: { cluster: reader.u32(), calls: readCalls(reader) } }),
      };
    case CLIENT_KIND['close-session']:
      return { kind: 'close-session', session: reader.u53() as SessionId };
    case CLIENT_KIND.withdraw:
      return { kind: 'withdraw', origin: readOrigin(reader) };
    case CLIENT_KIND.unsubscribe:
      return {
        kind: 'unsubscribe',
        origin: readOrigin(reader),
        subscription: reader.u53() as SubscriptionId,
      };
    case LEADER_KIND:
      throw new DecoraftError(
        'PermissionDenied',
        `only the leader may propose ${reader.text().slice(0, 40)}`,
      );
    default:
      throw new DecoraftError('InvalidArgument', `unknown proposal kind ${code}`);
  }
}

/** Returns the calls of machines in a proposal. */
export function getCalls(proposal: Proposal): readonly Call[] {
  if (proposal.kind === 'command') return proposal.calls;
  return proposal.kind === 'subscribe' ? [proposal] : [];
}

/** Returns the number of commands in an encoded proposal, without decoding them; 1 for other kinds. */
export function countCommands(proposal: Uint8Array): number {
  const reader = new ByteReader(proposal);
  return reader.u8() === CLIENT_KIND.command ? readCallCount(reader) : 1;
}

const CALL_HEAD_BYTES = 12;

export function countCallBytes(calls: readonly Call[]): number {
  let bytes = 0;
  for (const { args } of calls) bytes += CALL_HEAD_BYTES + args.length;
  return bytes;
}

export function writeCalls(writer: ByteWriter, calls: readonly Call[]): void {
  writer.u16(calls.length);
  for (const { args, machine, operation } of calls) writer.u32(machine).u32(operation).bytes(args);
}

export function readCalls(reader: ByteReader): readonly Call[] {
  const calls: Call[] = [];
  for (let left = readCallCount(reader); left > 0; left--) {
    calls.push({
      machine: reader.u32() as MachineId,
      operation: reader.u32() as OperationId,
      args: reader.bytes(),
    });
  }
  return calls;
}

export function readCallCount(reader: ByteReader): number {
  const count = reader.u16();
  if (count >= 1 && count <= MAX_BATCH_CALLS) return count;
  throw new DecoraftError(
    'InvalidArgument',
    `a request must have 1 to ${MAX_BATCH_CALLS} calls, got ${count}`,
  );
}

/** Returns the existing session that a client's proposal uses, if any. */
export function getSession(proposal: Proposal): SessionId | undefined {
  if ('origin' in proposal) return proposal.origin.session;
  return proposal.kind === 'close-session' ? proposal.session : undefined;
}

function writeOrigin(writer: ByteWriter, origin: RequestId): void {
  writer.u53(origin.session).u53(origin.sequence).u53(origin.acknowledged);
}

function readOrigin(reader: ByteReader): RequestId {
  return { session: reader.u53() as SessionId, sequence: reader.u53(), acknowledged: reader.u53() };
}

export function writePositions(writer: ByteWriter, positions: readonly SubscriptionPosition[]): void {
  writer.u32(positions.length);
  for (const { subscription, position } of positions) {
    writer.u53(subscription).u53(position.index).u32(position.ordinal);
  }
}

export function readPositions(reader: ByteReader): readonly SubscriptionPosition[] {
  return readMany(reader, () => ({
    subscription: reader.u53() as SubscriptionId,
    position: { index: reader.u53(), ordinal: reader.u32() },
  }));
}

/**
 * An entry is this byte, the time, the leader's applied index, the seed, flags, perhaps the leader's digest at that
 * index, perhaps a principal, and the proposal.
 */
const ENTRY_FORMAT = 6;
/** The offset of the applied index, after the format and the time. */
const APPLIED_AT = 9;
const SEED_BYTES = 16;
const HEADER_BYTES = 17 + SEED_BYTES;
/** The approximate size in the log of an entry that has neither a principal nor a content. */
export const LEADER_ENTRY_BYTES = 76;
const HAS_PRINCIPAL = 1;
const DEFERS_WORK = 2;
const HAS_FIRST_RUN = 4;

/** A proposal in the log, with the time assigned by the leader. */
export interface TimestampedProposal {
  /** Milliseconds since 1970 on the leader's clock. */
  readonly time: number;
  /** The secret from which the commands at this entry derive their random numbers. */
  readonly seed: Uint8Array;
  /** The client that made the proposal, if the leader has authenticated it. */
  readonly principal?: LoggedPrincipal;
  /**
   * Set if no timer, message or `sessionEnded()` may run at this entry: the leader expects a switch of code, or a step
   * of log time.
   */
  readonly defersWork?: true;
  readonly proposal: Proposal;
}

/**
 * Adds format, time, seed and principal to a proposal. The client's bytes are logged unchanged.
 *
 * @param random The source of the seed. Only tests omit it.
 * @param applied See {@link readEntryApplied}.
 * @param firstRun See {@link readEntryFirstRun}.
 */
export function encodeTimestampedProposal(
  time: number,
  proposal: Uint8Array,
  principal?: LoggedPrincipal,
  random: Random = () => 0,
  applied = 0,
  defersWork = false,
  firstRun?: FirstRun,
): Uint8Array {
  const caller = principal ? writePrincipal(new ByteWriter(64), principal).finish() : NO_BYTES;
  const writer = new ByteWriter(
    HEADER_BYTES + 1 + (firstRun ? FIRST_RUN_BYTES : 0) + caller.length + proposal.length,
  );
  writer.u8(ENTRY_FORMAT).f64(time).u53(applied);
  for (let at = 0; at < SEED_BYTES; at += 4) writer.u32(Math.floor(random() * 2 ** 32));
  writer.u8(
    (principal ? HAS_PRINCIPAL : 0) | (defersWork ? DEFERS_WORK : 0) | (firstRun ? HAS_FIRST_RUN : 0),
  );
  if (firstRun) writeFirstRun(writer, firstRun);
  return writer.raw(caller).raw(proposal).finish();
}

/** @throws DecoraftError `Unimplemented` for an unknown format; `InvalidArgument` for a malformed proposal. */
export function decodeTimestampedProposal(data: Uint8Array): TimestampedProposal {
  const reader = new ByteReader(data);
  const format = reader.u8();
  if (format !== ENTRY_FORMAT) throw unknownFormat('the entry', 'log entry', format);
  const time = reader.f64();
  reader.u53();
  const seed = reader.raw(SEED_BYTES);
  const flags = reader.u8();
  if (flags & HAS_FIRST_RUN) readFirstRun(reader);
  const entry =
    flags & HAS_PRINCIPAL
      ? { time, seed, principal: readPrincipal(reader), proposal: decodeProposal(reader.rest()) }
      : { time, seed, proposal: decodeProposal(reader.rest()) };
  return flags & DEFERS_WORK ? { ...entry, defersWork: true } : entry;
}

/** Returns the time of an encoded {@link TimestampedProposal}, without decoding the rest. */
export function readEntryTime(data: Uint8Array): number {
  return new ByteReader(data).skip(1).f64();
}

/**
 * Returns the index that the leader had applied when it appended this entry. All verdicts on the calls up to that index
 * precede the entry. `undefined` for an unknown format.
 */
export function readEntryApplied(data: Uint8Array): number | undefined {
  if (data[0] !== ENTRY_FORMAT || data.length < HEADER_BYTES) return undefined;
  return new ByteReader(data).skip(APPLIED_AT).u53();
}

/** Returns the leader's digest at the index of {@link readEntryApplied}, if the entry has it. */
export function readEntryFirstRun(data: Uint8Array): FirstRun | undefined {
  if (data[0] !== ENTRY_FORMAT || (data[HEADER_BYTES]! & HAS_FIRST_RUN) === 0) return undefined;
  return readFirstRun(new ByteReader(data).skip(HEADER_BYTES + 1));
}

/** Returns the kind of an entry that the leader has proposed for itself, without a principal. Decodes nothing else. */
export function readLeaderKind(data: Uint8Array): Proposal['kind'] | undefined {
  const flags = data[HEADER_BYTES]!;
  if (data[0] !== ENTRY_FORMAT || flags & HAS_PRINCIPAL) return undefined;
  const start = HEADER_BYTES + 1 + (flags & HAS_FIRST_RUN ? FIRST_RUN_BYTES : 0);
  if (data[start] !== LEADER_KIND) return undefined;
  return new ByteReader(data.subarray(start + 1)).text() as Proposal['kind'];
}

/** Returns the proposal of an entry if it is a verdict. Decodes no other entry. */
export function readVerdict(data: Uint8Array): VerdictProposal | undefined {
  const isVerdict = readLeaderKind(data) === 'verdict';
  return isVerdict ? (decodeTimestampedProposal(data).proposal as VerdictProposal) : undefined;
}

/** Like {@link readVerdict}, for the entries that compare states. */
export function readComparison(data: Uint8Array): ComparisonProposal | undefined {
  const kind = readLeaderKind(data);
  const isComparison = kind === 'state-check' || kind === 'state-hashes' || kind === 'reject-states';
  return isComparison ? (decodeTimestampedProposal(data).proposal as ComparisonProposal) : undefined;
}

const HAS_QUOTAS = 1;
const HAS_ATTRIBUTION = 2;
const HAS_MACHINE_QUOTA = 4;

export function writePrincipal(writer: ByteWriter, principal: LoggedPrincipal): ByteWriter {
  const { actor = '', followsSharedTimer = false, id, owner = '', quotas, roles } = principal;
  writer.text(id).u32(roles.length);
  for (const role of roles) writer.text(role);
  const isAttributed = hasAttribution(principal);
  const quotaFlags = HAS_QUOTAS | (quotas?.machineBytes === undefined ? 0 : HAS_MACHINE_QUOTA);
  writer.u8((quotas ? quotaFlags : 0) | (isAttributed ? HAS_ATTRIBUTION : 0));
  if (quotas) {
    const { diskBytes = Infinity, entities, heapBytes = Infinity, messages, storedBytes, timers } = quotas;
    writer.f64(entities).f64(storedBytes).f64(timers).f64(messages).f64(heapBytes).f64(diskBytes);
    if (quotas.machineBytes !== undefined) writer.f64(quotas.machineBytes);
  }
  return isAttributed ? writer.text(actor).text(owner).u8(Number(followsSharedTimer)) : writer;
}

export function readPrincipal(reader: ByteReader): LoggedPrincipal {
  const id = reader.text();
  const roles = readMany(reader, () => reader.text());
  const flags = reader.u8();
  const payer = flags & HAS_QUOTAS ? { id, roles, quotas: readQuotas(reader, flags) } : { id, roles };
  if (!(flags & HAS_ATTRIBUTION)) return payer;
  return withAttribution(payer, {
    actor: reader.text(),
    owner: reader.text(),
    followsSharedTimer: reader.u8() === 1,
  });
}

function readQuotas(reader: ByteReader, flags: number): NonNullable<LoggedPrincipal['quotas']> {
  const quotas = {
    entities: reader.f64(),
    storedBytes: reader.f64(),
    timers: reader.f64(),
    messages: reader.f64(),
    heapBytes: reader.f64(),
    diskBytes: reader.f64(),
  };
  return flags & HAS_MACHINE_QUOTA ? Object.assign(quotas, { machineBytes: reader.f64() }) : quotas;
}
