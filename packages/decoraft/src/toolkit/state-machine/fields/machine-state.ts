import { DecoraftError, getErrorMessageWithoutCode } from '../../base/index.js';
import { isEvent } from '../api/event.js';
import type { StateMachine } from '../api/machine.js';
import { getRules, isExact } from '../realm/realm.js';
import type { BugSource } from './bugs.js';
import { decodeState, StateDecoder } from './decoder.js';
import { encodeState } from './encoder.js';
import { copyState, createRefusal, Intake } from './intake.js';
import { describeUnusualField, listUnusualFields } from './losses.js';
import { StateSource } from './state-source.js';

export type Fields = Record<string, unknown>;

const NO_NAMES: ReadonlySet<string> = new Set();
const NO_VALUES = encodeState({}, 'nothing');

/**
 * Fields of a class that the group has not activated yet, because a member may run a build without them. They
 * are not part of the state, and every command finds them with their initial values. So the entry that
 * activates them adds equal values on all replicas, whether a replica was restored from a snapshot or has
 * replayed the log.
 */
export class PendingFields {
  #names = NO_NAMES;
  #initial = NO_VALUES;
  #copy: PendingFields | undefined;

  get names(): ReadonlySet<string> {
    return this.#names;
  }

  /** @param state The encoded initial state of the machine. */
  replace(names: readonly string[], state: Uint8Array): void {
    this.#names = new Set(names);
    this.#copy = undefined;
    if (names.length === 0) return;
    const fields = decodeState(state) as Readonly<Fields>;
    // Encoded together, to preserve shared references.
    this.#initial = encodeState(Object.fromEntries(names.map((name) => [name, fields[name]])), 'initial');
  }

  /** Returns a copy that a later {@link replace} does not affect. All callers share it. */
  copy(): PendingFields {
    this.#copy ??= new PendingFields();
    this.#copy.#names = this.#names;
    this.#copy.#initial = this.#initial;
    return this.#copy;
  }

