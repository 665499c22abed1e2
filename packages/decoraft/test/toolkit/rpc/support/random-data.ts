import * as fc from 'fast-check';

const keys = fc.oneof(
  fc.string({ unit: 'binary', maxLength: 40 }),
  fc.constantFrom(
    '__proto__',
    '__proto_',
    'constructor',
    'toJSON',
    'then',
    'hasOwnProperty',
    'toString',
    '0',
    '',
  ),
);

/** All supported values, nested, with keys that are dangerous as object properties. */
export const carried = fc.letrec<{ value: unknown }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 5 },
    fc.constantFrom(undefined, null, true, false, -0, NaN, Infinity, -Infinity, new Date(NaN), '', 0n),
    fc.integer(),
    fc.double(),
    fc.maxSafeInteger(),
    fc.bigInt(),
    fc.bigInt({ min: -(2n ** 8191n), max: 2n ** 8191n - 1n }),
    fc.string({ unit: 'binary', maxLength: 300 }),
    fc.string({ unit: 'grapheme' }),
    fc.date({ noInvalidDate: true }),
    fc.uint8Array({ maxLength: 300 }),
    fc.array(tie('value'), { maxLength: 20 }),
    fc.array(fc.tuple(tie('value'), tie('value')), { maxLength: 20 }).map((entries) => new Map(entries)),
    fc.array(tie('value'), { maxLength: 20 }).map((items) => new Set(items)),
    fc
      .array(fc.tuple(keys, tie('value')), { maxLength: 20 })
      .map((entries): unknown => Object.fromEntries(entries)),
  ),
}));
