import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { Secret } from '../../../src/toolkit/base/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { checkEvent } from '../../../src/toolkit/state-machine/events/checked-event.js';
import { EventWalk } from '../../../src/toolkit/state-machine/events/event-walk.js';
import { VERSION_4 } from '../../../src/toolkit/state-machine/semantics/version-4.js';
import { carried } from '../rpc/support/random-data.js';

function walk(value: unknown, makesCopies = false) {
  const encode = vi.fn(encodeValue);
  const own = new EventWalk({ encode, decode: decodeValue }, makesCopies);
  const copy = own.add(value);
  return {
    copy,
    measures: { hash: own.digest.value, bytes: own.bytes },
    encodings: encode.mock.calls.length,
  };
}

const nest = (levels: number): unknown => (levels === 0 ? 1 : [nest(levels - 1)]);

it('measures each value equally with and without a copy, and encodes nothing', async () => {
  await fc.assert(
    fc.property(carried.value, (value) => {
      const [plain, copying] = [walk(value), walk(value, true)];
      expect(copying.measures).toEqual(plain.measures);
      expect(plain.encodings + copying.encodings).toBe(0);
      expect(encodeValue(copying.copy)).toEqual(encodeValue(value));
    }),
    { numRuns: 500 },
  );
});

it.each<[string, unknown]>([
  ['ASCII', 'x'.repeat(3_000)],
  ['other text', 'é€😀'.repeat(1_000)],
  ['small numbers', Array.from({ length: 1_000 }, (_, at) => at % 100)],
  ['large numbers', Array.from({ length: 1_000 }, (_, at) => 2 ** 20 + at)],
  ['fractions', Array.from({ length: 1_000 }, (_, at) => at + 0.5)],
  ['rows', Array.from({ length: 100 }, (_, id) => ({ id, title: 'a task', due: new Date(2e12) }))],
  ['bytes', new Float32Array(1_000)],
  ['a secret', new Secret('x'.repeat(1_000))],
])('weighs %s a little less than the encoder', (_, value) => {
  const ratio = walk(value).measures.bytes / encodeValue(value).length;
  expect(ratio).toBeGreaterThan(0.95);
  expect(ratio).toBeLessThanOrEqual(1);
});

it('hashes different values differently', () => {
  const values = [
    [0, -0, 1, '1', 1n, true, 'true', null, undefined, new Date(1), new Secret('1'), new Secret('2')],
    [[1], new Set([1]), { 0: 1 }, { 1: 1 }, new Map([[0, 1]]), [[1], 2], [[1, 2]]],
    [Uint8Array.of(1), Int8Array.of(1), Uint8Array.of(2), Uint8Array.of(1).buffer],
  ].flat();
  expect(new Set(values.map((value) => walk(value).measures.hash)).size).toBe(values.length);
});

it('has the measures on which logs of version 4 depend', () => {
  const value = {
    primitives: [undefined, null, true, -0, Number.NaN, 200, 70_000, 0.5, 2n ** 70n, 'é😀\ud800'],
    objects: new Map<unknown, unknown>([
      [new Date(1), new Set([Float64Array.of(Number.NaN), new Secret('x')])],
    ]),
  };
  expect(walk(value).measures).toMatchInlineSnapshot(`
    {
      "bytes": 89,
      "hash": 1337057678,
    }
  `);
});

it.each<[string, unknown]>([
  ['value.save cannot be encoded: a function', { save() {} }],
  ['value[1] cannot be encoded: an instance of URL', [1, new URL('https://example.com')]],
  ['a symbol as a key', { [Symbol('key')]: 1 }],
  ['a bigint of more than 1024 bytes', 2n ** 9_000n],
  ['more than 256 levels deep', nest(257)],
  ['more than 1000000 items', Array.from({ length: 1_000_000 })],
])('refuses what the encoder refuses: %s', (message, value) => {
  expect(() => walk(value)).toThrow(message);
});

it.each([nest(256), Array.from({ length: 999_999 })].map((value) => [value]))(
  'accepts a value at a limit of the encoder, and encodes it once',
  (value) => {
    const copying = walk(value, true);
    expect(copying.measures).toEqual(walk(value).measures);
    const encode = vi.fn(encodeValue);
    const command = { canRollBack: true, semantics: VERSION_4 };
    const event = checkEvent(
      command,
      { encode, decode: decodeValue },
      { value, parameters: [], isWanted: true },
    );
    expect(Buffer.compare(event.encode(), encodeValue(value))).toBe(0);
    expect(encode).toHaveBeenCalledOnce();
  },
);

it('runs each getter once, and leaves none in the copy', () => {
  let reads = 0;
  const { copy } = walk([Object.defineProperty({}, 'count', { get: () => ++reads, enumerable: true })], true);
  expect(decodeValue(encodeValue(copy))).toEqual([{ count: 1 }]);
  expect(reads).toBe(1);
});
