import { describe, expect, test } from 'vitest';
import { type Finished, Workspace } from './command.js';

const SHORT = ['--duration-ms', '2000'] as const;
const COUNTING = `
import { Counter } from '@decoraft/collections';
import { CounterClient } from '@decoraft/collections/client';
export const machines = { visits: () => new Counter() };
export async function workload({ client, record }) {
  await record({ kind: 'increment', by: 1 }, () => new CounterClient(client, 'visits').increment());
}
`;
const SIMULATE = ['simulate', 'counting.mjs'] as const;
/** Adds a check that fails as soon as a node restarts. */
const FAIL_ON_RESTART = `${COUNTING}
export const checks = [
  () => ({
    stepped({ id, life }) {
      if (life > 1) throw new Error(id + ' has started again');
    },
  }),
];
`;

function createWorkspace(): Workspace {
  return new Workspace({ 'counting.mjs': COUNTING }).install();
}

function readTraceHash({ errors, output }: Finished): string {
  const [, hash] = /trace hash +([0-9a-f]{16})/.exec(errors + output) ?? [];
  if (hash === undefined) throw new Error(`no hash in ${errors}${output}`);
  return hash;
}

function readReproduceCommand({ errors }: Finished): string {
  const [, command] = /^reproduce +(.*)$/m.exec(errors) ?? [];
  if (command === undefined) throw new Error(`no command in ${errors}`);
  return command;
}

describe('decoraft simulate', () => {
  test('runs the machines of a module, and prints totals', async () => {
    const { code, errors, output } = await createWorkspace().run(...SIMULATE, '--seeds', '3', ...SHORT);
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    const rows = Object.fromEntries(
      output.split('\n').map((line) => [line.slice(0, 20).trim(), line.slice(20)]),
    );
    expect(rows).toMatchObject({
      runs: '3',
      simulated: expect.stringMatching(/^0\.\d{3} hours$/),
      rate: expect.stringMatching(/^\d+\.\d cluster-seconds per second$/),
      events: expect.stringMatching(/^[\d,]{5,}$/),
      'operations checked': expect.stringMatching(
        /^[\d,]{3,} \([\d,]+ returned, \d+ unknown, \d+ refused\)$/,
      ),
      faults: expect.stringMatching(/^\d+$/),
      violations: '0',
    });
  });

  test('repeats the same run for the same seed', { tags: 'long' }, async () => {
    const workspace = createWorkspace();
    const args = [...SIMULATE, '--seed', '7', '--nodes', '5', '--clients', '3', ...SHORT];
    const [first, second] = [await workspace.run(...args), await workspace.run(...args)];
    expect(first.code).toBe(0);
    expect(readTraceHash(second)).toBe(readTraceHash(first));
    expect(readTraceHash(await workspace.run(...args, '--faults', 'none'))).not.toBe(readTraceHash(first));
  });

  test('injects only the given faults', { tags: 'long' }, async () => {
    const args = ['--seed', '1', '--duration-ms', '15000', '--faults', 'kill,split'];
    const { code, output } = await createWorkspace().run(...SIMULATE, ...args);
    expect(code).toBe(0);
    expect(
      output
        .match(/^ {2}[a-z-]+/gm)
        ?.map((kind) => kind.trim())
        .toSorted(),
    ).toEqual(['kill', 'split']);
  });

  test('prints every event with --trace without changing the run', async () => {
    const workspace = createWorkspace();
    const args = [...SIMULATE, '--seed', '2', '--duration-ms', '300'];
    const plain = await workspace.run(...args);
    const traced = await workspace.run(...args, '--trace');
    expect(readTraceHash(traced)).toBe(readTraceHash(plain));
    const events = /^events +([\d,]+)/m.exec(traced.output)?.[1]?.replaceAll(',', '');
    expect(traced.output.match(/^ +\d+\.\d{3} \S+ +\S/gm)?.length).toBe(Number(events));
  });

  test('stops faults earlier with --steps', async () => {
    const { output } = await createWorkspace().run(...SIMULATE, '--seed', '1', '--steps', '500');
    expect(Number(/^events +([\d,]+)/m.exec(output)?.[1]?.replaceAll(',', ''))).toBeLessThan(5_000);
  });
});

