import { compareText } from 'decoraft/internal/base';
import type { ClassDescription } from 'decoraft/internal/protocol';
import { isAbsolute } from 'pathe';
import { createErrorTypes } from '../lock/error-types.js';
import { getClassKey } from '../lock/lock.js';
import { createStateTypes } from '../lock/state-types.js';
import type { NamedClass } from '../model.js';
import { readSource } from '../read/fingerprint/modules.js';
import { type Build, isBuiltIn } from '../releases/plan.js';
import { listEarlierServiceCalls } from '../releases/services.js';
import { getImportSpecifier, Imports, type OutputFile, relativePath, tableFileName } from './imports.js';
import { TABLE_NAME } from './operations.js';
import { emitLiteral, header, indent, propertyName, quote, wrapLines } from './source-text.js';

/**
 * Emits the file that assigns a table to its class and exports the class. Code that imports the class from
 * this file cannot forget the table.
 *
 * @param build Set for a machine.
 * @param applicationPath See `Application.path`. Set if the project has a machine.
 */
export function emitOperations(
  model: NamedClass,
  file: OutputFile,
  build: Build | undefined,
  applicationPath: string | undefined,
): string {
  const { name, exportedName = name, kind, runtime, sourcePath } = model;
  const imports = new Imports(file, [name]);
  const define =
    kind === 'service'
      ? imports.value(runtime.service, 'defineService')
      : imports.value(runtime.machine, 'defineOperations');
  const source = imports.value(imports.getSpecifier(sourcePath), exportedName, 'Source');
  const table = imports.value(imports.getSpecifier(tableFileName(model)), TABLE_NAME);
  // A machine runs from its release or draft, which has the types of its errors.
  const facts = build
    ? [...emitFacts(build, imports.value(applicationPath!, 'application')), ...emitProjectFacts(build, file)]
    : emitProperties(createErrorTypes(model) ?? {});
  const start = `export const ${name}: typeof ${source} = ${define}(${source}, ${table}`;
  return wrapLines([
    ...header(relativePath(file.path, sourcePath)),
    ...imports.emit(),
    '',
    ...(facts.length > 0 ? [`${start}, {`, ...indent(facts), '});'] : [`${start});`]),
    `export type ${name} = ${source};`,
    '',
  ]);
}

/** Returns the facts that a release has too. They are not in the table, which clients load. */
export function createFacts({ code, model }: Build): Omit<ClassDescription, 'table'> {
  const state = createStateTypes(model);
  const migrations = code.migrations?.map(({ by, dropped, dropsTable, from, renamed }) => ({
    from,
    ...(renamed && { renamed }),
    ...(dropped && { dropped }),
    ...(dropsTable && { dropsTable }),
    ...(by && { by }),
  }));
  const { declarations, fingerprint, id } = code;
  return {
    ...(state && { state }),
    code: { id, fingerprint, ...(declarations && { declarations }), ...(migrations && { migrations }) },
    ...(model.code.takesArguments && { takesArguments: true }),
  };
}

/** @param application The name of its import. */
function emitFacts(build: Build, application: string): readonly string[] {
  const { code, state, takesArguments } = createFacts(build);
  return [
    ...emitProperties({ state, takesArguments }),
    `...${application}.getFacts(${quote(getClassKey(build))}, {`,
    ...indent(emitProperties(code)),
    '}),',
  ];
}

function emitProjectFacts(build: Build, { path }: OutputFile): readonly string[] {
  const { model } = build;
  const { receiverNames } = model.code;
  // A node looks for a package from the generated file, where another version may be installed.
  const sources = Object.entries(model.code.sources)
    .filter(([source]) => !source.includes('/node_modules/'))
    .map(([source, hash]): [string, string] =>
      isAbsolute(source) ? [relativePath(path, source), hash] : [source, readSource(source, path)],
    )
    .filter(([, hash]) => hash !== '')
    .toSorted(([one], [other]) => compareText(one, other));
  return emitProperties({
    earlierServiceCalls: listEarlierServiceCalls(build),
    receiverNames: receiverNames.length > 0 ? receiverNames : undefined,
    sessionCommands: model.sessionCommands.length > 0 ? model.sessionCommands : undefined,
    isBuiltIn: isBuiltIn(model) || undefined,
    sources: Object.fromEntries(sources),
  });
}

function emitProperties(object: object): readonly string[] {
  return Object.entries(object).flatMap(([key, value]: [string, string | object | undefined]) => {
    const start = Array.isArray(object) ? '' : `${propertyName(key)}: `;
    if (value === undefined) return [];
    if (typeof value !== 'object') return `${start}${emitLiteral(value)},`;
    const [open, close] = Array.isArray(value) ? '[]' : '{}';
    return [start + open, ...indent(emitProperties(value)), `${close},`];
  });
}

/**
 * Emits the file from which a node imports the machines and services of a directory.
 *
 * @param fileNames The files of {@link emitOperations} in the same directory.
 */
export function emitOperationsIndex(fileNames: readonly string[], file: OutputFile): string {
  const lines = fileNames
    .toSorted(compareText)
    .map((name) => `export * from ${quote(getImportSpecifier(file, name))};`);
  return wrapLines([...header('./*.operations.ts'), ...lines, '']);
}
