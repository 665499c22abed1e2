/** Connects a class with the facts that the generator has read from its source. */
import {
  assertSameCopy,
  bytesToKey,
  DecoraftError,
  findCallerFile,
  getMemoryClass,
  keyToBytes,
} from '../../base/index.js';
import {
  type Code,
  type ErrorTypes,
  isPlainObject,
  type OperationTable,
  parseTable,
  type Sources,
  type StateTypes,
} from '../../protocol/index.js';
import { isEntities } from '../api/entities.js';
import type { StateMachine } from '../api/machine.js';
import { decodeState } from '../fields/decoder.js';
import { assertCopiesAlike } from '../fields/initial-state.js';
import { encodeState } from '../fields/encoder.js';
import { instantiate, runConstructor } from '../realm/realm.js';
import { findReachable } from '../fields/object-graph.js';
import type { Application } from './application.js';

export type MachineClass = abstract new (...args: never[]) => StateMachine;

/** The class of a release or draft. */
export type BundledClass = ReturnType<Release['load']>;

/** The hash of one part of a fingerprint, and the ID and number of a release that has it. */
export interface CodePin {
  readonly code: string;
  readonly releaseId: string;
  readonly release: number;
}

/** One class in a release of its application. */
export interface Release {
  /** See `Code.id`. */
  readonly id: string;
  /** See `Code.release`. */
  readonly number: number;
  /** Returns the class as it was released. Evaluates the release, unless one of its classes is still in memory. */
  load(): new (...args: never[]) => StateMachine;
}

interface ApplicationPlace {
  readonly application: Application;
  /** Identifies the class in all releases and drafts of the application. */
  readonly key: string;
  /** A hash of this class alone. */
  readonly classId: string;
}

/** The facts about a machine that its clients do not need. */
export interface MachineFacts {
  readonly state?: StateTypes;
  readonly code?: Code;
  /** Whether the constructor has parameters. */
  readonly takesArguments?: boolean;
  /** Only a bundled class has them. See `ClassDescription`. */
  readonly errors?: ErrorTypes;
  /** The releases that have the class, the oldest first. */
  readonly releases?: readonly Release[];
  /** Whether the last release has all code of the application, including its queries. */
  readonly isReleased?: boolean;
  /** The methods that only earlier releases call, such as `bank.pay`, each with the last such release. */
  readonly earlierServiceCalls?: Readonly<Record<string, number>>;
  /** The names of machines that the class passes to `ref`, except computed ones. */
  readonly receiverNames?: readonly string[];
  /** The commands that tie something to the session of their caller. See {@link needsSession}. */
  readonly sessionCommands?: readonly string[];
  /** Whether the class is part of Decoraft, so that it runs from its package, and not from a bundle. */
  readonly isBuiltIn?: boolean;
  /** Absent if the class belongs to no application, and so runs from its source. */
  readonly place?: ApplicationPlace;
  readonly sources?: Sources;
}

export interface ClassDefinition extends Omit<MachineFacts, 'code' | 'state'> {
  readonly table: OperationTable;
  /** The path or URL of the generated file as it runs, if the class has {@link sources}. */
  readonly origin: string | undefined;
}

interface Arguments {
  readonly values: readonly unknown[];
  /** See `OperationTable.arguments`. */
  readonly encoded: NonNullable<OperationTable['arguments']>;
}

const definitions = new WeakMap<object, ClassDefinition>();
const byOrigin = new Map<string, ClassDefinition>();
const argumentsByInstance = new WeakMap<object, Arguments>();

/**
 * Registers the generated table of a machine class. Called by generated `operations.ts` files, not by users.
 *
 * @param table The table, or its generated text.
 * @returns The class. If it takes arguments, a proxy that notes them.
 */
export function defineOperations<Class extends MachineClass>(
  machine: Class,
  table: OperationTable | string,
  { code, state, ...facts }: MachineFacts = {},
): Class {
  assertSameCopy(machine.prototype, `the base class of ${machine.name}`);
  const parsed = typeof table === 'string' ? (parseTable(table) as OperationTable) : table;
  const definition = {
    ...facts,
    table: { ...parsed, ...(state && { state }), ...(code && { code }) },
    origin: facts.sources && findCallerFile(defineOperations),
  };
  definitions.set(machine.prototype as object, definition);
  if (definition.origin) byOrigin.set(definition.origin, definition);
  if (!facts.takesArguments) return machine;
  const proxy: Class = new Proxy(machine, {
    construct: (type, values, subclass) => construct(type, values, subclass === proxy ? type : subclass),
  });
  return proxy;
}

/** Returns the last class that each generated file of this process has defined. */
export const listGeneratedClasses = (): readonly ClassDefinition[] => [...byOrigin.values()];

export function findDefinition(type: Pick<Function, 'prototype'>): ClassDefinition | undefined {
  return definitions.get(type.prototype);
}

