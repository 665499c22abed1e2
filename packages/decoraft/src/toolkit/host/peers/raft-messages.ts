import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, DecoraftError, MalformedBytes, unreachable } from '../../base/index.js';
import { type FirstRun, readFirstRun, writeFirstRun } from '../../protocol/index.js';
import type { Entry, EntryKind, Index, Message, NodeId, SnapshotMetadata, Term } from '../../raft/index.js';
import type { ClockReading } from '../common/log-clock.js';

/** Increase it when the layout of {@link encodeGroupMessages} changes. Peers with another version are ignored. */
const GROUP_MESSAGES_VERSION = 2;

/** RPC service for messages that concern several groups of a server. Never rename it or its methods. */
export const PEER_SERVICE_NAME = 'decoraft.beats';
export const PEER_SERVICE_METHOD = {
  /** One-way: Raft messages of several groups, each encoded as for the group's own service. */
  messages: 'messages',
} as const;

/** A message of one group, sent together with those of others. */
export interface GroupMessage {
  /** The RPC service of the group. */
  readonly service: number;
  readonly payload: Uint8Array;
}

export function encodeGroupMessages(messages: readonly GroupMessage[]): Uint8Array {
  const writer = new ByteWriter().u8(GROUP_MESSAGES_VERSION).u32(messages.length);
  for (const { payload, service } of messages) writer.u32(service).bytes(payload);
  return finishWithChecksum(writer);
}

/** The payloads are views. @throws DecoraftError `InvalidArgument` */
export function decodeGroupMessages(bytes: Uint8Array): readonly GroupMessage[] {
  const reader = readHeader(bytes);
  const messages = readList(reader, () => ({ service: reader.u32(), payload: reader.bytes() }));
  reader.end();
  return messages;
}

function readHeader(bytes: Uint8Array): ByteReader {
  const version = new ByteReader(bytes).u8();
  if (version !== GROUP_MESSAGES_VERSION) {
    throw new DecoraftError(
      'InvalidArgument',
      `unsupported version ${version} of peer messages, expected ${GROUP_MESSAGES_VERSION}`,
    );
  }
  const reader = new ByteReader(verifyChecksum(bytes));
  reader.u8();
  return reader;
}

function readList<Item>(reader: ByteReader, read: () => Item): readonly Item[] {
  const items: Item[] = [];
  for (let left = reader.u32(); left > 0; left--) items.push(read());
  return items;
}

/** Increase it when the layout below changes. Peers with another version are ignored. */
const RAFT_MESSAGE_VERSION = 8;

/** One byte on the wire; never renumbered. */
const KIND = {
  'vote-request': 1,
  'vote-response': 2,
  'pre-vote-request': 3,
  'pre-vote-response': 4,
  'append-request': 5,
  'append-response': 6,
  heartbeat: 7,
  'heartbeat-response': 8,
  'read-index-request': 9,
  'read-index-response': 10,
  'install-snapshot-request': 11,
  'timeout-now': 12,
  'transfer-request': 13,
} as const satisfies Record<Message['kind'], number>;

const KIND_OF_CODE: ReadonlyMap<number, Message['kind']> = new Map(
  Object.entries(KIND).map(([kind, code]) => [code, kind as Message['kind']]),
);

/** The flags for the optional parts at the end of a message. */
const HAS_CLOCKS = 1;
const HAS_HEALTH = 2;
const HAS_FIRST_RUN = 4;

const ENTRY_KINDS: readonly EntryKind[] = ['normal', 'configuration'];

/**
 * One byte has the condition of a sender: 0 if it is well, 1 if it is sick, and otherwise one more than its steps of
 * `backlogMs`.
 */
const SICK = 1;
const BACKLOG_STEP_MS = 500;

function encodeCondition({ backlogMs, isSick }: HealthReport): number {
  if (isSick) return SICK;
  return backlogMs > 0 ? Math.min(SICK + Math.ceil(backlogMs / BACKLOG_STEP_MS), 0xff) : 0;
}

