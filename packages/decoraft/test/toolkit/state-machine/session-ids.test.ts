import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isBriefSession } from '../../../src/toolkit/protocol/index.js';
import { IndexOffset } from '../../../src/toolkit/state-machine/replica/index-offset.js';
import { getSemantics } from '../../../src/toolkit/state-machine/semantics/versions.js';

const [THIRD, FOURTH] = [getSemantics(3), getSemantics(4)];

/** An entry opens a session, activates version 4, or imports a dump that is this far ahead of the group. */
const entries = fc.array(
  fc.oneof(
    { arbitrary: fc.constant('open' as const), weight: 4 },
    { arbitrary: fc.constant('switch' as const), weight: 1 },
    { arbitrary: fc.constantFrom(1, 2, 3, 1e13), weight: 1 },
  ),
  { maxLength: 30 },
);

it('before version 4, the ID of a lease is its index, whatever the offset', () => {
  const offset = new IndexOffset();
  offset.found(1, Date.UTC(2030, 0));
  expect(offset.getSessionId(7, false, THIRD)).toBe(7);
  expect(offset.getSessionId(7, false, FOURTH)).toBe(7 + offset.value);
});

it('IDs rise, and one that a lagging leader has predicted never belongs to an earlier session', async () => {
  await fc.assert(
    fc.property(entries, (log) => {
      const offset = new IndexOffset();
      let semantics = THIRD;
      const opened: number[] = [];
      /** The IDs that a leader may predict for each index, by the entries that it has applied. */
      const predicted = log.map(() => new Set<number>());
      for (const [at, entry] of log.entries()) {
        for (let later = at; later < log.length; later++)
          predicted[later]!.add(offset.getSessionId(later + 1, false, semantics));
        if (entry === 'switch') {
          semantics = FOURTH;
          offset.switchTo(semantics, at + 1);
        }
        if (typeof entry === 'number')
          offset.raise(at + 1, at + 1 + offset.value + entry, semantics.sessions.minOffsetStep);
        if (entry !== 'open') continue;
        const id = offset.getSessionId(at + 1, false, semantics);
        expect(id).toBeGreaterThan(opened.at(-1) ?? 0);
        expect(opened.filter((earlier) => predicted[at]!.has(earlier))).toEqual([]);
        opened.push(id);
      }
    }),
    { examples: [[[2, 'switch', 'open', 'open', 'open']], [['switch', 2, 'open', 'open', 'open']]] },
  );
});

it('no lease gets the bit of brief sessions after the import of the highest index', () => {
  const offset = new IndexOffset();
  offset.raise(5, 2 ** 52);
  const [first, second] = [6, 7].map((index) => offset.getSessionId(index, false, FOURTH));
  const brief = offset.getSessionId(8, true, FOURTH);
  expect([first!, second!, brief].map(isBriefSession)).toEqual([false, false, true]);
  expect(second).toBe(first! + 1);
  expect(Number.isSafeInteger(brief)).toBe(true);
});
