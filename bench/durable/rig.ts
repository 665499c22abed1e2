import { type ChildProcessWithoutNullStreams as Child, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { until } from '../../test/support/node-process.js';
import { quantile } from '../support/quantiles.js';

export type Command = readonly [program: string, ...args: string[]];
export type Sample = Readonly<Record<'perSecond' | 'p50Ms' | 'p99Ms' | 'maxMs', number>>;

/** Callers share the connections. Each awaits one write after another, at least one, until the time is up. */
export interface Load {
  readonly connections: number;
  readonly callers: number;
  readonly durationMs: number;
}

const REPLY_TIMEOUT_MS = 60_000;

// Only a regular exit runs the listener that kills the processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

/** The processes and the data of one measurement. Disposal or an exit removes both. */
export class Rig implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'decoraft-bench-'));
  readonly #exits = new Map<Child, Promise<unknown>>();
  readonly #stopSignals = new Map<Child, NodeJS.Signals>();
  #errorOutput = '';

  constructor() {
    process.on('exit', this.#remove);
  }

  /** The IDs of the processes, in the order of their start. */
  get pids(): readonly number[] {
    return Array.from(this.#exits.keys(), ({ pid }) => pid!);
  }

  start(
    [program, ...args]: Command,
    variables: Record<string, string> = {},
    stopSignal: NodeJS.Signals = 'SIGKILL',
  ): Child {
    const env = {
      ...process.env,
      NODE_ENV: 'production',
      DO_NOT_TRACK: 'true',
      ...variables,
    };
    const child = spawn(program, args, { cwd: import.meta.dirname, env });
    const note = (text: unknown) => (this.#errorOutput = (this.#errorOutput + String(text)).slice(-4_000));
    child.on('error', note);
    child.stdin.on('error', note);
    child.stderr.on('data', note);
    child.stdout.resume();
    this.#exits.set(child, new Promise((resolve) => child.on('close', resolve)));
    this.#stopSignals.set(child, stopSignal);
    return child;
  }

  /** Runs a program to its end, and returns its output. Throws if the program fails. */
  async run(command: Command, variables?: Record<string, string>): Promise<string> {
    const child = this.start(command, variables);
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
    await this.#exits.get(child);
    this.#exits.delete(child);
    if (child.exitCode !== 0) throw new Error(`${command.join(' ')} has failed:\n${this.#errorOutput}`);
    return output;
  }

  /** Starts a program like `client.ts`, and returns a function that runs a load in it. */
  startClient(command: Command, variables?: Record<string, string>): (load: Load) => Promise<Sample> {
    const client = this.start(command, variables);
    const lines = createInterface(client.stdout)[Symbol.asyncIterator]();
    return async (load) => {
      client.stdin.write(`${JSON.stringify(load)}\n`);
      const timer = setTimeout(() => client.kill(), load.durationMs + REPLY_TIMEOUT_MS);
      const { done, value } = await lines.next().finally(() => clearTimeout(timer));
      if (done) throw new Error(`the client failed or timed out:\n${this.#errorOutput}`);
      const { elapsedMs, latenciesMs } = JSON.parse(value) as { elapsedMs: number; latenciesMs: number[] };
      latenciesMs.sort((left, right) => left - right);
      return {
        perSecond: (1_000 * latenciesMs.length) / elapsedMs,
        p50Ms: quantile(latenciesMs, 0.5),
        p99Ms: quantile(latenciesMs, 0.99),
        maxMs: quantile(latenciesMs, 1),
      };
    };
  }

  /** Polls until `find` returns a result. Throws if a process exits by itself first. */
  until<Result>(what: string, find: () => Promise<Result | false | undefined>): Promise<Result> {
    return until(what, () => {
      const exited = [...this.#exits.keys()].find(({ exitCode, killed }) => exitCode !== null && !killed);
      if (exited) throw new Error(`${exited.spawnargs.join(' ')} has exited`);
      return find();
    }).catch((error: unknown) => {
      throw new Error(`${String(error)}\n${this.#errorOutput}`);
    });
  }

  /** Repeats a GET, or a POST of `json`, until it succeeds. Returns the body. */
  request(url: string, json?: object): Promise<string> {
    const post = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(json),
    };
    return this.until(`${url} responds`, async () => {
      const signal = AbortSignal.timeout(REPLY_TIMEOUT_MS);
      const response = await fetch(url, { signal, ...(json && post) }).catch(() => undefined);
      const body = await response?.text();
      return response?.ok && body;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off('exit', this.#remove);
    this.#remove();
    await Promise.all(this.#exits.values());
  }

  readonly #remove = (): void => {
    for (const [child, signal] of this.#stopSignals) child.kill(signal);
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  };
}
