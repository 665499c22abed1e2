/**
 * `npm run test:long -- [PART…]`: the tests that take hours together, or need other servers. A failure does
 * not stop the others. Ends with a table of each command's commit, duration and result.
 * `.github/workflows/long.yml` lists the parts too.
 */
import { execSync, spawnSync } from 'node:child_process';
import { ROOT } from './workspace.mjs';

const PARTS = {
  tagged: ['node scripts/test.mjs long'],
  mutations: ['npm run mutations'],
  seeds: [
    "DECORAFT_TEST_SCALE=17 npx vitest run --project=fast '--project=faults*' --project=long --testTimeout=3600000",
  ],
  soaks: [
    'npm run swarm -- --minutes 60',
    'npm run drill -- crash --rounds 500',
    'npm run drill -- blackbox --minutes 10',
    'npm run drill -- jobs --minutes 30',
  ],
  drills: [
    'npm run drill -- deployment',
    'npm run drill -- bad-release',
    'npm run drill -- checkouts',
    'npm run drill -- disk',
    'npm run drill -- grow',
    'npm run drill -- overload',
    'npm run drill -- transfers',
  ],
  stacks: ['npm run stacks'],
  parity: ['npm run parity'],
  site: ['npm run drill -- site'],
  release: ['npm run drill -- publish'],
};

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
const unknown = names.find((name) => !Object.hasOwn(PARTS, name));
if (unknown !== undefined) {
  console.error(`test:long: unknown part '${unknown}'; use ${Object.keys(PARTS).join(', ')}`);
  process.exit(2);
}

const results = names.flatMap((name) => PARTS[name]).map(run);
console.table(results);
const failures = results.filter(({ result }) => result === 'FAILED').length;
console.log(`${results.length - failures} passed, ${failures} failed`);
process.exitCode = failures === 0 ? 0 : 1;

function run(command) {
  const commit = execSync('git describe --always --dirty', { cwd: ROOT, encoding: 'utf8' }).trim();
  const startMs = Date.now();
  const { status } = spawnSync(command, { cwd: ROOT, shell: true, stdio: 'inherit' });
  const minutes = Math.ceil((Date.now() - startMs) / 60_000);
  return { command, commit, minutes, result: status === 0 ? 'passed' : 'FAILED' };
}
