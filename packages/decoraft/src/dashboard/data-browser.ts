/** The dashboard of a whole group: its machines, the keys of its entities, and their fields as a tree. */
import { machineId, toJson } from '#protocol';
import type { Replica, StateInspector } from '#state-machine';
import type { AnyMachine, Dashboard, DashboardPage, DashboardRequest, DashboardRow } from './dashboard.js';
import { shorten } from './pages.js';
import { DATA_BROWSER } from './records.js';

type Page = DashboardPage<AnyMachine>;
type Entry = readonly [key: unknown, value: unknown];

/** How many parts of a container stand for all of them in an estimate. Halves with each level. */
const SAMPLE_SIZE = 32;
const MAX_DEPTH = 8;
/** A longer key is addressed by its position. */
const MAX_SEGMENT_LENGTH = 256;

/** Returns the data browser. A path is a machine, then the key of an entity if it has them, then fields. */
export function createDataBrowser({ machines }: Replica): Dashboard<AnyMachine> {
  const readPage = (request: DashboardRequest): Page | undefined => {
    const [name, ...path] = request.path;
    if (name === undefined) {
      const inspectors = [...machines.registered()].map(({ id }) => machines.inspect(id)!);
      return listMachines(inspectors, request);
    }
    const inspector = machines.inspect(machineId(name));
    if (inspector?.name !== name) return undefined;
    const key = inspector.entities && path.shift();
    if (inspector.entities && key === undefined) return listEntities(inspector.entities, request);
    let found: Entry | undefined = [name, inspector.readFields(key)];
    if (found[1] === undefined) return undefined;
    for (const segment of path) found &&= findEntry(found[1], segment);
    return found && showValue(found[1], request);
  };
  return { title: DATA_BROWSER.title, page: async (_queries, request) => readPage(request) };
}

function listMachines(inspectors: readonly StateInspector[], { after = '', search }: DashboardRequest): Page {
  const rows = inspectors
    .filter(({ name }) => name > after && name.includes(search))
    .map(({ className, entities, name, readFields }) => {
      const sizes = entities?.listKeys('', '').slice(0, SAMPLE_SIZE).map(entities.getBytes) ?? [];
      const size = entities ? extrapolate(sizes, entities.count) : estimateBytes(readFields(undefined));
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
  { after = '', limit, path, search }: DashboardRequest,
): Page {
  const keys = listKeys(search, after);
  const rows = keys
    .slice(0, limit)
    .map((key) => ({ key, path: [...path, key], values: { key, size: formatBytes(getBytes(key)) } }));
  const columns = { key: { title: 'Key' }, size: { title: 'Size' } };
  return {
    facts: [{ title: 'Entities', type: 'count', value: count }],
    table: { columns, rows, hasMore: keys.length > limit, isSearchable: true, empty: 'No entity exists.' },
  };
}

/** The key of a row is its position, so pages shift while entries are added and removed. */
function showValue(value: unknown, { after = '-1', limit, path, search }: DashboardRequest): Page {
  const size = { title: 'Size', value: formatBytes(estimateBytes(value)) };
  if (!isContainer(value))
    return { facts: [size, { title: 'Value', type: 'data', value: value ?? String(value) }] };
  const rows: DashboardRow<AnyMachine>[] = [];
  const first = Number(after) + 1;
  let position = -1;
  for (const [key, part] of listEntries(value)) {
    if (++position < first || !String(key).includes(search)) continue;
    const name = typeof key === 'string' ? key : shorten(toJson(key), MAX_SEGMENT_LENGTH);
    const values = { name, type: describe(part), size: formatBytes(estimateBytes(part)), value: part };
    if (rows.push({ key: `${position}`, path: [...path, toSegment(key, position)], values }) > limit) break;
  }
  const columns = {
    name: { title: 'Name' },
    type: { title: 'Type' },
    size: { title: 'Size' },
    value: { title: 'Value', type: 'data' },
  } as const;
  return {
    facts: [{ title: 'Type', value: describe(value) }, size],
    table: { columns, rows, isSearchable: true, empty: 'Empty.' },
  };
}

function toSegment(key: unknown, position: number): string {
  const isShort = typeof key === 'string' && key !== '' && key.length <= MAX_SEGMENT_LENGTH;
  return isShort || typeof key === 'number' ? `${key}` : `#${position}`;
}

function findEntry(container: unknown, segment: string): Entry | undefined {
  if (container instanceof Map && container.has(segment)) return [segment, container.get(segment)];
  if (!isContainer(container)) return undefined;
  let position = 0;
  for (const entry of listEntries(container)) if (toSegment(entry[0], position++) === segment) return entry;
  return undefined;
}

function isContainer(value: unknown): value is object {
  const isBinary = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
  return typeof value === 'object' && value !== null && !isBinary && !(value instanceof Date);
}

function listEntries(container: object): Iterable<Entry> {
  const hasEntries = container instanceof Map || container instanceof Set || Array.isArray(container);
  return hasEntries ? container.entries() : Object.entries(container);
}

function countEntries(container: object): number {
  if (container instanceof Map || container instanceof Set) return container.size;
  return Array.isArray(container) ? container.length : Object.keys(container).length;
}

/** `string`, `Date`, `Map of 1,200` */
function describe(value: unknown): string {
  if (typeof value !== 'object') return typeof value;
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  return isContainer(value) ? `${type} of ${countEntries(value).toLocaleString('en')}` : type;
}

/** Reads a sample of each container, so that the work does not depend on the size. */
function estimateBytes(value: unknown, depth = 0): number {
  if (typeof value === 'string') return 5 + value.length;
  if (!isContainer(value)) return 9 + ((value as Partial<ArrayBuffer> | null | undefined)?.byteLength ?? 0);
  if (depth === MAX_DEPTH) return 0;
  const sizes: number[] = [];
  for (const [key, part] of listEntries(value)) {
    const keyBytes = value instanceof Map ? estimateBytes(key, depth + 1) : 0;
    if (sizes.push(keyBytes + estimateBytes(part, depth + 1)) > SAMPLE_SIZE >> depth) break;
  }
  return 5 + extrapolate(sizes, countEntries(value));
}

function extrapolate(sample: readonly number[], count: number): number {
  return (count * sample.reduce((sum, each) => sum + each, 0)) / Math.max(1, sample.length);
}

function formatBytes(bytes: number): string {
  const exponent = Math.min(3, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return `${Number((bytes / 1_000 ** exponent).toPrecision(2))} ${['B', 'kB', 'MB', 'GB'][exponent]}`;
}