describe('a failure', () => {
  test('prints a command that reproduces exactly the same run', { tags: 'long' }, async () => {
    const workspace = new Workspace({ 'simulation.mjs': FAIL_ON_RESTART }).install();
    const found = await workspace.run(
      'simulate',
      'simulation.mjs',
      '--seeds',
      '50',
      '--stress',
      '--no-shrink',
    );
    expect(found.code).toBe(1);
    expect(found.errors).toMatch(/SimulationFailed: seed \d+ after \d+ virtual ms: n\d has started again/);
    expect(found.output).toMatch(/^violations +1$/m);
    expect(readReproduceCommand(found)).toContain('--stress');
    const again = await workspace.runPrinted(readReproduceCommand(found));
    expect({ code: again.code, errors: again.errors }).toEqual({ code: 1, errors: found.errors });
  });

  test('is shortened, and both the shorter and the original run are reproducible', async () => {
    const workspace = new Workspace({ 'simulation.mjs': FAIL_ON_RESTART }).install();
    const args = ['simulation.mjs', '--seed', '2', '--faults', 'kill,clock-jump', '--duration-ms', '6000'];
    const found = await workspace.run('simulate', ...args);
    expect(found.code).toBe(1);
    const command = readReproduceCommand(found);
    expect(command).toMatch(
      /^npx decoraft simulate simulation.mjs --seed 2 .*--without-faults [\d,]+ --no-shrink$/,
    );
    expect(command).toContain('--faults kill,clock-jump');
    const again = await workspace.runPrinted(command);
    expect(again.code).toBe(1);
    expect(readTraceHash(again)).toBe(readTraceHash(found));
    const original = /^original +(.*)$/m.exec(found.errors)?.[1] ?? '';
    const hash = /^original.*\n +trace hash ([0-9a-f]{16})/m.exec(found.errors)?.[1];
    expect(readTraceHash(await workspace.runPrinted(original))).toBe(hash);
  });

  test('is reported if replicas of a machine differ', async () => {
    const workspace = new Workspace({
      'simulation.mjs': `${COUNTING}
const { increment } = Counter.prototype;
Counter.prototype.increment = function (by) {
  this.lastAt = Date.now();
  return increment.call(this, by);
};
`,
    }).install();
    const { code, errors } = await workspace.runAlone('simulate', 'simulation.mjs', '--no-shrink', ...SHORT);
    expect(code).toBe(1);
    expect(errors).toMatch(/^failed +state-hashes$/m);
  });
});

test('stops on Ctrl+C and prints the totals so far', { tags: 'long' }, async () => {
  const running = createWorkspace().start(...SIMULATE, '--seeds', '100000', '--duration-ms', '500');
  await running.until('a line of progress', () => /^\d+\/100000 seeds/m.test(running.output));
  running.interrupt();
  const { code, output } = await running.finished;
  expect(code).toBe(0);
  expect(output).toMatch(/^Interrupted\. Totals:\nruns +\d/m);
  expect(output).toMatch(/^violations +0$/m);
});

describe('a TypeScript module', () => {
  const files = {
    'counter.machine.ts': `
import { cmd, qry, StateMachine } from 'decoraft';

export class Counter extends StateMachine {
  private value = 0;

  @cmd add(amount: number): number {
    this.value += amount;
    return this.value;
  }

  @qry({ consistency: 'linearizable' }) current(): number {
    return this.value;
  }
}
`,
    'simulation.ts': `
import { counterModel, linearizable, type Workload } from 'decoraft/testing';
import { Counter } from './counter.machine.js';
import { CounterClient } from './generated/counter.client.js';
import './generated/operations.js';

export const machines = { visits: () => new Counter() };
export const checks = [linearizable(counterModel())];
export const workload: Workload = async ({ client, random, record }) => {
  const visits = new CounterClient(client, 'visits');
  if (random() < 0.5) await record({ kind: 'increment', by: 1 }, () => visits.add(1));
  else await record({ kind: 'read' }, () => visits.current());
};
`,
    'tsconfig.json': '{ "compilerOptions": { "experimentalDecorators": true } }',
    'package.json': '{ "type": "module" }',
  };

  test('runs with tsx and generated clients', { tags: 'long' }, async () => {
    const workspace = new Workspace(files).install();
    expect((await workspace.run('generate')).code).toBe(0);
    const { code, errors, output } = await workspace.runWithTsx(
      'simulate',
      'simulation.ts',
      '--seeds',
      '2',
      ...SHORT,
    );
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    expect(output).toMatch(/^violations +0$/m);
  });

  test('explains how to run a module that Node cannot load', async () => {
    const { code, errors } = await new Workspace(files).install().run('simulate', 'simulation.ts');
    expect(code).toBe(2);
    expect(errors).toMatch(
      /cannot load simulation\.ts.*requires tsx.*: node --import tsx \S+main\.js simulate simulation\.ts/,
    );
  });
});

