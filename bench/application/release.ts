import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';
import type { Rig } from '../durable/rig.js';

/** An application as a user deploys it. Unlike fixtures, released machines pay for their guards. */
export class Release {
  readonly project: Project;
  /** The path of the bundled `node.ts`. */
  program = '';
  #buildCount = 0;

  /** @param folder A folder of `bench/` with the classes, and with a `node.ts`. */
  constructor(folder = 'application') {
    const root = join(import.meta.dirname, '..', folder);
    const names = readdirSync(root).filter((name) => name === 'node.ts' || name.endsWith('.machine.ts'));
    this.project = new Project(
      Object.fromEntries(names.map((name) => [name, readFileSync(join(root, name), 'utf8')])),
    );
    process.on('exit', () => this.project.remove());
  }

  /** Releases the current sources of the project. */
  async build(): Promise<this> {
    await this.project.decoraft('release *.machine.ts');
    this.program = await this.project.bundle('node.ts', `release-${++this.#buildCount}`);
    return this;
  }

  /** Returns the addresses of the nodes when all are ready. */
  async startNodes(rig: Rig, count: number, more: object = {}): Promise<string[]> {
    const peers = await freePeers(['a', 'b', 'c'].slice(0, count));
    for (const id of Object.keys(peers)) {
      const options = { id, peers, dataDir: join(rig.directory, id), ...more };
      rig.start([process.execPath, this.program], { BENCH_OPTIONS: JSON.stringify(options) });
    }
    for (const address of Object.values(peers)) await rig.request(`http://${address}/readyz`);
    return Object.values(peers);
  }
}
