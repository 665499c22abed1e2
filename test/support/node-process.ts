import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

export const NODE_PROGRAM = fileURLToPath(new URL('../../examples/key-value/dist/node.js', import.meta.url));
const POLL_MS = 20;

export interface NodeProcessOptions {
  /** Additional options for the node. */
  readonly more?: Readonly<Record<string, unknown>>;
  /** The program, and arguments that precede the node's own. Default: a node of the key-value example. */
  readonly program?: readonly string[];
}

/** One node as a separate process, which can be killed and restarted on the same disk. */
export class NodeProcess {
  readonly id: string;
  readonly address: string;
  readonly dataDir: string;
  readonly #program: readonly string[];
  readonly #arguments: readonly string[];
  #process: ChildProcess | undefined;
  #output = '';
  #readiness = 'none';

  constructor(
    id: string,
    dataDir: string,
    peers: Readonly<Record<string, string>>,
    { more = {}, program = [NODE_PROGRAM] }: NodeProcessOptions = {},
  ) {
    this.id = id;
    this.address = peers[id] ?? '';
    this.dataDir = dataDir;
    this.#program = program;
    this.#arguments = [id, dataDir, JSON.stringify(peers), JSON.stringify(more)];
  }

  /** Everything that the process has printed, across restarts. */
  get output(): string {
    return this.#output;
  }

  get pid(): number | undefined {
    return this.#process?.pid;
  }

  get isRunning(): boolean {
    return (
      this.#process !== undefined && this.#process.exitCode === null && this.#process.signalCode === null
    );
  }

  get wasKilled(): boolean {
    return this.#process?.signalCode === 'SIGKILL';
  }

  /** @throws Error With the signal or exit code, and the output. */
  assertRunning(): void {
    if (this.isRunning) return;
    const status = this.#process?.signalCode ?? this.#process?.exitCode;
    throw new Error(`${this.id} has exited with ${status}:\n${this.#output}`);
  }

  /** @param program Replaces the option `program` for this start, as a deployment does. */
  start(program = this.#program): void {
    const child = spawn(process.execPath, [...program, ...this.#arguments], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const note = (chunk: Buffer): void => void (this.#output += chunk.toString());
    child.stdout.on('data', note);
    child.stderr.on('data', note);
    this.#process = child;
  }

  /**
   * Waits until the node votes and has caught up. Before that, the others may be a cluster that survives no
   * failure.
   */
  async whenReady(): Promise<void> {
    await until(`${this.id} is ready`, () => {
      this.assertRunning();
      return this.isReady();
    }).catch((cause: unknown) => {
      throw new Error(`${String(cause)}\nthe last response of /readyz: ${this.#readiness}`, { cause });
    });
  }

  async isReady(): Promise<boolean> {
    const headers = { authorization: `Bearer ${process.env['DECORAFT_MONITOR_TOKEN']}` };
    const response = await fetch(`http://${this.address}/readyz`, { headers }).catch(() => undefined);
    this.#readiness = (await response?.text().catch(() => undefined)) ?? 'none';
    return response?.ok === true;
  }

  /** Returns 0 while the node does not respond. */
  async readAppliedIndex(): Promise<number> {
    const metrics = await fetch(`http://${this.address}/metrics`)
      .then((response) => response.text())
      .catch(() => '');
    return Number(/^decoraft_\w*applied_index\S* (\d+)/m.exec(metrics)?.[1] ?? 0);
  }

  /**
   * Sends a signal, SIGKILL by default, and waits until the process has exited and its output is complete.
   */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const child = this.#process;
    if (!child || !this.isRunning) return;
    const gone = new Promise<void>((resolve) => child.once('close', () => resolve()));
    child.kill(signal);
    await gone;
  }

  /** Sends a signal that does not end the process. */
  signal(signal: 'SIGSTOP' | 'SIGCONT' | 'SIGUSR2'): void {
    this.#process?.kill(signal);
  }
}

/**
 * Ports come from below the range that operating systems assign, so that no other socket gets the port of a
 * node that is down. A process reserves a block of ports by listening on the first one, so no two processes
 * get the same port.
 */
const FIRST_PORT = 11_000;
const END_PORT = 32_000;
const BLOCK_SIZE = 100;
const freePorts = findFreePorts();

async function* findFreePorts(): AsyncGenerator<number, never> {
  for (let first = FIRST_PORT; first < END_PORT; first += BLOCK_SIZE) {
    if (!(await tryListen(first))) continue;
    for (let port = first + 1; port < first + BLOCK_SIZE; port++) {
      const server = await tryListen(port);
      if (!server) continue;
      await once(server.close(), 'close');
      yield port;
    }
  }
  throw new Error(`no port from ${FIRST_PORT} to ${END_PORT} is free`);
}

/** Returns a server that does not keep the process alive; `undefined` if the port is in use. */
async function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer();
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening');
    return server.unref();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return undefined;
    throw error;
  }
}

/** Returns an address with a free port for each ID. */
export async function freePeers(ids: readonly string[] = ['a', 'b', 'c']): Promise<Record<string, string>> {
  const peers: Record<string, string> = {};
  for (const id of ids) peers[id] = `127.0.0.1:${(await freePorts.next()).value}`;
  return peers;
}

/** Polls until `condition` returns a value. Throws after `limitMs`. */
export async function until<Value>(
  what: string,
  condition: () => Promise<Value | undefined | false> | Value | undefined | false,
  limitMs = 60_000,
): Promise<Value> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    const value = await condition();
    if (value !== undefined && value !== false) return value;
    if (performance.now() > deadline) throw new Error(`timed out after ${limitMs} ms: ${what}`);
    await pause(POLL_MS);
  }
}