function readHealth(reader: ByteReader): HealthReport {
  const condition = reader.u8();
  const backlogMs = Math.max(0, condition - SICK) * BACKLOG_STEP_MS;
  return { isSick: condition === SICK, backlogMs, diskDelayMs: reader.u53() };
}

/** The condition of a sender: see `NodeHealth`. */
export interface HealthReport {
  readonly isSick: boolean;
  /** How much older its state is than the leader's, roughly; 0 unless that is too much to take over. */
  readonly backlogMs: number;
  /** Its longest recent wait for the disk. */
  readonly diskDelayMs: number;
}

/** A Raft message with its origin, by which the recipient checks the sender. */
export interface AddressedMessage {
  /** Fingerprint of the cluster's name. Servers ignore messages of other clusters. */
  readonly cluster: number;
  /**
   * The disk of the sender's log. A server that lost its disk counts as a different server (checklist C45).
   */
  readonly disk: number;
  /**
   * The sender's address, so that the recipient can respond before it has applied the entry that names the
   * sender. Empty in an `append-response`.
   */
  readonly senderAddress: string;
  readonly clocks?: ClockReading;
  /** See `Containment.announcement`. Only sent together with {@link clocks}. */
  readonly settled?: number;
  /** The leader's digest at {@link settled}. */
  readonly firstRun?: FirstRun | undefined;
  readonly health?: HealthReport;
  readonly message: Message;
}

/** Adds this node's cluster, disk and address, by which the recipient checks the sender. */
export type AddSender = <Sent extends Message>(
  message: Sent,
) => AddressedMessage & { readonly message: Sent };

/** @param writer Must be empty. */
export function encodeMessage(
  { clocks, cluster, disk, firstRun, health, message, senderAddress, settled = 0 }: AddressedMessage,
  writer = new ByteWriter(160 + (message.kind === 'append-request' ? entriesSize(message.entries) : 0)),
): Uint8Array {
  writer.u8(RAFT_MESSAGE_VERSION).u32(cluster).u32(disk).text(senderAddress);
  writer.u8(KIND[message.kind]).text(message.from).text(message.to).u53(message.term);
  writeBody(writer, message);
  writer.u8((clocks ? HAS_CLOCKS : 0) | (health ? HAS_HEALTH : 0) | (firstRun ? HAS_FIRST_RUN : 0));
  if (clocks) writer.f64(clocks.wallMs).f64(clocks.logMs).u53(clocks.term).u53(settled);
  if (health) writer.u8(encodeCondition(health)).u53(Math.round(health.diskDelayMs));
  if (firstRun) writeFirstRun(writer, firstRun);
  return finishWithChecksum(writer);
}

/** @throws DecoraftError `InvalidArgument` if the bytes are damaged or not a message of this version. */
export function decodeMessage(bytes: Uint8Array): AddressedMessage {
  const version = bytes[0];
  if (version !== RAFT_MESSAGE_VERSION)
    throw createMalformedError(
      `unsupported peer protocol version ${version}, expected ${RAFT_MESSAGE_VERSION}`,
    );
  const reader = new ByteReader(verifyChecksum(bytes));
  reader.u8();
  const cluster = reader.u32();
  const disk = reader.u32();
  const senderAddress = reader.repeatedText();
  const code = reader.u8();
  const kind = KIND_OF_CODE.get(code);
  if (!kind) throw createMalformedError(`unknown kind of Raft message: ${code}`);
  const message = readMessage(kind, reader) as unknown as Message;
  const flags = reader.u8();
  const clocks = flags & HAS_CLOCKS ? readClocks(reader) : undefined;
  const settled = clocks ? reader.u53() : 0;
  const health = flags & HAS_HEALTH ? readHealth(reader) : undefined;
  const firstRun = flags & HAS_FIRST_RUN ? readFirstRun(reader) : undefined;
  reader.end();
  const addressed = clocks
    ? { cluster, disk, senderAddress, clocks, settled, firstRun, message }
    : { cluster, disk, senderAddress, message };
  return health ? Object.assign(addressed, { health }) : addressed;
}

