import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { createDelta } from '../../../src/toolkit/host/services/delta-writer.js';
import { applyDelta } from '../../../src/toolkit/protocol/index.js';
import { encodeValue } from '../../../src/toolkit/rpc/index.js';

it('a delta turns the old bytes into the new ones', { tags: 'sampled' }, async () => {
  // Few distinct blocks, so that anchors are found, also in wrong places.
  const blocks = fc.array(fc.tuple(fc.nat(3), fc.nat(200)), { maxLength: 30, size: 'max' });
  const bytes = blocks.map((list) =>
    Uint8Array.from(list.flatMap(([step, length]) => Array.from({ length }, (_, at) => at * step))),
  );
  await fc.assert(
    fc.property(bytes, bytes, (old, value) => {
      expect(applyDelta(old, createDelta(old, value))).toEqual(value);
    }),
    { numRuns: scaled(300) },
  );
});

interface Row {
  readonly id: string;
  balance: number;
}

it.each<[string, (rows: Row[]) => unknown]>([
  ['changed', (rows) => (rows.at(5_000)!.balance = -0.5)],
  ['appended', (rows) => rows.push({ id: 'new', balance: 0 })],
  ['removed', (rows) => rows.splice(2_500, 1)],
  ['moved', (rows) => rows.unshift(...rows.splice(7_000, 1))],
  ['changed in four places', (rows) => [0, 3_000, 6_000, 9_999].map((at) => (rows.at(at)!.balance = -1))],
])('one row that is %s costs under 1 kB in a list of 10,000', (_, change) => {
  const rows = Array.from({ length: 10_000 }, (_row, at) => ({
    id: `account-${at}`,
    balance: at,
    city: 'Bern',
  }));
  const old = encodeValue(rows).slice();
  change(rows);
  expect(createDelta(old, encodeValue(rows)).length).toBeLessThan(1_000);
});
