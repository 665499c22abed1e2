/**
 * # Imports
 *
 * Stores the fields or rows that an administrator sends: see `protocol/imports.ts`. Like an edit, an import runs as a
 * method that assigns the values. So unique indexes, live queries and splits need no code here. For a new entity, it
 * assigns them to plain fields, which become the record: see `transaction/create-record.ts`.
 *
 * Data that is already stored counts as imported, so the operator continues an interrupted import by running it again.
 * `imported-data.ts` checks the data, and `import-writer.ts` decides what it replaces. Collections, messages and the
 * like take another way: see `import-wholes.ts`.
 */
import {
  ByteReader,
  ByteWriter,
  type CheckAccess,
  DecoraftError,
  type Principal,
  readSecret,
  type Secret,
} from '../../../base/index.js';
import {
  BEGIN_IMPORT,
  type Call,
  IMPORT_DATA,
  IMPORT_MACHINE,
  IMPORT_NAME,
  IMPORT_PIECE,
  type ImportOrigin,
  type ImportPiece,
  type ImportResult,
  type ImportTarget,
  type MachineId,
  machineId,
  type Outcome,
  readMany,
  type SessionId,
  SKIP_ERASED,
} from '../../../protocol/index.js';
import { getRunning } from '../../api/machine.js';
import type { Address } from '../../entry/delivery.js';
import type { CommandPosition } from '../../entry/position.js';
import { createSection, type Section } from '../../sections/sections.js';
import type { EditedInstance } from '../../instances/command-method.js';
import { decodeCall, getOperation } from '../../machines/decode-call.js';
import { DERIVED_REASON, hasDerivedEntities, isDerived, writeOriginal } from '../../registry/derived.js';
import type { CallTable, RegisteredMachine } from '../../machines/registration.js';
import type { CheckContext, GroupTable, ReplicaFeature, FirstUse, SystemCalls } from '../../seams/seams.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { TimerStore } from '../../timers/timers.js';
import { Entity } from '../../store/entities/entity.js';
import { createMessagesTable, createPositionsTable, STEPS } from './import-tables.js';
import { WholeImports } from './import-wholes.js';
import { type Bookkeeping, type FoundInstance, ImportWriter } from './import-writer.js';
import { checkImportedData, decodeImportedData, getNextTimerId } from './imported-data.js';
import {
  authorizeOperator,
  findActivated,
  findActivatedId,
  findImportObstacle,
  findImportTarget,
  runIntervention,
} from './intervention.js';

const TABLE: CallTable = {
  name: IMPORT_NAME,
  operations: new Map(
    [BEGIN_IMPORT, IMPORT_DATA, IMPORT_PIECE, SKIP_ERASED].map((operation) => [operation.id, operation]),
  ),
  types: {},
};

type StoreArguments = readonly [
  machine: string,
  key: string,
  data: Secret,
  overwrites: boolean,
  origin?: ImportOrigin,
  version?: number,
];

