import { afterEventLoopTurn, getErrorMessageWithoutCode, rethrowFault } from '../../toolkit/base/index.js';
import {
  type Call,
  DEFAULT_GROUP,
  type DumpedMessage,
  findRowsSchema,
  type ImportedTimer,
  isChildGroup,
  isWorkflow,
  type MachineId,
  MESSAGE_ROW,
  type MessageError,
  MESSAGES_TABLE,
  parseSchema,
  parseStateTypes,
  TIMERS_TABLE,
} from '../../toolkit/protocol/index.js';
import { decodeValue } from '../../toolkit/rpc/index.js';
import {
  decodeState,
  findImportObstacle,
  getFields,
  type InstanceData,
  type Message,
  readEntityData,
  type RegisteredMachine,
  type Replica,
} from '../../toolkit/state-machine/index.js';
import { findTable } from '../placement/index.js';
import { createPartialCopyError, type NodeCode } from '../replay/index.js';
import { ClusterCopy, type CopyOptions } from './cluster-copy.js';
import { Layout } from './layout.js';
import {
  type DumpTable,
  DumpTables,
  type RowAddress,
  type TableDescription,
  type TableRequest,
} from './tables.js';
import { DeclaredType, JsonWriter, UNDECLARED } from './values.js';

const ROWS_PER_PAGE = 1_000;
/** The lines are written when they reach this length, or after this many steps. */
const MAX_UNWRITTEN_LENGTH = 2 ** 20;
const MAX_UNWRITTEN_STEPS = 1_000;
const MAX_WARNINGS = 20;
const MAX_DATE_MS = 8.64e15;

/** Returns the columns of one of Decoraft's own tables, whose rows have this type. */
export const toLayout = (type: string): Layout => new Layout(new DeclaredType([parseSchema(type)]));
export const TIMERS = toLayout(
  '{ machine: string; key?: string; command: string; args: unknown[]; due: Date; id: number; principal?: { id: string; roles: string[] } }',
);
const RUNS = toLayout(
  '{ state?: string; started?: Date; ended?: Date; args?: unknown[]; status?: unknown; steps?: unknown[]; signals?: unknown[]; fields: unknown }',
);

export interface DumpOptions extends CopyOptions {
  readonly revealsSecrets: boolean;
  readonly selects: (table: Pick<TableDescription, 'machine' | 'name'>) => boolean;
  /** Appends lines to a table. The next call waits for it. */
  readonly write: (table: string, lines: string) => Promise<void>;
}

export interface DumpResult {
  /** The moment of the data, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly tables: readonly TableDescription[];
  /** The names of the tables that were not selected. */
  readonly omitted: readonly string[];
  readonly hasMaskedSecrets: boolean;
  readonly warnings: readonly string[];
}

/** A machine in one part, with its selected tables. */
interface Visited {
  readonly replica: Replica;
  readonly group: string;
  readonly machine: RegisteredMachine;
  readonly fields: DumpTable | undefined;
  /** See {@link listGrowingMaps}. */
  readonly maps: readonly string[];
  /** By the name of the field. */
  readonly rows: ReadonlyMap<string, DumpTable | undefined>;
}

/** Yields whenever the lines may be written. */
type Steps = Generator<void, void>;

/** Throws like `restoreBackup`, and the errors of `write`. */
export async function dump(node: NodeCode, options: DumpOptions): Promise<DumpResult> {
  return new Dumper(await ClusterCopy.open(node, { ...options, mostlyReads: true }), options).run();
}

class Dumper {
  readonly #copy: ClusterCopy;
  readonly #options: DumpOptions;
  readonly #tables = new DumpTables();
  readonly #selected = new Set<DumpTable>();
  readonly #timers: DumpTable;
  /** Otherwise, the dump only has the timers of {@link #selectedMachines}, which an import of these needs. */
  readonly #hasAllTimers: boolean;
  readonly #selectedMachines = new Set<MachineId>();
  readonly #messages: DumpTable | undefined;
  readonly #warnings: string[] = [];
  /** The operations of the machines in the current group. */
  readonly #classes = new Map<MachineId, Pick<RegisteredMachine, 'name' | 'operations'>>();
  /** The instances of the current machine that are done. */
  #visitedCount = 0;

