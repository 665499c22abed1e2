/** Compares imported data with an instance, and assigns it. Runs as the method of a command. */
import { DecoraftError } from '../../../base/index.js';
import {
  type ImportedData,
  type ImportedFields,
  type ImportedPart,
  type ImportedRows,
  type ImportedTimer,
  type ImportStatus,
} from '../../../protocol/index.js';
import type { ValueCodec } from '../../api/machine.js';
import type { EditedInstance } from '../../instances/command-method.js';
import type { ActivatedOperations } from '../../machines/machine-versions.js';
import type { RegisteredMachine } from '../../machines/registration.js';
import type { Timer, TimerStore } from '../../timers/timers.js';
import { decodeState } from '../../fields/decoder.js';
import { copyGraph } from '../../fields/object-graph.js';
import { areEqualValues, toTimer } from './imported-data.js';

type Fields = ImportedFields['fields'];

/** A table or a Map. */
type Rows = Pick<Map<unknown, unknown>, 'clear' | 'get' | 'has' | 'set' | 'size'>;

/** An instance before the import, apart from its fields and rows. */
export interface FoundInstance {
  readonly timers: TimerStore;
  /** See `ImportedPart`. */
  readonly awaitedLink: string | undefined;
  /** `undefined` for a single machine, which counts as new while it has its initial values. */
  readonly exists: boolean | undefined;
}

interface WriteContext extends FoundInstance {
  readonly codec: ValueCodec;
  readonly table: ActivatedOperations;
  readonly overwrites: boolean;
}

/** The changes that a command cannot make, and that must follow its commit. */
export interface Bookkeeping {
  readonly awaitedLink: string | undefined;
  readonly replacesTimers: boolean;
  /** See `ImportedPart.holdsTimers`. */
  readonly holdsTimers?: boolean | undefined;
  readonly timers: readonly Omit<Timer, 'machine'>[];
}

export class ImportWriter {
  /** Set if {@link write} has stored anything. */
  bookkeeping: Bookkeeping | undefined;
  readonly #fields: object;
  readonly #change: EditedInstance;
  readonly #machine: RegisteredMachine;
  readonly #context: WriteContext;

  constructor(fields: object, change: EditedInstance, context: WriteContext) {
    this.#fields = fields;
    this.#change = change;
    this.#machine = change.machine;
    this.#context = context;
  }

