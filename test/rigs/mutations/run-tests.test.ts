import { expect, test } from 'vitest';
import { toOutcome } from './run-tests.js';

test.each([
  ['a failed test', 'failed', 1, ['passed', 'failed']],
  ['a file that does not load', 'broken', 1, []],
  ['an error outside of the tests', 'broken', 1, ['passed']],
  ['a title that matches nothing', 'no tests', 0, ['skipped']],
  ['a surviving mutation', 'passed', 0, ['skipped', 'passed']],
])('a run with %s counts as: %s', (_title, kind, exitCode, statuses) => {
  const assertionResults = statuses.map((status) => ({ status, fullName: 'a claim' }));
  expect(toOutcome(exitCode, [{ name: 'a.test.ts', message: '', assertionResults }]).kind).toBe(kind);
});