describe('invalid arguments', () => {
  test.each([
    [['--seed', 'one'], "'one' is invalid. It must be an integer of at least 0"],
    [['--seeds', '0'], "'0' is invalid. It must be an integer of at least 1"],
    [['--nodes', '10'], "'10' is invalid. It must be an integer from 1 to 9"],
    [['--clients', '1.5'], "'1.5' is invalid. It must be an integer from 1 to 100"],
    [['--duration-ms', '-5'], '--duration-ms'],
    [['--steps', ''], "'' is invalid. It must be an integer of at least 1"],
    [['counting.mjs', '--faults', 'kill,flood'], "--faults: unknown fault 'flood'; use kill, power-cut"],
    [['--without-faults', '1,x', '--seed', '1'], "'1,x' is invalid. It must be an integer of at least 0"],
    [['counting.mjs', '--without-faults', '1'], '--without-faults refers to the faults of one run'],
    [['--fault', 'kill'], '--fault'],
    [['a.mjs', 'b.mjs'], 'too many arguments'],
    [[], 'simulate needs a module that exports your `machines` and a `workload`'],
    [['nothing.mjs'], 'nothing.mjs does not exist'],
  ])('%j', async (args, message) => {
    const { code, errors, output } = await createWorkspace().run('simulate', ...args);
    expect({ code, output }).toEqual({ code: 2, output: '' });
    expect(errors).toContain(message);
    expect(errors).toContain('Try `decoraft simulate --help`.');
  });

  test.each([
    ['export const workload = async () => {};', 'machines'],
    ['export const machines = { a: 1 }; export const workload = async () => {};', 'machines'],
    ['export const machines = { a: () => ({}) };', 'workload'],
    ['export default { machines: { a: () => ({}) }, workload() {}, checks: [1] };', 'checks'],
    ["export default { machines: { a: () => ({}) }, workload() {}, faults: 'some' };", 'faults'],
    ["export default { machines: { a: () => ({}) }, workload() {}, nodes: '3' };", 'nodes'],
    ['export default { machines: { a: () => ({}) }, workload() {}, lastRound: 1 };', 'lastRound'],
  ])('rejects the module %s', async (text, name) => {
    const { code, errors } = await new Workspace({ 'a.mjs': text }).run('simulate', 'a.mjs');
    expect(code).toBe(2);
    expect(errors).toMatch(new RegExp(`the exports of a.mjs are not valid options: .*${name}`));
  });

  test('calls an exported function for each seed', async () => {
    const text = `${COUNTING.replaceAll('export ', '')}
    export default () => {
      let first;
      const check = async (context) => {
        if ((first ??= context.client) !== context.client) throw new Error('the state of another run');
        await workload(context);
      };
      return { machines, clients: 1, workload: check };
    };`;
    const { code, errors } = await new Workspace({ 'a.mjs': text })
      .install()
      .run('simulate', 'a.mjs', '--seeds', '2', ...SHORT);
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
  });

  test('reports the error of a module that throws', async () => {
    const workspace = new Workspace({ 'a.mjs': "throw new Error('out of coffee');" });
    const { code, errors } = await workspace.run('simulate', 'a.mjs');
    expect(code).toBe(1);
    expect(errors).toContain('cannot load a.mjs: ');
    expect(errors).toContain('out of coffee');
  });
});

test('lists all options and faults in --help', async () => {
  const { code, output } = await createWorkspace().run('simulate', '--help');
  expect(code).toBe(0);
  for (const word of ['--seeds', '--without-faults', '--trace', 'power-cut', 'bit-flip', 'tsx']) {
    expect(output).toContain(word);
  }
});
