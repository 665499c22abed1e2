/**
 * Tries a package out in a process of its own. Its text would not show how long it takes to load: bson has half the
 * size of luxon, and takes several times as long. The results only lead to warnings, and never enter a release.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { dirname } from 'pathe';
import { bundleLibrary, getPackageName } from '../bundler.js';
import type { LibraryCall, LibraryUseModel } from '../model.js';
import { type ModuleCache, readStamps } from '../modules/cache.js';
import { findNearest } from '../project.js';

/** Names `dist`, because tests run this file from its source. */
const PROGRAM = new URL('../../dist/libraries/trial-process.js', import.meta.url);
const TIMEOUT_MS = 20_000;

export type Behaviour =
  /** Each result is new, but the same results follow after each load. */
  | 'counts'
  /** Each result is new, also after another load. */
  | 'draws'
  | 'other';

export interface TrialRequest {
  /** Adds the used exports to `$$exports`. */
  readonly code: string;
  readonly calls: readonly LibraryCall[];
}

export interface Trial {
  readonly loadMs: number;
  /** In the order of the calls. */
  readonly behaviours: readonly Behaviour[];
}

/**
 * Only repeats the trial if the package or the set of its used functions has changed.
 *
 * @param uses At least one. All have the same specifier.
 * @returns A behaviour for each use.
 */
export function tryLibrary(uses: readonly LibraryUseModel[], cache: ModuleCache): Trial {
  const { importer, specifier } = uses[0]!;
  const keys = uses.map(({ call }) => (call ? JSON.stringify(call) : ''));
  const distinct = [...new Set(keys)].filter((key) => key !== '').toSorted();
  const calls = distinct.map((key) => JSON.parse(key) as LibraryCall);
  const entry = emitEntry(specifier, uses);
  const manifest = findNearest(importer, `node_modules/${getPackageName(specifier)}/package.json`);
  const { behaviours, loadMs } = cache.get(
    `the trial of ${specifier}`,
    () => [entry, calls, readStamps(manifest === undefined ? [] : [manifest])],
    () => runTrial(entry, calls, dirname(importer)),
  );
  return { loadMs, behaviours: keys.map((key) => behaviours[distinct.indexOf(key)] ?? 'other') };
}

function emitEntry(specifier: string, uses: readonly LibraryUseModel[]): string {
  const assignments = uses.map(({ exported }) => {
    const key = JSON.stringify(exported);
    return exported === undefined ? '$$exports["*"] = $$all;' : `$$exports[${key}] = $$all[${key}];`;
  });
  return `import * as $$all from ${JSON.stringify(specifier)};${[...new Set(assignments)].toSorted().join('')}`;
}

function runTrial(entry: string, calls: readonly LibraryCall[], directory: string): Trial {
  try {
    const { text: code } = bundleLibrary(entry, { directory, isEsm: false, toName: String });
    const output = execFileSync(process.execPath, [fileURLToPath(PROGRAM)], {
      input: JSON.stringify({ calls, code } satisfies TrialRequest),
      encoding: 'utf8',
      env: { ...process.env, NODE_OPTIONS: '' },
      stdio: 'pipe',
      timeout: TIMEOUT_MS,
      windowsHide: true,
    });
    // The package may have printed something before.
    return JSON.parse(output.split('\n').at(-1)!) as Trial;
  } catch {
    // A package that fails here may work in a node. If it does not, the draft reports the error.
    return { loadMs: 0, behaviours: [] };
  }
}
