/** The dashboard of a whole group: its machines, the keys of its entities, and their fields as a tree. */
import { machineId } from '../protocol/index.js';
import type { Replica, StateInspector } from '../state-machine/index.js';
import type { SplitState } from '../state-machine/features/split/index.js';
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

/** Returns the data browser. A path is a machine, then the key of an entity if it has them, then fields. */
export function createDataBrowser({ machines, split }: Replica): Dashboard<AnyMachine> {
  const readPage = (request: DashboardRequest): Page | undefined => {
    const reader = new ValueReader();
    const [name, ...path] = request.path;
    if (name === undefined) {
      const inspectors = [...machines.registered()].map(({ id }) => machines.inspect(id)!);
      return listMachines(reader, inspectors, request);
    }
    const inspector = machines.inspect(machineId(name));
    if (inspector?.name !== name) return undefined;
    const key = inspector.entities && path.shift();
    if (inspector.entities && key === undefined)
      return listEntities(inspector.entities, split.state, request);
    const other = key && (split.isImporting ? split.state.parent : split.findRoute(key));
    if (other) return { facts: [{ title: 'Not in this group', value: `Continue in the group ${other}` }] };
    let found: Entry | undefined = [name, inspector.readFields(key)];
    if (found[1] === undefined) return undefined;
    for (const segment of path) found &&= reader.findEntry(found[1], segment);
    return found && showValue(reader, found[1], request);
  };
  return { title: DATA_BROWSER.title, page: async (_queries, request) => readPage(request) };
}

function listMachines(
  reader: ValueReader,
  inspectors: readonly StateInspector[],
  { after = '', search }: DashboardRequest,
): Page {
  const rows = inspectors
    .filter(({ name }) => name > after && name.includes(search))
    .map(({ className, entities, name, readFields }) => {
      const sizes = entities?.listKeys('', '').slice(0, SAMPLE_SIZE).map(entities.getBytes) ?? [];
      const size = entities
        ? extrapolate(sizes, entities.count)
        : reader.estimateBytes(readFields(undefined));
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
  { children, parent }: SplitState,
  { after = '', limit, path, search }: DashboardRequest,
): Page {
  const keys = listKeys(search, after);
  const rows = keys
    .slice(0, limit)
    .map((key) => ({ key, path: [...path, key], values: { key, size: formatBytes(getBytes(key)) } }));
  const columns = { key: { title: 'Key' }, size: { title: 'Size' } };
  const others = [parent, ...children.map(({ group }) => group)].filter(Boolean).join(', ');
  return {
    facts: [
      { title: 'Entities', type: 'count', value: count },
      ...(others ? [{ title: 'Further entities in', value: others }] : []),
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
    const values = {
      name,
      type: reader.describe(part),
      size: formatBytes(reader.estimateBytes(part)),
      value: part,
    };
    if (rows.push({ key: `${position}`, path: [...path, toSegment(key, position)], values }) > limit) break;
  }
  const columns = {
    name: { title: 'Name' },
    type: { title: 'Type' },
    size: { title: 'Size' },
    value: { title: 'Value', type: 'data' },
  } as const;
  return {
    facts: [{ title: 'Type', value: reader.describe(value) }, size],
    table: { columns, rows, isSearchable: true, empty: 'Empty.' },
  };
}

function toSegment(key: unknown, position: number): string {
  const isShort = typeof key === 'string' && key !== '' && key.length <= MAX_SEGMENT_LENGTH;
  return isShort || typeof key === 'number' ? `${key}` : `#${position}`;
}

function isContainer(value: unknown): value is object {
  const isBinary = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
  return typeof value === 'object' && value !== null && !isBinary && !(value instanceof Date);
}

/** Reads values for one page. Lists the properties of each object only once, because that takes longest. */
class ValueReader {
  readonly #keys = new Map<object, readonly string[]>();

  *listEntries(container: object): Iterable<Entry> {
    if (isCollection(container)) yield* container.entries();
    else for (const key of this.#listKeys(container)) yield [key, Reflect.get(container, key)];
  }

  findEntry(container: unknown, segment: string): Entry | undefined {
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
    const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
    return isContainer(value) ? `${type} of ${this.#count(value).toLocaleString('en')}` : type;
  }

  /** Reads a sample of each container, so that the work does not depend on the size. */
  estimateBytes(value: unknown, sample = { left: MAX_SAMPLED, seen: new Set<object>() }): number {
    sample.left -= 1;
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
