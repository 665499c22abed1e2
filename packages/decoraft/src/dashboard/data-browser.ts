/** The dashboard of a whole group: its machines, the keys of its entities, and their fields as a tree. */
import { isSecret, type OrderedKey } from '../base/index.js';
import { machineId } from '../protocol/index.js';
import type { InspectedTable, Replica, StateInspector } from '../state-machine/index.js';
import type { AnyMachine, Dashboard, DashboardPage, DashboardRequest, DashboardRow } from './dashboard.js';
import { DATA_BROWSER } from './records.js';

type Page = DashboardPage<AnyMachine>;
type Entry = readonly [key: unknown, value: unknown];

/** How many parts of a container stand for all of them in an estimate. */
const SAMPLE_SIZE = 32;
/** The values that one estimate reads. */
const MAX_SAMPLED = 1_000;
/** A longer key is addressed by its position. */
const MAX_SEGMENT_LENGTH = 256;
/** One range holds this number of the largest rows. */
const ROWS_PER_RANGE = 16;
const VALUE_COLUMNS = {
  name: { title: 'Name' },
  type: { title: 'Type' },
  size: { title: 'Size' },
  value: { title: 'Value', type: 'data' },
} as const;

/**
 * Returns the data browser. A path is a machine, then the key of an entity if it has them, then fields. A row of a
 * table is addressed by the JSON of its key.
 */
export function createDataBrowser({ machines, split }: Replica): Dashboard<AnyMachine> {
  const readPage = (request: DashboardRequest): Page | undefined => {
    const reader = new ValueReader();
    const [name, ...path] = request.path;
    if (name === undefined) {
      const inspectors = [...machines.registered()].map(({ id }) => machines.inspect(id)!);
      return listMachines(reader, inspectors, request);
    }
    const machine = machines.translateId(machineId(name));
    const inspector = machines.inspect(machine);
    if (inspector?.name !== name) return undefined;
    const key = inspector.entities && path.shift();
    if (inspector.entities && key === undefined) return listEntities(inspector.entities, split, request);
    const redirect = key && redirectToPart(split.findHolder({ machine, key }));
    if (redirect) return redirect;
    let found: Entry | undefined = [name, reader.readState(inspector, key)];
    if (found[1] === undefined) return undefined;
    for (const segment of path) found &&= reader.findEntry(found[1], segment);
    if (reader.isTable(found?.[1])) return showTable(reader, found[1], request);
    return found && showValue(reader, found[1], request);
  };
  return { title: DATA_BROWSER.title, page: async (_queries, request) => readPage(request) };
}

/** Returns the page of an entity that another part of a split group holds. */
function redirectToPart(other: string | undefined): Page | undefined {
  if (!other) return undefined;
  return { facts: [{ title: 'Not in this group', value: `Continue in the group ${other}` }] };
}

/** Names the parent and the children of a split group. */
export function describeOtherParts({ state: { children, parent } }: Replica['split']): string | undefined {
  return [parent, ...children.map(({ group }) => group)].filter(Boolean).join(', ') || undefined;
}

function listMachines(
  reader: ValueReader,
  inspectors: readonly StateInspector[],
  { after = '', search }: DashboardRequest,
): Page {
  const rows = inspectors
    .filter(({ name }) => name > after && name.includes(search))
    .map((inspector) => {
      const { className, entities, name } = inspector;
      const sizes = entities?.listKeys('', '').slice(0, SAMPLE_SIZE).map(entities.getBytes) ?? [];
      const size = entities
        ? extrapolate(sizes, entities.count)
        : reader.estimateBytes(reader.readState(inspector, undefined));
      return {
        key: name,
        path: [name],
        values: { name, className, entities: entities?.count, size: formatBytes(size) },
      };
    })
    .toSorted((left, right) => (left.key < right.key ? -1 : 1));
  const columns = {
    name: { title: 'Machine' },
    className: { title: 'Class' },
    entities: { title: 'Entities', type: 'count' },
    size: { title: 'Size' },
  } as const;
  return { table: { columns, rows, isSearchable: true, empty: 'This group has no machines.' } };
}

