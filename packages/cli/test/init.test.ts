import { findListedAddress, parsePeers } from 'decoraft/internal/server';
import { existsSync, statSync, symlinkSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { resolvePlacement } from '../../decoraft/src/node/environment.js';
import { readHost, readUnit } from '../../../test/rigs/drills/systemd-unit.js';
import { Workspace } from './command.js';

const EXPECTED_FILES = [
  '.decoraft',
  '.env',
  '.gitignore',
  '.npmrc',
  '.prettierignore',
  'AGENTS.md',
  'README.md',
  'decoraft.lock.json',
  'package.json',
  'src',
  'tsconfig.json',
];

/** Returns the ID and the address that a node derives from its variables. */
function resolveNode(variables: Readonly<Record<string, string>>, hostName: string) {
  const { id, peers } = resolvePlacement({}, { variables, hostName, listAddresses: () => [] });
  return { id, address: findListedAddress(parsePeers(peers), id)! };
}

describe('decoraft init', () => {
  test('creates a project with a generated client, and prints the next steps', async () => {
    const workspace = new Workspace();
    const { code, output, errors } = await workspace.run('init', 'My Cluster');
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    expect(workspace.list('My Cluster')).toEqual(EXPECTED_FILES);
    expect(workspace.list('My Cluster/src/generated')).toEqual([
      'application.release.ts',
      'client.ts',
      'key-value.client.ts',
      'key-value.operations.ts',
      'key-value.table.ts',
      'operations.ts',
      'server.ts',
    ]);
    expect(workspace.read('My Cluster/README.md')).toMatch(/^# my-cluster\n/);
    expect(workspace.read('My Cluster/.env')).toMatch(/^DECORAFT_SECRET=[0-9a-f]{64}$/m);
    expect(statSync(workspace.path('My Cluster/.env')).mode & 0o077).toBe(0);
    expect(workspace.read('My Cluster/.gitignore')).toMatch(/^\.env$/m);
    expect(workspace.read('My Cluster/.prettierignore')).toMatch(/^generated\/$/m);
    expect(output).toContain('wrote My Cluster/src/key-value.machine.ts\n');
    expect(output).toMatch(
      /\n {2}cd "My Cluster"\n {2}npm install SOURCE .*\n {2}npm test .*\n {2}npm start /,
    );
    expect(await new Workspace().run('init')).toMatchObject({
      code: 0,
      output: expect.not.stringMatching(/ cd /),
    });
  });

  test.each([[[]], [['--react']]])('names no version of Decoraft in a new directory: %j', async (flags) => {
    const workspace = new Workspace();
    await workspace.run('init', '--name', '@acme/store', ...flags);
    expect(workspace.read('package.json')).toContain('"name": "@acme/store"');
    expect(workspace.read('package.json')).not.toMatch(/"@?decoraft[^ "]*":|\{\{/);
  });

  test.each(['dependencies', 'devDependencies'])(
    'completes a manifest with Decoraft in its %s',
    { tags: 'slow' },
    async (section) => {
      const decoraft = 'file:decoraft.tgz';
      const scripts = { test: 'echo "Error: no test specified" && exit 1' };
      const manifest = { type: 'commonjs', license: 'ISC', scripts, [section]: { decoraft, tsx: '4.21.0' } };
      const workspace = new Workspace({ 'package.json': JSON.stringify(manifest) });
      symlinkSync(new URL('../../../node_modules', import.meta.url), workspace.path('node_modules'));
      const { code, output } = await workspace.run('init', '--react', '--docker');
      expect([code, workspace.has('Caddyfile'), workspace.has('src/generated')]).toEqual([0, true, true]);
      expect(output).toMatch(/Next:\n {2}npm install {2}/);
      expect(JSON.parse(workspace.read('package.json'))).toMatchObject({
        type: 'module',
        license: 'ISC',
        scripts: { start: 'vite' },
        [section]: { tsx: '4.21.0' },
        dependencies: { decoraft, react: expect.any(String) },
      });
      expect(workspace.read('package.json').match(/"(?:decoraft|tsx)":/g)).toHaveLength(2);
    },
  );

  test('links the parts for pnpm, and installs with pnpm in the image', async () => {
    const manifest = JSON.stringify({ dependencies: { decoraft: 'file:decoraft.tgz' } });
    const workspace = new Workspace({ 'package.json': manifest, 'pnpm-lock.yaml': '' });
    const { output } = await workspace.run('init', '--docker');
    expect(output).toMatch(/Next:\n {2}pnpm install {2}/);
    expect(JSON.parse(workspace.read('package.json')).dependencies).toMatchObject({
      '@decoraft/react': 'link:node_modules/decoraft/packages/react',
    });
    expect(parse(workspace.read('pnpm-workspace.yaml'))).toHaveProperty('allowBuilds.esbuild', false);
    expect(workspace.read('Dockerfile').match(/^RUN np[mx] .*/gm)).toEqual([
      'RUN npm install --global pnpm@12',
    ]);
    expect(workspace.read('compose.yaml').match(/entrypoint: .*/g)).toEqual([
      'entrypoint: [pnpm, exec, decoraft]',
    ]);
  });

  test('writes the React starter for pnpm, although its links are not installed yet', async () => {
    const manifest = JSON.stringify({ dependencies: { decoraft: 'file:decoraft.tgz' } });
    const workspace = new Workspace({ 'package.json': manifest, 'pnpm-lock.yaml': '' });
    const { code, errors, output } = await workspace.run('init', '--react');
    expect({ code, errors }).toEqual({ code: 0, errors: '' });
    expect(output).toMatch(/Next:\n {2}pnpm install {2}/);
  });

  test('starts no pnpm workspace inside another', async () => {
    const manifest = JSON.stringify({ dependencies: { decoraft: 'file:decoraft.tgz' } });
    const workspace = new Workspace({ 'app/package.json': manifest, 'pnpm-lock.yaml': '' });
    await workspace.run('init', 'app');
    expect(workspace.read('app/package.json')).toContain('"@decoraft/collections": "link:');
    expect(workspace.has('app/pnpm-workspace.yaml')).toBe(false);
  });

  test.each([
    ['git+file:///clone', true],
    ['file:decoraft.tgz', false],
  ])('lets npm use git only if Decoraft comes from there: %s', async (decoraft, isAllowed) => {
    const workspace = new Workspace({ 'package.json': JSON.stringify({ dependencies: { decoraft } }) });
    await workspace.run('init');
    expect(/^allow-git=root$/m.test(workspace.read('.npmrc'))).toBe(isAllowed);
  });

  test('refuses an image for a project of Yarn', async () => {
    const workspace = new Workspace({ 'package.json': '{}', 'yarn.lock': '' });
    const { code, errors } = await workspace.run('init', '--docker');
    expect([code, errors, workspace.has('Dockerfile')]).toEqual([
      1,
      expect.stringContaining('uses Yarn'),
      false,
    ]);
  });

  test('keeps a manifest that has scripts of its own', async () => {
    const manifest =
      '{ "scripts": { "start": "mine" }, "dependencies": { "decoraft": "file:decoraft.tgz" } }';
    const workspace = new Workspace({ 'package.json': manifest });
    expect([(await workspace.run('init')).code, workspace.read('package.json')]).toEqual([1, manifest]);
  });

  test.each(['file:../decoraft.tgz', 'file:/decoraft.tgz', 'git+file:///clone', 'github:acme/fork'])(
    'refuses an image that could not install %s',
    async (decoraft) => {
      const workspace = new Workspace({ 'package.json': JSON.stringify({ dependencies: { decoraft } }) });
      const { code, errors } = await workspace.run('init', '--kubernetes');
      expect([code, workspace.list()]).toEqual([1, ['package.json']]);
      expect(errors).toContain(`npm pack "${decoraft}"`);
    },
  );

  test('creates scripts that refer to existing files', async () => {
    const workspace = new Workspace();
    await workspace.run('init');
    const { scripts } = JSON.parse(workspace.read('package.json')) as { scripts: Record<string, string> };
    const named = Object.values(scripts).flatMap((script) => script.match(/src\/[a-z-]+\.ts/g) ?? []);
    expect(named).toEqual(['src/cluster.ts', 'src/dev.ts', 'src/client.ts']);
    expect(named.filter((path) => !existsSync(workspace.path(path)))).toEqual([]);
  });

  test('creates a build script with the commands of the Dockerfile', async () => {
    const workspace = new Workspace();
    await workspace.run('init');
    await workspace.run('init', '--docker');
    const commands = workspace.read('Dockerfile').match(/(?<=^RUN npx ).+/gm) ?? [];
    expect(workspace.read('package.json')).toContain(`"build": "${commands.join(' && ')}"`);
  });

  test('writes nothing if one of the files exists', async () => {
    const workspace = new Workspace({ 'package.json': '{}\n', 'src/node.ts': '', 'notes.txt': '' });
    const { code, output, errors } = await workspace.run('init');
    expect({ code, output }).toEqual({ code: 1, output: '' });
    expect(errors).toContain('package.json: already exists\nsrc/node.ts: already exists\n');
    expect(workspace.list()).toEqual(['notes.txt', 'package.json', 'src']);
    expect(workspace.read('package.json')).toBe('{}\n');
  });

  test('adds only deployment files to a project, and keeps those that exist', async () => {
    const workspace = new Workspace({ 'package.json': '{}', Dockerfile: 'mine' });
    const { code, output } = await workspace.run(
      'init',
      '--docker',
      '--systemd',
      '--name',
      '@1acme/my.store',
    );
    expect([code, workspace.read('Dockerfile')]).toEqual([0, 'mine']);
    expect(output).toContain('kept Dockerfile');
    expect(workspace.list()).toEqual([
      '.dockerignore',
      'Dockerfile',
      'acme-my-store.service',
      'compose.yaml',
      'package.json',
    ]);
  });

  // The drills `docker`, `kubernetes` and `hosts` run the files of the next three tests.
  test('lets Compose build one image for three nodes', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', '--docker', '--name', 'shop');
    const { services } = parse(workspace.read('compose.yaml'), { merge: true }) as {
      services: Record<string, object>;
    };
    for (const number of [1, 2, 3]) {
      const service = services[`node-${number}`];
      expect(Object.hasOwn(service ?? {}, 'build')).toBe(number === 1);
      expect(service).toMatchObject({
        image: expect.stringMatching(/-node$/),
        environment: {
          DECORAFT_ADVERTISE: `node-${number}:2100`,
          DECORAFT_PEERS: 'nodes:2100?expect=3',
          DECORAFT_ZONE: 'docker-host',
        },
        networks: { default: { aliases: ['nodes'] } },
        volumes: [`data-${number}:/data`],
      });
    }
  });

  test('lets three pods find each other before they are ready', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', '--kubernetes', '--name', 'shop');
    const text = workspace.read('kubernetes.yaml');
    const [set, peers] = parseAllDocuments(text).map((document): unknown => document.toJS());
    expect(text).toContain('shop-peers:2100?expect=3');
    expect(set).toMatchObject({
      spec: { replicas: 3, serviceName: 'shop-peers', podManagementPolicy: 'Parallel' },
    });
    expect(set).toHaveProperty(
      'spec.template.spec.containers.0.env',
      expect.arrayContaining([
        { name: 'DECORAFT_ZONE', valueFrom: { fieldRef: { fieldPath: 'spec.nodeName' } } },
      ]),
    );
    expect(peers).toMatchObject({
      metadata: { name: 'shop-peers' },
      spec: { clusterIP: 'None', publishNotReadyAddresses: true },
    });
  });

  test('keeps the data of three hosts in the state directory of systemd', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', '--systemd', '--name', 'shop');
    const unit = readUnit(workspace.path('shop.service'), 'hidden');
    const { variables, volumePath } = unit.describe(0, []);
    expect(unit.replicas).toBe(3);
    expect(variables).toMatchObject({ DECORAFT_DATA: `${volumePath}/decoraft`, NODE_ENV: 'production' });
  });

  const HOSTS = ['--systemd', '--name', 'shop', '--hosts', 'a=10.0.0.1,b=db.internal,c=[fd00::3]'];

  test('starts each node with a large young generation, in the image and in both units', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', '--docker', '--kubernetes', ...HOSTS, '--nodes-per-host', '2');
    const command = ['node', '--min-semi-space-size=32', 'dist/node.js'];
    expect(JSON.parse(/^CMD (.*)$/m.exec(workspace.read('Dockerfile'))![1]!)).toEqual(command);
    for (const unit of ['shop.service', 'shop@.service'])
      expect(workspace.read(unit)).toContain(`\nExecStart=/usr/bin/env ${command.join(' ')}\n`);
    // A command of their own would replace that of the image.
    expect(workspace.read('compose.yaml')).not.toMatch(/^\s*command:/m);
    expect(workspace.read('kubernetes.yaml')).not.toMatch(/^ {10}(?:command|args):/m);
  });

  test('gives each node of a host its own ID, ports and directory, and lists all in the proxy', async () => {
    const workspace = new Workspace({ 'package.json': '{}', 'src/server/web.ts': '' });
    await workspace.run('init', ...HOSTS, '--nodes-per-host', '12');
    const ids: string[] = [];
    const upstreams: string[] = [];
    for (const hostName of ['a', 'b', 'c']) {
      const nodes = readHost(workspace.path('shop.target'), hostName);
      for (const { variables, volumePath } of nodes) {
        const { address, id } = resolveNode(variables, hostName);
        ids.push(id);
        upstreams.push(address.replace(/\d+$/, variables['PORT'] ?? '3000'));
        expect(variables['DECORAFT_DATA']).toBe(`${volumePath}/decoraft`);
        expect(variables['DECORAFT_PEERS']).toBe(nodes[0]!.variables['DECORAFT_PEERS']);
      }
      expect(new Set(nodes.map(({ volumePath }) => volumePath)).size).toBe(12);
      // The node of a deployment with one node per host.
      expect([ids.at(-12), nodes[0]!.volumePath]).toEqual([hostName, '/var/lib/shop']);
    }
    expect(workspace.read('shop.service').match(/[\w-]+(?==[^=,]+:21\d\d)/g)).toEqual(ids);
    expect(workspace.read('shop.caddy').match(/\S+:30\d\d/g)).toEqual(upstreams);
    expect(new Set(upstreams).size).toBe(36);
  });

  test('ties each node of a host to the target, and to no other node, whose crash would restart it', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', ...HOSTS, '--nodes-per-host', '3');
    for (const unit of ['shop.service', 'shop@.service'])
      expect(workspace.read(unit).match(/^\w+=.*\.(service|target)$/gm)).toEqual([
        'Wants=network-online.target',
        'PartOf=shop.target',
        'After=shop.target',
        'After=network-online.target',
      ]);
    expect(workspace.read('shop.target')).toContain('WantedBy=multi-user.target');
  });

  test('neither keeps nor replaces a unit with other hosts', async () => {
    const workspace = new Workspace({ 'package.json': '{}' });
    await workspace.run('init', ...HOSTS);
    const unit = workspace.read('shop.service');
    expect((await workspace.run('init', ...HOSTS)).code).toBe(0);
    const { code, errors } = await workspace.run('init', ...HOSTS, '--nodes-per-host', '2');
    expect([code, errors]).toEqual([1, expect.stringContaining('shop.service: already exists')]);
    expect([workspace.read('shop.service'), workspace.has('shop@.service')]).toEqual([unit, false]);
  });

  test.each([
    ['--systemd --hosts a=10.0.0.1:2100', 'without a port'],
    ['--systemd --hosts %H=10.0.0.1', "'%H=10.0.0.1' must be"],
    ['--systemd --hosts a=10.0.0.1,b=10.0.0.1', 'same address'],
    ['--systemd --hosts a=10.0.0.1,a-01=10.0.0.2 --nodes-per-host 2', 'a-01 twice'],
    ['--systemd --nodes-per-host 101', 'from 1 to 100'],
    ['--kubernetes --nodes-per-host 2', 'need --systemd'],
  ])('rejects %s', async (line, message) => {
    const workspace = new Workspace();
    const { code, errors } = await workspace.run('init', ...line.split(' '));
    expect([code, errors, workspace.list()]).toEqual([2, expect.stringContaining(message), []]);
  });

  test('deploys a page only for a project with the web server of the React starter', async () => {
    const backend = new Workspace({ 'package.json': '{}' });
    const web = new Workspace({ 'package.json': '{}', 'src/server/web.ts': '' });
    for (const workspace of [backend, web])
      await workspace.run('init', '--docker', '--kubernetes', '--systemd', '--name', 'shop');
    for (const path of ['compose.yaml', 'kubernetes.yaml', 'shop.service']) {
      expect(backend.read(path)).not.toMatch(/#web|PAGE_ORIGIN/);
      expect(web.read(path)).toMatch(/BETTER_AUTH_SECRET[^]*PAGE_ORIGIN/);
    }
    expect(web.read('Dockerfile')).toMatch(/^RUN npx vite build$/m);
    expect(web.has('Caddyfile')).toBe(true);
    expect(parse(web.read('compose.yaml'), { merge: true })).toHaveProperty('services.proxy.image');
    const documents = parseAllDocuments(web.read('kubernetes.yaml'));
    expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
    expect(documents.map((document) => document.get('kind'))).toContain('Ingress');
  });

  test('passes the variables of the backup and of the mail to each node of Compose', async () => {
    const workspace = new Workspace({ 'package.json': '{}', 'src/server/web.ts': '' });
    await workspace.run('init', '--docker', '--name', 'shop');
    const file: unknown = parse(workspace.read('compose.yaml'), { merge: true });
    const ofS3 = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_REGION', 'AWS_ENDPOINT_URL'];
    // Compose takes a variable without a value from the shell or from .env.
    for (const name of ['DECORAFT_BACKUP', 'DECORAFT_BACKUP_KEY', ...ofS3, 'SMTP_URL', 'MAIL_FROM'])
      for (const service of ['node-1', 'node-2', 'node-3', 'decoraft'])
        expect(file).toHaveProperty(['services', service, 'environment', name], null);
  });

  test('ignores other files in the directory', async () => {
    const workspace = new Workspace({ 'notes.txt': '' });
    expect((await workspace.run('init')).code).toBe(0);
  });

  test.each([['Upper'], ['with space'], ['.hidden'], ['@acme/'], ['']])(
    'rejects the package name %j',
    async (name) => {
      const workspace = new Workspace();
      expect((await workspace.run('init', '--name', name)).code).toBe(2);
      expect(workspace.list()).toEqual([]);
    },
  );
});
