import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build as createBundle } from 'vite';
import type { Changes } from './builds.js';

/**
 * The build that a process runs: a version of the ledger, or a bundle of `changed-node.ts` and its changes.
 */
export type Build = 'v1' | 'v2' | { readonly bundle: string; readonly changes: Changes };

export interface NodePlace {
  readonly id: string;
  readonly dataDir: string;
  readonly peers: Readonly<Record<string, string>>;
}

export function getBundlePath(program: string): string {
  return fileURLToPath(
    new URL(
      `../../../../../node_modules/.cache/upgrades/${program.replaceAll('../', '')}/node.mjs`,
      import.meta.url,
    ),
  );
}

/** Bundles a program, by its path from this directory. A bundle starts several times faster than the sources. */
export async function bundleProgram(program: string): Promise<void> {
  const ssr = fileURLToPath(new URL(program, import.meta.url));
  const outDir = dirname(getBundlePath(program));
  await createBundle({
    configFile: false,
    logLevel: 'error',
    oxc: { decorator: { legacy: true } },
    build: {
      ssr,
      outDir,
      target: 'node26',
      rolldownOptions: { output: { entryFileNames: 'node.mjs', keepNames: true } },
    },
  });
}

/** Process of one node with one build, and its output. Call {@link bundleProgram} first. */
export class UpgradedNode {
  readonly lines: string[] = [];
  readonly #process: ChildProcess;
  readonly #ended: Promise<number | null>;
  #errors = '';
  #onLine = (): void => undefined;

  constructor(build: Build, { dataDir, id, peers }: NodePlace) {
    const place = [id, dataDir, JSON.stringify(peers)];
    const args =
      typeof build === 'string'
        ? [getBundlePath(`${build}/node.ts`), ...place]
        : [build.bundle, ...place, JSON.stringify(build.changes)];
    const child = spawn(process.execPath, args, {
      stdio: ['pipe', 'pipe', 'pipe'],
    });
    this.#process = child;
    this.#ended = once(child, 'close').then(([code]) => code as number | null);
    child.stderr.on('data', (bytes: Buffer) => (this.#errors += bytes.toString()));
    createInterface(child.stdout).on('line', (line) => {
      this.lines.push(line);
      this.#onLine();
    });
    void this.#ended.then(() => this.#onLine());
  }

  /** Complete error output. */
  get errors(): string {
    return this.#errors;
  }

  /**
   * Resolves with the first line that starts with this text, past or future. Rejects if the process exits
   * first.
   */
  async line(beginning: string, since = 0): Promise<string> {
    for (;;) {
      const found = this.lines.slice(since).find((line) => line.startsWith(beginning));
      if (found !== undefined) return found;
      if (this.#process.exitCode !== null) throw new Error(`ended without ${beginning}: ${this.#errors}`);
      await new Promise<void>((resolve) => (this.#onLine = resolve));
    }
  }

  /** Sends an input line and returns the response. */
  async ask(question: 'hold' | 'snapshot' | 'state' | 'version'): Promise<string> {
    const since = this.lines.length;
    this.#process.stdin?.write(`${question}\n`);
    return this.line(question.toUpperCase(), since);
  }

  /** Resolves with the exit code. */
  ended(): Promise<number | null> {
    return this.#ended;
  }

  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#process.kill(signal);
    await this.#ended;
  }
}
