import { getErrorMessage } from 'decoraft/internal/base';
import { connect, MachineClient } from 'decoraft/internal/client';
import { createSecret, createToken } from 'decoraft/server';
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

  test('works with the configuration in docs/machines/classes.md', async () => {
    const guide = readFileSync(new URL('../../../docs/machines/classes.md', import.meta.url), 'utf8');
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

const TODOS = `import { cmd, qry, StateMachine } from 'decoraft';

export class Todos extends StateMachine {
  static readonly entities = 'todos';
  static override readonly access = 'owner';
  private titles: string[] = [];

  @cmd add(title: string): void {
    this.titles.push(title);
  }

  @qry list(): string {
    return this.titles.join();
  }
}
`;

class TodosClient extends MachineClient {
  add = (title: string) => this.command('add', ['ada', title]);
  list = () => this.query('list', ['ada']);
}

/** Starts a dev server with a program that runs `Todos`. */
async function startWithProgram(files: Readonly<Record<string, string>> = {}) {
  const peers = await freePeers(['dev']);
  const workspace = createPage({
    ...files,
    'package.json': '{ "type": "module" }',
    'todos.machine.ts': TODOS,
    'peers.ts': `export const peers = ${JSON.stringify(peers)};`,
    'node.ts': `import { startNode } from 'decoraft/server';
import { machines } from './generated/server.js';
import { peers } from './peers.js';

await startNode({ id: 'dev', peers, machines, logger: { log() {} } });
`,
  });
  const { messages, logger } = createRecordingLogger();
  const users = ['ada', 'grace', { id: 'sam', roles: ['decoraft:backend'] }];
  const server = await createServer({
    root: workspace.root,
    configFile: false,
    customLogger: logger,
    plugins: [decoraft({ program: 'node.ts', users })],
    server: { port: 0, host: '127.0.0.1' },
    optimizeDeps: { noDiscovery: true },
  });
  onTestFinished(() => server.close());
  await server.listen();
  const fetchToken = (id: string, headers = {}) =>
    fetch(`${server.resolvedUrls!.local[0]}@decoraft/token/${id}`, { headers });
  const signIn = async (token: string) => {
    const cluster = await connect(Object.values(peers), { token, connectTimeoutMs: 90_000 });
    onTestFinished(() => cluster.close());
    return new TodosClient(cluster, 'todos', { timeoutMs: 90_000 });
  };
  const signInAs = async (id: string) => signIn(await (await fetchToken(id)).text());
  return { workspace, messages, fetchToken, signIn, signInAs };
}

test('only the listed users get tokens, which have the secret in .env', { tags: 'long' }, async () => {
  const secret = createSecret();
  const { fetchToken, signIn, signInAs } = await startWithProgram({ '.env': `DECORAFT_SECRET=${secret}` });
  const ada = await signIn(await createToken({ secret, id: 'ada' }));
  await ada.add('mine');
  await expect((await signInAs('grace')).list()).rejects.toMatchObject({ code: 'PermissionDenied' });
  expect(await (await signInAs('sam')).list()).toBe('mine');
  expect((await fetchToken('eve')).status).toBe(403);
  expect((await fetchToken('ada', { 'x-forwarded-for': '192.0.2.1' })).status).toBe(403);
});

test(
  'the program switches to a saved machine, and restarts only for its own files',
  { tags: 'long' },
  async () => {
    const { messages, signInAs, workspace } = await startWithProgram();
    const todos = await signInAs('ada');
    await todos.add('old');

    const changed = TODOS.replace('push(title)', 'push(title.toUpperCase())').replace('join()', "join('+')");
    workspace.write('todos.machine.ts', `${changed}throw new Error('does not load');`);
    await until(() => messages.join().includes('does not load'));
    await todos.add('running');
    workspace.write('new-page.ts', PAGE);
    workspace.write('todos.machine.ts', changed);
    await expect.poll(() => todos.list()).toBe('old+running');
    await todos.add('new');
    expect(messages).toContain('decoraft: switching to the new code of Todos');
    expect(messages).not.toContain('decoraft: Restarting node.ts');

    workspace.write('peers.ts', `${workspace.read('peers.ts')}\n`);
    await until(() => messages.includes('decoraft: Restarting node.ts'));
    expect(await todos.list()).toBe('old+running+NEW');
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
