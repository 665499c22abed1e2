import { expect, onTestFinished, test } from 'vitest';
import { freePeers, until } from '../../../test/support/node-process.js';
import { machine as createMachine, Workspace } from './command.js';

const MACHINE = 'src/key-value.machine.ts';

test(
  'the starter restarts once per save, keeps its state, and recovers from errors',
  { tags: 'long' },
  async () => {
    const workspace = new Workspace().install();
    await workspace.run('init');
    const peers = await freePeers();
    workspace.write('src/peers.ts', `export const peers = ${JSON.stringify(peers)};\n`);
    const machine = workspace.read(MACHINE);
    const node = workspace.read('src/node.ts');
    const addresses = `--addresses=${Object.values(peers).join()}`;
    const get = async (key: string) => (await workspace.run('get', 'store.read', key, addresses)).output;

    const { scripts } = JSON.parse(workspace.read('package.json')) as { scripts: { dev: string } };
    const dev = workspace.start(...scripts.dev.split(' ').slice(1));
    const stop = async () => {
      dev.interrupt();
      return dev.finished;
    };
    onTestFinished(async () => void (await stop()));
    const listPids = () => Array.from(dev.output.matchAll(/, process (\d+)/g), ([, pid]) => Number(pid));
    await dev.until('the first start', () => listPids().length === 3);
    await workspace.run('call', 'store.set', 'colour', 'green', addresses);

    workspace.write(MACHINE, machine.replace('set(value: string)', 'set(value: any)'));
    await dev.until('the problem', () => dev.errors.includes(MACHINE));
    expect(await get('colour')).toContain('green');

    workspace.write(MACHINE, machine.replace('return this.value', "return this.value ?? 'missing'"));
    await dev.until('the restart', () => listPids().length === 6);
    // The group switches to the new code once its leader has reached all nodes.
    await until('the new code runs', async () => (await get('size')).includes('missing'));

    workspace.write('src/node.ts', "throw new Error('a typo');\n");
    await dev.until('the crash', () => /a typo.*has exited/s.test(dev.errors));
    workspace.write('src/node.ts', node);
    await dev.until('the recovery', () => listPids().length === 9);
    expect(await get('colour')).toContain('green');

    const { code, output } = await stop();
    expect(code).toBe(0);
    expect(output.match(/^(Res|S)tarting/gm)).toEqual(['Starting', 'Restarting', 'Restarting', 'Starting']);
    for (const pid of listPids()) expect(() => process.kill(pid, 0)).toThrow('ESRCH');
  },
);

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
