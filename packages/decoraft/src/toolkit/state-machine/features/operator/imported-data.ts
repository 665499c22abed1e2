/** Encodes and checks the data of an import. The command line checks all of it first, and each replica again. */
import { bytesToKey, DecoraftError, keyToBytes } from '../../../base/index.js';
import {
  checkArguments,
  checkStoredValue,
  findRowsSchema,
  findTableSchema,
  type ImportedData,
  type ImportedFields,
  type ImportedPart,
  type ImportedTimer,
  type OperationId,
  operationId,
  parseSchema,
  parseStateTypes,
  type StateSchemas,
} from '../../../protocol/index.js';
import { hashUtf8 } from '../../../rows/index.js';
import type { ActivatedOperations } from '../../replica/machines/machine-versions.js';
import { decodeState } from '../../fields/decoder.js';
import { encodeState } from '../../fields/encoder.js';

/** Leaves room for the later timers of the instance. */
export const MAX_TIMER_ID = 2 ** 52;

const TIMER = /* @__PURE__ */ parseSchema(
  '{ dueMs: number; command: string; args: unknown[]; principal?: { id: string; roles: string[] } }',
);

/** Returns the text of the argument `data`. */
export const encodeImportedData = (data: ImportedData): string => bytesToKey(encodeState(data, 'the row'));

export const decodeImportedData = (text: string): ImportedData =>
  decodeState(keyToBytes(text)) as ImportedData;

/** Returns the link to the next part. */
export const hashImportedPart = (part: ImportedPart): string => hashUtf8(encodeImportedData(part));

/**
 * @param key `undefined` for a single machine.
 * @throws DecoraftError `InvalidArgument` with the field and the expected type.
 */
export function checkImportedData(
  table: ActivatedOperations,
  key: string | undefined,
  data: ImportedData,
): void {
  const schemas = parseStateTypes(table.state!);
  if (data.kind === 'rows') return checkRows(schemas, data);
  checkFields(schemas, data.fields);
  if (data.kind === 'fields') return;
  for (const rows of data.tables) checkRows(schemas, rows);
  for (const timer of data.timers) readTimerCall(table, key, timer);
  if (data.next !== undefined && (typeof data.next !== 'string' || !/^\w{1,32}$/.test(data.next)))
    throw new DecoraftError(
      'InvalidArgument',
      'the link to the next part must have 1 to 32 letters or digits',
    );
}

/** Returns the command of a timer, and all its arguments. Throws like {@link checkImportedData}. */
export function readTimerCall(
  { name, operations, types }: ActivatedOperations,
  key: string | undefined,
  timer: ImportedTimer,
): { readonly operation: OperationId; readonly args: readonly unknown[] } {
  checkStoredValue(TIMER, {}, timer, 'the timer');
  const { command, dueMs, id } = timer;
  if (!Number.isInteger(id) || id < 1 || id > MAX_TIMER_ID || !Number.isFinite(dueMs) || dueMs < 0)
    throw new DecoraftError(
      'InvalidArgument',
      `a timer needs a positive whole ID and a time since 1970, got ${id} and ${dueMs} ms`,
    );
  // A renamed command keeps the ID of its first name.
  const operation =
    [...operations.values()].find((each) => each.name === command) ?? operations.get(operationId(command));
  if (operation?.kind !== 'cmd') refuseName('command', command);
  const args = key === undefined ? timer.args : [key, ...timer.args];
  checkArguments(operation, types, args, `${name}.${command}`);
  return { operation: operation.id as OperationId, args };
}

function checkFields({ fields, types }: StateSchemas, values: ImportedFields['fields']): void {
  for (const [field, value] of Object.entries(values)) {
    const schema = fields.get(field);
    if (!schema || findTableSchema(schema)) refuseName('field', field);
    checkStoredValue(schema, types, value, field);
  }
}

function checkRows(schemas: StateSchemas, { field, rows }: ImportedPart['tables'][number]): void {
  const schema = findRowsSchema(schemas, field) ?? refuseName('table', field);
  for (const [key, value] of rows) {
    checkStoredValue(schema.key, schemas.types, key, 'the key of the row');
    checkStoredValue(schema.value, schemas.types, value, 'the row');
  }
}

function refuseName(what: string, name: string): never {
  throw new DecoraftError('InvalidArgument', `the class has no ${what} ${name}; rename or remove it`);
}