  constructor(copy: ClusterCopy, options: DumpOptions) {
    this.#copy = copy;
    this.#options = options;
    this.#timers = this.#tables.open({ machine: TIMERS_TABLE, hasKeys: false, layout: TIMERS });
    this.#hasAllTimers = options.selects(this.#timers.description);
    if (this.#hasAllTimers) this.#selected.add(this.#timers);
    this.#messages = this.#openGroupTable(MESSAGES_TABLE, MESSAGE_ROW);
  }

  async run(): Promise<DumpResult> {
    for (const group of this.#copy.groups) {
      for await (const replay of this.#copy.openParts(group)) {
        try {
          await this.#visitPart(replay.replica, group);
        } finally {
          await replay.close();
        }
      }
      const inFlight = this.#copy.listMessagesInFlight(group);
      if (!inFlight)
        this.#warn(`_messages lacks those between the parts of ${group}, which may have erased data.`);
      for (const message of inFlight ?? []) this.#addMessage(group, message);
      await this.#flush();
    }
    const selected = [...this.#selected];
    for (const { name, source } of selected.filter(({ hasCopiedObjects }) => hasCopiedObjects))
      if (!source.importObstacle)
        this.#warn(
          `${name} has objects that are stored in several places. An import needs --leave-out, and creates a copy for each place.`,
        );
    return {
      timeMs: this.#copy.timeMs,
      tables: selected.map(({ description }) => description),
      omitted: this.#tables.all.filter((table) => !this.#selected.has(table)).map(({ name }) => name),
      hasMaskedSecrets: selected.some(({ hasMaskedSecrets }) => hasMaskedSecrets),
      warnings: this.#warnings,
    };
  }

  async #visitPart(replica: Replica, group: string): Promise<void> {
    const { machines, messages, timers } = replica;
    if (group === DEFAULT_GROUP) this.#warnOfMissingGroups(replica);
    for (const { id, name } of machines.registered()) {
      const machine = machines.find(id)!.active;
      this.#classes.set(id, machine);
      if (!name.startsWith('decoraft.')) await this.#visitMachine(this.#openMachine(replica, group, machine));
    }
    for (const { machine, waiting } of timers.all())
      for (const timer of waiting) this.#addTimer({ group }, { ...timer, machine });
    for (const { id, message } of replica.messages.listLetters()) {
      const { key, timeMs: dueMs, timer } = message;
      const error = messages.state.deadLetters.get(id)?.error;
      // A timer that is due may still wait in a mailbox.
      if (timer !== undefined && error === undefined)
        this.#addTimer({ group, key }, { ...message, id: timer, dueMs });
      else if (error || !messages.ranges.isObsolete(message)) this.#addMessage(group, message, error);
    }
    for (const own of replica.features.groupTables.values()) {
      const table = own.list && this.#openGroupTable(own.name, own.rowType);
      if (table) for (const row of own.list!()) table.add({ group }, row, this.#createWriter());
    }
  }

  #warnOfMissingGroups(replica: Replica): void {
    const placement = findTable({ replica });
    const present = new Set(this.#copy.groups);
    for (const { name } of placement?.view().groups ?? [])
      if (!isChildGroup(name) && placement?.isFounded(name) && !present.has(name))
        this.#warn(`The backup lacks the group ${name}.`);
  }

  #openMachine(replica: Replica, group: string, machine: RegisteredMachine): Visited {
    const { hasKeys, name, table } = machine;
    const schemas = table.state && parseStateTypes(table.state);
    const request = {
      machine: name,
      className: table.machine,
      hasKeys,
      version: machine.version,
      state: table.state,
      importObstacle: findImportObstacle(machine),
    };
    const maps = listGrowingMaps(machine);
    const ofFields = schemas ? Layout.ofFields(schemas, maps) : new Layout(UNDECLARED);
    const fields = this.#open({ ...request, layout: isWorkflow(table) ? RUNS : ofFields });
    if (fields) this.#selectedMachines.add(machine.id);
    const rows = [...machine.tables, ...maps].map((field) => {
      const layout = (schemas && Layout.ofRows(schemas, field)) ?? new Layout(UNDECLARED, UNDECLARED);
      return [field, this.#open({ ...request, field, layout })] as const;
    });
    return { replica, group, machine, fields, maps, rows: new Map(rows) };
  }

  #openGroupTable(name: string, rowType: string): DumpTable | undefined {
    return this.#open({ machine: name, rowType, hasKeys: false, layout: toLayout(rowType) });
  }

