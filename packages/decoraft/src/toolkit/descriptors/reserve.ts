/**
 * Spare descriptors, shared by all nodes of the process. A spare is exchanged for a file synchronously: in a
 * later turn of the event loop, the application or a new socket could already have taken its place.
 */
import { closeSync } from 'node:fs';
import { isShortage, openPlaceholder } from './usage.js';

const SPARES = 64;
/** These spares are only for work that cannot wait, such as a read in the middle of a command. */
const URGENT_SPARES = 48;

const spares: number[] = [];
let isOpen = false;
let shortageCount = 0;

/** Takes the spares, for the life of the process. May be called repeatedly. */
export function openReserve(): void {
  isOpen = true;
  fillReserve();
}

/** Replaces the spares that were used, as far as possible. Costs nothing if there are none to replace. */
export function fillReserve(): void {
  if (!isOpen) return;
  try {
    while (spares.length < SPARES) spares.push(openPlaceholder());
  } catch (thrown) {
    isOpen = isShortage(thrown);
  }
}

/**
 * Frees a descriptor if `thrown` reports a shortage. Returns whether to repeat the failed work.
 *
 * @param kept The number of spares that this work may not use.
 */
export function releaseSpare(thrown: unknown, kept = 0): boolean {
  if (!isShortage(thrown)) return false;
  shortageCount += 1;
  if (spares.length <= kept) return false;
  closeSync(spares.pop()!);
  return true;
}

/** Runs synchronous work that opens files, and repeats it with spares if needed. Throws if none is left. */
export function withReserve<Result>(work: () => Result, kept = 0): Result {
  try {
    for (;;) {
      try {
        return work();
      } catch (thrown) {
        if (!releaseSpare(thrown, kept)) throw thrown;
      }
    }
  } finally {
    fillReserve();
  }
}

/** Like {@link withReserve}, for a caller that can also retry later. Leaves most spares to the others. */
export function withUpperReserve<Result>(work: () => Result): Result {
  return withReserve(work, URGENT_SPARES);
}

/** Returns how often an attempt to open a file has needed a spare. */
export function getShortageCount(): number {
  return shortageCount;
}
