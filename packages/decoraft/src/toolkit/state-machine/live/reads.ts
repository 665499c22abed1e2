/**
 * Records what the parts of live queries read, and what commands write.
 *
 * Read-only views report the reads of a query, and the undo log the writes of a command, as pairs of an object and a
 * key. Objects count by identity, so the path to them does not matter. A command that the undo log cannot record
 * counts as writing the whole machine. A machine without rollback has neither, and may name its keys instead. Rows
 * count by the intervals that a query has read.
 *
 * The objects of an entity change with each sleep. So its reads and writes are pairs of its key and the name of a
 * field. Two fields may share an object, so a change within any object counts for all fields that hold objects.
 */
import type { RowRange } from '../../base/index.js';
import { ALL_KEYS, getParts, isReference, type WriteObserver } from '../fields/object-graph.js';
import type { ReadObserver } from '../fields/read-only/read-only-run.js';

/** A query with more reads depends on its whole machine. Limits the memory of one query. */
const MAX_READS = 10_000;
/** Stands for the whole state of a machine. Every command writes it. */
export const WHOLE_MACHINE = {};
/** Stands for the keys of {@link dependOnKey}. */
const KEYS = {};
/** Each reader of an entity reads this. Only its creation, its removal, and changes of unknown extent write it. */
export const EXISTENCE = Symbol('existence');
/** Stands for the contents of all objects in the fields of an entity. */
export const OBJECTS = Symbol('objects');

/** An object of a single machine, or the key of an entity. */
export type Target = object | string;

/** Set while a query or command of a machine without rollback runs. */
let keyObserver: Partial<ReadObserver & WriteObserver> | undefined;

/**
 * Declares that the result of the running query only changes when a command calls {@link invalidateKey} with
 * this key. Internal: only a machine without rollback needs it, because every command makes all its other live
 * queries run again. Has no effect elsewhere. A query that calls such a query must name keys for all else that it
 * reads.
 */
export function dependOnKey(key: string): void {
  keyObserver?.read?.(KEYS, key);
}

/**
 * Makes the live queries run again that have called {@link dependOnKey} in the machine of the running
 * command.
 *
 * @param key By default, all keys.
 */
export function invalidateKey(key?: string): void {
  keyObserver?.write?.(KEYS, key ?? ALL_KEYS);
}

export function observeKeys<Result>(observer: typeof keyObserver, work: () => Result): Result {
  keyObserver = observer;
  try {
    return work();
  } finally {
    keyObserver = undefined;
  }
}

/** Receives the reads of one instance. */
export interface InstanceObserver {
  /** @param name `ALL_KEYS` for the list of the fields. */
  readField(name: string | symbol, value?: unknown): void;
  /** Without it, a read of a field stands for all that the field contains. */
  readonly objects?: ReadObserver;
}

/** The reads of one run of a part within one machine. */
export class ReadSet implements ReadObserver {
  readonly keys = new Map<Target, Set<unknown>>();
  readonly ranges: RowRange[] = [];
  /** Set for a single machine. */
  instance: object | undefined;
  /** Does not count the reads of entities, whose number has its own limit. */
  #count = 0;

  observeMachine(instance: object): InstanceObserver {
    this.instance = instance;
    return { readField: (name) => this.read(instance, name), objects: this };
  }

  observeEntity(key: string): InstanceObserver {
    this.add(key, EXISTENCE);
    return {
      readField: (name, value) => {
        if (name !== 'key') this.add(key, name);
        if (isReference(value)) this.add(key, OBJECTS);
      },
    };
  }

  /** Runs a query of a machine without rollback. */
  collectKeys<Result>(query: () => Result): Result {
    const result = observeKeys(this, query);
    if (this.keys.size === 0) this.add(WHOLE_MACHINE, ALL_KEYS);
    return result;
  }

  read(target: object, property: unknown): void {
    if (this.#count > MAX_READS) return;
    // A change of an array may move all of its elements.
    const key = Array.isArray(target) ? ALL_KEYS : property;
    if (this.add(target, key)) this.#count += 1;
    if (this.#count <= MAX_READS) return;
    this.keys.clear();
    this.add(WHOLE_MACHINE, ALL_KEYS);
  }

  readDeeply(roots: readonly object[]): void {
    const objects = new Set(roots);
    for (const object of objects) {
      this.read(object, ALL_KEYS);
      if (this.#count > MAX_READS) return;
      for (const part of getParts(object)) if (isReference(part)) objects.add(part);
    }
  }

  /** Returns whether the read is new. */
  add(target: Target, key: unknown): boolean {
    const keys = this.keys.get(target) ?? new Set();
    if (keys.has(ALL_KEYS) || keys.has(key)) return false;
    // An entity keeps `EXISTENCE`, by which the entities of a result are counted.
    if (key === ALL_KEYS && isReference(target)) keys.clear();
    this.keys.set(target, keys.add(key));
    return true;
  }

  /** Beyond the limit, the last range grows to cover all further ones. */
  readRows({ from, to }: RowRange): void {
    const last = this.ranges.length < MAX_READS ? { from, to } : this.ranges.pop()!;
    this.ranges.push({ from: from < last.from ? from : last.from, to: to > last.to ? to : last.to });
  }
}

/** The writes of one command, including those that were rolled back. */
export class WriteSet implements WriteObserver {
  /** Whether the undo log has seen all writes. */
  isComplete = false;
  /** The written objects and keys. */
  readonly places: (readonly [object, unknown])[] = [];

  write(target: object, key: unknown): void {
    this.places.push([target, key]);
  }
}
