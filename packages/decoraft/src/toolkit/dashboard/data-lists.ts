/** The two lists that the data browser shows as tables: the entities of a machine, and the rows of a table. */
import { getErrorMessageWithoutCode } from '../base/index.js';
import { formatRowKey, isPlainObject, type MachineId, mergePages, parseRowKey } from '../protocol/index.js';
import type { InspectedTable, Replica, StateInspector } from '../state-machine/index.js';
import type { DataRequest, Item, ItemList } from './data-table.js';
import { describeTable, formatBytes } from './value-reader.js';

/** Waking a larger entity takes more than about 5 ms. */
const MAX_LISTED_BYTES = 1_000_000;

export interface InspectedMachine {
  readonly replica: Replica;
  readonly id: MachineId;
  readonly inspector: StateInspector;
}

export function listEntities({ id, inspector, replica }: InspectedMachine, request: DataRequest): ItemList {
  const { after = '', filter = '', index } = request;
  const indexer = replica.indexes.machines.get(id)!;
  const indexes = indexer.names;
  const toItem = (key: string | undefined) => (key === undefined ? undefined : readEntity(inspector, key));
  if (index) {
    const readByIndex: ItemList['readNext'] = (cursor) => {
      const range = toRange(request, cursor);
      const pages = [indexer.open(index, `${inspector.name}.${index}`).readPage(range)];
      const { items, next } = mergePages(pages, range, () => undefined);
      return { item: toItem(items[0]?.entity), next };
    };
    return { indexes, isReversible: true, readNext: readByIndex };
  }
  const keys = [...inspector.entities!.listKeys(filter, after)];
  const readByKey: ItemList['readNext'] = () => {
    const key = keys.shift();
    return { item: toItem(key), next: keys.length > 0 ? key : undefined };
  };
  return { indexes, isReversible: false, readNext: readByKey };
}

function readEntity({ entities, readFields, readTables }: StateInspector, key: string): Item {
  const bytes = entities!.getRecordBytes(key);
  if (bytes > MAX_LISTED_BYTES)
    return { key, fields: {}, problem: `${formatBytes(bytes)} is too large for a list; open the entity` };
  try {
    // A visit adds nothing to the cache, so a search does not evict the entities that are in use.
    const awake = entities!.visit(key).wake();
    const summarize = () => {
      const tables = Array.from(
        readTables(key, awake),
        ([name, table]) => [name, describeTable(table)] as const,
      );
      return { ...Object.fromEntries(tables), Size: formatBytes(entities!.getBytes(key)) };
    };
    return { key, fields: readFields(key, awake)!, summarize };
  } catch (thrown) {
    return { key, fields: {}, problem: getErrorMessageWithoutCode(thrown) };
  }
}

/** The path of the request ends with the name of the table. */
export function listRows(
  { id, inspector, replica }: InspectedMachine,
  table: InspectedTable,
  request: DataRequest,
): ItemList {
  const { index, path } = request;
  const name = path.at(-1)!;
  const indexes = inspector.listTableIndexes(name);
  // Reading a row may run the user's migration, which needs a time limit.
  const call = { machine: replica.machines.find(id)!.active, method: `the table ${inspector.name}.${name}` };
  const readNext: ItemList['readNext'] = (cursor) => {
    if (index && !indexes.includes(index))
      throw new Error(`${call.method} offers no index ${index}; select another`);
    const readPage = () => (index ? table.index(index) : table).page(toRange(request, cursor));
    const { items, next } = replica.calls.runLocal(call, readPage);
    const [item] = items.map(({ key, value }) => ({
      key: formatRowKey(key),
      fields: isPlainObject(value) ? value : { value },
    }));
    return { item, next };
  };
  return { indexes, isReversible: true, readNext };
}

/** A filter selects keys by their first parts in JSON, or else by the start of their text. */
function toRange({ filter = '', isReversed = false }: DataRequest, after: string | undefined) {
  const prefix = filter === '' ? [] : parseRowKey(filter);
  const selection = prefix === undefined ? { startsWith: filter } : { prefix };
  return { ...selection, after, reverse: isReversed, limit: 1 };
}
