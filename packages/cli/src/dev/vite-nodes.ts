/** Runs nodes inside a dev server, for `loop.ts`. */
import { getErrorMessage } from 'decoraft/internal/base';
import type { CurrentDrafts } from 'decoraft/internal/server';
import type { DecoraftNode, NodeOptions } from 'decoraft/server';
import { resolve } from 'pathe';
import type { DevProgram, ImportGraph } from './loop.js';

interface LoadedModule {
  readonly file: string | null;
  readonly importedModules: ReadonlySet<LoadedModule>;
}

/** The parts of vite's dev server that load server code. */
export interface ModuleServer {
  readonly resolvedUrls: { readonly local: readonly string[] } | null;
  readonly environments: {
    readonly ssr: {
      readonly moduleGraph: {
        getModulesByFile(path: string): ReadonlySet<LoadedModule> | undefined;
        invalidateAll(): void;
      };
    };
  };
  ssrLoadModule(path: string): Promise<Record<string, unknown>>;
}

export class DevNodes implements DevProgram {
  readonly #server: ModuleServer;
  readonly #entry: string;
  readonly #secret: string | undefined;
  readonly #print: (line: string) => void;
  #nodes: readonly DecoraftNode[] = [];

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
    return this.#findModules(path).length > 0;
  }

  #findModules(path: string): readonly LoadedModule[] {
    return [...(this.#server.environments.ssr.moduleGraph.getModulesByFile(path) ?? [])];
  }

  readGraph(): ImportGraph | undefined {
    if (this.#nodes.some(({ raft }) => raft.groupStatus.phase === 'stopped')) return undefined;
    const listImports = (path: string): readonly string[] =>
      this.#findModules(path)
        .flatMap(({ importedModules }) => [...importedModules])
        .flatMap(({ file }) => (file === null ? [] : resolve(file)));
    return { entries: [this.#entry], listImports };
  }

  async offer(drafts: CurrentDrafts): Promise<void> {
    const { offerDrafts } = await import('decoraft/internal/server');
    for (const node of this.#nodes) offerDrafts(node, drafts);
  }

  /** If the new code does not load, rejects and leaves the nodes running. */
  async restart(): Promise<void> {
    const { CONSOLE_SERVICE, startNode } = await import('decoraft/internal/server');
    this.#server.environments.ssr.moduleGraph.invalidateAll();
    const { default: all } = await this.#server.ssrLoadModule(this.#entry);
    if (!Array.isArray(all))
      throw new Error(
        `the default export of ${this.#entry} must be an array with the startNode options of each node`,
      );
    const wasRunning = this.#nodes.length > 0;
    await this.stop();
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

  async stop(): Promise<void> {
    const replicas = this.#nodes.flatMap(({ groups }) => [...groups.values()]);
    await Promise.allSettled(replicas.map((raft) => raft.close({ handOver: false })));
    await Promise.allSettled(this.#nodes.map((node) => node.close()));
    this.#nodes = [];
  }
}
