import { cpSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';
import type { Rig } from '../durable/rig.js';
import { NODE_FLAGS } from '../support/processes.js';

const isCopied = (path: string): boolean => !['node_modules', 'tsconfig.json'].includes(basename(path));

/** A copy of a benchmark's project, bundled as a user deploys it. An edit of the copy becomes its next release. */
export class Release {
  readonly project: Project;
  /** The path of the bundled `node.ts`. */
  program = '';
  #buildCount = 0;

  /** @param folder A folder of `bench/` with the classes, and with a `node.ts`. */
  constructor(folder = 'application') {
    const root = join(import.meta.dirname, '..', folder);
    const base = join(root, '../../tsconfig.base.json');
    this.project = new Project({
      'tsconfig.json': JSON.stringify({ extends: base, include: ['*.machine.ts'] }),
    });
    cpSync(root, this.project.root, { recursive: true, filter: isCopied });
    process.on('exit', () => this.project.remove());
  }

  /** Releases the changes of the project, if it has any, and bundles its node. */
  async build(): Promise<this> {
    await this.project.decoraft('release');
    this.program = await this.project.bundle('node.ts', `release-${++this.#buildCount}`);
    return this;
  }

  /** Returns the addresses of the nodes when all are ready. */
  async startNodes(rig: Rig, count: number, more: object = {}): Promise<string[]> {
    const peers = await freePeers(['a', 'b', 'c'].slice(0, count));
    for (const id of Object.keys(peers)) {
      const options = { id, peers, dataDir: join(rig.directory, id), ...more };
      rig.start([process.execPath, ...NODE_FLAGS, this.program], { BENCH_OPTIONS: JSON.stringify(options) });
    }
    for (const address of Object.values(peers)) await rig.request(`http://${address}/readyz`);
    return Object.values(peers);
  }
}
