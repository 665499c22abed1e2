import { connect } from 'decoraft/internal/client';
import { stableHash } from 'decoraft/internal/base';
import { offerDrafts } from 'decoraft/internal/node';
import type { DecoraftNode } from 'decoraft/server';
import { createLogger, createServer } from 'vite';
import { expect, onTestFailed, onTestFinished, test, vi } from 'vitest';
import { freePeers } from '../../../test/support/node-process.js';
import { decoraft } from '../src/vite.js';
import { Workspace } from './command.js';

const COUNTER = `import { cmd, index, qry, StateMachine, table } from 'decoraft';
export class Counter extends StateMachine {
  private count = 0;
  @cmd add(): number { return (this.count += 1); }
  @qry read(): string { return 'first ' + this.count; }
}`;
const FLOW = `import { signal, Workflow, workflow } from 'decoraft/workflows';
export class Flow extends Workflow {
  @signal go(): void {}
  @workflow *run() { yield* this.receive(this.go); return 'first'; }
}`;

const SECOND = COUNTER.replace('first', 'second').replace('+= 1', '+= 10');
const withMember = (text: string, member: string): string => text.replace(/}$/, `${member} }`);

test('a node switches in place, also back, and replays each command with its own code', async () => {
  const { call, project, read, save } = await start('machines: { counter: new Counter() }');
  const live = project.cluster.live({
    machine: 'counter',
    name: 'read',
    operation: stableHash('read'),
    args: [],
  });
  live.subscribe(() => undefined);
  await call('counter/add');
  save(SECOND);
  await expect.poll(() => live.current).toBe('second 1');
  await call('counter/add');
  save(withMember(SECOND, '@index byCount() { return { key: this.count }; }'));
  await expect.poll(() => project.errors.join()).toMatch(/keeps running.*index over entities/);
  expect(await call('counter/add')).toBe(21);
  save(COUNTER);
  await expect.poll(() => live.current).toBe('first 21');
  save(withMember(COUNTER, 'private step = 100; @cmd jump(): number { return (this.count += this.step); }'));
  await expect.poll(() => call('counter/jump')).toBe(121);
  expect(project.startCount).toBe(1);

  project.workspace.write('nodes.ts', `${project.workspace.read('nodes.ts')}\n`);
  await expect.poll(() => project.startCount).toBe(2);
  await expect.poll(() => read('counter/read')).toBe('first 121');
});

test('a released class switches in all groups, and builds a new index', { tags: 'long' }, async () => {
  const options =
    'machines: { one: entities(Counter) }, groups: { other: () => ({ machines: { two: entities(Counter) } }) }';
  const { call, project, read, save } = await start(options, { isReleased: true });
  await call('one/key/add');
  await expect.poll(() => call('two/key/add')).toBe(1);
  save(withMember(SECOND, '@index byCount() { return { key: this.count }; }'));
  for (const name of ['one', 'two']) await expect.poll(() => read(`${name}/key/read`)).toBe('second 1');
  await expect.poll(() => read('one/byCount?limit=1')).toMatchObject({ items: [{ entity: 'key' }] });
  save(COUNTER);
  await expect.poll(() => read('two/key/read')).toBe('first 1');
  expect(project.startCount).toBe(1);
});

test('a waiting run keeps its code, and a new run has the saved code', { tags: 'long' }, async () => {
  const { call, project, read } = await start('machines: { flows: entities(Flow) }', {
    files: { 'flow.machine.ts': FLOW },
  });
  await call('flows/old/start');
  project.workspace.write('flow.machine.ts', FLOW.replace('first', 'second'));
  await expect.poll(() => project.infos.join()).toContain('new code of Flow');
  await call('flows/new/start');
  for (const key of ['old', 'new']) await call(`flows/${key}/go`);
  await expect.poll(() => read('flows/old/result')).toBe('first');
  await expect.poll(() => read('flows/new/result')).toBe('second');
  expect(project.startCount).toBe(1);
});

