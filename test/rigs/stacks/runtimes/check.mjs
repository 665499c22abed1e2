/** Runs each cell of the tables in the page, and compares the result with its text. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { delimiter, join } from 'node:path';
import { test } from 'node:test';
import { PACKAGES } from '../../../../scripts/workspace.mjs';
import { DOCUMENTED_TARBALL } from '../../../support/install.js';
import { freePeers, until } from '../../../support/node-process.js';
import { findChromium, Page } from '../../../web/chromium.js';
import { createReader } from '../reader.mjs';
import { getSources, getTests, PAGE } from './programs.mjs';

const TOOLS = `bun@1.5 deno@2.9 esbuild vite@8 webpack@5 webpack-cli ts-loader@9 tsx vitest@5 jest@30 ts-jest
  @types/node@26 @types/react @types/express fastify @opentelemetry/api react
  typescript@6.0 typescript-5.9@npm:typescript@5.9 typescript-7.1@npm:typescript@7.1`;
const SECRET = { DECORAFT_SECRET: 'T0kq7nY2vXh5LrB8cWd1ZsF4gJm9PaE6uNi3oKyQxVw' };
const FIRST_RESULT = 'counts 1 1, event 10';

const reader = await createReader('docs/operations/runtimes.md');
const root = join(reader.cwd, '../project');
reader.env.PATH = join(root, 'node_modules/.bin') + delimiter + reader.env.PATH;
reader.env.DENO_NO_UPDATE_CHECK = reader.env.DO_NOT_TRACK = '1';
let projects = 0;

void test('the packages and tools install', async () => {
  reader.save('../project/package.json', '{ "type": "module" }');
  reader.cwd = root;
  await reader.run(`npm install ${DOCUMENTED_TARBALL}`);
  await reader.run(`npm install ${TOOLS.replaceAll('\n', '')}`);
});

for (const { Runtime: runtime, ...cells } of reader.table('Runtimes')) {
  void test(runtime, async () => {
    const run = await prepareRuntime(runtime);
    assert.deepEqual(cells, {
      Client: await checkClient(run, {}),
      'Client with a secret': await checkClient(run, SECRET),
      Nodes: await checkNodes(run, {}),
      'Nodes with a secret': await checkNodes(run, SECRET),
    });
  });
}

for (const { type, 'Compiler options': options, ...cells } of reader.table('TypeScript')) {
  void test(`type: ${type}, ${options}`, async () => {
    const pairs = options.split(', ').map((option) => option.split(': '));
    const compilerOptions = Object.fromEntries(pairs.map(([name, value = true]) => [name, value]));
    await createProject(cells['Generated import'].replace('./a.table', ''), { type, compilerOptions });
    reader.save('entry-points.ts', importAllEntryPoints());
    const results = {
      'Generated import': /'(\.\/a\.table.*)'/.exec(reader.read('generated/a.client.ts'))[1],
    };
    for (const [version, name] of [
      ['5.9', 'typescript-5.9'],
      ['6.0', 'typescript'],
      ['7.1', 'typescript-7.1'],
    ]) {
      await reader.run(`rm -rf dist && node ../node_modules/${name}/bin/tsc`);
      if (!compilerOptions.noEmit)
        await checkClient((file) => `node dist/${file}.js`, {}, 'node dist/node.js');
      results[`TypeScript ${version}`] = 'yes';
    }
    assert.deepEqual(cells, results);
  });
}

void test("Node's own type stripping", async () => {
  await createProject('.ts', { compilerOptions: { allowImportingTsExtensions: true, noEmit: true } });
  assert.match((await reader.attempt('node node.ts')).output, /SyntaxError/);
  await checkClient((file) => `node ${file}.ts`, {}, 'node --import tsx node.ts');
});

for (const { Bundler: bundler, ...cells } of reader.table('Bundlers')) {
  void test(bundler, async () => {
    await createProject('', { compilerOptions: { module: 'preserve', outDir: undefined } });
    reader.save('page.ts', PAGE);
    reader.save('index.html', '<script type="module" src="./page.ts"></script>');
    await reader.follow(bundler);
    await checkBundles();
    assert.deepEqual(cells, { 'Client in Chromium': 'yes', Node: 'yes' });
  });
}

const RUNNERS = {
  'node:test': ['.js', 'node:test'],
  'Vitest 5': ['.js', 'vitest'],
  'Jest in CommonJS': ['', '@jest/globals', { type: 'commonjs' }],
  'Jest in ES modules': ['.js', '@jest/globals'],
  'bun test': ['.js', 'bun:test'],
  'deno test': ['.ts', 'node:test', { isDeno: true }],
};

for (const { Runner: runner, ...cells } of reader.table('Test runners')) {
  void test(runner, async () => {
    const [ending, module, options] = RUNNERS[runner];
    await createProject(ending, options);
    reader.save('shop.test.ts', getTests(ending, module));
    reader.env.DECORAFT_LISTEN = (await freePeers(['a'])).a;
    const { output } = await reader.follow(runner).finally(() => delete reader.env.DECORAFT_LISTEN);
    const passed = Array.from(output.matchAll(/passed: ([\w ]+)/g), ([, column]) => [column, 'yes']);
    assert.deepEqual(cells, Object.fromEntries(passed));
  });
}

/** Creates a project that shares the installed packages, and enters it. */
async function createProject(ending, { compilerOptions, isDeno, type = 'module' } = {}) {
  reader.cwd = join(root, `project-${++projects}`);
  for (const [name, text] of Object.entries(getSources(ending))) reader.save(name, text);
  const options = {
    target: 'esnext',
    lib: ['esnext'],
    module: 'nodenext',
    outDir: 'dist',
    rootDir: '.',
    types: ['node'],
    strict: true,
    skipLibCheck: true,
    isolatedModules: true,
    experimentalDecorators: true,
    ...compilerOptions,
  };
  const { dependencies } = JSON.parse(reader.read('../package.json'));
  reader.save('package.json', JSON.stringify({ type, dependencies }));
  if (isDeno) reader.save('deno.json', '{}');
  else reader.save('tsconfig.json', JSON.stringify({ compilerOptions: options }));
  await reader.run('decoraft generate --no-lock');
}

