import {
  compareText,
  concatBytes,
  DecoraftError,
  forbidContext,
  getDataKind,
  getErrorMessageWithoutCode,
  runUserCode,
} from '../../base/index.js';
import { isEvent } from '../api/event.js';
import type { StateMachine } from '../api/machine.js';
import { type BugSource, reportBug } from './bugs.js';
import { decodeState } from './decoder.js';
import { encodeState } from './encoder.js';
import { copyState, Intake, isAlteredByCopy, outsideOfState } from './intake.js';
import { type DecodedState, decodeWhole, MachineDecoder } from './machine-decoder.js';
import { findReachable } from './object-graph.js';
import {
  type ChunkIterator,
  type MachineStateSource,
  NO_LIMIT,
  StateSource,
  StreamSource,
} from './state-source.js';
import { findRealm, runPure } from '../realm/realm.js';

/** The `@derived` fields of a machine. */
export interface DerivedFields {
  readonly names: ReadonlySet<string>;
  /** The initial values of those fields that hold data: an encoded object. */
  readonly initial: Uint8Array;
}

type Fields = Record<string, unknown>;

export const NO_DERIVED_FIELDS: DerivedFields = { names: new Set(), initial: encodeState({}, 'nothing') };

/** Records the initial values of a machine's derived fields. */
export function readDerived(instance: StateMachine, names: readonly string[]): DerivedFields {
  const fields = instance as unknown as Readonly<Fields>;
  const data: Fields = {};
  for (const name of names)
    if (Object.hasOwn(instance, name) && isData(fields[name])) data[name] = fields[name];
  // Encoded together, to preserve shared references. Not possible if two fields show the same memory.
  const initial = isData(data) ? encodeState(data, 'derived') : NO_DERIVED_FIELDS.initial;
  return { names: new Set(names), initial };
}

/** Resets derived fields to their initial values, before `restored()` fills them. */
export function resetDerived(instance: StateMachine, { names, initial }: DerivedFields): void {
  if (names.size > 0) Object.assign(instance, decodeState(initial));
}

/**
 * Fields of a class that the group has not activated yet, because a member may run a build without them. They
 * are not part of the state, and every command finds them with their initial values. So the entry that
 * activates them adds equal values on all replicas, whether a replica was restored from a snapshot or has
 * replayed the log.
 */
export class PendingFields {
  #names = NO_DERIVED_FIELDS.names;
  #initial = NO_DERIVED_FIELDS.initial;

  get names(): ReadonlySet<string> {
    return this.#names;
  }

  /** @param state The encoded initial state of the machine. */
  replace(names: readonly string[], state: Uint8Array): void {
    this.#names = new Set(names);
    if (names.length === 0) return;
    const fields = decodeState(state) as Readonly<Fields>;
    // Encoded together, to preserve shared references.
    this.#initial = encodeState(Object.fromEntries(names.map((name) => [name, fields[name]])), 'initial');
  }

  copy(): PendingFields {
    const copy = new PendingFields();
    copy.#names = this.#names;
    copy.#initial = this.#initial;
    return copy;
  }

