import { type ChildProcess, type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { Observer } from 'decoraft/membership';
import { startNode } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createProject, pack, RegistryLog, runAsUser } from '../support/install.js';
import { freePeers, until } from '../support/node-process.js';
import { documentedFiles, documentedLinks, PAGES } from '../support/documentation.js';

const execute = promisify(execFile);
const inRepository = (path: string): string => fileURLToPath(new URL(`../../${path}`, import.meta.url));

const LIMIT_MS = 170_000;

let parent: string;
/** The starter, installed from a tarball, and the output of its commands. */
let project: string;
let createOutput: string;
let registry: RegistryLog;
/** The examples of the documentation, which use the packages of that project. */
let folder: string;
const nodes: ChildProcess[] = [];

/** Runs a command and returns its output. */
async function runIn(cwd: string, command: string, ...args: string[]): Promise<string> {
  const { stdout } = await execute(command, args, { cwd, timeout: LIMIT_MS });
  return stdout;
}

/** Runs a command in the directory of the examples. */
const run = (command: string, ...args: string[]): Promise<string> => runIn(folder, command, ...args);

let compiled: Promise<unknown> | undefined;

/**
 * Returns the path of a compiled example. The compiler of tsx runs once for all: that halves the time of each
 * start.
 */
async function compile(file: string): Promise<string> {
  compiled ??= run('node_modules/.bin/esbuild', '*.ts', 'generated/*.ts', '--target=node26', '--outdir=dist');
  await compiled;
  return join('dist', file.replace(/\.ts$/, '.js'));
}

/** Like `npx tsx FILE`. */
const runExample = async (file: string, ...args: string[]): Promise<string> =>
  run(process.execPath, await compile(file), ...args);

async function expectPrinted(file: string): Promise<void> {
  const comments = [...(documentedFiles().get(file) ?? '').matchAll(/\/\/ prints: (.*)/g)];
  expect((await runExample(file)).trim().split('\n')).toEqual(comments.map(([, line]) => line));
}

beforeAll(async () => {
  parent = mkdtempSync(join(tmpdir(), 'decoraft-packed-'));
  project = join(parent, 'my app');
  registry = new RegistryLog(join(parent, 'logs'));
  createOutput = await createProject(project, { tarball: await pack(parent), env: registry.env });

  // Express lies above the examples, where the installed packages cannot find it.
  folder = join(parent, 'reader/examples');
  for (const path of [folder, join(folder, '../node_modules')]) mkdirSync(path, { recursive: true });
  symlinkSync(join(project, 'node_modules'), join(folder, 'node_modules'));
  symlinkSync(inRepository('node_modules/express'), join(folder, '../node_modules/express'));
  writeFileSync(
    join(folder, 'package.json'),
    JSON.stringify({ name: 'newcomer', private: true, type: 'module' }),
  );
  for (const [name, text] of documentedFiles()) writeFileSync(join(folder, name), text);
  await run('npx', 'decoraft', 'generate');
}, 240_000);

afterAll(() => {
  for (const node of nodes) node.kill('SIGKILL');
  rmSync(parent, { recursive: true, force: true });
});

it('the code generator runs from its package and writes the files that the examples import', () => {
  const sources = [...documentedFiles().values()].join('').toLowerCase();
  const classes = sources.match(/(?<=class )\w+(?= extends (?:statemachine|rpcservice|workflow))/g)!;
  const files = classes.flatMap((name) =>
    ['client', 'operations', 'table'].map((kind) => `${name}.${kind}.ts`),
  );
  expect(readdirSync(join(folder, 'generated')).toSorted()).toEqual(
    [...files, 'application.release.ts', 'client.ts', 'operations.ts', 'server.ts'].toSorted(),
  );
});

