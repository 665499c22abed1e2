/**
 * `npm test -- [TIER…]`: runs the static checks and the tests of the tiers `fast` (the default), `faults`,
 * `packages` and `long`, and prints only what fails. `vitest.config.ts` assigns the tests. The last line has
 * the real counts: each check and each test is one.
 *
 * With `DECORAFT_TEST_RESULTS=FILE`, it appends a line of JSON with the duration of each to that file, and
 * counts the whole file. So several runs end with their total.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { compileTests } from './compile-tests.mjs';
import { ROOT } from './workspace.mjs';

/** The static checks by tier, longest first. */
const CHECKS = {
  fast: {
    lint: 'npx oxlint --type-aware --deny-warnings',
    types: 'node node_modules/typescript-7/bin/tsc -p test/tsconfig.json',
    format: 'npx oxfmt --check',
  },
  faults: {},
  packages: {
    'generated code': 'node scripts/generate.mjs --check',
    'unused code': 'npx knip',
    'generated reference': 'node scripts/reference/main.mjs --check',
    'TypeScript 5.9': 'node node_modules/typescript-5.9/bin/tsc -p test/tsconfig.users.json',
    'TypeScript 6': 'node node_modules/typescript/bin/tsc -p test/tsconfig.users.json',
  },
  long: {
    'packed manifests and types': 'node scripts/check-packages.mjs',
  },
};
/** Several times the usual duration on two busy cores, so that a hanging test ends. */
const MAX_TESTS_MS = 60 * 60_000;

const tiers = process.argv.length > 2 ? process.argv.slice(2) : ['fast'];
if (!tiers.every((tier) => Object.hasOwn(CHECKS, tier))) {
  const known = Object.keys(CHECKS).join(', ');
  console.error(
    `test: the tiers are ${known}, got '${tiers.join(' ')}'; for one file, use npx vitest run FILE`,
  );
  process.exit(2);
}

const scratch = mkdtempSync(join(tmpdir(), 'decoraft-test-'));
const resultsPath = resolve(process.env.DECORAFT_TEST_RESULTS ?? join(scratch, 'results.jsonl'));
appendFileSync(resultsPath, '');

// Before the checks, which need the generated types.
await compileTests();

// Not during the tests, whose temporary files the checks would find.
const checks = tiers.flatMap((tier) => Object.entries(CHECKS[tier]));
if (checks.length > 0) console.log(`Checking: ${checks.map(([name]) => name).join(', ')}`);
await Promise.all([runChecks(), runChecks()]);
console.log(`Testing: ${tiers.join(', ')} (this takes minutes, and prints only failures)`);
runTests();
printTotal();
rmSync(scratch, { recursive: true, force: true });

/** Prints the output of a check at once, because two of them run at the same time. */
async function runChecks() {
  while (checks.length > 0) {
    const [name, command] = checks.shift();
    const startMs = Date.now();
    const child = spawn(command, { cwd: ROOT, shell: true, stdio: ['ignore', 'pipe', 'pipe'] });
    const output = [];
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => output.push(data));
    const [code] = await once(child, 'close');
    if (code !== 0) console.log(`— ${name}: ${command}\n${Buffer.concat(output).toString()}`);
    addResult(`check: ${name}`, code === 0 ? 'passed' : 'failed', Date.now() - startMs);
  }
}

function runTests() {
  const failedBefore = getResults('failed').length;
  const { error, status, stderr } = spawnSync(
    process.execPath,
    [
      'node_modules/vitest/vitest.mjs',
      'run',
      `--reporter=${join(import.meta.dirname, 'test-reporter.mjs')}`,
      ...tiers.map((tier) => `--project=${tier}*`),
    ],
    {
      cwd: ROOT,
      env: { ...process.env, DECORAFT_TEST_RESULTS: resultsPath },
      // Nodes in tests log the faults that the tests inject.
      stdio: ['ignore', 'inherit', 'pipe'],
      maxBuffer: Infinity,
      timeout: MAX_TESTS_MS,
      killSignal: 'SIGKILL',
    },
  );
  if (status !== 0) console.log(String(stderr));
  if (error)
    addResult(`vitest did not finish within ${MAX_TESTS_MS / 60_000} minutes: ${error.message}`, 'failed');
  else if (status !== 0 && getResults('failed').length === failedBefore)
    addResult('vitest reported an error outside the tests; see above', 'failed');
}

function printTotal() {
  for (const { name } of getResults('skipped')) console.log(`NOT RUN: ${name}`);
  // A sampled test runs in two tiers, and counts once.
  const failed = new Map(getResults('failed').map(({ id, name }) => [id, name]));
  const passed = new Set(getResults('passed').flatMap(({ id }) => (failed.has(id) ? [] : [id])));
  for (const name of failed.values()) console.log(`FAILED: ${name}`);
  console.log(`${passed.size} passed, ${failed.size} failed`);
  process.exitCode = failed.size === 0 ? 0 : 1;
}

function addResult(name, state, durationMs) {
  appendFileSync(resultsPath, `${JSON.stringify({ id: name, name, state, durationMs })}\n`);
}

function getResults(state) {
  const lines = readFileSync(resultsPath, 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line)).filter((result) => result.state === state);
}
