import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Project } from '../../test/project/project.js';
import { freePeers } from '../../test/support/node-process.js';
import type { Rig } from '../durable/rig.js';

/** The marketplace as a user deploys it. Unlike fixtures, released machines pay for their guards. */
export class Release {
  readonly project = new Project(
    Object.fromEntries(
      ['market.machine.ts', 'node.ts'].map((file) => [
        file,
        readFileSync(join(import.meta.dirname, file), 'utf8'),
      ]),
    ),
  );
  /** The path of the bundled `node.ts`. */
  program = '';

  constructor() {
    process.on('exit', () => this.project.remove());
  }

  /** Releases the current sources of the project. */
  async build(): Promise<this> {
    await this.project.decoraft('release market.machine.ts');
    this.program = await this.project.bundle('node.ts', 'release');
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