  #open(request: TableRequest): DumpTable | undefined {
    const table = this.#tables.open(request);
    if (!this.#options.selects(table.description)) return undefined;
    this.#selected.add(table);
    return table;
  }

  async #visitMachine(visited: Visited): Promise<void> {
    const { fields, machine, replica, rows } = visited;
    const hasTimers = (replica.entities.stores.get(machine.id)?.timerCount ?? 0) > 0;
    const timers = hasTimers && this.#takesTimers(machine.id) ? this.#timers : undefined;
    const tables = [fields, ...rows.values(), timers].filter((table) => table !== undefined);
    if (tables.length > 0 && replica.rows.omitted?.includes(machine.id >>> 0))
      throw createPartialCopyError(`the dump of ${machine.name}`);
    const total = replica.machines.getInstances(machine.id).keys?.count ?? 1;
    const steps = this.#visitInstances(visited);
    const advance = (): boolean => {
      for (let count = 0; count < MAX_UNWRITTEN_STEPS; count++) {
        if (steps.next().done) return false;
        if (tables.some(({ unwrittenLength }) => unwrittenLength > MAX_UNWRITTEN_LENGTH)) break;
      }
      return true;
    };
    this.#visitedCount = 0;
    for (let hasMore = tables.length > 0; hasMore;) {
      // Migrations are the user's code, and need a time limit.
      hasMore = replica.calls.runLocal(
        { machine, method: `the dump of ${machine.name}`, isLarge: true },
        advance,
      );
      replica.rows.cache.trim();
      await this.#flush();
      this.#options.onProgress({ step: 'dumping', group: machine.name, done: this.#visitedCount, total });
    }
  }

  *#visitInstances(visited: Visited): Steps {
    const { group, machine, replica } = visited;
    const store = replica.entities.stores.get(machine.id);
    if (!store) {
      yield* this.#visitInstance(visited, { group }, { machine, fields: getFields(machine) });
      return;
    }
    for (const record of store.scanRecords()) {
      const { header, key, state } = record;
      if (!replica.features.ownership.holds(machine.id, key)) continue;
      const address = { group, key, owner: header.owner };
      // The timers of a run are internal, and its steps describe them.
      if (!isWorkflow(machine.table))
        for (const timer of header.timers) this.#addTimer(address, { ...timer, machine: machine.id });
      const data = this.#tryRead(() => readEntityData(store, record));
      if (data) yield* this.#visitInstance(visited, address, data);
      else {
        visited.fields?.add(address, { $unreadable: decodeState(state) }, this.#createWriter());
        yield* this.#visitTables(visited, address, { ...machine, key });
      }
      this.#visitedCount += 1;
      yield;
    }
  }

  /** One damaged entity must not keep its operator from all other data. */
  #tryRead(read: () => InstanceData): InstanceData | undefined {
    try {
      return read();
    } catch (thrown) {
      rethrowFault(thrown);
      this.#warn(
        `A row has only its stored fields, in the column _value: ${getErrorMessageWithoutCode(thrown)}.`,
      );
      return undefined;
    }
  }

  *#visitInstance(visited: Visited, address: RowAddress, { fields, machine }: InstanceData): Steps {
    const { maps, replica, rows } = visited;
    const writer = this.#createWriter();
    const own = { ...fields };
    for (const field of maps) delete own[field];
    visited.fields?.add(address, isWorkflow(machine.table) ? describeRun(replica, own) : own, writer);
    for (const field of maps) {
      const table = rows.get(field);
      if (!table) continue;
      for (const [row, value] of fields[field] as Map<unknown, unknown>) {
        table.add({ ...address, row }, value, writer);
        yield;
      }
    }
    yield* this.#visitTables(visited, address, machine);
  }

  *#visitTables({ replica, rows }: Visited, address: RowAddress, instance: RegisteredMachine): Steps {
    for (const field of instance.tables) {
      const table = rows.get(field);
      if (!table) continue;
      const stored = replica.tables.open(instance)!.get(field);
      if (stored.size === 0) continue;
      let after: string | undefined;
      do {
        const { items, next } = stored.page({ after, limit: ROWS_PER_PAGE });
        for (const { key: row, value } of items) table.add({ ...address, row }, value, this.#createWriter());
        after = next;
        yield;
      } while (after !== undefined);
    }
  }

  #takesTimers(machine: MachineId): boolean {
    return this.#hasAllTimers || this.#selectedMachines.has(machine);
  }

  #addTimer(
    { group, key }: RowAddress,
    timer: Call & Pick<ImportedTimer, 'dueMs' | 'id' | 'principal'>,
  ): void {
    const { dueMs, id, machine, principal } = timer;
    if (!this.#takesTimers(machine)) return;
    // A Date has whole milliseconds, and a timer must not fire early.
    const due = new Date(Math.min(Math.ceil(dueMs), MAX_DATE_MS));
    this.#selected.add(this.#timers);
    this.#timers.add(
      { group },
      { ...this.#describeCall(timer, key), due, id, principal },
      this.#createWriter(),
    );
  }

  /** @param error Set for a dead letter. */
  #addMessage(group: string, message: Message, error?: MessageError): void {
    const { isGuarded, key, principal, sender, timeMs } = message;
    const row: DumpedMessage = {
      ...this.#describeCall(message, key),
      state: error ? 'failed' : 'pending',
      sender,
      sent: new Date(timeMs),
      error: error?.message,
      code: error?.code,
      principal,
      isGuarded: isGuarded || undefined,
    };
    this.#messages?.add({ group }, row, this.#createWriter());
  }

  #describeCall({ args, machine, operation }: Call, key: string | undefined) {
    const receiver = this.#classes.get(machine);
    return {
      machine: receiver?.name ?? `#${machine}`,
      key,
      command: receiver?.operations.get(operation)?.name ?? `#${operation}`,
      args: (decodeValue(args) as unknown[]).slice(key === undefined ? 0 : 1),
    };
  }

  #createWriter(): JsonWriter {
    return new JsonWriter(this.#options.revealsSecrets);
  }

  #warn(warning: string): void {
    if (this.#warnings.length < MAX_WARNINGS) this.#warnings.push(warning);
    else this.#warnings[MAX_WARNINGS] = 'There are further warnings.';
  }

  async #flush(): Promise<void> {
    for (const table of this.#selected)
      if (table.unwrittenLength > 0) await this.#options.write(table.name, table.takeLines());
    // Lets Ctrl+C through, even if there was nothing to write.
    await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
    this.#options.signal.throwIfAborted();
  }
}

/**
 * Returns the Maps in which a single machine collects its data. Each becomes a table. A Map with initial entries or
 * with objects as keys does not, because an import of rows could not restore it exactly.
 */
export function listGrowingMaps({ hasKeys, initial, table }: RegisteredMachine): readonly string[] {
  if (hasKeys || !table.state) return [];
  const schemas = parseStateTypes(table.state);
  return Object.entries(decodeState(initial) as object).flatMap(([field, value]) => {
    const key = value instanceof Map && value.size === 0 && findRowsSchema(schemas, field)?.key;
    const kinds = key ? [...new DeclaredType([key], schemas.types).kinds] : [];
    return key && kinds.every((kind) => ['string', 'number', 'bigint'].includes(kind)) ? field : [];
  });
}

function describeRun(replica: Replica, state: unknown): object {
  const { fields, run } = replica.features.runs!.describe(state);
  const status = run?.status;
  const started = status && new Date(status.startedMs);
  const ended = status && 'endedMs' in status ? new Date(status.endedMs) : undefined;
  return { state: status?.state, started, ended, ...run, fields };
}
