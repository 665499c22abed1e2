/** Reads the tables of a dump that are not the data of a machine: messages, pauses and the like, and runs of workflows. */
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { COLUMN, isMissing, type TableDescription, toLayout } from 'decoraft/internal/features/dump';
import { readImportedCall } from 'decoraft/internal/features/replay';
import {
  checkStoredValue,
  type DumpedMessage,
  isWorkflow,
  MESSAGE_ROW,
  MESSAGES_TABLE,
  operationId,
  parseSchema,
} from 'decoraft/internal/protocol';
import type { DumpFile } from './import-dump.js';
import { type Pass, readRows, type Source, type Target, type Whole } from './import-file.js';

/** The properties that all of Decoraft's own tables use alike: see `GroupTable.rowType`. */
interface GroupRow {
  readonly machine?: string;
  readonly events?: readonly string[];
}

export function isGroupTable({ machine, rowType }: TableDescription): boolean {
  return rowType !== undefined || machine === MESSAGES_TABLE;
}

/** Older dumps also name an obstacle for their messages, and for the collections, which have typed fields. */
export function isLeftOut(table: TableDescription): boolean {
  return table.importObstacle !== undefined && !isGroupTable(table) && (!table.state || hasRuns(table));
}

function hasRuns({ columns, importObstacle }: TableDescription): boolean {
  return importObstacle !== undefined && 'steps' in columns && 'signals' in columns;
}

/** Only reports the rows of a table. */
export function createLeftOutSource(file: DumpFile): Source {
  const { table } = file.dumped;
  const explain = (ended: unknown): string => {
    if (!hasRuns(table)) return 'the dump has no types for that class; store its data with a script';
    if (isMissing(ended))
      return 'an import cannot continue a run in flight; let it end in the old cluster, and dump again';
    return 'an import cannot store a run that has ended; its result would be gone, and its ID could start again';
  };
  return {
    machine: table.machine,
    field: undefined,
    isSilent: true,
    // oxlint-disable-next-line require-yield -- No row can be imported.
    async *read(pass) {
      for await (const { cells } of readRows(pass, file)) {
        // A machine without fields, such as `Channels`, has nothing to lose.
        if (JSON.stringify(cells[COLUMN.value]) !== '{}') pass.leaveOut(table.name, explain(cells['ended']));
      }
    },
  };
}

/** Yields one whole for each group and machine, so that a later import can add the rows of a machine that was missing. */
export function createGroupTableSource(file: DumpFile): Source {
  const { dumped, label } = file;
  const { machine: name, rowType = MESSAGE_ROW } = dumped.table;
  const layout = toLayout(rowType);
  const schema = parseSchema(rowType);
  const workflows = new Set(dumped.manifest.tables.filter(hasRuns).map(({ machine }) => machine));

  async function* read(pass: Pass): AsyncGenerator<Whole> {
    const wholes = new Map<string, { readonly group: string; readonly rows: GroupRow[] }>();
    const withKeptReceivers = new Set<string>();
    for await (const { cells, group, place } of readRows(pass, file)) {
      const row = pass.attempt(place, () => {
        const value = layout.read(cells, [COLUMN.group]);
        checkStoredValue(schema, {}, value, 'the row');
        return value as GroupRow;
      });
      if (!row) continue;
      const target = row.machine === undefined ? undefined : await pass.find(group, row.machine);
      const message = name === MESSAGES_TABLE ? (row as DumpedMessage) : undefined;
      const reason =
        findMissing(row, target) ?? (message && findMessageObstacle(message, target!, workflows));
      if (reason !== undefined) {
        pass.leaveOut(name, reason);
        continue;
      }
      if (message && pass.isKept(target!, message.key ?? '')) withKeptReceivers.add(group);
      const id = `${group} ${row.machine}`;
      if (!wholes.has(id)) wholes.set(id, { group, rows: [] });
      wholes.get(id)!.rows.push(row);
    }
    const path = label.slice(0, -1);
    for (const { group, rows } of wholes.values()) {
      const { machine } = rows[0]!;
      if (!withKeptReceivers.has(group)) yield { name, group, machine, place: path, dumped, whole: rows };
      else {
        const reason = 'a receiver exists with other data, and may have run its messages';
        pass.leaveOut(name, `${reason}; if it has not, run \`decoraft import ${path}\``, rows.length);
      }
    }
  }
  return { machine: name, field: undefined, isSilent: true, read };
}

/** Returns the reason why the cluster has no place for a row. */
function findMissing({ events = [], machine }: GroupRow, target: Target | undefined): string | undefined {
  if (machine === undefined) return undefined;
  if (!target) return `the cluster has no machine ${machine}; deploy it first`;
  const own = [...target.table.operations.values()].filter(({ kind }) => kind === 'sub');
  const missing = events.find(
    (event) => !own.some(({ id, name }) => name === event || id === operationId(event)),
  );
  return missing && `${machine} has no @sub ${missing}; deploy it first`;
}

/** @param workflows The names of the dumped workflows. */
function findMessageObstacle(
  message: DumpedMessage,
  { hasKeys, table }: Target,
  workflows: ReadonlySet<string>,
): string | undefined {
  const { command, key, machine, sender } = message;
  const isToRun = isWorkflow({ operations: [...table.operations.values()] }) && command !== 'start';
  if (isToRun || workflows.has(sender.split('/')[0]!))
    return 'an import cannot store the messages from or to a run of a workflow';
  if (hasKeys && key === undefined) {
    const problem = `a dump does not say which entities a sendEach of ${machine}.${command} has reached`;
    return `${problem}; let it end in the old cluster, or repeat it with \`decoraft machine each\``;
  }
  try {
    readImportedCall(table, key, message);
    return undefined;
  } catch (thrown) {
    return `${machine} refuses such a call: ${getErrorMessageWithoutCode(thrown)}`;
  }
}
