/** Reads each source twice: first to check all rows, and then to send them. So a wrong type changes nothing. */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import type { ImportDestination } from 'decoraft/internal/features/dump';
import {
  DEFAULT_GROUP,
  type ImportedPart,
  POSITIONS_TABLE,
  STEPS_TABLE,
  TIMERS_TABLE,
  toJson,
} from 'decoraft/internal/protocol';
import { encodeImportedData, toActivatedOperations } from 'decoraft/internal/features/replay';
import type { Invocation } from '../history/history-command.js';
import { formatCount, formatNumber } from '../output.js';
import type { DumpedTable, Item, Pass, Source, Target, Whole } from './import-file.js';
import { PendingWork } from './pending-work.js';
import { sendWhole } from './send-whole.js';

const MAX_PROBLEMS = 20;
/** Bounds the memory. A later key that occurs twice counts as existing data when it is stored. */
const MAX_COMPARED_KEYS = 1_000_000;
/** The rows that are sent together. Two such windows are in flight. */
const WINDOW_ROWS = 500;
const WINDOW_LENGTH = 2 ** 20;
/** Errors with these codes concern one row. Any other ends the import. */
const ROW_ERRORS: readonly unknown[] = ['AlreadyExists', 'InvalidArgument', 'CommandRejected', 'Internal'];
/** With these codes, a group says that it cannot take one of Decoraft's own tables. */
const TABLE_REFUSALS: readonly unknown[] = ['NotFound', 'Unimplemented'];

const OUTCOMES = ['created', 'replaced', 'unchanged', 'kept', 'erased since the dump'] as const;

export interface ImporterFlags {
  readonly group?: string;
  readonly into?: string;
  readonly overwrite?: true;
  readonly skipExisting?: true;
  readonly runPending?: true;
}

type Outcome = (typeof OUTCOMES)[number] | 'failed';

interface Reply {
  readonly item: Item;
  readonly outcome: Outcome;
}

export class Importer {
  /** Each names its file and line. The import stops after about {@link MAX_PROBLEMS}. */
  readonly problems: string[] = [];
  readonly #invocation: Invocation<ImporterFlags>;
  readonly #destination: ImportDestination;
  readonly #loadProgram: Pass['loadProgram'];
  /** The numbers of rows that cannot be imported, by table and reason. */
  readonly #leftOut = new Map<string, Map<string, number>>();
  /** Further losses, each as a sentence. */
  readonly #losses = new Set<string>();
  readonly #work: PendingWork;
  /** By group and machine. */
  readonly #targets = new Map<string, Promise<Target>>();
  /** The machines for which a file has only rows or messages, and their instances that have kept other fields. */
  readonly #keptKeys = new Map<Target, Set<string>>();
  /** The numbers of rows since the last report, by table. */
  readonly #counts = new Map<string, Map<Outcome, number>>();
  /** The outcomes of the earlier parts of the current instance. */
  readonly #partOutcomes = new Set<Outcome>();

  constructor(
    invocation: Invocation<ImporterFlags>,
    destination: ImportDestination,
    loadProgram: Pass['loadProgram'],
  ) {
    this.#loadProgram = loadProgram;
    this.#invocation = invocation;
    this.#destination = destination;
    this.#work = new PendingWork(destination);
  }

  async check(source: Source): Promise<void> {
    const firstPlaces = new Map<string, string>();
    for await (const { data, key, place, target } of this.#read(source, { isTrial: true })) {
      if (data.kind === 'part' && data.link !== undefined) continue;
      if (data.kind === 'rows') this.#getKeptKeys(target);
      const id = `${target.group} ${data.kind === 'rows' ? toJson([key, data.rows[0]![0]]) : key}`;
      const first = firstPlaces.get(id);
      if (first !== undefined)
        this.#addProblem(place, `has the same key as ${first}; remove one, or choose another key`);
      else if (firstPlaces.size < MAX_COMPARED_KEYS) firstPlaces.set(id, place);
    }
    const { dumped, timers = [] } = source;
    if (!dumped || timers.length === 0) return;
    const isStored = await this.#hasBegunTimers(dumped);
    for (const { group, table } of new Set(timers.map(({ target }) => target)))
      this.#work.add({ group, machine: table.name, dumped, isStored });
  }

