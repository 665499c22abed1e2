/**
 * # Tables
 *
 * Fields whose contents are rows of the group. A call works on a draft, which only a successful command saves.
 *
 * - `layout.ts`: the rows. `table-store.ts` writes them, and deletes those of cleared tables in steps.
 * - `summary.ts`: the counts that a snapshot has in addition to the rows.
 * - `overlay.ts`, `draft.ts`: the unsaved changes of one instance.
 * - `table-rows.ts`: the methods of a table. `call-tables.ts` connects them with a call.
 *
 * After a release, each draft adapts the directory, and rows migrate when they are read. A sweep makes that
 * permanent and builds indexes, both by writing each row again. It wakes no entity.
 *
 * The numbers in this folder are part of the log's semantics: a change needs a new `SEMANTICS_VERSION`.
 */
import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  getErrorMessageWithoutCode,
  type OrderedKey,
} from '../../../base/index.js';
import { isTableIndexPart, type MachineId, readMany } from '../../../protocol/index.js';
import { toPrefixRange } from '../../../rows/index.js';
import { type ActivatedOperations, toActivatedOperations } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { VersionedMachine } from '../machines/versioned-machine.js';
import type { PausableWork } from '../pausable.js';
import type { ReplicaContext } from '../replica-context.js';
import type { ReplicaSnapshotHeader } from '../snapshot/replica-snapshot.js';
import type { Section, SectionData } from '../snapshot/sections.js';
import { CallTables, type RowListener } from './call-tables.js';
import { Draft } from './draft.js';
import { GARBAGE, readEntityKey, readOwner } from './layout.js';
import { createSummary, getStart, readSummary, writeSummary } from './summary.js';
import { REWRITTEN_PER_STEP, TableRows } from './table-rows.js';
import { DIRECTORY_ROWS, TableStore } from './table-store.js';

const DELETED_PER_STEP = 1_000;
const STEP_INTERVAL_MS = 20;

/** The tables of all machines. */
export class TableStores {
  readonly section: Section = {
    name: 'tables',
    save: () => this.#save(),
    decode: (data, snapshot) => this.#decode(data, snapshot),
    convertForRestore: (head) => head,
  };
  beforeRowChange: RowListener | undefined;
  readonly #core: ReplicaContext;
  /** Sorted by machine ID. Replicas may differ in those without rows. */
  #stores: readonly TableStore[] = [];
  #dueMs = 0;

  constructor(core: ReplicaContext) {
    this.#core = core;
  }

  /** Called when a machine is registered. If it has tables, the node loads the storage engine now, not in a call. */
  prepare(machine: VersionedMachine): void {
    if (machine.newest.tables.length > 0 || machine.hasDroppedTables) this.getStore(machine.id);
  }

