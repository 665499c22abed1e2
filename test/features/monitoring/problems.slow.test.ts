/** Causes each kind of problem, and expects the same list in `decoraft status`, the metrics and the console. */
import { listProblemCodes, type Problem, type ProblemCode } from 'decoraft/internal/protocol';
import { expect, it, type TestContext } from 'vitest';
import { type Impairment, IMPAIRMENTS, VARIANTS } from './impairments.js';
import { Inspector } from './inspector.js';
import { startMonitored, startWithJobs } from './monitored-cluster.js';

type Labeled = Partial<Record<'code' | 'group' | 'level' | 'node', string | undefined>>;

/** Returns what the metric tells about the problems: no texts, and one line for equal labels. */
function toLines(problems: readonly Labeled[]): readonly string[] {
  const lines = problems.map(({ code, group, level, node }) => [code, level, group, node].join(' '));
  return [...new Set(lines)].toSorted();
}

function parseProblems(metrics: string): readonly Labeled[] {
  return Array.from(metrics.matchAll(/^decoraft_problems\{(.*)\} [1-9]/gm), ([, text = '']) => {
    const pairs = Array.from(
      text.matchAll(/(\w+)="(.*?)"/g),
      ([, name = '', value]) => [name, value] as const,
    );
    const { node_id: node, ...labels } = Object.fromEntries(pairs);
    return { ...labels, node };
  });
}

async function expectOnNodes(
  inspector: Inspector,
  problems: readonly Problem[],
  figure?: RegExp,
): Promise<void> {
  const scrapes = await inspector.readMetrics();
  if (figure) expect(figure.test(scrapes.join('')), `a metric matches ${figure}`).toBe(true);
  for (const metrics of scrapes)
    expect(toLines(parseProblems(metrics)), 'the metric').toEqual(toLines(problems));
  expect(toLines((await inspector.readConsole()).problems), 'the console').toEqual(toLines(problems));
}

async function expectHealthy(inspector: Inspector): Promise<void> {
  const { data, exitCode, lines } = await inspector.readStatus();
  expect(data.problems).toEqual([]);
  expect([exitCode, lines.at(-1)]).toEqual([0, expect.stringMatching(/^Healthy/)]);
  await expectOnNodes(inspector, []);
}

async function expectEverywhere(code: ProblemCode, row: Impairment, context: TestContext): Promise<void> {
  const { also = [], exitCode, figure, induce, onlyInStatus } = row;
  const { cure, inspector, place } = await induce(context);

  const status = await inspector.readStatus();
  const problems = status.data.problemRecords;
  const text = status.lines.join('\n');
  expect(new Set(problems.map((problem) => problem.code)), text).toEqual(new Set([code, ...also]));
  const { group, node } = problems.find((problem) => problem.code === code)!;
  expect({ group, node }).toEqual(place);
  expect(text).toContain(`[${code}]`);
  expect(text).not.toContain('Healthy');
  expect(status.exitCode).toBe(exitCode);
  if (onlyInStatus === undefined) await expectOnNodes(inspector, problems, figure);

  if (!cure) return;
  await cure();
  await expectHealthy(inspector);
}

it.for(listProblemCodes())('%s is in the status, the metric and the console', async (code, context) => {
  expect(IMPAIRMENTS[code], `add a row for ${code} to impairments.ts`).toBeDefined();
  await expectEverywhere(code, IMPAIRMENTS[code], context);
});

it.for(VARIANTS)('$code is also there if $cause', (row, context) => expectEverywhere(row.code, row, context));

it('a cluster with jobs and a backup is healthy, also after a minute without commands', async () => {
  const { cluster } = await startWithJobs();
  const inspector = new Inspector(cluster);
  // The first snapshot must reach the backup.
  await cluster.pass(5_000, 500);
  await expectHealthy(inspector);
  await cluster.pass(62_000, 500);
  await expectHealthy(inspector);
});

it('a cluster with placed groups is healthy while commands keep coming', async () => {
  const { cluster, counter } = await startMonitored({}, { groups: ['shop'] });
  const done = new AbortController();
  const write = async (): Promise<void> => {
    while (!done.signal.aborted) await counter.add(1);
  };
  const writing = Promise.all([write(), write(), write()]);
  await expectHealthy(new Inspector(cluster)).finally(() => done.abort());
  await cluster.during(writing);
});

it('a node that has returned with an empty disk is healthy, and keeps its name in the list', async () => {
  const { cluster } = await startMonitored({}, { groups: ['shop'] });
  const inspector = new Inspector(cluster);
  await cluster.stopNode('b');
  cluster.loseDisk('b');
  await cluster.startNode('b');
  await cluster.pass(10_000, 50);
  await expectHealthy(inspector);
  await cluster.stopNode('b');
  await cluster.pass(2_000, 50);
  const { problemRecords } = (await inspector.readStatus()).data;
  expect(problemRecords).toMatchObject([{ code: 'node-down', node: 'b' }]);
  await expectOnNodes(inspector, problemRecords);
});