function listEntities(
  { count, getBytes, listKeys }: NonNullable<StateInspector['entities']>,
  split: Replica['split'],
  { after = '', limit, path, search }: DashboardRequest,
): Page {
  const keys = listKeys(search, after);
  const rows = keys
    .slice(0, limit)
    .map((key) => ({ key, path: [...path, key], values: { key, size: formatBytes(getBytes(key)) } }));
  const columns = { key: { title: 'Key' }, size: { title: 'Size' } };
  return {
    facts: [
      { title: 'Entities', type: 'count', value: count },
      { title: 'Further entities in', value: describeOtherParts(split) },
    ],
    table: { columns, rows, hasMore: keys.length > limit, isSearchable: true, empty: 'No entity exists.' },
  };
}

/** The key of a row is its position, so pages shift while entries are added and removed. */
function showValue(
  reader: ValueReader,
  value: unknown,
  { after = '-1', limit, path, search }: DashboardRequest,
): Page {
  const size = { title: 'Size', value: formatBytes(reader.estimateBytes(value)) };
  if (!isContainer(value))
    return { facts: [size, { title: 'Value', type: 'data', value: value ?? String(value) }] };
  const rows: DashboardRow<AnyMachine>[] = [];
  const first = Number(after) + 1;
  let position = -1;
  for (const [key, part] of reader.listEntries(value)) {
    if (++position < first) continue;
    const name = typeof key === 'object' ? `#${position}` : `${key as string | number}`;
    if (!name.includes(search)) continue;
    const values = reader.summarize(name, part);
    if (rows.push({ key: `${position}`, path: [...path, toSegment(key, position)], values }) > limit) break;
  }
  return {
    facts: [{ title: 'Type', value: reader.describe(value) }, size],
    table: { columns: VALUE_COLUMNS, rows, isSearchable: true, empty: 'Empty.' },
  };
}

/** A search selects keys by their first parts in JSON, or by the start of their text. */
function showTable(
  reader: ValueReader,
  table: InspectedTable,
  { after, limit, path, search }: DashboardRequest,
): Page {
  const prefix = parseKey(search);
  const selection = prefix === undefined && search !== '' ? { startsWith: search } : { prefix: prefix ?? [] };
  const rows: DashboardRow<AnyMachine>[] = [];
  for (let hasMore = true; hasMore && rows.length <= limit;) {
    const next = table.range({
      ...selection,
      after: parseKey(rows.at(-1)?.key ?? after),
      limit: ROWS_PER_RANGE,
    });
    for (const { key, value } of next) {
      const name = formatKey(key);
      rows.push({ key: name, path: [...path, name], values: reader.summarize(name, value) });
    }
    hasMore = next.length === ROWS_PER_RANGE;
  }
  return {
    facts: [
      { title: 'Type', value: reader.describe(table) },
      { title: 'Size', value: formatBytes(table.bytes) },
    ],
    table: { columns: VALUE_COLUMNS, rows, isSearchable: true, empty: 'Empty.' },
  };
}

function formatKey(key: OrderedKey): string {
  if (typeof key === 'object') return `[${key.map(formatKey).join()}]`;
  return typeof key === 'string' ? JSON.stringify(key) : `${key}`.replace('Infinity', '1e999');
}

function parseKey(text = ''): OrderedKey | undefined {
  try {
    return (JSON.parse(text) as OrderedKey | null) ?? undefined;
  } catch {
    return undefined;
  }
}

function toSegment(key: unknown, position: number): string {
  const isShort = typeof key === 'string' && key !== '' && key.length <= MAX_SEGMENT_LENGTH;
  return isShort || typeof key === 'number' ? `${key}` : `#${position}`;
}

function isContainer(value: unknown): value is object {
  const isBinary = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
  return (
    typeof value === 'object' && value !== null && !isBinary && !(value instanceof Date) && !isSecret(value)
  );
}

