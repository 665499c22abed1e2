/**
 * Causes the condition of each alert on real nodes in virtual time, and passes their metrics to Prometheus'
 * own rule engine. Each scrape counts as two minutes.
 */
import { CronJobs, Queues, ReplicatedMap } from '@decoraft/collections';
import { Queue, ReplicatedMapClient } from '@decoraft/collections/client';
import type { StateMachine } from 'decoraft';
import { NamedSubscription } from 'decoraft/client';
import { VirtualClock } from 'decoraft/internal/base';
import { RpcServer } from 'decoraft/parts';
import { createSecret, entities, takeBackup } from 'decoraft/server';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { addMonitor } from 'decoraft/internal/features/monitoring';
import { expect, it, onTestFinished, type TestContext, vi } from 'vitest';
import { CronJobsClient } from '../../../packages/collections/src/cron/generated/cron-jobs.client.js';
import { createAuthority } from '../../../packages/decoraft/src/toolkit/rpc/security/certificates.js';
import { deriveKeys } from '../../../packages/decoraft/src/toolkit/rpc/security/keys.js';
import { Arena } from '../../toolkit/rpc/limits/arena.js';
import { Bucket } from '../backup/bucket.js';
import { failItem, runJob, SCHEDULE } from '../../toolkit/dashboard/support.js';
import { BoxClient } from '../../toolkit/state-machine/messages/generated/box.client.js';
import { Box } from '../../toolkit/state-machine/messages/generated/operations.js';
import { call } from '../../rigs/swarm/feature.js';
import { Shelf } from '../../rigs/swarm/shelves/generated/operations.js';
import { Shelf as StrictShelf } from '../../rigs/swarm/shelves/release-2/generated/operations.js';
import { blockGroup, breakCounter } from '../../node/faulty-counter.js';
import { Gateway, Script } from '../workflows/generated/operations.js';
import { ScriptClient } from '../workflows/generated/script.client.js';
import { toEntry } from '../../support/replicas.js';
import { SourceCounter, WITH_SOURCE_COUNTER } from '../../support/source-counter.js';
import { IDS, type MonitoredCluster, startMonitored } from './monitored-cluster.js';
import { createDirectory, parseMetrics, runPromtool } from './promtool.js';

const { resolve } = createRequire(import.meta.url);
const RULES = resolve('decoraft/monitoring/alerts.yml');
const INTERVAL_MINUTES = 2;
/** Enough for the longest `for` of a rule. */
const SCRAPES = 8;

/** The time series that Prometheus would store. */
class Recording {
  /** Nodes that cannot be scraped. */
  readonly down = new Set<string>();
  readonly #scrapes: Map<string, number>[] = [];

  add(textByNode: readonly (readonly [string, string])[]): void {
    const scrape = new Map<string, number>();
    for (const [id, text] of textByNode) {
      const target = `{job="test",instance="${id}"`;
      for (const [series, value] of parseMetrics(`${text}up ${Number(text !== '')}`)) {
        scrape.set(series.includes('{') ? series.replace('{', `${target},`) : `${series}${target}}`, value);
      }
    }
    this.#scrapes.push(scrape);
  }

  async scrape(
    { cluster, monitor }: Pick<MonitoredCluster, 'cluster' | 'monitor'>,
    count = SCRAPES,
    before?: () => Promise<unknown>,
  ): Promise<this> {
    const read = async (id: string) =>
      [id, this.down.has(id) ? '' : await monitor(id).collectMetrics()] as const;
    for (let round = 0; round < count; round++) {
      if (before) await cluster.during(before());
      this.add(await cluster.during(Promise.all(IDS.map(read))));
    }
    return this;
  }

  /** Expects that these alerts have fired, and that no other one has at any time. */
  expectAlerts(context: TestContext, alerts: readonly string[], minutes?: number): void {
    const expr = 'group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[2d]))';
    this.expectResults(context, [[expr, alerts.map((name) => `{alertname="${name}"}`)]], minutes);
  }

