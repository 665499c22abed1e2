import type { RunStatus, StateMachine } from 'decoraft';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { call } from '../rigs/swarm/feature.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { Project } from './project.js';

const CASES = [
  { code: "throw new RangeError('sold out')", state: 'failed' },
  { code: "throw TypeError(...(['sold out'] as [string]))", state: 'failed' },
  { code: 'throw createError()', state: 'failed' },
  { code: "'seat'.repeat(-1)", state: 'paused' },
  { code: "try { JSON.parse('{'); } catch (error) { throw error; }", state: 'paused' },
  { code: 'misuse()', state: 'paused' },
].map((each, at) => ({ ...each, at }));

const project = new Project({
  'src/node_modules/strict/package.json': '{ "name": "strict", "version": "1.0.0", "type": "module" }',
  'src/node_modules/strict/index.d.ts': 'export function misuse(): void;',
  'src/node_modules/strict/index.js': "export function misuse() { throw new TypeError('expected a list'); }",
  'src/fail.ts': `import { misuse } from 'strict';
const createError = () => new SyntaxError('sold out');
export function fail(at: number): void { ${CASES.map(({ at, code }) => `if (at === ${at}) { ${code} }`).join('\n')} }`,
  'src/purse.machine.ts': `import { cmd, qry, StateMachine } from 'decoraft';
import { fail } from './fail.js';
export class Purse extends StateMachine {
  private cents = 0;
  @cmd charge(cents: number): number { return (this.cents += cents); }
  @cmd sell(at: number): void { fail(at); }
  @qry check(at: number): boolean { fail(at); return true; }
}`,
  'src/sale.machine.ts': `import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { fail } from './fail.js';
import { Purse } from './purse.machine.js';
export class Sale extends Workflow {
  @workflow *run(place: string, at: number): Steps<void> {
    const purse = this.call(Purse, 'purses', this.key);
    yield* purse.charge(5).withUndo(() => purse.charge(-5));
    if (place === 'command') yield* purse.sell(at);
    else if (place === 'query') yield* this.query(Purse, 'purses', this.key).check(at);
    else fail(at);
  }
}`,
  'program.ts': "export * from './src/generated/operations.js';",
});
const cluster = new VirtualCluster();

beforeAll(async () => {
  await project.decoraft('release');
  const program: Record<'Purse' | 'Sale', new () => StateMachine> = await import(
    await project.bundle('program.ts', 'first')
  );
  const machines = { purses: entities(program.Purse), sales: entities(program.Sale) };
  await cluster.startNode('a', { peers: { a: 'host-a:1' }, machines });
}, 120_000);

afterAll(() => cluster.close().finally(() => project.remove()));

it.for(CASES)('after $code, a run that has charged is $state', async ({ at, state }) => {
  const client = await cluster.connect({}, ['host-a:1']);
  for (const place of ['command', 'query', 'workflow']) {
    const key = `${place}-${at}`;
    const sale = call(client, 'sales', key);
    await cluster.during(sale.run('start', place, at));
    await cluster.pass(500);
    const status = await cluster.during(sale.read<RunStatus>('status'));
    const cents = await cluster.during(call(client, 'purses', key).run('charge', 0));
    const refunded = { cents: 0, error: { message: expect.stringContaining('sold out') } };
    expect({ ...status, cents, place }).toMatchObject({
      place,
      state,
      ...(state === 'failed' ? refunded : { cents: 5 }),
    });
  }
});
