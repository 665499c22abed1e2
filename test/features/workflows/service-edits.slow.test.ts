/** A run keeps its release, but calls the services of the current build. */
import type { RpcService, StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { copyFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Project } from '../../project/project.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const STEP = "yield* this.service<Bank>('bank').pay('company', user);";

const SOURCE = `import { rpc, RpcService } from 'decoraft'; import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
export interface Receipt { id: string }
export class Bank extends RpcService {
  paid: string[] = [];
  @rpc pay(from: string, to: string): Receipt { return { id: '' + this.paid.push(from + ' pays ' + to) }; }
  @rpc unused(): void {}
}
export class Expense extends Workflow {
  @workflow *run(user: string): Steps<void> {
    yield* this.receive(this.approve);
    ${STEP}
  }
  @signal approve(): void {}
}`;

interface Edit {
  readonly name: string;
  /** Takes the place of {@link STEP} in the released source. */
  readonly step?: string;
  readonly edit: (source: string) => string;
  /** The reason of the refusal; absent if the edit is accepted. */
  readonly reason?: string;
}

const replace = (before: string | RegExp, after: string) => (source: string) =>
  source.replaceAll(before, after);
const setParameters = (list: string) => replace('from: string, to: string', list);
const swap = setParameters('to: string, from: string');
const MOVED = 'the parameter from has moved';

const SPELLINGS = {
  'a destructured step': "const { pay } = this.service<Bank>('bank'); yield* pay('company', user);",
  'a step as a value': "yield* Reflect.apply(this.service<Bank>('bank').pay, 0, ['company', user]);",
  'a computed name': "yield* this.service<Bank>(user)[user ? 'pay' : 'unused']('company', user);",
  'a part of the class': STEP.replace('<Bank>', "<Pick<Bank, 'pay'>>"),
  'an interface': STEP.replace('<Bank>', '<{ pay(a: string, b: string): unknown }>'),
};

const EDITS: readonly Edit[] = [
  { name: 'a renamed method', edit: replace('pay(', 'transfer('), reason: 'it no longer exists' },
  { name: 'a removed method', edit: replace(/.*pay\(.*/g, ''), reason: 'it no longer exists' },
  {
    name: 'a removed service',
    edit: replace(/export class Bank[^]*?\n}|.*<Bank>.*/g, ''),
    reason: 'the service Bank\\d+ no longer exists',
  },
  { name: 'swapped parameters', edit: swap, reason: MOVED },
  {
    name: 'a swap under new names',
    edit: setParameters('payee: string, payer: string'),
    reason: 'from and to both have new names',
  },
  {
    name: 'a swap in a class that takes over the name',
    edit: (source) =>
      `${source.replace('<Bank>', '<NewBank>')}
      export class NewBank extends RpcService { @rpc pay(to: string, from: string) { return { id: '' }; } }`,
    reason: MOVED,
  },
  { name: 'a required parameter', edit: replace('to: string', '$&, cents: number'), reason: 'cents' },
  { name: 'a narrower parameter', edit: replace('from: string', "from: 'shop'"), reason: 'argument 1' },
  { name: 'another result', edit: replace('id: string', 'id: number'), reason: 'result.id' },
  { name: 'a stream', edit: replace('): Receipt', '): AsyncIterable<Receipt>'), reason: 'has a stream' },
  ...Object.entries(SPELLINGS).map(([name, step]) => ({
    name: `a swap, with ${name}`,
    step,
    edit: swap,
    reason: MOVED,
  })),
  { name: 'one renamed parameter', edit: setParameters('payer: string, to: string') },
  { name: 'wider parameters', edit: setParameters('from: string | number, to: string, note?: string') },
  { name: 'a renamed class and type', edit: replace(/Bank|Receipt/g, 'New$&') },
  { name: 'a removed method that no release calls', edit: replace('@rpc unused(): void {}', '') },
];

describe('decoraft release', () => {
  let project: Project;
  let output: string;

  /** Numbers the classes and methods of each edit, so that one run of the generator reads all. */
  const createFiles = (isEdited: boolean) =>
    Object.fromEntries(
      EDITS.map(({ edit, step = STEP }, at) => {
        const released = SOURCE.replace(STEP, step);
        const source = isEdited ? edit(released) : released;
        return [`edit${at}.machine.ts`, source.replaceAll(/(?:Bank|Expense|pay)\b/g, `$&${at}`)];
      }),
    );

  beforeAll(async () => {
    project = new Project(createFiles(false));
    await project.decoraft('release');
    project.write(createFiles(true));
    output = await project.decoraft('release', 1);
  }, 300_000);

  afterAll(() => project.remove());

  it.each(EDITS.filter(({ reason }) => reason))('refuses $name', (edit) => {
    const at = EDITS.indexOf(edit);
    const start = `called-service-changed +\\w+\\.pay${at}\\W+runs of release 1 of Expense${at} `;
    expect(output).toMatch(new RegExp(`${start}.*, but .*${edit.reason}`));
  });

  it.each(EDITS.filter(({ reason }) => !reason))('accepts $name', (edit) => {
    expect(output).not.toContain(`edit${EDITS.indexOf(edit)}.machine.ts`);
  });
});

const PROGRAM = `import { entities } from 'decoraft/server';
import { ExpenseClient } from './generated/expense.client.js';
import { Bank, Expense } from './generated/operations.js';
export const createMachines = () => ({ expenses: entities(Expense) });
export const bank = new Bank();
export const open = (cluster) => ExpenseClient.entities(cluster, 'expenses').get('laptop');`;

interface Program {
  readonly bank: RpcService & { readonly paid: readonly string[] };
  createMachines(): Record<string, StateMachine>;
  open(cluster: Cluster): Record<'approve' | 'result' | 'start', (user?: string) => Promise<void>>;
}

it(
  'a waiting run keeps its method and the name of its service, until its release is pruned',
  { tags: 'long' },
  async () => {
    vi.stubEnv('NODE_ENV', 'production');
    const file = 'expense.machine.ts';
    const project = new Project({ [file]: SOURCE, 'program.ts': PROGRAM });
    const cluster = new VirtualCluster();
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await cluster.close();
      project.remove();
    });
    const build = async (name: string): Promise<Program> => {
      await project.decoraft('release');
      return (await import(await project.bundle('program.ts', name))) as Program;
    };
    const deploy = async (program: Program, ...names: readonly string[]) => {
      const services = Object.fromEntries(names.map((name) => [name, program.bank]));
      await cluster.closeNode('a');
      await cluster.startNode('a', {
        peers: { a: 'host-a:1' },
        machines: program.createMachines(),
        services,
      });
      return program.open(await cluster.connect({}, ['host-a:1']));
    };
    const started = await deploy(await build('first'), 'bank');
    await cluster.during(started.start('ada'));

    project.replace(file, "('bank').pay('company', user)", "('treasury').unused()");
    const second = await build('second');
    await expect(deploy(second, 'treasury')).rejects.toThrow('release 1 of expenses may call bank.pay');
    const run = await deploy(second, 'bank', 'treasury');
    await cluster.during(run.approve().then(() => run.result()));
    expect(second.bank.paid).toEqual(['company pays ada']);

    copyFileSync(project.path('decoraft.lock.json'), project.path('deployed.json'));
    await project.decoraft('release --prune deployed.json');
    project.replace(file, '@rpc pay', 'pay');
    await deploy(await build('third'), 'treasury');
  },
);