test(
  'a first table restarts the node, and a save corrects a migration that has failed',
  { tags: 'long' },
  async () => {
    const { call, project, read, save } = await start('machines: { counter: new Counter() }');
    await call('counter/add');
    const imports = "import type { CounterState1, CounterState2 } from './generated/counter.state.js';";
    const migrating = (body: string) =>
      withMember(
        imports + SECOND.replace('count = 0', "count = ''").replace('(this.count += 10)', '0'),
        `override migrate(old: CounterState1): Partial<CounterState2> { ${body} }`,
      );
    save(migrating("throw new Error('bad migration of ' + old.count);"));
    await expect.poll(() => project.startCount).toBe(2);
    await expect.poll(() => call('counter/add')).toBe(2);
    const corrected = migrating("return { count: '#' + old.count };");
    save(corrected);
    await expect.poll(() => read('counter/read')).toBe('second #2');
    expect(project.startCount).toBe(2);
    save(
      withMember(
        corrected,
        'private rows = table<number, number>(); @cmd put(): number { this.rows.set(1, 1); return this.rows.size; }',
      ),
    );
    await expect.poll(() => call('counter/put')).toBe(1);
    expect(project.startCount).toBe(3);
  },
);

test.for([
  ['a constructor', withMember(SECOND, 'constructor() { super(); while (this.count === 0); }')],
  ['a module', `${SECOND} while (true);`],
] as const)('the previous code survives an endless loop in %s', { tags: 'long' }, async ([, endless]) => {
  const { call, isDateIntact, project, read, save } = await start('machines: { counter: new Counter() }');
  await call('counter/add');
  save(endless);
  await expect.poll(() => project.errors.join()).toMatch(/keeps running.*endless loop/);
  expect(await isDateIntact()).toBe(true);
  await expect.poll(() => read('counter/read')).toBe('first 1');
  save(SECOND);
  await expect.poll(() => read('counter/read')).toBe('second 1');
  expect(await call('counter/add')).toBe(11);
  expect(project.startCount).toBe(1);
});

test('a node in production takes no drafts', () => {
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(() => offerDrafts({} as DecoraftNode, {})).toThrow('NODE_ENV=production');
});

/** Runs one node with these options in a dev server. Calls use its HTTP API. */
async function start(options: string, { files = {}, isReleased = false } = {}) {
  const workspace = new Workspace({
    'package.json': '{ "type": "module" }',
    'starts.txt': '',
    'counter.machine.ts': COUNTER,
    ...files,
  }).install();
  const peers = await freePeers(['a']);
  const fixed = JSON.stringify({ id: 'a', peers, http: true, dataDir: workspace.path('data') });
  workspace.write(
    'nodes.ts',
    `import { entities, startNode } from 'decoraft/server';
    import { appendFileSync } from 'node:fs';
    import { isDeepStrictEqual } from 'node:util';
    import { Counter, Flow } from './generated/operations.js';
    const { server } = await startNode({ ...${fixed}, logger: { log() {} }, ${options} });
    const getDateMethods = () => Object.getOwnPropertyDescriptors(Date.prototype);
    const dateMethods = getDateMethods();
    server.route('/date', () => ({ status: isDeepStrictEqual(getDateMethods(), dateMethods) ? 200 : 500, body: '' }));
    appendFileSync('starts.txt', '.');`,
  );
  if (isReleased) expect(await workspace.run('release')).toMatchObject({ code: 0 });
  const seen = {
    workspace,
    get startCount() {
      return workspace.read('starts.txt').length;
    },
    errors: [] as string[],
    infos: [] as string[],
  };
  onTestFailed(() => console.error(seen.errors.join('\n')));
  const server = await createServer({
    root: workspace.root,
    configFile: false,
    customLogger: {
      ...createLogger('silent'),
      error: (text) => void seen.errors.push(text),
      info: (text) => void seen.infos.push(text),
    },
    plugins: [decoraft({ program: 'nodes.ts' })],
    server: { port: 0, host: '127.0.0.1' },
    optimizeDeps: { noDiscovery: true },
  });
  onTestFinished(() => server.close());
  await server.listen();
  await expect.poll(() => seen.startCount + seen.errors.length).toBeGreaterThan(0);
  expect(seen.errors).toEqual([]);
  const cluster = await connect(Object.values(peers));
  onTestFinished(() => cluster.close());
  const read = async (path: string, init?: RequestInit): Promise<unknown> => {
    const response = await fetch(`http://${peers['a']}/api/${path}`, init);
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${text}`);
    return text && JSON.parse(text);
  };
  return {
    project: Object.assign(seen, { cluster }),
    read,
    isDateIntact: async () => (await fetch(`http://${peers['a']}/date`)).ok,
    call: (path: string) =>
      read(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }),
    save: (text: string) => workspace.write('counter.machine.ts', text),
  };
}
