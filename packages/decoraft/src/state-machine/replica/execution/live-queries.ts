/**
 * Finds the live queries that a command may have changed. Local to one node, and never part of the replicated
 * state.
 *
 * The proxies of the undo log report the reads of a query and the writes of a command, as pairs of an object
 * and a key. Objects count by identity, so the path to them does not matter. If the undo log cannot run, a
 * query counts as reading the whole machine, and a command as writing all of it, unless they name
 * their keys. Rows count by the intervals that a query has read.
 */
import { areEqualBytes, getBytes, type RowKey, type RowRange } from '../../../base/index.js';
import type { Call, MachineId, Outcome } from '../../../protocol/index.js';
import { getRangeThrough, Intervals, type MachineRows } from '../../../rows/index.js';
import type { QueryCaller } from '../../api/query-context.js';
import { type AccessObserver, ALL_KEYS, type Properties } from '../../state/object-graph.js';
import { hasPrivateMethods } from '../../state/private-fields.js';
import { UndoLog } from '../../state/undo-log.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { restartIfInterrupted } from '../../state/interruptions.js';

/** A query with more reads depends on its whole machine. Limits the memory of one query. */
const MAX_READS = 10_000;
/** Stands for the whole state of a machine. Every command writes it. */
const WHOLE_MACHINE = {};
/**
 * Stands for the keys of entities, whose objects change with each sleep, and for those of {@link
 * dependOnKey}.
 */
const KEYS = {};

/** Set while a query or command runs whose reads or writes the undo log cannot see. */
let keyObserver: Pick<AccessObserver, 'read' | 'write'> | undefined;

/** Set while a live query runs. */
let runningReads: ReadSet | undefined;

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
  keyObserver?.read(KEYS, key);
}

/**
 * Makes the live queries run again that have called {@link dependOnKey} in the machine of the running
 * command.
 *
 * @param key By default, all keys.
 */
export function invalidateKey(key?: string): void {
  keyObserver?.write(KEYS, key ?? ALL_KEYS);
}

