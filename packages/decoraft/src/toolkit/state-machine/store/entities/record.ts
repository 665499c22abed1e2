import { ByteReader, ByteWriter, DecoraftError, type LoggedPrincipal } from '../../../base/index.js';
import {
  type OperationId,
  readPrincipal,
  type SessionId,
  type TimerId,
  writePrincipal,
} from '../../../protocol/index.js';
import { type Entries, readEntries, writeEntries } from '../stored-entries.js';
import { type Meter, readMeter, writeMeter } from './meter.js';

/** A timer of one entity. Its arguments start with the key. */
export interface EntityTimer {
  readonly id: TimerId;
  readonly dueMs: number;
  readonly operation: OperationId;
  readonly args: Uint8Array;
  readonly principal?: LoggedPrincipal;
}

export interface EndedSession {
  readonly id: SessionId;
  readonly principal?: LoggedPrincipal;
}

/** Everything about an entity except its fields. */
export interface EntityHeader {
  /** The version of the machine that wrote the fields. */
  version: number;
  /** The index of the entry that has last changed the fields, rows or timers. A repair compares it. */
  changedAt: number;
  /** `hashBehaviour` of the code that could not wake or migrate the entity; 0 if none. Only other code tries again. */
  failedBehaviour: number;
  /** Whether that code ran out of time, memory or stack. It must then not even run again to show its error. */
  hadFault: boolean;
  nextTimer: TimerId;
  /** In order of their IDs. */
  timers: readonly EntityTimer[];
  /** The sessions whose end calls `sessionEnded()`. */
  sessions: readonly SessionId[];
  /** Sessions that have ended while the entity could not wake. Its migration calls `sessionEnded()`. */
  endedSessions: readonly EndedSession[];
  /** Declared fields that a command has deleted. Other missing fields are newer than the record. */
  deletedFields: readonly string[];
  meter: Meter | undefined;
  /** The argument of the last `declareOwner`, empty for shared data; `undefined` without such a call. */
  owner: string | undefined;
  /** Set while an import has only stored some parts of the entity: see `ImportedPart`. */
  awaitedLink: string | undefined;
  /** The number of the latest range that had arrived when the entity was created: see `messages/ranges.ts`. */
  createdAfterRange: number;
  /** The numbers of the ranges of indexes that have reached the entity. The next range removes those that have ended. */
  reachedBy: readonly number[];
  /** One for each index that was active at its last command or sweep. */
  entries: Entries;
}

/** An entity as it sleeps, and as snapshots contain it. */
export interface EntityRecord {
  readonly header: EntityHeader;
  /** Encoded like the state of a single machine. */
  readonly state: Uint8Array;
}

const FORMAT = 8;

/** Most lists of most headers are empty. */
export const NONE: readonly never[] = [];

/** The flags of a record. */
const HAS_METER = 1;
const HAS_OWNER = 2;
const IS_PRIVATE = 4;
const HAS_OTHER_CALLERS = 8;
const AWAITS_LINK = 16;
const HAS_RANGES = 32;

export function encodeRecord({ header, state }: EntityRecord): Uint8Array {
  const { deletedFields, endedSessions, failedBehaviour, nextTimer, sessions, timers, version } = header;
  const writer = new ByteWriter(state.length + 64 + 128 * header.entries.length)
    .u8(FORMAT)
    .u32(version)
    .u53(header.changedAt)
    .u32(failedBehaviour)
    .u8(Number(header.hadFault))
    .u53(nextTimer);
  writer.u32(timers.length);
  for (const { args, dueMs, id, operation, principal } of timers)
    writeCaller(writer.u53(id).f64(dueMs).u32(operation).bytes(args), principal);
  writer.u32(sessions.length);
  for (const session of sessions) writer.u53(session);
  writer.u32(endedSessions.length);
  for (const { id, principal } of endedSessions) writeCaller(writer.u53(id), principal);
  writer.u32(deletedFields.length);
  for (const field of deletedFields) writer.text(field);
  writeOptional(writer, header);
  writeEntries(writer, header.entries);
  return writer.raw(state).finish();
}

