/**
 * The changes that only an operator may make. They travel as commands of a machine that has no state, so they
 * run once, follow a key after a split, and are logged with their caller, like any other command.
 */
import type { OrderedKey } from '../base/index.js';
import { machineId, operationId } from './ids.js';
import { fromText } from './json-values.js';
import type { RangeSelection } from './messages.js';
import type { Operation, Schema } from './schema.js';

export const OPERATOR_NAME = 'decoraft.operator';
export const OPERATOR_MACHINE = /* @__PURE__ */ machineId(OPERATOR_NAME);

/** A key in the metadata of a call. The node then replaces each secret in its replies by the mask. */
export const MASK_SECRETS = 'decoraft-mask-secrets';
/** The console and the command line send this with all calls. */
export const OPERATOR_METADATA = { [MASK_SECRETS]: '1' } as const;

export function declare(name: string, parameters: Readonly<Record<string, Schema>>): Operation {
  return {
    id: operationId(name),
    name,
    kind: 'cmd',
    parameters: Object.entries(parameters).map(([own, schema]) => ({ name: own, schema, optional: false })),
    result: { kind: 'unknown' },
  };
}

/** Replaces one value. Part of the log's format. See {@link EditableValue}; `seen` and `value` are JSON. */
export const EDIT_VALUE = /* @__PURE__ */ declare('edit', {
  path: { kind: 'array', element: { kind: 'string' } },
  seen: { kind: 'string' },
  value: { kind: 'string' },
});

/** Runs an internal command. Part of the log's format. */
export const CALL_INTERNAL = /* @__PURE__ */ declare('call', {
  machine: { kind: 'string' },
  operation: { kind: 'number' },
  args: { kind: 'array', element: { kind: 'unknown' } },
});

/** Sends a command to each entity in a range. Returns the ID of its chain of messages. Part of the log's format. */
export const SEND_EACH = /* @__PURE__ */ declare('each', {
  machine: { kind: 'string' },
  operation: { kind: 'number' },
  args: { kind: 'array', element: { kind: 'unknown' } },
  range: { kind: 'unknown' },
});

/** A field, or a value within a field, as an operator has seen it. */
export interface EditableValue {
  /** The machine, the key if it has entities, the field, and then properties, indexes and keys of Maps or rows. */
  readonly path: readonly string[];
  readonly key: string | undefined;
  /** As TypeScript. */
  readonly type: string;
  readonly json: string;
}

/**
 * Returns the segment of a path that names a row of a table: its key as JSON, with literals for bigints and dates, as in
 * `["ann",7n,2030-01-31T12:00:00.000Z]`.
 */
export function formatRowKey(key: OrderedKey): string {
  if (key instanceof Date) return key.toISOString();
  if (typeof key === 'object' && key !== null) return `[${key.map(formatRowKey).join()}]`;
  if (typeof key === 'bigint') return `${key}n`;
  return typeof key === 'string' ? JSON.stringify(key) : `${key}`.replace('Infinity', '1e999');
}

/** A string, or any other part of a key. */
const KEY_PART = /"(?:[^"\\]|\\.)*"?|[^\s",[\]]+/g;

function parseKeyPart(text: string): unknown {
  if (/^-?\d+n$/.test(text)) return BigInt(text.slice(0, -1));
  const date = text.includes('T') && fromText(text, 'date');
  return date instanceof Date ? date : JSON.parse(text);
}

/** Reverses {@link formatRowKey}, or returns `undefined`. The table checks that the result is a valid key. */
export function parseRowKey(text: string): OrderedKey | undefined {
  try {
    const parts = Array.from(text.matchAll(KEY_PART), ([part]) => parseKeyPart(part));
    const shape = text.replaceAll(KEY_PART, '0');
    return JSON.parse(shape, (_at, value: unknown) => (value === 0 ? parts.shift() : value)) as OrderedKey;
  } catch {
    return undefined;
  }
}

/** A `MachineCall` of the client. */
interface ClientCall {
  readonly machine: string;
  readonly operation: number;
  readonly name: string;
  readonly args: readonly unknown[];
  readonly key?: string | undefined;
  readonly keyMachine?: string | undefined;
}

/** Returns the command that sets a value to `json`, unless that value has changed since it was seen. */
export function toEditCall(seen: Omit<EditableValue, 'type'>, json: string): ClientCall {
  return toCall(EDIT_VALUE, [seen.path, seen.json, json], seen.path[0], seen.key);
}

/** Returns the command that runs an internal one. */
export function toInternalCall({ args, key, machine, operation }: ClientCall): ClientCall {
  return toCall(CALL_INTERNAL, [machine, operation, args], machine, key);
}

/** Returns the command that sends another one to many entities. Its `args` have no key. */
export function toEachCall(
  { args, machine, operation }: Pick<ClientCall, 'args' | 'machine' | 'operation'>,
  range: RangeSelection,
): ClientCall {
  return toCall(SEND_EACH, [machine, operation, args, range]);
}

function toCall(
  { id, name }: Operation,
  args: readonly unknown[],
  keyMachine?: string,
  key?: string,
): ClientCall {
  return { machine: OPERATOR_NAME, operation: id, name, args, key, keyMachine };
}

/** Whether an operator may call an internal operation. Decoraft's own commands trust their arguments. */
export function isOperatorCommand(machine: string, { internal, kind, name }: Operation): boolean {
  return internal === true && kind === 'cmd' && !name.startsWith('$') && !machine.startsWith('decoraft.');
}
