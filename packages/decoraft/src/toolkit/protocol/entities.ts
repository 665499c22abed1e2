/**
 * Entities are a machine whose operations take a key as their first argument. So the log, sessions,
 * subscriptions, live queries, roles and tools need no second path for them.
 */
import { DecoraftError, getDetail, hasCode } from '../base/index.js';
import { operationId } from './ids.js';
import { isIndex } from './indexes.js';
import type { Operation, OperationTable, ParameterSchema } from './schema.js';

/** The name of the parameter that holds the key. */
const KEY = '$key';
const MAX_KEY_LENGTH = 256;
/** Keys appear in logs and terminals. */
const CONTROL = /\p{Cc}/u;
/** The maximum number of keys in one result of {@link LIST_KEYS}. */
export const MAX_LISTED_KEYS = 1_000;

const createText = (name: string): ParameterSchema => ({ name, schema: { kind: 'string' }, optional: false });

/** Returns the first keys that start with `prefix` and follow `after`, sorted by their code points. */
export const LIST_KEYS: Operation = {
  id: operationId('$keys'),
  name: '$keys',
  kind: 'qry',
  parameters: [createText('prefix'), createText('after')],
  result: { kind: 'array', element: { kind: 'string' } },
};

/** Returns the operations of all entities of a class. */
export function toEntityTable(table: OperationTable): OperationTable {
  return { ...table, operations: [...table.operations.map(toEntityOperation), LIST_KEYS] };
}

/** Adds the key of an entity to the parameters. An index has none. */
export function toEntityOperation(operation: Operation): Operation {
  const { parameters } = operation;
  return { ...operation, parameters: isIndex(operation) ? parameters : [createText(KEY), ...parameters] };
}

/** Whether the first argument of an operation is the key of an entity. */
export function takesEntityKey({ parameters }: Pick<Operation, 'parameters'>): boolean {
  return parameters[0]?.name === KEY;
}

/** @throws DecoraftError `InvalidArgument` unless `key` is a string of 1 to 256 characters, none a control character. */
export function checkEntityKey(machine: string, key: unknown): asserts key is string {
  if (
    typeof key === 'string' &&
    key !== '' &&
    key.length <= MAX_KEY_LENGTH &&
    key.isWellFormed() &&
    !CONTROL.test(key)
  )
    return;
  const given = typeof key === 'string' ? `${JSON.stringify(key.slice(0, 40))} (${key.length})` : typeof key;
  const message = `${machine}: the key of an entity must be a string of 1 to ${MAX_KEY_LENGTH} characters without control characters, got ${given}`;
  throw new DecoraftError('InvalidArgument', message);
}

/** The error of a call that needs an existing entity: see `CommandOptions.creates`. */
export class EntityMissing extends DecoraftError {
  constructor(machine: string, key: string) {
    const message = `${machine}[${JSON.stringify(key)}] does not exist; check the key, or create the entity first`;
    super('NotFound', message, { data: { missingEntity: { machine, key } } });
  }
}

/** Unlike `instanceof`, also accepts the copy of an {@link EntityMissing} that a client or a nested call receives. */
export function isEntityMissing(thrown: unknown): boolean {
  return hasCode(thrown, 'NotFound') && getDetail(thrown, 'missingEntity') !== undefined;
}

/** Compares by code points, which is the order of keys in UTF-8. */
export function compareKeys(left: string, right: string): number {
  let at = 0;
  while (at < left.length && left[at] === right[at]) at += 1;
  return (left.codePointAt(at) ?? -1) - (right.codePointAt(at) ?? -1);
}
