/** Selects and loads the rows of a dashboard's table. */
import { useEffect, useState } from 'preact/hooks';
import {
  type DataSelection,
  MAX_ROWS,
  type PageRecord,
  type ScanRecord,
  type TableRecord,
} from '../../src/toolkit/dashboard/index.js';
import { formatNumber } from '../components.js';
import { type Loaded, settle } from '../hooks.js';

const REFRESH_MS = 1_000;
/** A search that has read more items is too expensive to repeat every second. */
const MAX_REFRESHED_COUNT = 500;

export interface RowSelection extends DataSelection {
  readonly search: string;
}

type LinkedPage = Loaded<PageRecord> & { readonly link?: string };

/**
 * Loads a page, and refreshes it while it is visible. Keeps the previous page until the next has arrived, so that a
 * tab does not flicker.
 *
 * @param read Reads the selected page; with a cursor, the rows that follow it.
 */
export function usePage(
  link: string,
  read: (cursor?: string) => Promise<PageRecord>,
  inputs: readonly unknown[],
): LinkedPage {
  const [state, setState] = useState<LinkedPage>({});
  useEffect(() => {
    const stop = new AbortController();
    const show = (loaded: Loaded<PageRecord>): void => {
      if (stop.signal.aborted) return;
      setState((previous) => {
        const keepsPage = previous.link === link && loaded.error?.code !== 'NotFound';
        return { link, ...(keepsPage && { value: previous.value }), ...loaded };
      });
    };
    const load = async (showsProgress: boolean): Promise<PageRecord> => {
      let page = await read();
      while (page.table && isScanning(page.table) && !stop.signal.aborted) {
        if (showsProgress) show({ value: page });
        const more = await read(page.table.next);
        page = { ...more, table: more.table && joinTables(page.table, more.table) };
      }
      return page;
    };
    const refresh = async (isFirst: boolean): Promise<void> => {
      if (stop.signal.aborted) return;
      if (isFirst || !document.hidden) {
        const loaded = await settle(load(isFirst));
        show(loaded);
        if (!isRefreshed(loaded.value?.table?.scan)) return;
      }
      setTimeout(() => void refresh(false), REFRESH_MS);
    };
    void refresh(true);
    return () => stop.abort();
  }, [link, ...inputs]);
  return state;
}

/** Whether the node has ended its scan before the page was full. */
export function isScanning({ next, rows, scan }: TableRecord): boolean {
  return scan !== undefined && next !== undefined && rows.length < MAX_ROWS;
}

function isRefreshed(scan: ScanRecord | undefined): boolean {
  return !scan || scan.count <= MAX_REFRESHED_COUNT;
}

function joinTables(first: TableRecord, second: TableRecord): TableRecord {
  if (!first.scan || !second.scan) return second;
  const columns = new Map([...first.columns, ...second.columns].map((column) => [column.key, column]));
  const fields = new Set([...first.scan.fields, ...second.scan.fields]);
  const rows = [...first.rows, ...second.rows];
  return {
    ...second,
    columns: [...columns.values()],
    rows: rows.slice(0, MAX_ROWS),
    next: rows.length > MAX_ROWS ? rows[MAX_ROWS - 1]!.key : second.next,
    scan: { ...second.scan, count: first.scan.count + second.scan.count, fields: [...fields] },
  };
}

/** Completes "Search by …". */
export function describeSearch({ columns, searchedBy }: TableRecord): string {
  return searchedBy ?? columns[0]?.title.toLowerCase() ?? 'name';
}

interface RowControlsProps {
  readonly table: TableRecord;
  readonly selection: RowSelection;
  readonly onChange: (change: Partial<RowSelection>) => void;
}

export function RowControls({ onChange, selection, table }: RowControlsProps) {
  const { field = '', filter = '', index = '', isReversed = false, search } = selection;
  const { scan } = table;
  const searchInput = (
    <input
      type="search"
      aria-label="Search"
      aria-keyshortcuts="/"
      placeholder={`Search by ${describeSearch(table)} (press /)`}
      value={search}
      onInput={(event) => onChange({ search: event.currentTarget.value })}
    />
  );
  if (!scan) return searchInput;
  return (
    <>
      <div class="toolbar rows">
        <select
          aria-label="Order"
          value={index}
          onChange={(event) => onChange({ index: event.currentTarget.value, filter: '', isReversed: false })}
        >
          {['', ...scan.indexes].map((name) => (
            <option value={name}>Order: {name || 'key'}</option>
          ))}
        </select>
        <input
          aria-label="Filter"
          placeholder={`${index || 'Key'} starts with…`}
          value={filter}
          onInput={(event) => onChange({ filter: event.currentTarget.value })}
        />
        <button
          aria-pressed={isReversed}
          disabled={!scan.isReversible}
          onClick={() => onChange({ isReversed: !isReversed })}
        >
          Reverse
        </button>
        {searchInput}
        <select
          aria-label="Searched field"
          value={field}
          onChange={(event) => onChange({ field: event.currentTarget.value })}
        >
          {Array.from(new Set(['', ...scan.fields, field]), (name) => (
            <option value={name}>in {name || 'all fields'}</option>
          ))}
        </select>
      </div>
      {scan.error && <p class="notice warn">{scan.error}</p>}
      {search && !scan.error && <p class="muted">{describeProgress(table, scan)}</p>}
    </>
  );
}

function describeProgress(table: TableRecord, scan: ScanRecord): string {
  const searched = `Searched ${formatNumber(scan.count)}`;
  if (isScanning(table)) return `${searched} so far…`;
  const extent = table.next === undefined ? 'to the end' : 'for this page';
  return `${searched}, ${extent}. ${isRefreshed(scan) ? '' : 'This result does not refresh.'}`;
}
