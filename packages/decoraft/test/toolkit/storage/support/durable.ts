import { DecoraftError, type Logger, type LogLevel } from '../../../../src/toolkit/base/index.js';
import {
  durableStorage,
  type DurableStorageOptions,
} from '../../../../src/toolkit/storage/durable-storage.js';
import { SimulatedDisk } from '../../../../src/toolkit/storage/simulated.js';
import type { LogStoreWithStatistics } from '../../../../src/toolkit/storage/storage.js';
import { NODE_A } from './entries.js';

export const SEGMENT_BYTES = 4_096;
const RANDOM = 0.25;
/** The salt of directories that {@link openOn} creates. */
export const SALT = RANDOM * 2 ** 32;

/** The path of segment `sequence` on a simulated disk. */
export function segmentFile(sequence: number): string {
  return `data/${String(sequence).padStart(16, '0')}.segment`;
}

/** Options that tests may set. Segments have {@link SEGMENT_BYTES} by default. */
export type Sizes = Pick<DurableStorageOptions, 'cacheBytes' | 'segmentBytes'>;

export function openOn(
  disk: SimulatedDisk,
  logger?: Logger,
  sizes: Sizes = {},
): Promise<LogStoreWithStatistics> {
  const options = { segmentBytes: SEGMENT_BYTES, ...sizes, disk: disk.forProcess(), random: () => RANDOM };
  return durableStorage('data', logger ? { ...options, logger } : options).open({ nodeId: NODE_A });
}

/** Opens the log, runs `use`, and closes the log even if `use` fails. */
export async function withLog<Result>(
  disk: SimulatedDisk,
  use: (log: LogStoreWithStatistics) => Result | Promise<Result>,
): Promise<Result> {
  const log = await openOn(disk);
  try {
    return await use(log);
  } finally {
    await log.close();
  }
}

export function copyDisk(disk: SimulatedDisk): SimulatedDisk {
  const copy = new SimulatedDisk();
  for (const [path, content] of disk.snapshot()) copy.put(path, content);
  return copy;
}

/** Opens the log, which must fail without changing the disk, and returns the error. */
export async function catchRejection(disk: SimulatedDisk): Promise<DecoraftError> {
  const before = disk.snapshot();
  const refusal = await openOn(disk).then(
    () => new Error('it was opened'),
    (error: unknown) => error,
  );
  if (!(refusal instanceof DecoraftError)) throw refusal;
  const after = disk.snapshot();
  const isSame =
    before.size === after.size &&
    [...before].every(([path, content]) => Buffer.compare(content, after.get(path) ?? Buffer.of()) === 0);
  if (!isSame) throw new Error('a refusal changed the disk');
  return refusal;
}

/** A logger that records its messages. */
export class RecordingLogger implements Logger {
  readonly notifications: { level: LogLevel; message: string; fields: Readonly<Record<string, unknown>> }[] =
    [];

  log(level: LogLevel, message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.notifications.push({ level, message, fields });
  }
}