/** @throws DecoraftError `InvalidArgument` that names the missing import. */
export function getDefinition({ name, prototype }: Pick<Function, 'name' | 'prototype'>): ClassDefinition {
  const definition = findDefinition({ prototype });
  if (definition) return definition;
  assertSameCopy(prototype, name);
  throw createImportError(name, 'has no operation table; run `decoraft generate` and');
}

/** Throws like {@link getDefinition}. */
export function getOperations(machine: StateMachine): OperationTable {
  if (typeof machine !== 'function') return getDefinition(machine.constructor).table;
  const { name } = machine as MachineClass;
  throw new DecoraftError('InvalidArgument', `${name} is a class, not an instance; write new ${name}()`);
}

/**
 * Whether a call ties something to the session of its caller. The generator finds such commands. A ready-made class
 * may list some of them in its static `$optionalSessions`, each with a function that decides by the arguments.
 *
 * @param machine The instance that was registered, not that of a release.
 * @param readArguments Its result must fit the parameters of the command, but any of them may be missing.
 */
export function needsSession(
  machine: StateMachine,
  command: string,
  readArguments: () => readonly unknown[],
): boolean {
  if (!getDefinition(machine.constructor).sessionCommands?.includes(command)) return false;
  const { $optionalSessions: conditions } = machine.constructor as {
    $optionalSessions?: Readonly<Record<string, (args: readonly unknown[]) => boolean>>;
  };
  return conditions?.[command]?.(readArguments()) ?? true;
}

/** @throws DecoraftError `InvalidArgument` if the instance may have received arguments that were not noted. */
export function getArguments(machine: StateMachine): Arguments {
  const noted = argumentsByInstance.get(machine);
  if (noted || isEntities(machine) || !getDefinition(machine.constructor).takesArguments)
    return noted ?? { values: [], encoded: [] };
  throw createImportError(machine.constructor.name, 'takes arguments, which its group must record;');
}

/** Creates an instance with recorded arguments. Takes those that are not data from `current`. */
export function constructAsRecorded(
  type: MachineClass,
  recorded: Arguments['encoded'],
  current: StateMachine,
): StateMachine {
  return construct(type, decodeArguments({ values: getArguments(current).values, encoded: recorded }));
}

function decodeArguments({ encoded, values }: Arguments): readonly unknown[] {
  return encoded.map((text, at) => (text === null ? values[at] : decodeState(keyToBytes(text))));
}

/** Creates an instance with the release and the arguments of another, and with the initial state. */
export function constructLike(instance: StateMachine): StateMachine {
  return constructAsRecorded(instance.constructor as MachineClass, getArguments(instance).encoded, instance);
}

function construct(type: MachineClass, values: readonly unknown[], subclass: Function = type): StateMachine {
  // First, because the constructor may change them.
  const encoded = values.map((value, at) => encodeArgument(value, `argument ${at + 1} of ${type.name}`));
  // The constructor may change its arguments, and then run again.
  const unused = [values];
  const create = (): StateMachine =>
    Reflect.construct(type, unused.pop() ?? decodeArguments({ values, encoded }), subclass);
  const isPlain = values.length === 0 && subclass === type;
  const instance = isPlain ? instantiate(type as new () => StateMachine) : runConstructor(type, create);
  argumentsByInstance.set(instance, { values, encoded });
  return instance;
}

/** @throws DecoraftError `InvalidArgument` if a part that is not data would hide the others. */
function encodeArgument(value: unknown, where: string): string | null {
  if (isData(value)) return bytesToKey(encodeState(value, where));
  const parts = new Set([value]);
  for (const part of parts) {
    if (part !== undefined && isData(part)) {
      const problem = 'mixes data with functions or instances, so its group cannot record the data';
      throw new DecoraftError('InvalidArgument', `${where} ${problem}; pass them as separate arguments`);
    }
    if (isPlainObject(part) || Array.isArray(part)) for (const inner of Object.values(part)) parts.add(inner);
  }
  return null;
}

/** Whether a value is decoded as it was. */
function isData(value: unknown): boolean {
  try {
    assertCopiesAlike(value, 'argument');
    encodeState(value, 'argument');
    return ![...findReachable([value])].some(isAlteredByCopy);
  } catch {
    return false;
  }
}

/** Whether binary data has a subclass, such as `Buffer`. */
function isAlteredByCopy(value: object): boolean {
  return ArrayBuffer.isView(value) && Object.getPrototypeOf(value) !== getMemoryClass(value)?.prototype;
}

function createImportError(name: string, problem: string): DecoraftError {
  const remedy = `import the class from the generated file: import { ${name} } from './generated/operations.js'`;
  return new DecoraftError('InvalidArgument', `${name} ${problem} ${remedy}`);
}
