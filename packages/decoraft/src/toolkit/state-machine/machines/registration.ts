import { assertSameCopy, BACKEND_ROLE, CONFIGURED_ROLES, DecoraftError } from '../../base/index.js';
import {
  findStaleField,
  getInputParameters,
  type InputParameter,
  isIndex,
  isReservedMachine,
  LIST_KEYS,
  type MachineId,
  machineId,
  type Operation,
  operationId,
  type OperationTable,
  type Schema,
  toEntityTable,
} from '../../protocol/index.js';
import { getMemberTags, getRoles, type MemberTag } from '../api/decorators.js';
import { isEntities } from '../api/entities.js';
import { getEventOptions, isEvent } from '../api/event.js';
import type { StateMachine } from '../api/machine.js';
import {
  adoptState,
  assertKeepsInitialValues,
  encodeMachineState,
  getFields,
  getStateFields,
  PendingFields,
  type NamedMachine,
} from '../fields/machine-state.js';
import { assertCopiesAlike } from '../fields/initial-state.js';
import { getPrivateFields } from '../fields/private-fields.js';
import { hideTables, listTables } from '../fields/table-fields.js';
import { isExact } from '../realm/realm.js';
import type { TimerStore } from '../timers/timers.js';
import { getArguments, getOperations } from './definition.js';
import { hasPrivateIndexes, runsWithoutRollback } from './without-rollback.js';

export function indexOperations(table: OperationTable): ReadonlyMap<number, Operation> {
  return new Map(table.operations.map((operation) => [operation.id, operation]));
}

/** The operations that calls of a machine are validated against. */
export interface CallTable {
  /** The machine's name, for messages. */
  readonly name: string;
  readonly operations: ReadonlyMap<number, Operation>;
  readonly types: Readonly<Record<string, Schema>>;
}

/** A validated machine, with everything needed to call it. */
export interface RegisteredMachine extends Pick<NamedMachine, 'onBug' | 'footprint'> {
  readonly id: MachineId;
  readonly name: string;
  readonly instance: StateMachine;
  /** True for entities. {@link instance} is then only a template, unless {@link key} is set too. */
  readonly hasKeys: boolean;
  readonly key: string | undefined;
  /** Holds the timers of an entity. The group holds those of single machines. */
  readonly timerStore: TimerStore | undefined;
  /** See `OperationTable.version`. */
  readonly version: number;
  /** The generated operation table, with the names of the state fields. */
  readonly table: OperationTable;
  readonly operations: ReadonlyMap<number, Operation>;
  readonly types: Readonly<Record<string, Schema>>;
  readonly pending: PendingFields;
  /** The sorted names of the fields that `table()` declares. `table.fields` lacks them. */
  readonly tables: readonly string[];
  /** The encoded initial state, used if a snapshot does not contain the machine. */
  readonly initial: Uint8Array;
  /** Whether a command adds data, by name, as far as `StateMachine.commandsThatAddData` says so. */
  readonly addsData: ReadonlyMap<string, boolean>;
  /** The names of the commands with the option `creates`. If there are none, every command creates its entity. */
  readonly creators: readonly string[];
  /** The names of the commands with the option `dropIfMissing`. They never create their entity. */
  readonly droppable: readonly string[];
  /** False only for some of Decoraft's own machines: see `without-rollback.ts`. */
  readonly isTransactional: boolean;
  /** The declared roles by operation ID. Local to this build, because applying an entry never checks them. */
  readonly roles: ReadonlyMap<number, readonly string[] | undefined>;
  /** The parameters with an `input` schema, by operation ID. Local to this build, like the roles. */
  readonly inputs: ReadonlyMap<number, readonly InputParameter[]>;
}

