import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { stableHash } from '../../../src/toolkit/base/index.js';
import {
  countSlots,
  getMovedRanges,
  getSlot,
  HashRing,
  type RingMember,
  SLOT_COUNT,
} from '../../../src/features/sharding/index.js';
import { createRendezvousNode, rendezvousHash } from '../../../src/features/sharding/ring.js';

const getNames = (count: number, prefix = 'node'): readonly string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}-${at}`);

/** Sets of ten names in common naming styles. */
const TENS: readonly (readonly [string, readonly string[]])[] = [
  ['numbers', getNames(10)],
  ['letters', 'abcdefghij'.split('')],
  ['addresses', getNames(10, '10.0.0.1:21')],
  ['regions', getNames(10, 'eu-west-1/rack')],
];

const without = (members: readonly string[], id: string): HashRing =>
  new HashRing(members.filter((member) => member !== id));

/** Number of slots by owner. */
function countOwnedSlots(ring: HashRing): ReadonlyMap<string | undefined, number> {
  const counts = new Map<string | undefined, number>();
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const owner = ring.ownerOfSlot(slot);
    counts.set(owner, (counts.get(owner) ?? 0) + 1);
  }
  return counts;
}

const text = fc.string({ unit: 'binary' });
const weights = fc.integer({ min: 0, max: 9 });
const members: fc.Arbitrary<readonly RingMember[]> = fc.uniqueArray(
  fc.record({ id: fc.string({ minLength: 1, maxLength: 6, unit: 'binary' }), weight: weights }),
  { maxLength: 12, selector: ({ id }) => id },
);

/** Reference implementation: picks the best score, using the built-in logarithm. */
function naiveOwner(all: readonly RingMember[], key: string): string | undefined {
  const slot = stableHash(key) >>> 14;
  const races = all
    .filter(({ weight }) => weight > 0)
    .map(({ id, weight }) => {
      const part = (rendezvousHash(slot, createRendezvousNode(id, weight)) + 0.5) / 2 ** 32;
      return { id, cost: -Math.log(part) / weight };
    });
  return races.toSorted((left, right) => left.cost - right.cost)[0]?.id;
}

describe('the owner of a key', () => {
  it('matches the reference implementation, for any members in any order', async () => {
    await fc.assert(
      fc.property(members, fc.array(text, { minLength: 1, maxLength: 20 }), (all, keys) => {
        const rings = [new HashRing(all), new HashRing(all.toReversed())];
        for (const key of keys) {
          const owner = naiveOwner(all, key);
          for (const ring of rings) expect([ring.ownerOf(key), ring.ownerOf(key)]).toEqual([owner, owner]);
        }
      }),
    );
  });

  it('never changes between releases', () => {
    const ring = new HashRing([...getNames(4), { id: 'large', weight: 2.5 }]);
    const keys = ['', 'a', 'user:1', 'user:2', 'Zürich', '日本', '__proto__'];
    expect(keys.map((key) => `${key} ${getSlot(key)} ${ring.ownerOf(key)}`)).toMatchInlineSnapshot(`
      [
        " 175353 node-1",
        "a 27138 node-2",
        "user:1 107665 node-2",
        "user:2 34308 node-0",
        "Zürich 177518 large",
        "日本 245778 large",
        "__proto__ 194215 node-0",
      ]
    `);
  });

  it('depends on the ratios of weights alone', async () => {
    await fc.assert(
      fc.property(members, text, fc.constantFrom(2, 1024, 0.25), (all, key, factor) => {
        const multiplied = all.map(({ id, weight }) => ({ id, weight: weight * factor }));
        expect(new HashRing(multiplied).ownerOf(key)).toBe(new HashRing(all).ownerOf(key));
      }),
    );
  });

  it('is undefined if no member has a weight above 0', () => {
    expect(new HashRing([]).ownerOf('a')).toBeUndefined();
    expect(new HashRing([{ id: 'a', weight: 0 }]).ownerOf('a')).toBeUndefined();
    expect(new HashRing([{ id: 'a', weight: 0 }]).ownersOf('a', 3)).toEqual([]);
  });
});

describe('the owners of copies', () => {
  it('are distinct, and each would own the key without its predecessors', async () => {
    await fc.assert(
      fc.property(members, text, fc.nat({ max: 12 }), (all, key, count) => {
        const owners = new HashRing(all).ownersOf(key, count);
        let left = all;
        for (const owner of owners) {
          expect(new HashRing(left).ownerOf(key)).toBe(owner);
          left = left.filter(({ id }) => id !== owner);
        }
        expect(owners).toHaveLength(Math.min(count, all.filter(({ weight }) => weight > 0).length));
      }),
    );
  });
});

describe.each(TENS)('with ten members named by %s', { tags: 'slow' }, (_, ids) => {
  const ring = new HashRing(ids);
  const [first = ''] = ids;

  it('each owns a tenth, within 5 percent', () => {
    const counts = countOwnedSlots(ring);
    for (const id of ids) expect(Math.abs(((counts.get(id) ?? 0) * 10) / SLOT_COUNT - 1)).toBeLessThan(0.05);
  });

  it('when one leaves, only its keys move: at most 1.3 times the ideal share', { tags: 'sampled' }, () => {
    for (const id of ids.slice(0, scaled(ids.length))) {
      const after = without(ids, id);
      const moves = getMovedRanges(ring, after);
      expect(countSlots(moves) / (SLOT_COUNT / 10)).toBeLessThanOrEqual(1.3);
      expect(new Set(moves.map(({ from }) => from))).toEqual(new Set([id]));
      const keys = Array.from({ length: 20_000 }, (__, at) => `key-${at}`);
      const movedKeys = keys.filter((key) => ring.ownerOf(key) !== after.ownerOf(key));
      expect(movedKeys.every((key) => ring.ownerOf(key) === id)).toBe(true);
      expect(movedKeys.length / (keys.length / 10)).toBeLessThanOrEqual(1.3);
    }
  });

  it('when a member joins, at most 1.3 times the ideal share moves, and only to that member', () => {
    const moves = getMovedRanges(ring, new HashRing([...ids, 'a new one']));
    expect(countSlots(moves) / (SLOT_COUNT / 11)).toBeLessThanOrEqual(1.3);
    expect(new Set(moves.map(({ to }) => to))).toEqual(new Set(['a new one']));
  });

  it.each([
    ['1, 2, 3, …', (at: number) => at + 1],
    ['half of them twice the others', (at: number) => 1 + (at % 2)],
    ['one weighs less than half of each other', (at: number) => (at === 0 ? 0.4 : 1)],
  ])('weights are respected within 5 percent: %s', (__, getWeight) => {
    const weighted = new HashRing(ids.map((id, at) => ({ id, weight: getWeight(at) })));
    const counts = countOwnedSlots(weighted);
    for (const id of ids) {
      const share = (counts.get(id) ?? 0) / SLOT_COUNT;
      expect(Math.abs(share / weighted.shareOf(id) - 1)).toBeLessThan(0.05);
    }
  });

  it('a member whose weight grows gains keys and loses none', () => {
    const heavier = new HashRing(ids.map((id) => ({ id, weight: id === first ? 3 : 1 })));
    const moves = getMovedRanges(ring, heavier);
    expect(new Set(moves.map(({ to }) => to))).toEqual(new Set([first]));
    const ideal = heavier.shareOf(first) - 0.1;
    expect(Math.abs(countSlots(moves) / SLOT_COUNT / ideal - 1)).toBeLessThan(0.05);
  });

  it('a member of weight 0 owns nothing and does not affect the others', () => {
    const emptied = new HashRing(ids.map((id) => ({ id, weight: id === first ? 0 : 1 })));
    expect(getMovedRanges(emptied, without(ids, first))).toEqual([]);
    expect(emptied.shareOf(first)).toBe(0);
  });
});

describe('moved ranges', () => {
  it('contain exactly the slots that change owner, each once', () => {
    const [before, after] = [new HashRing(['a', 'b']), new HashRing(['a', 'b', 'c'])];
    const range = { firstSlot: 1_000, lastSlot: 1_999 };
    const movesBySlot = new Map<number, readonly unknown[]>();
    for (const { firstSlot, from, lastSlot, to } of getMovedRanges(before, after, range)) {
      for (let slot = firstSlot; slot <= lastSlot; slot++) {
        expect(movesBySlot.has(slot)).toBe(false);
        movesBySlot.set(slot, [from, to]);
      }
    }
    for (let slot = range.firstSlot; slot <= range.lastSlot; slot++) {
      const owners = [before.ownerOfSlot(slot), after.ownerOfSlot(slot)];
      expect(movesBySlot.get(slot)).toEqual(owners[0] === owners[1] ? undefined : owners);
    }
    expect([...movesBySlot.keys()].every((slot) => slot >= 1_000 && slot < 2_000)).toBe(true);
  });

  it('are empty between equal rings, and cover all slots after an empty ring', () => {
    const ring = new HashRing(['a']);
    expect(getMovedRanges(ring, new HashRing(['a']))).toEqual([]);
    expect(getMovedRanges(new HashRing([]), ring)).toEqual([
      { firstSlot: 0, lastSlot: SLOT_COUNT - 1, from: undefined, to: 'a' },
    ]);
  });
});

describe('invalid arguments', () => {
  const ring = new HashRing(['a']);

  it.each<readonly [string, () => unknown, RegExp]>([
    ['one id twice', () => new HashRing(['a', { id: 'a', weight: 2 }]), /duplicate member a/],
    ['no id', () => new HashRing(['']), /the ID of a member must be a non-empty string, got ""/],
    [
      'a number',
      () => new HashRing([7 as never]),
      /the ID of a member must be a non-empty string, got undefined/,
    ],
    ['a negative weight', () => new HashRing([{ id: 'a', weight: -1 }]), /weight of a .*, got -1/],
    ['a weight too small', () => new HashRing([{ id: 'a', weight: 1e-9 }]), /weight of a .*, got 1e-9/],
    ['no weight', () => new HashRing([{ id: 'a', weight: NaN }]), /weight of a .*, got NaN/],
    ['a key that is not a string', () => ring.ownerOf(1 as never), /a key must be a string, got number/],
    ['a slot out of range', () => ring.ownerOfSlot(SLOT_COUNT), /a slot must be .*, got 262144/],
    [
      'a fractional number of copies',
      () => ring.ownersOf('k', 0.5),
      /count must be an integer of at least 0, got 0.5/,
    ],
    [
      'a reversed range',
      () => getMovedRanges(ring, ring, { firstSlot: 2, lastSlot: 1 }),
      /invalid slots 2 to 1/,
    ],
  ])('%s is rejected with a specific message', (_, call, message) => {
    expect(call).toThrow(message);
    expect(call).toThrow(/^InvalidArgument: /);
  });
});
