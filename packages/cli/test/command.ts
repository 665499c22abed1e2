import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { run } from '../dist/run.js';
import { withFastTsconfig } from '../../../test/support/fast-tsconfig.js';

export const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url));
const NODE_MODULES = fileURLToPath(new URL('../../../node_modules', import.meta.url));
const TIMEOUT_MS = 90_000;
const POLL_MS = 20;

export interface Finished {
  readonly code: number | null;
  readonly output: string;
  readonly errors: string;
}

/** A temporary directory in which a test runs the real `decoraft` command. */
export class Workspace {
  readonly root = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-cli-')));

  constructor(files: Readonly<Record<string, string>> = {}) {
    for (const [path, text] of Object.entries(withFastTsconfig(files))) this.write(path, text);
    onTestFinished(() => rmSync(this.root, { recursive: true, force: true }));
  }

  path(path: string): string {
    return join(this.root, path);
  }

  has(path: string): boolean {
    return existsSync(this.path(path));
  }

  read(path: string): string {
    return readFileSync(this.path(path), 'utf8');
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(this.path(path)), { recursive: true });
    writeFileSync(this.path(path), text);
  }

  remove(path: string): void {
    rmSync(this.path(path), { recursive: true });
  }

  /** Sorted names of the files in `directory`. */
  list(directory = '.'): readonly string[] {
    return readdirSync(this.path(directory)).toSorted();
  }

  git(...args: readonly string[]): void {
    const settings = ['user.name=test', 'user.email=test@example.org', 'commit.gpgsign=false'];
    execFileSync('git', [...settings.flatMap((setting) => ['-c', setting]), ...args], {
      cwd: this.root,
      stdio: 'pipe',
    });
  }

  /** Makes Decoraft importable from the workspace, as if it were installed. */
  install(): this {
    symlinkSync(NODE_MODULES, this.path('node_modules'), 'junction');
    return this;
  }

  /** Runs `decoraft` in this process, which avoids loading the compiler for every run. */
  async run(...args: readonly string[]): Promise<Finished> {
    const output: string[] = [];
    const errors: string[] = [];
    const code = await run(args, {
      cwd: this.root,
      print: (line) => void output.push(`${line}\n`),
      printError: (line) => void errors.push(`${line}\n`),
      printOver: undefined,
      untilInterrupted: () => new Promise(() => undefined),
    });
    return { code, output: output.join(''), errors: errors.join('') };
  }

  /** Runs `decoraft` in a separate process, for modules that modify shared classes. */
  async runAlone(...args: readonly string[]): Promise<Finished> {
    return this.start(...args).finished;
  }

  /** Runs an `npx decoraft …` command from the output of an earlier run. */
  async runPrinted(command: string): Promise<Finished> {
    const [, args] = /npx decoraft (.*)/.exec(command) ?? [];
    if (args === undefined) throw new Error(`not a command: ${command}`);
    return this.run(...args.split(' '));
  }

  start(...args: readonly string[]): Running {
    return new Running(this.root, [MAIN, ...args]);
  }

  /** Runs `decoraft` with TypeScript support. */
  async runWithTsx(...args: readonly string[]): Promise<Finished> {
    return new Running(this.root, ['--import', 'tsx', MAIN, ...args]).finished;
  }
}

/** A running `decoraft` process. */
export class Running {
  readonly finished: Promise<Finished>;
  readonly #child: ChildProcess;
  #output = '';
  #errors = '';

  constructor(cwd: string, args: readonly string[]) {
    if (!existsSync(MAIN)) throw new Error(`${MAIN} is missing: build first`);
    const child = spawn(process.execPath, [...args], { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
    child.stdout.on('data', (data: Buffer) => void (this.#output += data.toString()));
    child.stderr.on('data', (data: Buffer) => void (this.#errors += data.toString()));
    this.#child = child;
    this.finished = new Promise((resolve) => {
      child.on('close', (code) => resolve({ code, output: this.#output, errors: this.#errors }));
    });
    onTestFinished(() => void child.kill('SIGKILL'));
  }

  get output(): string {
    return this.#output;
  }

  get errors(): string {
    return this.#errors;
  }

  interrupt(): void {
    this.#child.kill('SIGINT');
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  /** Polls until `condition` is true. After the time limit, rejects with the output so far. */
  async until(description: string, condition: () => boolean): Promise<void> {
    const limit = performance.now() + TIMEOUT_MS;
    while (!condition()) {
      if (performance.now() > limit)
        throw new Error(`timed out waiting for ${description}\n${this.#output}${this.#errors}`);
      await new Promise((resolve) => {
        setTimeout(resolve, POLL_MS);
      });
    }
  }
}

/** Source of a machine with one query. */
export function machine(name: string, result = 'string', query = 'get'): string {
  return `import { qry, StateMachine } from 'decoraft';

export class ${name} extends StateMachine {
  @qry ${query}(): ${result} {
    throw new Error('no answer');
  }
}
`;
}
