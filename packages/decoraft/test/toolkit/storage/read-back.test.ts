import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import type { Entry } from '../../../src/toolkit/raft/index.js';
import { SimulatedDisk, systemError } from '../../../src/toolkit/storage/simulated.js';
import { openOn, RecordingLogger, segmentFile } from './support/durable.js';
import { at, batch, entries } from './support/entries.js';
import { countReads } from './support/reads.js';

const CACHE = { cacheBytes: 4_000 };

describe('reading entries back from disk', () => {
  it('keeps cached entries within the limit, plus those not durable yet, however long the log is', async () => {
    const log = await openOn(new SimulatedDisk(), undefined, { cacheBytes: 20_000, segmentBytes: 65_536 });
    for (let index = 1; index <= 2_000; index += 10) {
      const appended = log.append(batch(index, index + 9, 1, 500));
      expect(log.statistics().cachedBytes).toBeLessThan(20_000 + 10 * 1_000);
      await appended;
      expect(log.statistics().cachedBytes).toBeLessThanOrEqual(20_000);
    }
    expect(summarize(log.entries(at(1), at(2_001), Infinity))).toBe(summarize(entries(1, 2_000, 1, 500)));
    expect(log.statistics().cachedBytes).toBeLessThanOrEqual(20_000);
    await log.close();
  });

  it('drops released entries from memory once they are durable, and still returns them', async () => {
    const log = await openOn(new SimulatedDisk(), undefined, { segmentBytes: 4 << 20 });
    const countCached = (): number => Math.floor(log.statistics().cachedBytes / 100_000);
    const appended = log.append(batch(1, 20, 1, 100_000));
    log.release?.(at(20));
    expect(countCached()).toBe(20);
    await appended;
    log.release?.(at(10));
    expect(countCached()).toBe(10);
    log.release?.(at(20));
    expect(countCached()).toBe(2);
    expect(summarize(log.entries(at(1), at(21), Infinity))).toBe(summarize(entries(1, 20, 1, 100_000)));
    await log.close();
  });

  it('keeps released entries in memory if their write has failed', async () => {
    const disk = new SimulatedDisk();
    const log = await openOn(disk, undefined, { segmentBytes: 4 << 20 });
    await log.append(batch(1, 8, 1, 100_000));
    disk.fault = (operation) => (operation === 'write' ? systemError('EIO') : undefined);
    await expect(log.append(batch(1, 8, 2, 100_000))).rejects.toMatchObject({ code: 'DiskFailed' });
    log.release?.(at(8));
    expect(summarize(log.entries(at(1), at(9), Infinity))).toBe(summarize(entries(1, 8, 2, 100_000)));
    await log.close();
  });

  it('keeps entries in memory until they are durable, whatever the limit', async () => {
    const disk = new SimulatedDisk();
    const log = await openOn(disk, undefined, { cacheBytes: 0 });
    const appended = [log.append(batch(1, 5, 1, 500)), log.append(batch(3, 9, 2, 500))];
    expect(log.entries(at(1), at(10), Infinity)).toEqual([
      ...entries(1, 2, 1, 500),
      ...entries(3, 9, 2, 500),
    ]);
    await Promise.all(appended);
    expect(log.statistics().cachedBytes).toBe(0);
    expect(log.entries(at(1), at(10), Infinity)).toEqual([
      ...entries(1, 2, 1, 500),
      ...entries(3, 9, 2, 500),
    ]);
    await log.close();
  });

  it('keeps replacing entries in memory until they are durable themselves', async () => {
    const disk = new SimulatedDisk();
    const log = await openOn(disk, undefined, { cacheBytes: 0 });
    const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const gates = [first.promise, second.promise];
    disk.beforeOperation = (operation) => (operation === 'fdatasync' ? gates.shift() : undefined);
    const before = log.append(batch(1, 5, 1));
    await new Promise(setImmediate);
    const replacing = log.append(batch(4, 6, 2));
    first.resolve();
    await before;
    expect(log.entries(at(1), at(7), Infinity)).toEqual([...entries(1, 3, 1), ...entries(4, 6, 2)]);
    second.resolve();
    await replacing;
    expect(log.entries(at(1), at(7), Infinity)).toEqual([...entries(1, 3, 1), ...entries(4, 6, 2)]);
    await log.close();
  });

  it('obeys the byte limit as for cached entries, at every boundary', async () => {
    const log = await openOn(new SimulatedDisk(), undefined, CACHE);
    for (let index = 1; index <= 60; index++) await log.append(batch(index, index, 1, 10 * (index % 7)));
    const all = log.entries(at(1), at(61), Infinity);
    for (let from = 1; from <= 60; from++) {
      for (const limit of [0, 10, 59, 60, 200, 1_000, 2_000]) {
        expect(log.entries(at(from), at(61), limit)).toEqual(getPrefix(all.slice(from - 1), limit));
      }
    }
    await log.close();
  });

  it('returns the latest version of every entry, wherever it was replaced', { tags: 'slow' }, async () => {
    const random = seededRandom(11);
    for (let run = 0; run < 20; run++) {
      const sizes = { cacheBytes: 3_000, segmentBytes: 200_000 };
      const disk = new SimulatedDisk(run);
      let log = await openOn(disk, undefined, sizes);
      let expected: Entry[] = [];
      for (let term = 1; term <= 60; term++) {
        const back = random() < 0.3 ? Math.floor(random() * 30) : 0;
        const first = Math.max(1, expected.length + 1 - back);
        const made = entries(first, first + Math.floor(random() * 8), term, Math.floor(random() * 6_000));
        expected = [...expected.slice(0, first - 1), ...made];
        const appended = log.append({ entries: made });
        if (random() < 0.5) await appended;
        const from = 1 + Math.floor(random() * expected.length);
        const read = log.entries(at(from), at(expected.length + 1), 20_000);
        expect(summarize(read)).toBe(summarize(getPrefix(expected.slice(from - 1), 20_000)));
        if (random() < 0.1) {
          await log.close();
          log = await openOn(disk, undefined, sizes);
        }
      }
      expect(summarize(log.entries(at(1), at(expected.length + 1), Infinity))).toBe(summarize(expected));
      await log.close();
    }
  });

  it('reads little more than the size of the entries, wherever they are', async () => {
    const reads = countReads(new SimulatedDisk());
    const log = await openOn(reads.disk, undefined, { cacheBytes: 0, segmentBytes: 4 << 20 });
    for (let index = 1; index <= 3_000; index++) await log.append(batch(index, index, 1, 1_000));
    for (let from = 1; from < 3_000; from += 170) {
      reads.reset();
      expect(log.entries(at(from), at(3_001), 1)).toEqual(entries(from, from, 1, 1_000));
      expect(reads.countBytes(segmentFile(1))).toBeLessThanOrEqual(128 << 10);
    }
    await log.close();
  });
});

