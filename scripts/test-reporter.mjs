import { appendFileSync } from 'node:fs';
import { MinimalReporter } from 'vitest/node';

/** The reporter of `test.mjs`. Prints only failures, and appends all results to `DECORAFT_TEST_RESULTS`. */
export default class TierReporter extends MinimalReporter {
  onTestModuleEnd(module) {
    super.onTestModuleEnd(module);
    const { children, project, relativeModuleId: file } = module;
    const tests = [...children.allTests()];
    // No tier would run a test whose tag the search in vitest.config.ts misses.
    if (
      project.name === 'fast' &&
      tests.some(({ tags }) => tags.length > 0) &&
      !project.config.provide.taggedFiles.includes(file)
    )
      throw new Error(
        `${file} has an indirect tag; write { tags: 'slow' } or { tags: 'sampled' } in that file`,
      );
    const lines = tests.map((test, at) => {
      const { note, state } = test.result();
      if (state === 'skipped' && isInOtherTier(test)) return '';
      const name = `${file} > ${test.fullName}${note ? `, because ${note}` : ''}`;
      const durationMs = Math.round(test.diagnostic()?.duration ?? 0);
      return `${JSON.stringify({ id: `${file}#${at}`, project: project.name, name, state, durationMs })}\n`;
    });
    appendFileSync(process.env.DECORAFT_TEST_RESULTS, lines.join(''));
  }

  /** Omits vitest's counts, in which the tests of other tiers appear as skipped. */
  reportTestSummary() {}
}

function isInOtherTier({ project, tags }) {
  return project.name === 'fast'
    ? tags.includes('slow')
    : project.name === 'faults:tagged' && tags.length === 0;
}
