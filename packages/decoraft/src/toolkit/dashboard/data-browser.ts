/** The dashboard of a whole group: its machines, entities and rows as tables, and their fields as a tree. */
import type { Clock } from '../base/index.js';
import { machineId } from '../protocol/index.js';
import type { InspectedTable, Replica, StateInspector } from '../state-machine/index.js';
import type { AnyMachine, Dashboard, DashboardPage, DashboardRequest, DashboardRow } from './dashboard.js';
import { type InspectedMachine, listEntities, listRows } from './data-lists.js';
import { type DataRequest, showList } from './data-table.js';
import { DATA_BROWSER } from './records.js';
import {
  describeTable,
  type Entry,
  extrapolate,
  formatBytes,
  isContainer,
  SAMPLE_SIZE,
  toSegment,
  ValueReader,
} from './value-reader.js';

type Page = DashboardPage<AnyMachine>;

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
export function createDataBrowser(replica: Replica, clock: Clock): Dashboard<AnyMachine> {
  const { features, machines } = replica;
  const readPage = (request: DataRequest): Page | undefined => {
    const reader = new ValueReader();
    const [name, ...path] = request.path;
    if (name === undefined) {
      const inspectors = [...machines.registered()].map(({ id }) => machines.inspect(id)!);
      return listMachines(reader, inspectors, request);
    }
    const machine = machines.translateId(machineId(name));
    const inspector = machines.inspect(machine);
    if (inspector?.name !== name) return undefined;
    const inspected = { replica, id: machine, inspector };
    const key = inspector.entities && path.shift();
    if (inspector.entities && key === undefined) return showEntities(inspected, request, clock);
    const redirect = key && redirectToPart(features.ownership.findHolder({ machine, key }));
    if (redirect) return redirect;
    let found: Entry | undefined = [name, reader.readState(inspector, key)];
    if (found[1] === undefined) return undefined;
    for (const segment of path) found &&= reader.findEntry(found[1], segment);
    if (reader.isTable(found?.[1])) return showTable(inspected, found[1], request, clock);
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
export function describeOtherParts({ features }: Replica): string | undefined {
  const { children, parent } = features.ownership;
  return [parent, ...children.map(({ group }) => group)].filter(Boolean).join(', ') || undefined;
}

function listMachines(
  reader: ValueReader,
  inspectors: readonly StateInspector[],
  { after = '', search }: DashboardRequest,
): Page {
  const rows = inspectors
    .filter(({ name }) => name > after && name.toLowerCase().includes(search.toLowerCase()))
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

function showEntities(machine: InspectedMachine, request: DataRequest, clock: Clock): Page {
  const { inspector, replica } = machine;
  return {
    facts: [
      { title: 'Entities', type: 'count', value: inspector.entities!.count },
      { title: 'Further entities in', value: describeOtherParts(replica) },
    ],
    table: showList(listEntities(machine, request), request, clock),
  };
}

/** The key of a row is its position, so pages shift while entries are added and removed. */
function showValue(
  reader: ValueReader,
  value: unknown,
  { after = '-1', limit, path, search }: DashboardRequest,
): Page {
  const size = { title: 'Size', value: formatBytes(reader.estimateBytes(value)) };
  if (value === null || value === undefined) return { facts: [size, { title: 'Value', value: `${value}` }] };
  if (!isContainer(value)) return { facts: [size, { title: 'Value', type: 'data', value }] };
  const rows: DashboardRow<AnyMachine>[] = [];
  const first = Number(after) + 1;
  let position = -1;
  for (const [key, part] of reader.listEntries(value)) {
    if (++position < first) continue;
    const name = typeof key === 'object' ? `#${position}` : `${key as string | number}`;
    if (!name.toLowerCase().includes(search.toLowerCase())) continue;
    const values = reader.summarize(name, part);
    if (rows.push({ key: `${position}`, path: [...path, toSegment(key, position)], values }) > limit) break;
  }
  return {
    facts: [{ title: 'Type', value: reader.describe(value) }, size],
    table: { columns: VALUE_COLUMNS, rows, isSearchable: true, empty: 'Empty.' },
  };
}

function showTable(
  machine: InspectedMachine,
  table: InspectedTable,
  request: DataRequest,
  clock: Clock,
): Page {
  return {
    facts: [
      { title: 'Type', value: describeTable(table) },
      { title: 'Size', value: formatBytes(table.bytes) },
    ],
    table: showList(listRows(machine, table, request), request, clock),
  };
}
