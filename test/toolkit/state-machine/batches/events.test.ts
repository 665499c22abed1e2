import { expect, it, onTestFinished, vi } from 'vitest';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { Probe } from './generated/operations.js';
import { ProbeClient } from './generated/probe.client.js';

async function start() {
  const cluster = await VirtualCluster.start({}, { machines: () => ({ probe: new Probe() }) });
  onTestFinished(() => cluster.close());
  const probe = new ProbeClient(await cluster.connect(), 'probe');
  await cluster.during(probe.look());
  const nodes = ['a', 'b', 'c'].map((id) => cluster.node(id));
  const settle = () =>
    cluster.until('all have applied all', () => new Set(nodes.map((node) => node.appliedIndex)).size === 1);
  return { cluster, nodes, probe, settle };
}

it('only a replica with an observer encodes an event, and all reach the same state and digest', async () => {
  const { cluster, nodes, probe, settle } = await start();
  const observed: unknown[] = [];
  nodes[0]!.observe('probe', 'onRead', [{ count: 2 }], (each) => observed.push(each));
  const encoders = nodes.map(({ replica }) => vi.spyOn(replica.codec, 'encode'));
  expect(await cluster.during(probe.tell())).toBe(2);
  await settle();
  await cluster.until('the event has arrived', () => observed.length > 0);
  expect(observed).toMatchObject([{ value: [{ count: 1 }] }]);
  expect(encoders.map(({ mock }) => mock.calls.filter(([value]) => Array.isArray(value)).length)).toEqual([
    1, 0, 0,
  ]);
  expect(new Set(nodes.map(({ replica, stateHash }) => `${stateHash} ${replica.digest.value}`)).size).toBe(1);
});

it('an invalid event fails its command although it has no subscriber', async () => {
  const { cluster, probe } = await start();
  await expect(cluster.during(probe.tellNonsense())).rejects.toThrow(
    'value.parts[0] cannot be encoded: a function',
  );
  expect(await cluster.during(probe.tell())).toBe(2);
});
