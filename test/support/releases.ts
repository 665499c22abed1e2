/** Gives classes the history that `decoraft release` would, so that one file can hold several builds. */
import type { Code, Migration } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition, type Release } from 'decoraft/internal/state-machine';

type Class = ReturnType<Release['load']>;

/** Makes `type` the release after `older`, or the first. Its name stands for its code. */
export function defineRelease(type: Class, older?: Class): void {
  const { code, version = 1 } = older ? getDefinition(older).table : {};
  define(type, older, version, code?.migration);
}

/** Makes `type` the version after `older`. Its `migrate()` runs, if it has one. */
export function defineMigration(
  type: Class,
  older: Class,
  fields?: Pick<Migration, 'dropped' | 'renamed'>,
): void {
  const by = 'migrate' in type.prototype && { by: 'self' };
  define(type, older, (getDefinition(older).table.version ?? 1) + 1, {
    from: getId(older),
    ...by,
    ...fields,
  });
}

function define(
  type: Class,
  older: Class | undefined,
  version: number,
  migration: Migration | undefined,
): void {
  const { table, takesArguments = false } = findDefinition(type);
  const releases = older
    ? [...(getDefinition(older).releases ?? []), { id: getId(older), load: () => older }]
    : [];
  const code: Code = {
    id: type.name,
    release: releases.length + 1,
    fingerprint: { hooks: type.name },
    ...(migration && { migration }),
  };
  defineOperations(type, { ...table, version }, { code, releases, takesArguments });
}

const getId = (type: Class): string => getDefinition(type).table.code?.id ?? type.name;

/** A class without a table has that of its parent. */
function findDefinition(type: Class): ReturnType<typeof getDefinition> {
  try {
    return getDefinition(type);
  } catch {
    return findDefinition(Object.getPrototypeOf(type) as Class);
  }
}
