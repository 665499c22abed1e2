/** Random values of all kinds that Decoraft stores and sends. */
import * as fc from 'fast-check';

const text = fc.oneof(
  fc.constantFrom('\ud83d', '"\\\udc00', '__proto__', 'constructor', 'hasOwnProperty', 'toJSON', 'then', '7'),
  fc.string({ unit: 'binary' }),
);
export const leaf = fc.oneof(
  fc.constantFrom<unknown>(
    undefined,
    null,
    true,
    -0,
    NaN,
    -(2n ** 8191n),
    2n ** 8191n - 1n,
    new ArrayBuffer(2),
  ),
  text,
  fc.double(),
  fc.bigInt(),
  fc.date(),
  fc.uint8Array(),
  fc.float32Array(),
  fc.bigInt64Array(),
);
export const { data: anyData } = fc.letrec<{ data: unknown }>((tie) => {
  const listOf = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { maxLength: 3 });
  return {
    data: fc.oneof(
      { maxDepth: 3 },
      leaf,
      listOf(tie('data')),
      listOf(tie('data')).map((items) => new Set(items)),
      listOf(fc.tuple(leaf, tie('data'))).map((pairs) => new Map(pairs)),
      listOf(fc.tuple(text, tie('data'))).map((pairs) => Object.fromEntries(pairs)),
    ),
  };
});
