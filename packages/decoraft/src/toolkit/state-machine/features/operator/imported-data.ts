/** Encodes and checks the data of an import. The command line checks all of it first, and each replica again. */
import {
  areEqualBytes,
  ByteReader,
  bytesToKey,
  ByteWriter,
  DecoraftError,
  keyToBytes,
  type LoggedPrincipal,
  rethrowFault,
} from '../../../base/index.js';
import {
  checkArguments,
  checkStoredValue,
  findRowsSchema,
  findTableSchema,
  type ImportedCall,
  type ImportedData,
  type ImportedFields,
  type ImportedPart,
  type ImportedTimer,
  type OperationId,
  type Operation,
  operationId,
  parseSchema,
  parseStateTypes,
  readPrincipal,
  type StateSchemas,
  type TimerId,
  writePrincipal,
} from '../../../protocol/index.js';
import { hashUtf8 } from '../../../rows/index.js';
import type { ValueCodec } from '../../api/machine.js';
import type { ActivatedOperations } from '../../machines/machine-versions.js';
import { getUnusedTimerId, MAX_TIMER_ID, type Timer } from '../../timers/timers.js';
import { decodeState } from '../../fields/decoder.js';
import { encodeState } from '../../fields/encoder.js';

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

/** Throws like {@link checkImportedData}. */
export function toTimer(
  codec: ValueCodec,
  table: ActivatedOperations,
  key: string | undefined,
  timer: ImportedTimer,
): Omit<Timer, 'machine'> {
  const { dueMs, id } = timer;
  const { args, operation } = readTimerCall(table, key, timer);
  const principal = copyLoggedPrincipal(timer.principal);
  return { id, dueMs, operation, args: new Uint8Array(codec.encode(args)), ...(principal && { principal }) };
}

/**
 * Returns the ID for the first timer that an instance schedules after its import. Imported values may contain the IDs
 * of timers of any cluster, and nothing tells them from other numbers.
 */
export function getNextTimerId(imported: readonly Pick<Timer, 'id'>[], timeMs: number): TimerId {
  return imported.reduce<number>(
    (highest, { id }) => Math.max(highest, id + 1),
    getUnusedTimerId(timeMs),
  ) as TimerId;
}

/** Returns the principal as another replica would read it from a snapshot. */
export function copyLoggedPrincipal(principal: LoggedPrincipal | undefined): LoggedPrincipal | undefined {
  return principal && readPrincipal(new ByteReader(writePrincipal(new ByteWriter(), principal).finish()));
}

/** Ignores which objects are frozen or shared, unless a value is too deep or too large to be sent. */
export function areEqualValues(codec: ValueCodec, stored: unknown, given: unknown): boolean {
  try {
    return areEqualBytes(codec.encode(stored), codec.encode(given));
  } catch (thrown) {
    rethrowFault(thrown);
    return areEqualBytes(encodeState(stored, 'the stored value'), encodeState(given, 'the imported value'));
  }
}

interface CheckedCall {
  readonly operation: OperationId;
  /** With the key of an entity. */
  readonly args: readonly unknown[];
}

function readTimerCall(
  table: ActivatedOperations,
  key: string | undefined,
  timer: ImportedTimer,
): CheckedCall {
  checkStoredValue(TIMER, {}, timer, 'the timer');
  const { dueMs, id } = timer;
  if (!Number.isInteger(id) || id < 1 || id > MAX_TIMER_ID || !Number.isFinite(dueMs) || dueMs < 0)
    throw new DecoraftError(
      'InvalidArgument',
      `a timer needs a positive whole ID and a time since 1970, got ${id} and ${dueMs} ms`,
    );
  return readImportedCall(table, key, timer);
}

/** Finds a command or an event by its name in a dump. A renamed one keeps the ID of its first name. */
export function findDumpedOperation(
  { operations }: ActivatedOperations,
  name: string,
): Operation | undefined {
  return [...operations.values()].find((each) => each.name === name) ?? operations.get(operationId(name));
}

/** Throws like {@link checkImportedData}. */
export function readImportedCall(
  table: ActivatedOperations,
  key: string | undefined,
  { args: own, command }: ImportedCall,
): CheckedCall {
  const operation = findDumpedOperation(table, command);
  if (operation?.kind !== 'cmd') refuseName('command', command);
  const args = key === undefined ? own : [key, ...own];
  checkArguments(operation, table.types, args, `${table.name}.${command}`);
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
