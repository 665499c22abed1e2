import { describe, expect, it } from 'vitest';
import { VirtualClock } from '../../../src/toolkit/base/index.js';
import { durableStorage } from '../../../src/toolkit/storage/durable-storage.js';
import { SimulatedDisk, systemError } from '../../../src/toolkit/storage/simulated.js';
import type { LogStoreWithStatistics } from '../../../src/toolkit/storage/storage.js';
import { RecordingLogger, SEGMENT_BYTES, withLog } from './support/durable.js';
import { batch, NODE_A, trace } from './support/entries.js';

interface Opened {
  readonly disk: SimulatedDisk;
  readonly clock: VirtualClock;
  readonly logger: RecordingLogger;
  readonly log: LogStoreWithStatistics;
  readonly notifications: boolean[];
}

async function opened(): Promise<Opened> {
  const [disk, clock, logger] = [new SimulatedDisk(), new VirtualClock(), new RecordingLogger()];
  const notifications: boolean[] = [];
  const options = { disk: disk.forProcess(), segmentBytes: SEGMENT_BYTES, clock, logger };
  const log = await durableStorage('data', options).open({
    nodeId: NODE_A,
    onDiskFull: (isFull) => notifications.push(isFull),
  });
  return { disk, clock, logger, log, notifications };
}

/** Runs everything that does not wait for a timer. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 100; turn++) await Promise.resolve();
}

describe('ENOSPC: a log on a full disk', () => {
  it('acknowledges nothing, reports it, and continues once there is space', async () => {
    const { clock, disk, log, logger, notifications } = await opened();
    disk.full = true;
    await log.append(batch(1, 1, 1, 2_000));
    await log.append(batch(2, 2, 1, 1_000));
    await settled();
    // These fit into segments that were prepared earlier. Later entries do not fit.
    expect(notifications).toEqual([true]);
    let acknowledged = 0;
    const appends = [3, 4, 5].map((index) =>
      log.append(batch(index, index, 1, 1_500)).then(() => acknowledged++),
    );
    for (let second = 0; second < 10; second++) {
      await settled();
      clock.advance(1_000);
    }
    expect(acknowledged).toBe(0);
    expect(disk.paths).not.toContain('data/segment.tmp');
    disk.full = false;
    clock.advance(1_000);
    await Promise.all(appends);
    expect(notifications).toEqual([true, false]);
    expect(logger.notifications.map(({ level }) => level)).toEqual(['warn', 'warn']);
    await log.close();
    expect(await withLog(disk, trace)).toBe('1.1 1.2 1.3 1.4 1.5');
  });

  it('loses and invents no entries if it is killed or loses power while it waits', async () => {
    for (const stop of ['kill', 'crash'] as const) {
      const { disk, log } = await opened();
      disk.full = true;
      await log.append(batch(1, 1, 1, 3_000));
      void log.append(batch(2, 2, 1, 3_000)).catch(() => undefined);
      await settled();
      disk[stop]();
      // A start needs no disk space.
      expect(await withLog(disk, trace)).toBe('1.1');
      disk.full = false;
      expect(await withLog(disk, trace)).toBe('1.1');
    }
  });

  it('can be closed: pending appends are rejected and not written', async () => {
    const { disk, log } = await opened();
    disk.full = true;
    await log.append(batch(1, 1, 1, 3_000));
    const waiting = expect(log.append(batch(2, 2, 1, 3_000))).rejects.toMatchObject({ code: 'DiskFailed' });
    await settled();
    await log.close();
    await waiting;
    disk.full = false;
    expect(await withLog(disk, trace)).toBe('1.1');
  });

  it('also waits for space to extend a segment', async () => {
    const { clock, disk, log } = await opened();
    await log.append(batch(1, 1, 1, 100));
    await settled();
    disk.full = true;
    const large = log.append(batch(2, 2, 1, 3 * SEGMENT_BYTES));
    await settled();
    clock.advance(1_000);
    await settled();
    disk.full = false;
    clock.advance(1_000);
    await large;
    await log.close();
    expect(await withLog(disk, trace)).toBe('1.1 1.2');
  });

  it('fails if a flush reports it, because the content of the disk is unknown then', async () => {
    const { disk, log } = await opened();
    disk.fault = (operation, path) =>
      operation === 'fdatasync' && path.endsWith('segment.tmp') ? systemError('ENOSPC') : undefined;
    await log.append(batch(1, 1, 1, 3_000));
    await expect(log.append(batch(2, 2, 1, 3_000))).rejects.toMatchObject({ code: 'DiskFailed' });
    await log.close();
  });
});
