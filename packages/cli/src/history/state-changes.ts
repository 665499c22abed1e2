import {
  escapeControls,
  findSecrets,
  getErrorMessage,
  isSecret,
  maskEncodedSecrets,
  type OrderedKey,
} from 'decoraft/internal/base';
import { canonicalKey, type MachineId } from 'decoraft/internal/protocol';
import { copyGraph, type Replay } from 'decoraft/internal/features/replay';
import { inspect, isDeepStrictEqual } from 'node:util';

const MAX_VALUE_LENGTH = 200;
/** The value of a property or key that does not exist. */
const ABSENT = Symbol('absent');

/** Formats any value on one line. */
export function formatInline(value: unknown): string {
  const limits = { depth: Infinity, maxArrayLength: Infinity, maxStringLength: Infinity };
  const masked = copyGraph(value, maskEncodedSecrets);
  return escapeControls(inspect(masked, { ...limits, breakLength: Infinity, compact: true }));
}

export function shorten(text: string): string {
  return text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}…` : text;
}

/**
 * Copies each machine and entity before a command first runs on it, and each row before its first change.
 *
 * @returns A function that lists the changes since then, as lines of `-` and `+`.
 */
export function recordChanges(replay: Replay): () => Iterable<string> {
  const touched = new Map<string, { readonly before: unknown; readonly read: () => unknown }>();
  const touch = (
    machine: MachineId,
    key: string | undefined,
    suffix: string,
    read: () => unknown,
    readBefore = read,
  ): void => {
    const name = replay.replica.machines.findName(machine) ?? '';
    const path = (key === undefined ? name : `${name}[${formatInline(key)}]`) + suffix;
    if (!touched.has(path)) touched.set(path, { before: readBefore(), read });
  };
  replay.beforeChange = (machine, key) => touch(machine, key, '', () => copyFields(replay, machine, key));
  replay.beforeNestedChange = (entity) => {
    const { id, key } = entity;
    touch(
      id,
      key,
      '',
      () => copyFields(replay, id, key),
      () => copyFields(replay, id, key, entity),
    );
  };
  const { tables } = replay.replica;
  tables.beforeRowChange = (machine, name, row) =>
    touch(machine.id, machine.key, `${toSuffix(name)}[${formatInline(row)}]`, () =>
      readRow(tables.open(machine)!.get(name), row),
    );
  return function* () {
    for (const [path, { before, read }] of touched) yield* compare(path, before, read(), new Set());
  };
}

type AwakeEntity = Parameters<NonNullable<Replay['beforeNestedChange']>>[0];

function copyFields(
  { replica }: Replay,
  machine: MachineId,
  key: string | undefined,
  awake?: AwakeEntity,
): unknown {
  try {
    const inspector = replica.machines.inspect(machine);
    const fields = inspector?.readFields(key, awake);
    if (!fields) return ABSENT;
    return Object.fromEntries([
      ...Object.entries(fields).map(([name, value]) => [name, copy(value)]),
      ...Array.from(inspector!.readTables(key, awake), ([name, { size }]) => [name, { size }]),
    ]);
  } catch {
    // The key is invalid, and the command fails for the same reason.
    return ABSENT;
  }
}

function readRow(table: Pick<ReadonlyMap<OrderedKey, unknown>, 'get' | 'has'>, key: OrderedKey): unknown {
  try {
    return table.has(key) ? table.get(key) : ABSENT;
  } catch (thrown) {
    // The row cannot migrate.
    return getErrorMessage(thrown);
  }
}

/** `structuredClone` refuses a value that is nested too deeply. */
function copy(value: unknown): unknown {
  try {
    if (findSecrets(value).length === 0) return structuredClone(value);
    return copyGraph(value, (leaf) => (isSecret(leaf) ? leaf : structuredClone(leaf)));
  } catch {
    return formatInline(value);
  }
}

/**
 * Lists the differences between two values, as lines of `-` and `+`. `undefined` is a value that does not
 * exist.
 */
export function listDifferences(path: string, before: unknown, after: unknown): Iterable<string> {
  return compare(path, before ?? ABSENT, after ?? ABSENT, new Set());
}

/** @param visited Ends cycles, and lists the change of a shared object once. */
function* compare(path: string, before: unknown, after: unknown, visited: Set<unknown>): Iterable<string> {
  if (visited.has(before) || areEqual(before, after)) return;
  if (typeof before === 'object' && before !== null) visited.add(before);
  if (Array.isArray(before) && Array.isArray(after) && before.length !== after.length) {
    yield* compareLists(path, before, after);
    return;
  }
  const old = listParts(before);
  const now = listParts(after);
  if (!old || !now || before?.constructor !== after?.constructor) {
    if (before !== ABSENT) yield `- ${path}: ${shorten(formatInline(before))}`;
    if (after !== ABSENT) yield `+ ${path}: ${shorten(formatInline(after))}`;
    return;
  }
  for (const part of new Set([...old.keys(), ...now.keys()])) {
    const [left, right] = [old, now].map((parts) => (parts.has(part) ? parts.get(part) : ABSENT));
    yield* compare(path + part, left, right, visited);
  }
}

/** Node.js cannot compare secrets, and reports a difference between any two. */
function areEqual(before: unknown, after: unknown): boolean {
  if (isDeepStrictEqual(before, after)) return true;
  try {
    return findSecrets(before).length > 0 && canonicalKey(before) === canonicalKey(after);
  } catch {
    // A value is absent, or has a cycle.
    return false;
  }
}

/** Leaves out the common beginning and end, so that one removal does not list every later element. */
function* compareLists(
  path: string,
  before: readonly unknown[],
  after: readonly unknown[],
): Iterable<string> {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && areEqual(before[head], after[head])) head++;
  while (head + tail < shorter && areEqual(before.at(-1 - tail), after.at(-1 - tail))) tail++;
  for (const [sign, list] of [
    ['-', before],
    ['+', after],
  ] as const) {
    for (let at = head; at < list.length - tail; at++)
      yield `${sign} ${path}[${at}]: ${shorten(formatInline(list[at]))}`;
  }
}

/** Returns the parts of a container by the suffix of their paths; `undefined` for other values. */
function listParts(value: unknown): ReadonlyMap<string, unknown> | undefined {
  if (value instanceof Set)
    return new Map(Array.from(value, (item) => [`.has(${formatInline(item)})`, true]));
  if (value instanceof Map || Array.isArray(value))
    return new Map(Array.from(value.entries(), ([key, item]) => [`[${formatInline(key)}]`, item]));
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype)
    return undefined;
  return new Map(Object.entries(value).map(([name, item]) => [toSuffix(name), item]));
}

function toSuffix(name: string): string {
  return /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${formatInline(name)}]`;
}