/**
 * Validates a machine at startup. Finds the mistakes that types and generator can miss, and names class and
 * member.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function validateMachine(
  name: string,
  instance: StateMachine,
  hasKeys = false,
  formerNames: readonly string[] = [],
): RegisteredMachine {
  const className = instance.constructor.name;
  assertSameCopy(instance, className);
  const tags = mergeTags(className, getMemberTags(instance));
  for (const tag of tags.values()) checkMember(className, tag, instance);
  assertEventsDecorated(className, tags, instance);
  const generated = getOperations(instance);
  assertTableUpToDate(className, tags, generated.operations);
  const table = hasKeys ? toEntityTable(generated) : generated;
  checkHooks(className, tags, instance);
  for (const tag of tags.values()) checkCreationOptions(className, tag, hasKeys);
  const creators = [...tags.values()].filter(({ creates }) => creates).map(({ member }) => member);
  const droppable = [...tags.values()].filter((tag) => tag.dropIfMissing).map(({ member }) => member);
  // One entity must not be able to store a value that stops the snapshots of all.
  const isTransactional = hasKeys || !runsWithoutRollback(instance);
  if (isTransactional) assertNoHiddenState(className, instance);
  const tables = listTables(instance);
  hideTables(instance, tables);
  const named = { name, instance, pending: new PendingFields() };
  assertCopiesAlike(getFields(named), name);
  const initial = encodeMachineState(named);
  if (isExact(instance)) assertKeepsInitialValues(named, tables, `new ${className}()`);
  if (hasKeys) checkEntityClass(instance);
  else adoptState(named, `new ${className}()`);
  const stale = table.state && findStaleField(table.state, instance);
  if (stale !== undefined) {
    const message = `does not have its generated type ${table.state?.fields[stale]}; run \`decoraft generate\``;
    throw mistake(className, stale, message);
  }
  const operations = indexOperations(table);
  const encoded = isReservedMachine(machineId(name)) ? [] : getArguments(instance).encoded;
  return {
    ...named,
    id: machineId(formerNames[0] ?? name),
    hasKeys,
    key: undefined,
    timerStore: undefined,
    version: table.version ?? 1,
    table: {
      ...table,
      fields: getStateFields(named),
      ...(encoded.length > 0 && { arguments: encoded }),
      ...(formerNames.length > 0 && { names: [...formerNames, name] }),
    },
    operations,
    types: table.types,
    tables,
    initial,
    isTransactional,
    creators,
    droppable,
    addsData: readCommandsThatAddData(instance, tags),
    roles: new Map(
      table.operations.map((operation) => [operation.id, getOperationRoles(instance, operation)]),
    ),
    inputs: new Map(
      table.operations.flatMap((operation) => {
        const { id, name: member } = operation;
        const schemas = tags.get(member)?.input;
        const first = hasKeys ? 1 : 0;
        return schemas ? [[id, getInputParameters(operation, schemas, `${className}.${member}`, first)]] : [];
      }),
    ),
  };
}

/** Compares only the decorators with the generated table, and runs no method. Throws like {@link validateMachine}. */
export function assertGeneratedMembers(instance: StateMachine): void {
  const { name } = instance.constructor;
  assertTableUpToDate(name, mergeTags(name, getMemberTags(instance)), getOperations(instance).operations);
}

/** Returns the operations of a machine as clients call them: those of entities take a key. */
export function getHostedOperations(machine: StateMachine): OperationTable {
  const table = getOperations(machine);
  return isEntities(machine) ? toEntityTable(table) : table;
}

/** The list of a class does not cover the commands that a subclass adds or overrides. */
function readCommandsThatAddData(
  instance: StateMachine,
  tags: ReadonlyMap<string, MemberTag>,
): Map<string, boolean> {
  const addsData = new Map<string, boolean>();
  let commands = [...tags.keys()].filter((name) => tags.get(name)?.kind === 'cmd');
  for (let owner = Reflect.getPrototypeOf(instance); owner; owner = Reflect.getPrototypeOf(owner)) {
    const { constructor } = owner;
    const hasList = Object.hasOwn(constructor, 'commandsThatAddData');
    const listed = hasList ? (constructor as typeof StateMachine).commandsThatAddData : undefined;
    const unknown = listed?.find((name) => tags.get(name)?.kind !== 'cmd');
    if (unknown !== undefined)
      throw mistake(
        constructor.name,
        'commandsThatAddData',
        `lists ${unknown}, which is not a @cmd of the class`,
      );
    for (const name of listed ? commands : []) addsData.set(name, listed!.includes(name));
    commands = listed ? [] : commands.filter((name) => !Object.hasOwn(owner, name));
  }
  return addsData;
}

function checkEntityClass(instance: StateMachine): void {
  const { name } = instance.constructor;
  if ('key' in instance) throw mistake(name, 'key', 'is the key of an entity; give the member another name');
}

/**
 * Merges the tags of a class and its superclasses. An override may be decorated again, but only with the same
 * decorator.
 */