  /** Expects each expression to return the value 1 for exactly these labels. */
  expectResults(
    context: TestContext,
    results: readonly (readonly [expr: string, labels: readonly string[]])[],
    minutes = (this.#scrapes.length - 1) * INTERVAL_MINUTES,
  ): void {
    const interval = `${INTERVAL_MINUTES}m`;
    const names = new Set(this.#scrapes.flatMap((scrape) => [...scrape.keys()]));
    const test = {
      interval,
      input_series: [...names].map((series) => ({
        series,
        values: this.#scrapes.map((scrape) => scrape.get(series) ?? 'stale').join(' '),
      })),
      promql_expr_test: results.map(([expr, expected]) => ({
        expr,
        eval_time: `${minutes}m`,
        exp_samples: expected.map((labels) => ({ labels, value: 1 })),
      })),
    };
    const file = join(createDirectory(), 'test.json');
    const evaluation = minutes > 60 ? '1h' : interval;
    writeFileSync(
      file,
      JSON.stringify({ rule_files: [RULES], evaluation_interval: evaluation, tests: [test] }),
    );
    runPromtool(context, ['test', 'rules', file]);
  }
}

async function kill(world: MonitoredCluster, recording: Recording, id: string): Promise<void> {
  recording.down.add(id);
  await world.cluster.stopNode(id);
}

function backUp({ cluster, leader }: MonitoredCluster): Promise<unknown> {
  const to = join(createDirectory(), 'backup');
  return takeBackup({ from: [cluster.address(leader)], to, transport: cluster.network });
}

it('no alert fires under load and during a rolling restart', async (context) => {
  const world = await startMonitored();
  const load = () => world.counter.add(1);
  const recording = await new Recording().scrape(world, SCRAPES, load);
  for (const id of IDS) {
    await world.cluster.closeNode(id);
    recording.down.add(id);
    await recording.scrape(world, 1, load);
    await world.cluster.startNode(id);
    await world.cluster.until('it serves', () => world.cluster.node(id).isServing);
    recording.down.clear();
    await recording.scrape(world, 1, load);
  }
  recording.expectAlerts(context, []);
});

it('one killed node is a warning, and a second one is critical', async (context) => {
  const world = await startMonitored();
  const recording = await new Recording().scrape(world, 1);
  const warnings = ['DecoraftNodeDown', 'DecoraftMemberUnreachable'];
  await kill(world, recording, world.follower);
  (await recording.scrape(world)).expectAlerts(context, warnings);
  await kill(world, recording, world.other);
  await world.cluster.pass(1_000);
  (await recording.scrape(world)).expectAlerts(context, [
    ...warnings,
    'DecoraftQuorumLost',
    'DecoraftNoLeader',
  ]);
});

it('frequent leader changes fire their alert', async (context) => {
  const world = await startMonitored();
  const recording = await new Recording().scrape(world, SCRAPES, async () => {
    await world.cluster.node('a').transferLeadership();
    await world.counter.add(1);
  });
  recording.expectAlerts(context, ['DecoraftFrequentLeaderChanges']);
});

it.for([
  { flushMs: 300, alerts: ['DecoraftSlowCommits'] },
  { flushMs: 600, alerts: ['DecoraftSlowCommits', 'DecoraftSlowDisk'] },
])('flushes of $flushMs ms fire $alerts', async ({ alerts, flushMs }, context) => {
  const world = await startMonitored({ electionTicks: 60 });
  for (const id of IDS) world.disk(id).flushMs = flushMs;
  (await new Recording().scrape(world, SCRAPES, () => world.counter.add(1))).expectAlerts(context, alerts);
});

it('a slow command fires its alert', async (context) => {
  const spentMs = new Map<string, number>();
  const world = await startMonitored(
    {},
    {
      ...WITH_SOURCE_COUNTER,
      clock: (id, clock) => ({
        now: () => clock.now() + (spentMs.get(id) ?? 0),
        monotonicMs: () => clock.monotonicMs() + (spentMs.get(id) ?? 0),
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  const { cluster, counter, follower } = world;
  const slow = vi.spyOn(SourceCounter.prototype, 'add').mockImplementation(function (this: SourceCounter) {
    if (this === cluster.machine(follower)) spentMs.set(follower, (spentMs.get(follower) ?? 0) + 150);
    return 0;
  });
  onTestFinished(() => slow.mockRestore());
  const recording = await new Recording().scrape(world, 2 * SCRAPES, () => counter.add(1));
  recording.expectAlerts(context, ['DecoraftSlowCommand']);
});

it('the first fault of a method fires its alert', async (context) => {
  const world = await startMonitored({}, WITH_SOURCE_COUNTER);
  const { cluster, counter, follower, monitor } = world;
  const recording = await new Recording().scrape(world, 1);
  breakCounter();
  await expect(cluster.during(counter.add(13))).rejects.toThrow('ResourceExhausted');
  (await recording.scrape(world, 1)).expectAlerts(context, ['DecoraftCallExceededLimit']);
  expect(await cluster.during(monitor(follower).collectMetrics())).toContain(
    'decoraft_faults_total{group="main",method="counter.add"} 1',
  );
});

it('a group that waits for a decision fires its alert', async (context) => {
  const world = await startMonitored({}, WITH_SOURCE_COUNTER);
  await blockGroup(world.cluster, world.counter);
  const recording = new Recording();
  recording.down.add('a');
  (await recording.scrape(world, 2)).expectAlerts(context, ['DecoraftCallUndecided']);
});

it('a follower whose disk stalls falls behind', async (context) => {
  const world = await startMonitored();
  const { cluster, follower, leader } = world;
  const append = async (thousands: number): Promise<void> => {
    for (let round = 0; round < thousands; round++) {
      const entries = Array.from({ length: 1_000 }, () => cluster.node(leader).releaseUpgrades());
      await cluster.during(Promise.all(entries));
    }
  };
  world.disk(follower).stall();
  await append(7);
  await cluster.pass(1_000);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftApplyBehind', 'DecoraftNodeSick']);
  await append(4);
  (await new Recording().scrape(world)).expectAlerts(context, [
    'DecoraftApplyBehind',
    'DecoraftFollowerBehind',
    'DecoraftNodeSick',
  ]);
});

it('a replica that differs fires its alert', async (context) => {
  const world = await startMonitored({ stateCheckEntries: 2 });
  const load = () => world.counter.add(1);
  (await new Recording().scrape(world, SCRAPES, load)).expectAlerts(context, []);
  Object.assign(world.cluster.machine(world.follower), { value: -1_000 });
  (await new Recording().scrape(world, SCRAPES, load)).expectAlerts(context, ['DecoraftReplicasDiverged']);
});

it('a disk that fills up fires its alert', async (context) => {
  const world = await startMonitored();
  world.disk('a').freeBytes = 160;
  (await new Recording().scrape(world)).expectAlerts(context, []);
  world.disk('a').freeBytes = 140;
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftDiskSpaceLow']);
});

it('a disk without room for snapshots fires a warning first', async (context) => {
  const world = await startMonitored();
  Object.assign(world.disk('a'), { isGauged: true, freeBytes: 200 * 2 ** 20 });
  await world.cluster.pass(1_000, 100);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftDiskNearlyFull']);
  world.disk('a').freeBytes /= 2;
  (await new Recording().scrape(world, 2)).expectAlerts(context, ['DecoraftDiskFull']);
});

it('history that cannot be deleted fires an alert for the disk, and one for the backup', async (context) => {
  const bucket = new Bucket();
  bucket.delete = () => Promise.reject(new Error('refused'));
  const world = await startMonitored(
    { maxHistoryMs: 4_000 },
    { backup: () => ({ to: bucket, retentionMs: 1_000 }) },
  );
  world.disk(world.follower).files.fault = (operation, path) =>
    operation === 'write' && path.endsWith('snapshot.tmp')
      ? Object.assign(new Error('full'), { code: 'ENOSPC' })
      : undefined;
  await world.cluster.during(world.counter.add(1));
  await world.cluster.pass(9_000, 100);
  const read = async (id: string) => [id, await world.monitor(id).collectMetrics()] as const;
  const texts = await world.cluster.during(Promise.all(IDS.map(read)));
  const recording = new Recording();
  for (let minutes = 0; minutes < 190; minutes += INTERVAL_MINUTES) recording.add(texts);
  recording.expectAlerts(context, ['DecoraftBackupOverdue', 'DecoraftHistoryOverdue']);
});

it.runIf(process.platform === 'linux')('scarce file descriptors fire their alert', async (context) => {
  const { cluster, monitor } = await startMonitored();
  const text = await cluster.during(monitor('a').collectMetrics());
  const open = new Map(parseMetrics(text)).get('process_open_fds')!;
  // Other tests share this process, so its real limit must stay.
  const lines = text.replace(/^process_max_fds .*/m, `process_max_fds ${open + 1}`).split('\n');
  const scarce = `${lines.filter((line) => /_fds|_descriptor_/.test(line)).join('\n')}\n`;
  const recording = new Recording();
  for (let round = 0; round < SCRAPES; round++) recording.add([['a', scarce]]);
  recording.expectAlerts(context, ['DecoraftDescriptorsLow']);
});

it('a state that grows fires a warning, then the alert of a full node', async (context) => {
  const world = await startMonitored(
    { maxSnapshotBytes: 1_250_000 },
    { machines: () => ({ map: new ReplicatedMap() }) },
  );
  const map = new ReplicatedMapClient<string>(await world.cluster.connect(), 'map');
  const grow = async (bytes: number): Promise<void> => {
    await world.cluster.during(map.set(`${bytes}`, 'x'.repeat(bytes)));
    await world.cluster.pass(2_000);
  };
  await grow(800_000);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftNearlyFull']);
  await grow(300_000);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftFull', 'DecoraftNearlyFull']);
});

it('a user near its quota fires its alert', async (context) => {
  const arena = await Arena.start({ quotas: { storedBytes: 100_000 } }, [...IDS]);
  const { cluster } = arena;
  await cluster.during((await arena.signIn('ada')).open().act({ kind: 'store', length: 90_000 }));
  const recording = await new Recording().scrape({ cluster, monitor: (id) => cluster.assembled(id).monitor });
  recording.expectAlerts(context, ['DecoraftUserNearQuota']);
});

it('a backup is old after 25 hours, even if its node no longer reports it', async (context) => {
  const world = await startMonitored();
  await backUp(world);
  const recording = await new Recording().scrape(world, 1);
  recording.expectAlerts(context, [], 24 * 60);
  recording.expectAlerts(context, ['DecoraftBackupOld'], 26 * 60);
});

it('a continuous backup is behind while its bucket is down, but not while the group is idle', async (context) => {
  const bucket = new Bucket();
  const world = await startMonitored({}, { backup: () => ({ to: bucket }) });
  await world.cluster.pass(62_000, 100);
  (await new Recording().scrape(world, 3)).expectAlerts(context, []);
  bucket.isDown = true;
  await world.cluster.during(world.counter.add(1));
  await world.cluster.pass(62_000, 100);
  (await new Recording().scrape(world, 3)).expectAlerts(context, ['DecoraftBackupBehind']);
  bucket.isDown = false;
  await world.cluster.pass(6_000, 100);
  (await new Recording().scrape(world, 3)).expectAlerts(context, []);
});

it.for([
  { days: 8, alerts: [] },
  { days: 6, alerts: ['DecoraftCertificateExpiring'] },
])('a certificate with $days days left fires $alerts', async ({ alerts, days }, context) => {
  const secret = createSecret();
  const clock = new VirtualClock(Date.now());
  const authority = await createAuthority(deriveKeys(secret));
  const issued = await authority.issue({
    hosts: ['localhost'],
    nowMs: clock.now() + (days - 1) * 86_400_000,
  });
  const tls = { cert: join(createDirectory(), 'cert'), key: join(createDirectory(), 'key') };
  for (const part of ['cert', 'key'] as const) writeFileSync(tls[part], issued[part]);
  const server = new RpcServer({ address: '127.0.0.1:0', clock, secret, tls });
  onTestFinished(() => server.close());
  await server.listen();
  const text = await addMonitor({ server, groups: () => [] }).collectMetrics();
  expect(text).toContain('decoraft_certificate_remaining_seconds{source="secret"} 86');
  const recording = new Recording();
  for (let round = 0; round < SCRAPES; round++) recording.add([['a', text]]);
  recording.expectAlerts(context, alerts);
});

/** Also has a queue with a completed item, and a schedule with a successful run. */
async function startWithJobs() {
  const backup = { to: new Bucket() };
  const world = await startMonitored(
    { tickMs: 1_000 },
    { machines: () => ({ queues: new Queues(), cron: new CronJobs() }), backup: () => backup },
  );
  const { cluster } = world;
  const client = await cluster.connect({ sessionTimeoutMs: 3_600_000 });
  const mail = new Queue<string>(client, 'queues', 'mail');
  const cron = new CronJobsClient(client, 'cron');
  await cluster.during(mail.enqueue('first'));
  const [delivery] = await cluster.during(mail.receive());
  await cluster.during(mail.acknowledge(delivery!.receipt));
  await cluster.during(cron.define('report', SCHEDULE, cluster.clock.now() + 86_400_000));
  await cluster.during(runJob(cron, 'report'));
  /** Expects exactly these alerts for the current state. */
  const expectAlerts = async (context: TestContext, alerts: readonly string[]): Promise<void> => {
    await cluster.pass(2_000);
    (await new Recording().scrape(world)).expectAlerts(context, alerts);
  };
  return { ...world, mail, cron, expectAlerts };
}

it('a failed item fires its alert until it is removed', async (context) => {
  const { cluster, expectAlerts, mail } = await startWithJobs();
  await expectAlerts(context, []);
  const id = await cluster.during(failItem(mail, 'second', 'no such user'));
  await expectAlerts(context, ['DecoraftQueueHasFailedItems']);
  await cluster.during(mail.removeFailed([id]));
  await expectAlerts(context, []);
});

it(
  'an item that waits for 15 minutes fires its alert, unless its queue is paused',
  { tags: 'long' },
  async (context) => {
    const { cluster, expectAlerts, mail } = await startWithJobs();
    await cluster.during(mail.enqueue('second'));
    await cluster.pass(14 * 60_000, 500);
    await expectAlerts(context, []);
    await cluster.pass(60_000, 500);
    await expectAlerts(context, ['DecoraftQueueStalled']);
    await cluster.during(mail.pause());
    await expectAlerts(context, []);
  },
);

it('a schedule of which every second run fails keeps firing its alert', async (context) => {
  const { cluster, cron, expectAlerts } = await startWithJobs();
  for (const [error, isFiring] of [
    ['no disk', true],
    [undefined, false],
    ['no disk', true],
    [undefined, true],
  ] as const) {
    await cluster.during(runJob(cron, 'report', error));
    await expectAlerts(context, isFiring ? ['DecoraftCronFailing'] : []);
  }
});

it('a schedule without a process is late, and has then missed runs', async (context) => {
  const { cluster, cron, expectAlerts } = await startWithJobs();
  const dueMs = cluster.clock.now() - 310_000;
  await cluster.during(cron.define('orphan', SCHEDULE, dueMs));
  await expectAlerts(context, ['DecoraftCronLate']);
  const plan = { schedule: SCHEDULE, dueMs, runMs: undefined, nextDueMs: dueMs + 86_400_000 };
  await cluster.during(cron.advance('orphan', plan));
  await expectAlerts(context, ['DecoraftCronMissedRuns']);
});

it('a named subscription that fills up fires a warning, then the alert of lost events', async (context) => {
  const world = await startMonitored({}, { limits: () => ({ pendingEvents: 3 }) });
  const { cluster, counter, leader, monitor } = world;
  const changes = new NamedSubscription(counter, { name: 'changes', events: ['onChanged'], whenFull: 'end' });
  await cluster.during(changes.create());
  await cluster.during(Promise.all([counter.add(1), counter.add(1)]));
  await cluster.pass(2_000);
  expect(await cluster.during(monitor(leader).collectMetrics())).toMatch(
    /_lag_events\{.*subscription="changes"\} 2\n[^]*_lag_bytes\{.*\} \d\d\n[^]*_lag_seconds\{.*\} 2[.\n]/,
  );
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftSubscriptionBehind']);
  await cluster.during(Promise.all([counter.add(1), counter.add(1)]));
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftSubscriptionOverflowed']);
});

it('a duplicate that blocks a deployment fires its alert, until it is corrected', async (context) => {
  let type: new () => StateMachine = Shelf;
  const world = await startMonitored({}, { machines: () => ({ shelves: entities(type) }) });
  const { cluster } = world;
  const shelf = call(await cluster.connect(), 'shelves', 'top');
  await cluster.during(shelf.run('change', 'twin'));
  await cluster.closeNode(...IDS);
  type = StrictShelf;
  for (const id of IDS) await cluster.startNode(id);
  await cluster.pass(5_000);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftDeploymentBlocked']);
  await cluster.during(shelf.run('correct'));
  await cluster.pass(500);
  (await new Recording().scrape(world)).expectAlerts(context, []);
});

it('a timer that fails and one that waits fire their alerts', async (context) => {
  const world = await startMonitored({}, { machines: () => ({ desk: new Box() }) });
  const { cluster } = world;
  const desk = new BoxClient(await cluster.connect(), 'desk');
  await cluster.during(Promise.all([desk.setClosed(true), desk.noteLater(0, 'fails')]));
  await cluster.pass(100);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftDeadLetters']);
  await cluster.during(Promise.all([desk.setClosed(false), desk.noteLater(0, '!waits')]));
  await cluster.pass(100);
  (await new Recording().scrape(world)).expectAlerts(context, [
    'DecoraftDeadLetters',
    'DecoraftMessagesWaiting',
  ]);
});

it('a paused machine fires only its own alert', async (context) => {
  const world = await startMonitored({ tickMs: 1_000 }, { machines: () => ({ boxes: entities(Box) }) });
  const { cluster } = world;
  const box = BoxClient.entities(await cluster.connect(), 'boxes').get('a');
  const { proposer } = cluster.node(await cluster.leader()).groupStatus.node!;
  await cluster.during(
    proposer.proposeOwn(toEntry({ kind: 'pauses.set', isPaused: true, machine: 'boxes' })),
  );
  await cluster.during(Promise.all([box.noteLater(0, 'late'), box.tell('b', 'waits')]));
  await cluster.pass(70_000, 500);
  (await new Recording().scrape(world)).expectAlerts(context, ['DecoraftMachinePaused']);
});

it('a stuck run and a paused run fire their alerts', async (context) => {
  const world = await startMonitored({ tickMs: 1_000 }, { machines: () => ({ scripts: entities(Script) }) });
  const { cluster } = world;
  for (const id of IDS) cluster.assembled(id).server.register('gateway', new Gateway());
  const scripts = ScriptClient.entities(await cluster.connect(), 'scripts');
  await cluster.during(scripts.get('1').start(['charge', 'down']));
  await cluster.during(scripts.get('2').start(['sleep', 1e9]));
  await cluster.during(scripts.get('2').manage('pause'));
  await cluster.pass(120_000);
  (await new Recording().scrape(world)).expectAlerts(context, [
    'DecoraftWorkflowPaused',
    'DecoraftWorkflowStuck',
  ]);
});

it('a dashboard that throws fires its alert', async (context) => {
  const { expectAlerts } = await startWithJobs();
  const broken = vi.spyOn(Queues.prototype, 'listQueues').mockImplementation(() => {
    throw new Error('a bug');
  });
  onTestFinished(() => broken.mockRestore());
  await expectAlerts(context, ['DecoraftDashboardFailing']);
});

it('every alert has a test', () => {
  const alerts = readFileSync(RULES, 'utf8').match(/(?<=alert: )\w+/g) ?? [];
  const tests = readFileSync(new URL(import.meta.url), 'utf8');
  expect(alerts.filter((name) => !tests.includes(`'${name}'`))).toEqual([]);
});

it('every query of the dashboard returns data', async (context) => {
  const world = await startWithJobs();
  await backUp(world);
  onTestFinished(world.counter.live.current().subscribe(() => undefined));
  const recording = await new Recording().scrape(world, 3, () =>
    Promise.all([world.counter.add(1), world.cluster.pass(300)]),
  );
  const text = readFileSync(resolve('decoraft/monitoring/dashboard.json'), 'utf8')
    .replaceAll('$job', 'test')
    .replaceAll('$group', 'main')
    .replaceAll('$__rate_interval', '5m');
  const { panels } = JSON.parse(text) as { panels: { targets: { expr: string }[] }[] };
  const queries = panels.flatMap(({ targets }) => targets);
  expect(queries.length).toBeGreaterThan(20);
  recording.expectResults(
    context,
    queries.map(({ expr }) => [`group((${expr}) > -Inf)`, ['{}']]),
  );
});
