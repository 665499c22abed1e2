/**
 * The undo log of one command. While the command runs, the fields of its machine hold proxies, which record how
 * to undo each change: see `proxies/`. Afterwards the fields hold the original objects again. `this` is never a
 * proxy, so `#` methods work.
 *
 * - The command sees each existing object through one proxy, and each new object as it is, so `===` works.
 * - Existing objects hold copies of the new ones, which the commit fills: see `intake.ts`. Neither contain
 *   proxies.
 * - Deletions wait for the commit.
 * - Native functions would reject the proxy of a date or of binary data, so the command sees a copy. The commit writes
 *   its changes back. The original is out of reach of `transfer()` and the like, whose effect nothing could undo.
 * - Each change is recorded before it is made, because a time limit may end the command at any statement.
 * - Anything else aborts the run, see {@link UndoLog.abort}.
 * - A proved method needs fewer of these guards: see `proofs.ts`.
 */
import { compareText } from '../../base/index.js';
import type { MethodProof } from '../../protocol/index.js';
import { isEvent } from '../api/event.js';
import { getContext } from '../realm/context.js';
import { getRules, isExact } from '../realm/realm.js';
import { ContentCopy } from './content-copy.js';
import type { Digest } from './digest.js';
import { Intake, type Owner } from './intake.js';
import { describeUnusualField, type Fault, findLoss, haveOverlap, listUnusualFields } from './losses.js';
import { isInherited, type NamedMachine } from './machine-state.js';
import { weighHoles } from './memory.js';
import {
  ALL_KEYS,
  getKind,
  immutables,
  isImmutable,
  isReference,
  type Properties,
  type WriteObserver,
} from './object-graph.js';
import { ArrayHandler } from './proxies/arrays.js';
import { type ElementScan, findHandler, type Handler, type Recorder, unwrap } from './proxies/handler.js';
import { Proxies } from './proxies/proxies.js';
import type { ProxyCache } from './proxies/proxy-cache.js';
import { ACCESS, type Access, hashField, type ObjectId, type ReadTrace } from './read-trace.js';
import { Scans } from './scans.js';
import { digestWrites, getField, hashValue, REMOVED, type Write } from './value-digest.js';

/** Ends an aborted run. Shared, because a stack trace costs more than most commands. */
export const ABORTED = new Error('the undo log cannot record this command, which will run again');
/** The errors of native functions that received a proxy. */
const PROXY_REJECTED = /on proxy:|incompatible receiver|could not be cloned|private (?:member|field)/;

const byKey = (one: Write, other: Write): number => compareText(String(one.key), String(other.key));

export class UndoLog implements Recorder, Owner {
  readonly log = this;
  /** Whether something could not be recorded. Then the command must run again. */
  isAborted = false;
  readonly observer: WriteObserver | undefined;
  readonly proof: MethodProof | undefined;
  readonly #scans: Scans | undefined;
  readonly #fields: Properties;
  readonly #names: readonly string[];
  readonly #values: readonly unknown[];
  readonly #cache: ProxyCache | undefined;
  /** Borrowed on first use: many commands only have numbers, strings and tables. */
  #proxies: Proxies | undefined;
  /** For each stored object that {@link #proxies} lacks, the object that the command sees. */
  #others: Map<object, object> | undefined;
  /** The copies of dates and binary data, by the objects that the command sees. */
  #contents: Map<unknown, ContentCopy> | undefined;
  readonly #machine: NamedMachine;
  #reads: ReadTrace | undefined;
  readonly #isExact: boolean;
  readonly #intake: Intake;
  readonly #undo: (() => void)[] = [];
  readonly #deferred: (() => void)[] = [];
  readonly #writes: Write[] = [];
  readonly #fieldWrites: Write[] = [];
  #hasChangedContent = false;
  #objectKeyCount = 0;

  constructor(machine: NamedMachine, observer?: WriteObserver, cache?: ProxyCache, proof?: MethodProof) {
    this.proof = proof;
    this.#scans = proof?.scans && new Scans(proof.scans, this);
    this.#cache = cache;
    this.observer = observer;
    this.#machine = machine;
    this.#isExact = isExact(machine.instance);
    this.#intake = new Intake(getRules(machine.instance), this);
    this.#fields = machine.instance as unknown as Properties;
    this.#names = Object.keys(this.#fields);
    this.#values = Object.values(this.#fields);
  }

  /** Describes the value that has aborted the run, if the state cannot hold it. */
  get fault(): Fault | undefined {
    return this.#intake.fault;
  }

  get writeCount(): number {
    return this.#writes.length;
  }

