/**
 * A first-in, first-out queue as plain data. Unlike a Map that is emptied from its front, it finds its first
 * element in constant time.
 */
export interface Fifo<Value> {
  /** Position of the first element. */
  first: number;
  /** Position of the next element to be added. */
  next: number;
  readonly values: Map<number, Value>;
}

export function createFifo<Value>(): Fifo<Value> {
  return { first: 0, next: 0, values: new Map() };
}

export function push<Value>(fifo: Fifo<Value>, value: Value): void {
  fifo.values.set(fifo.next++, value);
}

/** Returns the first element without removing it; `undefined` if empty. */
export function peek<Value>({ first, values }: Fifo<Value>): Value | undefined {
  return values.get(first);
}

/** Removes and returns the first element; `undefined` if empty. */
export function shift<Value>(fifo: Fifo<Value>): Value | undefined {
  const value = fifo.values.get(fifo.first);
  removeAt(fifo, fifo.first);
  return value;
}

/** Removes the element at a position. The others keep theirs. */
export function removeAt<Value>(fifo: Fifo<Value>, position: number): void {
  fifo.values.delete(position);
  while (fifo.first < fifo.next && !fifo.values.has(fifo.first)) fifo.first += 1;
}
