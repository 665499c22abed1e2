/** Tests, development, production and replays run one bundle, and each entry runs through its own release. */
import type { StateMachine } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { call } from '../rigs/swarm/feature.js';
import { type Files, Project } from './project.js';

const FILE = 'src/meter.machine.ts';

const FILES = {
  'src/node_modules/units/package.json': '{ "name": "units", "version": "1.0.0", "type": "module" }',
  'src/node_modules/units/index.d.ts': 'export const units: { factor: number }; export const mode: string;',
  'src/node_modules/units/index.js':
    'export const units = { factor: 1 }; export const mode = process.env.NODE_ENV;',
  'src/node_modules/label/package.json': '{ "name": "label", "version": "1.0.0", "type": "module" }',
  'src/node_modules/label/index.d.ts': 'export const label: { text: string };',
  'src/node_modules/label/index.js': "export const label = { text: 'metres' };",
  [FILE]: `import { cmd, qry, StateMachine } from 'decoraft';
import { label } from 'label';
import { mode, units } from 'units';
const descend = (depth: number): number => (depth > 0 ? 1 + descend(depth - 1) : 0);
export class Meter extends StateMachine {
  private total = 0;
  @cmd add(amount: number): number { return (this.total += amount * units.factor); }
  @cmd nest(depth: number): number { return descend(depth); }
  @cmd spread(length: number): number { return Math.max(...Array.from({ length }, () => 1)); }
  @qry show(): string { return [this.total, label.text, mode].join(' '); }
}`,
  'program.ts': "import './src/setup.js'; export * from './src/generated/operations.js';",
  'src/setup.ts': `import { label } from 'label'; import { units } from 'units';
label.text = 'feet'; units.factor = 3;`,
};

const NAP = `import { qry } from 'decoraft'; import { type Steps, Workflow, workflow } from 'decoraft/workflows';
import { units } from 'units';
export class Nap extends Workflow {
  private factor = 0;
  @workflow *run(): Steps<void> { yield* this.sleep(60_000); this.factor = units.factor; }
  @qry show(): number { return this.factor; }
}`;

type Meter = StateMachine & Record<'add' | 'nest' | 'spread' | 'show', (value?: number) => unknown>;

interface Program {
  readonly Meter: new () => Meter;
  readonly Nap: new () => StateMachine;
}

let project: Project;
let buildCount = 0;

afterEach(() => {
  vi.unstubAllEnvs();
  project.remove();
});

async function create(command: string, files: Files = {}): Promise<Program> {
  project = new Project({ ...FILES, ...files });
  await project.decoraft(command);
  return load();
}

const load = async (): Promise<Program> => import(await project.bundle('program.ts', `${++buildCount}`));

/** Returns a function that starts or restarts the only node of a cluster, and connects to it. */
function createDeployer() {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  let isRunning = false;
  const deploy = async (machines: Record<string, StateMachine>) => {
    if (isRunning) await cluster.closeNode('a');
    isRunning = false;
    await cluster.startNode('a', { peers: { a: 'host-a:1' }, machines });
    isRunning = true;
    return cluster.connect({}, ['host-a:1']);
  };
  return { cluster, deploy };
}

it('a draft and a release have the same libraries and limits, in testMachine and on every node', async () => {
  const calls = [
    ['add', 5],
    ['nest', 400],
    ['nest', 3_000],
    ['spread', 40_000],
    ['spread', 90_000],
  ] as const;
  const expected = [5, 400, 'ResourceExhausted', 1, 'ResourceExhausted'];
  const getCode = ({ code }: { code: string }): string => code;
  const draft = await create('generate');
  await project.decoraft('release');
  const release = await load();

  for (const [mode, { Meter }] of [
    ['development', draft],
    ['development', release],
    ['production', release],
  ] as const) {
    vi.stubEnv('NODE_ENV', mode);
    const tested = testMachine(new Meter());
    const { cluster, deploy } = createDeployer();
    const meter = call(await deploy({ meter: new Meter() }), 'meter');
    for (const [at, [name, value]] of calls.entries()) {
      const inTest = await Promise.resolve(value).then(tested[name]).catch(getCode);
      const onNode = await cluster.during(meter.run(name, value).catch(getCode));
      expect([inTest, onNode]).toEqual([expected[at], expected[at]]);
    }
    expect(tested.show()).toBe('5 metres production');
    expect(await cluster.during(meter.read('show'))).toBe('5 metres production');
  }
});

it('a fresh clone needs the generator only for unreleased code', async () => {
  const draft = await create('generate');
  project.remove('.decoraft');
  expect(() => testMachine(new draft.Meter())).toThrow(/draft .* is missing.*`npx decoraft generate`/);
  await project.decoraft('release');
  project.remove('.decoraft');
  expect(testMachine(new (await load()).Meter()).add(1)).toBe(1);
});

it('the helper of a new query changes neither earlier entries nor earlier runs', async () => {
  const { cluster, deploy } = createDeployer();
  const start = ({ Meter, Nap }: Program) => deploy({ meter: new Meter(), naps: entities(Nap) });
  const old = await create('release', { 'src/nap.machine.ts': NAP });
  const before = await start(old);
  await cluster.during(call(before, 'meter').run('add', 5));
  await cluster.during(call(before, 'naps', 'first').run('start'));

  project.write({
    'src/helper.ts': "import { units } from 'units'; const _set = (units.factor = 10); export const ONE = 1;",
  });
  for (const file of [FILE, 'src/nap.machine.ts']) {
    project.replace(file, 'export class', "import { ONE } from './helper.js'; export class");
    project.replace(file, '@qry show', '@qry one(): number { return ONE; } @qry show');
  }
  await project.decoraft('release');
  project.remove('.decoraft');
  const after = await start(await load());
  expect(await cluster.during(call(after, 'meter').read('one'))).toBe(1);
  expect(await cluster.during(call(after, 'meter').run('add', 1))).toBe(15);
  await cluster.pass(61_000, 500);
  expect(await cluster.during(call(after, 'naps', 'first').read('show'))).toBe(1);
  await expect(start(old)).rejects.toThrow('(changed: command start)');

  project.replace('src/helper.ts', '10', '20');
  expect(await project.decoraft('release')).toContain('Release 3: ');
});

it('a new query works as soon as the last member has it', async () => {
  let program = await create('generate');
  const cluster = await VirtualCluster.start({}, { machines: () => ({ meter: new program.Meter() }) });
  onTestFinished(() => cluster.close());
  // A command makes the group agree on the old build.
  await cluster.during(call(await cluster.connect(), 'meter').run('add', 1));
  await cluster.pass(500, 50);
  project.replace(FILE, '@qry show', '@qry one(): number { return 1; } @qry show');
  await project.decoraft('generate');
  program = await load();
  for (const id of ['a', 'b']) {
    await cluster.closeNode(id);
    await cluster.startNode(id);
    await cluster.pass(2_000, 50);
  }
  await cluster.leadBy('a');
  const meter = call(await cluster.connect(), 'meter');
  await expect(cluster.during(meter.read('one'))).rejects.toMatchObject({ code: 'Unimplemented' });
  // By now, the leader only queries the members every few seconds.
  await cluster.pass(9_000, 50);
  await cluster.closeNode('c');
  await cluster.startNode('c');
  await cluster.pass(500, 50);
  expect(await cluster.during(meter.read('one'))).toBe(1);
});