  /** Returns `undefined` while a change is pending, because the stored objects then differ from their proxies. */
  openScan(holder: Handler<unknown[]>, callback: Function): ElementScan | undefined {
    // Each date and each piece of binary data has one deferred step, and no scan receives those.
    const isPending = this.#intake.copyCount > 0 || this.#deferred.length > (this.#contents?.size ?? 0);
    return isPending ? undefined : this.#scans?.open(holder, callback);
  }

  /** Lets the state keep these arguments in place of copies. See {@link Intake.adopt}. */
  adopt(args: readonly unknown[]): void {
    this.#intake.adopt(args);
  }

  /** Must precede the command. {@link prepare} and {@link commit} follow it, or else {@link rollBack}. */
  open(): void {
    this.#wrapFields();
  }

  /** Adds the fields, and all later reads, to a trace. Must directly follow {@link open}. */
  traceReads(reads: ReadTrace, instance: ObjectId): void {
    const { names: pending } = this.#machine.pending;
    this.#reads = reads;
    let sum = 0;
    for (let at = 0; at < this.#names.length; at++) {
      const name = this.#names[at]!;
      const value = this.#values[at];
      if (value === undefined || isEvent(value) || pending.has(name)) continue;
      const hash = hashField(name, value);
      sum = (sum + hash) | 0;
      const handler = isReference(value) ? this.#findPath(value) : undefined;
      if (handler?.key === name) handler.id = instance ^ hash;
    }
    reads.read(instance, ACCESS.value, 0, sum);
  }

  /** Adds a read to the trace. A key that is an object cannot be named on another replica. */
  traceRead(holder: Handler | undefined, access: Access, key: unknown, value: unknown): ObjectId | undefined {
    if (holder?.id === undefined || isReference(key)) return undefined;
    return this.#reads!.read(holder.id, access, key, value);
  }