function readClocks(reader: ByteReader): ClockReading {
  const wallMs = reader.f64();
  const logMs = reader.f64();
  if (!Number.isFinite(wallMs + logMs)) throw createMalformedError(`invalid times ${wallMs} and ${logMs}`);
  return { wallMs, logMs, term: reader.u53() };
}

function writeBody(writer: ByteWriter, message: Message): void {
  switch (message.kind) {
    case 'vote-request':
      writer.u53(message.lastIndex).u53(message.lastTerm);
      return void writer.u8(message.priority).u8(Number(message.transfer));
    case 'pre-vote-request':
      return void writer.u53(message.lastIndex).u53(message.lastTerm).u8(message.priority);
    case 'vote-response':
      writer.u8(Number(message.granted)).u53(message.commit).u53(message.commitTerm);
      return void writer.u8(message.priority);
    case 'pre-vote-response':
      return void writer.u8(Number(message.granted)).u53(message.commit).u53(message.commitTerm);
    case 'append-request':
      writer.u53(message.previousIndex).u53(message.previousTerm).u53(message.commit);
      return writeEntries(writer, message.entries);
    case 'append-response':
      if (!message.rejected) return void writer.u8(0).u53(message.matchIndex);
      return void writer.u8(1).u53(message.rejectedIndex).u53(message.hintIndex).u53(message.hintTerm);
    case 'heartbeat':
      return void writer.u53(message.commit).u53(message.commitTerm).u53(message.readSequence);
    case 'heartbeat-response':
      return void writer.u53(message.readSequence);
    case 'read-index-request':
      return void writer.u53(message.context).u8(Number(message.proof === 'lease'));
    case 'read-index-response':
      return void writer.u53(message.context).u53(message.index);
    case 'install-snapshot-request':
      return writeSnapshot(writer, message.snapshot);
    case 'timeout-now':
      return;
    case 'transfer-request':
      return void writer.text(message.transferee);
    default:
      return unreachable(message);
  }
}

/** A message without branded types. */
type RawMessage = Readonly<Record<string, unknown>> & { readonly kind: Message['kind'] };

/** Repeats the envelope in each case: merging two objects for every message shows in profiles. */
function readMessage(kind: Message['kind'], reader: ByteReader): RawMessage {
  const from = reader.repeatedText();
  const to = reader.repeatedText();
  const term = reader.u53();
  switch (kind) {
    case 'vote-request': {
      const last = { lastIndex: reader.u53(), lastTerm: reader.u53() };
      return { kind, from, to, term, ...last, priority: reader.u8(), transfer: reader.u8() === 1 };
    }
    case 'pre-vote-request':
      return { kind, from, to, term, lastIndex: reader.u53(), lastTerm: reader.u53(), priority: reader.u8() };
    case 'vote-response': {
      const response = { granted: reader.u8() === 1, commit: reader.u53(), commitTerm: reader.u53() };
      return { kind, from, to, term, ...response, priority: reader.u8() };
    }
    case 'pre-vote-response':
      return {
        kind,
        from,
        to,
        term,
        granted: reader.u8() === 1,
        commit: reader.u53(),
        commitTerm: reader.u53(),
      };
    case 'append-request': {
      const previousIndex = reader.u53();
      const previousTerm = reader.u53();
      const commit = reader.u53();
      const entries = readEntries(reader, previousIndex);
      return { kind, from, to, term, previousIndex, previousTerm, commit, entries };
    }
    case 'append-response':
      if (reader.u8() === 0) return { kind, from, to, term, rejected: false, matchIndex: reader.u53() };
      return {
        kind,
        from,
        to,
        term,
        rejected: true,
        rejectedIndex: reader.u53(),
        hintIndex: reader.u53(),
        hintTerm: reader.u53(),
      };
    case 'heartbeat':
      return {
        kind,
        from,
        to,
        term,
        commit: reader.u53(),
        commitTerm: reader.u53(),
        readSequence: reader.u53(),
      };
    case 'heartbeat-response':
      return { kind, from, to, term, readSequence: reader.u53() };
    case 'read-index-request':
      return { kind, from, to, term, context: reader.u53(), proof: reader.u8() === 1 ? 'lease' : 'round' };
    case 'read-index-response':
      return { kind, from, to, term, context: reader.u53(), index: reader.u53() };
    case 'install-snapshot-request':
      return { kind, from, to, term, snapshot: readSnapshot(reader) };
    case 'timeout-now':
      return { kind, from, to, term };
    case 'transfer-request':
      return { kind, from, to, term, transferee: reader.text() };
    default:
      return unreachable(kind);
  }
}

