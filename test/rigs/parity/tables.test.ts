import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { PAGES } from '../../support/documentation.js';
import { loadSubjects, readComparisons } from './tables.js';

const subjects = await loadSubjects();
const comparisons = readComparisons();

it('every page with a comparison has scenarios', () => {
  expect(subjects.flatMap(({ pages }) => pages).toSorted()).toEqual([...comparisons.keys()].toSorted());
});

it('the scenarios run against the versions that the pages name', () => {
  const manifest = readFileSync(new URL('package.json', import.meta.url), 'utf8');
  const { dependencies } = JSON.parse(manifest) as { dependencies: Record<string, string> };
  const headings = [...PAGES.values()].flatMap((text) => [
    ...text.matchAll(/^## Compared with (\S+) (\d\S*)$/gm),
  ]);
  expect(headings).not.toEqual([]);
  for (const [, name = '', version] of headings) {
    expect(`${name} ${dependencies[name.toLowerCase()]}`).toContain(`${name} ${version}`);
  }
});

describe.each(subjects)('the scenarios of $name', ({ pages, scenarios }) => {
  it('quote exactly the rows of their tables; after a change to a row, run `npm run parity`', () => {
    const documented = pages.flatMap((page) => comparisons.get(page) ?? []);
    expect(new Set(scenarios.flatMap(({ rows }) => rows))).toEqual(new Set(documented));
  });

  it('run on both sides and expect observations, or state a reason', () => {
    const incomplete = scenarios.filter(
      ({ both, differ, ours, reason, theirs }) => !reason && !(theirs && ours && (both ?? differ)),
    );
    expect(incomplete.map(({ rows }) => rows)).toEqual([]);
  });
});
