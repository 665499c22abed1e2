import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { DecoraftError, getErrorMessage } from '../../../src/toolkit/base/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { isUtf8 } from '../../../src/toolkit/rpc/msgpack-validation.js';
import { isSameValue } from './support/same-value.js';

const hex = (text: string) => new Uint8Array(Buffer.from(text.replaceAll(' ', ''), 'hex'));
const repeated = (text: string, count: number) => hex(text.repeat(count));

/** Returns the decoded value or the `InvalidArgument` error; any other error fails the test. */
function decodeSafely(bytes: Uint8Array): unknown {
  try {
    return decodeValue(bytes);
  } catch (error) {
    expect(error).toBeInstanceOf(DecoraftError);
    expect(error).toMatchObject({ code: 'InvalidArgument' });
    return error;
  }
}

describe('invalid bytes are rejected with the offset of the error', () => {
  test.each([
    ['nothing', hex(''), 'byte 0: 1 bytes declared, 0 left'],
    ['a second value', hex('01 02'), '1 bytes too many'],
    ['an unassigned type', hex('c1'), 'unknown type 0xc1'],
    ['10,000 nested arrays', repeated('91', 10_000), 'more than 256 levels deep'],
    ['100,000 nested maps', repeated('81a161', 100_000), 'more than 256 levels deep'],
    ['an array of four billion', hex('dd ff ff ff ff'), '4294967295 items declared'],
    ['20 nested arrays of 16 million', repeated('dd01000000', 20), '16777216 items declared'],
    ['a map of four billion', hex('df ff ff ff ff'), 'items declared'],
    ['bytes of a gigabyte', hex('c6 40 00 00 00 01'), '1073741824 bytes declared, 1 left'],
    ['a string of a gigabyte', hex('db 40 00 00 00 61'), '1073741824 bytes declared, 1 left'],
    ['a record definition', hex('d4 72 40 91 a1 61 01'), 'extension 0x72 is not supported'],
    ['a two-byte record definition', hex('d5 72 40 00'), 'extension 0x72 is not supported'],
    ['a reference', hex('d6 70 00 00 00 01'), 'extension 0x70 is not supported'],
    ['an identified value', hex('d6 69 00 00 00 01 90'), 'extension 0x69 is not supported'],
    ['a regular expression', hex('d4 78 00 92 a1 61 a0'), 'extension 0x78 is not supported'],
    ['an error', hex('d4 65 00 93 a1 61 a1 62 c0'), 'extension 0x65 is not supported'],
    ['a set of msgpackr', hex('d4 73 00 91 01'), 'extension 0x73 is not supported'],
    ['a typed array', hex('c7 02 74 01 01'), 'extension 0x74 is not supported'],
    ['bundled strings', hex('d6 62 00 00 00 01'), 'extension 0x62 is not supported'],
    ['an empty bigint', hex('c7 00 42'), 'a bigint of 0 bytes'],
    ['a bigint of 1,025 bytes', hex(`c8 04 01 42 ${'01'.repeat(1_025)}`), 'a bigint of 1025 bytes'],
    ['a date of 5 bytes', hex('c7 05 ff 00 00 00 00 00'), 'a date of 5 bytes'],
    ['__proto__ as a plain key', hex('81 a9 5f5f70726f746f5f5f 80'), '__proto__ as a plain key'],
    ['__proto__ as a long plain key', hex('81 d9 09 5f5f70726f746f5f5f 80'), '__proto__ as a plain key'],
    ['a number as a key', hex('81 01 01'), 'a key must be a string'],
    ['an array as a key', hex('81 90 01'), 'a key must be a string'],
    ['a string that is not UTF-8', hex('a2 c3 28'), 'byte 1: a string that is not UTF-8'],
    ['a surrogate in UTF-8', hex('a3 ed a0 80'), 'not UTF-8'],
    ['a tagged value that is not an array', hex('d4 44 00 01'), 'must be an array'],
    ['a tagged value without a tag', hex('d4 44 00 90'), 'without a tag'],
    ['a tagged value with an unknown tag', hex('d4 44 00 91 a1 78'), "a tagged value 'x'"],
    ['a map with half an entry', hex('d4 44 00 92 a1 6d 01'), "a tagged value 'm' of 1 items"],
    ['a tagged object with a number as key', hex('d4 44 00 93 a1 6f 01 01'), 'a key must be a string'],
    ['a negative zero with content', hex('d4 44 00 92 a1 30 01'), "a tagged value '0' of 1 items"],
    ['texts inside of texts', repeated('d4440092a174', 10_000), 'must be a string'],
    ['a length in place of binary data', hex('d4 44 00 93 a1 62 01 ce 7f ff ff ff'), 'invalid binary data'],
    ['10,000 nested sets', repeated('d4440092a173', 10_000), 'more than 256 levels deep'],
    ['two million nils', hex(`dd 00 1e 84 80 ${'c0'.repeat(2_000_000)}`), 'more than 1000000 items'],
  ])('%s', (_, bytes, message) => {
    const result = decodeSafely(bytes);
    expect(result).toBeInstanceOf(DecoraftError);
    expect(getErrorMessage(result)).toContain(message);
  });

  test('random bytes decode to a value or throw InvalidArgument', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 600 }), (bytes) => void decodeSafely(bytes)),
      { numRuns: scaled(20_000) },
    );
  });

  test(
    'corrupted encodings decode to a value that can be encoded again, or throw InvalidArgument',
    { tags: 'sampled' },
    async () => {
      const change = fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 }), fc.boolean());
      const value = fc.anything({
        withBigInt: true,
        withDate: true,
        withMap: true,
        withSet: true,
        maxDepth: 4,
      });
      await fc.assert(
        fc.property(value, fc.array(change, { maxLength: 5 }), (original, changes) => {
          let bytes: Uint8Array;
          try {
            bytes = encodeValue(original);
          } catch {
            return;
          }
          for (const [at, byte, cut] of changes) {
            if (cut) bytes = bytes.slice(0, at % (bytes.length + 1));
            else if (bytes.length > 0) bytes[at % bytes.length] = byte;
          }
          const decoded = decodeSafely(bytes);
          if (!(decoded instanceof DecoraftError))
            expect(isSameValue(decodeValue(encodeValue(decoded)), decoded)).toBe(true);
        }),
        { numRuns: scaled(20_000) },
      );
    },
  );

  test('decodes a million short non-ASCII strings', () => {
    const bytes = Buffer.alloc(3 + 2 * 1_048_576 * 3, Buffer.from('a2c3a9', 'hex'));
    decodeSafely(new Uint8Array(bytes));
    const strings = Buffer.concat([
      hex('dd 00 0f 00 00'),
      Buffer.alloc(0xf_0000 * 3, Buffer.from('a2c3a9', 'hex')),
    ]);
    expect(decodeSafely(new Uint8Array(strings))).toHaveLength(0xf_0000);
  });
});

describe('isUtf8', () => {
  test('agrees with a fatal TextDecoder on random bytes', { tags: 'sampled' }, async () => {
    const biased = fc.constantFrom(
      0x20,
      0x7f,
      0x80,
      0x8f,
      0x90,
      0x9f,
      0xa0,
      0xbf,
      0xc1,
      0xc2,
      0xdf,
      0xe0,
      0xe1,
      0xed,
    );
    const byte = fc.oneof(
      biased,
      fc.constantFrom(0xef, 0xf0, 0xf1, 0xf4, 0xf5, 0xff),
      fc.integer({ min: 0, max: 255 }),
    );
    const decoder = new TextDecoder('utf-8', { fatal: true });
    await fc.assert(
      fc.property(fc.array(byte, { maxLength: 6 }), (list) => {
        const bytes = Uint8Array.from(list);
        let valid = true;
        try {
          decoder.decode(bytes);
        } catch {
          valid = false;
        }
        expect(isUtf8(bytes, 0, bytes.length)).toBe(valid);
      }),
      { numRuns: scaled(50_000) },
    );
  });
});