describe('damage that is found when entries are read', () => {
  it.each([
    ['bit flipped', (disk: SimulatedDisk): void => disk.flipBit(segmentFile(2), 1_000, 3)],
    ['segment missing', (disk: SimulatedDisk): void => disk.delete(segmentFile(2))],
    [
      'segment swapped',
      (disk: SimulatedDisk): void => disk.put(segmentFile(2), disk.content(segmentFile(3)).slice()),
    ],
    [
      'segment cut short',
      (disk: SimulatedDisk): void => disk.put(segmentFile(2), disk.content(segmentFile(2)).slice(0, 900)),
    ],
  ])('%s: stops the log with an error and changes nothing on disk', async (_, damage) => {
    const disk = new SimulatedDisk();
    const logger = new RecordingLogger();
    const log = await openOn(disk, logger, CACHE);
    for (let index = 1; index <= 40; index++) await log.append(batch(index, index, 1, 500));
    damage(disk);
    const before = disk.snapshot();
    const file = segmentFile(2);
    expect(catchError(() => log.entries(at(1), at(41), Infinity))).toMatchObject({
      code: 'Corrupted',
      data: { file },
    });
    await expect(log.append(batch(41, 41, 1))).rejects.toMatchObject({ code: 'Corrupted' });
    await expect(log.readSnapshot()).rejects.toMatchObject({ code: 'Corrupted' });
    expect(logger.notifications.filter(({ level }) => level === 'error')).toHaveLength(1);
    await log.close();
    expect(disk.snapshot()).toEqual(before);
  });

  it('an unreadable sector is final, too', async () => {
    const disk = new SimulatedDisk();
    const log = await openOn(disk, undefined, CACHE);
    for (let index = 1; index <= 40; index++) await log.append(batch(index, index, 1, 500));
    disk.fault = (operation) => (operation === 'read' ? systemError('EIO') : undefined);
    expect(catchError(() => log.entries(at(1), at(2), 1))).toMatchObject({
      code: 'DiskFailed',
      cause: { code: 'EIO' },
    });
    disk.fault = undefined;
    await expect(log.append(batch(41, 41, 1))).rejects.toMatchObject({ code: 'DiskFailed' });
    await log.close();
  });
});

/** Term, index, length and checksum of every entry, which are faster to compare than the data. */
function summarize(all: readonly Entry[]): string {
  return all.map(({ data, index, term }) => `${term}.${index}:${data.length}:${crc32(data)}`).join(' ');
}

function catchError(act: () => unknown): unknown {
  try {
    return act();
  } catch (error) {
    return error;
  }
}

function getPrefix(all: readonly Entry[], limit: number): readonly Entry[] {
  let bytes = 0;
  const end = all.findIndex(({ data }, place) => (bytes += data.length) > limit && place > 0);
  return end === -1 ? all : all.slice(0, end);
}
