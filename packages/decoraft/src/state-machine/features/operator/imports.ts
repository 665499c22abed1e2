/**
 * # Imports
 *
 * Stores the fields or rows that an administrator sends: see `protocol/imports.ts`. Like an edit, an import runs as a
 * method that assigns the values. So unique indexes, live queries and splits need no code here.
 *
 * Data that is already stored counts as imported. An interrupted import therefore keeps no progress anywhere: the
 * operator runs it again.
 */
import {
  areEqualBytes,
  bytesToKey,
  type CheckAccess,
  DecoraftError,
  keyToBytes,
  type Principal,
  readSecret,
  rethrowFault,
  type Secret,
} from '../../../base/index.js';
import {
  BEGIN_IMPORT,
  type Call,
  checkStoredValue,
  type EntityAddress,
  findRowsSchema,
  findTableSchema,
  IMPORT_DATA,
  IMPORT_MACHINE,
  IMPORT_NAME,
  type ImportedData,
  type ImportedFields,
  type ImportedRows,
  type ImportOrigin,
  type ImportResult,
  type ImportStatus,
  type ImportTarget,
  machineId,
  type Outcome,
  parseStateTypes,
  type SessionId,
  SKIP_ERASED,
  type StateTypes,
} from '../../../protocol/index.js';
import { getRunning, type StateMachine } from '../../api/machine.js';
import type { CommandPosition } from '../../replica/common/position.js';
import { decodeCall, getOperation } from '../../replica/machines/decode-call.js';
import type { CallTable, RegisteredMachine } from '../../replica/machines/registration.js';
import type { CheckContext, Feature, FirstUse, SystemCalls } from '../../replica/registry/seams.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { decodeState } from '../../state/decoder.js';
import { encodeState } from '../../state/encoder.js';
import { copyGraph } from '../../state/object-graph.js';
import { authorizeOperator, findActivatedId, findWriteObstacle, runIntervention } from './intervention.js';

const TABLE: CallTable = {
  name: IMPORT_NAME,
  operations: new Map([BEGIN_IMPORT, IMPORT_DATA, SKIP_ERASED].map((operation) => [operation.id, operation])),
  types: {},
};

type StoreArguments = readonly [
  machine: string,
  key: string,
  data: Secret,
  overwrites: boolean,
  origin?: ImportOrigin,
];

interface StoreOptions {
  /** `undefined` for a single machine, which counts as new while the fields have their initial values. */
  readonly exists: boolean | undefined;
  readonly overwrites: boolean;
}

/** The erasures that the group remembers. */
interface Erasures {
  readonly memory: {
    readonly forgottenUntilMs: number;
    isErasedSince(target: EntityAddress | string, sinceMs: number): boolean;
  };
}

export class Imports implements Feature {
  readonly calls: SystemCalls = {
    machine: IMPORT_MACHINE,
    run: (call, session, principal) => this.#run(call, session, principal),
    check: (call, context) => this.#check(call, context),
    findFirstUse: (call, checkAccess) => this.#findFirstUse(call, checkAccess),
  };
  readonly #core: ReplicaCore;
  readonly #erasures: Erasures;

  constructor(core: ReplicaCore, erasures: Erasures) {
    this.#core = core;
    this.#erasures = erasures;
  }

  /** Returns the table that describes a call, if it belongs to an import. */
  findTable({ machine }: Call): CallTable | undefined {
    return machine === IMPORT_MACHINE ? TABLE : undefined;
  }