export class Imports implements ReplicaFeature {
  readonly calls: SystemCalls = {
    machine: IMPORT_MACHINE,
    run: (call, session, principal) => this.#run(call, session, principal),
    check: (call, context) => this.#check(call, context),
    findFirstUse: (call, checkAccess) => this.#findFirstUse(call, checkAccess),
  };
  readonly section: Section = {
    name: 'imports',
    save: () => {
      if (this.#awaitedLinks.size === 0) return undefined;
      const writer = new ByteWriter().u32(this.#awaitedLinks.size);
      for (const [machine, link] of this.#awaitedLinks) writer.u32(machine).text(link);
      return { head: writer.finish() };
    },
    decode: (data) => {
      const reader = data && new ByteReader(data.head);
      const links = reader ? readMany(reader, () => [reader.u32() as MachineId, reader.text()] as const) : [];
      return () => (this.#awaitedLinks = new Map(links));
    },
  };
  readonly parts: readonly ReplicaFeature[];
  readonly groupTables: readonly GroupTable[];
  readonly #core: ReplicaCore;
  readonly #wholes: WholeImports;
  readonly #hold = new TimerHold();
  /** The single machines that await an `ImportedPart`. An entity has its link in its record, which a split moves. */
  #awaitedLinks = new Map<MachineId, string>();

  constructor(core: ReplicaCore) {
    this.#core = core;
    this.#wholes = new WholeImports(core);
    this.parts = [this.#wholes, this.#hold];
    this.groupTables = [createPositionsTable(core), createMessagesTable(core), STEPS];
  }

  /** Returns the table that describes a call, if it belongs to an import. */
  findTable({ machine }: Call): CallTable | undefined {
    return machine === IMPORT_MACHINE ? TABLE : undefined;
  }

  #check<Checked extends Call>(call: Checked, { checkAccess, isApplied, kind }: CheckContext): Checked {
    getOperation(kind, TABLE, call);
    if (call.operation === IMPORT_PIECE.id) {
      authorizeOperator(this.#core, TABLE, call, checkAccess);
      if (!isApplied) this.#wholes.findTable(this.#readPiece(call));
      return call;
    }
    const [name, key, , , origin] = this.#authorize(call, checkAccess);
    // A repeated command must receive its first reply, whatever the group has activated or forgotten since.
    if (!isApplied) {
      if (call.operation === BEGIN_IMPORT.id) this.#describeTarget(name);
      else this.#findMachine(name);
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
    if (call.operation === IMPORT_PIECE.id) return undefined;
    const [name] = this.#authorize(call, checkAccess);
    const machine = machines.translateId(machineId(name));
    const isNew = machines.find(machine) && !machines.activations.ofName(machineId(name));
    return isNew ? { machine, name: `the import into ${name}` } : undefined;
  }

  #run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    return runIntervention(this.#core, call, { session, principal }, (position) => {
      if (call.operation === SKIP_ERASED.id) return this.#core.codec.encode('erased' satisfies ImportResult);
      if (call.operation === BEGIN_IMPORT.id) return this.#begin(call, position);
      if (call.operation !== IMPORT_PIECE.id) return this.#store(call, session, position);
      return this.#core.codec.encode(this.#wholes.receive(this.#readPiece(call), session, position));
    });
  }

  #begin(call: Call, { index, principal }: CommandPosition): Uint8Array {
    const { codec, effects } = this.#core;
    const name = this.#readArguments(call)[0] as string;
    const target = this.#describeTarget(name);
    this.#core.entities.stores.get(target.definition.machine)?.indexer.expectWrites();
    const action = `begun an import into ${name}`;
    effects.addEffects([{ kind: 'operator-acted', index, action, key: undefined, operator: principal?.id }]);
    return codec.encode(target);
  }

  /** A machine that takes no data may still receive messages, be paused, or have a subscription. */
  #describeTarget(name: string): ImportTarget {
    const { machines, semantics } = this.#core;
    const { activated } = semantics.imports.takesWholes
      ? findActivated(this.#core, name)
      : this.#findMachine(name).table;
    const { active } = machines.find(activated.machine)!;
    const target = { hasKeys: active.hasKeys, definition: activated };
    const obstacle = findImportObstacle(active);
    if (obstacle) return { ...target, obstacle };
    return active.isTransactional ? target : { ...target, isCollection: true };
  }

  #store(call: Call, session: SessionId | undefined, position: CommandPosition): Uint8Array {
    const { codec, commands, entities, options, semantics } = this.#core;
    const [name, givenKey, encoded, overwrites, origin, version] = this.#readArguments(
      call,
    ) as StoreArguments;
    const { keys, machine, table } = this.#findMachine(name);
    if (!machine.isTransactional)
      throw new DecoraftError('InvalidArgument', `${name} only takes all its data at once; import a dump`);
    if (isDerived(machine.instance)) {
      // The originals in the same dump create them again.
      if (origin) return codec.encode(['unchanged'] satisfies ImportResult);
      throw new DecoraftError(
        'InvalidArgument',
        `${name} takes no import, because ${DERIVED_REASON}; import those`,
      );
    }
    // An erasure may have been on its way when the leader checked this call.
    this.#checkAge(origin);
    if (origin && this.#isErased(origin, name, givenKey))
      return codec.encode('erased' satisfies ImportResult);
    const key = keys && givenKey;
    if (version !== undefined && version !== table.activated.version) {
      const problem = `the data is for version ${version} of ${name}, but the group now runs version ${table.activated.version}`;
      throw new DecoraftError('NotFound', `${problem}; import it after the upgrade has finished`);
    }
    let bookkeeping: Bookkeeping | undefined;
    let found: FoundInstance | undefined;
    const edit = (fields: object, change: EditedInstance): Uint8Array => {
      // The method may run again, and then needs its own objects.
      const data = decodeImportedData(readSecret(encoded));
      checkImportedData(table, key, data);
      // A repair repeats the method on a copy, which lacks the bookkeeping of earlier parts.
      found ??= this.#describe(change.machine);
      const writer = new ImportWriter(fields, change, { codec, table, overwrites, ...found });
      const statuses = writer.write(data);
      bookkeeping ??= writer.bookkeeping;
      return codec.encode(statuses);
    };
    const run = (self: RegisteredMachine): Uint8Array =>
      writeOriginal(self, origin ? 'dump' : 'file', () =>
        edit(self.instance, getRunning(self.instance, '$import') as EditedInstance),
      );
    const method = {
      machine,
      name: '$import',
      where: `an import into ${name}`,
      observer: undefined,
      edit: hasDerivedEntities(machine.instance) ? undefined : edit,
      run,
    };
    const result = commands.execute(method, position, key, call.args);
    // The clock of the dumped cluster may have been ahead.
    const timeMs = Math.max(position.time, origin?.dumpedMs ?? 0);
    if (bookkeeping) this.#commit({ machine: machine.id, key }, bookkeeping, timeMs);
    if (bookkeeping?.holdsTimers && session && semantics.imports.takesWholes)
      this.#hold.heldTimers.set(machine.id, session);
    // New entities would otherwise push those that are in use out of the cache.
    if (found!.exists === false) entities.stores.get(machine.id)!.putToSleep(givenKey);
    if (overwrites && found!.exists !== false)
      options.onIntervention?.({ machine: machine.id, key }, 'overwritten it by an import');
    return result;
  }

  #describe({ id, timerStore }: RegisteredMachine): FoundInstance {
    if (timerStore instanceof Entity)
      return { exists: timerStore.exists, awaitedLink: timerStore.header.awaitedLink, timers: timerStore };
    return { exists: undefined, awaitedLink: this.#awaitedLinks.get(id), timers: this.#core.timers };
  }

  /** Follows the commit of the fields and rows, and cannot fail. */
  #commit(address: Address, { awaitedLink, replacesTimers, timers }: Bookkeeping, timeMs: number): void {
    const { key, machine } = address;
    const nextId = getNextTimerId(timers, timeMs);
    const changeTimers = (store: TimerStore): void => {
      if (replacesTimers) for (const id of store.listIds(machine)) store.cancel(machine, id);
      store.adopt(machine, timers, nextId);
    };
    if (replacesTimers) this.#core.messages.cancelTimers(address);
    if (key !== undefined) {
      this.#core.entities.stores.get(machine)!.changeHeader(key, (entity) => {
        changeTimers(entity);
        entity.header.awaitedLink = awaitedLink;
      });
      return;
    }
    changeTimers(this.#core.timers);
    if (awaitedLink === undefined) this.#awaitedLinks.delete(machine);
    else this.#awaitedLinks.set(machine, awaitedLink);
  }

  #checkAge(origin: ImportOrigin | undefined): void {
    const { forgottenUntilMs } = this.#core.features.erased;
    if (!origin || origin.dumpedMs > forgottenUntilMs) return;
    const problem = `the group only remembers its erasures since ${new Date(forgottenUntilMs).toISOString()}`;
    throw new DecoraftError(
      'NotFound',
      `${problem}, so this dump could bring erased data back; use a newer dump`,
    );
  }

  #isErased({ dumpedMs, key, machine, owner }: ImportOrigin, targetName: string, targetKey: string): boolean {
    const { erased } = this.#core.features;
    const source = { machine: findActivatedId(this.#core, machine), key };
    const target = { machine: findActivatedId(this.#core, targetName), key: targetKey };
    // An erasure does not list the entities that its user had already destroyed.
    const owners = owner === undefined ? [] : [owner];
    return [source, target, ...owners].some((subject) => erased.getTimeMs(subject) >= Math.max(1, dumpedMs));
  }

  #findMachine(name: string) {
    const { machine, table } = findImportTarget(this.#core, name);
    return { machine, table, keys: this.#core.machines.getInstances(machine.id).keys };
  }

  #readPiece(call: Call): ImportPiece {
    return this.#readArguments(call)[0] as ImportPiece;
  }

  #readArguments(call: Call): readonly unknown[] {
    return decodeCall('cmd', TABLE, call, { codec: this.#core.codec });
  }
}

/** See `ImportedPart.holdsTimers`. Each part of a split group receives the end of a session. */
class TimerHold implements ReplicaFeature {
  readonly heldTimers = new Map<MachineId, SessionId>();
  readonly section = createSection<readonly (readonly [MachineId, SessionId])[]>({
    name: 'import-holds',
    save: () => (this.heldTimers.size > 0 ? [...this.heldTimers] : undefined),
    restore: (holds = []) => {
      this.heldTimers.clear();
      for (const [machine, session] of holds) this.heldTimers.set(machine, session);
    },
    convertForRestore: () => [],
  });

  sessionRemoved(id: SessionId): void {
    for (const [machine, session] of this.heldTimers) if (session === id) this.heldTimers.delete(machine);
  }
}