  getStore(id: MachineId): TableStore {
    const known = this.#stores.find((store) => store.id === id);
    if (known) return known;
    const store = new TableStore(this.#core, id);
    this.#stores = [...this.#stores, store].toSorted((one, other) => one.id - other.id);
    return store;
  }

  /** Returns the stores with rows or work, which are the same on every replica. */
  listUsed(): readonly TableStore[] {
    return this.#stores.filter(({ hasWork, summary }) => hasWork || summary.versions.size > 0);
  }

  /** Returns `undefined` if the class has no table. Valid until anything else changes the state. */
  open(machine: RegisteredMachine): CallTables | undefined {
    if (machine.tables.length === 0) return undefined;
    return new CallTables(this.getStore(machine.id), machine, this.beforeRowChange);
  }

  /** Runs a query or an access rule, which may read the tables of its instance. */
  read<Result>(machine: RegisteredMachine, work: () => Result): Result {
    const tables = this.open(machine);
    return tables ? tables.run(machine.instance, work) : work();
  }

  /** Empties the tables of an instance that a command has destroyed. */
  destroy(machine: RegisteredMachine): void {
    if (machine.tables.length === 0) return;
    const draft = new Draft(this.getStore(machine.id), machine);
    if (draft.heads.size === 0) return;
    for (const name of draft.heads.keys()) draft.removeHead(name);
    draft.save();
  }

  /** Called when the group has activated other code of a machine. */
  switched(before: ActivatedOperations, after: ActivatedOperations): void {
    const store = this.#stores.find(({ id }) => id === after.activated.machine);
    if (!store) return;
    const { version } = before.activated;
    if (before.arguments && version < after.activated.version)
      store.summary.starts.push({ version, arguments: before.arguments });
    if (describeLayout(before) !== describeLayout(after) || store.summary.failedTables > 0)
      store.beginSweep();
    // Stores the rows that a single machine has received from `migrate()`.
    this.open(store.machine.active)?.commit();
  }

  get nextDueMs(): number {
    for (const store of this.#stores) if (store.hasWork) return this.#dueMs;
    return Infinity;
  }

  *runDue(_limit: number, isIdle: boolean): PausableWork {
    if (!isIdle) return;
    for (const store of this.#stores.filter(({ hasWork }) => hasWork)) {
      store.collectGarbage(DELETED_PER_STEP);
      yield* this.#sweepSome(store);
    }
    this.#dueMs = this.nextDueMs === Infinity ? 0 : this.#core.time + STEP_INTERVAL_MS;
  }

  /** Returns a line for operators about each machine with rows that the active code refuses. */
  describeFailed(): readonly string[] {
    return this.#stores
      .filter(({ summary }) => summary.failedTables > 0)
      .map(
        ({ machine }) =>
          `tables of ${machine.name} have rows that cannot be migrated or indexed; the log has their errors, and the next release tries again`,
      );
  }

  *#sweepSome(store: TableStore): PausableWork {
    const { summary } = store;
    for (let left = REWRITTEN_PER_STEP; left > 0 && summary.unswept !== ''; left -= DIRECTORY_ROWS) {
      yield;
      const [next] = store.rows.list({ from: summary.unswept, to: GARBAGE }, 1);
      if (!next) {
        summary.unswept = '';
        return;
      }
      const machine = { ...store.machine.active, key: readEntityKey(readOwner(next[0])) };
      const draft = new Draft(store, machine);
      for (const name of machine.tables)
        if (left > 0)
          left -= new TableRows(draft, name).rewriteSome(left, (...failure) =>
            this.#report(machine, name, ...failure),
          );
      draft.save();
      summary.unswept = left > 0 ? toPrefixRange(draft.owner).to : draft.owner;
    }
  }

  #report(
    { key = '', name: machine }: RegisteredMachine,
    table: string,
    row: OrderedKey,
    thrown: unknown,
  ): void {
    const { effects, visibleIndex: index } = this.#core;
    const { code } = DecoraftError.from(thrown);
    const message = `${table}.get(${JSON.stringify(row)}): ${getErrorMessageWithoutCode(thrown)}`;
    effects.addEffects([{ kind: 'row-failed', index, machine, key, code, message }]);
  }

  #save(): SectionData | undefined {
    const stores = this.listUsed();
    if (stores.length === 0 && this.#dueMs === 0) return undefined;
    const writer = new ByteWriter().f64(this.#dueMs).u32(stores.length);
    for (const { id, summary } of stores) writeSummary(writer.u32(id), summary);
    return { head: writer.finish() };
  }

  /** @throws DecoraftError `SchemaMismatch` unless this build can migrate all rows. */
  #decode(data: SectionData | undefined, { activated }: ReplicaSnapshotHeader): () => void {
    const { machines } = this.#core;
    const reader = data && new ByteReader(data.head);
    const dueMs = reader?.f64() ?? 0;
    const summaries = new Map(
      reader && readMany(reader, () => [reader.u32() as MachineId, readSummary(reader)] as const),
    );
    for (const definition of activated) {
      const summary = summaries.get(definition.machine) ?? createSummary();
      const version = Math.min(...summary.versions.keys());
      if (version < definition.version)
        machines
          .find(definition.machine)
          ?.getMigrations(getStart(summary, version), machines.select(toActivatedOperations(definition)));
    }
    return () => {
      this.#dueMs = dueMs;
      for (const store of this.#stores) store.summary = createSummary();
      for (const [id, summary] of summaries) this.getStore(id).summary = summary;
    };
  }
}

/** A release that keeps this needs no sweep. */
function describeLayout({ activated, code }: ActivatedOperations): string {
  const indexes = Object.entries(code?.fingerprint ?? {}).filter(([part]) => isTableIndexPart(part));
  return JSON.stringify([activated.version, indexes]);
}
