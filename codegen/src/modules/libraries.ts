/** Bundles the packages of an application. Each bundle has only the exports that the application uses. */
import { compareText } from 'decoraft/internal/base';
import { dirname } from 'pathe';
import { bundleLibrary } from '../bundler.js';
import { readStamps } from './cache.js';
import { findExternal, type GraphOptions, type LibraryEntry, toSourceName } from './graph.js';
import { NAMESPACE, REQUIRED } from './module-shape.js';
import { addLines, type MappedCode, NO_SOURCE, toScript } from './script.js';

export interface Library {
  readonly name: string;
  readonly script: MappedCode;
  readonly externals: readonly string[];
}

export interface LibraryOptions extends GraphOptions {
  /** Whether the project has ES modules, whose default import of CommonJS code is always `module.exports`. */
  readonly isEsm: boolean;
}

/** These exports need files that their package wrongly declares free of side effects. */
const NEEDS_ALL_FILES = new Map([['lodash-es', ['chain', 'wrapperLodash', 'lodash']]]);

/** The bundler accepts no `yield` at the top level, so this statement holds its place. */
const END_OF_ENTRY = /^\$\$endEntry\(\d+\);$/gm;

/** Entries that share a file form one library, because a plugin must find the same copy as the application. */
export function groupEntries(entries: readonly LibraryEntry[]): readonly (readonly LibraryEntry[])[] {
  let groups: (readonly LibraryEntry[])[] = [];
  for (const entry of entries) {
    const own = new Set(entry.paths);
    const related = groups.filter((group) => group.some(({ paths }) => paths.some((path) => own.has(path))));
    const joined = entries.filter((each) => each === entry || related.flat().includes(each));
    groups = [...groups.filter((group) => !related.includes(group)), joined];
  }
  return groups;
}

/** @param entries In the order in which the application imports them. @throws Error With the first problem. */
export function compileLibrary(entries: readonly LibraryEntry[], options: LibraryOptions): Library {
  const { cache, isEsm, root } = options;
  const { name, path } = entries.toSorted((one, other) => compareText(one.name, other.name))[0]!;
  const source = emitEntry(entries);
  const paths = entries.flatMap((entry) => entry.paths);
  const keepsAllFiles = entries.some(needsAllFiles);
  const { required, script } = cache.get(
    `the library ${name}`,
    () => [source, isEsm, keepsAllFiles, toSourceName(path, root), readStamps(paths)],
    () => {
      const bundle = bundleLibrary(source, {
        directory: dirname(path),
        isEsm,
        keepsAllFiles,
        toName: (each) => toSourceName(each, root),
      });
      return { required: bundle.required, script: toScript(bundle) };
    },
  );
  return {
    name,
    script: wrapLibrary(entries, script),
    // Other modules are optional ones that the bundler has not found.
    externals: required.flatMap((specifier) => findExternal(specifier, options) ?? []),
  };
}

/** Turns a bundle into a generator, which pauses after each entry. */
function wrapLibrary(entries: readonly LibraryEntry[], script: MappedCode): MappedCode {
  const names = JSON.stringify(entries.map(({ name }) => name));
  const isKept = entries.some((entry) => entry.isKept);
  const code = script.code.replaceAll(END_OF_ENTRY, () => 'yield $$listExports();');
  return addLines([`$$module.libraryInSteps(${names}, ${isKept}, function* () {`], { ...script, code }, [
    '});',
  ]);
}

/** Returns the module that loads a later entry of a library. */
export function compileImport({ name }: LibraryEntry): MappedCode {
  return { code: `$$module.importEntry(${JSON.stringify(name)});`, sources: [], lines: NO_SOURCE };
}

/** Whether the bundler must not rely on `sideEffects: false`, which Node.js ignores. */
function needsAllFiles({ isBare, name, used }: LibraryEntry): boolean {
  return isBare || (NEEDS_ALL_FILES.get(name) ?? []).some((each) => used.has(each));
}

/** Emits a module that imports the entries. Its `$$listExports` returns a function for each used export of each. */
function emitEntry(entries: readonly LibraryEntry[]): string {
  // Only an import keeps its position among the other imports.
  const imports = entries.flatMap(({ path }, at) => [
    `import * as $$entry${at} from ${JSON.stringify(path)};`,
    `import "data:text/javascript,$$endEntry(${at})";`,
  ]);
  const exports = entries.map(({ path, used }, at) => {
    const emitValue = (name: string): string => {
      if (name === REQUIRED) return `require(${JSON.stringify(path)})`;
      return name === NAMESPACE ? `$$entry${at}` : `$$entry${at}[${JSON.stringify(name)}]`;
    };
    const readers = [...used]
      .toSorted()
      .map((name) => `${JSON.stringify(name)}() { return ${emitValue(name)}; }`);
    return `{\n${readers.join(',\n')}\n}`;
  });
  // The call never runs, but without it the bundler would drop the function.
  return [...imports, `function $$listExports() { return [${exports.join()}]; }`, '$$listExports();'].join(
    '\n',
  );
}
