/** `ROWS=1000000` moves a larger table. */
import { SLOT_COUNT } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { Readable } from 'node:stream';
import { Split } from 'decoraft/internal/features/split';
import { expect, it, vi } from 'vitest';
import { MemoryDatabase } from '../../../../packages/decoraft/src/toolkit/rows/memory-database.js';
import { MOVES, STAYS } from '../../../features/split/support.js';
import { TableLog, Words } from './table-log.js';

const ROWS = Number(process.env['ROWS'] ?? 1_000);
const TEXT = 'x'.repeat(3_000_000 / ROWS);

/** Returns the size, and the sums of the keys in the table and in its index. */
function summarize({ values, words }: Words): number[] {
  const sums = [values.size, words.size, 0, 0];
  const [index, limit] = [words.index('word'), 1_000];
  for (let page = words.range({ limit }); page[0]; page = words.range({ limit, after: page.at(-1)!.key }))
    for (const { key, value } of page) sums[2]! += key * value.length;
  for (let page = index.range({ limit }); page[0]; page = index.range({ limit, after: page.at(-1) }))
    for (const { indexKey, key } of page) sums[3]! += key * (indexKey as string).length;
  return sums;
}

function createLog(): TableLog {
  const log = new TableLog(() => entities(Words));
  log.key = MOVES;
  log.run(({ values }) => values.set('old', 0));
  for (let count = 0; count < ROWS; count += 1_000) log.run((self) => self.add(1_000, TEXT));
  return log;
}

it(
  'a table moves in bounded steps while it is written, and the parent frees it',
  { timeout: 30_000 + ROWS },
  () => {
    const [parent, unsplit] = [createLog(), createLog()];
    parent.key = STAYS;
    parent.run((self) => self.add(2));
    parent.key = MOVES;
    const child = parent.startSplit(SLOT_COUNT / 2);
    const stepBytes: number[] = [];
    for (let step = 0; !child.replica.get(Split).isReady; step++) {
      for (const log of parent.replica.get(Split).holdsPartition(MOVES) ? [parent, unsplit] : [])
        log.run((self) => {
          self.add(20);
          self.words.delete(2 * step + 1);
          self.words.set(2 * step, 'changed');
          if (step === 5) self.values.clear();
        });
      if (step === 5) for (const log of [parent, child]) log.restart();
      stepBytes.push(parent.deliver(child));
    }
    expect(Math.max(...stepBytes)).toBeLessThan(1_000_000);
    expect(child.read(summarize)).toEqual(unsplit.read(summarize));
    for (const log of [parent, child, unsplit]) {
      log.settle();
      log.restart();
    }
    expect(child.replica.rows.bytes).toBe(unsplit.replica.rows.bytes);
    expect(parent.replica.rows.bytes).toBeLessThan(1_000);
    parent.key = STAYS;
    expect(parent.read(summarize)).toEqual([0, 2, 4, 4]);
  },
);

it('a copy that starts again, as after a restore, keeps no row of its first attempt', () => {
  const parent = createLog();
  const child = parent.startSplit(SLOT_COUNT / 2);
  while (child.replica.rows.bytes < 10_000) parent.deliver(child);
  parent.replica.get(Split).state.copy!.hasBegun = false;
  parent.run(({ words }) => words.delete(1));
  const expected = parent.read(summarize);
  while (!child.replica.get(Split).isReady) parent.deliver(child);
  expect(child.read(summarize)).toEqual(expected);
});

/** Moves all keys, and returns the child. */
function handOver(parent: TableLog): TableLog {
  const child = parent.startSplit(0);
  while (!child.replica.get(Split).isReady) parent.deliver(child);
  return child;
}

it('a child does not visit tables that are up to date', () => {
  expect(handOver(createLog()).settle()).toHaveLength(0);
});

it('a purge does not read deleted rows again while a snapshot holds them', () => {
  const parent = new TableLog(() => entities(Words));
  for (let count = 0; count < 5; count++) parent.run((self) => self.add(1_000));
  handOver(parent);
  const view = parent.replica.view();
  let readCount = 0;
  // oxlint-disable-next-line typescript/unbound-method
  const { scan } = MemoryDatabase.prototype;
  using spy = vi.spyOn(MemoryDatabase.prototype, 'scan');
  spy.mockImplementation(function* (this: MemoryDatabase, range) {
    for (const row of scan.call(this, range)) {
      readCount += 1;
      yield row;
    }
  });
  parent.settle();
  view.close();
  expect(parent.replica.rows.bytes).toBe(0);
  // Each of the 5,000 words also has an entry in the index.
  expect(readCount).toBeLessThan(11_000);
});

it('a replica that returns to a snapshot, as in a replay, purges the same rows again', async () => {
  const parent = createLog();
  handOver(parent);
  const snapshot = parent.replica.snapshot();
  parent.settle();
  const hash = parent.replica.stateHash();
  await parent.replica.restoreFrom(Readable.from([snapshot]), async () => {}, { mayRewind: true });
  parent.settle();
  expect(parent.replica.stateHash()).toBe(hash);
});
