import { compareText } from 'decoraft/internal/base';
import { isAbsolute } from 'pathe';
import { createStateTypes } from '../lock/state-types.js';
import type { NamedClass } from '../model.js';
import { readSource } from '../read/fingerprint/modules.js';
import { type Build, hasDraft, isBuiltIn, isReleased } from '../releases/plan.js';
import { listEarlierServiceCalls } from '../releases/services.js';
import { getImportSpecifier, Imports, type OutputFile, relativePath, tableFileName } from './imports.js';
import { emitErrorCodes, TABLE_NAME } from './operations.js';
import { emitLiteral, header, indent, propertyName, quote, wrapLines } from './source-text.js';

/**
 * Emits the file that assigns a table to its class and exports the class. Code that imports the class from
 * this file cannot forget the table.
 *
 * @param build Set for a machine.
 */
export function emitOperations(model: NamedClass, file: OutputFile, build: Build | undefined): string {
  const { name, exportedName = name, kind, runtime, sourcePath } = model;
  const imports = new Imports(file, [name]);
  const define =
    kind === 'service'
      ? imports.value(runtime.service, 'defineService')
      : imports.value(runtime.machine, 'defineOperations');
  const source = imports.value(imports.getSpecifier(sourcePath), exportedName, 'Source');
  const table = imports.value(imports.getSpecifier(tableFileName(model)), TABLE_NAME);
  // A machine sends every error to its caller, a service only the declared ones.
  const declaring = kind === 'service' ? model.members.filter(({ errors }) => errors.length > 0) : [];
  const codes = declaring.length > 0 ? `, ${emitErrorCodes(declaring)}` : '';
  const modules = build ? listDraftModules(build) : [];
  const facts = build && [
    ...emitFacts(build),
    ...emitProjectFacts(build, file, imports),
    ...emitDraftModules(modules),
  ];
  const start = `export const ${name}: typeof ${source} = ${define}(${source}, ${table}`;
  return wrapLines([
    ...header(relativePath(file.path, sourcePath)),
    ...imports.emit(),
    ...modules.map((specifier, at) => `import * as $$module${at} from ${quote(specifier)};`),
    '',
    ...(facts ? [`${start}, {`, ...indent(facts), '});'] : [`${start}${codes});`]),
    `export type ${name} = ${source};`,
    '',
  ]);
}

/** Emits the properties of `MachineFacts` that a release has too. They are not in the table, which clients load. */
export function emitFacts({
  code: { fingerprint, id, migrations, release },
  model,
}: Build): readonly string[] {
  return emitProperties({
    state: createStateTypes(model),
    code: {
      id,
      release,
      fingerprint,
      migrations: migrations?.map(({ by, dropped, from, renamed }) => ({ from, renamed, dropped, by })),
    },
    takesArguments: model.code.takesArguments || undefined,
  });
}

function emitProjectFacts(build: Build, { path }: OutputFile, imports: Imports): readonly string[] {
  const { model, releases } = build;
  const { receiverNames } = model.code;
  const names = releases.map((release) => imports.value(release.path, 'default', `release${release.number}`));
  // A node looks for a package from the generated file, where another version may be installed.
  const sources = Object.entries(model.code.sources)
    .filter(([source]) => !source.includes('/node_modules/'))
    .map(([source, hash]): [string, string] =>
      isAbsolute(source) ? [relativePath(path, source), hash] : [source, readSource(source, path)],
    )
    .filter(([, hash]) => hash !== '')
    .toSorted(([one], [other]) => compareText(one, other));
  return [
    ...(names.length > 0 ? [`releases: [${names.join(', ')}],`] : []),
    ...emitProperties({
      isReleased: isReleased(build) || undefined,
      earlierServiceCalls: listEarlierServiceCalls(build),
      receiverNames: receiverNames.length > 0 ? receiverNames : undefined,
      isBuiltIn: isBuiltIn(model) || undefined,
      sources: Object.fromEntries(sources),
    }),
  ];
}

/** Returns the keys of `MachineFacts.draftModules`. */
function listDraftModules(build: Build): readonly string[] {
  if (isReleased(build) || !hasDraft(build)) return [];
  return [...build.model.code.packages].filter((name) => name.startsWith('decoraft/')).toSorted();
}

function emitDraftModules(specifiers: readonly string[]): readonly string[] {
  const properties = specifiers.map((specifier, at) => `${quote(specifier)}: $$module${at}`);
  return properties.length > 0 ? [`draftModules: { ${properties.join(', ')} },`] : [];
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
