/**
 * `npm run test:long -- [--full] [PART…]`: the tests that are too slow for CI, or need other servers. By default, each
 * runs at a small size; `--full` takes about twelve hours. A failure does not stop the others. Ends with a table of
 * each command's commit, duration and result. `.github/workflows/long.yml` lists the parts too.
 */
import { execSync, spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { ROOT } from './workspace.mjs';

const { positionals, values } = parseArgs({ allowPositionals: true, options: { full: { type: 'boolean' } } });
const size = (small, full) => (values.full ? full : small);

/** The other stacks install whole frameworks and runtimes, or wait for minutes. */
const QUICK_STACKS = 'attachments express keyv libraries react-page round-trip scheduler socket-io webhook';
const RANDOM_TESTS = "$(git grep -l support/seeds -- '*.test.ts')";

const PARTS = {
  tagged: ['node scripts/test.mjs long'],
  mutations: [`npm run mutations${size(' -- --once --sample 12', '')}`],
  seeds: [
    size(
      `DECORAFT_TEST_SCALE=2 npx vitest run --project=fast ${RANDOM_TESTS}`,
      "DECORAFT_TEST_SCALE=17 npx vitest run --project=fast '--project=faults*' --project=long --testTimeout=3600000",
    ),
  ],
  soaks: [
    `npm run swarm -- --minutes ${size('2 --workers 2', 60)}`,
    `npm run drill -- crash --rounds ${size(10, 500)}`,
    `npm run drill -- blackbox --minutes ${size(1, 10)}`,
    `npm run drill -- jobs --minutes ${size(1, 30)}`,
  ],
  drills: [
    // Always at its full size: in its first seconds, the callers open a thousand connections.
    'npm run drill -- overload http',
    `npm run drill -- overload --seconds ${size(10, 60)} command query index live service`,
    `npm run drill -- bad-release --accounts ${size(3_000, 100_000)}`,
    `npm run drill -- changes --issues ${size(3_000, 50_000)}`,
    `npm run drill -- checkouts ${size('--checkouts 500 --buyers 20', '--checkouts 10000')}`,
    `npm run drill -- crowd --users ${size(200, 1_000)}`,
    `npm run drill -- disk --every ${size(8, 1)}`,
    `npm run drill -- grow --entities ${size('2000 --rate 20', 200_000)}`,
    'npm run drill -- hosts',
    'npm run drill -- without',
    `npm run drill -- public ${size('--seconds 20 --visitors 500', '--seconds 300')}`,
    `npm run drill -- starter --teams ${size(20, 50)}`,
    `npm run drill -- transfers --transfers ${size(20_000, 1_000_000)}`,
  ],
  stacks: [`npm run stacks${size(` -- ${QUICK_STACKS}`, '')}`],
  parity: ['npm run parity'],
  site: ['npm run drill -- site'],
  release: ['npm run drill -- release'],
};

const names = positionals.length > 0 ? positionals : Object.keys(PARTS);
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
