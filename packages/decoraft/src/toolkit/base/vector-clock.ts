import { DecoraftError } from './errors.js';
import { compareText } from './ordering.js';

/**
 * Number of events of each node that a history contains. A missing node counts as zero. Plain data: may be a
 * field of a state machine, an argument or a result. Any string may be the name of a node.
 */
export type VectorClock = ReadonlyMap<string, number>;

/** How two clocks compare. Exactly one of these holds. */
export type ClockRelation = 'equal' | 'before' | 'after' | 'concurrent';

/** A clock in a form that JSON supports. Equal clocks have equal encodings. */
export type EncodedClock = readonly (readonly [node: string, count: number])[];

/**
 * Functions on vector clocks, which tell whether one history contains another, without a wall clock. All are
 * pure: they never change their arguments and return the same result on every node.
 *
 * All throw DecoraftError `InvalidArgument` for an invalid clock, node name or count.
 *
 * ```ts
 * const mine = vectorClock.increment(vectorClock.zero, 'a');
 * vectorClock.compare(mine, vectorClock.merge(mine, theirs)); // 'before', or 'equal'
 * ```
 */
export const vectorClock = {
  /** The clock of an empty history. */
  get zero(): VectorClock {
    return new Map();
  },

  /** Counts one more event of `node`. Counts end at 2^53 - 1. */
  increment(clock: VectorClock, node: string): VectorClock {
    checkClock(clock);
    if (typeof node !== 'string') throw invalid(`a node's name must be a string, got ${format(node)}`);
    const count = getCount(clock, node) + 1;
    checkCount(node, count);
    return new Map(clock).set(node, count);
  },

  /** Merges two histories: the higher count of each node. Commutative, associative and idempotent. */
  merge(one: VectorClock, other: VectorClock): VectorClock {
    checkClock(one);
    checkClock(other);
    const merged = new Map(one);
    for (const [node, count] of other) if (count > getCount(one, node)) merged.set(node, count);
    return merged;
  },

  /**
   * Compares two histories: `before` if `other` contains all of `one` and more; `after` in the reverse case;
   * `concurrent` if each has events that the other lacks.
   */
  compare(one: VectorClock, other: VectorClock): ClockRelation {
    checkClock(one);
    checkClock(other);
    const hasMore = exceeds(one, other);
    const hasLess = exceeds(other, one);
    if (hasMore) return hasLess ? 'concurrent' : 'after';
    return hasLess ? 'before' : 'equal';
  },

  /** Encodes a clock as arrays, sorted by node, without zeros. Equal clocks have equal encodings. */
  encode(clock: VectorClock): EncodedClock {
    checkClock(clock);
    const counted = [...clock].filter(([, count]) => count > 0);
    return counted.toSorted(([left], [right]) => compareText(left, right));
  },

  /** Decodes the output of {@link encode}, in any order. Rejects duplicate nodes. */
  decode(encoded: unknown): VectorClock {
    if (!Array.isArray(encoded)) {
      throw invalid(`an encoded clock must be an array of [node, count], got ${format(encoded)}`);
    }
    const clock = new Map<string, number>();
    for (const entry of encoded as readonly unknown[]) {
      if (!isPair(entry)) throw invalid(`an entry must be [node, count], got ${format(entry)}`);
      const [node, count] = entry;
      checkEntry(node, count);
      if (clock.has(node)) throw invalid(`duplicate node ${node}`);
      clock.set(node, count as number);
    }
    return clock;
  },
} as const;

const getCount = (clock: VectorClock, node: string): number => clock.get(node) ?? 0;

/** Whether any node has a higher count in `one` than in `other`. */
function exceeds(one: VectorClock, other: VectorClock): boolean {
  for (const [node, count] of one) if (count > getCount(other, node)) return true;
  return false;
}

function checkClock(clock: unknown): void {
  if (!(clock instanceof Map)) throw invalid(`a clock must be a Map of counts by node, got ${format(clock)}`);
  for (const [node, count] of clock as Map<unknown, unknown>) checkEntry(node, count);
}

function checkEntry(node: unknown, count: unknown): asserts node is string {
  if (typeof node !== 'string') throw invalid(`a node's name must be a string, got ${format(node)}`);
  checkCount(node, count);
}

function checkCount(node: string, count: unknown): void {
  if (Number.isSafeInteger(count) && (count as number) >= 0) return;
  throw invalid(`the count of node ${node} must be an integer from 0 to 2^53 - 1, got ${format(count)}`);
}

const isPair = (entry: unknown): entry is readonly [unknown, unknown] =>
  Array.isArray(entry) && entry.length === 2;

/** As JSON, except for numbers: JSON has no NaN and no Infinity. */
const format = (value: unknown): string =>
  typeof value === 'number' ? String(value) : (JSON.stringify(value) ?? typeof value);

const invalid = (message: string): DecoraftError =>
  new DecoraftError('InvalidArgument', `vector clock: ${message}`);
