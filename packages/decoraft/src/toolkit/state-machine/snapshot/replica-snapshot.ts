import {
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  type ErrorCode,
  getErrorMessageWithoutCode,
  isErrorCode,
  keyToBytes,
  NO_BYTES,
  type Principal,
  SequenceMap,
  unreachable,
} from '../../base/index.js';
import {
  compareEventPositions,
  type EventPosition,
  type GroupLimits,
  type MachineDefinition,
  type MachineId,
  type OperationId,
  type Outcome,
  readGroupLimits,
  readMachineDefinition,
  readMany,
  readSlots,
  readPrincipal,
  type Reply,
  type SessionId,
  type SubscriptionId,
  type TimerId,
  writeGroupLimits,
  writeMachineDefinition,
  writePrincipal,
  writeSlots,
} from '../../protocol/index.js';
import { readText, writeText } from '../fields/format.js';
import type { EndedSubscription, SubscriptionsSnapshot } from '../events/subscriptions.js';
import type { EventSnapshot, SubscriptionSnapshot, TopicSnapshot } from '../events/topic.js';
import { assertUncorrupted, readSection } from '../sections/sections.js';
import { countReplyBytes, type Session } from '../sessions/sessions.js';
import type { PendingMachineTimers, Timer } from '../timers/timers.js';

/** Writes the number of items, then each item. */
export function writeList<Item>(
  writer: ByteWriter,
  items: readonly Item[],
  write: (writer: ByteWriter, item: Item) => void,
): void {
  writer.u32(items.length);
  for (const item of items) write(writer, item);
}

/** Reads items with ascending IDs up to `limit`. */
export function readAscending<Item>(
  reader: ByteReader,
  read: (reader: ByteReader) => Item,
  getId: (item: Item) => number,
  limit: number,
): readonly Item[] {
  let last = -1;
  return readMany(reader, () => {
    const item = read(reader);
    const id = getId(item);
    assertUncorrupted(id > last && id <= limit, `ID ${id} is out of order or above ${limit}`);
    last = id;
    return item;
  });
}

function writeSession(writer: ByteWriter, session: Session): void {
  const { acknowledged, id, lastApplied, releasedBy, replies, timeoutMs } = session;
  writer.u53(id).u32(timeoutMs).u53(acknowledged).u53(lastApplied).u32(releasedBy);
  writeList(writer, replies.entries(), (to, [sequence, { index, outcome, term }]) => {
    writeOutcome(to.u53(sequence).u53(index).u53(term), outcome);
  });
}

function readSession(reader: ByteReader): Session {
  const head = {
    id: reader.u53() as SessionId,
    timeoutMs: reader.u32(),
    acknowledged: reader.u53(),
    lastApplied: reader.u53(),
    releasedBy: reader.u32(),
  };
  const given = readMany(reader, (): [number, Reply] => [
    reader.u53(),
    { index: reader.u53(), term: reader.u53(), outcome: readOutcome(reader) },
  ]);
  const replies = new SequenceMap(given);
  assertUncorrupted(replies.size === given.length, `session ${head.id} has two replies to one request`);
  const bytes = given.reduce((sum, [, reply]) => sum + countReplyBytes(reply), 0);
  return { ...head, replies, replyBytes: bytes };
}

function writeOutcome(writer: ByteWriter, outcome: Outcome): void {
  switch (outcome.kind) {
    case 'value':
      if (!outcome.rangeSlots) return void writer.u8(0).bytes(outcome.value);
      return void writeSlots(writer.u8(2).bytes(outcome.value), outcome.rangeSlots);
    case 'error':
      writeText(writer.u8(1).text(outcome.code), outcome.message);
      return void writer.bytes(outcome.data);
    default:
      return unreachable(outcome);
  }
}

function readOutcome(reader: ByteReader): Outcome {
  const kind = reader.u8();
  assertUncorrupted(kind <= 2, `unknown kind of outcome ${kind}`);
  if (kind === 0) return { kind: 'value', value: reader.bytes().slice() };
  if (kind === 2) return { kind: 'value', value: reader.bytes().slice(), rangeSlots: readSlots(reader) };
  const code = readErrorCode(reader);
  return { kind: 'error', code, message: readText(reader, reader.u8()), data: reader.bytes().slice() };
}

