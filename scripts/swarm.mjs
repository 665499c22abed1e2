/**
 * `npm run swarm -- --minutes 30 [--seed FIRST] [--workers 1]`: runs seed after seed of `test/rigs/swarm`. Prints
 * each violation at once and continues, the totals every minute, and the overlaps of the features at the end.
 * Each worker is a separate process; a worker that crashes or hangs counts as a violation.
 *
 * `--seeds 100` in place of `--minutes` ends after that many seeds.
 * `npm run swarm -- --seed 7 [--trace 'fault|warn']` runs one seed, and prints the events of these kinds.
 * `--focus 'messages splits kill'` narrows the draws of both forms: see `test/rigs/swarm/draws.ts`.
 */
import { SimulationTotals, summarize } from '@decoraft/cli';
import { describeEvent } from 'decoraft/internal/testing';
import { fork } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { FEATURES } from '../test/rigs/swarm/features/index.ts';
import { NODE_FLAGS } from '../test/rigs/swarm/node-flags.ts';
import { Overlaps } from '../test/rigs/swarm/overlaps.ts';
import { Swarm } from '../test/rigs/swarm/swarm.ts';

const MINUTE_MS = 60_000;
/** Most runs take seconds, and the largest worlds more than five minutes. A run that exceeds this limit has hung. */
const RUN_TIMEOUT_MS = 30 * MINUTE_MS;
/** After this many seeds without a focus, every pair of features must have overlapped. */
const LONG_RUN_SEEDS = 500;
const MAX_RANDOM_SEED = 2 ** 40;

if (process.env['DECORAFT_TEST_SWARM_WORKER']) startWorker();
else await main(parseOrExit());

/** Runs each seed received from the parent process. Exits when the parent disconnects. */
function startWorker() {
  // Ctrl+C signals every process of the terminal; the parent stops the workers.
  process.on('SIGINT', () => undefined);
  process.on('disconnect', () => process.exit(0));
  // Clients without a logger print each gap and each ended subscription, and the faults cause thousands.
  console.warn = () => undefined;
  process.on('message', (request) => void runSeed(request));
}

async function runSeed({ focus, seed, trace }) {
  const kinds = new RegExp(trace);
  const print = (event) => kinds.test(event.kind) && console.log(describeEvent(event));
  process.send(await new Swarm(seed, focus, trace && print).run());
}

async function main({ focus, minutes, seed, seeds, trace, workers }) {
  const totals = new SimulationTotals();
  const overlaps = new Overlaps(FEATURES);
  const startedMs = performance.now();
  const state = {
    totals,
    overlaps,
    focus,
    trace,
    counts: {},
    moves: 0,
    splits: 0,
    nextSeed: seed,
    lastSeed: seed - 1 + (seeds ?? (minutes ? Infinity : 1)),
    endMs: startedMs + (minutes ?? Infinity) * MINUTE_MS,
    crashes: 0,
    isInterrupted: false,
    children: new Set(),
  };
  const show = () => {
    console.log('');
    for (const line of summarize(totals, performance.now() - startedMs)) console.log(line);
    console.log(`placement           ${state.moves} moves, ${state.splits} splits`);
    for (const name of Object.keys(state.counts).toSorted())
      console.log(`${name.padEnd(19)} ${state.counts[name]}`);
    if (state.crashes > 0) console.log(`crashed workers     ${state.crashes}`);
  };
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt(state));
  console.log(
    minutes || seeds
      ? `swarm: ${seeds ? `${seeds} seeds` : `${minutes} minutes`}, first seed ${seed}, ${workers} workers`
      : `swarm: ${new Swarm(seed, focus).drawn}`,
  );
  const interval = setInterval(show, MINUTE_MS);
  await Promise.all(Array.from({ length: workers }, () => keepWorkerRunning(state)));
  clearInterval(interval);
  show();
  console.log(`\nSeeds in which two features had an effect at the same time:\n${String(overlaps)}`);
  const missing = focus === '' && state.nextSeed - seed >= LONG_RUN_SEEDS ? overlaps.missing : [];
  for (const pair of missing) console.log(`NEVER OVERLAPPED: ${pair}`);
  process.exitCode = totals.violations + state.crashes + missing.length > 0 ? 1 : 0;
}

