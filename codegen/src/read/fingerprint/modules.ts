/** Modules without TypeScript sources: packages, JavaScript and JSON. A fingerprint covers all their files. */
import { getErrorMessage } from 'decoraft/internal/base';
import { hashSource, type Sources } from 'decoraft/internal/protocol';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute } from 'pathe';
import { ts } from 'ts-morph';
import { getPackageName, listModuleFiles } from '../../bundler.js';
import { digest } from '../../digest.js';
import { findNearest } from '../../project.js';
import { spell } from './syntax.js';

export interface OpaqueModule {
  readonly hash: string;
  /** See `CodeModel`. */
  readonly sources: Sources;
  readonly packages: readonly string[];
  readonly fault: string | undefined;
}

const INSTALLED = '/node_modules/';

interface ReadModule extends OpaqueModule {
  /** Set for an installed package. Returns whether its version and its files are unchanged. */
  readonly isCurrent?: (() => boolean) | undefined;
}

const modulesByProject = new WeakMap<object, Map<string, ReadModule>>();

/** The modules of one run of the generator. */
export class OpaqueModules {
  readonly #known: Map<string, ReadModule>;

  /** @param project Later runs with this project read only those installed packages again that have changed. */
  constructor(project: object) {
    const earlier = [...(modulesByProject.get(project) ?? [])];
    this.#known = new Map(earlier.filter(([, module]) => module.isCurrent?.()));
    modulesByProject.set(project, this.#known);
  }

  /** @param importer An absolute path. */
  read(specifier: string, importer: string): OpaqueModule {
    const key = `${dirname(importer)} ${specifier}`;
    if (!this.#known.has(key)) this.#known.set(key, readModule(specifier, importer));
    return this.#known.get(key)!;
  }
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
    const hashes = paths.map((path) => {
      const text = readFileSync(path, 'utf8');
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
      fault: undefined,
      isCurrent: own.length === 0 ? () => readStamp() === stamp : undefined,
    };
  } catch (thrown) {
    return { hash: '', sources: {}, packages: [], fault: getErrorMessage(thrown) };
  }
}

/** Returns the current value for a key of `CodeModel.sources`; empty if the file or package is gone. */
export function readSource(source: string, importer: string): string {
  if (isAbsolute(source)) return existsSync(source) ? hashSource(readFileSync(source, 'utf8')) : '';
  const manifest = findNearest(importer, `node_modules/${source}/package.json`);
  return (manifest && (JSON.parse(readFileSync(manifest, 'utf8')) as { version?: string }).version) ?? '';
}
