import { generate } from '../src/index.js';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

/**
 * Examples for the purity checks. Machines in `caught/` have code that differs between replicas; those in
 * `fine/` look similar, but are correct. File names are claims. The first lines of a file in `caught/`
 * contain the expected problems: `// expect: impure-clock at line 12`, or `… at line 3 of NAME.helper.ts`.
 * `missed/` contains known gaps: move a file to `caught/` when its problem is found.
 */
const PURITY = fileURLToPath(new URL('./purity/', import.meta.url));

const caught = getClaims('caught');
const fine = getClaims('fine');
const missed = getClaims('missed');

/** One run for all, which also shows that cached results do not leak between files. */
const { problems } = generate({
  cwd: PURITY,
  patterns: ['caught/*.ts', 'fine/*.ts', 'missed/*.ts'],
});

function getClaims(folder: string): readonly string[] {
  // Git does not store empty directories.
  if (!existsSync(join(PURITY, folder))) return [];
  return readdirSync(join(PURITY, folder))
    .filter((name) => name.endsWith('.ts') && !name.endsWith('.helper.ts'))
    .map((name) => name.slice(0, -'.ts'.length))
    .toSorted();
}

/** Returns the problems in the files of a claim, in the format of `// expect:`, without duplicates. */
function foundIn(folder: string, claim: string): readonly string[] {
  const main = `${folder}/${claim}.ts`;
  const found = problems.flatMap(({ code, position }) => {
    if (position === undefined || !position.file.startsWith(`${folder}/${claim}.`)) return [];
    const { file, line } = position;
    return [`${code} at line ${line}${file === main ? '' : ` of ${file.slice(folder.length + 1)}`}`];
  });
  return [...new Set(found)].toSorted();
}

function expectedIn(folder: string, claim: string): readonly string[] {
  const text = readFileSync(join(PURITY, folder, `${claim}.ts`), 'utf8');
  const matches = [...text.matchAll(/^\/\/ expect: (.+)$/gm)];
  return matches.map((match): string => match[1] ?? '').toSorted();
}

describe('code that differs between replicas is reported at its position', () => {
  test.each(caught)('%s', (claim) => {
    expect(expectedIn('caught', claim)).not.toEqual([]);
    expect(foundIn('caught', claim)).toEqual(expectedIn('caught', claim));
  });
});

if (missed.length > 0) {
  describe('known gaps are still missed; move a fixed one to caught/', () => {
    test.each(missed)('%s', (claim) => {
      expect(foundIn('missed', claim)).not.toEqual(expectedIn('missed', claim));
    });
  });
}

describe('correct code that looks similar is not reported', () => {
  test.each(fine)('%s', (claim) => {
    expect(foundIn('fine', claim)).toEqual([]);
  });
});

test('there are at least 60 examples of each kind', () => {
  expect(caught.length).toBeGreaterThanOrEqual(60);
  expect(fine.length).toBeGreaterThanOrEqual(60);
});

test('no problem is reported in other files', () => {
  const folders = { caught, fine, missed };
  const known = new Set(
    Object.entries(folders).flatMap(([folder, claims]) => claims.map((claim) => `${folder}/${claim}`)),
  );
  const elsewhere = problems.filter(
    ({ position }) => !known.has(position?.file.replace(/(?:\.far)?(?:\.helper)?\.ts$/, '') ?? ''),
  );
  expect(elsewhere).toEqual([]);
});