  #traceWrite(holder: Handler, id: ObjectId, key: unknown, value: unknown): void {
    if (!isReference(key)) return this.#reads!.write(id, key, value);
    // A splice has its range as the key, and its new elements as the value.
    if (holder instanceof ArrayHandler)
      for (const part of [key, value].flat()) this.#reads!.write(id, ALL_KEYS, part);
    else holder.id = undefined;
  }

  /** Marks the run as aborted if an error shows that native code has received a proxy. */
  noteError(thrown: unknown): void {
    if (thrown instanceof Error && PROXY_REJECTED.test(thrown.message)) this.isAborted = true;
  }

  /** Ends the run before something happens that could not be undone. */
  abort(): never {
    this.isAborted = true;
    throw ABORTED;
  }

  /** Aborts the run because of a value that cannot be stored. */
  refuse(what: string, key?: unknown): never {
    this.#intake.refuse(what, key);
    return this.abort();
  }

  /** A command has no live query. */
  noteRead(): void {}

  noteDeepRead(): void {}

  demandOriginal(): never {
    return this.abort();
  }

  /** A library that stays loaded could pass a proxy to a nested call. */
  openLog(): this {
    const { instance = this.#fields, reader } = getContext();
    if (instance === this.#fields && !reader) return this;
    throw new TypeError('this object of the state belongs to another call; pass it as an argument');
  }

  beforeWrite(target: object, key: unknown): void {
    this.#scans?.beforeWrite(target);
    this.observer?.write(target, key);
  }

  onRollback(undo: () => void): void {
    this.#undo.push(undo);
  }

  /** Returns an object of the state with the content that {@link commit} will leave. Changes nothing. */
  preview(object: object): object {
    return this.#deferred.length === 0 ? object : (this.#findPath(object)?.preview() ?? object);
  }

  onCommit(change: () => void): void {
    this.#deferred.push(change);
  }

  /** Notes a change for {@link addWritesTo}. */
  noteWrite(path: Handler | undefined, key: unknown, value: unknown): void {
    if (path?.id !== undefined) this.#traceWrite(path, path.id, key, value);
    (path ? this.#writes : this.#fieldWrites).push({ path, key, value });
  }

  /** Reports a change of an array to the quotas. See {@link WriteObserver.replace}. */
  noteElements(removed: readonly unknown[], added: readonly unknown[], addedHoles: number): void {
    if (addedHoles > 0) this.#intake.bytes += weighHoles(addedHoles);
    this.observer?.replace?.(removed, added, addedHoles);
  }

  /** Returns the fields that a run has assigned, and whether it has changed any object within the fields. */
  describeWrites(): { readonly fields: readonly unknown[]; readonly hasChangedObjects: boolean } {
    const hasChangedObjects = this.#writes.some(({ path }) => path !== undefined);
    return {
      fields: this.#fieldWrites.map(({ key }) => key),
      hasChangedObjects: hasChangedObjects || this.#hasChangedContent,
    };
  }

  /** Adds the changes of a command that has succeeded to a digest. */
  addWritesTo(digest: Digest): void {
    // The order of the fields depends on whether the instance was restored.
    if (this.#fieldWrites.length > 1) this.#fieldWrites.sort(byKey);
    for (const write of this.#fieldWrites) this.#writes.push(write);
    const { names: pending } = this.#machine.pending;
    const writes =
      pending.size > 0 ? this.#writes.filter((write) => !pending.has(getField(write))) : this.#writes;
    digestWrites(digest, writes, (object) => this.#findPath(object));
  }

  /** Like {@link addWritesTo}, but before the commit, which writes the dates and the binary data back. */
  addPendingWritesTo(digest: Digest): void {
    const fieldWrites = this.#fieldWrites.toSorted(byKey);
    const contents = Array.from(this.#contents?.values() ?? [], (copy, at) => ({
      path: undefined,
      key: at,
      value: copy.findChange(),
    }));
    digestWrites(digest, [...this.#writes, ...fieldWrites, ...contents], (object) => this.#findPath(object));
  }

  /** Returns what stands for an object in the path of its value, if it is the key of a Map. */
  toPathKey(key: object): number {
    return hashValue(key, (object) => this.#findPath(object));
  }

  /** Like {@link toPathKey}, but cheaper, for a key that an iteration has found. */
  numberKey(): number {
    return this.#objectKeyCount++;
  }

  /** Returns the handler of an object that the command has reached. */
  #findPath(object: object): Handler | undefined {
    const proxies = this.#proxies;
    const other = this.#others?.get(object);
    const handler = other ? findHandler(other) : proxies?.find(object);
    return handler && handler.lender === proxies && handler.callNumber === proxies.callNumber
      ? handler
      : undefined;
  }

  /** @param holder `undefined` for a field, and for an object that the command has reached before. */
  show(value: unknown, holder?: Handler, key?: unknown): unknown {
    const id = this.traceRead(holder, ACCESS.value, key, value);
    if (!isReference(value)) return value;
    const proxies = this.#proxies ?? this.#borrow();
    const handler = proxies.findPart(value, holder, key);
    if (handler?.callNumber === proxies.callNumber) return handler.proxy;
    const scanned = this.#scans?.showScanned(value);
    if (scanned) return scanned;
    if (handler) return this.#reach(handler, holder, key, id);
    const known = this.#others?.get(value);
    if (known) return known;
    // An adopted argument is new, like an object that has a copy.
    if (this.proof?.onlyStoresArguments && this.#intake.findCopy(value) === value) return value;
    const added = proxies.add(value);
    if (added) return this.#reach(added, holder, key, id);
    return this.#remember(value, this.#showOther(value, holder, key, id));
  }

  /** Converts a value of the command to the value that the state keeps. */
  store(value: unknown, key?: unknown): unknown {
    const stored = this.#intake.take(value, key);
    if (stored !== value && isReference(value) && this.#intake.findCopy(value))
      this.#remember(stored as object, value);
    return stored;
  }

  find(value: unknown): unknown {
    return isReference(value) ? (this.#intake.findCopy(value) ?? this.unwrap(value)) : value;
  }

  /** Returns the object for which a proxy or a copy stands, and any other value as it is. */
  unwrap(value: unknown): unknown {
    return this.#contents?.get(value)?.source ?? unwrap(value);
  }

  findOwned(value: object): object | undefined {
    const handler = findHandler(value);
    if (handler) return handler.call === this ? handler.source : undefined;
    const content = this.#contents?.get(value);
    if (content) return content.source;
    const isOwned = this.#others?.has(value) || this.#findPath(value) || value === this.#fields;
    return isOwned || immutables.has(value) ? value : undefined;
  }

  #borrow(): Proxies {
    this.#proxies = this.#cache?.lend(this.#machine) ?? new Proxies();
    return this.#proxies.lendTo(this);
  }

  #reach(handler: Handler, holder: Handler | undefined, key: unknown, id: ObjectId | undefined): object {
    // The length of an array and the size of a collection can be read unobserved.
    if (handler.hasSize) this.traceRead(holder, ACCESS.content, key, handler.source);
    handler.reach(this.#proxies!.callNumber, holder, key, id);
    return handler.proxy;
  }

  #remember(stored: object, visible: object): object {
    this.#others ??= new Map();
    this.#others.set(stored, visible);
    return visible;
  }

  #showOther(value: object, holder: Handler | undefined, key: unknown, id: ObjectId | undefined): object {
    const kind = getKind(value);
    if (kind !== 'date' && kind !== 'binary') {
      const isConstant = value === this.#fields || kind === 'secret' || isImmutable(value) || isEvent(value);
      return isConstant ? value : this.#reach(this.#proxies!.create(value), holder, key, id);
    }
    this.traceRead(holder, ACCESS.content, key, value);
    const copy = new ContentCopy(value);
    (this.#contents ??= new Map()).set(copy.visible, copy);
    this.onCommit(() => {
      const change = copy.findChange();
      if (change === undefined) return;
      this.beforeWrite(value, ALL_KEYS);
      copy.writeBack();
      // Another field may hold it too.
      this.#hasChangedContent = true;
      this.noteWrite(holder, key, change);
    });
    return copy.visible;
  }

  #wrapFields(): void {
    for (const name of this.#names) {
      const value = this.#fields[name];
      if (isEvent(value) || !isReference(value)) continue;
      // Two fields may hold the same object, whose path must not depend on the order of the fields.
      const shared = this.#findPath(value);
      if (shared && name < String(shared.key)) shared.key = name;
      this.#setField(name, this.show(value, undefined, name));
    }
  }

  #setField(name: string, value: unknown): void {
    try {
      this.#fields[name] = value;
    } catch {
      this.abort();
    }
  }

  /** Checks and copies the stored values, and takes the proxies out of the fields. {@link rollBack} may still follow. */
  prepare(): void {
    // The command may have caught the error.
    if (this.isAborted) throw ABORTED;
    // Only the whole state shows whether it still holds that object.
    this.#contents?.forEach((copy) => copy.isDetached && this.abort());
    const fields = this.#fields;
    const unusual = this.#isExact && !this.proof ? listUnusualFields(fields) : [];
    for (const key of unusual) this.#intake.addFault(describeUnusualField(key));
    if (unusual.length > 0) this.abort();
    const names = Object.keys(fields);
    for (let at = 0; at < names.length; at++) {
      const name = names[at]!;
      const value = fields[name];
      const before = this.#values[at];
      const isKnown = name === this.#names[at];
      if (isKnown && value === before) continue;
      if (!isKnown && isInherited(this.#machine.instance, name))
        this.#intake.refuse('a field that hides a method', name);
      if (isKnown && this.#standsFor(value, before)) this.#setField(name, before);
      else if (!isEvent(value)) this.#setField(name, this.store(value, name));
    }
    this.#noteFieldWrites(names);
    this.#intake.finish();
    if (this.#intake.fault !== undefined) this.abort();
    // Only the whole state shows whether it still holds both views, or that date.
    if (this.#isExact && this.#mayLoseContent()) this.abort();
    this.#machine.footprint?.grow(this.#intake.bytes);
  }

  #standsFor(value: unknown, stored: unknown): boolean {
    // A lookup is faster than `unwrap`, which calls a trap of the proxy.
    const handler = this.#proxies?.find(stored as object);
    return (handler !== undefined && handler.proxy === value) || this.unwrap(value) === stored;
  }

  /** Returns the objects of the fields that the command sees without a proxy, and can change. */
  listObjects(): readonly object[] {
    const originals = this.#intake.listOriginals();
    return this.#contents ? originals.concat([...this.#contents.keys()] as object[]) : originals;
  }

  /** Whether views overlap, or a stored date or binary data has gained something that its source would lack. */
  #mayLoseContent(): boolean {
    if (this.#contents)
      for (const { visible } of this.#contents.values()) if (findLoss(visible, 'field')) return true;
    const count = this.#intake.copyCount + (this.#contents?.size ?? 0);
    return count > 1 && haveOverlap(this.listObjects());
  }

  /** Applies the deletions, and the changes of dates and binary data. That cannot be undone. */
  commit(): void {
    for (const change of this.#deferred) change();
    this.#end();
  }

  #end(): void {
    const proxies = this.#proxies;
    if (!proxies?.isLentTo(this)) return;
    proxies.storedBytes += this.#intake.bytes;
    proxies.endCall();
    this.#cache?.takeBack(this.#machine, proxies);
  }

  #noteFieldWrites(names: readonly string[]): void {
    const fields = this.#fields;
    let keptCount = 0;
    for (let at = 0; at < this.#names.length; at++) {
      const name = this.#names[at]!;
      const isKept = names[at] === name || Object.hasOwn(fields, name);
      const value = isKept ? fields[name] : REMOVED;
      if (isKept) keptCount += 1;
      if (!Object.is(value, this.#values[at])) this.noteWrite(undefined, name, value);
    }
    if (names.length === keptCount) return;
    for (const name of names) if (!this.#names.includes(name)) this.noteWrite(undefined, name, fields[name]);
  }

  rollBack(): void {
    this.#end();
    for (const undo of this.#undo.toReversed()) undo();
    const fields = this.#fields;
    if (this.#isExact) for (const key of listUnusualFields(fields)) delete fields[key];
    for (const name of Object.keys(fields)) if (!this.#names.includes(name)) delete fields[name];
    this.#names.forEach((name, at) => {
      const before = this.#values[at];
      if (before === undefined || !Object.is(fields[name], before)) Reflect.set(fields, name, before);
    });
  }
}