it('the example of the README runs a service, a machine and a membership on three nodes', async () => {
  const start = async (file: string, ...args: string[]): Promise<ChildProcessWithoutNullStreams> => {
    const child = spawn(process.execPath, [await compile(file), ...args], { cwd: folder });
    onTestFinished(() => void child.kill('SIGKILL'));
    return child;
  };
  for (const id of ['a', 'b', 'c']) await start('server.ts', id);
  await using cluster = await connect(['127.0.0.1:2201'], { connectTimeoutMs: LIMIT_MS });
  await until('a node leads', async () => (await cluster.info().catch(() => undefined))?.leader, LIMIT_MS);

  const worker = await start('worker.ts', 'ada');
  let output = '';
  for (const stream of [worker.stdout, worker.stderr]) stream.on('data', (text) => (output += text));
  // The event and the result of the query may arrive in either order.
  await expect
    .poll(() => output.trim().split('\n').toSorted())
    .toEqual(['changed to fast', 'mode: fast', expect.stringMatching(/^uptime: [\d.]+$/)]);
  await using observer = await Observer.open(cluster);
  await expect.poll(() => observer.groupLeader('workers')?.address).toBe('10.0.0.7:80');
});

it('viewers meet on a plain server, and again on the next after its SIGTERM', async () => {
  const secret = (await run('npx', 'decoraft', 'secret')).trim();
  const { a, ...shards } = await freePeers(['a', 'first', 'second']);
  const options = { id: 'a', peers: { a: a! }, dataDir: ':memory:', logger: noopLogger, secret };
  await using node = await startNode({ ...options, machines: {}, membership: true });
  await using cluster = await connect([node.address], { secret });
  await using observer = await Observer.open(cluster);
  const start = async (file: string, argument = '', listen = '') => {
    const env = { DECORAFT_ADDRESSES: a, DECORAFT_LISTEN: listen, DECORAFT_SECRET: secret };
    const child = spawn(process.execPath, [await compile(file), argument], { cwd: folder, env });
    onTestFinished(() => void child.kill('SIGKILL'));
    return child;
  };
  const waitForShards = (count: number) =>
    until(
      'the shards are online',
      () => observer.members.filter(({ isOnline }) => isOnline).length === count,
      LIMIT_MS,
    );

  const first = await start('shard-main.ts', '', shards['first']);
  await waitForShards(1);
  let output = '';
  const expectViewers = (line: string) =>
    until(line, () => output.trim().split('\n').at(-1) === line, LIMIT_MS);
  (await start('viewer.ts', 'ada')).stdout.on('data', (text) => (output += text));
  const bob = await start('viewer.ts', 'bob');
  await expectViewers('ada bob');

  await start('shard-main.ts', '', shards['second']);
  await waitForShards(2);
  first.kill('SIGTERM');
  expect(await once(first, 'exit')).toEqual([0, null]);
  await waitForShards(1);
  await start('viewer.ts', 'eve');
  await expectViewers('ada bob eve');
  bob.kill('SIGKILL');
  await expectViewers('ada eve');
});

it('the counter example counts, and keeps its value after a restart', async () => {
  // Only the first run takes the slow way of the page.
  const outputs = [await run('npx', 'tsx', 'main.ts'), await runExample('main.ts')];
  // The result and the event may arrive in either order.
  expect(outputs.map((output) => output.trim().split('\n').toSorted())).toEqual(
    [1, 2].map((value) => [`add returned ${value}`, `changed to ${value}`, `current is ${value}`]),
  );
});

it('a node runs from a bundle with the documented flags', async () => {
  const page = readFileSync(new URL('../../docs/operations/nodes.md', import.meta.url), 'utf8');
  await run('sh', '-c', /^npx esbuild .*/m.exec(page)?.[0] ?? 'false');
  expect(await run(process.execPath, 'bundle.mjs')).toContain('current is 3');
});

it('a live query follows the counter', async () => {
  expect(await runExample('live.ts')).toBe('0\n1\n2\ncached: 2\n');
});

it('a machine is tested without a cluster', { tags: 'long' }, async () => {
  // The page tells readers without Vitest to change this import.
  const source = documentedFiles().get('wallet.test.ts')!;
  writeFileSync(join(folder, 'wallet.test.ts'), source.replace("'vitest'", "'node:test'"));
  const files = ['wallet.test.ts', 'leases.test.ts'];
  expect(await run('node', '--import', 'tsx', '--test', ...files)).toContain('pass 2');
});

it('a map and a counter need no machine class', async () => {
  expect(await runExample('collections.ts')).toMatch(
    /^set online\/ada\nremoved online\/ada\nuser\/ada Ada Lovelace\nvisits \d+\n$/,
  );
});