/** The state shares memory with `bytes`. @throws DecoraftError For invalid bytes. */
export function decodeRecord(bytes: Uint8Array): EntityRecord {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  if (format !== FORMAT) throw new DecoraftError('Corrupted', `an entity has the unknown format ${format}`);
  const header: EntityHeader = {
    version: reader.u32(),
    changedAt: reader.u53(),
    failedBehaviour: reader.u32(),
    hadFault: reader.u8() === 1,
    nextTimer: reader.u53() as TimerId,
    timers: readList(reader, readTimer),
    sessions: readList(reader, () => reader.u53() as SessionId),
    endedSessions: readList(reader, () => ({ id: reader.u53() as SessionId, ...readCaller(reader) })),
    deletedFields: readList(reader, () => reader.text()),
    meter: undefined,
    owner: undefined,
    awaitedLink: undefined,
    createdAfterRange: 0,
    reachedBy: NONE,
    entries: NONE,
  };
  readOptional(reader, header);
  header.entries = readEntries(reader);
  return { header, state: reader.rest() };
}

function readList<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): readonly Item[] {
  const items: Item[] = [];
  for (let left = reader.u32(); left > 0; left--) items.push(read(reader));
  return items.length > 0 ? items : NONE;
}

function writeOptional(writer: ByteWriter, header: EntityHeader): void {
  const { awaitedLink, createdAfterRange, meter, owner, reachedBy } = header;
  const hasRanges = createdAfterRange > 0 || reachedBy.length > 0;
  const ofMeter = (meter?.isPrivate ? IS_PRIVATE : 0) | (meter?.hasOtherCallers ? HAS_OTHER_CALLERS : 0);
  const ofTexts = (owner === undefined ? 0 : HAS_OWNER) | (awaitedLink === undefined ? 0 : AWAITS_LINK);
  writer.u8((meter ? HAS_METER : 0) | (hasRanges ? HAS_RANGES : 0) | ofTexts | ofMeter);
  if (meter) writeMeter(writer, meter);
  if (owner !== undefined) writer.text(owner);
  if (awaitedLink !== undefined) writer.text(awaitedLink);
  if (hasRanges) writer.u53(createdAfterRange).u32(reachedBy.length);
  for (const range of reachedBy) writer.u53(range);
}

function readOptional(reader: ByteReader, header: EntityHeader): void {
  const flags = reader.u8();
  const use = { isPrivate: (flags & IS_PRIVATE) !== 0, hasOtherCallers: (flags & HAS_OTHER_CALLERS) !== 0 };
  if (flags & HAS_METER) header.meter = readMeter(reader, use);
  if (flags & HAS_OWNER) header.owner = reader.text();
  if (flags & AWAITS_LINK) header.awaitedLink = reader.text();
  if (flags & HAS_RANGES) {
    header.createdAfterRange = reader.u53();
    header.reachedBy = readList(reader, () => reader.u53());
  }
}

function readTimer(reader: ByteReader): EntityTimer {
  return {
    id: reader.u53() as TimerId,
    dueMs: reader.f64(),
    operation: reader.u32() as OperationId,
    // A copy, because a view would keep a larger buffer.
    args: new Uint8Array(reader.bytes()),
    ...readCaller(reader),
  };
}

function writeCaller(writer: ByteWriter, principal: LoggedPrincipal | undefined): void {
  writer.u8(principal ? 1 : 0);
  if (principal) writePrincipal(writer, principal);
}

function readCaller(reader: ByteReader): { readonly principal?: LoggedPrincipal } {
  return reader.u8() === 0 ? {} : { principal: readPrincipal(reader) };
}

/** Returns when the next timer is due; Infinity if there is none. */
export function getNextDueMs({ timers }: Pick<EntityHeader, 'timers'>): number {
  return timers.reduce((earliestMs, { dueMs }) => Math.min(earliestMs, dueMs), Infinity);
}