function interrupt(state) {
  state.isInterrupted = true;
  for (const child of state.children) child.kill('SIGKILL');
}

function shouldContinue({ endMs, isInterrupted, lastSeed, nextSeed }) {
  return !isInterrupted && nextSeed <= lastSeed && performance.now() < endMs;
}

/** Runs seeds in a worker, and replaces it after a crash. */
async function keepWorkerRunning(state) {
  while (shouldContinue(state)) {
    try {
      await runSeeds(state);
    } catch (error) {
      if (state.isInterrupted) return;
      state.crashes += 1;
      console.log(`VIOLATION: ${error.message}`);
    }
  }
}

async function runSeeds(state) {
  const child = fork(fileURLToPath(import.meta.url), [], {
    execArgv: [...process.execArgv, ...NODE_FLAGS],
    env: { ...process.env, DECORAFT_TEST_SWARM_WORKER: '1' },
  });
  state.children.add(child);
  try {
    while (shouldContinue(state)) {
      const seed = state.nextSeed++;
      const { focus, trace } = state;
      const name = `npm run swarm -- --seed ${seed}${focus && ` --focus '${focus}'`}`;
      const { counts, pairs, report, violation } = await runInWorker(child, name, { seed, focus, trace });
      state.totals.add(report, violation !== undefined);
      state.overlaps.add(pairs);
      for (const [situation, count] of Object.entries(counts))
        state.counts[situation] = (state.counts[situation] ?? 0) + count;
      state.moves += report.moves;
      state.splits += report.splits;
      if (violation)
        console.log(`VIOLATION: ${name}\n${violation.message}\ndrawn: ${new Swarm(seed, focus).drawn}`);
    }
  } finally {
    state.children.delete(child);
    child.kill('SIGKILL');
  }
}

/** Resolves with the result of a run. Rejects if the worker exits first or the run times out. */
function runInWorker(child, name, run) {
  return new Promise((resolve, reject) => {
    const settle = (end, value) => {
      clearTimeout(timeout);
      child.removeAllListeners();
      end(value);
    };
    const timeout = setTimeout(
      () => settle(reject, new Error(`${name} did not finish within ${RUN_TIMEOUT_MS / MINUTE_MS} minutes`)),
      RUN_TIMEOUT_MS,
    );
    child.once('message', (result) => settle(resolve, result));
    child.once('error', (error) => settle(reject, error));
    child.once('exit', (code, signal) =>
      settle(reject, new Error(`${name} crashed its worker: ${signal ?? code}`)),
    );
    child.send(run);
  });
}

function parseOrExit() {
  try {
    return parse();
  } catch (error) {
    console.error(`swarm: ${error.message}`);
    return process.exit(2);
  }
}

function parse() {
  const { values } = parseArgs({
    options: {
      focus: { type: 'string', default: '' },
      minutes: { type: 'string' },
      seed: { type: 'string' },
      seeds: { type: 'string' },
      trace: { type: 'string' },
      workers: { type: 'string', default: '1' },
    },
  });
  const {
    focus,
    minutes = values.seed || values.seeds ? undefined : '30',
    seed = String(randomInt(MAX_RANDOM_SEED)),
  } = values;
  // Throws for an invalid focus.
  void new Swarm(0, focus);
  return {
    ...values,
    minutes: minutes && parseNumber('--minutes', minutes, 0.01, 100_000),
    seed: parseInteger('--seed', seed, 0, Number.MAX_SAFE_INTEGER),
    seeds: values.seeds && parseInteger('--seeds', values.seeds, 1, 1_000_000),
    workers: parseInteger('--workers', values.workers, 1, 256),
  };
}

function parseInteger(option, text, min, max) {
  const value = parseNumber(option, text, min, max);
  if (Number.isSafeInteger(value)) return value;
  throw new Error(`${option} must be an integer, got '${text}'`);
}

function parseNumber(option, text, min, max) {
  const value = Number(text);
  if (text.trim() !== '' && value >= min && value <= max) return value;
  throw new Error(`${option} must be a number from ${min} to ${max}, got '${text}'`);
}
