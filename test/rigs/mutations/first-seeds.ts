/** The seed at which the search for each mutation starts. Some mutations need minutes from seed 1. */
import { readFileSync, writeFileSync } from 'node:fs';

const FILE = new URL('first-seeds.json', import.meta.url);

/** Returns the seeds by the name of their mutation. */
export function readFirstSeeds(): Readonly<Record<string, number>> {
  return JSON.parse(readFileSync(FILE, 'utf8')) as Record<string, number>;
}

export function writeFirstSeed(name: string, seed: number): void {
  writeFileSync(FILE, `${JSON.stringify({ ...readFirstSeeds(), [name]: seed }, undefined, 2)}\n`);
}
