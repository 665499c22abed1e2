/**
 * # Heap limits
 *
 * V8 ends a process whose old generation is full. But it only reports one limit for both generations, and the young
 * one may be larger than a small old one. This layer divides that limit by the flags of the process.
 * `heap-limits.process.test.ts` compares the results with the running engine.
 */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { resourceLimits } from 'node:worker_threads';

const MEBIBYTE = 2 ** 20;
/** Without a flag, V8 gives a semi-space this part of the memory, within the two bounds below. */
const SEMI_SPACE_FRACTION = 1 / 128;
const MIN_SEMI_SPACE_MEBIBYTES = 2;
const MAX_SEMI_SPACE_MEBIBYTES = 32;

export interface HeapLimits {
  /** The old generation holds all lasting data. */
  readonly oldBytes: number;
  /** The young generation has three equal parts: new objects, large new objects, and room to copy the former. */
  readonly youngBytes: number;
}

/** Returns the memory of the container, or else of the host. */
export const getMemoryLimitBytes = (): number =>
  Math.min(process.constrainedMemory() || Infinity, totalmem());

/** Returns the limit of the old generation, or `Infinity` in Bun and Deno, which cannot measure it. */
export function getHeapLimitBytes(): number {
  return 'bun' in process.versions || 'deno' in process.versions ? Infinity : getHeapLimits().oldBytes;
}

export function getHeapLimits(): HeapLimits {
  const totalBytes = getHeapStatistics().heap_size_limit;
  const chosenBytes = findOldMebibytes() * MEBIBYTE;
  // Only `--max-heap-size` can make the total so small that the estimate would leave less than half.
  const estimatedBytes = Math.max(totalBytes - getYoungMebibytes() * MEBIBYTE, totalBytes / 2);
  const oldBytes = chosenBytes > 0 && chosenBytes < totalBytes ? chosenBytes : estimatedBytes;
  return { oldBytes, youngBytes: totalBytes - oldBytes };
}

/** Returns 0 unless a flag or the creator of this thread has chosen the size. The percentage wins in any order. */
function findOldMebibytes(): number {
  const percentage = readFlag('max-old-space-size-percentage');
  if (percentage > 0) return Math.floor((Math.floor(getMemoryLimitBytes() / MEBIBYTE) * percentage) / 100);
  return readFlag('max-old-space-size') || (resourceLimits?.maxOldGenerationSizeMb ?? 0);
}

function getYoungMebibytes(): number {
  const share = (SEMI_SPACE_FRACTION * getMemoryLimitBytes()) / MEBIBYTE;
  const byDefault = Math.min(Math.max(share, MIN_SEMI_SPACE_MEBIBYTES), MAX_SEMI_SPACE_MEBIBYTES);
  // V8 rounds a semi-space up to a power of two.
  return 3 * 2 ** Math.ceil(Math.log2(readFlag('max-semi-space-size') || byDefault));
}

/** Returns the last value of a flag, or 0. The command line overrides `NODE_OPTIONS`. */
function readFlag(name: string): number {
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ').replaceAll('_', '-');
  const values = [...flags.matchAll(new RegExp(`--${name}[= ]"?([\\d.]+)`, 'g'))];
  return Number(values.at(-1)?.[1] ?? 0);
}
