import { noopLogger, VirtualClock } from 'decoraft/internal/base';
import { GroupMeters } from 'decoraft/internal/host';
import { connect } from 'decoraft/client';
import { createSecret, type NodeOptions, startNode } from 'decoraft/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { freePeers } from '../../support/node-process.js';
import { startRig } from '../../toolkit/rpc/links/rig.js';
import { MembershipChanger } from '../../../packages/decoraft/src/toolkit/host/members/membership-changer.js';
import { PAGES } from '../../support/documentation.js';
import { IDS, startMonitored } from './monitored-cluster.js';
import { createDirectory, parseMetrics, runPromtool } from './promtool.js';

/** Needs all three escapes of a label. */
const MACHINE = 'a"b\\c\nd';

async function startFirstOf(ids: readonly string[], more: Partial<NodeOptions> = {}) {
  const machines = { [MACHINE]: new Counter() };
  const options = { id: 'a', dataDir: createDirectory(), segmentBytes: 65_536, logger: noopLogger };
  const node = await startNode({ ...options, ...more, peers: await freePeers(ids), machines });
  onTestFinished(() => node.close());
  const get = async (path: string, headers = {}): Promise<readonly [number, string]> => {
    const response = await fetch(`http://${node.address}${path}`, { headers });
    return [response.status, await response.text()];
  };
  return { node, get };
}

