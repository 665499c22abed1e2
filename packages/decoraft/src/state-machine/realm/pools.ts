/**
 * Libraries such as nanoid and uuid draw many random bytes at once, and keep the rest for later. A node that has
 * restarted would lack that rest. So each call of a release starts with empty pools. The generator's
 * `random-pools.ts` finds the functions that may fill one, and makes them call {@link RandomPools.save}.
 */
import { getSources } from './sources.js';

/** An object with more properties is a table of constants, which is not worth saving. */
const MAX_PROPERTIES = 16;

export class RandomPools {
  /** By the numbers of the functions that have run since the pools were last emptied. */
  readonly #undos = new Map<number, () => void>();

  /**
   * Saves the variables of a module before a function first uses them. Release files call this method.
   *
   * @param write Assigns the values that `read` has returned.
   */
  save(functionNumber: number, read: () => unknown[], write: (values: unknown[]) => void): void {
    if (this.#undos.has(functionNumber) || !getSources().fillSecret) return;
    const values = read();
    const restores = values.filter(isSmallRecord).map(saveProperties);
    this.#undos.set(functionNumber, () => {
      write(values);
      for (const restore of restores) restore();
    });
  }

  empty(): void {
    if (this.#undos.size === 0) return;
    for (const undo of [...this.#undos.values()].toReversed()) undo();
    this.#undos.clear();
  }
}

function isSmallRecord(value: unknown): value is object {
  if (Array.isArray(value)) return value.length <= MAX_PROPERTIES;
  const isPlain = value instanceof Object && Object.getPrototypeOf(value) === Object.prototype;
  return isPlain && Object.keys(value).length <= MAX_PROPERTIES;
}

function saveProperties(object: object): () => void {
  const saved = Object.getOwnPropertyDescriptors(object);
  return () => {
    for (const key of Object.keys(object))
      if (!Object.hasOwn(saved, key)) Reflect.deleteProperty(object, key);
    for (const [key, property] of Object.entries(saved)) Reflect.defineProperty(object, key, property);
  };
}