  /** The data must be checked. */
  write(data: ImportedData): readonly ImportStatus[] {
    if (data.kind === 'part')
      return [data.link === undefined ? this.#writeFirstPart(data) : this.#writeLaterPart(data)];
    const statuses = data.kind === 'rows' ? this.#writeRows(data) : [this.#writeFields(data)];
    if (statuses.includes('created') || statuses.includes('replaced'))
      this.bookkeeping = { awaitedLink: this.#context.awaitedLink, replacesTimers: false, timers: [] };
    return statuses;
  }

  #writeFields({ fields, owner }: ImportedFields): ImportStatus {
    const { exists, overwrites } = this.#context;
    const replacesOwner = overwrites && owner !== undefined;
    if (exists !== false && !replacesOwner && this.#hasFields(fields)) return 'unchanged';
    const hasData = exists ?? !this.#hasInitialValues(fields);
    if (hasData && !overwrites) return 'kept';
    Object.assign(this.#fields, fields);
    this.#declareOwner(owner);
    return hasData ? 'replaced' : 'created';
  }

  #writeRows({ field, owner, rows }: Omit<ImportedRows, 'kind'>): readonly ImportStatus[] {
    const { exists, overwrites } = this.#context;
    if (exists === false) this.#declareOwner(owner);
    const table = this.#getRows(field);
    return rows.map(([key, value]) => {
      const hasRow = table.has(key);
      if (hasRow && this.#areEqual(table.get(key), value)) return 'unchanged';
      if (hasRow && !overwrites) return 'kept';
      table.set(key, value);
      return hasRow ? 'replaced' : 'created';
    });
  }

  #writeFirstPart(part: ImportedPart): ImportStatus {
    const { awaitedLink, exists, overwrites, timers } = this.#context;
    const { fields, next, owner } = part;
    const tables = part.tables.map(({ field }) => this.#getRows(field));
    const hasTimers = timers.listIds(this.#machine.id).length > 0;
    const isTaken =
      exists ?? (hasTimers || tables.some(({ size }) => size > 0) || !this.#hasInitialValues(fields));
    if (isTaken && !overwrites) return this.#compare(part);
    // Otherwise, the instance may differ in something that the comparison does not see.
    const isComparable = !hasTimers && (next ?? owner ?? awaitedLink) === undefined;
    if (exists !== false && isComparable && this.#compare(part) === 'unchanged') return 'unchanged';
    Object.assign(this.#fields, fields);
    this.#declareOwner(owner);
    for (const table of tables) if (table.size > 0) table.clear();
    this.#storePart(part);
    return isTaken ? 'replaced' : 'created';
  }

  #writeLaterPart(part: ImportedPart): ImportStatus {
    const { awaitedLink, exists } = this.#context;
    // The first part has failed, or the entity was destroyed since. The end of this command would create it.
    if (exists === false) this.#change.destroy();
    if (part.link !== awaitedLink) return this.#compare(part);
    this.#storePart(part);
    return 'created';
  }

  #storePart({ holdsTimers, link, next, tables, timers }: ImportedPart): void {
    for (const rows of tables) this.#writeRows(rows);
    this.bookkeeping = {
      awaitedLink: next,
      replacesTimers: link === undefined,
      holdsTimers,
      timers: this.#createTimers(timers),
    };
  }

  #createTimers(imported: readonly ImportedTimer[]): Bookkeeping['timers'] {
    const { codec, table, timers } = this.#context;
    const { id: machine, key } = this.#machine;
    const ids = new Set<number>();
    return imported.map((timer) => {
      const { id } = timer;
      // The dumped cluster has accepted these timers, so they may use the room above the limit.
      const shortage = timers.findShortage(ids.size, 'timer');
      if (shortage) throw new DecoraftError('InvalidArgument', shortage.message);
      if (ids.has(id) || timers.find(machine, id))
        throw new DecoraftError('AlreadyExists', `two timers have the ID ${id}; remove one`);
      ids.add(id);
      return toTimer(codec, table, key, timer);
    });
  }

  #compare({ fields, sizes, tables, timers }: ImportedPart): 'unchanged' | 'kept' {
    const hasRows = ({ field, rows }: (typeof tables)[number]): boolean => {
      const stored = this.#getRows(field);
      if (sizes && stored.size !== sizes.get(field)) return false;
      return rows.every(([key, value]) => stored.has(key) && this.#areEqual(stored.get(key), value));
    };
    const hasTimer = ({ id }: ImportedTimer): boolean =>
      this.#context.timers.find(this.#machine.id, id) !== undefined;
    return this.#hasFields(fields) && tables.every(hasRows) && timers.every(hasTimer) ? 'unchanged' : 'kept';
  }

  #hasFields(fields: Fields, values = fields): boolean {
    return Object.keys(fields).every((field) =>
      this.#areEqual(Reflect.get(this.#fields, field), values[field]),
    );
  }

  #hasInitialValues(fields: Fields): boolean {
    return this.#hasFields(fields, decodeState(this.#machine.initial) as Fields);
  }

  #areEqual(stored: unknown, given: unknown): boolean {
    // The encoders cannot read the proxies of the undo log.
    return areEqualValues(this.#context.codec, copyGraph(stored), given);
  }

  #getRows(field: string): Rows {
    const isTable = this.#machine.tables.includes(field);
    return (isTable ? this.#change.tables!.get(field) : Reflect.get(this.#fields, field)) as Rows;
  }

  #declareOwner(owner: unknown): void {
    if (typeof owner === 'string') this.#change.declareOwner(owner);
  }
}
