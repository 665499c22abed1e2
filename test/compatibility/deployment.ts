import { createToken } from 'decoraft/server';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { freePeers, NodeProcess } from '../support/node-process.js';
import type { Request, Results, Selection } from './application/client/main.js';
import { type Project, SECRET } from './project.js';

/** The groups after the split. */
export const GROUPS = ['main', 'branches', 'branches--2'];

/** A cluster of the application. Each node and each client may run another project, and so another build. */
export class Deployment {
  readonly nodes: readonly NodeProcess[];
  /** The URL of the continuous backup. */
  readonly backup: string;
  readonly variables: Readonly<Record<string, string>>;
  readonly #folder: string;

  private constructor(folder: string, peers: Readonly<Record<string, string>>) {
    this.#folder = folder;
    this.backup = pathToFileURL(join(folder, 'backup')).href;
    const more = {
      secret: SECRET,
      backup: { to: this.backup, key: SECRET },
      // Small segments keep a recording small. Frequent checks put many hashes of the state into the log.
      segmentBytes: 32_768,
      settings: { stateCheckEntries: 20, electionTicks: 40 },
    };
    this.nodes = Object.keys(peers).map((id) => new NodeProcess(id, join(folder, id), peers, { more }));
    this.variables = {
      DECORAFT_ADDRESSES: Object.values(peers).join(),
      DECORAFT_SECRET: SECRET,
      DECORAFT_BACKUP_KEY: SECRET,
    };
  }

  /** Starts no node. The data directory of each node is `folder/ID`. */
  static async create(folder: string, ids = ['a']): Promise<Deployment> {
    mkdirSync(folder, { recursive: true });
    return new Deployment(folder, await freePeers(ids));
  }

  async start(project: Project, nodes = this.nodes): Promise<void> {
    const production = '--import=data:text/javascript,process.env.NODE_ENV="production"';
    for (const node of nodes) node.start([production, project.path('dist/node.js')]);
    await Promise.all(nodes.map((node) => node.whenReady()));
  }

  /** Runs the command line of a project. */
  decoraft(project: Project, ...args: string[]): Promise<string> {
    return project.run([project.command, ...args], this.variables);
  }

  /** Runs one step of the topics in `application/client/`, with the client of a project. */
  async runStep(
    project: Project,
    step: Request['step'],
    notes: Results,
    selection: Selection = {},
  ): Promise<Results> {
    const requestPath = join(this.#folder, 'request.json');
    const resultPath = join(this.#folder, 'result.json');
    writeFileSync(requestPath, JSON.stringify({ step, notes, ...selection } satisfies Request));
    const variables = { ...this.variables, BACKUP: this.backup, COMMAND: project.command };
    await project.run(['dist/client/main.js', requestPath, resultPath], variables);
    return JSON.parse(readFileSync(resultPath, 'utf8')) as Results;
  }

  /** A node that has diverged copies the state of another one, so only its output shows the difference. */
  listDivergences(): readonly string[] {
    return this.nodes.flatMap(({ output }) => output.match(/^.*(?:diverge|differ).*$/gm) ?? []);
  }

  async kill(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.kill()));
  }
}

/** Returns the active version of the semantics in each group of a node. */
export async function listSemantics({ address }: NodeProcess): Promise<number[]> {
  const token = await createToken({ secret: SECRET, id: 'test', roles: ['decoraft:admin'] });
  const response = await fetch(`http://${address}/metrics`, {
    headers: { authorization: `Bearer ${token}` },
  });
  const lines = (await response.text()).matchAll(
    /^decoraft_machine_version.*"decoraft.semantics".* (\d+)$/gm,
  );
  return Array.from(lines, ([, version]) => Number(version));
}
