import { type ByteReader, type ByteWriter, NO_BYTES } from '../../../base/index.js';
import {
  type ChildGroup,
  type ItemPart,
  type Lane,
  type MachineId,
  readItemParts,
  readMany,
  SLOT_COUNT,
  writeItemParts,
} from '../../../protocol/index.js';

/** A position in the entities of all machines, which are sorted by machine ID, then by key. */
export interface Cursor {
  machine: MachineId;
  /** The last visited key; empty before the first. */
  after: string;
}

/** A split in progress, in the parent. */
export interface Copy {
  readonly child: ChildGroup;
  /** False until the child has a leader, and whenever the copy must start again. */
  hasBegun: boolean;
  /** The entities up to here were sent; `undefined` if all were. */
  cursor: Cursor | undefined;
  /** The entities that have changed since they were sent, as `machine/key`, the oldest change first. */
  readonly changed: Set<string>;
  /** The number of the first idempotency key that was not sent. */
  nextKept: number;
}

/** Both directions of one lane between this group and a neighbour. */
export interface Link {
  readonly group: string;
  readonly lane: Lane;
  /** The parts that the neighbour has not confirmed. */
  outgoing: ItemPart[];
  outgoingBytes: number;
  /** Whether a child has missed a change of sessions or settings. It receives them all when there is room. */
  isOutdated: boolean;
  /** The number of the last part from the neighbour. */
  received: number;
  /** The parts of an item from the neighbour whose last part is missing. */
  incomplete: ItemPart[];
}

/** The place of a group in a tree of split groups. Part of the replicated state. */
export interface ShardState {
  /** Empty for the root. */
  readonly parent: string;
  /** True in a child until its parent has handed the slots over. */
  isImporting: boolean;
  /** The slots that the group holds itself. */
  from: number;
  to: number;
  readonly children: ChildGroup[];
  copy: Copy | undefined;
  /** Set until the entities that a child has received are deleted here. */
  purge: { cursor: Cursor; dueMs: number } | undefined;
  /** In a child: the highest ID of a session that it has received. */
  lastSession: number;
  /** The encoded `Settings` of the root, and the root's index when they changed; empty before the first. */
  settings: Uint8Array;
  settingsIndex: number;
  /** The number of the last part that was added to any link. */
  lastNumber: number;
  readonly links: Link[];
}

/** @param parent By default, the state of a root before its first split. */
export function createShardState(parent = ''): ShardState {
  const isImporting = parent !== '';
  return {
    parent,
    isImporting,
    from: 0,
    to: isImporting ? 0 : SLOT_COUNT,
    children: [],
    copy: undefined,
    purge: undefined,
    lastSession: 0,
    settings: NO_BYTES,
    settingsIndex: 0,
    lastNumber: 0,
    links: [],
  };
}

/**
 * Prepares the state for a group that is restored from a backup, whose neighbours may be slightly older or
 * newer. A copy starts again, children receive the settings again, and new parts get higher numbers than any
 * that a neighbour can have received.
 *
 * @param index The index of the restored group.
 */
export function toRestoredShard(state: ShardState, index: number): ShardState {
  const links = state.links.map((link) => ({
    ...link,
    isOutdated: link.lane === 'state' && link.group !== state.parent,
  }));
  return { ...state, copy: state.copy && { ...state.copy, hasBegun: false }, lastNumber: index, links };
}

export function writeShardState(writer: ByteWriter, state: ShardState): void {
  const { children, copy, links, purge } = state;
  writer.text(state.parent).u8(Number(state.isImporting)).u53(state.from).u53(state.to);
  writer.u53(state.lastSession).bytes(state.settings).u53(state.settingsIndex).u53(state.lastNumber);
  writer.u32(children.length);
  for (const child of children) writeChild(writer, child);
  writer.u8(copy ? 1 : 0);
  if (copy) writeCopy(writer, copy);
  writeCursor(writer, purge?.cursor);
  if (purge) writer.f64(purge.dueMs);
  writer.u32(links.length);
  for (const { group, incomplete, isOutdated, lane, outgoing, received } of links) {
    writer.text(group).text(lane).u53(received).u8(Number(isOutdated));
    writeItemParts(writeItemParts(writer, outgoing), incomplete);
  }
}

/** The result shares no memory with the reader. */
export function readShardState(reader: ByteReader): ShardState {
  return {
    parent: reader.text(),
    isImporting: reader.u8() === 1,
    from: reader.u53(),
    to: reader.u53(),
    lastSession: reader.u53(),
    settings: new Uint8Array(reader.bytes()),
    settingsIndex: reader.u53(),
    lastNumber: reader.u53(),
    children: [...readMany(reader, () => readChild(reader))],
    copy: reader.u8() === 1 ? readCopy(reader) : undefined,
    purge: readPurge(reader),
    links: [...readMany(reader, () => readLink(reader))],
  };
}

function writeChild(writer: ByteWriter, { from, group, to }: ChildGroup): ByteWriter {
  return writer.text(group).u53(from).u53(to);
}

function readChild(reader: ByteReader): ChildGroup {
  return { group: reader.text(), from: reader.u53(), to: reader.u53() };
}

function writeCursor(writer: ByteWriter, cursor: Cursor | undefined): void {
  writer.u8(cursor ? 1 : 0);
  if (cursor) writer.u32(cursor.machine).text(cursor.after);
}

function readCursor(reader: ByteReader): Cursor | undefined {
  return reader.u8() === 1 ? { machine: reader.u32() as MachineId, after: reader.text() } : undefined;
}

function writeCopy(writer: ByteWriter, { changed, child, cursor, hasBegun, nextKept }: Copy): void {
  writeCursor(writeChild(writer, child).u8(Number(hasBegun)).u53(nextKept), cursor);
  writer.u32(changed.size);
  for (const entity of changed) writer.text(entity);
}

function readCopy(reader: ByteReader): Copy {
  return {
    child: readChild(reader),
    hasBegun: reader.u8() === 1,
    nextKept: reader.u53(),
    cursor: readCursor(reader),
    changed: new Set(readMany(reader, () => reader.text())),
  };
}

function readPurge(reader: ByteReader): ShardState['purge'] {
  const cursor = readCursor(reader);
  return cursor && { cursor, dueMs: reader.f64() };
}

function readLink(reader: ByteReader): Link {
  const [group, lane, received] = [reader.text(), reader.text() as Lane, reader.u53()];
  const isOutdated = reader.u8() === 1;
  const [outgoing, incomplete] = [readItemParts(reader), readItemParts(reader)];
  const outgoingBytes = outgoing.reduce((sum, { bytes }) => sum + bytes.length, 0);
  return { group, lane, received, isOutdated, outgoing, outgoingBytes, incomplete };
}
