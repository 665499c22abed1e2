import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

/** The compiled `node.ts`, whether this file runs from `src` or from `dist`. */
const NODE_PROGRAM = fileURLToPath(new URL('../dist/node.js', import.meta.url));
const POLL_MS = 20;

export interface NodeProcessOptions {
  /** Additional options for the node. */
  readonly more?: Readonly<Record<string, unknown>>;
  /** The program to run, followed by arguments that precede the node's own. */
  readonly program?: readonly string[];
}

/** One node as a separate process, which can be killed and restarted on the same disk. */
export class NodeProcess {
  readonly id: string;
  readonly address: string;
  readonly dataDir: string;
  readonly #arguments: readonly string[];
  #process: ChildProcess | undefined;
  #output = '';

  constructor(
    id: string,
    dataDir: string,
    peers: Readonly<Record<string, string>>,
    { more = {}, program = [NODE_PROGRAM] }: NodeProcessOptions = {},
  ) {
    this.id = id;
    this.address = peers[id] ?? '';
    this.dataDir = dataDir;
    this.#arguments = [...program, id, dataDir, JSON.stringify(peers), JSON.stringify(more)];
  }

  /** Everything that the process has printed, across restarts. */
  get output(): string {
    return this.#output;
  }

  get isRunning(): boolean {
    return (
      this.#process !== undefined && this.#process.exitCode === null && this.#process.signalCode === null
    );
  }

  start(): void {
    const child = spawn(process.execPath, this.#arguments, { stdio: ['ignore', 'pipe', 'pipe'] });
    const note = (chunk: Buffer): void => void (this.#output += chunk.toString());
    child.stdout.on('data', note);
    child.stderr.on('data', note);
    this.#process = child;
  }

  /** Sends a signal, SIGKILL by default, and waits until the process has exited. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#process;
    if (!child || !this.isRunning) return;
    const gone = new Promise<void>((resolve) => child.once('exit', () => resolve()));
    child.kill(signal);
    await gone;
  }

  /** Suspends or resumes the process. */
  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#process?.kill(signal);
  }
}

/**
 * Ports come from below the range that operating systems assign, so that no other socket gets the port of a node that
 * is down. Each process starts at a different one.
 */
const FIRST_PORT = 11_000;
const PORT_COUNT = 21_000;
let portCursor = process.pid * 7_919;

/** Finds a free port on the loopback interface. */
async function findFreePort(): Promise<number> {
  const port = FIRST_PORT + (portCursor++ % PORT_COUNT);
  const server = createServer();
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return findFreePort();
    throw error;
  }
  await once(server.close(), 'close');
  return port;
}

/** Returns an address with a free port for each ID. */
export async function freePeers(ids: readonly string[] = ['a', 'b', 'c']): Promise<Record<string, string>> {
  const ports = await Promise.all(ids.map(findFreePort));
  return Object.fromEntries(ids.map((id, position) => [id, `127.0.0.1:${ports[position]}`]));
}

/** Polls until `condition` returns a value. Throws after `limitMs`. */
export async function until<Value>(
  what: string,
  condition: () => Promise<Value | undefined | false> | Value | undefined | false,
  limitMs = 30_000,
): Promise<Value> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const value = await condition();
    if (value !== undefined && value !== false) return value;
    if (performance.now() > deadline) throw new Error(`timed out after ${limitMs} ms: ${what}`);
    await pause(POLL_MS);
  }
}
