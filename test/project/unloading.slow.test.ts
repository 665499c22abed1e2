/** A node only has an old release in its heap while it needs that code. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Cluster } from 'decoraft/client';
import { getDefinition } from 'decoraft/internal/state-machine';
import { expect, it, onTestFinished, vi } from 'vitest';
import { call } from '../rigs/swarm/feature.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram, createLibrary, deploy } from './deployment.js';
import { Project } from './project.js';

const MACHINES = `import { cmd, event, index, qry, ref, StateMachine, sub, table } from 'decoraft'; import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import { rate } from 'rules';
export class Account extends StateMachine {
  private cents = 0;
  private fees = table<number, number>();
  @sub onCharged = event<() => number>();
  @cmd charge(): void { this.cents += rate(); this.fees.set(this.cents, rate()); this.onCharged().notify(rate()); }
  @qry read(): number { return this.cents; }
  @index byCents() { return { key: this.cents }; }
}
export class Till extends StateMachine {
  private sales: { rate: number }[] = [];
  @cmd sell(key: string): void { this.sales.push({ rate: rate() }); ref(Account, 'accounts', key).charge(); }
  @qry read(): number { return rate(); }
}
export class Quote extends Workflow {
  @workflow *run(): Steps<number> { yield* this.receive(this.accept, { timeoutMs: 86_400_000 }); return rate(); }
  @signal accept(): void {}
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { Account, Quote, Till } from './src/generated/operations.js';
export const createMachines = () => ({ accounts: entities(Account), quotes: entities(Quote), till: new Till() });
export const open = (cluster: unknown) => cluster;`;

it('a node frees the old release after a switch, and loads it only for its runs', async () => {
  const project = new Project({ 'src/shop.machine.ts': MACHINES, 'program.ts': PROGRAM });
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close().finally(() => project.remove()));
  const build = (rate: number) => {
    project.write(
      createLibrary('rules', `export const rate = () => ${rate};`, 'export function rate(): number;'),
    );
    return buildProgram<Cluster>(project, `rate-${rate}`);
  };
  await deploy(cluster, await build(1));
  await cluster.during(cluster.node('a').holdUpgrades());

  const program = await build(2);
  const first = getDefinition(program.createMachines()['quotes']!.constructor).releases![0]!;
  const client = await deploy(cluster, program);
  const charges: unknown[] = [];
  await cluster.during(call(client, 'accounts', 'ada').listen('onCharged', (rate) => charges.push(rate)));
  for (const caller of [call(client, 'till'), call(client, 'accounts', 'ada')])
    caller.watch('read').subscribe(() => undefined);
  for (const key of ['ada', 'bob']) {
    await cluster.during(call(client, 'till').run('sell', key));
    await cluster.during(call(client, 'quotes', key).run('start'));
  }
  // Each class keeps all others of its release alive.
  const replaced = new WeakRef(first.load());
  const { replica } = cluster.node('a').groupStatus;
  const sweeps: number[] = [];
  cluster.node('a').on('versionChanged', () => sweeps.push(replica.sweeps.nextDueMs));
  await cluster.during(cluster.node('a').releaseUpgrades());
  await cluster.until('the switch', () => cluster.node('a').releases['till'] === 2);
  await cluster.pass(2_000);
  expect(await isCollected(replaced)).toBe(true);
  expect(new Set(sweeps)).toEqual(new Set([Infinity]));
  await cluster.during(call(client, 'till').run('sell', 'ada'));
  await cluster.until('the subscription continues', () => charges.join() === '1,2');

  const quote = call(client, 'quotes', 'ada');
  await cluster.during(quote.run('accept'));
  await cluster.pass(100);
  expect(await cluster.during(quote.read('status'))).toMatchObject({ result: 1 });
  const pinned = new WeakRef(first.load());
  expect(await isCollected(pinned)).toBe(false);
  await cluster.pass(32_000, 100);
  expect(await isCollected(pinned)).toBe(true);

  // The run of bob still waits.
  await cluster.during(cluster.node('a').takeSnapshot());
  const load = vi.spyOn(first, 'load');
  await deploy(cluster, program);
  expect(load).not.toHaveBeenCalled();
});

async function isCollected(target: WeakRef<object>): Promise<boolean> {
  // A weak reference keeps its target until the end of the turn.
  await nextTurn();
  globalThis.gc!();
  return target.deref() === undefined;
}
