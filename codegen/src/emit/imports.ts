import { compareText } from 'decoraft/internal/base';
import { dirname, isAbsolute, relative } from 'pathe';
import type { NamedClass } from '../model.js';
import { propertyName } from './source-text.js';

interface Imported {
  readonly exportedName: string;
  readonly localName: string;
  readonly isType: boolean;
}

/** Global names that generated code uses, so that imports need an alias. */
const GLOBALS = [
  'AsyncIterable',
  'Awaited',
  'Date',
  'Map',
  'Parameters',
  'Promise',
  'ReadonlyMap',
  'ReadonlySet',
  'Record',
  'ReturnType',
  'Set',
  'Uint8Array',
];

/** The ending of relative imports: that of the compiled file, that of the source, or none. */
export type ImportExtension = 'js' | 'ts' | 'none';

/** A file to write. */
export interface OutputFile {
  /** Absolute. */
  readonly path: string;
  readonly importExtension: ImportExtension;
}

/** Collects the imports of a file while its text is emitted, and gives each one a unique local name. */
export class Imports {
  readonly #modules = new Map<string, Map<string, Imported>>();
  readonly #taken: Set<string>;
  readonly #file: OutputFile;

  /** @param declared Names that the file declares. */
  constructor(file: OutputFile, declared: readonly string[]) {
    this.#file = file;
    this.#taken = new Set([...GLOBALS, ...declared]);
  }

  /** Returns the specifier of another file, given its absolute path, or its name in this directory. */
  getSpecifier(path: string): string {
    return getImportSpecifier(this.#file, path);
  }

  /**
   * Imports a value.
   *
   * @param from A specifier, or the absolute path of a source.
   * @param wanted The preferred local name; a number is appended if it is taken.
   * @returns The local name.
   */
  value(from: string, exportedName: string, wanted = exportedName): string {
    return this.#use(from, { exportedName, wanted, isType: false });
  }

  /**
   * Imports a type.
   *
   * @param from A specifier, or the absolute path of a source.
   * @param wanted The preferred local name; a number is appended if it is taken.
   * @returns The local name.
   */
  type(from: string, exportedName: string, wanted = exportedName): string {
    return this.#use(from, { exportedName, wanted, isType: true });
  }

  /** Imports the type of a decorated class, and returns its local name. */
  classType({ name, exportedName = name, sourcePath }: NamedClass): string {
    return this.type(sourcePath, exportedName, name);
  }

  #use(
    from: string,
    { exportedName, wanted, isType }: { exportedName: string; wanted: string; isType: boolean },
  ): string {
    const specifier = isAbsolute(from) ? this.getSpecifier(from) : from;
    const module = this.#modules.getOrInsertComputed(specifier, () => new Map());
    const known = module.get(exportedName);
    if (known) return known.localName;
    let localName = wanted;
    for (let number = 2; this.#taken.has(localName); number++) localName = `${wanted}${number}`;
    this.#taken.add(localName);
    module.set(exportedName, { exportedName, localName, isType });
    return localName;
  }

  /** Emits the imports: packages first, then files of the project. */
  emit(): readonly string[] {
    const sorted = [...this.#modules].toSorted(
      ([left], [right]) => Number(isRelative(left)) - Number(isRelative(right)) || compareText(left, right),
    );
    return sorted.map(([specifier, names]) => emitImport(specifier, [...names.values()]));
  }
}

function isRelative(specifier: string): boolean {
  return specifier.startsWith('.');
}

function emitImport(specifier: string, names: readonly Imported[]): string {
  const areTypes = names.every(({ isType }) => isType);
  const items = names
    .toSorted((left, right) => compareText(sortKey(left), sortKey(right)))
    .map((imported) => `${imported.isType && !areTypes ? 'type ' : ''}${renamed(imported)}`);
  return `import ${areTypes ? 'type ' : ''}{ ${items.join(', ')} } from '${specifier}';`;
}

function renamed({ exportedName, localName }: Imported): string {
  return exportedName === localName ? localName : `${propertyName(exportedName)} as ${localName}`;
}

function sortKey({ exportedName }: Imported): string {
  return `${exportedName.toLowerCase()} ${exportedName}`;
}

/** The path from one file to another, with a leading dot as in import specifiers. */
export function relativePath(fromFile: string, toFile: string): string {
  const path = relative(dirname(fromFile), toFile);
  return path.startsWith('.') ? path : `./${path}`;
}

/** The specifier by which a file imports another. `target` is an absolute path, or the name of a sibling. */
export function getImportSpecifier({ importExtension, path }: OutputFile, target: string): string {
  const source = target.includes('/') ? relativePath(path, target) : `./${target}`;
  const [ending = '', declaration, kind = ''] = /(\.d)?\.([cm]?)tsx?$/.exec(source) ?? [];
  if (ending === '' || (importExtension === 'ts' && !declaration)) return source;
  // No tool tries `.mts` or `.cts` for a path without an extension.
  const isOmitted = importExtension === 'none' && kind === '' && !path.endsWith('.mts');
  return source.slice(0, -ending.length) + (isOmitted ? '' : `.${kind}js`);
}

/** `KeyValue` → `key-value`, `HTTPServer2` → `http-server2`. */
export function kebabCase(name: string): string {
  return name
    .replaceAll(/(\p{Lu}+)(\p{Lu}\p{Ll})/gu, '$1-$2')
    .replaceAll(/([\p{Ll}\p{N}])(\p{Lu})/gu, '$1-$2')
    .replaceAll('_', '-')
    .toLowerCase();
}

/** The class after which files are named. */
interface Named {
  readonly name: string;
  readonly sourcePath: string;
}

export const clientFileName = ({ name, sourcePath }: Named): string =>
  `${kebabCase(name)}.client${getExtension(sourcePath)}`;
export const tableFileName = ({ name, sourcePath }: Named): string =>
  `${kebabCase(name)}.table${getExtension(sourcePath)}`;
export const stateFileName = ({ name, sourcePath }: Named): string =>
  `${kebabCase(name)}.state${getExtension(sourcePath)}`;
export const operationsFileName = ({ name, sourcePath }: Named): string =>
  `${kebabCase(name)}.operations${getExtension(sourcePath)}`;

/** Name of the file that nodes import, with the extension that all listed files share, or `.ts`. */
export function indexFileName(tables: readonly string[]): string {
  const [extension, ...others] = new Set(tables.map(getExtension));
  return `operations${others.length === 0 ? (extension ?? '.ts') : '.ts'}`;
}

/** Without its extension. Like a release, it is never read as a source, or bundled. */
export const APPLICATION_FILE = 'application.release';

export const INDEX_FILE_NAMES: readonly string[] = ['operations.ts', 'operations.mts', 'operations.cts'];

/** Generated files have the module kind of their source: `.mts`, `.cts` or `.ts`. */
export function getExtension(path: string): string {
  return /\.[cm]ts$/.exec(path)?.[0] ?? '.ts';
}
