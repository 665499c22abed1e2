import {
  declaresSecret,
  describeSchema,
  findTableSchema,
  type Notation,
  type Schema,
} from 'decoraft/internal/protocol';
import { getReferencedTypes, type LockedClass, type LockedField } from '../lock/lock.js';
import { type Build, findRelease } from '../releases/plan.js';
import { relativePath } from './imports.js';
import { header, quote, wrapLines } from './source-text.js';

/** Emits the types for `migrate()`: the state of each version that has a release, and the current one. */
export function emitStateTypes(build: Build, path: string): string {
  const versions = [
    ...(build.code.migrations ?? []).flatMap(({ from }) => findRelease(build, from) ?? []),
    build,
  ];
  const hasSecrets = versions.some(({ fields, types }) =>
    declaresSecret(
      fields.map(({ schema }) => schema),
      types,
    ),
  );
  return wrapLines([
    ...header(relativePath(path, build.model.sourcePath)),
    ...(hasSecrets ? ["import type { Secret } from 'decoraft';"] : []),
    ...versions.flatMap((locked) => emitVersion(locked, `${build.name}State${locked.version}`)),
    '',
  ]);
}

function emitVersion(locked: LockedClass, name: string): readonly string[] {
  const types = getReferencedTypes([], locked.fields, locked.types);
  const names = Object.keys(types);
  const reference = (type: string): string => {
    if (!names.includes(type)) return /^(?:\w+Array|ArrayBuffer)$/.test(type) ? type : 'any';
    return `${name}_${/^\w+$/.test(type) ? type : names.indexOf(type)}`;
  };
  const notation: Notation = {
    quote,
    reference,
    rest: (item) => item,
    record: (value) => `{ [key: string]: ${value} }`,
  };
  const state: Schema = { kind: 'object', properties: locked.fields.map(toProperty) };
  return [
    '',
    `export type ${name} = ${describeSchema(state, notation)};`,
    ...names.map((type) => `type ${reference(type)} = ${describeSchema(types[type]!, notation)};`),
  ];
}

/** `migrate()` may return a Map for a new table, and receives no table. */
function toProperty({ name, schema }: LockedField) {
  const rows = findTableSchema(schema);
  return { name, schema: rows ?? schema, optional: rows !== undefined };
}
