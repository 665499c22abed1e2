/** Runs nodes inside a dev server, and restarts them with new code and the same state. */
import { getErrorMessage } from 'decoraft/internal/base';
import type { DecoraftNode, NodeOptions } from 'decoraft/server';

/** The parts of vite's dev server that load server code. */
export interface ModuleServer {
  readonly resolvedUrls: { readonly local: readonly string[] } | null;
  readonly environments: {
    readonly ssr: {
      readonly moduleGraph: { getModulesByFile(path: string): unknown; invalidateAll(): void };
    };
  };
  ssrLoadModule(path: string): Promise<Record<string, unknown>>;
}

export class DevNodes {
  readonly #server: ModuleServer;
  readonly #entry: string;
  readonly #secret: string | undefined;
  readonly #print: (line: string) => void;
  #nodes: readonly DecoraftNode[] = [];
  /** Restarts run one after the other. Never rejects. */
  #queue: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /** @param entry Absolute path of the module that exports the options of the nodes. */
  constructor(
    server: ModuleServer,
    entry: string,
    secret: string | undefined,
    print: (line: string) => void,
  ) {
    this.#print = print;
    this.#server = server;
    this.#entry = entry;
    this.#secret = secret;
  }

  /** Whether the nodes run code from this file. */
  uses(path: string): boolean {
    return (
      this.#server.environments.ssr.moduleGraph.getModulesByFile(path.replaceAll('\\', '/')) !== undefined
    );
  }

  /** If the new code does not load, rejects and leaves the nodes running. */
  restart(): Promise<void> {
    const restarted = this.#queue.then(() => (this.#isClosed ? undefined : this.#restart()));
    this.#queue = restarted.catch(() => undefined);
    return restarted;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await (this.#queue = this.#queue.then(() => this.#stop()));
  }

  async #restart(): Promise<void> {
    const { CONSOLE_SERVICE, startNode } = await import('decoraft/internal/server');
    this.#server.environments.ssr.moduleGraph.invalidateAll();
    const { default: all } = await this.#server.ssrLoadModule(this.#entry);
    if (!Array.isArray(all))
      throw new Error(
        `the default export of ${this.#entry} must be an array with the startNode options of each node`,
      );
    const wasRunning = this.#nodes.length > 0;
    await this.#stop();
    const origins = (this.#server.resolvedUrls?.local ?? []).map((url) => new URL(url).origin);
    const results = await Promise.allSettled(
      all.map((options: NodeOptions) =>
        startNode({
          handleSignals: false,
          secret: this.#secret,
          ...options,
          origins: [...origins, ...(options.origins ?? [])],
        }),
      ),
    );
    this.#nodes = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    const shown = this.#nodes.find(({ server }) =>
      server.services().some(({ name }) => name === CONSOLE_SERVICE),
    );
    if (shown && !wasRunning) this.#print(`  ➜  Console: http://${shown.address}/console`);
    const cause: unknown = results.find((result) => result.status === 'rejected')?.reason;
    if (cause === undefined) return;
    const remedy =
      'If the state does not fit the new code, undo the change, or delete the data directories and save again.';
    throw new Error(`a node did not start: ${getErrorMessage(cause)}\n    ${remedy}`, { cause });
  }

  async #stop(): Promise<void> {
    const replicas = this.#nodes.flatMap(({ groups }) => [...groups.values()]);
    await Promise.allSettled(replicas.map((raft) => raft.close({ handOver: false })));
    await Promise.allSettled(this.#nodes.map((node) => node.close()));
    this.#nodes = [];
  }
}
