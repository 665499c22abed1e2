/**
 * # The generator as a vite plugin
 *
 * `@decoraft/cli/vite`: add `plugins: [decoraft()]` to `vite.config.ts`. Generates when vite starts and, in a
 * dev server, after every change of an input file. Problems appear in the terminal and the browser overlay,
 * and fail a build. A build names its release in `decoraft-page.json`, for `servePage`, and in a `<meta>` element.
 * Also makes vite and vitest compile decorators, and can run a program with nodes.
 */
import {
  createGenerator,
  findLockPath,
  type GenerateOptions,
  type GenerateResult,
  type Problem,
  writeFiles,
} from '@decoraft/codegen';
import { createSecret } from 'decoraft/server';
import { readFileSync, realpathSync } from 'node:fs';
import { resolve } from 'pathe';
import { readEnvFile } from './credentials.js';
import { DevLoop } from './dev/loop.js';
import { describeNewReleases, describeProblem } from './report.js';
import { type DevUser, type Middleware, serveTokens } from './dev/vite-login.js';
import { isSource, Program } from './dev/program.js';

/** The parts of vite that the plugin uses. Declared here so that `@decoraft/cli` does not depend on vite. */
export interface ViteConfig {
  /** Absolute. */
  readonly root: string;
  readonly command: 'build' | 'serve';
  readonly logger: {
    info(message: string): void;
    warn(message: string, options?: { readonly timestamp?: boolean }): void;
    error(message: string, options?: { readonly timestamp?: boolean }): void;
  };
}

export interface ViteServer {
  readonly resolvedUrls: { readonly local: readonly string[]; readonly network: readonly string[] } | null;
  /** `null` in vitest and in middleware mode. */
  readonly httpServer: { once(event: 'listening', listener: () => void): unknown } | null;
  readonly middlewares: { use(middleware: Middleware): unknown };
  readonly watcher: {
    on(event: 'all', listener: (event: string, path: string) => void): unknown;
    add(paths: readonly string[]): unknown;
  };
  readonly ws: {
    readonly clients: { readonly size: number };
    send(payload: OverlayError | { readonly type: 'update'; readonly updates: [] }): void;
    on(event: 'connection', listener: () => void): unknown;
  };
}

/** Message that makes pages show vite's error overlay. */
export interface OverlayError {
  readonly type: 'error';
  readonly err: ViteError & { readonly stack: string };
}

export interface ViteError {
  readonly message: string;
  readonly plugin: string;
  /** Absolute path of the file. */
  readonly id?: string;
  readonly loc?: { readonly file: string; readonly line: number; readonly column: number };
  /** The source line, with a mark below the column. */
  readonly frame?: string;
}

export interface BuildContext {
  addWatchFile(path: string): void;
  emitFile(file: { type: 'asset'; fileName: string; source: string }): unknown;
  warn(warning: ViteError): void;
  error(error: ViteError): never;
}

/** Assignable to vite's `Plugin`. */
export interface DecoraftPlugin {
  readonly name: string;
  readonly enforce: 'pre';
  config(): { oxc: { decorator: { legacy: true } }; ssr: { external: string[] } };
  configResolved(config: ViteConfig): void;
  configureServer(server: ViteServer): Promise<void>;
  buildStart(this: BuildContext): void;
  transformIndexHtml(): { tag: string; attrs: Record<string, string>; injectTo: 'head' }[];
  buildEnd(): Promise<void>;
}

const PLUGIN_NAME = 'decoraft';

/** Combines all problems into the single error that vite can show, at the position of the first. */
function toViteError({ problems }: GenerateResult, root: string): ViteError | undefined {
  const [first] = problems;
  if (!first) return undefined;
  return createViteError(first, root, problems.map(describeViteProblem).join('\n'));
}

function toViteWarning(warning: Problem, root: string): ViteError {
  return createViteError(warning, root, describeViteProblem(warning));
}

function describeViteProblem(problem: Problem): string {
  return `${describeProblem(problem)}\n    ${problem.remedy}`;
}

