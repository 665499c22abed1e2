import type { Focus } from './focus.js';
import { hunt, type SeedOutcome } from './hunt.js';
import type { Mutant } from './mutant.js';
import { runTests, type TestOutcome, type TestSelection } from './run-tests.js';

/**
 * Runs the unmodified code with the seeds and tests that a mutation has failed, each only once. Without this
 * control, a detected mutation would prove nothing. Pass a mutant that has no mutation at the time.
 */
export class Control {
  /** By focus and seed. */
  readonly #seedOutcomes = new Map<string, readonly SeedOutcome[]>();
  /** By the JSON of their selection. */
  readonly #testOutcomes = new Map<string, TestOutcome>();

  /** Returns the failure, or `undefined` if the seed passes. */
  async findFailure(mutant: Mutant, focus: Focus, seed: number): Promise<SeedOutcome | undefined> {
    const key = `${focus} ${seed}`;
    const outcomes =
      this.#seedOutcomes.get(key) ?? (await hunt(mutant, { focus, seeds: [seed], limitMs: 0 }));
    this.#seedOutcomes.set(key, outcomes);
    return outcomes.find(({ broken }) => broken !== undefined);
  }

  async runTests(mutant: Mutant, selection: TestSelection): Promise<TestOutcome> {
    const key = JSON.stringify(selection);
    const outcome = this.#testOutcomes.get(key) ?? (await runTests(mutant, selection));
    this.#testOutcomes.set(key, outcome);
    return outcome;
  }
}
