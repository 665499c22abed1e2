/**
 * `npm run mutations`: checks that the tests and the simulator detect injected bugs. For each mutation, a
 * copy of the built repository with that one line broken runs the test that the mutation names, and seed
 * after seed of its focus. Each must fail, and then pass with the unbroken product. Otherwise the exit code
 * is 1.
 *
 * --list         shows the mutations
 * --only NAME    runs mutations whose point or focus is NAME, or whose name contains it; may be repeated
 * --sample N     runs only N of the selected mutations, and stores no seeds; the commit selects them
 * --tests        runs no seeds: counts the mutations that the first tier catches, in minutes
 * --once         runs no seeds for a mutation that its test has caught
 * --workers N    number of mutations that run at the same time; by default one for each core
 * --search PATH  finds a test to name, among the files of the first tier whose path contains PATH; may be
 *                repeated
 * --seeds N      maximum number of seeds per mutation; 2000 by default
 * --limit-s N    maximum real time for the seeds or the tests of a mutation, in seconds; 120 by default
 */
import { execSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { Control } from './control.js';
import { readFirstSeeds, writeFirstSeed } from './first-seeds.js';
import { hunt, seedsBetween } from './hunt.js';
import { Mutant } from './mutant.js';
import type { Mutation } from './mutation.js';
import { MUTATIONS } from './mutations.js';
import { runTests, type TestOutcome } from './run-tests.js';
import type { Focus } from './focus.js';

const SURVIVES = 'survives';

const { values } = parseArgs({
  options: {
    list: { type: 'boolean', default: false },
    only: { type: 'string', multiple: true, default: [''] },
    sample: { type: 'string' },
    tests: { type: 'boolean', default: false },
    once: { type: 'boolean', default: false },
    workers: { type: 'string', default: String(availableParallelism()) },
    search: { type: 'string', multiple: true },
    seeds: { type: 'string', default: '2000' },
    'limit-s': { type: 'string', default: '120' },
  },
});
const limitMs = Number(values['limit-s']) * 1_000;
const control = new Control();
const selected = MUTATIONS.filter(isSelected);
const chosen = values.sample ? takeSample(selected, Number(values.sample)) : selected;

if (values.list) {
  for (const { file, name, point = '' } of chosen) print(`${point.padEnd(4)} ${name} (${file})`);
} else {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
  await (values.search ? search(createMutant(), values.search) : runAll());
}

function createMutant(): Mutant {
  const mutant = new Mutant();
  process.on('exit', () => mutant.remove());
  return mutant;
}

function isSelected({ name, point, focus }: Mutation): boolean {
  return values.only.some((text) => point === text || focus === text || name.includes(text));
}

/** A run on the same commit takes the same sample, and runs on many commits cover all mutations. */
function takeSample(mutations: readonly Mutation[], count: number): readonly Mutation[] {
  const commit = execSync('git rev-parse HEAD');
  const getRank = ({ name }: Mutation) =>
    createHash('sha256').update(commit).update(name).digest().readUInt32BE();
  return mutations.toSorted((one, other) => getRank(one) - getRank(other)).slice(0, count);
}

async function search(mutant: Mutant, files: readonly string[]): Promise<void> {
  const selection = { files, title: undefined, isFirstTier: true, limitMs };
  for (const mutation of chosen)
    print(`${mutation.name}: ${describe(await mutant.during(mutation, () => runTests(mutant, selection)))}`);
}

async function runAll(): Promise<void> {
  const pending = chosen.values();
  let inFirstTier = 0;
  const survivors: string[] = [];
  // The workers share one iterator, so each mutation runs once.
  async function work(mutant: Mutant): Promise<void> {
    for (const mutation of pending) {
      const { name, point = '', test, focus } = mutation;
      // Printed together, so that the lines of two workers do not mix.
      const lines = [`${point.padEnd(4)} ${name}`];
      const trial = { mutant, mutation, log: (line: string) => void lines.push(`     ${line}`) };
      const tier = test && (await findFailingTier(trial, test));
      if (tier === 'first') inFirstTier++;
      const skipsSeeds = values.tests || (values.once && tier !== undefined && tier !== SURVIVES);
      const survivesSeeds = focus && !skipsSeeds && !(await runSeeds(trial, focus));
      if (tier === SURVIVES || survivesSeeds) survivors.push(name);
      print(lines.join('\n'));
    }
  }
  const workers = Math.min(Number(values.workers), chosen.length);
  await Promise.all(Array.from({ length: workers }, () => work(createMutant())));
  print(`The named tests of \`npm test\` catch ${inFirstTier} of ${chosen.length} mutations.`);
  for (const name of survivors) print(`NOT CAUGHT: ${name}`);
  if (survivors.length > 0) process.exitCode = 1;
}

/** One mutation, in the copy of one worker. */
interface Trial {
  readonly mutant: Mutant;
  readonly mutation: Mutation;
  readonly log: (line: string) => void;
}

async function findFailingTier({ log, mutant, mutation }: Trial, test: string): Promise<string> {
  for (const tier of ['first', 'later']) {
    const selection = { files: [test], title: mutation.title, isFirstTier: tier === 'first', limitMs };
    const outcome = await mutant.during(mutation, () => runTests(mutant, selection));
    log(`${tier} tier: ${describe(outcome)}`);
    if (outcome.kind === 'broken') break;
    if (outcome.kind !== 'failed') continue;
    const unmodified = await control.runTests(mutant, selection);
    if (unmodified.kind === 'passed') return tier;
    log(`the unmodified code does not pass either: ${describe(unmodified)}`);
    break;
  }
  return SURVIVES;
}

/** Returns whether the simulator detects the mutation. */
async function runSeeds({ log, mutant, mutation }: Trial, focus: Focus): Promise<boolean> {
  const seeds = listSeeds(mutation);
  const outcomes = await mutant.during(mutation, () => hunt(mutant, { focus, seeds, limitMs }));
  const totalMs = outcomes.reduce((sum, { simulatedMs }) => sum + simulatedMs, 0);
  const simulatedSeconds = (totalMs / 1_000).toFixed(0);
  const report = (seed: string, caughtBy: string): boolean => {
    log(`seed: ${seed}, ${caughtBy}, ${simulatedSeconds} s`);
    if (seed !== SURVIVES && !values.sample) writeFirstSeed(mutation.name, Number(seed));
    return seed !== SURVIVES;
  };
  const last = outcomes.at(-1);
  if (last?.broken === undefined) return report(SURVIVES, `nothing in ${outcomes.length} seeds`);
  const failure = await control.findFailure(mutant, focus, last.seed);
  if (!failure) return report(String(last.seed), last.broken);
  log(`the unmodified code fails too: ${failure.message ?? failure.broken}`);
  return report(SURVIVES, `nothing: the product fails at seed ${failure.seed}`);
}

/** The seed that caught the mutation last comes first: it keeps its faults when the product changes. */
function listSeeds({ name }: Mutation): readonly number[] {
  const seeds = seedsBetween(1, Number(values.seeds));
  const lastSeed = readFirstSeeds()[name];
  return lastSeed ? [...new Set([lastSeed, ...seeds])] : seeds;
}

function describe(outcome: TestOutcome): string {
  if (outcome.kind === 'failed') return `${outcome.file} fails: ${outcome.title} (${outcome.message})`;
  return outcome.kind === 'broken' ? `BROKEN RUN, ${outcome.message}` : outcome.kind;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