it.each([
  'queue.ts',
  'lock.ts',
  'election.ts',
  'cache.ts',
  'http.ts',
  'export.ts',
  'chat.ts',
  'editor.ts',
  'wallets.ts',
  'act-as.ts',
  'visitor.ts',
  'failed-move.ts',
  'list-orders.ts',
  'expenses.ts',
  'expense-test.ts',
  'transfer.ts',
  'ring.ts',
  'presence-test.ts',
  'presence-simulation.ts',
])('%s prints what its comments say', (file) => expectPrinted(file));

it('a hand-assembled server hosts several groups', { tags: 'long' }, async () => {
  expect(await runExample('own-groups.ts')).toBe('stock: 7\n');
});

it('a placed group is split at run time', { tags: 'long' }, () => expectPrinted('grow.ts'));

it('members join and leave, and their group gets a new leader', { tags: 'long' }, async () => {
  expect(await runExample('who-is-there.ts')).toBe("ada leads\nbob leads\n[ 'bob true' ]\n");
});

it('three nodes agree, publish events and return results', { tags: 'long' }, async () => {
  for (const id of ['a', 'b', 'c']) {
    nodes.push(spawn(process.execPath, [await compile('node.ts'), id], { cwd: folder, stdio: 'ignore' }));
  }
  for (const port of [2101, 2102, 2103]) {
    await using client = await connect([`127.0.0.1:${port}`], { connectTimeoutMs: LIMIT_MS });
    await until('the node has a leader', async () => (await client.info()).leader);
  }
  expect(await runExample('client.ts')).toBe('pushed 5\nread 5\nleader true\n');
});

it('the examples for users of etcd and Durable Objects run', { tags: 'long' }, async () => {
  expect(await runExample('from-etcd.ts')).toBe('api/1\n');
  expect(await runExample('from-durable-objects.ts')).toBe('1\n');
});

it('three copies of an Express application run the nightly job', { tags: 'long' }, async () => {
  const file = await compile('app.ts');
  const copies = ['a', 'b', 'c'].map((id) =>
    spawn(process.execPath, [file, id, '0'], { cwd: folder, stdio: ['ignore', 'pipe', 'ignore'] }),
  );
  nodes.push(...copies);
  let output = '';
  for (const copy of copies) copy.stdout.on('data', (chunk: Buffer) => (output += chunk.toString()));
  await expect.poll(() => output).toMatch(/[abc] sends the invoices of/);
  for (const copy of copies) copy.kill('SIGKILL');
});

it('a connection reports its status, provides call context, and drains', { tags: 'long' }, async () => {
  expect(await runExample('connection.ts')).toBe(
    'status connected\ncalls counter onChanged\ncalls counter add\nstatus draining\nstatus closed\n',
  );
});

it('a fourth node joins, becomes a voter, and leaves', { tags: 'long' }, async () => {
  expect(await runExample('fourth.ts')).toBe('a voter, b voter, c voter, d voter\n');
});

it('a machine passes a simulation', { tags: 'long' }, async () => {
  expect(await runExample('simulation.ts', '7')).toMatch(/^seed 7: \d+ events, trace [0-9a-f]+\n$/);
});

it('the low-level API consists of the parts that startNode uses', { tags: 'long' }, async () => {
  expect(await runExample('long-way.ts')).toBe('hello Ada\nUnimplemented\n');
});

it('a service is called, streams, and reports its health', async () => {
  expect(await runExample('services.ts')).toBe('hello Ada from shop\n[ 1, 2, 3 ]\n42\nserving\n');
});

it('a file is sent to a node', async () => {
  expect(await runExample('files.ts')).toBe('sending done\nverifying done\n1000000 bytes on the node\n');
});

it('the package has the files that the documentation names in node_modules', () => {
  const paths = [...PAGES.values()].join().match(/node_modules\/@?decoraft\/[\w./-]+\.\w+/g)!;
  expect(paths.filter((path) => !existsSync(join(project, path)))).toEqual([]);
  expect(existsSync(join(project, 'node_modules/decoraft/docs/start/install.md'))).toBe(true);
});

it('the package has the target of each link in its pages', () => {
  const isPacked = (path: string): boolean => existsSync(join(project, 'node_modules/decoraft', path));
  expect(documentedLinks().filter(({ page, path }) => isPacked(page) && !isPacked(path))).toEqual([]);
});