  #check<Checked extends Call>(call: Checked, { checkAccess, isApplied, kind }: CheckContext): Checked {
    getOperation(kind, TABLE, call);
    const [name, key, , , origin] = this.#authorize(call, checkAccess);
    // A repeated command must receive its first reply, whatever the group has activated or forgotten since.
    if (!isApplied) {
      this.#findMachine(name);
      this.#checkAge(origin);
    }
    if (!origin || !this.#isErased(origin, name, key!)) return call;
    return { ...call, operation: SKIP_ERASED.id, args: this.#core.codec.encode([name]) };
  }

  /** Returns the arguments. */
  #authorize(call: Call, checkAccess: CheckAccess | undefined): StoreArguments | readonly [machine: string] {
    authorizeOperator(this.#core, TABLE, call, checkAccess);
    return this.#readArguments(call) as StoreArguments | [string];
  }

  /** An import is often the first use of a new machine. */
  #findFirstUse(call: Call, checkAccess: CheckAccess | undefined): FirstUse | undefined {
    const { machines } = this.#core;
    const [name] = this.#authorize(call, checkAccess);
    const machine = machines.translateId(machineId(name));
    const isNew = machines.find(machine) && !machines.activations.ofName(machineId(name));
    return isNew ? { machine, name: `the import into ${name}` } : undefined;
  }

