/** Modules without TypeScript sources: packages, JavaScript and JSON. A fingerprint covers all their files. */
import { getErrorMessage } from 'decoraft/internal/base';
import { hashSource, type Sources } from 'decoraft/internal/protocol';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, isAbsolute } from 'pathe';
import { ts } from 'ts-morph';
import {
  getPackageName,
  listFaultyFiles,
  listModuleFiles,
  type Resolution,
  resolveImports,
  toLinkedPath,
} from '../../bundler.js';
import { digest } from '../../digest.js';
import { listManifests, readImportStamps, readStamps } from '../../modules/cache.js';
import { findNearest, isSamePackage } from '../../project.js';
import { listModuleReceivers, type ModuleReceiver } from './receivers.js';
import { spell } from './syntax.js';

export interface OpaqueModule {
  readonly hash: string;
  /** See `CodeModel`. */
  readonly sources: Sources;
  /** The absolute paths that the bundler has read. After a fault, those of the files with a problem. */
  readonly files: readonly string[];
  readonly packages: readonly string[];
  /** The names of its packages and the paths of its other files. Modules that share one may share settings. */
  readonly libraries: readonly string[];
  /** Whether it is a library of schemas, such as Zod. These implement Standard Schema. */
  readonly hasSchemas: boolean;
  readonly receivers: readonly ModuleReceiver[];
  readonly fault: string | undefined;
}

const INSTALLED = '/node_modules/';

interface ReadModule {
  readonly module: OpaqueModule;
  readonly specifier: string;
  readonly importer: string;
  /** Changes if the module may have changed. */
  readonly stamp: string;
}

/** Reads each module once, for all runs of a generator. */
export class OpaqueModules {
  readonly #resolution: Resolution;
  /** By the specifier, and the manifest of its package or else the importing directory. */
  readonly #known = new Map<string, ReadModule>();
  /** The keys of {@link #known}, by the importing file and the specifier. */
  readonly #keys = new Map<string, string>();
  /** The files that imports lead to, by the keys of {@link #known}. */
  readonly #resolved = new Map<string, string | undefined>();

  constructor(resolution: Resolution) {
    this.#resolution = resolution;
  }

  /** Reads the modules again that may have changed. Returns whether any has. */
  refresh(): boolean {
    this.#keys.clear();
    this.#resolved.clear();
    let hasChanged = false;
    for (const [key, { importer, module, specifier, stamp }] of this.#known) {
      if (module.fault === undefined && readStamp(specifier, importer, module.files) === stamp) continue;
      const current = this.#readModule(specifier, importer);
      this.#known.set(key, current);
      hasChanged ||= digest(current.module) !== digest(module);
    }
    return hasChanged;
  }

  /** @param importer An absolute path. */
  read(specifier: string, importer: string): OpaqueModule {
    const key = this.#getKey(specifier, importer);
    if (!this.#known.has(key)) this.#known.set(key, this.#readModule(specifier, importer));
    return this.#known.get(key)!.module;
  }

  /**
   * Returns the module that runs in place of the source that the compiler has found for an import. A package may
   * export its source under the condition `types`, and its build to Node.js.
   */
  findBuild(specifier: string, importer: string, source: string): OpaqueModule | undefined {
    const usesManifest = specifier.startsWith('#') || !isSamePackage(source, importer);
    if (specifier.startsWith('.') || !usesManifest) return undefined;
    return this.#resolve(specifier, importer) === source ? undefined : this.read(specifier, importer);
  }

  #getKey(specifier: string, importer: string): string {
    const use = `${importer} ${specifier}`;
    const key =
      this.#keys.get(use) ?? `${specifier} ${findManifest(specifier, importer) ?? dirname(importer)}`;
    this.#keys.set(use, key);
    return key;
  }

  #resolve(specifier: string, importer: string): string | undefined {
    const key = this.#getKey(specifier, importer);
    if (!this.#resolved.has(key))
      this.#resolved.set(
        key,
        resolveImports([specifier], dirname(importer), this.#resolution).get(specifier),
      );
    return this.#resolved.get(key);
  }

  #readModule(specifier: string, importer: string): ReadModule {
    const directory = dirname(importer);
    try {
      // Without a path, the bundler reports why it cannot find the module.
      const path = this.#resolve(specifier, importer);
      const isLibrary = path !== undefined && !/\.[cm]?tsx?$/.test(path) && !isSamePackage(path, importer);
      const { packages, paths } = listModuleFiles(path ?? specifier, directory, {
        ...this.#resolution,
        isLibrary,
      });
      const files = [...paths, ...listManifests(paths)];
      // Before the files are read, so that no edit is missed.
      const stamp = readStamp(specifier, importer, files);
      const module = {
        ...describeFiles(specifier, importer, paths),
        files,
        packages: [getPackageName(specifier), ...packages],
      };
      return { module, specifier, importer, stamp };
    } catch (thrown) {
      const files = listFaultyFiles(thrown as Error, directory);
      const empty = { hash: '', sources: {}, packages: [], libraries: [], hasSchemas: false, receivers: [] };
      return { module: { ...empty, files, fault: getErrorMessage(thrown) }, specifier, importer, stamp: '' };
    }
  }
}

function readStamp(specifier: string, importer: string, files: readonly string[]): string {
  const manifest = findManifest(specifier, importer) ?? findNearest(importer, 'package.json');
  return digest(readImportStamps(files), readStamps(manifest === undefined ? [] : [manifest]));
}

function findManifest(specifier: string, importer: string): string | undefined {
  if (specifier.startsWith('.')) return undefined;
  return findNearest(importer, `node_modules/${getPackageName(specifier)}/package.json`);
}

function describeFiles(
  specifier: string,
  importer: string,
  paths: readonly string[],
): Omit<OpaqueModule, 'files' | 'packages'> {
  const own = paths.filter((path) => !path.includes(INSTALLED));
  const names = own.length === 0 ? [getPackageName(specifier)] : own;
  // A package from git or from a local folder may have the line ends of this computer.
  const texts = paths.map((path) => readFileSync(path, 'utf8').replaceAll('\r\n', '\n'));
  const libraries = paths.map((path) =>
    path.includes(INSTALLED) ? getPackageName(toLinkedPath(path).split(INSTALLED).at(-1)!) : path,
  );
  const hashes = paths.map((path, at) => {
    const text = texts[at]!;
    return digest(
      path.includes(INSTALLED) ? text : spell(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)),
    );
  });
  return {
    // Without paths and duplicates, which depend on the package manager.
    hash: digest([...new Set(hashes)]),
    sources: Object.fromEntries(names.map((name) => [name, readSource(name, importer)])),
    libraries: [...new Set(libraries)],
    hasSchemas: texts.some((text, at) => libraries[at] === libraries[0] && text.includes('~standard')),
    receivers: paths.flatMap((path, at) => listModuleReceivers(path, texts[at]!)),
    fault: undefined,
  };
}

/** Returns the current value for a key of `CodeModel.sources`; empty if the file or package is gone. */
export function readSource(source: string, importer: string): string {
  if (isAbsolute(source)) return existsSync(source) ? hashSource(readFileSync(source, 'utf8')) : '';
  const manifest = findManifest(source, importer);
  return (manifest && (JSON.parse(readFileSync(manifest, 'utf8')) as { version?: string }).version) ?? '';
}
