import { hunt, type SeedOutcome, seedsBetween } from './hunt.js';
import type { Mutant } from './mutant.js';
import { runTests, type TestOutcome, type TestSelection } from './run-tests.js';
import type { Focus } from './focus.js';

const NO_LIMIT_MS = 3_600_000;

/**
 * Runs the unmodified code with the same seeds and tests. Without this control, a detected mutation would
 * prove nothing.
 */
export class Control {
  readonly #mutant: Mutant;
  /** Number of seeds that passed, by focus. */
  readonly #passed = new Map<Focus, number>();
  /** By the JSON of their selection. */
  readonly #testOutcomes = new Map<string, TestOutcome>();

  constructor(mutant: Mutant) {
    this.#mutant = mutant;
  }

  /** Runs seeds up to `last`, each once. Returns the failure, or `undefined` if all pass. */
  async findFailureUpTo(focus: Focus, last: number): Promise<SeedOutcome | undefined> {
    const passed = this.#passed.get(focus) ?? 0;
    if (last <= passed) return undefined;
    const seeds = seedsBetween(passed + 1, last);
    const outcomes = await hunt(this.#mutant, { focus, seeds, limitMs: NO_LIMIT_MS });
    const failure = outcomes.find(({ broken }) => broken !== undefined);
    if (!failure) this.#passed.set(focus, last);
    return failure;
  }

  /** Runs each selection of tests once. */
  async runTests(selection: TestSelection): Promise<TestOutcome> {
    const key = JSON.stringify(selection);
    const outcome = this.#testOutcomes.get(key) ?? (await runTests(this.#mutant, selection));
    this.#testOutcomes.set(key, outcome);
    return outcome;
  }
}
