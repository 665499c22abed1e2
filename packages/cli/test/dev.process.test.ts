import { readImports } from '@decoraft/codegen';
import { expect, onTestFinished, test } from 'vitest';
import { freePeers, until } from '../../../test/support/node-process.js';
import { machine as createMachine, Workspace } from './command.js';

const MACHINE = 'src/key-value.machine.ts';

/** Creates the starter, and runs its `npm run dev`, or else `decoraft dev` with this program. */
async function startStarter(nodeCount: number, program?: string) {
  const workspace = new Workspace().install();
  await workspace.run('init');
  const peers = await freePeers();
  workspace.write('src/peers.ts', `export const peers = ${JSON.stringify(peers)};\n`);
  const addresses = `--addresses=${Object.values(peers).join()}`;
  const get = async (key: string) => (await workspace.run('get', 'store.read', key, addresses)).output;
  const { scripts } = JSON.parse(workspace.read('package.json')) as { scripts: { dev: string } };
  const dev = workspace.start('dev', program ?? scripts.dev.split(' ').at(-1)!);
  const stop = async () => {
    dev.interrupt();
    return dev.finished;
  };
  onTestFinished(async () => void (await stop()));
  const listPids = () => Array.from(dev.output.matchAll(/, process (\d+)/g), ([, pid]) => Number(pid));
  await dev.until('the first start', () => listPids().length === nodeCount);
  await workspace.run('call', 'store.set', 'colour', 'green', addresses);
  const machine = workspace.read(MACHINE);
  const setDefault = (code: string, imports = '') =>
    workspace.write(MACHINE, imports + machine.replace('return this.value', `return this.value ?? ${code}`));
  const untilDefault = (text: string) =>
    until(`the default is ${text}`, async () => (await get('size')).includes(text));
  return { dev, get, listPids, machine, setDefault, stop, untilDefault, workspace };
}

test(
  'the starter switches to a saved machine, restarts for its program, and recovers from errors',
  { tags: 'long' },
  async () => {
    const { dev, get, listPids, machine, setDefault, stop, untilDefault, workspace } = await startStarter(1);
    const node = workspace.read('src/node.ts');
    workspace.write(MACHINE, machine.replace('set(value: string)', 'set(value: any)'));
    await dev.until('the problem', () => dev.errors.includes(MACHINE));
    workspace.write(MACHINE, `${machine}throw new Error('does not load');`);
    await dev.until('the refusal', () => /keeps running.*does not load/.test(dev.errors));
    expect(await get('colour')).toContain('green');

    workspace.write('src/helper.ts', "export const TEXT = 'missing';");
    setDefault('TEXT', "import { TEXT } from './helper.js';");
    await untilDefault('missing');
    workspace.write('src/node.ts', 'const = ;');
    await dev.until('the syntax error', () => dev.errors.includes('src/node.ts:1'));
    expect(await get('colour')).toContain('green');
    expect(listPids()).toHaveLength(1);

    workspace.write('src/node.ts', "throw new Error('a typo');\n");
    await dev.until('the crash', () => /a typo.*has exited/s.test(dev.errors));
    workspace.write('src/node.ts', `import { TEXT } from './helper.js';${node}console.log(TEXT);`);
    await dev.until('the recovery', () => listPids().length === 2);
    expect(await get('colour')).toContain('green');
    workspace.write('src/helper.ts', "export const TEXT = 'shared helper';");
    await dev.until('the program has the new helper', () => dev.output.includes('shared helper'));

    const { code, output } = await stop();
    expect(code).toBe(0);
    expect(output.match(/^(Res|S)tarting/gm)).toEqual(['Starting', 'Restarting', 'Starting', 'Restarting']);
    for (const pid of listPids()) expect(() => process.kill(pid, 0)).toThrow('ESRCH');
  },
);

test('three processes switch to a saved machine without a restart', { tags: 'long' }, async () => {
  const { listPids, setDefault, untilDefault } = await startStarter(3, 'src/cluster.ts');
  setDefault("'missing'");
  await untilDefault('missing');
  expect(listPids()).toHaveLength(3);
});

test('an import that only production runs is not an error, unlike wrong syntax', () => {
  const workspace = new Workspace({
    'optional.ts': "if (process.env.PRODUCTION) await import('./dist/render.js');",
    'broken.ts': 'const = ;',
  });
  expect(readImports([workspace.path('optional.ts')], workspace.root)).toBeUndefined();
  expect(() => readImports([workspace.path('broken.ts')], workspace.root)).toThrow('broken.ts:1');
});

test('a program that ignores SIGTERM is killed', { tags: 'long' }, async () => {
  const workspace = new Workspace({
    [MACHINE]: createMachine('KeyValue'),
    'main.ts': "process.on('SIGTERM', () => {}); setTimeout(() => {}, 25_000); console.log('ready');",
  }).install();
  const dev = workspace.start('dev', 'main.ts');
  await dev.until('the start', () => dev.output.includes('ready'));
  dev.interrupt();
  const { code, errors } = await dev.finished;
  expect(code).toBe(0);
  expect(errors).toContain('killing it');
});

test('the children of a killed program stop too', { tags: 'long' }, async () => {
  const workspace = new Workspace({
    [MACHINE]: createMachine('KeyValue'),
    'main.ts': "import { fork } from 'node:child_process'; fork('child.cjs', { execArgv: [] });",
    'child.cjs': `process.on('SIGTERM', () => { console.log('stopped'); process.exit(); });
      setTimeout(() => {}, 60_000);
      process.kill(process.ppid, 'SIGKILL');`,
  }).install();
  const dev = workspace.start('dev', 'main.ts');
  await dev.until('the child stops', () => dev.output.includes('stopped'));
  dev.interrupt();
  expect((await dev.finished).code).toBe(0);
});
