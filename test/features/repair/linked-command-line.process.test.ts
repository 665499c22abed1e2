/** A wrong fee in a transfer, with real releases, a node process and the command line. */
import { pathToFileURL } from 'node:url';
import { connect } from 'decoraft/client';
import { openSource } from 'decoraft/internal/features/replay';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Project } from '../../project/project.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { call } from '../../rigs/swarm/feature.js';

const ACCOUNT = `import { cmd, qry, ref, StateMachine } from 'decoraft';
import { Till } from './till.machine.js';
const FEE = 1;
export class Account extends StateMachine {
  private cents = 0;
  @cmd deposit(cents: number): void { this.cents += cents; }
  @cmd transfer(to: string, cents: number): void {
    this.cents -= cents;
    ref.asSystem(Account, 'accounts', to).deposit(cents - FEE);
    ref.asSystem(Till, 'tills', 'fees').collect(FEE);
  }
  @qry balance(): number { return this.cents; }
  @qry fee(): number { return FEE; }
}`;

const TILL = `import { cmd, qry, StateMachine } from 'decoraft';
export class Till extends StateMachine {
  private cents = 0;
  @cmd collect(cents: number): void { this.cents += cents; }
  @qry balance(): number { return this.cents; }
}`;

const APP = `import { entities } from 'decoraft/server';
import { Account, Till } from './generated/operations.js';
export const machines = { accounts: entities(Account), tills: entities(Till) };`;

const createProgram = (backup: string): string => `import { startNode } from 'decoraft/server';
import { machines } from './app.js';
const [id, dataDir, peers = '{}'] = process.argv.slice(2);
const backup = { to: '${backup}', intervalMs: 100 };
await startNode({ id, dataDir, insecure: true, peers: JSON.parse(peers), machines, backup });`;

it('an operator repairs all sides of the transfers with a wrong fee', { tags: 'long' }, async () => {
  vi.stubEnv('NODE_ENV', 'production');
  const project = new Project({ 'account.machine.ts': ACCOUNT, 'till.machine.ts': TILL, 'app.ts': APP });
  const backup = pathToFileURL(project.path('backup')).href;
  project.write({ 'node.ts': createProgram(backup) });
  const peers = await freePeers(['a']);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  let node: NodeProcess | undefined;
  onTestFinished(async () => {
    await node?.kill();
    vi.unstubAllEnvs();
    project.remove();
  });
  async function deploy(name: string): Promise<void> {
    await project.decoraft('release');
    const program = await project.bundle('node.ts', name);
    await node?.kill('SIGTERM');
    node = new NodeProcess('a', project.path('data'), peers, { program: [program] });
    node.start();
    await node.whenReady();
  }

  await deploy('good');
  await using client = await connect([peers['a']!], { sessionTimeoutMs: 600_000 });
  const account = (key: string) => call(client, 'accounts', key).with({ timeoutMs: 60_000 });
  const getBalances = () =>
    Promise.all(
      [...['ada', 'bob', 'cy'].map(account), call(client, 'tills', 'fees')].map((one) => one.read('balance')),
    );
  await account('ada').run('deposit', 100);
  await account('ada').run('transfer', 'bob', 10);

  project.replace('account.machine.ts', 'FEE = 1', 'FEE = 5');
  project.replace(
    'till.machine.ts',
    'collect(cents: number): void { this.cents += cents; }',
    'collect(cents: number): number { return (this.cents += cents); }',
  );
  await deploy('bad');
  await until('the bad release runs', async () => (await account('ada').read('fee')) === 5);
  await account('ada').run('transfer', 'bob', 30);
  await account('bob').run('transfer', 'cy', 10);
  expect(await getBalances()).toEqual([60, 24, 5, 11]);

  const app = await project.bundle('app.ts', 'app');
  async function replay(line: string, exitCode = 0): Promise<string> {
    const [, index] = /"appliedIndex": ?(\d+)/.exec(await project.decoraft('status --json'))!;
    await until('the log is uploaded', async () => {
      const { histories } = await (await openSource(backup)).readHistories('main');
      return histories.some(({ chains }) => chains.at(-1)!.end.index >= Number(index));
    });
    return project.decoraft(`history replay backup --app ${app} ${line}`, exitCode);
  }
  const [, entry] = /^(\d+) .*accounts\.transfer/m.exec(await replay('--from accounts@2'))!;
  expect(await replay(`--show ${entry}`)).toMatch(/accounts\['bob'\]\.cents: 34.*tills\['fees'\]\.cents: 6/s);

  const search = '--from accounts@2 --candidate accounts@1 tills@1';
  expect(await replay(`${search} --keys accounts/cy --save plan.json`)).toContain(
    'Transactions link 3 keys, which are only repaired together: accounts/bob, accounts/cy, tills/fees',
  );
  expect(await project.decoraft('history repair plan.json')).toContain('Add --force to repair 3 keys');

  await account('cy').run('deposit', 100);
  expect(await project.decoraft('history repair plan.json --force', 1)).toContain(
    'Repaired 0 keys, and skipped 3',
  );
  expect(await getBalances()).toEqual([60, 24, 105, 11]);
  // This transfer has a victim that the plan lacks.
  await account('cy').run('transfer', 'ada', 20);

  expect(await project.decoraft('rollback --force')).toContain('Rolled back');
  expect(await project.decoraft('history repair plan.json --force --catch-up')).toContain('Repaired 4 keys');
  expect(await getBalances()).toEqual([79, 28, 89, 4]);
  expect(await replay(search)).toContain('No key differs');
});