describe('a new project', () => {
  let cluster: ChildProcess | undefined;

  beforeAll(() => {
    for (const node of nodes) node.kill('SIGKILL');
  });

  afterAll(() => {
    if (cluster?.pid !== undefined) process.kill(-cluster.pid, 'SIGKILL');
  });

  it('prints the next steps', () => {
    const commands = createOutput
      .slice(createOutput.indexOf('Next:'))
      .match(/^ {2}npm [a-z]+(?: [a-z]+)?/gm)!;
    expect(commands.map((command) => command.trim().slice('npm '.length))).toEqual([
      'install',
      'test',
      'start',
      'run dev',
      'run client',
    ]);
  });

  it('builds elsewhere with the commands of its Dockerfile, and never requests Decoraft from a registry', async () => {
    const image = join(parent, 'image/app');
    cpSync(project, image, { recursive: true, filter: (path) => basename(path) !== 'node_modules' });
    await runIn(image, join(project, 'node_modules/.bin/decoraft'), 'init', '--docker');
    const [install, ...steps] = readFileSync(join(image, 'Dockerfile'), 'utf8').match(
      /(?<=^RUN )np[mx] .*/gm,
    )!;
    await runAsUser([install, 'npm run release', ...steps].join(' && '), image, registry.env);

    const { a } = await freePeers(['a']);
    const env = { NODE_ENV: 'production', DECORAFT_ID: 'a', DECORAFT_PEERS: `a=${a}`, DECORAFT_DATA: 'data' };
    const program = `await import('./dist/node.js'); console.log('started'); process.exit();`;
    expect(
      await runAsUser(`node --env-file=.env --input-type=module --eval "${program}"`, image, env),
    ).toContain('started');
    expect(registry.listRequests('ts-morph')).not.toEqual([]);
    expect(registry.listRequests('decoraft')).toEqual([]);
  });

  it('npm run check finds no problems', { tags: 'long' }, async () => {
    expect(await runIn(project, 'npm', 'run', 'check')).toContain('8 files up to date.');
  });

  it('npm start runs three nodes, npm run client calls them, and Ctrl+C stops them', async () => {
    await chooseFreePorts(join(project, 'src/peers.ts'));
    // Use a separate process group, like a terminal: Ctrl+C signals all its processes.
    const started = spawn('npm', ['start'], {
      cwd: project,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    cluster = started;
    let printed = '';
    started.stdout.on('data', (chunk: Buffer) => void (printed += chunk.toString()));
    started.stderr.on('data', (chunk: Buffer) => void (printed += chunk.toString()));
    const exited = new Promise<void>((resolve) => started.once('exit', () => resolve()));
    await until('all nodes run', () => printed.match(/process \d+/g)?.length === 3, LIMIT_MS);
    await until('a leader is elected', () => / is now leader/.test(printed), LIMIT_MS);
    const output = await runIn(project, 'npm', 'run', '--silent', 'client');
    expect(output).toMatch(/^previous: null$/m);
    expect(output).toMatch(/^event: hello at .+$/m);
    expect(output).toMatch(/^current: hello at .+$/m);
    const [, url = ''] = /^Console: (\S+)/m.exec(printed) ?? [];
    expect(await (await fetch(url)).text()).toContain('<title>Decoraft console');
    expect(await (await fetch(`${url}/token`, { headers: { 'decoraft-console': '1' } })).text()).toMatch(
      /^ey/,
    );

    const processes = [...printed.matchAll(/process (\d+)/g)].map(([, id]) => Number(id));
    expect(processes).toHaveLength(3);
    process.kill(-started.pid!, 'SIGINT');
    await exited;
    cluster = undefined;
    await until('all nodes are gone', () => processes.every((id) => !isRunning(id)), LIMIT_MS);
  });
});

/** New users have no other cluster on their computer. This test may, so it needs free ports. */
async function chooseFreePorts(path: string): Promise<void> {
  let text = readFileSync(path, 'utf8');
  for (const [id, address] of Object.entries(await freePeers())) {
    text = text.replace(new RegExp(`${id}: '[^']+'`), `${id}: '${address}'`);
  }
  writeFileSync(path, text);
}

function isRunning(id: number): boolean {
  try {
    process.kill(id, 0);
    return true;
  } catch {
    return false;
  }
}
