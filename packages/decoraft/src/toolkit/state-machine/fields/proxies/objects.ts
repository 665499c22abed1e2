import { ALL_KEYS, createEmpty, isReference, type Properties, ShallowCopy } from '../object-graph.js';
import { REMOVED } from '../value-digest.js';
import { HANDLER, Handler, type Lender, type Recorder } from './handler.js';

/** Deletions wait for the commit, because a key cannot be inserted at its old position. */
interface Deletions {
  /** The source still has them. */
  readonly keys: Set<string | symbol>;
  /** Whether a roll-back restores all properties. */
  isSaved: boolean;
}

/**
 * The target of the proxy is the object itself, which debuggers and `console.log` show. But the proxy of a frozen target
 * must return its real parts (ECMA-262, §10.5.8). So a frozen or sealed object gets a *stand-in* as the target.
 */
export class ObjectHandler<Source extends object = object> extends Handler<Source> {
  declare pending: Deletions | undefined;

  constructor(lender: Lender, source: Source) {
    super(lender, source, Object.isExtensible(source) ? source : createEmpty(source));
  }

  override get hasSize(): boolean {
    return Array.isArray(this.source);
  }

  get(_target: object, key: string | symbol): unknown {
    if (key === HANDLER) return this;
    const { call, source } = this;
    call.noteRead(source, key);
    if (this.pending?.keys.has(key)) return (Object.getPrototypeOf(source) as Properties | null)?.[key];
    const value = (source as Properties)[key];
    if (!isReference(value) || Object.hasOwn(source, key) || !call.log) return call.show(value, this, key);
    // The command would go on to change an object of the program.
    return key === '__proto__' ? call.log.refuse('a prototype', key) : value;
  }

  has(target: object, key: string | symbol): boolean {
    this.call.noteRead(this.source, key);
    return this.pending?.keys.has(key) ? this.get(target, key) !== undefined : key in this.source;
  }

  ownKeys(): (string | symbol)[] {
    const { call, pending, source } = this;
    call.noteRead(source, ALL_KEYS);
    const keys = Reflect.ownKeys(source);
    return pending ? keys.filter((key) => !pending.keys.has(key)) : keys;
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    const { call, source } = this;
    call.noteRead(source, key);
    if (target !== source) return Reflect.getOwnPropertyDescriptor(this.#fill(target), key);
    if (this.pending?.keys.has(key)) return undefined;
    const property: PropertyDescriptor | undefined = Reflect.getOwnPropertyDescriptor(source, key);
    if (property && 'value' in property) property.value = call.show(property.value, this, key);
    return property;
  }

  isExtensible(target: object): boolean {
    return Object.isExtensible(target === this.source ? target : this.#fill(target));
  }

  /** Freezing a frozen object changes nothing. */
  override preventExtensions(target: object): boolean {
    return !this.isExtensible(target) || super.preventExtensions(target);
  }

  override defineProperty(target: object, key: string | symbol, property: PropertyDescriptor): boolean {
    const isFrozen = target !== this.source && Object.isFrozen(this.#fill(target));
    return (isFrozen && Reflect.defineProperty(target, key, property)) || this.openLog().abort();
  }

  /** Without an undo log, the engine decides which writes a frozen or sealed object accepts. */
  override openLog(): Recorder {
    const log = super.openLog();
    return Object.isExtensible(this.source) ? log : log.abort();
  }

  override set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (receiver !== this.proxy) return super.set(target, key, value, receiver);
    const { source } = this;
    const log = this.openLog();
    if (typeof key === 'symbol') log.refuse('a symbol as a key');
    if (key === '__proto__' && Reflect.getPrototypeOf(source))
      return isReference(value) && !Object.hasOwn(source, key) ? log.refuse('a prototype', key) : log.abort();
    if (this.pending?.keys.has(key)) this.#deleteEarly(log, this.pending);
    this.save(log, key);
    const stored = log.store(value, key);
    (source as Properties)[key] = stored;
    log.noteWrite(this, key, stored);
    return true;
  }

  override deleteProperty(_target: object, key: string | symbol): boolean {
    const log = this.openLog();
    log.beforeWrite(this.source, key);
    if (!Object.hasOwn(this.source, key)) return true;
    if (!this.pending) this.defer(log, () => this.#applyDeletions());
    log.noteWrite(this, key, REMOVED);
    this.pending ??= { keys: new Set(), isSaved: false };
    this.pending.keys.add(key);
    return true;
  }

  override preview(): object {
    const { pending, source } = this;
    if (!pending) return source;
    return Object.fromEntries(Object.entries(source).filter(([key]) => !pending.keys.has(key)));
  }

  protected save(log: Recorder, key: string | symbol): void {
    const { source } = this;
    log.beforeWrite(source, key);
    const before = (source as Properties)[key];
    if (Object.hasOwn(source, key)) log.onRollback(() => Reflect.set(source, key, before));
    else log.onRollback(() => Reflect.deleteProperty(source, key));
  }

  /** A deleted key that is set again moves to the end. Only a copy of all properties can undo that. */
  #deleteEarly(log: Recorder, deletions: Deletions): void {
    const { source } = this;
    if (!deletions.isSaved) {
      const before = Object.getOwnPropertyDescriptors(source);
      log.onRollback(() => {
        for (const key of Reflect.ownKeys(source)) Reflect.deleteProperty(source, key);
        Object.defineProperties(source, before);
      });
    }
    deletions.isSaved = true;
    this.#applyDeletions();
  }

  #applyDeletions(): void {
    for (const key of this.pending?.keys ?? []) Reflect.deleteProperty(this.source, key);
    this.pending?.keys.clear();
  }

  /** Fills a stand-in with the proxies of all parts, and locks it like the source. Most code never needs that. */
  #fill(standIn: object): object {
    if (Object.isExtensible(standIn))
      new ShallowCopy(this.source).writeTo(standIn, (part, key) => this.call.show(part, this, key));
    return standIn;
  }
}