function mergeTags(
  className: string,
  classes: readonly (readonly MemberTag[])[],
): ReadonlyMap<string, MemberTag> {
  const unique = new Map<string, MemberTag>();
  for (const tags of classes) {
    const ownMembers = new Set<string>();
    for (const tag of tags) {
      const override = unique.get(tag.member);
      if (override && (ownMembers.has(tag.member) || override.kind !== tag.kind)) {
        throw mistake(className, tag.member, `is decorated twice: @${override.kind} and @${tag.kind}`);
      }
      ownMembers.add(tag.member);
      // An override inherits the options that it does not set.
      unique.set(tag.member, { ...tag, ...override });
    }
  }
  return unique;
}

function checkCreationOptions(className: string, tag: MemberTag, isEntity: boolean): void {
  const [option, other] = (['creates', 'dropIfMissing'] as const).filter((name) => tag[name]);
  if (other) throw mistake(className, tag.member, `has both the options ${option} and ${other}; remove one`);
  if (!option || isEntity) return;
  const problem = `has the option ${option}, but a single machine always exists`;
  throw mistake(className, tag.member, `${problem}; remove it, or register entities(${className})`);
}

function checkMember(className: string, { input, kind, member }: MemberTag, instance: StateMachine): void {
  const value = (instance as unknown as Record<string, unknown>)[member];
  if (kind === 'rpc') {
    throw mistake(
      className,
      member,
      'is decorated with @rpc, which is for services; use @cmd or @qry in a machine',
    );
  }
  if (kind === 'sub') {
    if (!isEvent(value)) {
      throw mistake(className, member, 'is decorated with @sub but is not an event; assign event<…>()');
    }
    if (input) throw mistake(className, member, 'is an event, which has no option input; remove it');
    if (getEventOptions(value)) {
      const problem = 'passes options to event(), but only a service takes them';
      throw mistake(
        className,
        member,
        `${problem}; restrict the subscribers with the static access of the class`,
      );
    }
    return;
  }
  if (typeof value !== 'function')
    throw mistake(className, member, `is decorated with @${kind} but is not a method`);
  if (isAsync(value)) {
    throw mistake(
      className,
      member,
      `is async: a @${kind} must be synchronous; do asynchronous work in the client, before the call`,
    );
  }
}

function isAsync(method: object): boolean {
  return ['AsyncFunction', 'AsyncGeneratorFunction', 'GeneratorFunction'].includes(method.constructor.name);
}

/** When Decoraft calls each hook, for messages. */
const HOOK_OCCASION = {
  sessionEnded: 'when a session ends',
  beforeErasure: 'before it erases an entity',
  migrate: 'when the version changes',
} as const;

/** Other Raft libraries call such methods. A class that relies on that would lose data, or keep stale values. */
const SNAPSHOT_HOOKS = ['snapshot', 'restore', 'restored'];

/** Validates the methods that only Decoraft calls. */
function checkHooks(className: string, tags: ReadonlyMap<string, MemberTag>, instance: StateMachine): void {
  for (const hook of Object.keys(HOOK_OCCASION) as readonly (keyof typeof HOOK_OCCASION)[]) {
    const method: unknown = instance[hook];
    const tag = tags.get(hook);
    if (tag)
      throw mistake(
        className,
        hook,
        `is called by Decoraft ${HOOK_OCCASION[hook]}; give the @${tag.kind} another name`,
      );
    if (method !== undefined && typeof method !== 'function') {
      throw mistake(
        className,
        hook,
        `is called by Decoraft ${HOOK_OCCASION[hook]}, but is not a method; give the field another name`,
      );
    }
    if (typeof method === 'function' && isAsync(method))
      throw mistake(className, hook, 'is async: it must be synchronous');
  }
  for (const hook of SNAPSHOT_HOOKS) {
    if (tags.has(hook) || typeof findMethod(instance, hook) !== 'function') continue;
    const problem = 'looks like a hook, but Decoraft never calls it: snapshots store the fields as they are';
    const remedy =
      'keep plain data in them, and use a table or an index for lookups; rename it if it is a helper';
    throw mistake(className, hook, `${problem}; ${remedy}`);
  }
}

/** Calls no getter. */
function findMethod(instance: StateMachine, name: string): unknown {
  let owner: object | null = instance;
  while (owner && !Object.hasOwn(owner, name)) owner = Reflect.getPrototypeOf(owner);
  return owner && Object.getOwnPropertyDescriptor(owner, name)?.value;
}

