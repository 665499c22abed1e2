import { createGenerator, findLockPath, readImports } from '@decoraft/codegen';
import { systemClock } from 'decoraft/internal/base';
import type { CurrentDrafts } from 'decoraft/internal/server';
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { basename, resolve, sep } from 'pathe';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from '../command.js';
import { readEnvFile } from '../credentials.js';
import { DevLinks } from './links.js';
import type { DevProgram, ImportGraph } from './loop.js';
import { generateOnChange } from '../generate.js';

/** Longer than the time after which `cluster.ts` of the starter kills its nodes, so that no node outlives it. */
const KILL_AFTER_MS = 15_000;

const STOP_WITH_PARENT = new URL('stop-with-parent.js', import.meta.url);

/** `decoraft dev`: the watch mode of the generator, which also keeps a program up to date. */
export const devCommand: CliCommand = {
  define: (command) =>
    command
      .description(
        'Generates and starts a program. When you save a machine, its running nodes switch to the new code, ' +
          'and clients stay connected. When you save another TypeScript file, the program restarts. The nodes ' +
          'keep their data. If the generator reports a problem, the previous code keeps running.\n\n' +
          'The program runs with tsx, which the project must have installed, and with the variables of the ' +
          `file .env. It must exit on SIGTERM, and is killed after ${KILL_AFTER_MS / 1_000} s otherwise. ` +
          'The Node.js processes that it starts receive SIGTERM when their parent has gone. Windows has no ' +
          'SIGTERM, and ends them all at once.',
      )
      .argument('<program>', 'The file that starts your nodes, such as src/dev.ts.'),
  run,
};

async function run([file = '']: readonly string[], _: object, terminal: Terminal): Promise<ExitCode> {
  const { cwd } = terminal;
  if (!existsSync(resolve(cwd, file))) throw new UsageError(`${file} does not exist`);
  const program = new Program(file, terminal);
  await generateOnChange(createGenerator({ cwd, lockPath: findLockPath(cwd) }), terminal, {
    isRelevant: isSource,
    program,
  });
  await program.close();
  return EXIT.done;
}

/** Excludes other JSON files and directories: a node writes those at its start, and would restart forever. */
function isSource(path: string, inputs: readonly string[]): boolean {
  if (/\.[cm]?tsx?$|^(package|tsconfig.*)\.json$/.test(basename(path))) return true;
  return inputs.some((input) => (resolve(input) + sep).startsWith(path + sep));
}

/** Runs at most one process at a time, because the next process needs the same ports and directories. */
class Program implements DevProgram {
  readonly #file: string;
  readonly #terminal: Terminal;
  #child: ChildProcess | undefined;
  #links: DevLinks | undefined;
  /** Set while the process is stopping. Runs when the process has exited. */
  #afterStop: (() => void) | undefined;

  constructor(file: string, terminal: Terminal) {
    this.#file = file;
    this.#terminal = terminal;
  }

  readGraph(): ImportGraph | undefined {
    const { cwd } = this.#terminal;
    const ofNodes = this.#links?.entries ?? [];
    if (this.#afterStop || ofNodes.length === 0 || !ofNodes.every(existsSync)) return undefined;
    const entries = [resolve(cwd, this.#file), ...ofNodes];
    const imports = readImports(entries, cwd);
    if (!imports) return undefined;
    // The graph omits packages, so the program may use any file of a linked one.
    const mayUse = (path: string, isInput: boolean): boolean => !isInput || !path.startsWith(cwd + sep);
    return { entries, mayUse, listImports: (path) => imports.get(path) ?? [] };
  }

  async offer(drafts: CurrentDrafts): Promise<void> {
    await this.#links?.offer(drafts);
  }

  restart(): void {
    this.#terminal.print(`${this.#child ? 'Restarting' : 'Starting'} ${this.#file}`);
    this.#stop(() => this.#start());
  }

  close(): Promise<void> {
    return new Promise((done) => this.#stop(done));
  }

  /** Replaces the `next` of an earlier call, so that several saves during one stop cause one start. */
  #stop(next: () => void): void {
    if (!this.#child) return next();
    if (!this.#afterStop) this.#terminate(this.#child);
    this.#afterStop = next;
  }

  #terminate(child: ChildProcess): void {
    const timer = systemClock.after(KILL_AFTER_MS, () => {
      this.#terminal.printError(`${this.#file} still runs ${KILL_AFTER_MS} ms after SIGTERM; killing it.`);
      child.kill('SIGKILL');
    });
    child.once('close', () => timer.cancel());
    child.kill('SIGTERM');
  }

  #start(): void {
    const { cwd, printError } = this.#terminal;
    const env = { ...readEnvFile(cwd), ...process.env };
    this.#links = new DevLinks();
    // The children of the program inherit this variable, but not the arguments.
    env['NODE_OPTIONS'] =
      `${env['NODE_OPTIONS'] ?? ''} --import=${STOP_WITH_PARENT.href} --import=${this.#links.preload.href}`;
    this.#child = spawn(process.execPath, ['--import', 'tsx', this.#file], { cwd, env, stdio: 'inherit' });
    this.#child.on('error', (error) => printError(`${this.#file}: ${error.message}`));
    this.#child.on('close', () => {
      const next = this.#afterStop;
      this.#links?.close();
      this.#links = undefined;
      this.#child = undefined;
      this.#afterStop = undefined;
      if (next) next();
      else printError(`${this.#file} has exited. Save a file to start it again.`);
    });
  }
}
