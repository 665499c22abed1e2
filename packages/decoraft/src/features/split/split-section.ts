/** The state of a split in snapshots. */
import { ByteReader, ByteWriter, concatBytes } from '../../toolkit/base/index.js';
import {
  type ChildGroup,
  type Lane,
  type MachineId,
  readItemParts,
  readMany,
  writeItemParts,
} from '../../toolkit/protocol/index.js';
import {
  assertUncorrupted,
  readSection,
  type Section,
} from '../../toolkit/state-machine/replica/common/sections.js';
import {
  EMPTY_HEAD,
  encodeHead,
  type ReplicaSnapshotHeader,
} from '../../toolkit/state-machine/replica/snapshot/replica-snapshot.js';
import { headBytes, snapshotEnd } from '../../toolkit/state-machine/replica/snapshot/snapshot-stream.js';
import {
  type Copy,
  createSplitState,
  type Cursor,
  type NeighbourLink,
  type SplitState,
} from './split-state.js';

const NAME = 'split.state';

/** @param getState Returns `undefined` unless the group is split. */
export function createSplitSection(
  getState: () => SplitState | undefined,
  replace: (state: SplitState) => void,
): Section {
  return {
    name: NAME,
    save() {
      const state = getState();
      return state && { head: encode(state) };
    },
    decode(data, { index, sessions }) {
      const state = data ? decode(data.head) : createSplitState();
      // Only the sessions of a child have the indexes of another log.
      const last = state.parent === '' ? (sessions.at(-1)?.id ?? 0) : 0;
      assertUncorrupted(last <= index, `session ${last} is out of order or above ${index}`);
      return () => replace(state);
    },
    convertForRestore: (head) => encode(toRestored(decode(head))),
  };
}

/** Returns `undefined` unless the snapshot is that of a split group. @throws DecoraftError `Corrupted` */
export function readSplitState({ sections }: ReplicaSnapshotHeader): SplitState | undefined {
  const head = sections.get(NAME);
  return head && readSection(NAME, () => decode(head));
}

/** Returns the state with which the child of a split starts: nothing, at a high index. */
export function createChildSnapshot(parent: string, index: number): Uint8Array {
  const sections = new Map([[NAME, encode(createSplitState(parent))]]);
  return concatBytes([headBytes(encodeHead({ ...EMPTY_HEAD, index, sections })), snapshotEnd()]);
}

/**
 * Prepares the state for a group that is restored from a backup. A copy starts again, and children receive the
 * settings and sessions again. The numbers continue: `features/replay/cut.ts` chooses states in which they fit.
 */
function toRestored(state: SplitState): SplitState {
  const links = state.links.map((link) => ({
    ...link,
    isOutdated: link.lane === 'state' && link.group !== state.parent,
  }));
  return { ...state, copy: state.copy && { ...state.copy, hasBegun: false }, links };
}

function encode(state: SplitState): Uint8Array {
  const writer = new ByteWriter();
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
  for (const { confirmed, group, incomplete, isOutdated, lane, outgoing, readyClasses, received } of links) {
    writer.text(group).text(lane).u53(received).u53(confirmed).u8(Number(isOutdated));
    writeItemParts(writeItemParts(writer, outgoing), incomplete);
    writer.text(JSON.stringify(readyClasses));
  }
  return writer.finish();
}

/** The result shares no memory with `bytes`. */
function decode(bytes: Uint8Array): SplitState {
  const reader = new ByteReader(bytes);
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

function writeCopy(writer: ByteWriter, copy: Copy): void {
  const { changed, changedRows, child, cursor, hasBegun, nextKept, rowCursor } = copy;
  writeCursor(writeChild(writer, child).u8(Number(hasBegun)).u53(nextKept), cursor);
  writeCursor(writer, rowCursor);
  for (const changes of [changed, changedRows]) {
    writer.u32(changes.size);
    for (const change of changes) writer.text(change);
  }
}

function readCopy(reader: ByteReader): Copy {
  return {
    child: readChild(reader),
    hasBegun: reader.u8() === 1,
    nextKept: reader.u53(),
    cursor: readCursor(reader),
    rowCursor: readCursor(reader),
    changed: new Set(readMany(reader, () => reader.text())),
    changedRows: new Set(readMany(reader, () => reader.text())),
  };
}

function readPurge(reader: ByteReader): SplitState['purge'] {
  const cursor = readCursor(reader);
  return cursor && { cursor, dueMs: reader.f64() };
}

function readLink(reader: ByteReader): NeighbourLink {
  const group = reader.text();
  const lane = reader.text() as Lane;
  const received = reader.u53();
  const confirmed = reader.u53();
  const isOutdated = reader.u8() === 1;
  const outgoing = readItemParts(reader);
  const incomplete = readItemParts(reader);
  const readyClasses = JSON.parse(reader.text()) as string[];
  const outgoingBytes = outgoing.reduce((sum, { bytes }) => sum + bytes.length, 0);
  return { group, lane, received, confirmed, isOutdated, outgoing, outgoingBytes, incomplete, readyClasses };
}
