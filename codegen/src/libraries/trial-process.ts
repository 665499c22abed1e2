/**
 * The program that `trial.ts` starts. It loads one bundle many times, as the calls of a node would, and calls some of
 * its functions without arguments. The bundle gets no module that does I/O, and its callbacks never run.
 */
import { readFileSync, writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import type { LibraryCall } from '../model.js';
import type { Behaviour, Trial, TrialRequest } from './trial.js';

const ROUNDS = 3;
const LOADS_PER_ROUND = 12;
const CALLS = 16;
const PURE_MODULES = /^(?:node:)?(?:assert|buffer|crypto|events|path|stream|string_decoder|url|util)$/;

const { calls, code } = JSON.parse(readFileSync(0, 'utf8')) as TrialRequest;
// oxlint-disable-next-line typescript/no-implied-eval -- Running the bundle is the purpose of this process.
const run = new Function('$$exports', '$$meta', 'require', 'Date', code);
const requireBuiltIn = createRequire(import.meta.url);
const requirePure = (name: string): unknown => (PURE_MODULES.test(name) ? requireBuiltIn(name) : {});

/** All commands of one entry have the same time, so the clock does not make an ID unique. */
class StoppedDate extends Date {
  static override now = (): number => Date.UTC(2030, 0);

  constructor(time = StoppedDate.now()) {
    super(time);
  }
}

function load(): object {
  const exports = {};
  run(exports, import.meta, requirePure, StoppedDate);
  return exports;
}

/** Counts CPU time, which includes the collection of garbage, and hardly depends on other work of the computer. */
function measureLoadMs(): number {
  const start = process.cpuUsage();
  for (let count = 0; count < LOADS_PER_ROUND; count++) load();
  const { system, user } = process.cpuUsage(start);
  return (system + user) / 1_000 / LOADS_PER_ROUND;
}

/** Returns the results of repeated calls after one load. */
function listResults({ isFactory, isNew, names }: LibraryCall): readonly string[] {
  const owner = names.slice(0, -1).reduce<object>((parent, name) => Reflect.get(parent, name), load());
  const target = Reflect.get(owner, names.at(-1)!) as Function;
  const call = (): unknown => (isNew ? Reflect.construct(target, []) : Reflect.apply(target, owner, []));
  const next = isFactory ? (call() as () => unknown) : call;
  return Array.from({ length: CALLS }, () => String(next()));
}

function observe(call: LibraryCall): Behaviour {
  try {
    const results = listResults(call);
    if (new Set(results).size < CALLS) return 'other';
    return results.join() === listResults(call).join() ? 'counts' : 'draws';
  } catch {
    // Most functions need arguments.
    return 'other';
  }
}

// The first round includes the compilation of the bundle.
const loadMs = Math.min(...Array.from({ length: ROUNDS }, measureLoadMs));
const trial: Trial = { loadMs, behaviours: calls.map(observe) };
writeSync(1, `\n${JSON.stringify(trial)}`);
process.exit();
