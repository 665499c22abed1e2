import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs';

/** An operator may raise the limit of a running process. */
const LIMIT_MAX_AGE_MS = 1_000;
/** RocksDB only reports the text of the C library. The second one is that of musl. */
const ENGINE_SHORTAGE = /IO error: .*(Too many open files|No file descriptors available)/;

let limit = Infinity;
let limitReadMs = -Infinity;

/** Whether a file could not be opened for a lack of resources. Never true for a failed write or flush. */
export function isShortage(thrown: unknown): boolean {
  const { code, message, syscall } = Object(thrown) as Partial<NodeJS.ErrnoException>;
  if (code === 'EMFILE' || code === 'ENFILE') return true;
  if (code === 'ENOMEM' || code === 'EAGAIN') return syscall === 'open' || syscall === 'scandir';
  return ENGINE_SHORTAGE.test(String(message));
}

/** Returns the number of files that this process may have open; `Infinity` if that is unknown. */
export function getDescriptorLimit(): number {
  if (performance.now() - limitReadMs < LIMIT_MAX_AGE_MS) return limit;
  limitReadMs = performance.now();
  try {
    const limits = readFileSync('/proc/self/limits', 'utf8');
    limit = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
  } catch {
    // The system has no such file, or no descriptor is free. The last value stays.
  }
  return limit;
}

/** Takes time in proportion to the result. Returns `undefined` if the system does not list descriptors. */
export function countOpenDescriptors(): number | undefined {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch (thrown) {
    return isShortage(thrown) ? getDescriptorLimit() : undefined;
  }
}

/** Takes a descriptor without using a disk. Throws on Windows, which has no limit to speak of. */
export function openPlaceholder(): number {
  return openSync('/dev/null', 'r');
}

/**
 * Returns an upper bound of the free descriptors, in microseconds. The system always assigns the lowest free
 * number, so all numbers below a new descriptor are in use.
 */
export function estimateFreeDescriptors(): number {
  try {
    const lowestFree = openPlaceholder();
    closeSync(lowestFree);
    return getDescriptorLimit() - lowestFree;
  } catch (thrown) {
    return isShortage(thrown) ? 0 : Infinity;
  }
}

/** Whether `count` more files could be open now. */
export function canOpen(count: number): boolean {
  const opened: number[] = [];
  try {
    while (opened.length < count) opened.push(openPlaceholder());
    return true;
  } catch (thrown) {
    return !isShortage(thrown);
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
