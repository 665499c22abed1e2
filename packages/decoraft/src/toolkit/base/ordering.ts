/** A binary heap. Returns its items in the total order of `isBefore`. */
export class Heap<Item> {
  readonly #isBefore: (left: Item, right: Item) => boolean;
  #items: Item[] = [];

  constructor(isBefore: (left: Item, right: Item) => boolean) {
    this.#isBefore = isBefore;
  }

  get size(): number {
    return this.#items.length;
  }

  /** The first item, which stays in the heap; `undefined` if the heap is empty. */
  get first(): Item | undefined {
    return this.#items[0];
  }

  push(item: Item): void {
    this.#items.push(item);
    this.#rise(this.#items.length - 1);
  }

  /** Removes and returns the first item; `undefined` if the heap is empty. */
  take(): Item | undefined {
    const [first] = this.#items;
    const last = this.#items.pop();
    if (this.#items.length > 0) {
      this.#items[0] = last as Item;
      this.#sink(0);
    }
    return first;
  }

  /** Removes all items for which `stays` is false. Cheaper than removing many of them one by one. */
  keep(stays: (item: Item) => boolean): void {
    this.#items = this.#items.filter(stays);
    for (let at = (this.#items.length >> 1) - 1; at >= 0; at--) this.#sink(at);
  }

  #rise(from: number): void {
    const items = this.#items;
    const item = items[from] as Item;
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = items[parent] as Item;
      if (!this.#isBefore(item, above)) break;
      items[at] = above;
      at = parent;
    }
    items[at] = item;
  }

  #sink(from: number): void {
    const items = this.#items;
    const item = items[from] as Item;
    let at = from;
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      const right = child + 1;
      if (right < items.length && this.#isBefore(items[right] as Item, items[child] as Item)) child = right;
      const below = items[child] as Item;
      if (!this.#isBefore(below, item)) break;
      items[at] = below;
      at = child;
    }
    items[at] = item;
  }
}

/** Compares texts by UTF-16 code units: the same order on every machine, whatever its locale. */
export function compareText(left: string, right: string): number {
  return left < right ? -1 : Number(left > right);
}

/** An entry of a {@link WaitQueue}. */
export interface WaitQueueEntry<Item> {
  item: Item;
  /** Whether the entry is still queued. */
  isQueued: boolean;
  /** The neighbours in the queue. */
  before: WaitQueueEntry<Item> | undefined;
  after: WaitQueueEntry<Item> | undefined;
}

/**
 * A linked list of waiting items in order of arrival. Reads the first in constant time after any removals; a
 * `Set` would have to skip recently deleted entries.
 */
export class WaitQueue<Item> {
  #first: WaitQueueEntry<Item> | undefined;
  #last: WaitQueueEntry<Item> | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get first(): Item | undefined {
    return this.#first?.item;
  }

  get firstEntry(): WaitQueueEntry<Item> | undefined {
    return this.#first;
  }

  add(item: Item): WaitQueueEntry<Item> {
    const entry: WaitQueueEntry<Item> = { item, isQueued: true, before: this.#last, after: undefined };
    if (this.#last) this.#last.after = entry;
    else this.#first = entry;
    this.#last = entry;
    this.#size++;
    return entry;
  }

  /** Removes the first item, if there is one. */
  shift(): void {
    if (this.#first) this.remove(this.#first);
  }

  /** Removes an entry. Repeated calls have no effect. */
  remove(entry: WaitQueueEntry<Item>): void {
    if (!entry.isQueued) return;
    entry.isQueued = false;
    const { after, before } = entry;
    if (before) before.after = after;
    else this.#first = after;
    if (after) after.before = before;
    else this.#last = before;
    // A removed entry that points to later ones would keep them all from being collected young.
    entry.before = entry.after = undefined;
    this.#size--;
  }

  /** Returns the current items in order. The queue may change while the caller iterates. */
  toArray(): Item[] {
    const items: Item[] = [];
    for (let entry = this.#first; entry; entry = entry.after) items.push(entry.item);
    return items;
  }
}

/**
 * A map for keys that are added in ascending order and deleted soon, such as request numbers. Iterates in key
 * order.
 *
 * A `Map` is slow for this: each table that it outgrows refers to the next one, so once one is in the old
 * generation, the values of all later ones survive until a full garbage collection.
 */
export class SequenceMap<Value extends object> {
  readonly #keys: number[] = [];
  /** `undefined` for deleted keys. */
  readonly #values: (Value | undefined)[] = [];
  /** The used part of both arrays. */
  #start = 0;
  #end = 0;
  #size = 0;

  constructor(entries: Iterable<readonly [number, Value]> = []) {
    for (const [key, value] of entries) this.set(key, value);
  }

  get size(): number {
    return this.#size;
  }

  /** The lowest key; Infinity if the map is empty. */
  get firstKey(): number {
    return this.#size === 0 ? Infinity : this.#keys[this.#start]!;
  }

  has(key: number): boolean {
    return this.get(key) !== undefined;
  }

  get(key: number): Value | undefined {
    const at = this.#find(key);
    return at < this.#end && this.#keys[at] === key ? this.#values[at] : undefined;
  }

  /** Takes constant time for a new highest key, and linear time for other new keys. */
  set(key: number, value: Value): void {
    if (this.#end > 2 * this.#size) this.#compact();
    const at = this.#find(key);
    if (at === this.#end || this.#keys[at] !== key) {
      for (let to = this.#end++; to > at; to--) this.#move(to - 1, to);
    }
    if (this.#values[at] === undefined) this.#size++;
    this.#keys[at] = key;
    this.#values[at] = value;
  }

  /** Deletes a key and returns its value. */
  take(key: number): Value | undefined {
    const at = this.#find(key);
    const value = at < this.#end && this.#keys[at] === key ? this.#values[at] : undefined;
    if (value === undefined) return undefined;
    this.#values[at] = undefined;
    this.#size--;
    while (this.#start < this.#end && this.#values[this.#start] === undefined) this.#start++;
    return value;
  }

  values(): Value[] {
    return this.#values.slice(this.#start, this.#end).filter((value) => value !== undefined);
  }

  /** Returns a copy, so the map may change while the caller iterates. */
  entries(): [number, Value][] {
    const entries: [number, Value][] = [];
    for (let at = this.#start; at < this.#end; at++) {
      const value = this.#values[at];
      if (value !== undefined) entries.push([this.#keys[at]!, value]);
    }
    return entries;
  }

  [Symbol.iterator](): Iterator<[number, Value]> {
    return this.entries().values();
  }

  /** Returns the position of the first key that is not below `key`. */
  #find(key: number): number {
    let low = this.#start;
    let high = this.#end;
    if (low === high || key > this.#keys[high - 1]!) return high;
    if (key === this.#keys[low]) return low;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #compact(): void {
    let to = 0;
    for (let at = this.#start; at < this.#end; at++) if (this.#values[at] !== undefined) this.#move(at, to++);
    this.#start = 0;
    this.#end = to;
  }

  #move(from: number, to: number): void {
    const value = this.#values[from];
    this.#values[from] = undefined;
    this.#keys[to] = this.#keys[from]!;
    this.#values[to] = value;
  }
}
