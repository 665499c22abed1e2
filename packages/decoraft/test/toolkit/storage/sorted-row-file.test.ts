import * as fc from 'fast-check';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Row } from '../../../src/toolkit/base/index.js';
import { MemoryDatabase } from '../../../src/toolkit/rows/memory-database.js';
import { SortedRowFile } from '../../../src/toolkit/storage/index.js';

const KEY = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), minLength: 1, maxLength: 3 });
/** Some values fill a block, and some share one. */
const VALUE = fc
  .tuple(fc.constantFrom(0, 1, 3_000, 9_000), fc.nat(255))
  .map(([length, byte]) => Buffer.alloc(length, byte));
const toText = (value: Uint8Array | undefined) => value && `${value.length} of ${value[0]}`;
const toTexts = (rows: Iterable<Row>) => Array.from(rows, ([key, value]) => [key, toText(value)]);

it('reads like an engine with the same rows and changes', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'sorted-'));
  const changeLists = fc.array(fc.tuple(KEY, fc.option(VALUE, { nil: undefined })));
  const ranges = fc.record({ from: KEY, to: KEY, isReversed: fc.boolean() });
  const property = fc.property(
    fc.map(KEY, VALUE, { size: 'medium' }),
    changeLists,
    ranges,
    (stored, changes, range) => {
      const rows = [...stored].toSorted(([one], [other]) => (one < other ? -1 : 1));
      const model = new MemoryDatabase();
      const file = new SortedRowFile(join(folder.path, 'rows'), () => new MemoryDatabase());
      try {
        model.write([...rows, ...changes]);
        file.append(rows.slice(0, 5));
        file.append(rows.slice(5));
        file.write(changes);
        expect(toTexts(file.scan(range))).toEqual(toTexts(model.scan(range)));
        for (const key of [range.from, ...stored.keys()])
          expect(toText(file.get(key))).toBe(toText(model.get(key)));
      } finally {
        file.close();
      }
    },
  );
  await fc.assert(property, { seed: 137 });
});

it('refuses rows that are not sorted', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'sorted-'));
  const file = new SortedRowFile(join(folder.path, 'rows'), () => new MemoryDatabase());
  file.append([['b', Uint8Array.of(1)]]);
  expect(() => file.append([['a', Uint8Array.of(1)]])).toThrow('not sorted');
  file.close();
});
