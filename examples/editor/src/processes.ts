/** Runs the nodes and servers on this computer. In production, your process manager sets the same variables. */
import { createSecret } from 'decoraft/server';
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export class Processes {
  readonly secret: string = createSecret();
  /** By address. */
  readonly running: Map<string, ChildProcess> = new Map();
  readonly nodes: readonly string[];
  readonly #pageOrigin: string;

  constructor(nodes: readonly string[], pageOrigin: string) {
    this.nodes = nodes;
    this.#pageOrigin = pageOrigin;
  }

  async startNodes(dataDir: string): Promise<void> {
    const DECORAFT_PEERS = this.nodes.map((address, at) => `n${at}=${address}`).join();
    const start = (address: string, at: number) =>
      this.#start('node.js', address, {
        DECORAFT_ID: `n${at}`,
        DECORAFT_DATA: join(dataDir, `n${at}`),
        DECORAFT_PEERS,
      });
    await Promise.all(this.nodes.map(start));
  }

  startServer(address: string): Promise<void> {
    return this.#start('server.js', address, {
      DECORAFT_ADDRESSES: this.nodes.join(),
      DECORAFT_LISTEN: address,
    });
  }

  kill(): void {
    for (const child of this.running.values()) child.kill('SIGKILL');
  }

  /** Resolves when the process is ready. */
  async #start(program: string, address: string, variables: Record<string, string>): Promise<void> {
    const env = { ...process.env, ...variables, DECORAFT_SECRET: this.secret, PAGE_ORIGIN: this.#pageOrigin };
    const child = fork(join(import.meta.dirname, program), { env, execArgv: [] });
    this.running.set(address, child);
    while (
      !(await fetch(`http://${address}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ))
    ) {
      if (child.exitCode !== null)
        throw new Error(`${program} at ${address} has exited; see its message above`);
      await sleep(100);
    }
  }
}
