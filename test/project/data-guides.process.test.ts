/** Follows the guides on migrations and imports, with the files that they print. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { connect, type IndexPage } from 'decoraft/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import { PAGES, savedFiles } from '../support/documentation.js';
import { freePeers, NodeProcess, until } from '../support/node-process.js';
import { Project } from './project.js';

const MIGRATIONS = 'docs/changes/migrations.md';
const IMPORT = 'docs/copies/dump.md';
const PRINTED_ADDRESS = '127.0.0.1:2101';
const LIMIT_MS = 120_000;

it(
  'the guide on migrations releases each class, and tests the last migration',
  { tags: 'long' },
  async () => {
    const machine = 'src/show.machine.ts';
    const sources = PAGES.get(MIGRATIONS)!.match(/(?<=<!-- release \d -->\n\n```ts\n)[^]+?(?=```)/g)!;
    const project = new Project({ [machine]: sources[0] });
    onTestFinished(() => project.remove());
    expect(await project.decoraft('release')).toContain('Release 1: ');
    project.write({ [machine]: sources[1]! });
    expect(await project.decoraft('release')).toContain('Release 2: ');
    const address = await startNodeProcess(project, 'shows: entities(classes.Show)');
    await project.decoraft(`call shows.open hamlet 4900 --addresses ${address}`);
    await project.decoraft(`call shows.open preview 0 --addresses ${address}`);

    project.write({ [machine]: sources[2]!, ...Object.fromEntries(savedFiles(MIGRATIONS)) });
    const [unitTest, rehearsal] = readBlocks(MIGRATIONS, 'sh');
    expect(await runShell(project, unitTest!)).toContain('pass 1');
    await runShell(project, rehearsal!.replace(PRINTED_ADDRESS, address));

    project.replace(machine, 'return {', "if (old.priceCents === 0) throw new Error('no price'); return {");
    await project.decoraft('generate');
    const [, replay] = rehearsal!.split('\n');
    await expect(runShell(project, replay!)).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringContaining(readBlocks(MIGRATIONS, 'text')[0]!),
    });

    project.write({ [machine]: sources[2]! });
    expect(await project.decoraft('release')).toContain('Release 3: ');
    expect(readFileSync(project.path('src/generated/show.state.ts'), 'utf8').match(/^export .*/gm)).toEqual([
      'export type ShowState1 = { price: number; notes: string[] };',
      'export type ShowState2 = { priceCents: number };',
      'export type ShowState3 = { prices: Map<string, number> };',
    ]);
  },
);

it('the five changes of the guide on migrations keep the data of a node', { tags: 'long' }, async () => {
  const machine = 'src/tracker.machine.ts';
  const peers = await freePeers(['a']);
  const project = new Project({
    'package.json': '{ "name": "tracker", "type": "module" }',
    [machine]: readBlocks(MIGRATIONS, 'ts').at(-1)!,
    'node.ts': `import { startNode } from 'decoraft/server';
      import { machines } from './src/generated/server.js';
      await startNode({ id: 'a', dataDir: process.argv[3], peers: ${JSON.stringify(peers)}, machines });`,
  });
  const node = new NodeProcess('a', project.path('data'), peers, {
    program: [project.path('dist/app/node.js')],
  });
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  onTestFinished(async () => {
    await node.kill();
    vi.unstubAllEnvs();
    project.remove();
  });
  const [fill, reorder, unique, move, remove] = readBlocks(MIGRATIONS, 'diff');
  const [rename, moveAll, removeTenant] = readBlocks(MIGRATIONS, 'sh').slice(-3);
  const [announcement, duplicates] = readBlocks(MIGRATIONS, 'text').slice(-2);
  const awaitStatus = (text: string) =>
    until(text, async () => (await project.decoraft('status')).includes(text));
  async function deploy(diff: string | undefined, status: string): Promise<string> {
    for (const hunk of diff?.split('@@\n') ?? [])
      project.replace(machine, hunk.replaceAll(/^\+.*\n|^./gm, ''), hunk.replaceAll(/^-.*\n|^./gm, ''));
    const output = await project.decoraft('release');
    await node.kill('SIGTERM');
    await project.bundle('node.ts', 'app');
    node.start();
    await node.whenReady();
    await awaitStatus(status);
    return output;
  }
  async function listKeys(): Promise<string> {
    const page = JSON.parse(await project.decoraft('get issues.byBoard {"limit":9}')) as IndexPage;
    return page.items.map(({ key }) => String(key)).join(' ');
  }

  await deploy(undefined, 'runs release 1');
  await project.decoraft('call tenants.addBoard acme web');
  for (const days of [1, 2]) await project.decoraft(`call boards.addIssue acme/web Crash ${days}`);
  await project.decoraft('call issues.setDue acme/web/1 Monday');
  expect(await deploy(fill, 'runs release 2')).not.toContain('byBoard');
  expect(await deploy(reorder, 'runs release 3')).toContain(announcement);
  expect(await listKeys()).toBe('acme/web,-16 acme/web,-8');
  await deploy(unique, duplicates!);
  await runShell(project, rename!);
  await awaitStatus('runs release 4');
  await deploy(move, 'runs release 5');
  expect(await project.decoraft('get issues.getDue acme/web/1')).toBe('Monday\n');
  await runShell(project, moveAll!);
  for (const query of ['issues.getDue', 'plans.getDate'])
    expect(await project.decoraft(`get ${query} acme/web/1`)).toBe('Monday\n');
  await deploy(remove, 'runs release 6');
  await runShell(project, removeTenant!);
  await expect.poll(listKeys).toBe('');
  for (const line of ['get plans.getDate acme/web/1', 'call issues.rename acme/web/1 Late'])
    expect(await project.decoraft(line, 1)).toContain('NotFound');
  await runShell(project, 'node node_modules/typescript-7/bin/tsc --noEmit --skipLibCheck --types node');
});