/** @throws DecoraftError `Corrupted` */
function readErrorCode(reader: ByteReader): ErrorCode {
  const code = reader.text();
  if (!isErrorCode(code)) throw new DecoraftError('Corrupted', `unknown error code ${code.slice(0, 40)}`);
  return code;
}

/** Earlier parts of the snapshot, needed to validate subscriptions. */
interface SubscriptionReadContext {
  /** The index of the snapshot. */
  readonly index: number;
  readonly sessions: Pick<ReadonlySet<SessionId>, 'has'>;
}

/** Writes all topics with their events and subscriptions, then the ended subscriptions. */
function writeSubscriptions(writer: ByteWriter, { ended, topics }: SubscriptionsSnapshot): void {
  writeList(writer, topics, writeTopic);
  writeList(writer, ended, writeEnded);
}

/**
 * Reads what {@link writeSubscriptions} wrote.
 *
 * @throws DecoraftError `Corrupted`
 */
function readSubscriptions(reader: ByteReader, before: SubscriptionReadContext): SubscriptionsSnapshot {
  const ids = new Set<SubscriptionId>();
  const topics = readMany(reader, () => readTopic(reader, before));
  for (const { id } of topics.flatMap(({ subscriptions }) => subscriptions)) {
    assertUncorrupted(!ids.has(id), `subscription ${id} is duplicated`);
    ids.add(id);
  }
  return { topics, ended: readEndedSubscriptions(reader, before) };
}

/** For subscriptions that move to another group: they may have more items than one MessagePack value. */
export function encodeSubscriptions(subscriptions: SubscriptionsSnapshot): Uint8Array {
  const writer = new ByteWriter();
  writeSubscriptions(writer, subscriptions);
  return writer.finish();
}

export function decodeSubscriptions(bytes: Uint8Array): SubscriptionsSnapshot {
  return readSubscriptions(new ByteReader(bytes), { index: Infinity, sessions: { has: () => true } });
}

function writeTopic(writer: ByteWriter, { events, key, subscriptions }: TopicSnapshot): void {
  writer.bytes(keyToBytes(key));
  writeEvents(writer, events);
  writeList(writer, subscriptions, (to, { id, seen, session }) => to.u53(id).u53(session).u32(seen));
}

function readTopic(reader: ByteReader, before: SubscriptionReadContext): TopicSnapshot {
  const key = readKey(reader);
  const events = readEvents(reader, before);
  const subscriptions = readAscending(
    reader,
    (): SubscriptionSnapshot => {
      const id = reader.u53() as SubscriptionId;
      const session = readOwner(reader, before, id);
      const seen = reader.u32();
      assertUncorrupted(
        seen <= events.length,
        `subscription ${id} has seen ${seen} of ${events.length} events`,
      );
      return { id, session, seen };
    },
    ({ id }) => id,
    before.index,
  );
  assertUncorrupted(subscriptions.length > 0, 'a topic has no subscriptions');
  return { key, events, subscriptions };
}

