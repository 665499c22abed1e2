import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';

const reader = await createReader('examples/scheduler/README.md', { ports: [2101, 2102, 2103] });
let nodes;
let workers;

void test('the files compile in an empty folder', async () => {
  await reader.follow('Start with an empty folder', 'Write the machines', 'Write a service');
  await reader.follow('Generate the clients', 'Assemble the node', 'Write the worker', 'Write a client');
  await reader.run('npx tsc');
});

void test('a worker with a token completes a job', async () => {
  await reader.follow('Create the secret and the tokens');
  await startAll();
  const { output } = await reader.follow('Submit a job');
  assert.match(output, /^node [abc] has been up for \d+ s\njob 1: (ada|bob) has counted 6 words\n$/);
});

void test('jobs are completed after the leader and a worker were killed', async () => {
  await Promise.all([findLeader().kill('SIGKILL'), workers[0].kill('SIGKILL')]);
  // One of two consecutive jobs goes to the dead worker.
  for (const id of [2, 3]) {
    const { output } = await reader.follow('Submit a job');
    assert.match(output, new RegExp(`job ${id}: bob has counted 6 words`));
  }
});

void test('with a release, the scheduler runs in production', async () => {
  for (const program of [...workers, ...nodes]) await program.kill();
  await reader.run('npx decoraft release');
  reader.env.NODE_ENV = 'production';
  await startAll();
  assert.match((await reader.follow('Submit a job')).output, /job 4: \w+ has counted 6 words/);
});

async function startAll() {
  nodes = (await reader.follow('Start the nodes')).servers;
  await until('a node leads', findLeader);
  workers = (await reader.follow('Add workers')).servers;
  for (const worker of workers) await worker.waitFor(/is ready/);
}

function findLeader() {
  return nodes.find(({ output }) =>
    output
      .match(/^\w is \S+$/gm)
      ?.at(-1)
      .endsWith('leader'),
  );
}
