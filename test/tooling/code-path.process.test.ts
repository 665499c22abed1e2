import { beforeAll, describe, expect, it } from 'vitest';
import { BUDGETS, type PathName } from '../../bench/code-path/budgets.js';
import { countWork, type Work } from '../../bench/code-path/count.js';

const MAX_SHARE = 1.03;
const MIN_SHARE = 0.9;
const RELEASED_FILE = /^decoraft-release-/;

let work: Record<PathName, Work>;
beforeAll(async () => void (work = await countWork()), 120_000);

describe.each(Object.keys(BUDGETS) as PathName[])('the path "%s"', (path) => {
  it.each(['calls', 'bytes', 'turns'] as const)('has a budget that fits its %s', (kind) => {
    const count = work[path][kind];
    const budget = BUDGETS[path][kind];
    const finding = `${path}: ${count.toFixed(2)} ${kind} for each call, and the budget is ${budget}`;
    const tooHigh = `${finding}. A budget is never raised: find work to remove with \`npm run bench -- code-path --list\``;
    const tooLow = `${finding}. Lower it in bench/code-path/budgets.ts: \`npm run bench -- code-path --budgets\` prints the row`;
    expect(count / budget, tooHigh).toBeLessThanOrEqual(MAX_SHARE);
    expect(count / budget, tooLow).toBeGreaterThan(MIN_SHARE);
  });
});

it.each([
  ['lone command', 'set'],
  ['transfer', 'deposit'],
] as const)('the path "%s" counts the released method %s once for each node', (path, method) => {
  const released = work[path].functions.filter(({ file }) => RELEASED_FILE.test(file));
  expect(released).toContainEqual(expect.objectContaining({ name: method, calls: 3 }));
});

it('the counts include the guards of a release, the sandbox and the log', () => {
  const { functions } = work.transfer;
  expect(functions.map(({ name }) => name)).toContain('$$enter');
  expect(functions.map(({ file }) => file)).toEqual(
    expect.arrayContaining(['toolkit/sandbox/process-sandbox.js', 'toolkit/storage/log/durable-log.js']),
  );
});
