/** Helpers of the scenarios. */
import { fileURLToPath } from 'node:url';
import { until as poll } from '../../support/node-process.js';

export { setTimeout as sleep } from 'node:timers/promises';

/** Polls until `condition` returns a truthy value, and returns that value. */
export const until = (condition) => poll(String(condition), async () => (await condition()) || false, 30_000);

/** Returns the result of `call`, or the `code` or name of its error. */
export async function outcome(call) {
  try {
    return await call();
  } catch (error) {
    return error.code ?? error.name;
  }
}

export async function collect(iterable, map) {
  const values = [];
  for await (const value of iterable) values.push(map(value));
  return values;
}

/** Returns those of `names` that are methods of `object`. */
export const findMethods = (object, names) => names.filter((name) => typeof object[name] === 'function');

/** Blocks its callers until it is opened. */
export class Gate {
  /** The arguments of the calls of `pass`. */
  arrivals = [];
  #opened = new Promise((resolve) => (this.open = resolve));

  pass = (argument) => {
    this.arrivals.push(argument);
    return this.#opened;
  };

  /** Waits for `count` callers, and returns the argument of the first. */
  async reached(count = 1) {
    await until(() => this.arrivals.length >= count);
    return this.arrivals[0];
  }
}

/** Returns a function that keeps its arguments in `values`, and waits for them with `first(count)`. */
export function createRecorder(map = (value) => value) {
  const values = [];
  const first = async (count) => (await until(() => values.length >= count)) && values.slice(0, count);
  return Object.assign((value) => void values.push(map(value)), { values, first });
}

/** Here, because scenarios must load without the packages that `world.mjs` imports. */
export const CLI = fileURLToPath(new URL('../../../packages/cli/dist/main.js', import.meta.url));
