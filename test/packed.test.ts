import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { packAll, getVersion } from './support/packages.js';
import { documentedFiles } from './support/documentation.js';

const execute = promisify(execFile);

let folder: string;
const nodes: ChildProcess[] = [];

/** Runs a command in the user's directory and returns its output. */
async function run(command: string, ...args: string[]): Promise<string> {
  const { stdout } = await execute(command, args, { cwd: folder, timeout: 120_000 });
  return stdout;
}

/** Like `npx tsx FILE`, with one process instead of three. */
const runExample = (...args: string[]): Promise<string> => run(process.execPath, '--import', 'tsx', ...args);

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'decoraft-packed-'));
  const tarballs = await packAll(folder);
  writeFileSync(
    join(folder, 'package.json'),
    JSON.stringify({ name: 'newcomer', private: true, type: 'module' }),
  );
  await run(
    'npm',
    'install',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
    ...tarballs,
    `tsx@${getVersion('tsx')}`,
  );
  for (const [name, text] of documentedFiles()) writeFileSync(join(folder, name), text);
}, 240_000);

afterAll(() => {
  for (const node of nodes) node.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

it('the code generator runs from its package and writes the output shown in the README', async () => {
  await run('npx', 'decoraft', 'generate');
  expect(readdirSync(join(folder, 'generated')).toSorted()).toEqual([
    'counter.client.ts',
    'counter.operations.ts',
    'counter.table.ts',
    'greeter.client.ts',
    'greeter.operations.ts',
    'greeter.table.ts',
    'leases.client.ts',
    'leases.operations.ts',
    'leases.table.ts',
    'operations.ts',
  ]);
  await run('npx', 'decoraft', 'generate', '--check');
});

it('the counter example counts, and keeps its value after a restart', async () => {
  for (const value of [1, 2]) {
    const expectedLines = [`add returned ${value}`, `changed to ${value}`, `current is ${value}`];
    // The result and the event may arrive in either order.
    expect((await run('npx', 'tsx', 'main.ts')).trim().split('\n').toSorted()).toEqual(expectedLines);
  }
});

it('the lease example expires a lease by itself', async () => {
  expect(await runExample('leases.ts')).toBe(
    "Grace gets it: false\nAda renews it: true\nAda's lease has expired\nGrace gets it: true\n",
  );
});

it('a machine is tested without a cluster', async () => {
  expect(await run('node', '--import', 'tsx', '--test', 'leases.test.ts')).toContain('pass 1');
});

it('a map and a counter need no machine class', async () => {
  expect(await runExample('collections.ts')).toMatch(
    /^set online\/ada\nremoved online\/ada\nuser\/ada Ada Lovelace\nvisits \d+\n$/,
  );
});

it('one port serves several groups, one of which starts at run time', async () => {
  expect(await runExample('groups.ts')).toBe('stock: 7\nreturned: 1\nmain, orders, returns\n');
});

it('a key belongs to one of three groups', async () => {
  expect(await runExample('shards.ts')).toBe(
    'printer: Ada\ngroups that hold it: 1\nwith a fourth group moves: 0.25\n',
  );
});

it('members join and leave, and their group gets a new leader', async () => {
  expect(await runExample('who-is-there.ts')).toBe("ada leads\nbob leads\n[ 'bob true' ]\n");
});

it('three nodes agree, publish events and return results', async () => {
  for (const id of ['a', 'b', 'c']) {
    nodes.push(spawn(process.execPath, ['--import', 'tsx', 'node.ts', id], { cwd: folder, stdio: 'ignore' }));
  }
  expect(await runExample('client.ts')).toBe('pushed 5\nread 5\nleader true\n');
});

it('a connection reports its status, provides call context, and drains', async () => {
  expect(await runExample('connection.ts')).toBe(
    'status connected\ncalls visits onChanged\ncalls visits add\nstatus draining\nstatus closed\n',
  );
});

it('a fourth node joins, becomes a voter, and leaves', async () => {
  expect(await runExample('fourth.ts')).toBe('a voter, b voter, c voter, d voter\n');
});

it('a machine passes a simulation', async () => {
  expect(await runExample('simulation.ts', '7')).toMatch(/^seed 7: \d+ events, trace [0-9a-f]+\n$/);
});

it('the low-level API consists of the parts that startNode uses', async () => {
  expect(await runExample('long-way.ts')).toBe('hello Ada\nUnimplemented\n');
});

it('a service is called, streams, and reports its health', async () => {
  expect(await runExample('services.ts')).toBe('hello Ada of acme\n[ 1, 2, 3 ]\n42\nserving\n');
});

it('neither server nor browser bundles install the compiler of the generator', () => {
  const wants = (name: string): readonly string[] => {
    const path = join(folder, 'node_modules', name, 'package.json');
    if (!existsSync(path)) return [name];
    const { dependencies = {} } = JSON.parse(readFileSync(path, 'utf8')) as {
      dependencies?: Record<string, string>;
    };
    return [name, ...Object.keys(dependencies).flatMap(wants)];
  };
  expect(wants('decoraft')).not.toContain('ts-morph');
  expect(wants('@decoraft/cli')).toContain('ts-morph');
});
