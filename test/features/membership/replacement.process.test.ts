import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { connect } from 'decoraft/client';
import { forceNewCluster, planForcedCluster } from 'decoraft/internal/node';
import { durableStorage } from 'decoraft/parts';
import { afterEach, describe, expect, it } from 'vitest';
import { KeyValueClient } from '../../../examples/key-value/src/generated/key-value.client.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import { ProcessCluster } from '../../support/process-cluster.js';

let cluster: ProcessCluster;
const others: NodeProcess[] = [];

afterEach(async () => {
  await Promise.all(others.splice(0).map((node) => node.kill()));
  await cluster.close();
});

/** A process that joins the running cluster. */
async function joining(id: string, options: Readonly<Record<string, unknown>> = {}): Promise<NodeProcess> {
  const peers = await freePeers([id]);
  const more = { join: { seeds: cluster.addresses, ...options } };
  const node = new NodeProcess(id, join(cluster.directory, id), peers, { more });
  others.push(node);
  node.start();
  return node;
}

async function roles(addresses: readonly string[] = cluster.addresses): Promise<string> {
  await using client = await cluster.connect(addresses);
  const { members } = await client.info();
  return members
    .map(({ id, role }) => (role === 'leader' || role === 'follower' ? id : `${id} ${role}`))
    .join(' ');
}

async function untilAllHave(key: string): Promise<void> {
  for (const { address, id } of cluster.nodes) {
    await using client = await cluster.connect([address]);
    const users = new KeyValueClient(client, 'users').with({ consistency: 'local' });
    await until(`${id} has ${key}`, () => users.get(key));
  }
}

const untilRoles = (expected: string): Promise<boolean> =>
  until(`the members are ${expected}`, async () => (await roles().catch(() => '')) === expected);

describe('a process whose disk is lost', () => {
  it(
    'returns under its id, and can be replaced under a new one, without losing data',
    { tags: 'long' },
    async () => {
      cluster = await ProcessCluster.start();
      const users = await cluster.users();
      // The group registers the disk of a node after that node has responded.
      await users.set('first', '1');
      await untilAllHave('first');
      for (let number = 0; number < 200; number++) await users.set(`key-${number}`, `${number}`);
      const [lost] = cluster.nodes.filter(({ id }) => id === 'c');
      if (!lost) throw new Error('there is a c');
      await lost.kill();
      await rm(lost.dataDir, { recursive: true });
      lost.start();
      await until('it has joined', async () => (await roles([lost.address]).catch(() => '')) === 'a b c');
      await lost.kill();

      const replacement = await joining('d', { replaces: 'c' });
      await untilRoles('a b d');
      const alone = await connect([replacement.address]);
      const there = new KeyValueClient(alone, 'users').with({ timeoutMs: 30_000, consistency: 'local' });
      await until('d has all', async () => (await there.get('key-199')) === '199');
      for (let number = 0; number < 200; number++) expect(await there.get(`key-${number}`)).toBe(`${number}`);
      await alone.close();
    },
  );
});

describe('a process stopped with SIGTERM', () => {
  it(
    'hands over leadership first: the next command does not wait for an election',
    { tags: 'long' },
    async () => {
      // A long election timeout, so that the leader stays, and the hand-over has time, on a busy computer.
      cluster = await ProcessCluster.start({ more: { settings: { electionTicks: 60 } } });
      const users = await cluster.users();
      await users.set('before', '1');
      await untilAllHave('before');
      const leader = await cluster.leader();
      await leader.kill('SIGTERM');
      await users.set('after', '2');
      // Its last log lines show a later term, so another node took over before it exited.
      const [, led, followed] =
        /is leader in term (\d+)\n.* is follower in term (\d+)\n$/.exec(leader.output) ?? [];
      expect(Number(followed)).toBeGreaterThan(Number(led));
      expect(leader.output).not.toContain('error');
    },
  );
});

describe('the last survivor of three processes', () => {
  it('becomes a separate cluster in two steps, with all acknowledged data', { tags: 'long' }, async () => {
    cluster = await ProcessCluster.start();
    const users = await cluster.users();
    for (let number = 0; number < 100; number++) await users.set(`key-${number}`, `${number}`);
    await untilAllHave('key-99');
    await cluster.killAll();
    const [survivor] = cluster.nodes;
    if (!survivor) throw new Error('there is a first');
    const { address, dataDir, id } = survivor;
    const storage = durableStorage(dataDir);
    const { lost, token } = await planForcedCluster({ id, storage });
    expect(lost).toEqual(['b', 'c']);
    await forceNewCluster({ id, storage }, { address, token });

    survivor.start();
    const alone = await cluster.connect([address]);
    const there = new KeyValueClient(alone, 'users').with({ timeoutMs: 30_000, consistency: 'linearizable' });
    for (let number = 0; number < 100; number++) expect(await there.get(`key-${number}`)).toBe(`${number}`);
    await there.set('on', 'and on');
    expect(await roles([address])).toBe('a');
  });
});
