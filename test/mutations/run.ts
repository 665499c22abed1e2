/**
 * `npm run mutations`: checks that the tests and the simulator detect injected bugs. For each mutation, a
 * copy of the built repository with that one line broken runs the test that the mutation names, and seed
 * after seed of its focus. Each must fail, and then pass with the unbroken product. Otherwise the exit code
 * is 1.
 *
 * --list         shows the mutations
 * --only NAME    runs mutations whose point or focus is NAME, or whose name contains it; may be repeated
 * --open         runs mutations that RESULTS.md does not list as caught
 * --tests        runs no seeds: counts the mutations that the first tier catches, in minutes
 * --search PATH  finds a test to name, among the files of the first tier whose path contains PATH; may be
 *                repeated; writes no results
 * --seeds N      maximum number of seeds per mutation; 2000 by default
 * --limit-s N    maximum real time for the seeds or the tests of a mutation, in seconds; 120 by default
 */
import { parseArgs } from 'node:util';
import { Control } from './control.js';
import { hunt, seedsBetween } from './hunt.js';
import { Mutant } from './mutant.js';
import type { Mutation } from './mutation.js';
import { MUTATIONS } from './mutations.js';
import { describeFirstTier, readResults, SURVIVES, writeResult } from './results.js';
import { runTests, type TestOutcome } from './run-tests.js';
import type { Focus } from './focus.js';

const { values } = parseArgs({
  options: {
    list: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true, default: [''] },
    open: { type: 'boolean', default: false },
    tests: { type: 'boolean', default: false },
    search: { type: 'string', multiple: true },
    seeds: { type: 'string', default: '2000' },
    'limit-s': { type: 'string', default: '120' },
  },
});
const limitMs = Number(values['limit-s']) * 1_000;
const known = readResults();
const chosen = MUTATIONS.filter((mutation) => isSelected(mutation) && (!values.open || isOpen(mutation)));

if (values.list) {
  for (const { file, name, point = '' } of chosen) print(`${point.padEnd(4)} ${name} (${file})`);
} else {
  const mutant = new Mutant();
  process.on('exit', () => mutant.remove());
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
  await (values.search ? search(mutant, values.search) : runAll(mutant));
}

function isSelected({ name, point, focus }: Mutation): boolean {
  return values.only.some((text) => point === text || focus === text || name.includes(text));
}

function isOpen({ name, test, focus }: Mutation): boolean {
  const { seed = '', tier = '' } = known.get(name) ?? {};
  return [focus && seed, test && tier].some((cell) => cell === '' || cell === SURVIVES);
}

async function search(mutant: Mutant, files: readonly string[]): Promise<void> {
  const selection = { files, title: undefined, isFirstTier: true, limitMs };
  for (const mutation of chosen)
    print(`${mutation.name}: ${describe(await mutant.during(mutation, () => runTests(mutant, selection)))}`);
}

async function runAll(mutant: Mutant): Promise<void> {
  const control = new Control(mutant);
  let inFirstTier = 0;
  for (const mutation of chosen) {
    const { name, point = '', test, focus } = mutation;
    print(`${point.padEnd(4)} ${name}`);
    const tier = test && (await findFailingTier(mutant, control, mutation, test));
    if (tier) writeResult(name, { tier });
    if (tier === 'first') inFirstTier++;
    const survivesSeeds = focus && !values.tests && !(await runSeeds(mutant, control, mutation, focus));
    if (tier !== SURVIVES && !survivesSeeds) continue;
    print('     NOT CAUGHT');
    process.exitCode = 1;
  }
  print(describeFirstTier(inFirstTier, chosen.length));
}

async function findFailingTier(
  mutant: Mutant,
  control: Control,
  mutation: Mutation,
  test: string,
): Promise<string> {
  for (const tier of ['first', 'later']) {
    const selection = { files: [test], title: mutation.title, isFirstTier: tier === 'first', limitMs };
    const outcome = await mutant.during(mutation, () => runTests(mutant, selection));
    print(`     ${tier} tier: ${describe(outcome)}`);
    if (outcome.kind === 'broken') break;
    if (outcome.kind !== 'failed') continue;
    const unmodified = await control.runTests(selection);
    if (unmodified.kind === 'passed') return tier;
    print(`     the unmodified code does not pass either: ${describe(unmodified)}`);
    break;
  }
  return SURVIVES;
}

/** Returns whether the simulator detects the mutation. */
async function runSeeds(
  mutant: Mutant,
  control: Control,
  mutation: Mutation,
  focus: Focus,
): Promise<boolean> {
  const seeds = seedsBetween(1, Number(values.seeds));
  const outcomes = await mutant.during(mutation, () => hunt(mutant, { focus, seeds, limitMs }));
  const simulatedSeconds = (outcomes.reduce((sum, { simulatedMs }) => sum + simulatedMs, 0) / 1_000).toFixed(
    0,
  );
  const report = (seed: string, caughtBy: string): boolean => {
    print(`     seed: ${seed}, ${caughtBy}, ${simulatedSeconds} s`);
    writeResult(mutation.name, { seed, caughtBy, simulatedSeconds });
    return seed !== SURVIVES;
  };
  const last = outcomes.at(-1);
  if (last?.broken === undefined) return report(SURVIVES, `nothing in ${outcomes.length} seeds`);
  const failure = await control.findFailureUpTo(focus, last.seed);
  if (!failure) return report(String(last.seed), last.broken);
  print(`     the unmodified code fails too: ${failure.message ?? failure.broken}`);
  return report(SURVIVES, `nothing: the product fails at seed ${failure.seed}`);
}

function describe(outcome: TestOutcome): string {
  if (outcome.kind === 'failed') return `${outcome.file} fails: ${outcome.title} (${outcome.message})`;
  return outcome.kind === 'broken' ? `BROKEN RUN, ${outcome.message}` : outcome.kind;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
