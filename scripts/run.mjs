/**
 * Entry point of `npm test`, `npm run demo` and the other scripts below: installs dependencies if needed,
 * builds, then runs the command. Has no dependencies because it also runs before the first install.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { BENCHMARKS, DRILLS } from './parts.mjs';
import { quote, ROOT } from './workspace.mjs';

const INSTALL = 'npm ci --no-audit --no-fund --loglevel=error';
const PARTS = { drill: DRILLS, bench: BENCHMARKS };

/** The folders of the tests whose classes a script runs. `test.mjs` and vitest compile them themselves. */
const TEST_CLASSES = {
  drill: 'test',
  parity: 'test/rigs/parity',
  record: 'test',
  stacks: 'test',
  swarm: 'test/rigs/swarm test/toolkit/rpc/limits test/features/erasure test/login',
};

const scripts = {
  demo: ['npm run demo --silent --workspace examples/scheduler'],
  agent: ['npm start --silent --workspace examples/agent --'],
  realworld: ['npm start --silent --workspace examples/realworld --'],
  editor: ['npm start --silent --workspace examples/editor --'],
  shop: ['npm start --silent --workspace examples/shop --'],
  test: ['node scripts/test.mjs'],
  'test:all': ['node scripts/test.mjs fast faults packages'],
  'test:long': ['node scripts/test-long.mjs'],
  docs: ['node site/main.mjs --serve'],
  'docs:build': ['node site/main.mjs'],
  screenshots: ['node --import tsx scripts/screenshots.mjs'],
  swarm: ['node --import tsx scripts/swarm.mjs'],
  parity: ['npx tsx --tsconfig test/tsconfig.json --test-reporter=spec test/rigs/parity/main.mjs'],
  stacks: ['node --import tsx --test-reporter=spec test/rigs/stacks/main.mjs'],
  record: ['npx tsx --tsconfig test/tsconfig.json test/compatibility/record.ts'],
  release: ['node scripts/release.mjs'],
};

const [name = '', ...rest] = process.argv.slice(2);
const commands = Object.hasOwn(PARTS, name) ? [selectPart(PARTS[name], rest.shift())] : scripts[name];
if (!commands) {
  console.error(`scripts/run.mjs: unknown script '${name}'; use ${Object.keys(scripts).join(', ')}`);
  process.exit(2);
}

// The install ends with a build.
if (isInstalled(ROOT)) run('npm run --silent build');
else run(INSTALL);
// Otherwise vitest would build again: see `test/support/global-setup.mjs`.
process.env.DECORAFT_TEST_KEEP_BUILD = '1';
if (name.startsWith('docs') && !isInstalled(join(ROOT, 'site'))) run(`cd site && ${INSTALL}`);
if (name === 'parity')
  run('cd test/rigs/parity && npm install --no-package-lock --no-audit --no-fund --loglevel=error');
// npm links a command only if its file exists, and the first install precedes the first build.
if (name === 'demo' && !existsSync(join(ROOT, 'node_modules/.bin/decoraft')))
  run('npm rebuild --ignore-scripts --silent decoraft');
if (Object.hasOwn(TEST_CLASSES, name)) run(`node scripts/compile-tests.mjs ${TEST_CLASSES[name]}`);
for (const command of commands) run([command, ...rest.map(quote)].join(' '));

/** Returns the command of a part. Lists the parts and exits if there is no such part. */
function selectPart(parts, part) {
  if (Object.hasOwn(parts, part)) return parts[part][1];
  const isUnknown = part !== undefined && part !== '--help';
  if (isUnknown) console.error(`${name}: unknown part '${part}'`);
  console.log(`npm run ${name} -- PART [OPTIONS]\n`);
  for (const [each, [description]] of Object.entries(parts))
    console.log(`  ${each.padEnd(13)}${description}`);
  return process.exit(isUnknown ? 2 : 0);
}

/**
 * npm writes its hidden lock file last, so the install is complete if that file is at least as new as
 * package-lock.json.
 */
function isInstalled(folder) {
  const hiddenLock = join(folder, 'node_modules', '.package-lock.json');
  return (
    existsSync(hiddenLock) &&
    statSync(hiddenLock).mtimeMs >= statSync(join(folder, 'package-lock.json')).mtimeMs
  );
}

function run(command) {
  const { status } = spawnSync(command, { cwd: ROOT, shell: true, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}
