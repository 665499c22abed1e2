/** A node meets releases that it has never run. */
import type { Cluster } from 'decoraft/client';
import { expect, it, onTestFinished } from 'vitest';
import { call } from '../rigs/swarm/feature.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram, createLibrary, deploy } from './deployment.js';
import { Project } from './project.js';

const SOURCE = 'src/till.machine.ts';
const TILL = `import { cmd, field, StateMachine } from 'decoraft';
import { rate } from 'rules';
export class Till extends StateMachine {
  private count0 = 0;
  @cmd sell(): number { return (this.count0 += rate(0)); }
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { Till } from './src/generated/operations.js';
export const createMachines = () => ({ tills: entities(Till) });
export const open = (cluster: unknown) => cluster;`;

const RATE_COUNT = 2_000_000;
const LIBRARY_BYTES = 8 * RATE_COUNT;

it(
  'does not hold the libraries of the releases through which an entity migrates',
  { tags: 'long' },
  async () => {
    const { cluster, project, sell } = await start();
    // No call may wait for this library, so only the releases in between have it.
    project.write(createRules(RATE_COUNT));
    for (let version = 1; version <= 3; version++) {
      await project.decoraft('release');
      renameField(project, version);
    }
    project.write(createRules(1));
    const program = await buildProgram<Cluster>(project, 'last');
    const before = measureHeap();
    expect(await sell(await deploy(cluster, program))).toBe(2);
    expect(measureHeap() - before).toBeLessThan(LIBRARY_BYTES);
  },
);

it('names a release that a migration needs, but that throws while it loads', async () => {
  const { cluster, project } = await start();
  project.write({ [SOURCE]: `${TILL}\nif ('isOtherHost' in Reflect) JSON.parse('{');` });
  await project.decoraft('release');
  renameField(project, 1);
  const program = await buildProgram(project, 'last');
  // `decoraft release` has loaded the code, so it can only fail on a computer that differs.
  Object.assign(Reflect, { isOtherHost: true });
  onTestFinished(() => void Reflect.deleteProperty(Reflect, 'isOtherHost'));
  await expect(deploy(cluster, program)).rejects.toThrow(
    /release 2 of application fails while it loads: .*JSON.*--discard/,
  );
});

it('explains a rename that the generator could not follow', async () => {
  const { cluster, project } = await start();
  project.replace(SOURCE, 'sell', 'charge');
  for (const file of [SOURCE, 'program.ts']) project.replace(file, 'Till', 'Desk');
  await expect(deploy(cluster, await buildProgram(project, 'last'))).rejects.toThrow(
    'with the class Till, but this build registers the new class Desk',
  );
});

async function start() {
  const project = new Project({ [SOURCE]: TILL, 'program.ts': PROGRAM, ...createRules(1) });
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close().finally(() => project.remove()));
  const sell = (client: Cluster) => cluster.during(call(client, 'tills', 'a').run('sell'));
  await sell(await deploy(cluster, await buildProgram<Cluster>(project, 'first')));
  return { cluster, project, sell };
}

function createRules(count: number) {
  const code = `const rates = new Array(${count}).fill(1); export const rate = (at) => rates[at];`;
  return createLibrary('rules', code, 'export function rate(at: number): number;');
}

function renameField(project: Project, version: number): void {
  const renamed = TILL.replaceAll('count0', `count${version}`);
  project.write({ [SOURCE]: renamed.replace('private', `@field({ was: 'count${version - 1}' }) private`) });
}

function measureHeap(): number {
  globalThis.gc!();
  return process.memoryUsage().heapUsed;
}
