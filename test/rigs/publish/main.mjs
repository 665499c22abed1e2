/**
 * `npm run drill -- publish`: releases a temporary clone of the last commit to a local verdaccio, and starts a
 * project from there. It needs the network and a few minutes, so it is not part of `test:all`. The tests
 * build on each other.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { attempt, PACKAGES, read, readJson, ROOT } from '../../../scripts/workspace.mjs';
import { freePeers, until } from '../../support/node-process.js';

/** Later versions need Node.js 22. */
const VERDACCIO = 'verdaccio@6.8.0';
const VERSION = '99.0.0';
const LIMIT_MS = 120_000;

const scratch = mkdtempSync(join(tmpdir(), 'decoraft-release-test-'));
const [clone, project, server] = ['clone', 'project', 'verdaccio'].map((name) => join(scratch, name));
const { registry: address, ...peers } = await freePeers(['registry', 'a', 'b', 'c']);
const registry = `http://${address}/`;
const uplink = read(['npm', 'config', 'get', 'registry']);

/** Has none of the user's credentials for npm, and no variable of `npm run` or of a workflow. */
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:npm_|github_)/i.test(name))),
  // `npm run` has added the programs of this repository, among them `decoraft`.
  PATH: process.env.PATH.replaceAll(/[^:]*node_modules[^:]*:/g, ''),
  npm_config_userconfig: join(scratch, 'npmrc'),
  npm_config_audit: 'false',
};
/** A new user, whose only registry is the local one. */
const newcomer = {
  cwd: project,
  env: { ...env, npm_config_registry: registry, npm_config_cache: join(scratch, 'cache') },
};
const inClone = (...words) => read(words, { cwd: clone, env });
const processes = [];

before(async () => {
  for (const folder of [project, server]) mkdirSync(folder);
  writeFileSync(env.npm_config_userconfig, `registry=${uplink}\n//${address}/:_authToken=anonymous\n`);
  read(['npm', 'install', '--prefix', server, '--ignore-scripts', VERDACCIO], { cwd: server, env });
  read(['git', 'clone', '--quiet', '--no-tags', ROOT, clone]);
  inClone('git', 'config', 'user.name', 'Release test');
  inClone('git', 'config', 'user.email', 'release@example.invalid');
});

after(async () => {
  await stopAll();
  rmSync(scratch, { recursive: true, force: true });
});