  #run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    return runIntervention(this.#core, call, { session, principal }, (position) => {
      if (call.operation === SKIP_ERASED.id) return this.#core.codec.encode('erased' satisfies ImportResult);
      return call.operation === BEGIN_IMPORT.id ? this.#begin(call, position) : this.#store(call, position);
    });
  }

  #begin(call: Call, { index, principal }: CommandPosition): Uint8Array {
    const { codec, effects } = this.#core;
    const name = this.#readArguments(call)[0] as string;
    const { keys, state } = this.#findMachine(name);
    const action = `begun an import into ${name}`;
    effects.addEffects([{ kind: 'operator-acted', index, action, key: undefined, operator: principal?.id }]);
    return codec.encode({ hasKeys: keys !== undefined, state } satisfies ImportTarget);
  }

  #store(call: Call, position: CommandPosition): Uint8Array {
    const { codec, commands, options } = this.#core;
    const [name, givenKey, encoded, overwrites, origin] = this.#readArguments(call) as StoreArguments;
    const { keys, machine, state } = this.#findMachine(name);
    // An erasure may have been on its way when the leader checked this call.
    this.#checkAge(origin);
    if (origin && this.#isErased(origin, name, givenKey))
      return codec.encode('erased' satisfies ImportResult);
    const key = keys && givenKey;
    const exists = keys?.exists(key);
    const run = (self: RegisteredMachine): Uint8Array => {
      // The method may run again, and then needs its own objects.
      const data = decodeState(keyToBytes(readSecret(encoded))) as ImportedData;
      checkImportedData(state, data);
      const statuses =
        data.kind === 'rows'
          ? this.#storeRows(self, data, { exists, overwrites })
          : [this.#storeFields(self, data, { exists, overwrites })];
      return codec.encode(statuses);
    };
    const method = { machine, name: '$import', where: `an import into ${name}`, observer: undefined, run };
    const result = commands.execute({ method, key, args: call.args }, commands.createTransaction(position));
    if (overwrites && exists !== false)
      options.onIntervention?.({ machine: machine.id, key }, 'overwritten it by an import');
    return result;
  }

  #checkAge(origin: ImportOrigin | undefined): void {
    const { forgottenUntilMs } = this.#erasures.memory;
    if (!origin || origin.dumpedMs > forgottenUntilMs) return;
    const problem = `the group only remembers its erasures since ${new Date(forgottenUntilMs).toISOString()}`;
    throw new DecoraftError(
      'NotFound',
      `${problem}, so this dump could bring erased data back; use a newer dump`,
    );
  }

  #isErased({ dumpedMs, key, machine, owner }: ImportOrigin, targetName: string, targetKey: string): boolean {
    const { memory } = this.#erasures;
    const source = { machine: findActivatedId(this.#core, machine), key };
    const target = { machine: findActivatedId(this.#core, targetName), key: targetKey };
    // An erasure does not list the entities that its user had already destroyed.
    const owners = owner === undefined ? [] : [owner];
    return [source, target, ...owners].some((subject) => memory.isErasedSince(subject, dumpedMs));
  }

  #storeFields(
    { initial, instance }: RegisteredMachine,
    { fields, owner }: ImportedFields,
    { exists, overwrites }: StoreOptions,
  ): ImportStatus {
    const hasValuesOf = (other: unknown): boolean =>
      Object.keys(fields).every((field) =>
        this.#areEqual(Reflect.get(instance, field), Object(other)[field]),
      );
    const replacesOwner = overwrites && owner !== undefined;
    if (exists !== false && !replacesOwner && hasValuesOf(fields)) return 'unchanged';
    const hasData = exists ?? !hasValuesOf(decodeState(initial));
    if (hasData && !overwrites) return 'kept';
    Object.assign(instance, fields);
    declareOwner(instance, owner);
    return hasData ? 'replaced' : 'created';
  }

  #storeRows(
    { instance }: RegisteredMachine,
    { field, owner, rows }: ImportedRows,
    { exists, overwrites }: StoreOptions,
  ): ImportStatus[] {
    if (exists === false) declareOwner(instance, owner);
    const table = Reflect.get(instance, field) as Pick<Map<unknown, unknown>, 'get' | 'has' | 'set'>;
    return rows.map(([key, value]) => {
      const hasRow = table.has(key);
      if (hasRow && this.#areEqual(table.get(key), value)) return 'unchanged';
      if (hasRow && !overwrites) return 'kept';
      table.set(key, value);
      return hasRow ? 'replaced' : 'created';
    });
  }

  /** Ignores which objects are frozen or shared, unless a value is too deep or too large to be sent. */
  #areEqual(stored: unknown, given: unknown): boolean {
    const { codec } = this.#core;
    // The encoders cannot read the proxies of the undo log.
    const copy = copyGraph(stored);
    try {
      return areEqualBytes(codec.encode(copy), codec.encode(given));
    } catch (thrown) {
      rethrowFault(thrown);
      return areEqualBytes(encodeState(copy, 'the stored value'), encodeState(given, 'the imported value'));
    }
  }

  /** These calls are logged with the name, so only the names that the group has activated may count. */
  #findMachine(name: string) {
    const { machines } = this.#core;
    const table = machines.activations.ofName(machineId(name));
    if (!table) {
      const names = machines.activations.listed.map((each) => each.name).join(', ');
      throw new DecoraftError('NotFound', `the group runs no machine ${name}; it has ${names}`);
    }
    const { active: machine } = machines.find(table.activated.machine)!;
    const obstacle = findWriteObstacle(machine);
    if (obstacle)
      throw new DecoraftError(
        'InvalidArgument',
        `${name} takes no import, because ${obstacle}; call its commands`,
      );
    return { machine, state: table.state!, keys: machines.getInstances(machine.id).keys };
  }

  #readArguments(call: Call): readonly unknown[] {
    return decodeCall('cmd', TABLE, call, { codec: this.#core.codec });
  }
}

/** Returns the text of the argument `data`. */
export const encodeImportedData = (data: ImportedData): string => bytesToKey(encodeState(data, 'the row'));

/** @throws DecoraftError `InvalidArgument` with the field and the expected type. */
export function checkImportedData(state: StateTypes, data: ImportedData): void {
  const schemas = parseStateTypes(state);
  const { fields, types } = schemas;
  if (data.kind === 'rows') {
    const schema = findRowsSchema(schemas, data.field) ?? refuseName('table', data.field);
    for (const [key, value] of data.rows) {
      checkStoredValue(schema.key, types, key, 'the key of the row');
      checkStoredValue(schema.value, types, value, 'the row');
    }
    return;
  }
  for (const [field, value] of Object.entries(data.fields)) {
    const schema = fields.get(field);
    if (!schema || findTableSchema(schema)) refuseName('field', field);
    checkStoredValue(schema, types, value, field);
  }
}

function declareOwner(instance: StateMachine, owner: unknown): void {
  if (typeof owner === 'string') getRunning(instance, 'declareOwner').declareOwner(owner);
}

function refuseName(what: string, name: string): never {
  throw new DecoraftError('InvalidArgument', `the class has no ${what} ${name}; rename or remove it`);
}