/** A transaction can only undo the changes of ordinary fields. */
function assertNoHiddenState(className: string, instance: StateMachine): void {
  if (hasPrivateIndexes(instance)) {
    const problem = `${className} has the indexes of a built-in machine, which works neither as a base class nor in entities()`;
    const remedy = 'register the built-in class itself, or keep the data in a table() of your own class';
    throw new DecoraftError('InvalidArgument', `${problem}; ${remedy}`);
  }
  const [hidden] = getPrivateFields(instance);
  if (hidden !== undefined) {
    const remedy = `write \`private ${hidden.slice(1)}\``;
    throw mistake(className, hidden, `cannot be stored in snapshots or rolled back: ${remedy}`);
  }
}

function assertEventsDecorated(
  className: string,
  tags: ReadonlyMap<string, MemberTag>,
  instance: StateMachine,
): void {
  for (const [member, value] of Object.entries(instance)) {
    if (isEvent(value) && tags.get(member)?.kind !== 'sub') {
      throw mistake(className, member, 'holds an event but is not decorated with @sub');
    }
  }
}

function assertTableUpToDate(
  className: string,
  tags: ReadonlyMap<string, MemberTag>,
  operations: readonly Operation[],
): void {
  const generated = new Map(operations.map((operation) => [operation.name, operation]));
  for (const tag of tags.values()) {
    const stale = describeStaleness(tag, generated.get(tag.member));
    if (stale) throw mistake(className, tag.member, `${stale}; run \`decoraft generate\``);
  }
  for (const { name } of operations) {
    if (!tags.has(name)) {
      throw mistake(className, name, 'is in the generated table but not decorated; run `decoraft generate`');
    }
  }
}

/** Describes how a decorator and the generated table differ, if they do. */
function describeStaleness(
  { kind, member, internal = false, was = member }: MemberTag,
  operation: Operation | undefined,
): string | undefined {
  if (!operation || (isIndex(operation) ? 'index' : operation.kind) !== kind)
    return `is @${kind} here but not in the generated table`;
  if (operation.id !== operationId(was)) return `does not have the ID of ${was} in the generated table`;
  if ((operation.internal ?? false) === internal) return undefined;
  return internal
    ? 'is internal here but not in the generated table'
    : 'is internal in the generated table but not here';
}

function mistake(className: string, member: string, message: string): DecoraftError {
  return new DecoraftError('InvalidArgument', `${className}.${member} ${message}`);
}

/**
 * Validates a built-in machine. It may only have queries: built-in machines show what the replica knows, and
 * the group does not activate their operations.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function validateBuiltInMachine(name: string, instance: StateMachine): RegisteredMachine {
  if (!isReservedMachine(machineId(name))) {
    throw new DecoraftError(
      'InvalidArgument',
      `the ID of machine ${name} is not reserved for built-in machines`,
    );
  }
  const machine = validateMachine(name, instance);
  const other = [...machine.operations.values()].find(({ kind }) => kind !== 'qry');
  if (!other) return machine;
  throw new DecoraftError(
    'InvalidArgument',
    `${name}.${other.name} is a @${other.kind}, but built-in machines may only have queries`,
  );
}

/**
 * Rejects new calls of internal operations. Logged commands are still replayed and scheduled ones still run.
 *
 * @throws DecoraftError `Unimplemented` if the operation is internal.
 */
export function assertNotInternal(
  machine: Pick<RegisteredMachine, 'name'>,
  { name, internal }: Operation,
): void {
  if (internal !== true) return;
  throw new DecoraftError(
    'Unimplemented',
    `${machine.name}.${name} is internal: clients cannot call it, only timers and messages`,
  );
}

/**
 * Like `getRoles`, and also covers the list of entities and the static field `$extensibleRoles`. In that field, one of
 * Decoraft's own machines lists roles by method, to which the options of the node add their own.
 */
export function getOperationRoles(
  instance: StateMachine,
  { name }: Pick<Operation, 'name'>,
): readonly string[] | undefined {
  if (name === LIST_KEYS.name) return [BACKEND_ROLE];
  const { $extensibleRoles = {} } = instance.constructor as { $extensibleRoles?: Record<string, string[]> };
  const extensible = Object.hasOwn($extensibleRoles, name) ? $extensibleRoles[name] : undefined;
  return getRoles(instance, name) ?? (extensible && [...extensible, CONFIGURED_ROLES]);
}