describe("a node's port", () => {
  it('serves probes, and metrics that promtool accepts', async (context) => {
    const { get, node } = await startFirstOf(['a']);
    const client = await connect([node.address]);
    onTestFinished(() => client.close());
    const counter = new CounterClient(client, MACHINE, { timeoutMs: 60_000 });
    await counter.onChanged(() => undefined);
    await Promise.all([counter.add(1), counter.add(1), counter.add(1)]);
    await client
      .service('absent')
      .call('method')
      .catch(() => undefined);
    await node.raft.takeSnapshot();
    await expect.poll(() => get('/readyz'), { timeout: 60_000 }).toEqual([200, 'ok\n']);
    node.health?.drain();
    expect((await get('/readyz'))[0]).toBe(503);
    expect(await get('/livez')).toEqual([200, 'ok\n']);

    let text = '';
    await expect
      .poll(async () => ([, text] = await get('/metrics'))[1], { timeout: 60_000 })
      .toContain('disk_free');
    const metrics = parseMetrics(text);
    expect(
      metrics.get(
        `decoraft_method_runs_total{group="main",machine=${JSON.stringify(MACHINE)},method="add",kind="cmd"}`,
      ),
    ).toBe(3);
    expect(metrics.get('decoraft_subscriptions{group="main"}')).toBe(1);
    expect(metrics.get('decoraft_request_errors_total{code="Unimplemented"}')).toBeGreaterThan(0);
    for (const name of ['disk_free', 'disk_size', 'log_size', 'snapshot_size']) {
      expect(metrics.get(`decoraft_${name}_bytes{group="main"}`)).toBeGreaterThan(0);
    }
    // The generator of the reference infers the labels from the source.
    for (const [, name, type, labels = ''] of text.matchAll(/^# TYPE (\S+) (\w+)\n\w+(\{.*\})?/gm)) {
      const names = labels.match(/(?<=[{,])(?!group=|le=)\w+(?==")/g) ?? [];
      const item = `- \`${name}\` (${[type, ...names.map((label) => `\`${label}\``)].join(', ')}`;
      if (name !== 'decoraft_problems') expect(PAGES.get('docs/reference/metrics.md')).toContain(item);
    }
    runPromtool(context, ['check', 'metrics'], text);
  });

  it('is live but not ready while the node waits for the others', async (context) => {
    const { get } = await startFirstOf(IDS);
    expect(await get('/livez')).toEqual([200, 'ok\n']);
    expect(await get('/readyz')).toEqual([503, expect.stringContaining('group main, node a: waiting for')]);
    const [, text] = await get('/metrics');
    expect(text).toContain('decoraft_has_leader{group="main"} 0');
    runPromtool(context, ['check', 'metrics'], text);
  });

  it('with a secret and a monitor token, shows strangers only the status of probes', async () => {
    const { get } = await startFirstOf(IDS, { secret: createSecret(), monitorToken: 'right' });
    expect(await get('/livez')).toEqual([200, 'ok\n']);
    for (const headers of [{}, { authorization: 'Bearer wrong' }]) {
      expect(await get('/readyz', headers)).toEqual([503, expect.not.stringContaining('main')]);
      expect(await get('/metrics', headers)).toEqual([401, expect.not.stringContaining('main')]);
    }
    expect(await get('/metrics', { authorization: 'Bearer right' })).toEqual([
      200,
      expect.stringContaining('main'),
    ]);
  });
});

describe('probes', () => {
  it.each(['leader', 'follower'] as const)(
    'of a %s follow a lost quorum within 1 s, and it stays live',
    async (role) => {
      const { cluster, monitor, [role]: id, other } = await startMonitored();
      const check = () => cluster.during(monitor(id).checkReadiness());
      expect(await check()).toEqual([]);
      await cluster.stopNode(other);
      expect(await check()).toEqual([]);
      await cluster.stopNode(IDS.find((third) => third !== id && third !== other) ?? '');
      const lostMs = cluster.clock.now();
      expect(await check()).toHaveLength(1);
      expect(cluster.clock.now() - lostMs).toBeLessThan(1_000);
      await cluster.pass(2_000);
      expect(await check()).toEqual([expect.stringContaining('1 of 3 voters reachable')]);
      expect(monitor(id).checkLiveness()).toEqual([]);
      await cluster.startNode(other);
      await cluster.until('there is a leader', () => cluster.node(id).isServing);
      expect(await check()).toEqual([]);
    },
  );

  it('of a busy node succeed while its reads complete late, and fail when they no longer do', async () => {
    const { addresses, cluster, from } = await startRig();
    const check = () => cluster.during(cluster.assembled('b').monitor.checkReadiness());
    for (let latencyMs = 100; latencyMs <= 1_000; latencyMs += 100) {
      from('b').latencyMs = latencyMs;
      await cluster.pass(500);
    }
    expect(await check()).toEqual([expect.stringContaining('not confirmed as up to date within 750 ms')]);
    await cluster.pass(10_000);
    expect(await check()).toEqual([]);

    // The node still receives heartbeats.
    from('b').silence(addresses.a);
    await check();
    await cluster.pass(5_000);
    expect(await check()).toHaveLength(1);
  });

  it('report a stalled disk: not ready at once, and not live after a minute', async () => {
    const { cluster, counter, disk, follower, monitor } = await startMonitored();
    disk(follower).stall();
    await cluster.during(counter.add(1));
    expect(await cluster.during(monitor(follower).checkReadiness())).toHaveLength(1);
    expect(monitor(follower).checkLiveness()).toEqual([]);
    await cluster.pass(60_000);
    expect(monitor(follower).checkLiveness()).toEqual([expect.stringContaining('a write to the disk')]);
    disk(follower).resume();
    await cluster.pass(1_000);
    expect(await cluster.during(monitor(follower).checkReadiness())).toEqual([]);
    expect(monitor(follower).checkLiveness()).toEqual([]);
  });

  it('report the stalled disks of a majority, although reads succeed', async () => {
    const { cluster, counter, disk, follower, monitor, other } = await startMonitored();
    for (const id of [follower, other]) disk(id).stall();
    counter.add(1).catch(() => undefined);
    await cluster.pass(6_000);
    for (const id of [follower, other])
      expect(await cluster.during(monitor(id).checkReadiness())).toEqual([
        expect.stringContaining('a write to the disk is pending'),
      ]);
  });

  it('of a joining node succeed only when it votes, unless it is to stay a learner', async () => {
    const { cluster, leader, monitor } = await startMonitored();
    const promotions = vi.spyOn(MembershipChanger.prototype, 'maintain').mockReturnValue();
    onTestFinished(() => promotions.mockRestore());
    await cluster.joinNode('d');
    await cluster.joinNode('e', { learner: true });
    await cluster.pass(1_000);
    const check = (id: string) => cluster.during(monitor(id).checkReadiness());
    expect(await check('d')).toEqual([expect.stringContaining('joining')]);
    expect(await check('e')).toEqual([]);
    promotions.mockRestore();
    await cluster.until('d votes', () => cluster.node(leader).status?.configuration.voters.length === 4);
    expect(await check('d')).toEqual([]);
  });
});

describe('a learner', () => {
  it.each([{}, { leaseReads: true }])('stops serving when its cluster is gone: %o', async (settings) => {
    const { cluster } = await startMonitored(settings);
    const learner = await cluster.joinNode('d', { learner: true });
    const counter = new CounterClient(await cluster.connect({}, [cluster.address('d')]), 'counter', {
      timeoutMs: 2_000,
    });
    await cluster.pass(6_000);
    expect(await cluster.during(counter.current())).toBe(1);
    for (const id of IDS) await cluster.stopNode(id);
    await cluster.pass(2_000);
    expect(learner.isServing).toBe(false);
    await cluster.pass(5_000);
    await expect(cluster.during(counter.current())).rejects.toThrow('node d has had no leader for');
    expect(await cluster.during(counter.with({ consistency: 'local' }).current())).toBe(1);
    for (const id of IDS) await cluster.startNode(id);
    await cluster.until('the learner serves', () => learner.isServing);
    expect(await cluster.during(counter.current())).toBe(1);
  });
});

describe('metrics', () => {
  it('count every run of a frequent command, and time few of them', () => {
    let readings = 0;
    const clock = Object.assign(new VirtualClock(), { monotonicMs: () => ++readings / 1_000 });
    const meter = new GroupMeters(clock, noopLogger).getMethod('cmd', 'machine', 'method');
    for (let run = 0; run < 100_000; run++) {
      meter.started();
      meter.ended(run % 10 === 0);
    }
    expect(meter).toMatchObject({ count: 100_000, failures: 10_000 });
    expect(meter.duration.count).toBeCloseTo(100_000, -2);
    expect(readings).toBeLessThan(10_000);
  });

  it('log a slow command once, and no rare pause', () => {
    let nowMs = 0;
    const clock = Object.assign(new VirtualClock(), { monotonicMs: () => nowMs });
    const lines: string[] = [];
    const meters = new GroupMeters(clock, { log: (_level, line) => void lines.push(line) });
    const run = (durationMs: number): void => {
      const meter = meters.getMethod('cmd', 'shop', 'sell');
      meter.started();
      nowMs += durationMs;
      meter.ended(false);
    };
    for (let at = 0; at < 1_000; at++) run(at % 200 === 0 ? 300 : 50);
    expect(lines).toEqual([]);
    for (let at = 0; at < 10; at++) run(60);
    expect(lines).toEqual(['shop.sell blocked this node for 60 ms; split it into smaller commands']);
  });

  it('name a member that has returned with an empty disk by its ID', async () => {
    const { cluster, follower, leader, monitor } = await startMonitored();
    await cluster.stopNode(follower);
    cluster.loseDisk(follower);
    await cluster.startNode(follower);
    await cluster.until('it serves', () => cluster.node(follower).isServing);
    await cluster.pass(2_000);
    const text = await cluster.during(monitor(leader).collectMetrics());
    expect(text).toContain('voters_up{group="main"} 3');
    expect(text).toContain(`peer_lag_entries{group="main",peer="${follower}"} 0`);
  });

  it('tell whether a snapshot is in progress', async () => {
    const { cluster, disk, follower, monitor } = await startMonitored();
    const read = async () =>
      parseMetrics(await cluster.during(monitor(follower).collectMetrics())).get(
        'decoraft_snapshot_in_progress{group="main"}',
      );
    disk(follower).stall();
    const taking = cluster.node(follower).takeSnapshot();
    await cluster.pass(100);
    expect(await read()).toBe(1);
    disk(follower).resume();
    await cluster.during(taking);
    expect(await read()).toBe(0);
  });
});
