import { getErrorMessage, rejectOnAbort } from 'decoraft/internal/base';
import type { NodeMachines } from 'decoraft/internal/features/replay';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { interceptStartNode, type Program, type toProgram } from 'decoraft/internal/node';
import { UsageError } from '../command.js';
import { resolveArgument } from '../paths.js';

/** As created by `decoraft init`. */
const DEFAULT_APP = 'src/node.ts';
/** For a program that calls `startNode` after its module has been evaluated. */
const START_TIMEOUT_MS = 30_000;

export const APP_HELP =
  'The program that calls startNode, in JavaScript or TypeScript. It runs up to that call, and no node ' +
  'starts. Or a module that exports `machines`, and perhaps `groups`, `placement` and `membership`. ' +
  `Default: ${DEFAULT_APP}.`;

/** A module runs only once per URL. */
let loads = 0;

/**
 * Loads the user's machines into this process, so that a debugger sees them. Afterwards, `startNode` stays
 * intercepted, because the program may call it again.
 *
 * @throws UsageError if the module is missing or has no machines; an Error if it throws.
 */
export async function loadApp(given: string | undefined, cwd: string, signal: AbortSignal): Promise<Program> {
  const name = given ?? DEFAULT_APP;
  const path = resolveArgument(cwd, name);
  if (!existsSync(path))
    throw new UsageError(
      `${name} does not exist; pass the program that calls startNode, as in --app dist/main.js`,
    );
  if (/\.[cm]?tsx?$/.test(path)) await importFrom(path, 'tsx');
  const intercepted = new Promise<Program>((receive) => interceptStartNode(receive));
  const url = pathToFileURL(path).href + (loads++ > 0 ? `?${loads}` : '');
  const importing = (import(url) as Promise<NodeMachines>).catch((cause: unknown) => {
    throw new Error(`cannot load ${name}: ${getErrorMessage(cause)}`, { cause });
  });
  const ended = Promise.withResolvers<undefined>();
  const end = (): void => ended.resolve(undefined);
  let timer: NodeJS.Timeout | undefined;
  process.once('beforeExit', end);
  const exported = importing.then(async (module) => {
    if (module.machines ?? module.groups) {
      const own = (await importFrom(path, 'decoraft/internal/node')) as { toProgram: typeof toProgram };
      return own.toProgram(module);
    }
    timer = setTimeout(end, START_TIMEOUT_MS).unref();
    return ended.promise;
  });
  try {
    const program = await rejectOnAbort(Promise.race([intercepted, exported, ended.promise]), signal);
    if (program) return program;
    throw new UsageError(
      `${name} neither calls startNode nor exports \`machines\`; choose another module with --app`,
    );
  } finally {
    clearTimeout(timer);
    process.off('beforeExit', end);
  }
}

/** Returns a function that calls {@link loadApp} once, at its first call. */
export function createAppLoader(...args: Parameters<typeof loadApp>): () => Promise<Program> {
  let loading: Promise<Program> | undefined;
  return () => (loading ??= loadApp(...args));
}

/** Imports a package of the user's project. */
export async function importFrom(path: string, specifier: string): Promise<unknown> {
  let resolved: string;
  try {
    resolved = createRequire(path).resolve(specifier);
  } catch (cause) {
    const isOwn = specifier.startsWith('decoraft/');
    const install = isOwn
      ? 'decoraft; run `npm install`'
      : `${specifier}; run \`npm install --save-dev ${specifier}\``;
    const alternative = specifier === 'tsx' ? ', or pass the compiled file' : '';
    throw new UsageError(`${path} needs the package ${install}${alternative}`, { cause });
  }
  return import(pathToFileURL(resolved).href);
}
