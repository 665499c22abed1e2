import { describe, expect, it } from 'vitest';
import { SimulatedDisk } from '../../../src/toolkit/storage/simulated.js';
import { openOn, withLog } from './support/durable.js';
import { at, batch, entries, hardState, trace } from './support/entries.js';
import { save, snapshot } from './support/snapshots.js';

function getSegments(disk: SimulatedDisk): readonly number[] {
  return disk.paths
    .filter((path) => path.endsWith('.segment'))
    .map((path) => Number.parseInt(path.slice(5), 10));
}

describe('compaction', () => {
  it('frees the segments before the beginning of the log, however long it runs', async () => {
    const disk = new SimulatedDisk();
    for (let round = 0; round < 10; round++) {
      await withLog(disk, async (log) => {
        for (let index = round * 30 + 1; index <= round * 30 + 30; index++) {
          await log.append(batch(index, index, 1, 500));
        }
        await save(log, snapshot(round * 30 + 25, 1));
        await log.compact(at(round * 30 + 20));
      });
    }
    expect(getSegments(disk).length).toBeLessThan(16);
    expect(getSegments(disk)[0]).toBeGreaterThan(20);
    await withLog(disk, (log) => {
      expect([log.firstIndex(), log.lastIndex()]).toEqual([291, 300]);
      expect(log.entries(at(291), at(301), Infinity)).toEqual(entries(291, 300, 1, 500));
    });
  });

  it('survives the removal of the segment it was written to, without later compactions', async () => {
    const disk = new SimulatedDisk();
    await withLog(disk, async (log) => {
      await log.append(batch(1, 10, 1));
      await save(log, snapshot(8, 1));
      await log.compact(at(8));
      // Everything after the beginning is replaced repeatedly.
      for (let term = 2; term <= 30; term++) await log.append(batch(9, 10, term, 700));
    });
    expect(getSegments(disk)[0]).toBeGreaterThan(2);
    await withLog(disk, (log) => {
      expect(trace(log)).toBe('30.9 30.10');
      expect(log.term(at(8))).toBe(1);
    });
  });

  it('of the whole log survives any number of later hard states', async () => {
    const disk = new SimulatedDisk();
    await withLog(disk, async (log) => {
      await log.append(batch(1, 10, 1));
      await save(log, snapshot(10, 1));
      await log.compact(at(10));
      for (let term = 2; term <= 200; term++) {
        await log.append({ entries: [], hardState: hardState(term, 'a') });
      }
    });
    expect(getSegments(disk)[0]).toBeGreaterThan(2);
    await withLog(disk, (log) => {
      expect([log.firstIndex(), log.lastIndex(), log.term(at(10))]).toEqual([11, 10, 1]);
      expect(log.hardState()).toEqual(hardState(200, 'a', 10));
    });
  });

  it('is durable when it resolves, and an earlier beginning never reappears', async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const disk = new SimulatedDisk(seed);
      const log = await openOn(disk);
      await log.append(batch(1, 10, 1));
      await save(log, snapshot(9, 1));
      await log.compact(at(4));
      await log.compact(at(7));
      disk.crash();
      expect(await withLog(disk, trace)).toBe('1.8 1.9 1.10');
    }
  });

  it('shares a flush with concurrent appends', async () => {
    const disk = new SimulatedDisk();
    const log = await openOn(disk);
    await log.append(batch(1, 10, 1));
    await save(log, snapshot(9, 1));
    const before = log.statistics().fdatasyncs;
    await Promise.all([log.append(batch(11, 11, 1)), log.compact(at(9)), log.append(batch(12, 12, 1))]);
    expect(log.statistics().fdatasyncs - before).toBe(1);
    await log.close();
    expect(await withLog(disk, trace)).toBe('1.10 1.11 1.12');
  });
});
