/** Converts the page that a dashboard returns to a record of bounded size. */
import { DecoraftError, findSecrets, isSecret } from '../base/index.js';
import { type SessionId, takesEntityKey, toJson } from '../protocol/index.js';
import { encodeValue } from '../rpc/index.js';
import type { RegisteredMachine, Replica } from '../state-machine/index.js';
import type { AnyMachine, DashboardAction, DashboardPage } from './dashboard.js';
import type { PromptSignature } from './presentation.js';
import {
  type ActionRecord,
  type Cell,
  type DashboardField,
  MAX_ROWS,
  type PageRecord,
  type RowRecord,
  type TableRecord,
} from './records.js';

/** Keys, paths and the arguments of actions cannot be shortened. */
const MAX_TABLE_BYTES = 524_288;
const MAX_CELL_LENGTH = 200;
const MAX_FACT_LENGTH = 10_000;

type Page = DashboardPage<AnyMachine>;
export type PageTable = NonNullable<Page['table']> & Pick<TableRecord, 'scan'>;

/** The machine whose queries and commands a dashboard calls. */
export type DashboardOwner = Pick<RegisteredMachine, 'id' | 'name' | 'operations' | 'types' | 'version'>;

interface Source {
  readonly machine: DashboardOwner;
  readonly replica: Replica;
}

/** @throws DecoraftError `InvalidArgument` if an action names no command of the machine. */
export function toPageRecord(page: Page, source: Source): Omit<PageRecord, 'isStale' | 'nowMs'> {
  const { actions = [], chart, facts = [], table, tabs = [], timeline = [] } = page;
  return {
    actions: actions.map((action) => toActionRecord(action, source)),
    facts: facts
      .filter(({ value }) => value !== undefined)
      .map((fact) => ({ ...fact, value: toCell(source, fact, fact.value, MAX_FACT_LENGTH, 2) })),
    chart,
    timeline: timeline.slice(0, MAX_ROWS),
    tabs,
    table: table && toTableRecord(table, source),
  };
}

function toTableRecord(table: PageTable, source: Source): TableRecord {
  const { empty = 'Nothing to show.', hasMore = false, isSearchable = false, scan, searchedBy } = table;
  const columns = Object.entries(table.columns).map(([key, field]) => ({ ...field, key }));
  const rows: RowRecord[] = [];
  let bytes = 0;
  for (const { actions = [], key, link, path, values } of table.rows.slice(0, MAX_ROWS)) {
    const cells = columns.map((column) => [
      column.key,
      toCell(source, column, values[column.key], MAX_CELL_LENGTH),
    ]);
    const row: RowRecord = {
      key,
      path,
      ...(link && { link }),
      values: Object.fromEntries(cells) as RowRecord['values'],
      actions: actions.map((action) => toActionRecord(action, source)),
    };
    bytes += encodeValue(row).length;
    if (rows.length > 0 && bytes > MAX_TABLE_BYTES) break;
    rows.push(row);
  }
  const next = hasMore || rows.length < table.rows.length ? rows.at(-1)?.key : table.next;
  return {
    columns,
    rows,
    next,
    isSearchable,
    empty,
    ...(scan && { scan }),
    ...(searchedBy && { searchedBy }),
  };
}

function toActionRecord(action: DashboardAction<AnyMachine>, { machine }: Source): ActionRecord {
  const { command, name, prompts = [], repeats = false, title, warning } = action;
  const [method, ...args] = command;
  const operation = [...machine.operations.values()].find(
    (each) => each.name === method && each.kind === 'cmd',
  );
  if (!operation) {
    const message = `the action ${name} calls ${machine.name}.${method}, which is not a @cmd; correct the dashboard`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (findSecrets(args).length > 0) {
    const message = `the action ${name} has a Secret among its arguments, which the browser would receive; pass an ID, or use a prompt`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const key = takesEntityKey(operation) ? (args[0] as string) : undefined;
  const call = { machine: machine.name, operation: operation.id, name: method, args: encodeValue(args), key };
  const record = { name, title, warning: warning && shorten(warning, MAX_FACT_LENGTH), repeats, call };
  if (prompts.length === 0) return record;
  const parameters = prompts.map((label, at) => {
    const parameter = operation.parameters[args.length + at] ?? operation.rest;
    if (parameter) return parameter;
    const message = `${machine.name}.${method} has no parameter for the prompt '${label}'; correct the dashboard`;
    throw new DecoraftError('InvalidArgument', message);
  });
  const signature: PromptSignature = { parameters, types: machine.types };
  return { ...record, prompts: { labels: prompts, signature: encodeValue(signature) } };
}

function toCell(
  { replica }: Source,
  { type }: DashboardField,
  value: unknown,
  maxLength: number,
  indent?: number,
): Cell {
  if (value === undefined) return undefined;
  if (type === 'count' || type === 'time' || type === 'date' || type === 'duration') return Number(value);
  if (type === 'session') {
    const principal = replica.sessions.get(value as SessionId)?.principal?.id;
    const session = `session ${Number(value)}`;
    return principal === undefined ? session : `${shorten(principal, MAX_CELL_LENGTH)} (${session})`;
  }
  if (type !== 'data' && typeof value === 'string') return shorten(value, maxLength);
  return shorten(toJson(prune(value, { left: maxLength }), indent), maxLength);
}

/**
 * Omits parts of a value that would start after `budget.left` characters of its JSON, so that a large value
 * is not formatted in full.
 */
function prune(value: unknown, budget: { left: number }): unknown {
  budget.left--;
  if (typeof value === 'string' || value instanceof Uint8Array) {
    const start = value.slice(0, Math.max(0, budget.left));
    budget.left -= start.length;
    return start;
  }
  if (typeof value !== 'object' || value === null || value instanceof Date || isSecret(value)) return value;
  const isList = Symbol.iterator in value;
  const kept: unknown[] = [];
  for (const element of isList ? (value as Iterable<unknown>) : Object.keys(value)) {
    if (budget.left <= 0) break;
    if (isList) kept.push(prune(element, budget));
    else kept.push([element, Reflect.get(value, element as string)].map((part) => prune(part, budget)));
  }
  return isList ? kept : Object.fromEntries(kept as [string, unknown][]);
}

/** Returns a well-formed text of at most `maxLength` characters, and `…` if it was longer. */
export function shorten(text: string, maxLength: number): string {
  return (text.length > maxLength ? `${text.slice(0, maxLength)}…` : text).toWellFormed();
}