  /** Must follow the checks. Adds a problem for each machine that would run pending work, and must not be paused. */
  async planPauses(): Promise<void> {
    if (!this.#invocation.options.runPending) this.problems.push(...(await this.#work.plan()));
  }

  /** Must precede all data. Returns a line for each paused machine. */
  pause(): Promise<readonly string[]> {
    return this.#work.pause();
  }

  /** Returns a line with the numbers of rows for each table. */
  async store(source: Source): Promise<readonly string[]> {
    const { field, isSilent, machine } = source;
    const lines = await this.#storeAll(this.#read(source, { isTrial: false }));
    return lines.length > 0 || isSilent ? lines : [`${toTableName(machine, field)}: no rows`];
  }

  /** Must follow all other data: an overdue timer fires at once, and its messages would create their receivers. */
  async storeTimers(sources: readonly Source[]): Promise<readonly string[]> {
    for (const { dumped, timers = [] } of sources)
      if (dumped && timers.length > 0) await this.#markTimers(dumped, { isTrial: false });
    return this.#storeAll(sources.flatMap(({ timers = [] }) => timers));
  }

  /** Returns a line for each reason why rows were left out since the last call. */
  takeLeftOut(): readonly string[] {
    const lines = [...this.#leftOut].flatMap(([table, counts]) =>
      Array.from(
        counts,
        ([reason, count]) => `${table}: ${formatCount(count, 'row')} left out, because ${reason}.`,
      ),
    );
    lines.push(...this.#losses);
    this.#leftOut.clear();
    this.#losses.clear();
    return lines;
  }

  /** Yields the items of a source, and sends its wholes. */
  async *#read(source: Source, { isTrial }: { readonly isTrial: boolean }): AsyncGenerator<Item> {
    for await (const read of source.read(this.#createPass(isTrial ? 'checking' : 'importing'))) {
      if ('whole' in read) await this.#sendWhole(read, isTrial);
      else yield read;
    }
  }

  async #sendWhole(read: Whole, isTrial: boolean): Promise<void> {
    const { group = read.group, overwrite: overwrites = false, skipExisting } = this.#invocation.options;
    const { name, place, whole } = read;
    try {
      const counts = await sendWhole(this.#destination, read, { group, isTrial, overwrites });
      if (isTrial) this.#work.addWhole(read, group, (counts.unchanged ?? counts.kept) !== undefined);
      if (name !== POSITIONS_TABLE)
        for (const [status, count] of Object.entries(counts)) this.#count(name, status as Outcome, count);
      if (counts.kept && !skipExisting) this.#addProblem(place, explainKept(read));
    } catch (thrown) {
      const { code } = Object(thrown);
      const reason = getErrorMessageWithoutCode(thrown);
      if (Array.isArray(whole) && TABLE_REFUSALS.includes(code)) this.#leaveOut(name, reason, whole.length);
      else if (ROW_ERRORS.includes(code)) this.#addProblem(place, reason);
      else throw thrown;
    }
  }

  async #hasBegunTimers(dumped: DumpedTable): Promise<boolean> {
    return !this.#invocation.options.overwrite && (await this.#markTimers(dumped, { isTrial: true }));
  }

  /** Stores the receipt that precedes the timers of a table. Returns whether it existed. */
  async #markTimers(dumped: DumpedTable, { isTrial }: { readonly isTrial: boolean }): Promise<boolean> {
    const { group = '', into = '' } = this.#invocation.options;
    const step = { name: STEPS_TABLE, group, machine: into, place: '', dumped, whole: [{}] };
    try {
      const counts = await sendWhole(this.#destination, step, {
        group: DEFAULT_GROUP,
        isTrial,
        overwrites: false,
      });
      return counts.unchanged !== undefined;
    } catch (thrown) {
      // A cluster keeps no receipts while version 1 of the semantics is active.
      if (TABLE_REFUSALS.includes(Object(thrown).code)) return false;
      throw thrown;
    }
  }

  #leaveOut(table: string, reason: string, count = 1): void {
    const counts = this.#leftOut.getOrInsertComputed(table, () => new Map());
    counts.set(reason, (counts.get(reason) ?? 0) + count);
  }

  /** From the first call on, the import remembers the kept instances of this machine. */
  #getKeptKeys(target: Target): ReadonlySet<string> {
    if (!this.#keptKeys.has(target)) this.#keptKeys.set(target, new Set());
    return this.#keptKeys.get(target)!;
  }

  #createPass(step: string): Pass {
    const { options, showProgress, signal } = this.#invocation;
    return {
      open: async (group, machine) => {
        const target = await this.#open(options.group ?? group, machine);
        if (target.obstacle === undefined) return target;
        throw new Error(`${machine} takes no import, because ${target.obstacle}; call its commands`);
      },
      find: (group, machine) =>
        this.#open(options.group ?? group, machine).catch((thrown: unknown) => {
          if (Object(thrown).code !== 'NotFound') throw thrown;
          return undefined;
        }),
      hasBegunTimers: (dumped) => this.#hasBegunTimers(dumped),
      isKept: (target, key) => this.#getKeptKeys(target).has(key),
      leaveOut: (table, reason, count) => this.#leaveOut(table, reason, count),
      noteLoss: (sentence) => void this.#losses.add(sentence),
      loadProgram: this.#loadProgram,
      attempt: (place, work) => {
        try {
          return work();
        } catch (thrown) {
          this.#addProblem(place, getErrorMessageWithoutCode(thrown));
          return undefined;
        }
      },
      isStopped: () => {
        signal.throwIfAborted();
        return this.problems.length >= MAX_PROBLEMS;
      },
      showProgress: (name, done, total) => showProgress({ step, group: name, done, total }),
    };
  }

  #open(group: string, machine: string): Promise<Target> {
    const id = `${group} ${machine}`;
    const begin = async (): Promise<Target> => {
      const { definition, ...rest } = await this.#destination.begin(group, machine);
      return { ...rest, group, table: toActivatedOperations(definition) };
    };
    if (!this.#targets.has(id)) this.#targets.set(id, begin());
    return this.#targets.get(id)!;
  }

  async #storeAll(items: AsyncIterable<Item> | Iterable<Item>): Promise<readonly string[]> {
    let previous: Promise<readonly (readonly Reply[])[]> = Promise.resolve([]);
    this.#counts.clear();
    for await (const window of toWindows(items)) {
      // A reader that has stopped may have cut its last instance short.
      if (this.problems.length >= MAX_PROBLEMS) break;
      const sending = Promise.all(joinRows(window).map((joined) => this.#send(joined)));
      // It may fail before the next round awaits it.
      sending.catch(() => undefined);
      for (const reply of (await previous).flat()) this.#record(reply);
      await this.#destination.drain?.();
      previous = sending;
    }
    for (const reply of (await previous).flat()) this.#record(reply);
    return Array.from(this.#counts, ([table, counts]) => {
      const parts = OUTCOMES.filter((each) => counts.get(each)).map(
        (each) => `${formatNumber(counts.get(each)!)} ${each}`,
      );
      return `${table}: ${parts.join(', ') || 'no rows'}`;
    });
  }

  /** Sends items of one instance as one command. */
  async #send(items: readonly Item[]): Promise<readonly Reply[]> {
    const { data, isDone, key, origin, place, target } = items[0]!;
    const replyAll = (outcome: Outcome): readonly Reply[] => items.map((item) => ({ item, outcome }));
    if (isDone) return replyAll('unchanged');
    if (data.kind === 'rows' && this.#keptKeys.get(target)?.has(key)) return replyAll('kept');
    const joined =
      data.kind === 'rows'
        ? { ...data, rows: items.flatMap((item) => (item.data as typeof data).rows) }
        : data;
    try {
      const result = await this.#destination.store({
        group: target.group,
        machine: target.table.name,
        key,
        data: encodeImportedData(joined),
        overwrites: this.#invocation.options.overwrite ?? false,
        origin,
        version: target.table.activated.version,
      });
      if (result === 'erased') return replyAll('erased since the dump');
      return result.map((outcome, at) => ({ item: items[at]!, outcome }));
    } catch (thrown) {
      // A dry run may throw the errors of another copy of Decoraft.
      if (!ROW_ERRORS.includes(Object(thrown).code)) throw thrown;
      // The command has changed nothing. Single rows show which one is to blame.
      if (items.length > 1) return (await Promise.all(items.map((item) => this.#send([item])))).flat();
      this.#addProblem(place, getErrorMessageWithoutCode(thrown));
      return replyAll('failed');
    }
  }

  /** Must receive the replies to parts in their order. */
  #record({ item, outcome }: Reply): void {
    const { data, target } = item;
    if (data.kind !== 'part') return this.#recordWhole(item, outcome);
    if (data.timers.length > 0) return this.#count(TIMERS_TABLE, outcome, data.timers.length);
    this.#partOutcomes.add(outcome);
    if (!data.sizes) return;
    const whole = combineOutcomes(this.#partOutcomes, outcome);
    this.#partOutcomes.clear();
    this.#recordWhole(item, whole);
    for (const [field, size] of data.sizes) this.#count(toTableName(target.table.name, field), whole, size);
  }

  #recordWhole({ data, key, place, target }: Item, outcome: Outcome): void {
    const { name } = target.table;
    const field = data.kind === 'rows' ? data.field : undefined;
    this.#count(toTableName(name, field), outcome, 1);
    if (outcome !== 'kept') return;
    if (field === undefined) this.#keptKeys.get(target)?.add(key);
    if (this.#invocation.options.skipExisting) return;
    const instance = key === '' ? name : `${name}[${JSON.stringify(key)}]`;
    const subject = field === undefined ? instance : `this row of ${instance}.${field}`;
    this.#addProblem(place, `${subject} already exists with other data; add --overwrite or --skip-existing`);
  }

  #count(table: string, outcome: Outcome, count: number): void {
    const counts = this.#counts.getOrInsertComputed(table, () => new Map());
    counts.set(outcome, (counts.get(outcome) ?? 0) + count);
  }

  #addProblem(place: string, problem: string): void {
    if (this.problems.length < MAX_PROBLEMS) this.problems.push(`${place}: ${problem}`);
  }
}

