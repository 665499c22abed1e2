import { getErrorMessage, stableHash } from 'decoraft/internal/base';
import { connect, MachineClient } from 'decoraft/internal/client';
import { createToken } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { build, createLogger, createServer, type Plugin, type ViteDevServer } from 'vite';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { freePeers } from '../../../test/support/node-process.js';
import { decoraft, type DecoraftOptions } from '../src/vite.js';
import { machine, Workspace } from './command.js';

const PAGE = `import { AClient } from './generated/a.client.js';

console.log(AClient.name);
`;

const FILES = { 'index.html': '<script type="module" src="/main.ts"></script>', 'main.ts': PAGE };

function createPage(files: Readonly<Record<string, string>>): Workspace {
  return new Workspace({ ...FILES, ...files }).install();
}

/** Records everything that vite logs. */
function createRecordingLogger() {
  const messages: string[] = [];
  const record = (message: string): void => void messages.push(message);
  const logger = { ...createLogger('silent'), info: record, warn: record, warnOnce: record, error: record };
  return { messages, logger };
}

async function buildPage(workspace: Workspace, options?: DecoraftOptions) {
  const { messages, logger } = createRecordingLogger();
  // Compiles only if the plugin matches vite's type.
  const plugin: Plugin = decoraft(options);
  const outputs = await build({
    root: workspace.root,
    configFile: false,
    customLogger: logger,
    plugins: [plugin],
    build: { write: false, minify: false },
  });
  return { messages: messages.join('\n'), text: JSON.stringify(outputs) };
}

describe('vite build', () => {
  test('generates the client that the page imports', async () => {
    const workspace = createPage({ 'a.machine.ts': machine('A') });
    const { text } = await buildPage(workspace);
    expect(workspace.list('generated')).toEqual([
      'a.client.ts',
      'a.operations.ts',
      'a.table.ts',
      'application.release.ts',
      'operations.ts',
    ]);
    expect(text).toMatch(/class AClient extends|AClient = class extends/);
    // The page imports only the type of the class.
    expect(text).not.toContain('no answer');
  });

  test('fails with the position of a problem', async () => {
    const workspace = createPage({ 'a.machine.ts': machine('A', 'any') });
    const error: unknown = await buildPage(workspace).catch((thrown: unknown) => thrown);
    expect(getErrorMessage(error)).toContain('a.machine.ts:4:15  type-any  A.get: the result is `any`');
    expect(getErrorMessage(error)).toContain('Write the type of the data');
    expect(workspace.has('generated')).toBe(false);
  });

  test('works with the configuration in docs/guide/generator.md', async () => {
    const guide = readFileSync(new URL('../../../docs/guide/generator.md', import.meta.url), 'utf8');
    const [, config = ''] = /<!-- file: vite\.config\.ts -->\n+```ts\n([^]*?)```/.exec(guide) ?? [];
    const workspace = createPage({ 'a.machine.ts': machine('A'), 'vite.config.ts': config });
    await build({ root: workspace.root, logLevel: 'silent', build: { write: false } });
    expect(workspace.has('generated/a.client.ts')).toBe(true);
  });

  test('reports warnings without failing', async () => {
    const text = machine('A')
      .replace('get()', 'get(key: Unchecked)')
      .replace('{ qry', '{ type Unchecked, qry');
    const { messages } = await buildPage(createPage({ 'a.machine.ts': text }));
    expect(messages).toContain('a.machine.ts:4:12  warning type-unchecked');
  });

  test('searches for machines in the directory of the option cwd', async () => {
    const workspace = new Workspace({
      'web/index.html': FILES['index.html'],
      'web/main.ts': PAGE.replace('./generated', '../server/generated'),
      'server/a.ts': machine('A'),
    }).install();
    const { messages, logger } = createRecordingLogger();
    await build({
      root: workspace.path('web'),
      configFile: false,
      customLogger: logger,
      plugins: [decoraft({ cwd: '../server', patterns: ['a.ts'] })],
      build: { write: false },
    });
    // Vite reports slow plugins, which may include this one on a busy computer.
    expect(messages.filter((text) => !text.includes('PLUGIN_TIMINGS')).join('\n')).not.toContain('decoraft');
    expect(workspace.has('server/generated/a.client.ts')).toBe(true);
  });
});

