/** Modules without TypeScript sources: packages, JavaScript and JSON. A fingerprint covers all their files. */
import { getErrorMessage } from 'decoraft/internal/base';
import { hashSource, type Sources } from 'decoraft/internal/protocol';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute } from 'pathe';
import { ts } from 'ts-morph';
import { getPackageName, listModuleFiles, toLinkedPath } from '../../bundler.js';
import { digest } from '../../digest.js';
import { findNearest } from '../../project.js';
import { spell } from './syntax.js';

export interface OpaqueModule {
  readonly hash: string;
  /** See `CodeModel`. */
  readonly sources: Sources;
  readonly packages: readonly string[];
  /** The names of its packages and the paths of its other files. Modules that share one may share settings. */
  readonly libraries: readonly string[];
  /** Whether it is a library of schemas, such as Zod. These implement Standard Schema. */
  readonly hasSchemas: boolean;
  readonly fault: string | undefined;
}

const INSTALLED = '/node_modules/';

interface ReadModule extends OpaqueModule {
  /** Returns whether its version and its files are unchanged. */
  readonly isCurrent: () => boolean;
}

/** Reads each module once, for all runs of a generator. */
export class OpaqueModules {
  /** By the specifier, and the manifest of its package or else the importing directory. */
  readonly #known = new Map<string, ReadModule>();
  /** The keys of {@link #known}, by the importing file and the specifier. */
  readonly #keys = new Map<string, string>();

  /** Forgets the modules that have changed. Returns whether there were any. */
  refresh(): boolean {
    this.#keys.clear();
    const stale = [...this.#known].filter(([, module]) => !module.isCurrent());
    for (const [key] of stale) this.#known.delete(key);
    return stale.length > 0;
  }

  /** @param importer An absolute path. */
  read(specifier: string, importer: string): OpaqueModule {
    const use = `${importer} ${specifier}`;
    const key =
      this.#keys.get(use) ?? `${specifier} ${findManifest(specifier, importer) ?? dirname(importer)}`;
    this.#keys.set(use, key);
    if (!this.#known.has(key)) this.#known.set(key, readModule(specifier, importer));
    return this.#known.get(key)!;
  }
}

function findManifest(specifier: string, importer: string): string | undefined {
  if (specifier.startsWith('.')) return undefined;
  return findNearest(importer, `node_modules/${getPackageName(specifier)}/package.json`);
}

function readModule(specifier: string, importer: string): ReadModule {
  try {
    const { packages, paths } = listModuleFiles(specifier, dirname(importer));
    const own = paths.filter((path) => !path.includes(INSTALLED));
    const names = own.length === 0 ? [getPackageName(specifier)] : own;
    const readStamp = (): string =>
      [
        ...names.map((name) => readSource(name, importer)),
        ...paths.map((path) => statSync(path, { throwIfNoEntry: false })?.ctimeMs),
      ].join();
    const stamp = readStamp();
    // A package from git or from a local folder may have the line ends of this computer.
    const texts = paths.map((path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n'));
    const libraries = paths.map((path) =>
      path.includes(INSTALLED) ? getPackageName(toLinkedPath(path).split(INSTALLED).at(-1)!) : path,
    );
    const hashes = paths.map((path, at) => {
      const text = texts[at]!;
      return digest(
        path.includes(INSTALLED)
          ? text
          : spell(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)),
      );
    });
    return {
      // Without paths and duplicates, which depend on the package manager.
      hash: digest([...new Set(hashes)]),
      sources: Object.fromEntries(names.map((name) => [name, readSource(name, importer)])),
      packages,
      libraries: [...new Set(libraries)],
      hasSchemas: texts.some((text, at) => libraries[at] === libraries[0] && text.includes('~standard')),
      fault: undefined,
      isCurrent: () => readStamp() === stamp,
    };
  } catch (thrown) {
    const fault = getErrorMessage(thrown);
    const isCurrent = (): boolean => readModule(specifier, importer).fault === fault;
    return { hash: '', sources: {}, packages: [], libraries: [], hasSchemas: false, fault, isCurrent };
  }
}

/** Returns the current value for a key of `CodeModel.sources`; empty if the file or package is gone. */
export function readSource(source: string, importer: string): string {
  if (isAbsolute(source)) return existsSync(source) ? hashSource(readFileSync(source, 'utf8')) : '';
  const manifest = findManifest(source, importer);
  return (manifest && (JSON.parse(readFileSync(manifest, 'utf8')) as { version?: string }).version) ?? '';
}
