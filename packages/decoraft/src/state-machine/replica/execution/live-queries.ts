/**
 * Finds the live queries that a command may have changed. Local to one node, and never part of the replicated
 * state.
 *
 * Read-only views report the reads of a query, and the undo log the writes of a command, as pairs of an object and a
 * key. Objects count by identity, so the path to them does not matter. A command that the undo log cannot record
 * counts as writing the whole machine. A machine without rollback has neither, and may name its keys instead. Rows
 * count by the intervals that a query has read.
 *
 * The objects of an entity change with each sleep. So its reads and writes are pairs of its key and the name of a
 * field. Two fields may share an object, so a change within any object counts for all fields that hold objects.
 *
 * A query that calls other entities has one {@link ReadSet} for each of their classes.
 */
import { areEqualBytes, getBytes, type RowKey, type RowRange } from '../../../base/index.js';
import type { Call, MachineId, Outcome } from '../../../protocol/index.js';
import { getRangeThrough, Intervals, type MachineRows } from '../../../rows/index.js';
import type { QueryCaller } from '../../api/query-context.js';
import {
  ALL_KEYS,
  getParts,
  isReference,
  type Properties,
  type WriteObserver,
} from '../../state/object-graph.js';
import type { ReadObserver } from '../../state/read-only/views.js';
import type { UndoLog } from '../../state/undo-log.js';
import type { InstanceObserver } from './read-instance.js';
import type { RegisteredMachine } from '../machines/registration.js';

/** A query with more reads depends on its whole machine. Limits the memory of one query. */
const MAX_READS = 10_000;
/** Stands for the whole state of a machine. Every command writes it. */
const WHOLE_MACHINE = {};
/** Stands for the keys of {@link dependOnKey}. */
const KEYS = {};
/** Each reader of an entity reads this. Only its creation, its removal, and changes of unknown extent write it. */
const EXISTENCE = Symbol('existence');
/** Stands for the contents of all objects in the fields of an entity. */
const OBJECTS = Symbol('objects');

/** An object of a single machine, or the key of an entity. */
type Target = object | string;

/** Set while a query or command of a machine without rollback runs. */
let keyObserver: Partial<ReadObserver & WriteObserver> | undefined;

/** The reads of one run of a query, by machine. */
type Reads = Map<MachineId, ReadSet>;

/** Set while a live query, or the check of its access, runs. */
let runningReads: Reads | undefined;

/** Returns `undefined` unless a live query is running. */
function findReads(machine: MachineId): ReadSet | undefined {
  if (runningReads && !runningReads.has(machine)) runningReads.set(machine, new ReadSet());
  return runningReads?.get(machine);
}

function collectReads<Result>(reads: Reads, work: () => Result): Result {
  const outer = runningReads;
  runningReads = reads;
  try {
    return work();
  } finally {
    runningReads = outer;
  }
}

/** Rows whose reads and writes live queries follow. */
export interface WatchedRows extends Pick<MachineRows, 'find' | 'replace' | 'scan'> {
  /** Makes a running live query depend on a row, without reading it. */
  dependOn(key: RowKey): void;
}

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

function observeKeys<Result>(observer: typeof keyObserver, work: () => Result): Result {
  keyObserver = observer;
  try {
    return work();
  } finally {
    keyObserver = undefined;
  }
}

/** The result of a query, until a command may have changed it. Shared by equal calls, unless it has read its caller. */
export interface WatchedResult {
  readonly outcome: Outcome;
  /** The number of objects, keys and ranges that the query has read. Each stays in an index. */
  readonly readCount: number;
  /** Removes a listener that has not been called yet. */
  unwatch(onChange: () => void): void;
}

/** Whether two results are equal, byte by byte. */
export function areEqualOutcomes(one: Outcome, other: Outcome): boolean {
  if (one.kind === 'value') return other.kind === 'value' && areEqualBytes(one.value, other.value);
  return other.kind === 'error' && one.message === other.message && areEqualBytes(one.data, other.data);
}

/** The reads of one run of a query within one machine. */
class ReadSet implements ReadObserver {
  readonly keys = new Map<Target, Set<unknown>>();
  readonly ranges: RowRange[] = [];
  /** Does not count the reads of entities, whose number has its own limit. */
  #count = 0;

