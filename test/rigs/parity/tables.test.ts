import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { PAGES } from '../../support/documentation.js';
import { loadSubjects, readComparisons } from './tables.js';

const subjects = await loadSubjects();
const comparisons = readComparisons();

it('every page with a comparison has scenarios', () => {
  expect(new Set(subjects.flatMap(({ pages }) => pages))).toEqual(new Set(comparisons.keys()));
});

it('the scenarios run against the versions that the pages name', () => {
  const manifest = readFileSync(new URL('package.json', import.meta.url), 'utf8');
  const { dependencies } = JSON.parse(manifest) as { dependencies: Record<string, string> };
  const sections = [...PAGES.values()].flatMap((text) => text.split(/^## /m));
  const libraries = sections.flatMap((section) => {
    const [, name = ''] = /^Coming from (\S+)\n/.exec(section) ?? [];
    const installed = dependencies[name.toLowerCase()];
    const [, named] = new RegExp(`${name} (\\d(?:[\\w.-]*\\w)?)`).exec(section) ?? [];
    return installed === undefined ? [] : { name, installed, named };
  });
  expect(libraries).not.toEqual([]);
  expect(libraries.filter(({ installed, named }) => !`${installed}.`.startsWith(`${named}.`))).toEqual([]);
});

it.each([...comparisons])(
  'the scenarios quote exactly the rows of %s; after a change to a row, run `npm run parity`',
  (page, documented) => {
    const scenarios = subjects.flatMap((subject) => (subject.pages.includes(page) ? subject.scenarios : []));
    expect(new Set(scenarios.flatMap(({ rows }) => rows))).toEqual(new Set(documented));
  },
);

describe.each(subjects)('the scenarios of $name', ({ scenarios }) => {
  it('run on both sides and expect observations, or state a reason', () => {
    const incomplete = scenarios.filter(
      ({ both, differ, ours, reason, theirs }) => !reason && !(theirs && ours && (both ?? differ)),
    );
    expect(incomplete.map(({ rows }) => rows)).toEqual([]);
  });
});
