/**
 * Three nodes and one client. The leader is killed with SIGKILL halfway through the writes. In the end, every
 * acknowledged write must be on every node, and every event must have arrived once and in order.
 */
import { createSecret } from 'decoraft/server';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, connect } from 'decoraft/client';
import { createAppClient } from './generated/client.js';
import type { KeyValueClient } from './generated/key-value.client.js';
import { freePeers, NodeProcess, until } from './node-process.js';

const WRITES = 2_000;
const WRITERS = 20;

// The nodes inherit the variable. It is all that they need for mutual TLS.
const secret = createSecret();
process.env['DECORAFT_SECRET'] = secret;

const options = { secret, connectTimeoutMs: 60_000 };

const directory = await mkdtemp(join(tmpdir(), 'decoraft-demo-'));
const peers = await freePeers();
const nodes = Object.keys(peers).map((id) => new NodeProcess(id, join(directory, id), peers));

try {
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.whenReady()));
  await using cluster = await connect(Object.values(peers), options);
  await runDemo(cluster);
} catch (error) {
  for (const node of nodes) console.error(`--- output of ${node.id}\n${node.output}`);
  throw error;
} finally {
  await Promise.all(nodes.map((node) => node.kill()));
  await rm(directory, { recursive: true, force: true });
}

async function runDemo(cluster: Cluster): Promise<void> {
  const users = createAppClient(cluster).users.with({ timeoutMs: 30_000 });
  const events: string[] = [];
  await users.onInserted(({ key }) => events.push(key));
  const oldLeader = await findLeader(cluster);
  console.log(`three nodes run over mutual TLS, data in ${directory}, ${oldLeader.id} leads`);

  const acknowledged = new Set<string>();
  const writing = Promise.all(
    Array.from({ length: WRITERS }, (_, writer) => writeEvery(users, writer, acknowledged)),
  );
  await until('half of the writes are acknowledged', () => acknowledged.size >= WRITES / 2);
  await oldLeader.kill();
  console.log(`leader killed: ${oldLeader.id}, after ${acknowledged.size} acknowledged writes`);
  await writing;
  const newLeader = await findLeader(cluster, oldLeader);
  console.log(`new leader: ${newLeader.id}`);

  const survivors = nodes.filter((node) => node !== oldLeader);
  // The survivor that acknowledged the last write has applied it. The other one may lag.
  const lastIndex = Math.max(...(await Promise.all(survivors.map(appliedIndex))));
  for (const survivor of survivors) {
    await until(`${survivor.id} has caught up`, async () => (await appliedIndex(survivor)) >= lastIndex);
    const present = await countPresent(survivor, acknowledged);
    console.log(`acknowledged writes ${present} of ${acknowledged.size} present on survivor ${survivor.id}`);
    assert(present === WRITES, `a write is missing on ${survivor.id}`);
  }

  await until('all events have arrived', () => events.length >= WRITES);
  assert(new Set(events).size === events.length, 'an event arrived twice');
  assert(inOrder(events), 'events of one writer arrived out of order');
  console.log(`events received ${events.length} of ${WRITES} in order`);

  oldLeader.start();
  await until(`${oldLeader.id} has caught up`, async () => (await appliedIndex(oldLeader)) >= lastIndex);
  const present = await countPresent(oldLeader, acknowledged);
  assert(present === WRITES, `a write is missing on ${oldLeader.id}`);
  console.log(`old leader back and caught up: ${present} of ${WRITES} writes present on ${oldLeader.id}`);
}

/** Each writer uses its own keys in ascending order. Their events must arrive in the same order. */
async function writeEvery(users: KeyValueClient, writer: number, acknowledged: Set<string>): Promise<void> {
  for (let number = writer; number < WRITES; number += WRITERS) {
    await users.set(`key-${number}`, `value-${number}`);
    acknowledged.add(`key-${number}`);
  }
}

function inOrder(events: readonly string[]): boolean {
  const nextByWriter = new Map<number, number>();
  return events.every((key) => {
    const number = Number(key.slice('key-'.length));
    const writer = number % WRITERS;
    const expected = nextByWriter.get(writer) ?? writer;
    nextByWriter.set(writer, number + WRITERS);
    return number === expected;
  });
}

async function findLeader(cluster: Cluster, other?: NodeProcess): Promise<NodeProcess> {
  return until('a leader is known', async () => {
    const { leader } = await cluster.info();
    return leader === other?.id ? undefined : nodes.find((node) => node.id === leader);
  });
}

/** Counts the keys that one node has stored locally. */
async function countPresent(node: NodeProcess, keys: ReadonlySet<string>): Promise<number> {
  await using cluster = await connect([node.address], options);
  const users = createAppClient(cluster).users.with({ consistency: 'local', timeoutMs: 30_000 });
  const found = await Promise.all(
    [...keys].map(async (key) => (await users.get(key)) === key.replace('key', 'value')),
  );
  return found.filter(Boolean).length;
}

async function appliedIndex(node: NodeProcess): Promise<number> {
  await using cluster = await connect([node.address], options);
  return (await cluster.info()).appliedIndex;
}

function assert(condition: boolean, fact: string): void {
  if (!condition) throw new Error(`the demo failed: ${fact}`);
}
