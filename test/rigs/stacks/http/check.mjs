import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'decoraft/client';
import { quote, ROOT } from '../../../../scripts/workspace.mjs';
import { freePeers, until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('docs/calls/http.md', { ports: [2100] });
const here = (name) => quote(join(import.meta.dirname, name));
const address = `127.0.0.1:${reader.port(2100)}`;
const python = join(reader.cwd, 'python');
reader.env.PATH = `${python}/bin:${reader.env.PATH}`;
// Keeps the progress meter of curl out of the output.
reader.env.CURL_HOME = reader.cwd;
reader.save('.curlrc', 'silent\nshow-error\n');
const generateGo = /^go run .*oapi-codegen.*$/m.exec(reader.blocks('Go').at(-1).code)[0];

const whenReady = (node) =>
  until(
    `${node} is ready`,
    async () => (await fetch(`http://${node}/readyz`).catch(() => undefined))?.ok,
    120_000,
  );

void test('curl and generated clients in Python and Go call a node as the page says', async () => {
  await reader.run(`python3 -m venv ${quote(python)} && pip install --quiet -r ${here('requirements.txt')}`);
  await reader.createProject('visits');
  Object.assign(reader.env, { DECORAFT_ID: 'a', DECORAFT_PEERS: `a=${address}` });
  const { servers } = await reader.follow('Start a node');
  await whenReady(address);
  assert.equal((await reader.follow('Call it', 'Retry safely')).output, '22null["home"]33');
  const problem = reader.blocks('Handle errors').find(({ language }) => language === 'json').code;
  assert.deepEqual(JSON.parse((await reader.follow('Handle errors')).output), JSON.parse(problem));
  const [live, events] = (await reader.follow('Follow changes')).servers;
  await Promise.all([live.waitFor(/^data: 3$/m), events.waitFor(/^id: /m)]);
  const { output } = await reader.follow('Generate a client');
  assert.match(output, /^4(\.0)?$/m);
  assert.doesNotMatch(output, /warning/i);
  await Promise.all([live.waitFor(/^data: 4$/m), events.waitFor(/^data: 1$/m)]);
  assert.match((await reader.follow('Go')).output, /^5$/m);

  const written = reader.read('openapi.json');
  assert.match(written, /Adds visits, and returns the new count/);
  const parse = (text) => JSON.parse(text, (key, value) => (key === 'description' ? undefined : value));
  assert.deepEqual(parse(written), parse(await (await fetch(`http://${address}/api/openapi.json`)).text()));
  await Promise.all(servers.map((server) => server.kill()));
});

void test('Hono mounts the handler', async () => {
  const [hono] = /^app\.all.*context.*$/m.exec(reader.blocks('In your own server')[0].code);
  const server = reader.read('src/server.ts').replace('await startNode', 'const node = await startNode');
  reader.save(
    'src/hono.ts',
    `import { serve } from '@hono/node-server';
import { Hono } from 'hono';
${server.replace('http: true', "dataDir: ':memory:', insecure: true")}
const app = new Hono();
${hono}
serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) => console.log(\`port \${port}\`));`,
  );
  await reader.run('npm install hono @hono/node-server');
  const program = reader.start('npx tsx src/hono.ts');
  const base = `127.0.0.1:${(await program.waitFor(/port (\d+)\n/))[1]}/api/visits`;
  const live = reader.start(`curl -N -H 'accept: text/event-stream' ${base}/current`);
  await live.waitFor(/^data: 0$/m);
  assert.equal(
    await reader.run(`curl ${base}/add -H 'content-type: application/json' -d '{"amount":7}'`),
    '7',
  );
  await live.waitFor(/^data: 7$/m);
  await Promise.all([live.kill(), program.kill()]);
});

void test('1,000 commands with keys run once each, although the leader is killed', async (context) => {
  const peers = await freePeers(['a', 'b', 'c']);
  const list = Object.entries(peers)
    .map((pair) => pair.join('='))
    .join(',');
  const start = (id) =>
    reader.start('npx tsx src/server.ts', {
      DECORAFT_ID: id,
      DECORAFT_PEERS: list,
      DECORAFT_DATA: `three/${id}`,
    });
  const nodes = new Map(Object.keys(peers).map((id) => [id, start(id)]));
  await Promise.all(Object.values(peers).map(whenReady));
  const cluster = await connect(Object.values(peers));
  context.after(() => cluster.close());
  const client = reader.start(`PYTHONPATH=. python3 ${here('retries.py')} ${Object.values(peers).join(' ')}`);
  await client.waitFor(/kill the leader/);
  await nodes.get(await until('a node leads', async () => (await cluster.info()).leader)).kill('SIGKILL');
  assert.equal(await client.exited, 0, client.output);
  const { failures, repeated, results, total } = JSON.parse(client.output.trim().split('\n').at(-1));
  context.diagnostic(`failed attempts: ${JSON.stringify(failures)}`);
  assert.notDeepEqual(failures, {});
  assert.equal(total, 1_000);
  assert.equal(new Set(results).size, 1_000);
  assert.deepEqual(repeated, results);
  await Promise.all(Array.from(nodes.values(), (node) => node.kill('SIGKILL')));
});

void test('the extreme values of each type stay unchanged', async (context) => {
  await reader.run(`cp -r ${here('values')} values && cp oapi-codegen.yaml values`);
  await reader.run('mv values/mirror.machine.ts.txt src/mirror.machine.ts');
  await reader.run('mv values/received.ts.txt src/received.ts');
  await reader.run('npx decoraft generate && npx decoraft generate --openapi values/openapi.json');
  const node = reader.start('npx tsx src/server.ts', { DECORAFT_DATA: 'values/data' });
  context.after(() => node.kill());
  await whenReady(address);
  const clients = {
    Python: [
      'openapi-python-client generate --path openapi.json --meta none --output-path mirror_api',
      'python3 values.py',
    ],
    Go: [`${generateGo} && go mod tidy`, 'go run .'],
    Java: ['mvn -q -B dependency:copy-dependencies -DoutputDirectory=libs', "java -cp 'libs/*' Values.java"],
  };
  for (const [language, [prepare, start]] of Object.entries(clients)) {
    await context.test(language, async () => {
      // The key of the entity needs percent-encoding.
      const key = quote(`${language}/ä %2F+?#`);
      const generated = await reader.run(`(cd values && ${prepare})`);
      if (language === 'Python') assert.doesNotMatch(generated, /warning/i);
      await reader.run(`(cd values && ${start} http://${address} ${key})`);
      await reader.run(`npx tsx src/received.ts ${address} ${key}`);
    });
  }
});

void test('generators and schemathesis find nothing in the API of the examples', async (context) => {
  const node = reader.start(`cd ${quote(join(ROOT, 'test'))} && node --import tsx ${here('examples.ts')}`);
  await node.waitFor(/ready/);
  const generated = await reader.run(
    `openapi-python-client generate --url http://${address}/api/openapi.json`,
  );
  assert.doesNotMatch(generated, /warning/i);
  reader.save('examples/openapi.json', await (await fetch(`http://${address}/api/openapi.json`)).text());
  reader.save('examples/oapi-codegen.yaml', reader.read('oapi-codegen.yaml').replace('main', 'examples'));
  await reader.run(`(cd examples && go mod init examples && ${generateGo} && go mod tidy && go vet)`);
  const output = await reader.run(
    `schemathesis --config-file ${here('schemathesis.toml')} run http://${address}/api/openapi.json`,
  );
  context.diagnostic(output.slice(output.indexOf('SUMMARY')));
  await node.kill();
});