/** A new cluster usually has such data because its workers have started before the import. */
function explainKept({ name, whole }: Whole): string {
  const problem = Array.isArray(whole) ? `some of ${name} already exist` : `${name} already exists`;
  const replace = Array.isArray(whole) ? '' : '--overwrite replaces the data of the cluster. ';
  return (
    `${problem} with other data; start an empty cluster without its workers, and import before they run. ` +
    `${replace}--skip-existing drops the data of the dump, with its pending work`
  );
}

const toTableName = (machine: string, field: string | undefined): string =>
  field === undefined ? machine : `${machine}.${field}`;

/** Returns the outcome of an instance. Its last part is only stored after all others, perhaps those of an earlier run. */
function combineOutcomes(all: ReadonlySet<Outcome>, last: Outcome): Outcome {
  if (all.has('failed')) return 'failed';
  if (last === 'created' && all.has('replaced')) return 'replaced';
  return last === 'unchanged' && all.has('kept') ? 'kept' : last;
}

async function* toWindows(items: AsyncIterable<Item> | Iterable<Item>): AsyncGenerator<readonly Item[]> {
  let window: Item[] = [];
  let size = 0;
  let length = 0;
  for await (const item of items) {
    window.push(item);
    size += item.data.kind === 'part' ? countRows(item.data) : 1;
    length += item.length;
    if (size < WINDOW_ROWS && length < WINDOW_LENGTH) continue;
    yield window;
    window = [];
    size = 0;
    length = 0;
  }
  yield window;
}

const countRows = ({ tables, timers }: ImportedPart): number =>
  tables.reduce((sum, { rows }) => sum + rows.length, 1 + timers.length);

/** Returns the items of each command. The rows of one table share a command if they have the same origin. */
function joinRows(window: readonly Item[]): readonly (readonly Item[])[] {
  const commands = new Map<unknown, Item[]>();
  for (const item of window) {
    const id =
      item.data.kind === 'rows' ? JSON.stringify([item.target.group, item.key, item.origin?.key]) : item;
    if (!commands.has(id)) commands.set(id, []);
    commands.get(id)!.push(item);
  }
  return [...commands.values()];
}