  /** Resets the fields to their initial values. */
  reset(instance: StateMachine): void {
    if (this.#names.size > 0) Object.assign(instance, decodeState(this.#initial));
  }
}

/** Yields to the event loop, so that other tasks can run. */
export type YieldToEventLoop = () => Promise<void>;

/** A machine with the information needed to encode its state. */
export interface NamedMachine extends BugSource {
  readonly instance: StateMachine;
  readonly pending: PendingFields;
  /** Set for an entity. */
  readonly footprint?: MachineFootprint | undefined;
}

interface MachineFootprint {
  /** False for an entity that only lives as long as its call, such as one that does not exist. */
  readonly isCached: boolean;
  /** Receives the most that a command may have added to the memory of the fields; Infinity if unknown. */
  grow(bytes: number): void;
}

/**
 * Opens the current fields of a machine.
 *
 * @param findShallow See `StateSource`.
 * @throws DecoraftError Like {@link getFields}. Errors found only while encoding are thrown by the source.
 */
export function openMachineState(machine: NamedMachine, findShallow?: () => Iterable<object>): StateSource {
  return new StateSource(getFields(machine), machine.name, findShallow);
}

/**
 * Encodes a machine's state.
 *
 * @throws DecoraftError See {@link openMachineState}.
 */
export function encodeMachineState(machine: NamedMachine): Uint8Array {
  return encodeState(getFields(machine), machine.name);
}

/**
 * Decodes and validates a machine's state without changing the machine.
 *
 * @throws DecoraftError `Corrupted` naming the machine.
 */
export function decodeMachineState(
  { name, instance }: NamedMachine,
  stored: StateDecoder | Uint8Array,
): Fields {
  const state = decodeStored(stored, `machine ${name}`);
  checkFields(name, instance, state);
  return state;
}

/**
 * Decodes a state, or takes it from a decoder that has received all its bytes.
 *
 * @throws DecoraftError `Corrupted` naming the owner.
 */
export function decodeStored(stored: StateDecoder | Uint8Array, owner: string): unknown {
  try {
    return stored instanceof StateDecoder ? stored.end() : decodeState(stored);
  } catch (cause) {
    const message = `the state of ${owner}: ${getErrorMessageWithoutCode(cause)}`;
    throw new DecoraftError('Corrupted', message, { cause });
  }
}

/** Replaces the fields of a machine, which stays the same object. Runs no code of the user. */
export function restoreMachineState(machine: NamedMachine, state: Readonly<Fields>): void {
  const { instance, pending } = machine;
  const target = instance as unknown as Fields;
  for (const field of Object.keys(target)) {
    const isStale = isState(machine, field) && !isEvent(target[field]) && !Object.hasOwn(state, field);
    // Only if necessary: an object from which a property was deleted stays slow.
    if (isStale) delete target[field];
  }
  for (const field of Object.keys(state)) if (isState(machine, field)) target[field] = state[field];
  pending.reset(instance);
  rebuildIndexes(machine);
}

/** Only Decoraft's own machines have such indexes: see `machines/without-rollback.ts`. */
function rebuildIndexes({ instance, name }: NamedMachine): void {
  try {
    (instance as { $rebuildIndexes?(): void }).$rebuildIndexes?.();
  } catch (cause) {
    const message = `cannot build the indexes of ${name}: ${getErrorMessageWithoutCode(cause)}; report this bug`;
    throw new DecoraftError('Internal', message, { cause });
  }
}

/** Like {@link restoreMachineState}, for an encoded state. */
export function resetMachineState(machine: NamedMachine, state: Uint8Array): void {
  restoreMachineState(machine, decodeMachineState(machine, state));
}

/**
 * Checks and copies all fields, after code whose writes were invisible: a constructor, or a command without an undo
 * log.
 *
 * @param where That code, for the error.
 * @returns The objects that the fields held before.
 * @throws DecoraftError `InvalidArgument` if a field is not data. The machine is unchanged then.
 */
export function adoptState(machine: NamedMachine, where: string): readonly object[] {
  // Checks the names of the fields.
  getFields(machine);
  return copyFields(machine.instance, where);
}

/** Like {@link adoptState}, for a new instance of a class whose names of fields were checked. */
export function copyFields(instance: StateMachine, where: string): readonly object[] {
  const intake = new Intake(getRules(instance));
  if (isExact(instance))
    for (const key of listUnusualFields(instance)) intake.addFault(describeUnusualField(key));
  const copies: Fields = {};
  for (const field of Object.keys(instance)) {
    const value = (instance as unknown as Fields)[field];
    if (isEvent(value)) continue;
    const copy = intake.take(value, field);
    if (copy !== value) copies[field] = copy;
  }
  intake.finish();
  if (intake.fault !== undefined) throw createRefusal(where, intake.fault);
  Object.assign(instance, copies);
  return intake.listOriginals();
}

/**
 * Refuses a class whose instances would lose a part of their initial values. Changes nothing.
 *
 * @param tables The names of the fields that `hideTables` has hidden.
 * @throws DecoraftError `InvalidArgument`
 */
export function assertKeepsInitialValues(
  machine: NamedMachine,
  tables: readonly string[],
  where: string,
): void {
  const { instance } = machine;
  const hidden = Reflect.ownKeys(instance).find((key) => {
    const { enumerable, value } = Object.getOwnPropertyDescriptor(instance, key)!;
    return !enumerable && typeof value !== 'function' && !tables.includes(key as string);
  });
  if (hidden !== undefined) throw createRefusal(where, describeUnusualField(hidden));
  copyState(getFields(machine), where, getRules(instance));
}

/** The sorted names of the state fields of a machine. */
export function getStateFields(machine: NamedMachine): readonly string[] {
  return Object.keys(getFields(machine));
}

/** Whether a field is part of the state, if it is not an event. */
export function isState({ pending }: Pick<NamedMachine, 'pending'>, field: string): boolean {
  return !pending.names.has(field);
}

/**
 * All own enumerable fields except events and pending fields. Sorted by name: builds may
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
  for (const field of Object.keys(instance).toSorted()) {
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

function checkFields(name: string, instance: StateMachine, state: unknown): asserts state is Fields {
  const throwUnsupportedField = (what: string): never => {
    throw new DecoraftError('Corrupted', `the state of machine ${name} ${what}`);
  };
  const prototype: unknown = typeof state === 'object' && state !== null && Object.getPrototypeOf(state);
  if (prototype !== Object.prototype) throwUnsupportedField('is not a plain object of fields');
  for (const field of Object.keys(state as Fields)) {
    const current = Object.getOwnPropertyDescriptor(instance, field);
    if (isInherited(instance, field) || isEvent(current?.value))
      throwUnsupportedField(`has a field ${field}, which is a method or event of the class`);
  }
}
