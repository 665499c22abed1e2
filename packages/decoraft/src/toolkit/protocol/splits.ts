/**
 * A split divides the entities of a group by the hashes of their partitions, called slots. The groups form a tree:
 * each child holds slots that its parent has held before. The root keeps the name that users know, the single
 * machines, the named subscriptions, and the life cycle of leases. `features/split/` has the algorithm.
 */
import {
  type ByteReader,
  type ByteWriter,
  DecoraftError,
  getDetail,
  hasCode,
  stableHash,
} from '../base/index.js';

/** The end of the range that an unsplit group holds. */
export const SLOT_COUNT = 2 ** 32;
/** The most groups of one tree, including its root. */
export const MAX_SPLIT_PARTS = 64;

/** The slots from `from` up to, not including, `to`. */
export interface SlotRange {
  readonly from: number;
  readonly to: number;
}

export const ALL_SLOTS: SlotRange = { from: 0, to: SLOT_COUNT };

/** A group, and the slots that it has received from its parent. Its own children may hold some of them now. */
export interface ChildGroup extends SlotRange {
  readonly group: string;
}

/** Takes the result of `getPartition`, which for most classes is the key. Never change this. */
export const getSlot = (partition: string): number => stableHash(partition);

export const hasSlot = ({ from, to }: SlotRange, slot: number): boolean => from <= slot && slot < to;

export const writeSlots = (writer: ByteWriter, { from, to }: SlotRange): ByteWriter =>
  writer.u53(from).u53(to);

export const readSlots = (reader: ByteReader): SlotRange => ({ from: reader.u53(), to: reader.u53() });

const CHILD_SUFFIX = /--\d+$/;

/** Returns `rooms` for `rooms--2`, and for `rooms` itself. */
export const getRootGroup = (group: string): string => group.replace(CHILD_SUFFIX, '');

export const isChildGroup = (group: string): boolean => CHILD_SUFFIX.test(group);

/** Returns 2 for `rooms--2`, and 1 for `rooms` itself. A child has a higher number than its parent. */
export const getPartNumber = (group: string): number =>
  isChildGroup(group) ? Number(group.split('--').at(-1)) : 1;

/** @throws DecoraftError `InvalidArgument` for a name that only a split may give. */
export function assertNotChildGroup(group: string): void {
  if (!isChildGroup(group)) return;
  const message = `the group name ${group} ends with two dashes and a number, like the groups that a split creates; choose another name`;
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * The call has had no effect, and never will in this group. Clients repeat it in the child.
 *
 * @param isPartitioned Lets the client compute the slots of the machine that it has called.
 */
export function createMovedError({ from, group, to }: ChildGroup, isPartitioned: boolean): DecoraftError {
  const message = `the entity has moved to the group ${group}; call it with a generated client, which follows`;
  const data = { child: { group, from, to }, isPartitioned };
  return new DecoraftError('Moved', message, { data });
}

/** Returns the child that an error of {@link createMovedError} names. */
export function findMovedTo(thrown: unknown): ChildGroup | undefined {
  return hasCode(thrown, 'Moved') ? (getDetail(thrown, 'child') as ChildGroup | undefined) : undefined;
}

/** The outcome of ending an unknown subscription, in a group with children. It is `true` in MessagePack. */
export const MAY_HAVE_MOVED = { kind: 'value', value: /* @__PURE__ */ Uint8Array.of(0xc3) } as const;

/** The response to `GROUP_METHOD.children`. */
export interface SplitInfo {
  /** See `BatchResponse.cluster`. */
  readonly cluster: number;
  /** The last entry that the node has applied. */
  readonly index: number;
  readonly children: readonly ChildGroup[];
  /** Rises whenever the limits, machines or named subscriptions of the root change, and reach this group. */
  readonly settingsIndex: number;
  /** The hashes of all names of the partitioned machines. */
  readonly partitioned: readonly number[];
  /** The same for the machines that stay in the root. */
  readonly inRoot: readonly number[];
  /** The messages that are ready to run here, and those that go to neighbours. */
  readonly queues: readonly QueueProgress[];
  /** The messages that go to each neighbour: first the parent, also in the root, and then the `children`. */
  readonly links: readonly QueueProgress[];
}

/** The items of a queue have rising numbers. */
export interface QueueProgress {
  /** No item has had a higher number yet. */
  readonly added: number;
  /** No item up to this number is still queued. */
  readonly done: number;
}

/**
 * The queues from a group to a neighbour in the tree. A message may wait for an upgrade, and an event for a
 * consumer, so each kind has its own, and neither delays the `state`: entities, leases and settings.
 */
export type Lane = 'state' | 'messages' | 'events';

/** A piece of an item in a queue between two groups. Most items have one. */
export interface ItemPart {
  /** Rises with each part that a group sends, perhaps with gaps. */
  readonly number: number;
  /** The position of `bytes` in the item. */
  readonly offset: number;
  readonly isLast: boolean;
  readonly bytes: Uint8Array;
}

/** Proposed by the leader: starts to copy the entities from the slot `from` on to a new group. */
interface StartSplitProposal {
  readonly kind: 'split.start';
  readonly group: string;
  readonly from: number;
}

/** Proposed by the leader for the leader of the neighbour `group`: the start of its queue. */
export interface DeliverProposal {
  readonly kind: 'split.deliver';
  readonly group: string;
  readonly lane: Lane;
  readonly parts: readonly ItemPart[];
}

/** The response to a {@link DeliverProposal}. */
export interface Receipt {
  /** The number of the last part that the receiver has taken. */
  readonly through: number;
  /** A hash of the receiver's versions of the entity classes; empty once it has its slots. */
  readonly tables: string;
  /** Set if the next item must be sent again later. */
  readonly waitsFor?: string | undefined;
}

/** Proposed by the leader when the neighbour `group` has committed a delivery. */
export interface DeliveredProposal extends Pick<Receipt, 'tables' | 'through'> {
  readonly kind: 'split.confirm';
  readonly group: string;
  readonly lane: Lane;
}

export type SplitProposal = StartSplitProposal | DeliverProposal | DeliveredProposal;

export const isSplitProposal = (proposal: { readonly kind: string }): proposal is SplitProposal =>
  proposal.kind.startsWith('split.');
