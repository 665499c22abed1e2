import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { getErrorMessage, type Random, seededRandom } from '../../../src/toolkit/base/index.js';
import { createArgumentsEncoder, readArguments } from '../../../src/toolkit/protocol/index.js';
import { decodeValue } from '../../../src/toolkit/rpc/index.js';
import { isSameValue } from '../rpc/support/same-value.js';
import {
  disturbed,
  mutated,
  randomArguments,
  type RandomOperation,
  randomOperation,
} from './support/random-values.js';
import { decodePositional } from './support/reference-decoder.js';
import { encodePositional } from './support/reference-encoder.js';
import { scaled } from '../../../../../test/support/seeds.js';

test(
  'composed codecs agree with the reference on random types, values and forged bytes',
  { tags: 'sampled' },
  async () => {
    let fitting = 0;
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 0xffff_ffff }), (seed) => {
        const random = seededRandom(seed);
        fitting += expectAlike(random, randomOperation(random), 8);
      }),
      { numRuns: scaled(400) },
    );
    expect(fitting).toBeGreaterThan(scaled(1_000));
  },
);

/** @returns How many of the random arguments fitted. */
function expectAlike(random: Random, one: RandomOperation, rounds: number): number {
  const { operation, types } = one;
  const encode = createArgumentsEncoder(operation, types);
  const decodeBoth = (bytes: Uint8Array): unknown => {
    const reference = getOutcome(() => decodePositional(operation, types, bytes, 'a.run'));
    expectSame(
      getOutcome(() => readArguments({ ...one, where: 'a.run' }, bytes, { decode: decodeValue })),
      reference,
    );
    return reference;
  };
  let fitting = 0;
  for (let round = 0; round < rounds; round++) {
    const args = randomArguments(random, one);
    const bytes = encodePositional(operation, types, args);
    expectSame(encode?.(args), bytes);
    const other = disturbed(random, args);
    if (Array.isArray(other)) expectSame(encode?.(other), encodePositional(operation, types, other));
    if (!bytes) continue;
    fitting++;
    expectSame(decodeBoth(bytes), { value: args }, 'in any order');
    for (let change = 0; change < 4; change++) decodeBoth(mutated(random, bytes));
  }
  return fitting;
}

function getOutcome(run: () => unknown): unknown {
  try {
    return { value: run() };
  } catch (thrown) {
    return { message: getErrorMessage(thrown) };
  }
}

function expectSame(left: unknown, right: unknown, order?: 'in any order'): void {
  // Much faster than vitest's comparison, which only runs to describe a difference.
  if (!isSameValue(left, right, order)) expect(left).toStrictEqual(right);
}
