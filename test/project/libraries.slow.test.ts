/** Libraries that keep something between calls in plain JavaScript, in a released project on nodes in production. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram, createLibrary, deploy, type Program } from './deployment.js';
import { Project } from './project.js';

const FILES = {
  ...createLibrary(
    'toolbox',
    `const host = Math.random();
let count = 0;
export const createId = () => host + '-' + count++;
export const overlay = (target, source) => Object.assign(target, source);`,
    'export function createId(): string; export function overlay<Target>(target: Target, source: object): Target;',
  ),
  'src/customer.machine.ts': `import { cmd, qry, StateMachine } from 'decoraft';
import { createId, overlay } from 'toolbox';
const BLANK = { street: 'unknown' };
export class Customer extends StateMachine {
  private orders: string[] = [];
  private entered: { street?: string } = {};
  @cmd order(): string { this.orders.push(createId()); return this.orders.at(-1)!; }
  @qry list(): string[] { return this.orders; }
  @cmd move(street: string): void { this.entered = { street }; }
  @qry street(): string { return overlay(BLANK, this.entered).street; }
}`,
  'program.ts': `import { entities } from 'decoraft/server';
import { CustomerClient } from './src/generated/customer.client.js';
import { Customer } from './src/generated/operations.js';
export const createMachines = () => ({ customers: entities(Customer) });
export const open = (cluster) => CustomerClient.entities(cluster, 'customers');`,
};

interface Customers {
  get(key: string): Record<'list' | 'move' | 'order' | 'street', (...args: string[]) => Promise<unknown>>;
}

const project = new Project(FILES);
/** All nodes and restarts share its modules, so a counter that lasted would differ in each run of a command. */
let program: Program<Customers>;

beforeAll(async () => {
  vi.stubEnv('NODE_ENV', 'production');
  program = await buildProgram(project, 'first');
});

afterAll(() => {
  vi.unstubAllEnvs();
  project.remove();
});

function createCluster(): VirtualCluster {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  return cluster;
}

it('a node that crashes after a snapshot repeats the IDs that it has acknowledged', async () => {
  const cluster = createCluster();
  const ada = (await deploy(cluster, program)).get('ada');
  const first = await cluster.during(ada.order());
  await cluster.during(cluster.node('a').takeSnapshot());
  const second = await cluster.during(ada.order());
  await cluster.pass(1_000);
  await cluster.stopNode('a');

  const restarted = (await deploy(cluster, program)).get('ada');
  expect(await cluster.during(restarted.list())).toEqual([first, second]);
});

it('no node diverges when a follower restarts, and then the leader crashes', async () => {
  const cluster = createCluster();
  const ids = ['a', 'b', 'c'];
  const peers = Object.fromEntries(ids.map((id) => [id, cluster.address(id)]));
  const start = (id: string) => cluster.startNode(id, { peers, machines: program.createMachines() });
  for (const id of ids) await start(id);
  await cluster.leadBy('a');
  const ada = program.open(await cluster.connect({}, Object.values(peers))).get('ada');
  const acknowledged = new Set<unknown>();
  const orderTwice = async (): Promise<void> => {
    for (const id of await cluster.during(Promise.all([ada.order(), ada.order()]))) acknowledged.add(id);
    await cluster.pass(500);
  };

  await orderTwice();
  await cluster.closeNode('b');
  await start('b');
  await orderTwice();
  await cluster.stopNode('a');
  await orderTwice();

  expect(acknowledged.size).toBe(6);
  expect(await cluster.during(ada.list())).toEqual([...acknowledged]);
  for (const id of ['b', 'c'])
    expect(cluster.node(id).groupStatus.node!.verification.divergence).toBeUndefined();
});

it('a library that changes a constant shows no user the data of another', async () => {
  const cluster = createCluster();
  const customers = await deploy(cluster, program);
  await cluster.during(customers.get('ada').move('Mill Lane'));
  expect(await cluster.during(customers.get('ada').street())).toBe('Mill Lane');
  expect(await cluster.during(customers.get('eve').street())).toBe('unknown');
});
