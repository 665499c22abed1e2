/**
 * Counts the work of the process that imports it first, between the messages `start` and `stop` of its parent.
 * The clock stops at `start`, so that heartbeats and a slow computer add nothing.
 */
import { readFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { promiseHooks } from 'node:v8';

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });

/** Set after `start`. */
let counts;
const countTurns = () => performance.nodeTiming.uvMetricsInfo.loopCount;

const { setImmediate, setTimeout } = globalThis;
globalThis.setImmediate = (...args) => {
  if (counts) counts.timers++;
  return setImmediate(...args);
};
globalThis.setTimeout = (callback, delayMs, ...args) => {
  if (counts) counts.timers++;
  return setTimeout(() => counts ?? callback(...args), counts ? 2 ** 30 : delayMs);
};

async function start() {
  const nowMs = performance.now();
  performance.now = () => nowMs;
  if (!counts) promiseHooks.onInit(() => void counts.promises++);
  counts = { promises: 0, timers: 0, turns: -countTurns() };
  await session.post('Profiler.takePreciseCoverage');
  return {};
}

async function stop() {
  const totals = { ...counts, turns: counts.turns + countTurns() };
  const { result } = await session.post('Profiler.takePreciseCoverage');
  return { ...totals, functions: result.flatMap(listCalls) };
}

/** Returns the name and the number of calls of each function of our packages. */
function listCalls({ functions, url }) {
  const file = /\/packages\/\w+\/dist\/(.*)\.js/.exec(url)?.[1];
  if (!file) return [];
  // The bundler marks the start of each module in a chunk.
  const regions = [...readFileSync(new URL(url), 'utf8').matchAll(/^\/\/ dist\/(.*)\.js$/gm)];
  // Without `detailed`, a function has one range.
  return functions.map(({ functionName, ranges: [{ count, startOffset }] }) => {
    const region = regions.findLast(({ index }) => index < startOffset);
    return [region?.[1] ?? file, functionName, count];
  });
}

process.on('message', (name) => void { start, stop }[name]?.().then((reply) => process.send(reply)));
process.on('disconnect', () => process.exit());
