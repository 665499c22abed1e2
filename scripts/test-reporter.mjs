import { appendFileSync } from 'node:fs';
import { MinimalReporter } from 'vitest/node';

/** The reporter of `test.mjs`. Prints only failures, and appends all results to `DECORAFT_TEST_RESULTS`. */
export default class TierReporter extends MinimalReporter {
  onTestModuleEnd(module) {
    super.onTestModuleEnd(module);
    const { children, project, relativeModuleId: file } = module;
    const tests = [...children.allTests()];
    // No tier would run a test whose tag the search in vitest.config.ts misses.
    const { taggedFiles } = project.config.provide;
    const missed = tests.flatMap(({ tags }) => tags).find((tag) => !taggedFiles[tag].includes(file));
    if (missed) throw new Error(`${file} has an indirect tag; write { tags: '${missed}' } in that file`);
    const lines = tests.map((test, at) => {
      const { note, state } = test.result();
      if (state === 'skipped' && isInOtherTier(test)) return '';
      const name = `${file} > ${test.fullName}${note ? `, because ${note}` : ''}`;
      const durationMs = Math.round(test.diagnostic()?.duration ?? 0);
      return `${JSON.stringify({ id: `${file}#${at}`, project: project.name, name, state, durationMs })}\n`;
    });
    // After a failed import or `beforeAll`, the tests are missing or only skipped.
    const [error] = [module, ...children.allSuites()].flatMap((suite) => suite.errors());
    if (error)
      lines.push(`${JSON.stringify({ id: file, name: `${file}: ${error.message}`, state: 'failed' })}\n`);
    appendFileSync(process.env.DECORAFT_TEST_RESULTS, lines.join(''));
  }

  /** Omits vitest's counts, in which the tests of other tiers appear as skipped. */
  reportTestSummary() {}
}

function isInOtherTier({ project, tags }) {
  if (project.name === 'long') return !tags.includes('long') && !tags.includes('sampled');
  if (tags.includes('long')) return true;
  if (project.name === 'faults:tagged') return !tags.includes('slow');
  return project.name === 'fast' && tags.includes('slow');
}