/** Reads values for one page. Lists the properties of each object only once, because that takes longest. */
class ValueReader {
  readonly #keys = new Map<object, readonly string[]>();
  readonly #tables = new Set<unknown>();

  /** Returns the fields, including tables; `undefined` for an unknown entity. */
  readState({ readFields, readTables }: StateInspector, key: string | undefined): object | undefined {
    const fields = readFields(key);
    if (!fields) return undefined;
    const tables = readTables(key);
    for (const table of tables.values()) this.#tables.add(table);
    return { ...fields, ...Object.fromEntries(tables) };
  }

  isTable(value: unknown): value is InspectedTable {
    return this.#tables.has(value);
  }

  /** Returns the {@link VALUE_COLUMNS}. */
  summarize(name: string, value: unknown) {
    const size = formatBytes(this.estimateBytes(value));
    return { name, type: this.describe(value), size, value: this.isTable(value) ? undefined : value };
  }

  *listEntries(container: object): Iterable<Entry> {
    if (isCollection(container)) yield* container.entries();
    else for (const key of this.#listKeys(container)) yield [key, Reflect.get(container, key)];
  }

  findEntry(container: unknown, segment: string): Entry | undefined {
    if (this.isTable(container)) {
      const key = parseKey(segment);
      return key !== undefined && container.has(key) ? [key, container.get(key)] : undefined;
    }
    if (container instanceof Map && container.has(segment)) return [segment, container.get(segment)];
    if (!isContainer(container)) return undefined;
    let position = 0;
    for (const entry of this.listEntries(container))
      if (toSegment(entry[0], position++) === segment) return entry;
    return undefined;
  }

  /** `string`, `Date`, `Map of 1,200` */
  describe(value: unknown): string {
    if (typeof value !== 'object') return typeof value;
    if (isSecret(value)) return 'Secret';
    if (this.isTable(value)) return `Table of ${value.size.toLocaleString('en')}`;
    const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
    return isContainer(value) ? `${type} of ${this.#count(value).toLocaleString('en')}` : type;
  }

  /** Reads a sample of each container, so that the work does not depend on the size. */
  estimateBytes(value: unknown, sample = { left: MAX_SAMPLED, seen: new Set<object>() }): number {
    sample.left -= 1;
    if (this.isTable(value)) return value.bytes;
    if (typeof value === 'string') return 5 + value.length;
    if (!isContainer(value)) return 9 + ((value as Partial<ArrayBuffer> | null | undefined)?.byteLength ?? 0);
    if (sample.seen.has(value) || sample.left < 0) return 5;
    sample.seen.add(value);
    const sizes: number[] = [];
    for (const [key, part] of this.listEntries(value)) {
      const keyBytes = value instanceof Map ? this.estimateBytes(key, sample) : 0;
      if (sizes.push(keyBytes + this.estimateBytes(part, sample)) === SAMPLE_SIZE || sample.left <= 0) break;
    }
    return 5 + extrapolate(sizes, this.#count(value));
  }

  #count(container: object): number {
    if (!isCollection(container)) return this.#listKeys(container).length;
    return Array.isArray(container) ? container.length : container.size;
  }

  #listKeys(object: object): readonly string[] {
    if (!this.#keys.has(object)) this.#keys.set(object, Object.keys(object));
    return this.#keys.get(object)!;
  }
}

function isCollection(value: object): value is Map<unknown, unknown> | Set<unknown> | unknown[] {
  return value instanceof Map || value instanceof Set || Array.isArray(value);
}

function extrapolate(sample: readonly number[], count: number): number {
  return (count * sample.reduce((sum, each) => sum + each, 0)) / Math.max(1, sample.length);
}

function formatBytes(bytes: number): string {
  const exponent = Math.min(3, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${Number((bytes / 1_000 ** exponent).toPrecision(2))} ${['B', 'kB', 'MB', 'GB'][exponent]}`;
}
