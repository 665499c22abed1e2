/**
 * `npm run soak -- --minutes 30 [--seed N] [--nodes 3,5] [--workers 1] [--hostile]`: runs the theme
 * `soak` in the simulator, seed after seed, and prints the totals every minute. Each worker is a separate
 * process; a worker that crashes or hangs counts as a violation. With `--theme splits,hand-overs`, the seeds
 * take turns with these worlds of `test/mutations/world/themes.ts` instead.
 */
import { SimulationTotals, summarize } from '@decoraft/cli';
import { simulate, SimulationFailed } from 'decoraft/internal/testing';
import { fork } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { THEMES } from '../test/mutations/world/themes.ts';
import { createWorld } from '../test/mutations/world/world.ts';

const MINUTE_MS = 60_000;
/** A run takes seconds; one that exceeds this limit has hung. */
const RUN_TIMEOUT_MS = 5 * MINUTE_MS;
/** Runs with the option `stress` take longer. */
const STRESS_EVERY = 5;
const HOSTILE_EVERY = 7;
const MAX_RANDOM_SEED = 2 ** 40;

if (process.env['DECORAFT_SOAK_WORKER']) startWorker();
else await soak(parseOrExit());

/** Runs each seed received from the parent process. Exits when the parent disconnects. */
function startWorker() {
  // Ctrl+C signals every process of the terminal; the parent stops the workers.
  process.on('SIGINT', () => undefined);
  process.on('disconnect', () => process.exit(0));
  process.on('message', (request) => void runSeed(request));
}

async function runSeed({ theme, ...options }) {
  try {
    const world = theme
      ? createWorld(theme, options.seed)
      : { ...createWorld('soak', options.seed), ...options };
    process.send({ report: await simulate(world) });
  } catch (error) {
    if (!(error instanceof SimulationFailed)) throw error;
    process.send({ report: error.report, message: error.message });
  }
}

async function soak({ hostile, minutes, nodes, seed, themes, workers }) {
  const totals = new SimulationTotals();
  const startedMs = performance.now();
  const endMs = startedMs + minutes * MINUTE_MS;
  const state = {
    totals,
    hostile,
    nodes,
    themes,
    moves: 0,
    splits: 0,
    nextSeed: seed,
    endMs,
    crashes: 0,
    isInterrupted: false,
    children: new Set(),
  };
  const show = () => {
    console.log('');
    for (const line of summarize(totals, performance.now() - startedMs)) console.log(line);
    if (state.moves > 0) console.log(`placement           ${state.moves} moves, ${state.splits} splits`);
    if (state.crashes > 0) console.log(`crashed workers     ${state.crashes}`);
  };
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interrupt(state));
  const worlds = themes?.join(' or ') ?? `${nodes.join(' or ')} nodes`;
  console.log(`soak: ${minutes} minutes, first seed ${seed}, ${worlds}, ${workers} workers`);
  const interval = setInterval(show, MINUTE_MS);
  await Promise.all(Array.from({ length: workers }, () => keepWorkerRunning(state)));
  clearInterval(interval);
  show();
  process.exitCode = totals.violations + state.crashes > 0 ? 1 : 0;
}

function interrupt(state) {
  state.isInterrupted = true;
  for (const child of state.children) child.kill('SIGKILL');
}

function shouldContinue({ endMs, isInterrupted }) {
  return !isInterrupted && performance.now() < endMs;
}

/** Runs seeds in a worker, and replaces it after a crash. */
async function keepWorkerRunning(state) {
  while (shouldContinue(state)) {
    const seed = state.nextSeed;
    try {
      await runSeeds(state);
    } catch (error) {
      if (state.isInterrupted) return;
      state.crashes += 1;
      console.log(`VIOLATION after seed ${seed}: ${error.message}`);
    }
  }
}

async function runSeeds(state) {
  const child = fork(fileURLToPath(import.meta.url), [], {
    env: { ...process.env, DECORAFT_SOAK_WORKER: '1' },
  });
  state.children.add(child);
  try {
    while (shouldContinue(state)) {
      const seed = state.nextSeed++;
      const nodes = state.nodes[seed % state.nodes.length];
      const stress = seed % STRESS_EVERY === 0;
      const hostile = state.hostile || seed % HOSTILE_EVERY === 0;
      const theme = state.themes?.[seed % state.themes.length];
      const world = theme ?? `${nodes} nodes${stress ? ', --stress' : ''}${hostile ? ', --hostile' : ''}`;
      const name = `seed ${seed}, ${world}`;
      const { message, report } = await runInWorker(child, name, { seed, nodes, stress, hostile, theme });
      state.totals.add(report, message !== undefined);
      state.moves += report.moves;
      state.splits += report.splits;
      if (message === undefined) continue;
      console.log(`VIOLATION, ${name}, trace hash ${report.traceHash}`);
      console.log(message);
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
    console.error(`soak: ${error.message}`);
    return process.exit(2);
  }
}

function parse() {
  const { hostile, minutes, nodes, seed, theme, workers } = parseArgs({
    options: {
      hostile: { type: 'boolean', default: false },
      minutes: { type: 'string', default: '30' },
      seed: { type: 'string', default: String(randomInt(MAX_RANDOM_SEED)) },
      nodes: { type: 'string', default: '3,5' },
      theme: { type: 'string' },
      workers: { type: 'string', default: '1' },
    },
  }).values;
  return {
    hostile,
    minutes: parseNumber('--minutes', minutes, 0.01, 100_000),
    seed: parseInteger('--seed', seed, 0, Number.MAX_SAFE_INTEGER),
    nodes: nodes.split(',').map((count) => parseInteger('--nodes', count, 1, 9)),
    themes: theme?.split(',').map(parseTheme),
    workers: parseInteger('--workers', workers, 1, 256),
  };
}

function parseTheme(name) {
  if (Object.hasOwn(THEMES, name)) return name;
  throw new Error(`--theme must list some of ${Object.keys(THEMES).join(', ')}, got '${name}'`);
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
