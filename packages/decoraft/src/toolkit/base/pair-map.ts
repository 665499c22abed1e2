/** A Map whose keys have two parts. Joining them into one text would copy and hash both for each lookup. */
export class PairMap<First, Second, Value> {
  size = 0;
  readonly #maps = new Map<First, Map<Second, Value>>();

  get(first: First, second: Second): Value | undefined {
    return this.#maps.get(first)?.get(second);
  }

  set(first: First, second: Second, value: Value): void {
    const map = this.#maps.get(first) ?? new Map<Second, Value>();
    if (!map.has(second)) this.size += 1;
    this.#maps.set(first, map.set(second, value));
  }

  delete(first: First, second: Second): void {
    const map = this.#maps.get(first);
    if (map?.delete(second)) this.size -= 1;
    if (map?.size === 0) this.#maps.delete(first);
  }

  *values(): Generator<Value> {
    for (const map of this.#maps.values()) yield* map.values();
  }
}
