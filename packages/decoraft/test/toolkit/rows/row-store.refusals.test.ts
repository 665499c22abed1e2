import { expect, it, vi } from 'vitest';
import { MemoryDatabase } from '../../../src/toolkit/rows/memory-database.js';
import { RowStore } from '../../../src/toolkit/rows/row-store.js';

it('a database that refuses a write is not offered a batch for each further row', async () => {
  const database = new MemoryDatabase();
  const write = vi.spyOn(database, 'write').mockReturnValue(false);
  const store = new RowStore(database);
  const value = new Uint8Array(1_000);
  const addRows = (first: number): void => {
    for (let at = first; at < first + 2_000; at++) store.replace(`row ${at}`, undefined, value);
  };
  addRows(0);
  expect(write.mock.calls.length).toBeGreaterThan(1);
  expect(write.mock.calls.length).toBeLessThan(10);

  write.mockRestore();
  addRows(2_000);
  expect(database.get('row 0')).toEqual(value);
  while (store.top.bytes > 0) await store.drainSome();
  expect([...database.scan({ from: '', to: '\xff' })]).toHaveLength(4_000);
});
