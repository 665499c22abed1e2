import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { until } from '../../test/support/node-process.js';

export const LIMIT_MS = 900_000;
const SAMPLE_MS = 50;
const TICKS_PER_SECOND = 100;

/**
 * A Node.js process whose CPU time includes that of all its descendants. It samples `/proc`, because `time` omits
 * a child that its parent never waits for, such as esbuild.
 */
export class MeteredProcess {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  readonly #ticksByPid = new Map<string, number>();
  readonly #unrelatedPids = new Set<string>();
  /** The output after the last match of {@link waitFor}. */
  #output = '';

  constructor(args: readonly string[], cwd: string, env: NodeJS.ProcessEnv = {}) {
    this.#child = spawn(process.execPath, args, { cwd, env: { ...process.env, ...env } });
    this.#ticksByPid.set(String(this.#child.pid), 0);
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.on('data', (text) => (this.#output += text));
    const timer = setInterval(() => this.#sample(), SAMPLE_MS);
    this.#closed = once(this.#child, 'close').finally(() => clearInterval(timer));
  }

  readCpuSeconds(): number {
    this.#sample();
    return [...this.#ticksByPid.values()].reduce((sum, ticks) => sum + ticks) / TICKS_PER_SECOND;
  }

  /** Resolves to the next output that matches. Rejects if the process exits first. */
  async waitFor(pattern: RegExp): Promise<RegExpExecArray> {
    const hasExited = (): boolean => (this.#child.exitCode ?? this.#child.signalCode) !== null;
    await until(`the output matches ${pattern}`, () => pattern.test(this.#output) || hasExited(), LIMIT_MS);
    const match = pattern.exec(this.#output);
    if (!match) throw new Error(`the process has exited before it printed ${pattern}:\n${this.#output}`);
    this.#output = this.#output.slice(match.index + match[0].length);
    return match;
  }

  async waitForSuccess(): Promise<void> {
    await this.#closed;
    if (this.#child.exitCode !== 0) throw new Error(`the process has failed:\n${this.#output}`);
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.signal('SIGINT');
    await this.#closed;
  }

  #sample(): void {
    for (const pid of readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name))
      .toSorted((one, other) => Number(one) - Number(other))) {
      if (this.#unrelatedPids.has(pid)) continue;
      const status = readStatus(pid);
      if (status && (this.#ticksByPid.has(pid) || this.#ticksByPid.has(status.parent)))
        this.#ticksByPid.set(pid, status.ticks);
      else this.#unrelatedPids.add(pid);
    }
  }
}

/** Returns `undefined` if the process has exited. See `man proc_pid_stat` for the fields. */
function readStatus(pid: string): { readonly parent: string; readonly ticks: number } | undefined {
  try {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ').at(-1)!.split(' ');
    return { parent: fields[1]!, ticks: Number(fields[11]) + Number(fields[12]) };
  } catch {
    return undefined;
  }
}
