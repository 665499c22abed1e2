import { NO_BYTES } from '../../toolkit/base/index.js';
import {
  type ChildGroup,
  type ItemPart,
  type Lane,
  type MachineId,
  SLOT_COUNT,
} from '../../toolkit/protocol/index.js';

/** A position in the entities or rows of all machines, which are sorted by machine ID, then by key. */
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
  /** The same two for the rows of their tables. */
  rowCursor: Cursor | undefined;
  readonly changedRows: Set<string>;
  /** The number of the first idempotency key that was not sent. */
  nextKept: number;
}

/** See {@link Copy.changed}. */
export function parseChange(change: string): readonly [machine: MachineId, key: string] {
  const end = change.indexOf('/');
  return [Number(change.slice(0, end)) as MachineId, change.slice(end + 1)];
}

/** Both directions of one lane between this group and a neighbour. */
export interface NeighbourLink {
  readonly group: string;
  readonly lane: Lane;
  /** The parts that the neighbour has not confirmed. */
  outgoing: ItemPart[];
  outgoingBytes: number;
  /** The number of the last part that the neighbour has confirmed. A restore compares it with `received`. */
  confirmed: number;
  /** Whether a child has missed a change of sessions or settings. It receives them all when there is room. */
  isOutdated: boolean;
  /** The number of the last part from the neighbour. */
  received: number;
  /** The parts of an item from the neighbour whose last part is missing. */
  incomplete: ItemPart[];
  /** The last `ReadyItem` that a child has sent through this link. */
  readyClasses: readonly string[];
}

/** The place of a group in a tree of split groups. Part of the replicated state. */
export interface SplitState {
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
  readonly links: NeighbourLink[];
}

/** @param parent By default, the state of a root before its first split. */
export function createSplitState(parent = ''): SplitState {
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