it('the import of the guide is safe to repeat, also after a bad row', { tags: 'long' }, async () => {
  const project = new Project(Object.fromEntries(savedFiles(IMPORT)));
  onTestFinished(() => project.remove());
  await project.decoraft('generate');
  const machines = 'customers: entities(classes.Customer), catalog: new classes.Catalog()';
  const address = await startNodeProcess(project, machines);
  project.replace('src/import.ts', PRINTED_ADDRESS, address);
  project.write({ '.env': '', 'customers.jsonl': readBlocks(IMPORT, 'jsonl')[0]! });
  const [command, firstOutput, , secondOutput] = readBlocks(IMPORT, 'console')[0]!.split('\n');
  const runImport = () => runShell(project, command!.replace('$ ', ''));
  expect([await runImport(), await runImport()]).toEqual([firstOutput, secondOutput]);

  const rows = Array.from({ length: 1_001 }, (_, id) => ({ id, name: id < 1_000 ? 'Ada' : null, joined: 0 }));
  project.write({ 'customers.jsonl': rows.map((row) => JSON.stringify(row)).join('\n') });
  await expect(runImport()).rejects.toThrow('InvalidArgument');
  project.replace('customers.jsonl', 'null', '"Grace"');
  expect(await runImport()).toBe('{ imported: 1, skipped: 1000 }');

  const call = `call catalog.importRows [{"sku":"tea","cents":300}] --addresses ${address}`;
  expect([await project.decoraft(call), await project.decoraft(call)]).toEqual(['1\n', '1\n']);
});

function readBlocks(page: string, language: string): string[] {
  const blocks = [...PAGES.get(page)!.matchAll(/^```(\w+)\n([^]*?)^```/gm)];
  return blocks.filter((block) => block[1] === language).map((block) => block[2]!);
}

async function runShell(project: Project, script: string): Promise<string> {
  const options = { cwd: project.root, timeout: LIMIT_MS, env: { ...process.env, FORCE_COLOR: '0' } };
  // The project shares the packages of this repository, where npm has not linked the `decoraft` command.
  const local = script.replaceAll('npx decoraft', 'node node_modules/@decoraft/cli/dist/main.js');
  const { stdout } = await promisify(execFile)('sh', ['-ec', local], options);
  return stdout.trim();
}

/** Writes `src/node.ts`, and runs it until the test ends. Returns the address of the node. */
async function startNodeProcess(project: Project, machines: string): Promise<string> {
  const peers = await freePeers(['a']);
  project.write({
    'src/node.ts': `import { entities, startNode } from 'decoraft/server';
      import * as classes from './generated/operations.js';
      await startNode({ id: 'a', peers: ${JSON.stringify(peers)}, machines: { ${machines} } });`,
  });
  const node = spawn(process.execPath, ['--import', 'tsx', 'src/node.ts'], {
    cwd: project.root,
    stdio: 'ignore',
  });
  const exited = once(node, 'exit');
  onTestFinished(async () => {
    node.kill('SIGKILL');
    await exited;
  });
  const cluster = await connect(Object.values(peers), { connectTimeoutMs: LIMIT_MS });
  await cluster.close();
  return peers['a']!;
}