describe('vite dev', () => {
  test('generates at startup and after every change, and shows problems in the terminal and the page', async () => {
    const workspace = createPage({ 'a.machine.ts': machine('A') });
    const { messages, logger } = createRecordingLogger();
    const server = await createServer({
      root: workspace.root,
      configFile: false,
      customLogger: logger,
      plugins: [decoraft()],
      server: { port: 0, host: '127.0.0.1' },
      optimizeDeps: { noDiscovery: true },
    });
    onTestFinished(() => server.close());
    await server.listen();
    expect(workspace.read('generated/a.client.ts')).toContain('get(): Promise<string>');

    // This problem is corrected before a page opens.
    workspace.write('a.machine.ts', machine('A', 'any'));
    await until(() => messages.join().includes('type-any'));
    workspace.write('a.machine.ts', machine('A', 'number'));
    await until(() => workspace.read('generated/a.client.ts').includes('get(): Promise<number>'));
    const { payloads } = await openPage(server);
    workspace.write('b.machine.ts', machine('B'));
    await until(() => workspace.has('generated/b.client.ts'));
    expect(payloads.filter(isProblem)).toEqual([]);

    workspace.write('a.machine.ts', machine('A', 'any'));
    await until(() => payloads.some(isProblem));
    expect(payloads.find(isProblem)).toMatchObject({
      err: {
        plugin: 'decoraft',
        id: workspace.path('a.machine.ts'),
        loc: { line: 4, column: 14 },
        frame: '4 |   @qry get(): any {\n                  ^',
      },
    });
    expect(messages.join('\n')).toContain('a.machine.ts:4:15  type-any');
    // A page opened later shows the problem, too.
    const later = await openPage(server);
    await until(() => later.payloads.some(isProblem));

    workspace.write('a.machine.ts', 'export class A extends');
    await until(() => payloads.some((payload) => JSON.stringify(payload).includes('syntax-error')));

    const seen = payloads.length;
    workspace.write('a.machine.ts', machine('A', 'number'));
    await until(() => payloads.slice(seen).some(({ type }) => type === 'update'));
    workspace.remove('b.machine.ts');
    await until(() => !workspace.has('generated/b.client.ts'));
  });
});

class TodosClient extends MachineClient {
  add = (title: string, user = 'ada') => this.command('add', [user, title]);
  list = (user: string) => this.query('list', [user]);
}

/** Creates the project of `init --react`, and starts its dev server. */
async function startReactProject() {
  const workspace = new Workspace().install();
  expect(await workspace.run('init', '--react')).toMatchObject({ code: 0, errors: '' });
  const edit = (path: string, from: string | RegExp, to: string): void =>
    workspace.write(path, workspace.read(path).replace(from, to));
  const peers = await freePeers(['dev']);
  workspace.write('src/peers.ts', `export const peers = ${JSON.stringify(peers)};`);
  edit(
    'src/dev-nodes.ts',
    /\bid,/,
    `id, logger: { log() {} }, dataDir: ${JSON.stringify(workspace.path('data/'))} + id,`,
  );
  // The plugin must make decorators compile by itself.
  edit('tsconfig.json', '"experimentalDecorators": true,', '');
  const { messages, logger } = createRecordingLogger();
  const server = await createServer({
    root: workspace.root,
    configFile: false,
    customLogger: logger,
    plugins: [
      decoraft({
        nodes: 'src/dev-nodes.ts',
        users: ['ada', 'grace', { id: 'sam', roles: ['decoraft:backend'] }],
      }),
    ],
    server: { port: 0, host: '127.0.0.1' },
    optimizeDeps: { noDiscovery: true },
  });
  onTestFinished(() => server.close());
  await server.listen();
  const fetchToken = (id: string, headers = {}) =>
    fetch(`${server.resolvedUrls!.local[0]}@decoraft/token/${id}`, { headers });
  const signIn = (token?: string) => connect(Object.values(peers), { token, connectTimeoutMs: 90_000 });
  return { workspace, messages, fetchToken, signIn };
}