  observeMachine(instance: object): InstanceObserver {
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
    if (this.add(getContentOwner(target), key)) this.#count += 1;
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
    if (key === ALL_KEYS) keys.clear();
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
  readonly #writes: (readonly [object, unknown])[] = [];
  readonly #exposed: (readonly [object, Uint8Array])[] = [];

  write(target: object, key: unknown): void {
    this.#writes.push([target, key]);
  }

  expose(value: object): void {
    this.#exposed.push([value, getContent(value).slice()]);
  }

  /** Returns the written objects and keys. Call it after the command. */
  finish(): readonly (readonly [object, unknown])[] {
    for (const [value, before] of this.#exposed)
      if (!areEqualBytes(before, getContent(value))) this.write(getContentOwner(value), ALL_KEYS);
    return this.#writes;
  }
}

/** Views of one buffer may overlap. */
function getContentOwner(value: object): object {
  return ArrayBuffer.isView(value) ? value.buffer : value;
}

function getContent(value: object): Uint8Array {
  // A command may have detached a buffer, which then allows no view.
  if ((value as Partial<ArrayBuffer>).byteLength === 0) return new Uint8Array(0);
  return getBytes(value instanceof Date ? Float64Array.of(value.getTime()) : value);
}

/** One run of a query, while nothing that it has read has changed. */
class Entry {
  readCount = 0;
  readonly listeners = new Set<() => void>();
  /** Each removes the entry from one index. */
  readonly removals: (() => void)[] = [];

  readonly unwatch = (onChange: () => void): void => {
    if (this.listeners.delete(onChange) && this.listeners.size === 0) this.invalidate();
  };

  invalidate(): void {
    for (const remove of this.removals.splice(0)) remove();
    const listeners = [...this.listeners];
    this.listeners.clear();
    for (const onChange of listeners) onChange();
  }
}

/** The valid results that have read one machine, indexed by their reads. */
class MachineReaders {
  readonly entries = new Set<Entry>();
  readonly #readers = new Map<Target, Map<unknown, Set<Entry>>>();
  readonly #rowReaders = new Intervals<Entry>();
  /** The machine's fields at the last comparison. Assignments to `this` pass no proxy. */
  #fields: Properties | undefined;

  add(entry: Entry, { keys: reads, ranges }: ReadSet): void {
    this.entries.add(entry);
    entry.removals.push(() => this.#remove(entry, reads));
    for (const range of ranges) entry.removals.push(this.#rowReaders.add(range, entry));
    entry.readCount += ranges.length;
    for (const [target, keys] of reads) {
      let byKey = this.#readers.get(target);
      if (!byKey) this.#readers.set(target, (byKey = new Map()));
      for (const key of keys) byKey.set(key, (byKey.get(key) ?? new Set<Entry>()).add(entry));
      entry.readCount += keys.size;
    }
  }

  /** Remembers the fields of a single machine that the first result has seen. */
  noteFields(instance: object): void {
    this.#fields ??= { ...instance };
  }

  /** Runs a command of a single machine. */
  runCommand<Result>(machine: RegisteredMachine, command: (writes: WriteSet) => Result): Result {
    const { instance } = machine;
    const writes = new WriteSet();
    // Fields that the group has not activated yet are reset between commands.
    this.#compareFields(instance);
    try {
      return machine.isTransactional ? command(writes) : observeKeys(writes, () => command(writes));
    } finally {
      if (machine.isTransactional && !writes.isComplete) this.invalidateAll();
      this.#compareFields(instance);
      this.#invalidateReaders(WHOLE_MACHINE, ALL_KEYS);
      for (const [target, written] of writes.finish()) this.#invalidateReaders(target, written);
    }
  }

  /** @param log The writes of a command that has neither created nor removed the entity. By default, all has changed. */
  invalidateEntity(key: string, log?: UndoLog): void {
    if (!this.#readers.has(key)) return;
    if (!log) return this.#invalidateReaders(key, ALL_KEYS);
    const { fields, hasChangedObjects } = log.describeWrites();
    for (const field of fields) this.#invalidateReaders(key, field);
    if (hasChangedObjects) this.#invalidateReaders(key, OBJECTS);
  }

  invalidateAll(): void {
    for (const entry of this.entries) entry.invalidate();
  }

  invalidateRow(key: RowKey): void {
    for (const entry of new Set(this.#rowReaders.find(key))) entry.invalidate();
  }

  #compareFields(instance: object): void {
    const before = this.#fields;
    if (!before) return;
    const now: Properties = (this.#fields = { ...instance });
    for (const name in now)
      if (!(name in before) || !Object.is(before[name], now[name])) this.#invalidateReaders(instance, name);
    for (const name in before) if (!(name in now)) this.#invalidateReaders(instance, name);
  }

  #invalidateReaders(target: Target, key: unknown): void {
    const byKey = this.#readers.get(target);
    if (!byKey) return;
    for (const readers of key === ALL_KEYS ? byKey.values() : [byKey.get(key), byKey.get(ALL_KEYS)])
      if (readers) for (const entry of readers) entry.invalidate();
  }

  #remove(entry: Entry, reads: ReadSet['keys']): void {
    this.entries.delete(entry);
    if (this.entries.size === 0) this.#fields = undefined;
    for (const [target, keys] of reads) {
      const byKey = this.#readers.get(target)!;
      for (const key of keys) {
        const readers = byKey.get(key)!;
        if (readers.delete(entry) && readers.size === 0) byKey.delete(key);
      }
      if (byKey.size === 0) this.#readers.delete(target);
    }
  }
}

/** The results of the live queries of one replica. */
export class LiveResults {
  readonly #machines = new Map<MachineId, MachineReaders>();
  /** The valid results, by their calls. */
  readonly #results = new Map<string, { readonly entry: Entry; readonly result: WatchedResult }>();

  /** Returns the result of an equal call if it is still valid, and calls `run` otherwise. */
  watch(
    machine: RegisteredMachine,
    call: Call & { readonly caller: QueryCaller },
    onChange: () => void,
    run: () => Outcome,
  ): WatchedResult {
    const sharedId = `${machine.id}:${call.operation}:${call.args.join()}`;
    const getOwnId = (): string => sharedId + JSON.stringify(call.caller.principal);
    let known = this.#results.get(sharedId) ?? this.#results.get(getOwnId());
    if (!known) {
      const own = new ReadSet();
      const reads: Reads = new Map([[machine.id, own]]);
      const outcome = collectReads(reads, machine.isTransactional ? run : () => own.collectKeys(run));
      const id = call.caller.wasRead ? getOwnId() : sharedId;
      const entry = this.#add(reads);
      known = { entry, result: { outcome, readCount: entry.readCount, unwatch: entry.unwatch } };
      this.#results.set(id, known);
      entry.removals.push(() => this.#results.delete(id));
      if (machine.key === undefined) this.#getReaders(machine.id).noteFields(machine.instance);
    }
    known.entry.listeners.add(onChange);
    return known.result;
  }

  /**
   * Lets the result for one caller also end when anything changes that the check of its access has read.
   *
   * @param admit Checks the access, and returns a function that calls {@link watch}.
   */
  watchChecked(onChange: () => void, admit: () => (listener: () => void) => WatchedResult): WatchedResult {
    const reads: Reads = new Map();
    const watch = collectReads(reads, admit);
    if (reads.size === 0) return watch(onChange);
    const listener = (): void => {
      unwatch();
      onChange();
    };
    const result = watch(listener);
    const check = this.#add(reads);
    check.listeners.add(listener);
    const unwatch = (): void => {
      result.unwatch(listener);
      check.unwatch(listener);
    };
    return { outcome: result.outcome, readCount: result.readCount + check.readCount, unwatch };
  }

  /** Makes a running live query run again when an entity is created or removed. */
  dependOnEntity(machine: MachineId, key: string): void {
    findReads(machine)?.add(key, EXISTENCE);
  }

  /** If a live query is running, returns the receiver of its reads of an instance. */
  observe({ entityOptions, id, instance, key }: RegisteredMachine): InstanceObserver | undefined {
    if (key !== undefined) return findReads(id)?.observeEntity(key);
    // The template of a class of entities never changes.
    return entityOptions ? undefined : findReads(id)?.observeMachine(instance);
  }

  /** Returns the rows of a machine such that a write invalidates the results that have read its key. */
  watchRows(machine: MachineId, rows: MachineRows): WatchedRows {
    const dependOn = (key: RowKey): void => findReads(machine)?.readRows({ from: key, to: `${key}\0` });
    return {
      dependOn,
      find: (key) => {
        dependOn(key);
        return rows.find(key);
      },
      scan: (range, limit) => {
        const found = rows.scan(range, limit);
        // A full page does not depend on the rows that follow it.
        findReads(machine)?.readRows(found.stoppedAt ? getRangeThrough(range, found.stoppedAt.key) : range);
        return found;
      },
      replace: (key, before, after) => {
        rows.replace(key, before, after);
        this.find(machine)?.invalidateRow(key);
      },
    };
  }

  /** Returns `undefined` if no valid result has read the machine, so that its commands need no tracking. */
  find(
    machine: MachineId,
  ): Pick<MachineReaders, 'invalidateAll' | 'invalidateEntity' | 'invalidateRow' | 'runCommand'> | undefined {
    const readers = this.#machines.size > 0 ? this.#machines.get(machine) : undefined;
    return readers?.entries.size ? readers : undefined;
  }

  /** Must be called when state changes without a command: by a snapshot or an upgrade. */
  invalidateAll(): void {
    for (const readers of this.#machines.values()) readers.invalidateAll();
  }

  #add(reads: Reads): Entry {
    const entry = new Entry();
    for (const [machine, own] of reads) this.#getReaders(machine).add(entry, own);
    return entry;
  }

  #getReaders(machine: MachineId): MachineReaders {
    if (!this.#machines.has(machine)) this.#machines.set(machine, new MachineReaders());
    return this.#machines.get(machine)!;
  }
}
