import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { MUTATIONS } from './mutations/mutations.js';
import { parseEntries, FACTS, lostGuards, read, unguarded } from './support/guards.js';

const POINTS = 50;
/** Points for a later issue. The list says so. */
const NOT_YET: readonly string[] = [];

const entries = parseEntries(read('test/CHECKLIST.md'));
const named = (where: string): ReadonlySet<string> =>
  new Set(
    entries.flatMap(({ guards }) => guards.filter((one) => one.where === where).flatMap((one) => one.names)),
  );

describe('the checklist', () => {
  it('has every point once, in order', () => {
    const points = Array.from({ length: POINTS }, (_, at) => `C${at + 1}`);
    expect(entries.map(({ point }) => point)).toEqual(points);
  });

  it('has only valid lines', () => {
    expect(entries.flatMap(({ odd }) => odd)).toEqual([]);
  });

  it('names a test or a script for every implemented point', () => {
    expect(unguarded(entries)).toEqual(NOT_YET);
  });

  it('names only tests, scripts, facts and mutations that exist', () => {
    expect(lostGuards(entries)).toEqual([]);
  });

  it('lists every mutation under its point', () => {
    const known = named('Mutations');
    expect(MUTATIONS.filter(({ name }) => !known.has(name)).map(({ name }) => name)).toEqual([]);
  });

  it('lists every fact that is checked', () => {
    const helpers = new Set(['fact', 'index', 'quorums']);
    const facts = readdirSync(fileURLToPath(new URL(`../${FACTS}`, import.meta.url))).map((file) =>
      file.replace(/\.ts$/, ''),
    );
    const known = named('Facts');
    expect(facts.filter((fact) => !helpers.has(fact) && !known.has(fact))).toEqual([]);
  });
});