/** Returns a function from the name of a program to the command that runs it. */
async function prepareRuntime(runtime) {
  const [name, version] = runtime.split(' ');
  const program = { 'Node.js': 'node', Bun: 'bun', Deno: 'deno' }[name];
  assert.match(await reader.run(`${program} --version`), new RegExp(`^(?:v|deno )?${version}\\.`));
  // The other side always runs on this Node.js, from these files.
  if (!existsSync(join(root, 'dist'))) {
    await createProject('.js', { compilerOptions: { outDir: '../dist' } });
    await reader.run('node ../node_modules/typescript-7.1/bin/tsc');
  }
  await createProject(name === 'Deno' ? '.ts' : '.js', { isDeno: name === 'Deno' });
  if (name === 'Node.js') return (file) => `${program} ../dist/${file}.js`;
  return (file) => `${program} run ${name === 'Deno' ? '-A ' : ''}${file}.ts`;
}

async function startSingleNode(command, env) {
  const { a: address } = await freePeers(['a']);
  const node = reader.start(command, {
    ...env,
    DECORAFT_LISTEN: address,
    DECORAFT_DATA: `data/${randomUUID()}`,
  });
  await node.waitFor(/^started/m);
  return { address, node };
}

async function checkClient(run, env, nodeCommand = 'node ../dist/node.js') {
  const { address, node } = await startSingleNode(nodeCommand, env);
  assert.equal((await reader.run(`${run('client')} ${address}`, env)).trim(), FIRST_RESULT);
  await node.kill();
  return 'yes';
}

/** Returns `yes`, or the code with which the nodes refuse to start. */
async function checkNodes(run, secret) {
  const peers = await freePeers();
  const client = `node ../dist/client.js ${Object.values(peers).join(' ')}`;
  const getEnvironment = (id) => ({
    ...secret,
    DECORAFT_ID: id,
    DECORAFT_DATA: `data/${peers[id].split(':')[1]}`,
    DECORAFT_PEERS: Object.entries(peers)
      .map((pair) => pair.join('='))
      .join(),
  });
  for (const count of [1, 2]) {
    const nodes = Object.keys(peers).map((id) => reader.start(run('node'), getEnvironment(id)));
    const starts = await Promise.all(nodes.map((node) => node.waitFor(/^started|DecoraftError: (\w+)/m)));
    if (starts[0][1]) return starts[0][1];
    assert.equal((await reader.run(client, secret)).trim(), `counts ${count} ${count}, event 10`);
    if (count === 1) await checkRefusals(run, client, getEnvironment('a'));
    await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
  }
  return 'yes';
}

async function checkRefusals(run, client, env) {
  const { a: DECORAFT_LISTEN } = await freePeers(['a']);
  const second = reader.start(run('node'), { ...env, DECORAFT_LISTEN });
  assert.match((await second.waitFor(/^started|is in use by process \d/m))[0], /in use/);
  if (!env.DECORAFT_SECRET) return;
  for (const stranger of [{}, { DECORAFT_SECRET: env.DECORAFT_SECRET.toLowerCase() }])
    assert.match((await reader.attempt(client, stranger)).output, /DecoraftError: Unauthenticated/);
}

/** An entry point whose own imports do not resolve has no exports, and `skipLibCheck` hides the error. */
function importAllEntryPoints() {
  const entryPoints = Object.keys(PACKAGES).flatMap((name) =>
    Object.keys(JSON.parse(reader.read(`../node_modules/${name}/package.json`)).exports)
      .filter((path) => !/internal|\*|\.json/.test(path))
      .map((path) => name + path.slice(1)),
  );
  const lines = entryPoints.map(
    (name, at) => `export const has${at}: keyof typeof import('${name}') extends never ? 0 : 1 = 1;`,
  );
  return lines.join('\n');
}

/** Opens the bundled page in Chromium, which calls the bundled node. */
async function checkBundles() {
  const scripts = readdirSync(join(reader.cwd, 'dist'), { recursive: true, encoding: 'utf8' }).filter(
    (name) => name.endsWith('.js'),
  );
  const [script, ...others] = scripts
    .filter((name) => name !== 'node.js')
    .map((name) => reader.read(`dist/${name}`));
  assert.deepEqual(others, []);
  assert.ok(reader.read('dist/node.js').includes('code of the machine'));
  assert.ok(!script.includes('code of the machine'));
  const server = createServer(({ url }, response) => {
    response.setHeader('content-type', url === '/' ? 'text/html' : 'text/javascript; charset=utf-8');
    response.end(url === '/' ? '<script type="module" src="page.js"></script>' : script);
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const ORIGIN = `http://127.0.0.1:${server.address().port}`;
  const { address, node } = await startSingleNode('node dist/node.js', { ORIGIN });
  const chromium = findChromium() ?? assert.fail('install Chromium, or set CHROMIUM');
  const page = await Page.open(chromium, `${ORIGIN}/#${address}`);
  try {
    await until(
      'the page has its result',
      async () => (await page.evaluate('document.title')) === FIRST_RESULT,
    );
  } finally {
    await Promise.all([page.close(), node.kill()]);
    server.close();
  }
}