  /** Resets the fields to their initial values. */
  reset(instance: StateMachine): void {
    if (this.#names.size > 0) Object.assign(instance, decodeState(this.#initial));
  }
}

/** Whether a value is decoded as it was. Derived fields may hold anything, so this must not throw. */
export function isData(value: unknown): boolean {
  try {
    encodeState(value, 'derived');
    return ![...findReachable([value])].some(isAlteredByCopy);
  } catch {
    return false;
  }
}

/** Yields to the event loop, so that other tasks can run. */
export type YieldToEventLoop = () => Promise<void>;

/** A machine with the information needed to encode its state. */
export interface NamedMachine extends BugSource {
  readonly instance: StateMachine;
  readonly derived: DerivedFields;
  readonly pending: PendingFields;
  /** Receives the most that a command may have added to the memory of the fields; Infinity if unknown. */
  readonly onGrowth?: ((bytes: number) => void) | undefined;
}

/**
 * Opens the current state of a machine: the result of its `snapshot()`, or its fields.
 *
 * @param findShallow See `StateSource`.
 * @param limit Needed unless this runs within a call, whose limits then apply.
 * @throws DecoraftError `InvalidArgument` naming a field that is not data; `Internal` if the machine's
 *   `snapshot()` throws. Errors found only while encoding are thrown by the source.
 */
export function openMachineState(
  machine: NamedMachine,
  findShallow?: () => Iterable<object>,
  limit = NO_LIMIT,
): MachineStateSource {
  const { name, instance } = machine;
  if (!instance.snapshot) return new StateSource(getFields(machine), name, findShallow);
  // `limit` may give the machine another instance.
  const given = limit(() => runHook(machine, 'snapshot', () => machine.instance.snapshot?.()));
  assertNotPromise(name, 'snapshot', given);
  const limitInRealm: typeof limit = (pull) => limit(() => runPure(findRealm(machine.instance), pull));
  return isChunkIterator(given)
    ? new StreamSource(given, name, limitInRealm, (thrown) => reportBug(machine, 'snapshot', thrown))
    : new StateSource(given, `${name}.snapshot()`, findShallow);
}

/** Recognises the result of a generator, even if a compiler has rewritten it. Data has no `next` method. */
function isChunkIterator(given: unknown): given is ChunkIterator {
  if (typeof given !== 'object' || given === null) return false;
  return Symbol.iterator in given && typeof (given as { readonly next?: unknown }).next === 'function';
}

/**
 * Encodes a machine's state.
 *
 * @throws DecoraftError See {@link openMachineState}.
 */
export function encodeMachineState(machine: NamedMachine): Uint8Array {
  const source = openMachineState(machine);
  const pieces: Uint8Array[] = [];
  for (let piece = source.next(); piece; piece = source.next()) pieces.push(piece);
  return pieces.length === 1 ? pieces[0]! : concatBytes(pieces);
}

/**
 * Decodes and validates a machine's state without changing the machine.
 *
 * @throws DecoraftError `Corrupted` naming the machine.
 */
export function decodeMachineState(
  { name, instance }: NamedMachine,
  stored: MachineDecoder | Uint8Array,
): DecodedState {
  const owner = `machine ${name}`;
  const decoded = stored instanceof MachineDecoder ? stored.end(owner) : decodeWhole(stored, owner);
  if (!instance.restore) checkFields(name, instance, decoded);
  return decoded;
}

/**
 * Installs a decoded state. Can only fail in the machine's own `restore()`.
 *
 * @throws DecoraftError `Internal`: the machine must not be used any more.
 */
export function restoreMachineState(machine: NamedMachine, decoded: DecodedState): void {
  const { name, instance, derived, pending } = machine;
  if (instance.restore) {
    const state = decoded.kind === 'stream' ? decoded.chunks : decoded.state;
    return assertNotPromise(
      name,
      'restore',
      runHook(machine, 'restore', () => instance.restore?.(state)),
    );
  }
  // Validated when it was decoded.
  if (decoded.kind === 'state') assignFields(machine, decoded.state as Readonly<Fields>);
  pending.reset(instance);
  resetDerived(instance, derived);
}

/**
 * Replaces the state of a machine, and calls `restored()`.
 *
 * @throws DecoraftError `Internal` if the machine's own code fails.
 */
export function resetMachineState(machine: NamedMachine, state: Uint8Array): void {
  const decoded = decodeMachineState(machine, state);
  restoreMachineState(machine, decoded);
  callRestoredHook(machine);
}

/** Computes the derived fields again from the state. Throws like {@link resetMachineState}. */
export function rebuildDerived(machine: NamedMachine): void {
  if (machine.instance.restore) return resetMachineState(machine, encodeMachineState(machine));
  resetDerived(machine.instance, machine.derived);
  callRestoredHook(machine);
}

interface AdoptingMachine extends NamedMachine {
  readonly isTransactional: boolean;
}

/**
 * Checks and copies the whole state, after code whose writes were invisible: a constructor, or a command
 * without an undo log. Fields that cannot be copied may refer to the state, so the hooks rebuild them.
 *
 * @param where That code, for the error.
 * @throws DecoraftError `InvalidArgument` if the state is not data; `Internal` if a hook throws.
 */
export function adoptState(machine: AdoptingMachine, where: string): void {
  const { instance } = machine;
  // Checks the names of the fields.
  const fields = instance.snapshot ? undefined : getFields(machine);
  if (tryCopyFields(machine)) return;
  const given = fields ?? runHook(machine, 'snapshot', () => instance.snapshot?.());
  const state = isChunkIterator(given)
    ? runPure(findRealm(instance), () =>
        runUserCode(() => Array.from(given as Generator, (chunk) => copyState(chunk, where))),
      )
    : copyState(given, where);
  restoreMachineState(machine, { kind: 'state', state });
  callRestoredHook(machine);
}

/** Copies all fields as the undo log would, or returns false and changes nothing. */
export function tryCopyFields({ derived, instance, isTransactional }: AdoptingMachine): boolean {
  // Only the undo log needs instances of classes to survive a copy.
  if (!isTransactional && (instance.snapshot || derived.names.size > 0)) return false;
  const intake = new Intake();
  const copies: Fields = {};
  for (const field of Object.keys(instance)) {
    const value = (instance as unknown as Fields)[field];
    if (isEvent(value)) continue;
    const copy = intake.take(value, field, !instance.snapshot && !derived.names.has(field));
    if (copy !== value) copies[field] = copy;
  }
  intake.finish();
  if (intake.fault === undefined) Object.assign(instance, copies);
  return intake.fault === undefined;
}

/**
 * Calls a machine's `restored()`.
 *
 * @throws DecoraftError `Internal` if it throws or returns a promise.
 */
export function callRestoredHook(machine: NamedMachine & { readonly isTransactional?: boolean }): void {
  const { derived, instance, isTransactional, name } = machine;
  const restored = () => forbidContext(`${name}.restored`, () => instance.restored?.());
  if (instance.restored) assertNotPromise(name, 'restored', runHook(machine, 'restored', restored));
  if (isTransactional && derived.names.size > 0 && !instance.snapshot) markDerived(machine);
}

/** No intake has seen what a hook has built. A command must not move it into the state unchecked. */
function markDerived(machine: NamedMachine): void {
  const fields = machine.instance as unknown as Readonly<Fields>;
  const objects = [...findReachable(Array.from(machine.derived.names, (field) => fields[field]))];
  if (objects.every((object) => getDataKind(object) && !isAlteredByCopy(object))) return;
  const inside = findReachable(getFields(machine));
  for (const object of objects) if (!inside.has(object)) outsideOfState.add(object);
}

function runHook(machine: NamedMachine, hook: string, run: () => unknown): unknown {
  try {
    return runPure(findRealm(machine.instance), () => runUserCode(run));
  } catch (cause) {
    reportBug(machine, hook, cause);
    throw new DecoraftError(
      'Internal',
      `${machine.name}.${hook}() threw: ${getErrorMessageWithoutCode(cause)}`,
      {
        cause,
      },
    );
  }
}

export function assertNotPromise(name: string, hook: string, result: unknown): void {
  if (result instanceof Promise) {
    // Prevent an unhandled rejection.
    result.catch(() => undefined);
    throw new DecoraftError('Internal', `${name}.${hook}() returned a promise, but must be synchronous`);
  }
}

/** The sorted names of the state fields of a machine without its own `snapshot()`. */
export function getStateFields(machine: NamedMachine): readonly string[] {
  return Object.keys(getFields(machine));
}

/** Whether a field is part of the state, if it is not an event. */
export function isState(
  { derived, pending }: Pick<NamedMachine, 'derived' | 'pending'>,
  field: string,
): boolean {
  return !derived.names.has(field) && !pending.names.has(field);
}

/**
 * All own enumerable fields except events, derived fields and pending fields. Sorted by name: builds may
 * declare the same fields in another order, and their states must still be equal.
 *
 * @throws DecoraftError `InvalidArgument` for a field that could not be restored.
 */
export function getFields(machine: NamedMachine): Readonly<Fields> {
  const { name, instance } = machine;
  const fields: Fields = {};
  const throwUnsupportedField = (field: string, what: string): never => {
    throw new DecoraftError('InvalidArgument', `${name}.${field} ${what}`);
  };
  for (const symbol of Object.getOwnPropertySymbols(instance)) {
    if (Object.prototype.propertyIsEnumerable.call(instance, symbol)) {
      throwUnsupportedField(String(symbol), 'has a symbol as its name, which cannot be stored: use a string');
    }
  }
  for (const field of Object.keys(instance).toSorted(compareText)) {
    if (!isState(machine, field)) continue;
    const property = Object.getOwnPropertyDescriptor(instance, field);
    if (isEvent(property?.value)) continue;
    if (!property?.writable || !property.configurable)
      throwUnsupportedField(field, 'is an accessor or read-only');
    if (typeof property?.value === 'function') {
      throwUnsupportedField(field, 'holds a function, which cannot be stored: make it a method of the class');
    }
    if (isInherited(instance, field)) throwUnsupportedField(field, 'hides a member of the class: rename it');
    fields[field] = property?.value;
  }
  if (!Object.isExtensible(instance))
    throwUnsupportedField('constructor', 'returned a frozen machine, whose state cannot be restored');
  return fields;
}

/**
 * Whether the class has a member of this name. A state must not contain it: the field would replace a method.
 */
export function isInherited(instance: StateMachine, field: string): boolean {
  return field in (Object.getPrototypeOf(instance) as object);
}

function checkFields(name: string, instance: StateMachine, decoded: DecodedState): void {
  const throwUnsupportedField = (what: string): never => {
    throw new DecoraftError('Corrupted', `the state of machine ${name} ${what}`);
  };
  const state = decoded.kind === 'state' ? decoded.state : undefined;
  const prototype: unknown = typeof state === 'object' && state !== null && Object.getPrototypeOf(state);
  if (prototype !== Object.prototype)
    throwUnsupportedField(
      'is not a plain object of fields: it was written by a snapshot() method that the class no longer has',
    );
  for (const field of Object.keys(state as Fields)) {
    const current = Object.getOwnPropertyDescriptor(instance, field);
    if (isInherited(instance, field) || isEvent(current?.value))
      throwUnsupportedField(`has a field ${field}, which is a method or event of the class`);
  }
}

/**
 * Replaces the fields of a machine, which stays the same object. Ignores fields of `state` that have become
 * derived since it was written.
 */
function assignFields(machine: NamedMachine, state: Readonly<Fields>): void {
  const target = machine.instance as unknown as Fields;
  for (const field of Object.keys(target)) {
    const isStale = isState(machine, field) && !isEvent(target[field]) && !Object.hasOwn(state, field);
    // Only if necessary: an object from which a property was deleted stays slow.
    if (isStale) delete target[field];
  }
  for (const field of Object.keys(state)) if (isState(machine, field)) target[field] = state[field];
}