test(
  'the project of init --react keeps two users and a stranger apart, with the secret in .env',
  { tags: 'long' },
  async () => {
    const { fetchToken, signIn, workspace } = await startReactProject();
    const [secret = ''] = /\w{64}/.exec(workspace.read('.env')) ?? [];
    await using first = await signIn(await createToken({ secret, id: 'ada' }));
    await using second = await signIn(await (await fetchToken('grace')).text());
    const ada = new TodosClient(first, 'todos', { timeoutMs: 90_000 });
    const grace = new TodosClient(second, 'todos', { timeoutMs: 90_000 });
    await expect(signIn()).rejects.toMatchObject({ code: 'Unauthenticated' });
    expect((await fetchToken('eve')).status).toBe(403);
    expect((await fetchToken('ada', { 'x-forwarded-for': '192.0.2.1' })).status).toBe(403);

    await expect(grace.list('ada')).rejects.toMatchObject({ code: 'PermissionDenied' });
    await expect(grace.add('spam', 'ada')).rejects.toMatchObject({ code: 'PermissionDenied' });
    await expect(grace.add('x'.repeat(201), 'grace')).rejects.toThrow('200 characters');
    await using backend = await signIn(await (await fetchToken('sam')).text());
    expect(await new TodosClient(backend, 'todos', { timeoutMs: 90_000 }).list('grace')).toEqual([]);
    await ada.add('mine');
    expect(await ada.list('ada')).toMatchObject([{ title: 'mine' }]);
  },
);

test(
  'the project of init --react runs a node, which switches to a saved machine and keeps its state',
  { tags: 'long' },
  async () => {
    const { fetchToken, messages, signIn, workspace } = await startReactProject();
    await using cluster = await signIn(await (await fetchToken('ada')).text());
    const todos = new TodosClient(cluster, 'todos', { timeoutMs: 90_000 });
    const list = cluster.live({
      machine: 'todos',
      name: 'list',
      operation: stableHash('list'),
      args: ['ada'],
    });
    list.subscribe(() => undefined);
    await todos.add('old');

    const machinePath = 'src/todos.machine.ts';
    const changed = workspace
      .read(machinePath)
      .replace('{ id, title,', '{ id, title: title.toUpperCase(),')
      .replace('values()]', 'values()].map((item) => ({ ...item, id: -item.id }))');
    workspace.write(machinePath, `${changed}throw new Error('does not load');`);
    await until(() => messages.join().includes('does not load'));
    await todos.add('still running');
    workspace.write(machinePath, changed);
    await expect.poll(() => list.current).toMatchObject([{ id: -1 }, { id: -2 }]);
    await todos.add('new');
    await expect
      .poll(() => list.current)
      .toMatchObject([{ title: 'old' }, { title: 'still running' }, { title: 'NEW' }]);
    expect(messages).toContain('decoraft: switching to the new code of Todos');
  },
);

const until = (condition: () => boolean) => vi.waitUntil(condition, { timeout: 90_000 });

interface Payload {
  readonly type: string;
}

const isProblem = (payload: Payload): boolean => JSON.stringify(payload).includes('type-any');

/** Opens a page's connection to vite and records all messages. */
async function openPage({ httpServer, config }: ViteDevServer) {
  const { port } = httpServer!.address() as AddressInfo;
  const url = `ws://127.0.0.1:${port}/?token=${config.webSocketToken}`;
  const socket = new WebSocket(url, 'vite-hmr');
  onTestFinished(() => socket.terminate());
  const payloads: Payload[] = [];
  socket.on('message', (data: Buffer) => payloads.push(JSON.parse(data.toString()) as Payload));
  await until(() => payloads.some(({ type }) => type === 'connected'));
  return { payloads };
}