const ENTRY_HEADER_BYTES = 13;

/** Size in bytes of the entries in an encoded AppendRequest. */
export function entriesSize(entries: readonly Entry[]): number {
  let size = 4;
  for (const { data } of entries) size += ENTRY_HEADER_BYTES + data.length;
  return size;
}

/** Entries are consecutive: their indexes follow from the message's `previousIndex`. */
function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  writer.u32(entries.length);
  for (const { term, kind, data } of entries) {
    writer.u53(term).u8(ENTRY_KINDS.indexOf(kind)).bytes(data);
  }
}

function readEntries(reader: ByteReader, previousIndex: number): readonly Entry[] {
  const entries: Entry[] = [];
  const count = reader.u32();
  for (let offset = 1; offset <= count; offset++) {
    const term = reader.u53() as Term;
    const code = reader.u8();
    const kind = ENTRY_KINDS[code];
    if (!kind) throw createMalformedError(`unknown kind of entry: ${code}`);
    entries.push({ term, index: (previousIndex + offset) as Index, kind, data: reader.bytes() });
  }
  return entries;
}

function writeSnapshot(writer: ByteWriter, { configuration, index, term }: SnapshotMetadata): void {
  const { autoLeave, learners, learnersNext, voters, votersOutgoing } = configuration;
  writer.u53(index).u53(term).u8(Number(autoLeave));
  for (const ids of [voters, votersOutgoing, learners, learnersNext]) {
    writer.u32(ids.length);
    for (const id of ids) writer.text(id);
  }
}

function readSnapshot(reader: ByteReader): SnapshotMetadata {
  const position = { index: reader.u53() as Index, term: reader.u53() as Term };
  const autoLeave = reader.u8() === 1;
  const voters = readIds(reader);
  const votersOutgoing = readIds(reader);
  const learners = readIds(reader);
  const learnersNext = readIds(reader);
  return { ...position, configuration: { voters, votersOutgoing, learners, learnersNext, autoLeave } };
}

function readIds(reader: ByteReader): readonly NodeId[] {
  const ids: NodeId[] = [];
  for (let left = reader.u32(); left > 0; left--) ids.push(reader.text() as NodeId);
  return ids;
}

function createMalformedError(message: string): DecoraftError {
  return new DecoraftError('InvalidArgument', message);
}

const CHECKSUM_BYTES = 4;
/** The CRC-32 of any bytes that are followed by their own. */
const CHECKSUM_RESIDUE = 0x2144_df1c;

/** Appends a CRC-32 of the whole message. TCP's own checksum misses some damage. */
export function finishWithChecksum(writer: ByteWriter): Uint8Array {
  return writer.u32(crc32(writer.finish())).finish();
}

/**
 * Returns a view of the message without its checksum. @throws MalformedBytes if the checksum does not match.
 */
export function verifyChecksum(bytes: Uint8Array): Uint8Array {
  if (crc32(bytes) === CHECKSUM_RESIDUE) return bytes.subarray(0, -CHECKSUM_BYTES);
  throw new MalformedBytes(`the checksum of a message of ${bytes.length} bytes does not match`);
}
