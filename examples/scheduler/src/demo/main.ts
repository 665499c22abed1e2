/**
 * Runs the scheduler on three nodes with three workers, and kills the leading node and a busy worker. Exits
 * with 1 unless each job was completed exactly once.
 */
import { type Cluster, connect } from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createAppClient } from '../generated/client.js';
import type { Completion } from '../history.machine.js';
import { Program } from './program.js';
import { findFreeAddresses, TIMEOUT_MS, until } from './support.js';

const JOB_COUNT = 30;
/** The worker ada takes this long for a job, so it is certain to die in the middle of one. */
const SLOW_JOB_MS = 3_600_000;

// The secret is all that the nodes need for TLS and authentication. Each worker only gets a token.
const peers = await findFreeAddresses(['a', 'b', 'c']);
const secret = createSecret();
process.env['PEERS'] = JSON.stringify(peers);

const directory = mkdtempSync(join(tmpdir(), 'decoraft-demo-'));
const programs: Program[] = [];

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, () => void cleanUp().finally(() => process.exit(1)));
}

try {
  await runDemo();
} catch (error) {
  for (const { name, output } of programs) console.error(`--- output of ${name}\n${output}`);
  throw error;
} finally {
  await cleanUp();
}

async function runDemo(): Promise<void> {
  const nodes = Object.keys(peers).map(startNode);
  await using cluster = await connect(Object.values(peers), { secret, connectTimeoutMs: TIMEOUT_MS });
  await until('all nodes vote', () => haveAllVotes(cluster));
  console.log('Three nodes run over mutual TLS: a, b, c');

  // The first member leads its group, so the death of ada also leaves the workers without a leader.
  const ada = await startWorker('ada', String(SLOW_JOB_MS));
  const otherWorkers = await Promise.all([startWorker('bob'), startWorker('cleo')]);
  console.log('Three workers have joined: ada, bob, cleo');

  const { history, jobs } = createAppClient(cluster, { timeoutMs: TIMEOUT_MS });
  const events: Completion[] = [];
  await history.onCompleted((completion) => events.push(completion));

  // Job n has n words. The second half is still in flight when the leader dies.
  const texts = Array.from({ length: JOB_COUNT }, (_, at) => 'word '.repeat(at + 1));
  await Promise.all(texts.slice(0, JOB_COUNT / 2).map((text) => jobs.submit(text)));
  await until('a job is complete', () => events.length > 0);
  const oldLeader = await until('a node leads', () => findLeader(cluster, nodes));
  await Promise.all([...texts.slice(JOB_COUNT / 2).map((text) => jobs.submit(text)), oldLeader.kill()]);
  console.log(`kill -9 of the leader, node ${oldLeader.name}, while jobs are submitted and completed`);
  const newLeader = await until('another node leads', () => findLeader(cluster, nodes));
  console.log(`Node ${newLeader.name} leads now`);

  const heldId = Number(await until('ada has a job', () => /starts job (\d+)/.exec(ada.output)?.[1]));
  await ada.kill();
  console.log(`kill -9 of the worker ada, in the middle of job ${heldId}`);
  // The old leader restarts on its disk while the job moves.
  startNode(oldLeader.name);
  const moved = await until(`job ${heldId} is complete`, () => events.find(({ id }) => id === heldId));
  console.log(`The heartbeats of ada have stopped, and ${moved.worker} has completed job ${heldId}`);

  await until('all jobs are complete', () => new Set(events.map(({ id }) => id)).size >= JOB_COUNT);
  for (const { name } of [ada, ...otherWorkers])
    assert.equal(await jobs.next(name), undefined, `${name} still has a job`);
  await cluster.waitForMessages();
  const completions = await history.list();
  assertEachOnce(completions);
  await until('all events have arrived', () => events.length >= completions.length);
  assert.deepEqual(events, completions, 'the events differ from the history');

  const survivors = nodes.filter((node) => node !== oldLeader);
  const infos = await Promise.all(
    survivors.map(({ name }) => cluster.info(peers[name], { timeoutMs: TIMEOUT_MS })),
  );
  const lastIndex = Math.max(...infos.map(({ appliedIndex }) => appliedIndex));
  for (const address of Object.values(peers)) {
    assert.deepEqual(await readCopy(address, lastIndex), completions, `the node at ${address} differs`);
  }
  console.log(`Node ${oldLeader.name} is back, and all three nodes have the same history`);

  for (const { name } of otherWorkers) {
    const ids = completions.filter(({ worker }) => worker === name).map(({ id }) => id);
    console.log(`  ${name}: ${ids.join(' ')}`);
  }
  console.log(`Each of the ${JOB_COUNT} jobs was completed exactly once`);
}

function startNode(id: string): Program {
  const node = new Program('node.ts', id, [join(directory, id)], { DECORAFT_SECRET: secret });
  programs.push(node);
  return node;
}

async function startWorker(name: string, ...options: string[]): Promise<Program> {
  const token = await createToken({ secret, id: name, roles: ['decoraft:member', 'worker'] });
  writeFileSync(join(directory, `${name}.token`), token);
  const worker = new Program('worker.ts', name, options, { TOKEN_DIRECTORY: directory });
  programs.push(worker);
  await until(`${name} is ready`, () => worker.output.includes('is ready'));
  return worker;
}

/** A cluster only survives the loss of a node once all three have a vote. */
async function haveAllVotes(cluster: Cluster): Promise<boolean> {
  const info = await cluster.info().catch(() => undefined);
  return info?.members.filter(({ role }) => role === 'leader' || role === 'follower').length === 3;
}

/** Calls the service `Status` on each node. A node that is down does not respond. */
async function findLeader(cluster: Cluster, nodes: Program[]): Promise<Program | undefined> {
  for (const node of nodes) {
    const client = createAppClient(cluster.node(peers[node.name]!), { timeoutMs: 1_000 }).status;
    const status = await client.describe().catch(() => undefined);
    if (status?.isLeader) return node;
  }
  return undefined;
}

/** `History` records every completion, so a job that was completed or submitted twice would show there. */
function assertEachOnce(completions: Completion[]): void {
  const actual = completions.map(({ id, words }) => ({ id, words })).toSorted((a, b) => a.id - b.id);
  const expected = Array.from({ length: JOB_COUNT }, (_, at) => ({ id: at + 1, words: at + 1 }));
  assert.deepEqual(actual, expected);
}

/** Returns the history as one node stores it, once that node has applied the log up to `index`. */
async function readCopy(address: string, index: number): Promise<Completion[]> {
  await using cluster = await connect([address], { secret, connectTimeoutMs: TIMEOUT_MS });
  await until(`${address} has caught up`, async () => {
    const info = await cluster.info(address).catch(() => undefined);
    return info && info.appliedIndex >= index;
  });
  return await createAppClient(cluster, { consistency: 'local', timeoutMs: TIMEOUT_MS }).history.list();
}

async function cleanUp(): Promise<void> {
  await Promise.all(programs.map((program) => program.kill()));
  rmSync(directory, { recursive: true, force: true });
}
