/** Lets the compiler decide whether values have types. */
import { isPlainObject } from 'decoraft/internal/protocol';
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

const COMPILER = join(import.meta.dirname, '../../../node_modules/typescript-7/bin/tsc');
const FLAGS =
  '--ignoreConfig --noEmit --strict --skipLibCheck --pretty false --module nodenext --lib esnext --types node';

/** These take their types from the context, so that their elements are checked like any other literal. */
const HELPERS = `
declare function set<Item>(items: NoInfer<Item[]>): Set<Item>;
declare function map<Key, Item>(entries: NoInfer<[Key, Item][]>): Map<Key, Item>;
`;

/** Returns the first line of each error. */
export function compile(directory: string, ...files: readonly string[]): readonly string[] {
  const options = { cwd: directory, encoding: 'utf8', maxBuffer: Infinity } as const;
  const { stderr, stdout } = spawnSync(process.execPath, [COMPILER, ...FLAGS.split(' '), ...files], options);
  return (stdout + stderr).split('\n').filter((line) => /^\S/.test(line));
}

/** Returns those of the statements that compile. Each has one line. */
export function judge(
  directory: string,
  declarations: string,
  statements: readonly string[],
): ReadonlySet<string> {
  const lines = [...new Set(statements)];
  writeFileSync(join(directory, 'judged.ts'), lines.join('\n') + HELPERS + declarations);
  const accepted = new Set(lines);
  for (const error of compile(directory, 'judged.ts')) {
    const line = lines[Number(/^judged\.ts\((\d+),\d+\): error TS[24]/.exec(error)?.[1]) - 1];
    if (line === undefined) throw new Error(error);
    accepted.delete(line);
  }
  return accepted;
}

/** A statement that compiles if the value has the type, without excess properties. */
export const assignLiteral = (type: string, value: unknown): string =>
  `{ const value: ${type} = ${toLiteral(value)}; }`;

/**
 * One of these statements compiles if the value has the type, whatever else it contains. The first fails for an
 * object that shares no name with a type whose properties are all optional.
 */
export const assignVariable = (type: string, value: unknown): readonly string[] =>
  [[], ['a', 'b', 'c', 'd', 'kind']].map((names) => `(value: ${toType(value, names)}): ${type} => value;`);

export function toLiteral(value: unknown): string {
  // The compiler may widen a bare literal to `number`, which fits every member of an enum.
  if (typeof value === 'number') return `${value} as const`;
  if (value instanceof Date) return `new Date(${+value})`;
  if (value instanceof Uint8Array) return `Uint8Array.of(${value.join()})`;
  if (value instanceof Set) return `set(${toLiteral([...value])})`;
  return value instanceof Map ? `map(${toLiteral([...value])})` : toText(value, toLiteral);
}

/** @param names Declared as absent in each object that lacks them. */
function toType(value: unknown, names: readonly string[]): string {
  if (value instanceof Date || value instanceof Uint8Array) return value.constructor.name;
  const write = (part: unknown): string => toType(part, names);
  if (value instanceof Set) return `Set<${write([...value])}[number]>`;
  if (value instanceof Map) return `Map<number, ${write([...value.values()])}[number]>`;
  const absent = isPlainObject(value) ? names.filter((name) => !(name in value)) : [];
  return toText(value, write).replace(/^\{/, `{${absent.map((name) => `${name}?: never;`).join('')}`);
}

function toText(value: unknown, write: (part: unknown) => string): string {
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undefined';
  if (Array.isArray(value)) return `[${value.map(write).join(', ')}]`;
  return `{ ${Object.entries(value)
    .map(([name, part]) => `${JSON.stringify(name)}: ${write(part)}`)
    .join(', ')} }`;
}
