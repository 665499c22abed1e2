/** Edits that are harmless alone, and once lost or changed data together. */
import type { StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { copyFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { Project } from './project.js';

interface Meter {
  add(amount: number): Promise<number>;
  get(): Promise<unknown>;
}

const ADD = 'private n = 0; @cmd add(amount: number): number { return (this.n += amount); }';
const migrate = (body: string): string =>
  `override migrate(old: MeterState1): Partial<MeterState2> { ${body} }`;

let project: Project;
let cluster: VirtualCluster;
let builds = 0;

beforeEach(() => {
  project = new Project({ 'meter.machine.ts': '' });
  cluster = new VirtualCluster();
});

afterEach(async () => {
  await cluster.close();
  project.remove();
});

function edit(members: string, command = 'release', exitCode = 0): Promise<string> {
  project.write({
    'meter.machine.ts': `import { cmd, field, qry, StateMachine } from 'decoraft';
import type { MeterState1, MeterState2 } from './generated/meter.state.js';
export class Meter extends StateMachine { ${members} }`,
  });
  return project.decoraft(command, exitCode);
}

/** Restarts the node with the current build. With arguments, the meter is a single machine, and else an entity. */
async function deploy(args?: string): Promise<Meter> {
  project.write({
    'build.ts': `import { entities } from 'decoraft/server';
import { MeterClient } from './generated/meter.client.js';
import { Meter } from './generated/operations.js';
export const meter = ${args ? `new Meter(${args})` : 'entities(Meter)'};
export const open = (cluster) => ${args ? "new MeterClient(cluster, 'meter')" : "MeterClient.entities(cluster, 'meter').get('a')"};`,
  });
  const path = await project.bundle('build.ts', String(builds++));
  const { meter, open } = (await import(path)) as { meter: StateMachine; open: (cluster: Cluster) => Meter };
  await cluster.closeNode('a');
  await cluster.startNode('a', { peers: { a: 'host-a:1' }, machines: { meter } });
  const client = open(await cluster.connect({}, ['host-a:1']));
  await cluster.pass(1_000);
  return { add: (amount) => cluster.during(client.add(amount)), get: () => cluster.during(client.get()) };
}

it(
  'a failed migration stays failed until its repair, also after a wider type and another migration',
  { tags: 'long' },
  async () => {
    await edit(ADD);
    await (await deploy()).add(5);
    const failing = migrate('return { unit: ["cm"][old.n] };');
    await edit(`${ADD} private unit = ''; ${failing}`);
    await expect((await deploy()).add(1)).rejects.toThrow('cannot wake');
    const later = `@field({ was: 'n' }) ${ADD.replaceAll(/\bn\b/g, 'sum')} private unit: string | undefined = '';`;
    await edit(`${ADD} private unit: string | undefined = ''; ${failing}`);
    await expect((await deploy()).add(1)).rejects.toThrow('cannot wake');
    await edit(later);

    const repaired = later + migrate('return { n: 100 * old.n };');
    expect(await edit(repaired, 'release', 1)).toContain('run `npx decoraft release --repair`');
    await edit(repaired, 'release --repair');
    await project.decoraft('release --check');
    expect(await (await deploy()).add(0)).toBe(500);
  },
);

it(
  'refuses to drop a field that only shares a name, and to undo a migration by its source alone',
  { tags: 'long' },
  async () => {
    const first = `${ADD} private total = 0; private orders: { total: number }[] = [];`;
    await edit(first);
    const second = `${ADD} private orders: number[] = []; ${migrate('return { orders: old.orders.map((order) => order.total) };')}`;
    expect(await edit(second, 'release', 1)).toContain('field-dropped  Meter.total');
    await edit(`${ADD} static override readonly dropped = ['orders', 'total'];`);
    expect(await edit(first, 'release', 1)).toContain('migration-undone');
  },
);

it(
  'an entity keeps the initial value of a later field when that changes, also after pruning',
  { tags: 'long' },
  async () => {
    const withCredit = (credit: number): string =>
      `${ADD} private credit = ${credit}; @qry get(): number { return this.credit; }`;
    await edit(ADD);
    await (await deploy()).add(1);
    await edit(withCredit(0));
    await deploy();
    copyFileSync(project.path('decoraft.lock.json'), project.path('deployed.json'));
    await project.decoraft('release --prune deployed.json');
    await edit(withCredit(100));
    expect(await (await deploy()).get()).toBe(0);
  },
);

it(
  'a query that was corrected in a release stays correct during the next upgrade',
  { tags: 'long' },
  async () => {
    const masked = `${ADD} @qry get(): string { return 'masked'; }`;
    await edit(masked.replace('masked', 'secret'));
    await edit(masked);
    await deploy();
    await cluster.during(cluster.node('a').holdUpgrades());
    await edit(masked.replace('+=', '-='));
    const meter = await deploy();
    expect([await meter.add(1), await meter.get()]).toEqual([1, 'masked']);
  },
);

it(
  'an old class receives its own arguments, and none may hide data next to a function',
  { tags: 'long' },
  async () => {
    await edit(`${ADD} private a: string; constructor(unit: string) { super(); this.a = unit.trim(); }`);
    await (await deploy("'cm'")).add(1);
    await edit(
      `${ADD} @field({ was: 'a' }) private b: string; constructor(options: { unit: string }) { super(); this.b = options.unit; }`,
    );
    await expect(deploy("{ unit: 'cm', log() {} }")).rejects.toThrow('argument 1 of');
    expect(await (await deploy("{ unit: 'cm' }")).add(1)).toBe(2);
    expect(cluster.node('a').versions['meter']).toBe(2);
  },
);
