/** In production, a node runs the released files, and never the sources in its bundle. */
import type { StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { toSourceStack } from 'decoraft/internal/state-machine';
import { expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { Project } from './project.js';

const FILE = 'account.machine.ts';

const ACCOUNT = `import { cmd, event, qry, StateMachine, sub } from 'decoraft';
export class Account extends StateMachine {
  constructor(public balance: number = 100) { super(); }
  @sub onPaid = event<() => void>();
  @cmd pay(): void { this.balance -= 10; this.onPaid().notify(); }
  @qry show(): string { return \`\${this.balance}\\tcents\`; }
  trace(): unknown { return new Error(import.meta.url); }
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { AccountClient } from './generated/account.client.js';
import { Account } from './generated/operations.js';
export const machines = { one: new Account(1000), many: entities(Account) };
export const open = (cluster) => [new AccountClient(cluster, 'one'), AccountClient.entities(cluster, 'many').get('a')];`;

interface Program {
  readonly machines: { readonly one: StateMachine & { balance: number }; readonly many: StateMachine };
  open(cluster: Cluster): { pay(): Promise<void>; show(): Promise<string> }[];
}

it('refuses unreleased code, and never runs an edit that the generator has not seen', async () => {
  vi.stubEnv('NODE_ENV', 'production');
  const project = new Project({ [FILE]: ACCOUNT, 'program.ts': PROGRAM });
  const cluster = new VirtualCluster();
  onTestFinished(async () => {
    vi.unstubAllEnvs();
    await cluster.close();
    project.remove();
  });
  const deploy = async (name: string, id: string): Promise<Program> => {
    const program = (await import(await project.bundle('program.ts', name))) as Program;
    await cluster.startNode(id, { peers: { [id]: `host-${id}:1` }, machines: program.machines });
    return program;
  };

  await project.decoraft('generate');
  await expect(deploy('first', 'b')).rejects.toThrow(/Account has no release.*`npx decoraft release`/);

  await project.decoraft('release');
  project.replace(FILE, '-= 10', '-= 50');
  project.replace(FILE, 'cents', 'euros');
  const program = await deploy('edited', 'a');
  const onPaid = vi.fn<() => void>();
  cluster.node('a').observe(program.machines.one, 'onPaid' as never, [] as never, onPaid);
  const accounts = program.open(await cluster.connect({}, ['host-a:1']));
  const shown = accounts.map((account) => account.pay().then(() => account.show()));
  expect(await cluster.during(Promise.all(shown))).toEqual(['990\tcents', '90\tcents']);
  expect(onPaid).toHaveBeenCalledOnce();
  expect(program.machines.one.balance).toBe(990);
  const running = cluster.node('a').machines.get('one') as StateMachine & { trace(): Error };
  expect(toSourceStack(running.trace().stack!)).toContain('Account.trace (account.machine.ts:7) [release 1]');

  project.replace(FILE, '-= 50', '-= 10');
  await project.decoraft('generate');
  await expect(deploy('query', 'c')).rejects.toThrow('has changed since the last release');
});
