import type { Disk } from '../../../../src/toolkit/storage/disk.js';
import type { SimulatedDisk } from '../../../../src/toolkit/storage/simulated.js';

/** A disk that counts the bytes read from each file. */
export interface CountedReads {
  readonly disk: SimulatedDisk;
  countBytes(path: string): number;
  reset(): void;
}

/** Counts reads by processes that get `disk` from now on. */
export function countReads(disk: SimulatedDisk): CountedReads {
  const counts = new Map<string, number>();
  const count = (path: string, bytes: number): number => {
    counts.set(path, (counts.get(path) ?? 0) + bytes);
    return bytes;
  };
  const forProcess = disk.forProcess.bind(disk);
  disk.forProcess = (): Disk => {
    const process = forProcess();
    return {
      ...process,
      async open(path, mode) {
        const file = await process.open(path, mode);
        const read = async (target: Uint8Array, position: number): Promise<number> =>
          count(path, await file.read(target, position));
        return { ...file, read };
      },
      openForReading(path) {
        const file = process.openForReading(path);
        return { ...file, read: (target, position) => count(path, file.read(target, position)) };
      },
    };
  };
  return { disk, countBytes: (path) => counts.get(path) ?? 0, reset: () => counts.clear() };
}
