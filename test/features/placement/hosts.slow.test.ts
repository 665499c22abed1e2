/** Several nodes on each of three hosts. The first letter of a node's ID names its host. */
import { noopLogger } from 'decoraft/internal/base';
import { entities, startNode } from 'decoraft/server';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { freePeers } from '../../support/node-process.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Inspector } from '../monitoring/inspector.js';

const SIX = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];
const getHost = (id: string): string => id.charAt(0);

class Hosts {
  readonly cluster = new VirtualCluster();

  constructor() {
    onTestFinished(() => this.cluster.close());
  }

  /** Starts or restarts nodes. The peers are all nodes that then run. */
  async launch(ids: readonly string[], getZone: (id: string) => string | undefined = getHost): Promise<void> {
    const { cluster } = this;
    const all = new Set([...cluster.nodes.keys(), ...ids]);
    const peers = Object.fromEntries([...all].map((id) => [id, cluster.address(id)]));
    for (const id of ids) {
      await cluster.closeNode(id);
      const machines = { counters: entities(Counter) };
      await cluster.startNode(id, { peers, machines, placement: { zone: getZone(id) } });
    }
  }

  /** Like {@link launch}, but also lets the cluster choose its voters and move its groups. */
  async start(ids: readonly string[], getZone?: (id: string) => string | undefined): Promise<void> {
    await this.launch(ids, getZone);
    await this.cluster.pass(5_000, 50);
  }

  split(): Promise<readonly string[]> {
    return this.cluster.during(this.cluster.assembled('b1').splitGroup('counters'));
  }

  drain(id: string): Promise<void> {
    return this.cluster.during(this.cluster.assembled('b1').setDraining(id, true));
  }

  async listProblems(): Promise<readonly string[]> {
    const { problemRecords } = (await new Inspector(this.cluster).readStatus()).data;
    return problemRecords.map(({ code, group, node }) => `${code} ${group ?? node}`);
  }

  /** Stops a host, and sends a command to each of 20 entities from a new client. */
  async expectSurvival(host: string): Promise<void> {
    const { cluster } = this;
    for (const id of cluster.nodes.keys()) if (getHost(id) === host) await cluster.stopNode(id);
    const client = await cluster.connect(
      {},
      [...cluster.nodes.values()].map(({ address }) => address),
    );
    const counters = CounterClient.entities(client, 'counters', { timeoutMs: 20_000 });
    const keys = Array.from({ length: 20 }, (_, at) => `key-${at}`);
    const sums = await cluster.during(Promise.all(keys.map((key) => counters.get(key).add(1))));
    expect(sums).toEqual(keys.map(() => 1));
  }
}

it('a node reports the name of its host as its zone', async () => {
  const hostname = vi.spyOn(os, 'hostname').mockReturnValue('db-1');
  syncBuiltinESMExports();
  onTestFinished(() => (hostname.mockRestore(), syncBuiltinESMExports()));
  const options = { id: 'a', dataDir: ':memory:', logger: noopLogger, machines: {} };
  await using node = await startNode({
    ...options,
    peers: await freePeers(['a']),
    placement: { zone: undefined },
  });
  await expect.poll(async () => (await node.getPlacement()).nodes).toMatchObject([{ zone: 'db-1' }]);
});

it('a cluster that has grown host by host, and was split, survives the loss of a host', async () => {
  const hosts = new Hosts();
  await hosts.start(['a1', 'b1', 'c1']);
  for (const host of 'abc') {
    await hosts.start([`${host}2`, `${host}3`]);
    expect(await hosts.listProblems()).toEqual([]);
  }
  await hosts.split();
  expect(await hosts.listProblems()).toEqual([]);
  await hosts.expectSurvival('a');
});

it('no host has half of the votes while a new cluster of twelve nodes reduces them to five', async () => {
  const hosts = new Hosts();
  const ids = ['a', 'b', 'c'].flatMap((host) => [1, 2, 3, 4].map((at) => `${host}${at}`));
  await hosts.launch(ids);
  const raft = hosts.cluster.node('a1');
  const steps: string[] = [];
  raft.on('membersChanged', () => {
    const voters = raft.members.filter(({ role }) => role !== 'learner').map(({ id }) => getHost(id));
    const largest = Math.max(...voters.map((host) => voters.filter((other) => other === host).length));
    steps.push(`${largest} of ${voters.length}`);
  });
  await hosts.cluster.pass(5_000, 50);
  const expected = ['4 of 11', '4 of 10', '3 of 9', '3 of 8', '3 of 7', '2 of 6', '2 of 5'];
  expect([...new Set(steps)].slice(-expected.length)).toEqual(expected);
});

it('parts that were placed without zones are reported, and move when all nodes have a zone', async () => {
  const hosts = new Hosts();
  await hosts.start(SIX, () => undefined);
  await hosts.split();
  for (const id of SIX.slice(0, -1)) await hosts.start([id]);
  expect(await hosts.listProblems()).toContain('zone-holds-majority main--2');
  await expect(hosts.split()).rejects.toThrow('these nodes have no zone: c2');
  await hosts.start(['c2']);
  await hosts.cluster.pass(5_000, 50);
  expect(await hosts.listProblems()).toEqual([]);
  await hosts.expectSurvival('a');
});

it('containers without a zone are reported, and refuse a split', async () => {
  const hosts = new Hosts();
  await hosts.start(SIX, () => '');
  expect(await hosts.listProblems()).toEqual(SIX.map((id) => `zone-unknown ${id}`));
  await expect(hosts.split()).rejects.toThrow('set DECORAFT_ZONE');
});

it('neither a drain nor a split relies on two hosts of three', async () => {
  const hosts = new Hosts();
  await hosts.start(SIX);
  await hosts.drain('c1');
  await expect(hosts.drain('c2')).rejects.toThrow('without c2, two zones would remain');
  await hosts.cluster.closeNode('a1', 'a2');
  await hosts.cluster.pass(3_000, 50);
  await expect(hosts.split()).rejects.toThrow('only two zones respond, and these nodes are down: a1, a2');
});

it.each([
  ['one host', () => 'laptop'],
  ['two hosts', (id: string) => id.charAt(1)],
])('six nodes on %s split, drain and are healthy', async (_, getZone) => {
  const hosts = new Hosts();
  await hosts.start(SIX, getZone);
  await hosts.split();
  await hosts.drain('c2');
  await hosts.cluster.pass(5_000, 50);
  expect(await hosts.listProblems()).toEqual([]);
});
