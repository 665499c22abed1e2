import { seededRandom } from 'decoraft/internal/base';

type Properties = Record<string, unknown>;
type Action = () => unknown;

const KEYS = ['a', 'b', 'c', 'd', '1', '0'];

/** Reads and changes a graph of all field types at random. Equal seeds and graphs give equal steps. */
export class RandomSteps {
  /** Everything that the steps have read. An object is shown by its identity. */
  readonly trace: string[] = [];
  readonly #random: () => number;
  readonly #isExotic: boolean;
  readonly #objects: object[];
  readonly #iterators: Iterator<unknown>[] = [];

  /** @param isExotic Whether to use operations that an undo log cannot record. */
  constructor(seed: number, roots: readonly object[], isExotic: boolean) {
    this.#random = seededRandom(seed);
    this.#objects = [...roots];
    this.#isExotic = isExotic;
  }

  below(limit: number): number {
    return Math.floor(this.#random() * limit);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)] as Item;
  }

  note(value: unknown): void {
    if (typeof value !== 'object' || value === null) return void this.trace.push(String(value));
    if (!this.#objects.includes(value)) this.#objects.push(value);
    this.trace.push(`#${this.#objects.indexOf(value)}`);
  }

  /** A primitive, a known object, or a new object that may contain known ones. */
  value(): unknown {
    return this.pick<Action>([
      () => this.pick([undefined, null, true, -0, NaN, 7n, 'a', 1, 2]),
      () => this.pick(this.#objects),
      () => this.pick(this.#objects),
      () => ({ b: this.value(), a: 1, c: 2 }),
      () => Object.assign(Object.create(null) as object, { c: this.value(), a: 1 }),
      () => [1, this.value(), 3],
      () =>
        new Map([
          [this.#key(), this.value()],
          ['b', 1],
          ['a', 2],
        ]),
      () => new Set(['c', this.value(), 'a']),
      () => this.pick([new Date(5), new Uint8Array(3), new Float64Array(2), new ArrayBuffer(2)]),
      () => Object.freeze({ a: this.#isExotic ? this.value() : 1 }),
    ])();
  }

  step(): void {
    const target = this.pick(this.#objects);
    if (this.#isExotic && this.below(20) === 0) this.note(structuredClone(target));
    this.note(this.pick(this.#getActions(target))());
    if (this.#iterators.length > 0) this.note(this.pick(this.#iterators).next().value);
  }

  #key(): unknown {
    return this.pick<unknown>(this.below(4) === 0 ? this.#objects : KEYS);
  }

  #noteAll(values: Iterable<unknown>): void {
    for (const value of values) this.note(value);
  }

  #getActions(target: object): readonly Action[] {
    if (target instanceof Date) return [() => target.setTime(target.getTime() + 1)];
    if (target instanceof ArrayBuffer) return [() => void new Uint8Array(target).fill(this.below(99))];
    if (ArrayBuffer.isView(target)) return [() => (target as Uint8Array).fill(this.below(99), 1)];
    if (target instanceof Map || target instanceof Set) return this.#getCollectionActions(target);
    return Array.isArray(target)
      ? this.#getArrayActions(target)
      : this.#getObjectActions(target as Properties);
  }

  #getCollectionActions(target: Map<unknown, unknown> | Set<unknown>): readonly Action[] {
    const key = this.#key();
    const add = (): unknown => (target instanceof Map ? target.set(key, this.value()) : target.add(key));
    return [
      add,
      add,
      () => target.delete(key),
      () => target.delete(key) && add(),
      () => target.delete(target.keys().next().value),
      () => (this.below(3) === 0 ? target.clear() : target.size),
      () => `${target.has(key)} ${target.size}`,
      () => target instanceof Map && target.get(key),
      () => this.#noteAll([...target.entries()].flat()),
      () => target.forEach((...args: unknown[]) => this.#noteAll(args)),
      () => this.#iterators.push(target.keys()),
      () => {
        const values = target.values();
        const [first] = values;
        this.#iterators.push(values);
        return first;
      },
    ];
  }

  #getArrayActions(target: unknown[]): readonly Action[] {
    const at = this.below(target.length + 1);
    return [
      () => target.push(this.value(), this.value()),
      () => target.unshift(this.value()),
      () => target.pop(),
      () => target.shift(),
      () => target.splice(at * 2 - 3, this.below(4) - 1, this.value()),
      () => target.splice(at),
      () => (target[at] = this.value()),
      () => (target.length = at),
      () => Array.prototype.sort.call(target, (left, right) => (typeof left).length - (typeof right).length),
      () => target.copyWithin(0, at),
      () => target.concat(target.slice(at)),
      () => `${target.indexOf(this.#key())} ${target.includes(target[0], at)}`,
      () => this.#noteAll(target),
      () => this.#iterators.push(target.values()),
    ];
  }

  #getObjectActions(target: Properties): readonly Action[] {
    const key = this.pick(KEYS);
    const set = (): boolean => Reflect.set(target, key, this.value());
    return [
      set,
      set,
      () => Reflect.deleteProperty(target, key),
      () => Reflect.deleteProperty(target, key) && set(),
      () => `${key in target} ${Object.hasOwn(target, key)}`,
      () => target[key],
      () => ({ ...target }),
      () => this.#noteAll(Object.entries(target).flat()),
      () => this.#isExotic && this.below(4) === 0 && Object.seal(target),
    ];
  }
}
