/**
 * Shows a list of entities or rows as a table, with one column for each field. A search has no index, and reads the
 * items one by one. So a request ends after a few milliseconds, and the console continues at its cursor.
 */
import { type Clock, getErrorMessageWithoutCode, isSecret } from '../base/index.js';
import { MAX_LISTED_KEYS } from '../protocol/index.js';
import type { AnyMachine, DashboardRequest, DashboardRow } from './dashboard.js';
import type { PageTable } from './pages.js';
import type { DataSelection, ScanRecord } from './records.js';
import { isBinary, isCollection, isContainer } from './value-reader.js';

/** One request needs only one list of keys. */
const MAX_SCANNED = MAX_LISTED_KEYS / 2;
/** The node does no other work meanwhile. */
const MAX_SCAN_MS = 10;
const MAX_FIELDS = 40;

type Fields = Readonly<Record<string, unknown>>;

export type DataRequest = DashboardRequest & DataSelection;

/** An entity, or a row of a table. */
export interface Item {
  /** The last segment of the item's path. */
  readonly key: string;
  readonly fields: Fields;
  /** The reason why `fields` is empty. */
  readonly problem?: string;
  /** Returns further cells by their titles. A search ignores them. */
  readonly summarize?: () => Fields;
}

/** The items that pass the filter of a request, in its order. */
export interface ItemList extends Pick<ScanRecord, 'indexes' | 'isReversible'> {
  /** Reads one item. It may be missing although the list continues at `next`. */
  readonly readNext: (after: string | undefined) => { item: Item | undefined; next: string | undefined };
}

interface Scan {
  /** The matching items, by the cursors that follow them. */
  readonly found: Map<string, Item>;
  /** The names of the fields of all items that were read. */
  readonly fields: Set<string>;
  count: number;
  next: string | undefined;
  error?: string;
}

export function showList(list: ItemList, request: DataRequest, clock: Clock): PageTable {
  const { count, error, fields, found, next } = scanList(list, request, clock);
  const shownFields = [...fields].slice(0, MAX_FIELDS);
  const columns: Record<string, PageTable['columns'][string]> = { key: { title: 'Key' } };
  // The dot keeps a field apart from the other columns, even if it is named `key`.
  for (const name of shownFields) columns[`.${name}`] = { title: name };
  const rows: DashboardRow<AnyMachine>[] = [];
  for (const [cursor, item] of found) {
    const { key, problem } = item;
    const summary = item.summarize?.() ?? {};
    for (const title of Object.keys(summary)) columns[title] = { title };
    if (problem) columns['problem'] = { title: 'Not read', type: 'error' };
    const cells = shownFields.map((name) => [`.${name}`, readCell(item, name)] as const);
    const values = { key, problem, ...summary, ...Object.fromEntries(cells) };
    rows.push({ key: cursor, path: [...request.path, key], values });
  }
  const { indexes, isReversible } = list;
  const scan = { count, error, fields: shownFields, indexes, isReversible };
  return {
    columns,
    rows,
    next,
    scan,
    isSearchable: true,
    searchedBy: request.field || 'key or field',
    empty: 'Empty.',
  };
}

function scanList(list: ItemList, request: DataRequest, clock: Clock): Scan {
  const scan: Scan = { found: new Map(), fields: new Set(), count: 0, next: request.after };
  const deadlineMs = clock.monotonicMs() + MAX_SCAN_MS;
  const mayContinue = (): boolean =>
    scan.found.size < request.limit && scan.count < MAX_SCANNED && clock.monotonicMs() < deadlineMs;
  try {
    do {
      const { item, next } = list.readNext(scan.next);
      scan.next = next;
      if (!item) break;
      scan.count += 1;
      for (const name of Object.keys(item.fields)) scan.fields.add(name);
      if (mayMatch(item, request)) scan.found.set(next ?? '', item);
    } while (scan.next !== undefined && mayContinue());
    return scan;
  } catch (thrown) {
    // An index may still be building. The operator needs the rest of the page to select another.
    return { ...scan, next: undefined, error: getErrorMessageWithoutCode(thrown) };
  }
}

/** An item that was not read is always listed, because it could be the one that the operator is looking for. */
function mayMatch(item: Item, { field, search }: DataRequest): boolean {
  if (search === '' || item.problem) return true;
  return containsText(field ? readCell(item, field) : [item.key, item.fields], search.toLowerCase());
}

/** Searches all parts of a value, which may have cycles. Skips bytes, because they may encode secrets. */
function containsText(value: unknown, text: string): boolean {
  const parts = new Set([value]);
  for (const part of parts) {
    if (part === undefined || isBinary(part)) continue;
    if (isContainer(part))
      for (const inner of isCollection(part) ? part : Object.values(part)) parts.add(inner);
    else if (String(formatPart(part)).toLowerCase().includes(text)) return true;
  }
  return false;
}

function readCell({ fields }: Item, name: string): unknown {
  return Object.hasOwn(fields, name) ? formatPart(fields[name]) : undefined;
}

/** Returns a date or the mask of a secret as text, which a cell shows without quotes. */
function formatPart(value: unknown): unknown {
  return value instanceof Date || isSecret(value) ? value.toJSON() : value;
}
