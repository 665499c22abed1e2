/**
 * `npm run drill -- release`: releases a temporary clone of the last commit. It needs the network and a few
 * minutes, so it is not part of `test:all`. The tests build on each other.
 */
import assert from 'node:assert/strict';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { attempt, read, ROOT } from '../../../scripts/workspace.mjs';
import { USER_ENV as env } from '../../support/install.js';

const VERSION = '99.0.0';

const clone = mkdtempSync(join(tmpdir(), 'decoraft-release-test-'));
const inClone = (...words) => read(words, { cwd: clone, env });

before(() => {
  read(['git', 'clone', '--quiet', '--no-tags', ROOT, clone]);
  inClone('git', 'config', 'user.name', 'Release test');
  inClone('git', 'config', 'user.email', 'release@example.invalid');
});

after(() => rmSync(clone, { recursive: true, force: true }));

void test('refuses invalid versions and a changed tree', () => {
  const changelog = join(clone, 'CHANGELOG.md');
  const released = readFileSync(changelog, 'utf8').replace(/^## Unreleased$/m, '## 0.0.2');
  writeFileSync(changelog, released);
  inClone('git', 'commit', '--all', '--allow-empty', '--message', 'No changes');
  assertRefused(VERSION, /under "## Unreleased"/);
  writeFileSync(changelog, released.replace(/^## /m, '## Unreleased\n\n- A change.\n\n## '));
  assertRefused(VERSION, /the working tree has changes/);
  inClone('git', 'commit', '--all', '--message', 'A change');
  assertRefused('v1', /must be a version such as/);
  assertRefused('0.0.1', /the version must be above/);
  assert.equal(inClone('git', 'tag'), '');
});

void test('refuses a machine with unreleased changes', () => {
  appendFileSync(
    join(clone, 'packages/collections/src/counter/counter.machine.ts'),
    '\nObject.freeze({});\n',
  );
  inClone('git', 'commit', '--all', '--message', 'Change a machine');
  assertRefused(VERSION, /machines are unreleased/);
  inClone('npm', 'run', 'release:machines');
  inClone('git', 'add', '.');
  inClone('git', 'commit', '--message', 'Release the machines');
});

void test('sets one version, tags it, and writes its tarball', () => {
  const { status, stderr } = release(VERSION);
  assert.equal(status, 0, stderr);
  assert.equal(inClone('git', 'describe', '--dirty'), `v${VERSION}`);
  inClone('npx', 'vitest', 'run', 'test/tooling/manifests.test.ts');
  inClone('npx', 'oxfmt', '--check');
  assert.ok(existsSync(join(clone, `decoraft-${VERSION}.tgz`)));
});

function release(version) {
  return attempt(['npm', 'run', '--silent', 'release', '--', '--skip-tests', version], { cwd: clone, env });
}

function assertRefused(version, message) {
  const { status, stderr } = release(version);
  assert.match(stderr, message);
  assert.equal(status, 1);
}
