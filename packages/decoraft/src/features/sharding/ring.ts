import { compareText, DecoraftError, hash128, stableHash } from '../../toolkit/base/index.js';

/** A member with its hash for the draws. */
export interface RendezvousNode {
  readonly id: string;
  readonly weight: number;
  readonly seed: number;
  readonly tweak: number;
}

const GOLDEN_RATIO = 0x9e37_79b1;

const UTF8 = new TextEncoder();

/** Uses 64 bits of the ID's hash, so that two members practically never draw the same numbers. */
export function createRendezvousNode(id: string, weight: number): RendezvousNode {
  const hash = hash128(UTF8.encode(id));
  return { id, weight, seed: parseInt(hash.slice(0, 8), 16), tweak: parseInt(hash.slice(8, 16), 16) };
}

/**
 * The number that a member draws for a slot: unsigned, 32 bits. Murmur3's finalizer, once for each word.
 * Never change it.
 */
export function rendezvousHash(slot: number, { seed, tweak }: RendezvousNode): number {
  return finalize(finalize(Math.imul(slot + 1, GOLDEN_RATIO) ^ seed) ^ tweak) >>> 0;
}

function finalize(word: number): number {
  let hash = Math.imul(word ^ (word >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return hash ^ (hash >>> 16);
}

/**
 * Weights a draw so that draws of different weights can be compared: the lowest cost wins. With the draw as a
 * fraction `u` of 1, the cost is `-log2(u) / weight`. This is an exponential race, which each member wins in
 * proportion to its weight.
 */
function getRendezvousCost(drawn: number, weight: number): number {
  return (32 - computeLog2(drawn)) / weight;
}

/**
 * Computes the binary logarithm of `drawn + 1/2` with additions, multiplications and divisions only, because
 * they are exact in every engine. `Math.log` is not, and clients that differ in the last bit would disagree
 * about owners.
 */
function computeLog2(drawn: number): number {
  if (drawn === 0) return -1;
  const exponent = 31 - Math.clz32(drawn);
  const power = (1 << exponent) >>> 0;
  // Series of the inverse hyperbolic tangent for arguments up to 1/3. Omits terms below 1e-12.
  const root = (drawn + 0.5 - power) / (drawn + 0.5 + power);
  const square = root * root;
  let sum = 0;
  for (let at = 0; at < COEFFICIENTS.length; at++) sum = sum * square + (COEFFICIENTS[at] ?? 0);
  return exponent + root * sum;
}

const LOG2_OF_E = 1.442_695_040_888_963_4;
/** Coefficients of the series, in descending order. */
const COEFFICIENTS = [23, 21, 19, 17, 15, 13, 11, 9, 7, 5, 3, 1].map((odd) => (2 * LOG2_OF_E) / odd);

/** A member that owns keys in proportion to its weight. A weight of 0 owns none. */
export interface RingMember {
  readonly id: string;
  readonly weight: number;
}

const SLOT_BITS = 18;

/** Number of slots into which all keys are hashed: 262,144. All keys of a slot have the same owner. Never change it. */
export const SLOT_COUNT = 2 ** SLOT_BITS;

/** Returns the slot of a key. @throws DecoraftError `InvalidArgument` if the key is not a string. */
export function getSlot(key: string): number {
  if (typeof key !== 'string') throw invalid(`a key must be a string, got ${typeof key}`);
  return stableHash(key) >>> (32 - SLOT_BITS);
}

const MEMBERS_LIMIT = 10_000;
/** Marks slots whose owner has not been computed yet. Higher than any index of a member. */
const NOT_COMPUTED = 0xffff;

/**
 * Maps keys to owners: a pure function of the members and their weights, in any order. Uses weighted
 * rendezvous hashing: for every slot, each member draws a number, and the best draw wins. As a result:
 *
 * - When a member leaves, only its own keys move, each to the member with the second-best draw. When a member
 *   joins, keys only move to it.
 * - Members own keys in proportion to their weights, without virtual nodes. With 262,144 slots, the deviation
 *   is below 5 % for members with at least 1/40 of the total weight, in all but one of ten thousand rings.
 *
 * Immutable. Owners are computed on first use and cached.
 */
export class HashRing {
  /** Sorted by ID. Includes members of weight 0. */
  readonly members: readonly RingMember[];
  readonly #candidates: readonly RendezvousNode[];
  readonly #isUnweighted: boolean;
  #owners: Uint16Array | undefined;

  /**
   * @param members IDs with weight 1, or members with weights: 0, or 0.001 to 1,000,000. Only ratios of
   *   weights matter.
   * @throws DecoraftError `InvalidArgument` for an invalid ID or weight, a duplicate ID, and more than 10,000
   *   members.
   */
  constructor(members: Iterable<string | RingMember>) {
    const all = [...members].map(readMember).toSorted((left, right) => compareText(left.id, right.id));
    if (all.length > MEMBERS_LIMIT) {
      throw invalid(`a ring must have at most ${MEMBERS_LIMIT} members, got ${all.length}`);
    }
    for (const [at, { id }] of all.entries()) {
      if (all[at + 1]?.id === id) throw invalid(`duplicate member ${id}`);
    }
    this.members = all;
    this.#candidates = all
      .filter(({ weight }) => weight > 0)
      .map(({ id, weight }) => createRendezvousNode(id, weight));
    const [first] = this.#candidates;
    this.#isUnweighted = this.#candidates.every(({ weight }) => weight === first?.weight);
  }

  /** Returns the owner of a key; `undefined` if no member has a weight above 0. */
  ownerOf(key: string): string | undefined {
    return this.ownerOfSlot(getSlot(key));
  }

  /**
   * Returns the members that should store copies of a key, starting with the owner. Each would be the owner
   * without those before it.
   *
   * @param count Maximum number of members. Returns fewer if fewer have a weight above 0.
   */
  ownersOf(key: string, count: number): readonly string[] {
    if (!Number.isInteger(count) || count < 0) {
      throw invalid(`count must be an integer of at least 0, got ${count}`);
    }
    const slot = getSlot(key);
    const costs = this.#candidates.map((candidate, at) => ({ at, cost: this.#cost(slot, candidate) }));
    costs.sort((left, right) => left.cost - right.cost || left.at - right.at);
    return costs.slice(0, count).map(({ at }) => this.#idAt(at));
  }

  /** Returns the owner of a slot, from 0 to {@link SLOT_COUNT} - 1. */
  ownerOfSlot(slot: number): string | undefined {
    if (this.#candidates.length === 0) return undefined;
    if (!(slot >= 0 && slot < SLOT_COUNT && Number.isInteger(slot)))
      throw invalid(`a slot must be an integer from 0 to ${SLOT_COUNT - 1}, got ${slot}`);
    this.#owners ??= new Uint16Array(SLOT_COUNT).fill(NOT_COMPUTED);
    const known = this.#owners[slot] ?? NOT_COMPUTED;
    if (known !== NOT_COMPUTED) return this.#idAt(known);
    const winner = this.#findWinner(slot);
    this.#owners[slot] = winner;
    return this.#idAt(winner);
  }

  /** Returns a member's fraction of the total weight, from 0 to 1: its expected share of all keys. */
  shareOf(id: string): number {
    const total = this.members.reduce((sum, { weight }) => sum + weight, 0);
    return total === 0 ? 0 : (this.members.find((member) => member.id === id)?.weight ?? 0) / total;
  }

  #findWinner(slot: number): number {
    let winner = 0;
    let best = Infinity;
    let at = 0;
    for (const candidate of this.#candidates) {
      const cost = this.#cost(slot, candidate);
      // Equal costs: the first member wins, since members are sorted.
      if (cost < best) {
        winner = at;
        best = cost;
      }
      at += 1;
    }
    return winner;
  }

  /** With equal weights, compares the draws directly. */
  #cost(slot: number, candidate: RendezvousNode): number {
    const drawn = rendezvousHash(slot, candidate);
    return this.#isUnweighted ? -drawn : getRendezvousCost(drawn, candidate.weight);
  }

  #idAt(at: number): string {
    return this.#candidates[at]?.id ?? '';
  }
}

function readMember(given: string | RingMember): RingMember {
  if (typeof given === 'string') return { id: checkId(given), weight: 1 };
  const { id, weight } = given;
  return { id: checkId(id), weight: checkWeight(weight, id) };
}

function checkId(id: unknown): string {
  if (typeof id === 'string' && id !== '') return id;
  throw invalid(`the ID of a member must be a non-empty string, got ${JSON.stringify(id)}`);
}

/** @throws DecoraftError `InvalidArgument` with the ID of the member. */
export function checkWeight(weight: unknown, id: string): number {
  if (weight === 0 || (typeof weight === 'number' && weight >= MIN_WEIGHT && weight <= MAX_WEIGHT))
    return weight;
  throw invalid(
    `the weight of ${id} must be 0 or a number from ${MIN_WEIGHT} to ${MAX_WEIGHT}, got ${String(weight)}`,
  );
}

const MIN_WEIGHT = 0.001;
const MAX_WEIGHT = 1_000_000;

const invalid = (message: string): DecoraftError => new DecoraftError('InvalidArgument', `ring: ${message}`);

/** Consecutive slots that moved from one owner to another. */
export interface MovedRange {
  readonly firstSlot: number;
  readonly lastSlot: number;
  /** `undefined` if the slots had no owner, or have none any longer. */
  readonly from: string | undefined;
  readonly to: string | undefined;
}

/** Consecutive slots, including both ends. */
export interface SlotRange {
  readonly firstSlot: number;
  readonly lastSlot: number;
}

const ALL_SLOTS: SlotRange = { firstSlot: 0, lastSlot: SLOT_COUNT - 1 };

/**
 * Compares two rings and returns the slots whose owner differs. Pure. Ranges are rarely longer than a few
 * slots, because neighbours have independent owners: to move data, iterate the keys once and compare their
 * owners in both rings.
 *
 * @param range Slots to compare. All by default.
 * @throws DecoraftError `InvalidArgument` for an invalid range.
 */
export function getMovedRanges(
  before: HashRing,
  after: HashRing,
  range: SlotRange = ALL_SLOTS,
): readonly MovedRange[] {
  checkRange(range);
  const { firstSlot, lastSlot } = range;
  const ranges: MovedRange[] = [];
  for (let slot = firstSlot; slot <= lastSlot; slot++) {
    const from = before.ownerOfSlot(slot);
    const to = after.ownerOfSlot(slot);
    if (from === to) continue;
    const last = ranges.at(-1);
    if (last && last.lastSlot === slot - 1 && last.from === from && last.to === to) {
      ranges[ranges.length - 1] = { ...last, lastSlot: slot };
    } else {
      ranges.push({ firstSlot: slot, lastSlot: slot, from, to });
    }
  }
  return ranges;
}

/** @throws DecoraftError `InvalidArgument` */
export function checkRange({ firstSlot, lastSlot }: SlotRange): void {
  const areSlots = [firstSlot, lastSlot].every(
    (slot) => Number.isInteger(slot) && slot >= 0 && slot < SLOT_COUNT,
  );
  if (areSlots && firstSlot <= lastSlot) return;
  throw invalid(`invalid slots ${firstSlot} to ${lastSlot}; use 0 to ${SLOT_COUNT - 1}`);
}

/** Total number of slots in the ranges. */
export function countSlots(ranges: readonly SlotRange[]): number {
  return ranges.reduce((sum, { firstSlot, lastSlot }) => sum + lastSlot - firstSlot + 1, 0);
}