/** Converts columns, which vite counts from 0. */
function createViteError({ position }: Problem, root: string, message: string): ViteError {
  if (!position) return { plugin: PLUGIN_NAME, message };
  const { line, column } = position;
  const file = resolve(root, position.file);
  const loc = { file, line, column: column - 1 };
  return { plugin: PLUGIN_NAME, message, id: file, loc, frame: createCodeFrame(file, line, column) };
}

function createCodeFrame(file: string, line: number, column: number): string {
  const text = readFileSync(file, 'utf8').split(/\r?\n/)[line - 1] ?? '';
  const margin = `${line} | `;
  return `${margin}${text}\n${' '.repeat(margin.length + column - 1)}^`;
}

/** Options of the Vite plugin. */
export interface DecoraftOptions extends Omit<GenerateOptions, 'cwd'> {
  /** Directory to search for machines, relative to vite's `root`. Default: `root`. */
  readonly cwd?: string;
  /**
   * The file that starts your nodes, relative to vite's `root`. The dev server runs it as `decoraft dev` does: with
   * tsx, with the variables of `.env`, and with the new code when you save a file. The variable `PAGE_ORIGIN` has the
   * origin of the dev server, for the option `origins` of `startNode`.
   */
  readonly program?: string;
  /**
   * Users to sign in with during development: IDs, or `{ id, roles }`. The dev server responds to
   * `/@decoraft/token/ID` with a token, valid for a day, but only to its own computer. Without
   * `DECORAFT_SECRET`, the nodes then get a new secret at each start of the dev server.
   */
  readonly users?: readonly DevUser[];
}

/** Creates the Vite plugin. It starts when vite has resolved its configuration. */
export function decoraft(options: DecoraftOptions = {}): DecoraftPlugin {
  let run: PluginState | undefined;
  /** Only a build has a release. */
  let release: number | undefined;
  const getRun = (): PluginState => {
    if (!run) throw new Error('decoraft: vite has not called configResolved');
    return run;
  };
  return {
    name: PLUGIN_NAME,
    enforce: 'pre',
    // Vite 8 compiles only legacy decorators. It would load a second copy of linked packages unless they are
    // external.
    config: () => ({
      oxc: { decorator: { legacy: true } },
      ssr: { external: ['decoraft', '@decoraft/better-auth', '@decoraft/collections'] },
    }),
    configResolved: (config) => void (run = new PluginState(config, options)),
    configureServer: (server) => getRun().serve(server),
    buildStart() {
      if (!getRun().isBuild) return;
      const { result, error, warnings } = getRun().generate();
      for (const path of result.inputs) this.addWatchFile(path);
      for (const warning of warnings) this.warn(warning);
      if (error) this.error(error);
      if (!result.application) return;
      release = result.application.number;
      const source = JSON.stringify({ application: result.application.name, release, builtMs: Date.now() });
      this.emitFile({ type: 'asset', fileName: 'decoraft-page.json', source });
    },
    transformIndexHtml() {
      if (release === undefined) return [];
      return [
        { tag: 'meta', attrs: { name: 'decoraft-release', content: String(release) }, injectTo: 'head' },
      ];
    },
    buildEnd: async () => run?.end(),
  };
}

interface Outcome {
  readonly result: GenerateResult;
  readonly error: ViteError | undefined;
  readonly warnings: readonly ViteError[];
}

/** State of one build or dev server. */
class PluginState {
  readonly isBuild: boolean;
  readonly #config: ViteConfig;
  readonly #cwd: string;
  readonly #generator;
  #inputs: readonly string[] = [];
  #outputs: ReadonlySet<string> = new Set();
  #error: ViteError | undefined;
  #loop: DevLoop | undefined;
  readonly #programPath: string | undefined;
  readonly #users: readonly DevUser[] | undefined;
  #program: Program | undefined;

  constructor(config: ViteConfig, { cwd = '.', program, users, ...options }: DecoraftOptions) {
    this.#config = config;
    this.#programPath = program;
    this.#users = users;
    this.isBuild = config.command === 'build';
    // The watcher must report the same paths as the generator.
    this.#cwd = resolve(realpathSync(resolve(config.root, cwd)));
    this.#generator = createGenerator({ lockPath: findLockPath(this.#cwd), ...options, cwd: this.#cwd });
  }