void test('refuses invalid versions, a changed tree, and npmjs without provenance', () => {
  const changelog = join(clone, 'CHANGELOG.md');
  const released = readFileSync(changelog, 'utf8').replace(/^## Unreleased$/m, '## 0.0.2');
  writeFileSync(changelog, released);
  inClone('git', 'commit', '--all', '--allow-empty', '--message', 'No changes');
  assertRefused([VERSION], /under "## Unreleased"/);
  writeFileSync(changelog, released.replace(/^## /m, '## Unreleased\n\n- A change.\n\n## '));
  assertRefused([VERSION], /the working tree has changes/);
  inClone('git', 'commit', '--all', '--message', 'A change');
  assertRefused(['v1'], /must be a version such as/);
  assertRefused(['0.0.1'], /the version must be above/);
  assertRefused([VERSION, '--publish-to', 'https://registry.npmjs.org'], /need provenance/);
  assert.equal(inClone('git', 'tag'), '');
});

void test('refuses a machine with unreleased changes', () => {
  appendFileSync(
    join(clone, 'packages/collections/src/counter/counter.machine.ts'),
    '\nObject.freeze({});\n',
  );
  inClone('git', 'commit', '--all', '--message', 'Change a machine');
  assertRefused([VERSION], /machines are unreleased/);
  inClone('npm', 'run', 'release:machines');
  inClone('git', 'add', '.');
  inClone('git', 'commit', '--message', 'Release the machines');
});

void test('sets one version and tags it, but publishes nothing by default', async () => {
  await startRegistry({ isScopeOpen: false });
  assert.match(release(VERSION).stdout, /Nothing was published/);
  assert.equal(inClone('git', 'describe', '--dirty'), `v${VERSION}`);
  inClone('npx', 'vitest', 'run', 'test/tooling/manifests.test.ts');
  inClone('npx', 'oxfmt', '--check');
  assert.equal(readJson(join(clone, 'packages/decoraft/package.json')).version, VERSION);
  assert.equal((await fetch(`${registry}decoraft`)).status, 404);
});

void test('resumes after the registry has refused the second package', async () => {
  const interrupted = release(VERSION, '--publish-to', registry);
  assert.equal(interrupted.status, 1);
  assert.deepEqual(interrupted.stdout.match(/^published .*/gm), [`published decoraft@${VERSION}`]);
  await startRegistry({ isScopeOpen: true });
  const { stderr, stdout } = release(VERSION, '--publish-to', registry);
  const others = Object.keys(PACKAGES).slice(1);
  assert.deepEqual(
    stdout.match(/^published .*/gm),
    others.map((name) => `published ${name}@${VERSION}`),
    stderr,
  );
  assert.match(stdout, /without provenance/);
  assert.equal(inClone('git', 'describe', '--dirty'), `v${VERSION}`);
});

void test('refuses other contents under a published version', () => {
  appendFileSync(join(clone, 'packages/react/README.md'), '\nAnother line.\n');
  inClone('git', 'commit', '--all', '--message', 'Another change');
  assertRefused([VERSION, '--publish-to', registry], /names another commit/);
  inClone('git', 'tag', '--delete', `v${VERSION}`);
  assertRefused([VERSION, '--publish-to', registry], /other contents as @decoraft\/react/);
});

void test('npx decoraft init in an empty folder creates a project that passes its tests and starts', async () => {
  const steps = read(['npx', '--yes', 'decoraft', 'init'], newcomer);
  assert.match(steps, /^Next:\n {2}npm install$/m);
  for (const step of steps.match(/npm install.*/g)) read(step.split(' '), newcomer);
  assert.equal(read(['npx', 'decoraft', '--version'], newcomer), VERSION);
  assert.match(read(['npm', 'test'], newcomer), /pass 3/);
  writeFileSync(join(project, 'src/peers.ts'), `export const peers = ${JSON.stringify(peers)};\n`);
  const cluster = start('npm', ['start'], newcomer);
  await until('a leader is elected', () => cluster.output.includes(' is now leader'), LIMIT_MS).catch(() =>
    assert.fail(cluster.output),
  );
  assert.match(read(['npm', 'run', 'client'], newcomer), /^current: hello at /m);
});

void test('a project of npm run create installs again in another place, and passes its tests', () => {
  const [created, moved] = ['my app', 'moved'].map((name) => join(scratch, name));
  inClone('npm', 'run', 'create', '--', created);
  renameSync(created, moved);
  const { status, stderr } = attempt(['npm', 'ci', '--loglevel=http'], { cwd: moved, env });
  assert.equal(status, 0, stderr);
  assert.doesNotMatch(stderr, /https?:\S*decoraft/);
  assert.match(read(['npm', 'test'], { cwd: moved, env }), /pass 3/);
});

void test('npm run create replaces the packages of an existing project', () => {
  const moved = join(scratch, 'moved');
  const readme = join(clone, 'packages/cli/README.md');
  writeFileSync(readme, `${readFileSync(readme, 'utf8')}A later build.`);
  inClone('npm', 'run', 'create', '--', moved);
  assert.match(readFileSync(join(moved, 'node_modules/@decoraft/cli/README.md'), 'utf8'), /A later build/);
});

function release(...args) {
  return attempt(['npm', 'run', '--silent', 'release', '--', '--skip-tests', ...args], { cwd: clone, env });
}

function assertRefused(args, message) {
  const { status, stderr } = release(...args);
  assert.match(stderr, message);
  assert.equal(status, 1);
}

/** Starts or restarts verdaccio. It never forwards Decoraft's names to the public registry. */
async function startRegistry({ isScopeOpen }) {
  await stopAll();
  const config = {
    storage: './storage',
    uplinks: { public: { url: uplink } },
    packages: {
      decoraft: { access: '$all', publish: '$all' },
      '@decoraft/*': { access: '$all', publish: isScopeOpen ? '$all' : 'nobody' },
      '**': { access: '$all', proxy: 'public' },
    },
  };
  writeFileSync(join(server, 'config.yaml'), JSON.stringify(config));
  const args = ['--config', 'config.yaml', '--listen', address];
  const verdaccio = start('node_modules/.bin/verdaccio', args, { cwd: server, env });
  await until('verdaccio listens', () => verdaccio.output.includes(address), LIMIT_MS);
}

/** Starts a program in its own process group, and collects its output. */
function start(program, args, options) {
  const child = spawn(program, args, { ...options, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const started = { child, closed: once(child, 'close'), output: '' };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (started.output += data));
  processes.push(started);
  return started;
}

async function stopAll() {
  for (const { child, closed } of processes.splice(0)) {
    if (child.exitCode === null) process.kill(-child.pid, 'SIGKILL');
    await closed;
  }
}