function readKey(reader: ByteReader): string {
  const key = bytesToKey(reader.bytes());
  assertUncorrupted(/^\d+\/\d+\//.test(key), 'the key of a subscription is invalid');
  return key;
}

function writeEvents(writer: ByteWriter, events: readonly EventSnapshot[]): void {
  writeList(writer, events, (to, { position, value }) =>
    to.u53(position.index).u32(position.ordinal).bytes(value),
  );
}

function readEvents(reader: ByteReader, { index }: SubscriptionReadContext): readonly EventSnapshot[] {
  let last = { index: 0, ordinal: -1 };
  return readMany(reader, () => {
    const position = { index: reader.u53(), ordinal: reader.u32() };
    assertUncorrupted(
      compareEventPositions(last, position) < 0,
      `event ${show(position)} comes after ${show(last)}`,
    );
    assertUncorrupted(
      position.index <= index,
      `event ${show(position)} is newer than the snapshot at index ${index}`,
    );
    last = position;
    return { position, value: reader.bytes().slice() };
  });
}

const show = ({ index, ordinal }: EventPosition): string => `${index}.${ordinal}`;

function readOwner(reader: ByteReader, { sessions }: SubscriptionReadContext, id: SubscriptionId): SessionId {
  const session = reader.u53() as SessionId;
  assertUncorrupted(sessions.has(session), `subscription ${id} belongs to the missing session ${session}`);
  return session;
}

function writeEnded(writer: ByteWriter, { error, id, session }: EndedSubscription): void {
  writeText(writer.u53(id).u53(session).text(error.code), getErrorMessageWithoutCode(error));
}

function readEndedSubscriptions(
  reader: ByteReader,
  before: SubscriptionReadContext,
): readonly EndedSubscription[] {
  return readMany(reader, () => {
    const id = reader.u53() as SubscriptionId;
    const session = readOwner(reader, before, id);
    const code = readErrorCode(reader);
    return { id, session, error: new DecoraftError(code, readText(reader, reader.u8())) };
  });
}

/** Machine IDs are encoded in 4 bytes. */
const MAX_MACHINE_ID = 0xffff_ffff;

/** Writes the timers of a group: for each machine, the next timer ID and all pending timers. */
export function writeTimers(writer: ByteWriter, timers: readonly PendingMachineTimers[]): void {
  writeList(writer, timers, (to, { machine, nextId, waiting }) => {
    to.u32(machine).u53(nextId);
    writeList(to, waiting, writeTimer);
  });
}

/**
 * Reads what {@link writeTimers} wrote.
 *
 * @throws DecoraftError `Corrupted`
 */
export function readTimers(reader: ByteReader): readonly PendingMachineTimers[] {
  return readAscending(reader, readMachine, ({ machine }) => machine, MAX_MACHINE_ID);
}

function readMachine(reader: ByteReader): PendingMachineTimers {
  const machine = reader.u32() as MachineId;
  const nextId = reader.u53() as TimerId;
  const read = (): Timer => readTimer(reader, machine);
  return { machine, nextId, waiting: readAscending(reader, read, ({ id }) => id, nextId - 1) };
}

function writeTimer(writer: ByteWriter, { args, dueMs, id, operation }: Timer): void {
  writer.u53(id).f64(dueMs).u32(operation).bytes(args);
}

function readTimer(reader: ByteReader, machine: MachineId): Timer {
  const id = reader.u53() as TimerId;
  const dueMs = reader.f64();
  assertUncorrupted(Number.isFinite(dueMs) && dueMs >= 0, `timer ${id} is due at ${dueMs}`);
  return { machine, id, dueMs, operation: reader.u32() as OperationId, args: reader.bytes().slice() };
}

/** A group's replicated state outside of machines, at one log index (§7). */
export interface ReplicaSnapshotHeader {
  /** The log index of the last applied entry. */
  readonly index: number;
  /** The log time, see `Replica.time`. */
  readonly time: number;
  /** Sorted by ID. */
  readonly sessions: readonly Session[];
  readonly subscriptions: SubscriptionsSnapshot;
  /** The limits that were set; `undefined` if none ever was. */
  readonly limits: Partial<GroupLimits> | undefined;
  /** Sorted by machine ID. */
  readonly timers: readonly PendingMachineTimers[];
  /** The activated machine versions, sorted by machine ID. */
  readonly activated: readonly MachineDefinition[];
  /** Whether an operator holds upgrades. */
  readonly isHeld: boolean;
  /** The states of features by name: see `Section`. */
  readonly sections: ReadonlyMap<string, Uint8Array>;
}

/** The head of a group before its first entry. */
export const EMPTY_HEAD: ReplicaSnapshotHeader = {
  index: 0,
  time: 0,
  sessions: [],
  subscriptions: { topics: [], ended: [] },
  limits: undefined,
  timers: [],
  activated: [],
  isHeld: false,
  sections: new Map(),
};

/** Sessions and timers, in the order of the snapshot. */
type Owned = readonly { principal?: Principal }[];

function listOwned({ sessions, timers }: Pick<ReplicaSnapshotHeader, 'sessions' | 'timers'>): Owned {
  return [...sessions, ...timers.flatMap(({ waiting }) => waiting)];
}

/** Writes a number for each item, 0 without a principal. A principal follows the first use of its number. */
function writePrincipals(writer: ByteWriter, owned: Owned): void {
  const numbers = new Map<string, number>();
  for (const { principal } of owned) {
    const key = JSON.stringify(principal);
    const known = principal ? numbers.get(key) : 0;
    writer.u32(known ?? numbers.size + 1);
    if (!principal || known !== undefined) continue;
    numbers.set(key, numbers.size + 1);
    writePrincipal(writer, principal);
  }
}

/** Reads what {@link writePrincipals} wrote, into `owned`. */
function readPrincipals(reader: ByteReader, owned: Owned): void {
  const principals: Principal[] = [];
  for (const item of owned) {
    const number = reader.u32();
    assertUncorrupted(number <= principals.length + 1, `principal ${number} is missing`);
    if (number > 0) item.principal = principals[number - 1] ??= readPrincipal(reader);
  }
}

/**
 * Returns the head as replicas compare it: errors only by their codes, because builds may word them
 * differently. The data of an error repeats its text. Returns `head` itself if it contains no errors.
 */
export function withoutErrorTexts(head: ReplicaSnapshotHeader): ReplicaSnapshotHeader {
  const { ended } = head.subscriptions;
  if (ended.length === 0 && !head.sessions.some(hasErrors)) return head;
  const data = NO_BYTES;
  const sessions = head.sessions.map((session) => {
    const replies = new SequenceMap(session.replies);
    for (const [sequence, { index, outcome, term }] of session.replies) {
      if (outcome.kind === 'error')
        replies.set(sequence, { index, term, outcome: { ...outcome, message: '', data } });
    }
    return { ...session, replies };
  });
  const codes = ended.map(({ error, id, session }) => ({
    id,
    session,
    error: new DecoraftError(error.code, ''),
  }));
  return { ...head, sessions, subscriptions: { ...head.subscriptions, ended: codes } };
}

function hasErrors({ replies }: Session): boolean {
  for (const { outcome } of replies.values()) if (outcome.kind === 'error') return true;
  return false;
}

/** Encodes the head. Equal states give equal bytes. */
export function encodeHead(head: ReplicaSnapshotHeader): Uint8Array {
  const writer = new ByteWriter(1_024).u53(head.index).f64(head.time);
  writeList(writer, head.sessions, writeSession);
  writeSubscriptions(writer, head.subscriptions);
  writer.u8(head.limits ? 1 : 0);
  if (head.limits) writeGroupLimits(writer, head.limits);
  writeTimers(writer, head.timers);
  writePrincipals(writer, listOwned(head));
  writeList(writer.u8(Number(head.isHeld)), head.activated, writeMachineDefinition);
  writeList(writer, [...head.sections], (to, [name, bytes]) => to.text(name).bytes(bytes));
  return writer.finish();
}

/**
 * Decodes the head of a snapshot. Shares no memory with `bytes`.
 *
 * @throws DecoraftError `Corrupted` naming the invalid section.
 */
export function decodeHead(bytes: Uint8Array): ReplicaSnapshotHeader {
  const reader = new ByteReader(bytes);
  const { index, time } = readSection('head', () => readPlace(reader));
  const sessions = readSection('sessions', () =>
    readAscending(reader, readSession, ({ id }) => id, Infinity),
  );
  const before = { index, sessions: new Set(sessions.map(({ id }) => id)) };
  const subscriptions = readSection('subscriptions', () => readSubscriptions(reader, before));
  const limits = readSection('limits', () => (reader.u8() === 1 ? readGroupLimits(reader) : undefined));
  const timers = readSection('timers', () => readTimers(reader));
  readSection('principals', () => readPrincipals(reader, listOwned({ sessions, timers })));
  const versions = readSection('versions of the machines', () => ({
    isHeld: reader.u8() === 1,
    activated: readAscending(reader, readMachineDefinition, ({ machine }) => machine, MAX_MACHINE_ID),
  }));
  const sections = readSection('sections', () => {
    const read = new Map(readMany(reader, () => [reader.text(), new Uint8Array(reader.bytes())] as const));
    reader.end();
    return read;
  });
  return { index, time, sessions, subscriptions, limits, timers, ...versions, sections };
}

function readPlace(reader: ByteReader): { readonly index: number; readonly time: number } {
  const index = reader.u53();
  const time = reader.f64();
  assertUncorrupted(Number.isFinite(time) && time >= 0, `invalid time ${time}`);
  return { index, time };
}