  /** Generates, and writes the files if there are no problems. */
  generate(): Outcome {
    const result = this.#generator.generate();
    if (result.problems.length === 0) writeFiles(result);
    const error = toViteError(result, this.#cwd);
    return { result, error, warnings: result.warnings.map((warning) => toViteWarning(warning, this.#cwd)) };
  }

  async serve(server: ViteServer): Promise<void> {
    const { logger } = this.#config;
    const fail = (message: string): void => {
      logger.error(`${PLUGIN_NAME}: ${message}`, { timestamp: true });
      this.#updateOverlay(server, { plugin: PLUGIN_NAME, message });
    };
    const loop = new DevLoop(this.#generator, {
      generated: (result) => this.#report(server, result),
      written: (_, { written }) => {
        for (const line of describeNewReleases(written, this.#cwd)) logger.info(`${PLUGIN_NAME}: ${line}`);
      },
      offered: (names) => logger.info(`${PLUGIN_NAME}: switching to the new code of ${names.join(', ')}`),
      failed: fail,
    });
    this.#loop = loop;
    server.watcher.add([this.#cwd]);
    server.watcher.on('all', (event, path) => {
      const file = resolve(this.#config.root, path);
      if (this.#isRelevant(event, file)) loop.changed(file);
    });
    // Pages opened later show the current problem, too.
    server.ws.on('connection', () => this.#showError(server));
    await loop.run();
    const variables: NodeJS.ProcessEnv = {};
    if (this.#users) {
      const { DECORAFT_SECRET: secret = createSecret() } = {
        ...readEnvFile(this.#config.root),
        ...process.env,
      };
      variables['DECORAFT_SECRET'] = secret;
      server.middlewares.use(serveTokens(this.#users, secret));
    }
    server.httpServer?.once('listening', () => {
      if (!this.#programPath) return;
      const url = server.resolvedUrls?.local[0] ?? server.resolvedUrls?.network[0];
      this.#program = new Program(this.#programPath, {
        cwd: resolve(realpathSync(this.#config.root)),
        hasPage: true,
        variables: { ...variables, PAGE_ORIGIN: url && new URL(url).origin },
        print: (line) => logger.info(`${PLUGIN_NAME}: ${line}`),
        printError: fail,
      });
      void loop.run(this.#program);
    });
  }

  async end(): Promise<void> {
    await this.#loop?.close();
    await this.#program?.close();
  }

  /**
   * New and removed files always matter: they may declare machines. Changes of other files matter only if
   * they are inputs or code of the program, or if there is a problem that they may fix.
   */
  #isRelevant(event: string, path: string): boolean {
    if (this.#outputs.has(path) || !isSource(path, this.#inputs)) return false;
    if (event !== 'change' || this.#error || path.endsWith('.json')) return true;
    return this.#inputs.includes(path) || this.#program?.mayImport(path) === true;
  }

  #report(server: ViteServer, result: GenerateResult): void {
    const { logger } = this.#config;
    const error = toViteError(result, this.#cwd);
    this.#inputs = result.inputs;
    if (!error) this.#outputs = new Set(result.files.map(({ path }) => path));
    server.watcher.add(result.inputs);
    for (const warning of result.warnings) logger.warn(describeViteProblem(warning), { timestamp: true });
    if (error) logger.error(`${error.message}\n${error.frame ?? ''}`, { timestamp: true });
    this.#updateOverlay(server, error);
  }

  #updateOverlay(server: ViteServer, error: ViteError | undefined): void {
    const hadError = this.#error !== undefined;
    this.#error = error;
    if (error) this.#showError(server);
    // Even an empty update removes the overlay.
    else if (hadError) server.ws.send({ type: 'update', updates: [] });
  }

  #showError(server: ViteServer): void {
    // Without a page, vite would keep the message for the next one, even if the error is corrected by then.
    if (this.#error && server.ws.clients.size > 0)
      server.ws.send({ type: 'error', err: { ...this.#error, stack: '' } });
  }
}