function dependOnRow(key: RowKey): void {
  runningReads?.readRows({ from: key, to: `${key}\0` });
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

/** Whether the methods of a machine accept a proxy as `this`. `#` methods do not. */
const acceptsProxy = new WeakMap<object, boolean>();

/** The reads of one run of a query. */
export class ReadSet implements AccessObserver {
  readonly keys = new Map<object, Set<unknown>>();
  readonly ranges: RowRange[] = [];
  #count = 0;
  #log: UndoLog | undefined;

  /** Runs a query, and runs it again without proxies if they have failed. */
  run<Result>(machine: RegisteredMachine, query: (self: RegisteredMachine) => Result): Result {
    if (machine.key !== undefined) {
      this.read(KEYS, machine.key);
      return query(machine);
    }
    if (!machine.isTransactional) {
      try {
        return observeKeys(this, () => query(machine));
      } finally {
        if (this.keys.size === 0) this.read(WHOLE_MACHINE, ALL_KEYS);
      }
    }
    const log = (this.#log = new UndoLog(machine, this));
    try {
      return log.run(() => query(this.#observeFields(machine, log)));
    } catch (thrown) {
      if (!log.isAborted) throw thrown;
    } finally {
      this.#log = undefined;
    }
    restartIfInterrupted();
    this.keys.clear();
    this.read(WHOLE_MACHINE, ALL_KEYS);
    return query(machine);
  }

  read(target: object, property: unknown): void {
    // A change of an array may move all of its elements.
    const key = Array.isArray(target) ? ALL_KEYS : property;
    let keys = this.keys.get(target);
    if (!keys) this.keys.set(target, (keys = new Set()));
    if (keys.has(ALL_KEYS) || keys.has(key)) return;
    if (key === ALL_KEYS) keys.clear();
    keys.add(key);
    if (++this.#count > MAX_READS) this.#log?.abort();
  }

  /** Beyond the limit, the last range grows to cover all further ones. */
  readRows({ from, to }: RowRange): void {
    const last = this.ranges.length < MAX_READS ? { from, to } : this.ranges.pop()!;
    this.ranges.push({ from: from < last.from ? from : last.from, to: to > last.to ? to : last.to });
  }

  write(): void {
    this.#log?.abort();
  }

  expose(value: object): void {
    this.read(getContentOwner(value), ALL_KEYS);
  }

  #observeFields(machine: RegisteredMachine, log: UndoLog): RegisteredMachine {
    const { instance } = machine;
    if (!acceptsProxy.has(instance)) acceptsProxy.set(instance, !hasPrivateMethods(instance));
    if (!acceptsProxy.get(instance)) {
      this.read(instance, ALL_KEYS);
      return machine;
    }
    const abort = (): never => log.abort();
    const proxy = new Proxy(instance, {
      get: (target, key, receiver): unknown => {
        const value: unknown = Reflect.get(target, key, receiver);
        if (typeof value !== 'function' || Object.hasOwn(target, key)) this.read(target, key);
        return value;
      },
      has: abort,
      ownKeys: abort,
      getOwnPropertyDescriptor: abort,
      set: abort,
      deleteProperty: abort,
    });
    return { ...machine, instance: proxy };
  }
}

/** The writes of one command, including those that were rolled back. */
export class WriteSet implements AccessObserver {
  /** Whether the undo log has seen all writes. */
  isComplete = false;
  readonly #writes: (readonly [object, unknown])[] = [];
  readonly #exposed: (readonly [object, Uint8Array])[] = [];

  read(): void {}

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

interface Entry extends WatchedResult {
  readonly id: string;
  readonly reads: ReadSet['keys'];
  /** Each removes one of its ranges from the index. */
  readonly removals: (() => void)[];
  readonly listeners: Set<() => void>;
}

/** The valid results of one machine, indexed by their reads. */
class MachineResults {
  readonly entries = new Map<string, Entry>();
  readonly #readers = new Map<object, Map<unknown, Set<Entry>>>();
  readonly #rowReaders = new Intervals<Entry>();
  /** The machine's fields at the last comparison. Assignments to `this` pass no proxy. */
  #fields: Properties | undefined;
  /** The instance that the first result has read. */
  #instance: object | undefined;

  add(id: string, outcome: Outcome, { keys: reads, ranges }: ReadSet): Entry {
    const listeners = new Set<() => void>();
    const unwatch = (onChange: () => void): void => {
      if (listeners.delete(onChange) && listeners.size === 0) this.#invalidate(entry);
    };
    let readCount = ranges.length;
    for (const keys of reads.values()) readCount += keys.size;
    const entry: Entry = { id, outcome, readCount, reads, removals: [], listeners, unwatch };
    for (const range of ranges) entry.removals.push(this.#rowReaders.add(range, entry));
    this.entries.set(id, entry);
    for (const [target, keys] of reads) {
      let byKey = this.#readers.get(target);
      if (!byKey) this.#readers.set(target, (byKey = new Map()));
      for (const key of keys) byKey.set(key, (byKey.get(key) ?? new Set<Entry>()).add(entry));
    }
    return entry;
  }

  /** Remembers the fields that the first result has seen. */
  noteFields(instance: object): void {
    this.#fields ??= { ...instance };
    this.#instance ??= instance;
  }

  runCommand<Result>(machine: RegisteredMachine, command: (writes?: WriteSet) => Result): Result {
    const { instance, key } = machine;
    if (key !== undefined) {
      this.#invalidateReaders(KEYS, key);
      return command();
    }
    const writes = new WriteSet();
    // After a reload, the results are still right, but they watch objects that no command writes any more.
    if (this.#instance && this.#instance !== instance) this.invalidateAll();
    // Queries may have assigned fields since the last command.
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

  invalidateAll(): void {
    for (const entry of this.entries.values()) this.#invalidate(entry);
  }

  invalidateRow(key: RowKey): void {
    for (const entry of new Set(this.#rowReaders.find(key))) this.#invalidate(entry);
  }

  #compareFields(instance: object): void {
    const before = this.#fields;
    if (!before) return;
    const now: Properties = (this.#fields = { ...instance });
    for (const name in now) if (!Object.is(before[name], now[name])) this.#invalidateReaders(instance, name);
    for (const name in before) if (!(name in now)) this.#invalidateReaders(instance, name);
  }

  #invalidateReaders(target: object, key: unknown): void {
    const byKey = this.#readers.get(target);
    if (!byKey) return;
    for (const readers of key === ALL_KEYS ? byKey.values() : [byKey.get(key), byKey.get(ALL_KEYS)])
      if (readers) for (const entry of readers) this.#invalidate(entry);
  }

  #invalidate(entry: Entry): void {
    this.entries.delete(entry.id);
    if (this.entries.size === 0) {
      this.#fields = undefined;
      this.#instance = undefined;
    }
    for (const [target, keys] of entry.reads) {
      const byKey = this.#readers.get(target)!;
      for (const key of keys) {
        const readers = byKey.get(key)!;
        if (readers.delete(entry) && readers.size === 0) byKey.delete(key);
      }
      if (byKey.size === 0) this.#readers.delete(target);
    }
    entry.reads.clear();
    for (const remove of entry.removals.splice(0)) remove();
    for (const onChange of entry.listeners) onChange();
    entry.listeners.clear();
  }
}

/** The results of the live queries of one replica. */
export class LiveResults {
  readonly #machines = new Map<MachineId, MachineResults>();

  /** Returns the result of an equal call if it is still valid, and calls `run` otherwise. */
  watch(
    machine: RegisteredMachine,
    call: Call & { readonly caller: QueryCaller },
    onChange: () => void,
    run: (reads: ReadSet) => Outcome,
  ): WatchedResult {
    let results = this.#machines.get(machine.id);
    if (!results) this.#machines.set(machine.id, (results = new MachineResults()));
    const id = `${call.operation}:${call.args.join()}`;
    const getOwnId = (): string => id + JSON.stringify(call.caller.principal);
    let entry = results.entries.get(id) ?? results.entries.get(getOwnId());
    if (!entry) {
      const reads = (runningReads = new ReadSet());
      try {
        const outcome = run(reads);
        entry = results.add(call.caller.wasRead ? getOwnId() : id, outcome, reads);
      } finally {
        runningReads = undefined;
      }
      if (machine.key === undefined) results.noteFields(machine.instance);
    }
    entry.listeners.add(onChange);
    return entry;
  }

  /** Returns the rows of a machine such that a write invalidates the results that have read its key. */
  watchRows(machine: MachineId, rows: MachineRows): WatchedRows {
    return {
      dependOn: dependOnRow,
      find: (key) => {
        dependOnRow(key);
        return rows.find(key);
      },
      scan: (range, limit) => {
        const found = rows.scan(range, limit);
        // A full page does not depend on the rows that follow it.
        runningReads?.readRows(found.stoppedAt ? getRangeThrough(range, found.stoppedAt.key) : range);
        return found;
      },
      replace: (key, before, after) => {
        rows.replace(key, before, after);
        this.find(machine)?.invalidateRow(key);
      },
    };
  }

  /** Returns `undefined` if the machine has no valid result, so that its commands need no tracking. */
  find(
    machine: MachineId,
  ): Pick<MachineResults, 'invalidateAll' | 'invalidateRow' | 'runCommand'> | undefined {
    const results = this.#machines.size > 0 ? this.#machines.get(machine) : undefined;
    return results?.entries.size ? results : undefined;
  }

  /** Must be called when state changes without a command: by a snapshot or an upgrade. */
  invalidateAll(): void {
    for (const results of this.#machines.values()) results.invalidateAll();
  }
}
