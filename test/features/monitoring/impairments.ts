/** One way to cause each kind of problem. `problems.slow.test.ts` runs the rows. */
import { Queues, ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { DecoraftError, type StateMachine } from 'decoraft';
import { connect, NamedSubscription } from 'decoraft/client';
import { noopLogger, sleep } from 'decoraft/internal/base';
import { ADMIN_SERVICE, type GroupLimits, type ProblemCode } from 'decoraft/internal/protocol';
import { AdminServiceClient } from 'decoraft/internal/server';
import { Member } from 'decoraft/membership';
import {
  createSecret,
  type DecoraftNode,
  entities,
  Files,
  type NodeOptions,
  restoreBackup,
  sendFile,
  startNode,
  takeBackup,
} from 'decoraft/server';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, type MockInstance, onTestFinished, type TestContext, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { getDescriptorLimit } from '../../../packages/decoraft/src/toolkit/descriptors/usage.js';
import { MembershipChanger } from '../../../packages/decoraft/src/toolkit/host/members/membership-changer.js';
import { createAuthority } from '../../../packages/decoraft/src/toolkit/rpc/security/certificates.js';
import { deriveKeys } from '../../../packages/decoraft/src/toolkit/rpc/security/keys.js';
import { blockGroup, breakCounter } from '../../node/faulty-counter.js';
import { call } from '../../rigs/swarm/feature.js';
import { Shelf } from '../../rigs/swarm/shelves/generated/operations.js';
import { Shelf as StrictShelf } from '../../rigs/swarm/shelves/release-2/generated/operations.js';
import { freePeers } from '../../support/node-process.js';
import { defineMigration } from '../../support/releases.js';
import { toEntry } from '../../support/replicas.js';
import { WITH_SOURCE_COUNTER } from '../../support/source-counter.js';
import type { VirtualCluster } from '../../support/virtual-cluster.js';
import { Orders } from '../../toolkit/dashboard/generated/operations.js';
import { OrdersClient } from '../../toolkit/dashboard/generated/orders.client.js';
import { failItem, runJob, SCHEDULE } from '../../toolkit/dashboard/support.js';
import { Arena } from '../../toolkit/rpc/limits/arena.js';
import { Seat } from '../../toolkit/state-machine/entities/generated/operations.js';
import { BoxClient } from '../../toolkit/state-machine/messages/generated/box.client.js';
import { Box } from '../../toolkit/state-machine/messages/generated/operations.js';
import { Bucket } from '../backup/bucket.js';
import { Site } from '../backup/site.js';
import { MOVES, STAYS } from '../split/support.js';
import { Gateway, Script } from '../workflows/generated/operations.js';
import { ScriptClient } from '../workflows/generated/script.client.js';
import { Inspector } from './inspector.js';
import { IDS, startMonitored, startWithJobs } from './monitored-cluster.js';
import { createDirectory } from './promtool.js';

interface Impaired {
  readonly inspector: Inspector;
  /** The group and the node that the first record with the code names. */
  readonly place: { readonly group?: string; readonly node?: string };
  /** Leaves the cluster healthy. */
  readonly cure?: (() => Promise<unknown>) | undefined;
}

export interface Impairment {
  /** The exit code of `decoraft status`. */
  readonly exitCode: 0 | 1;
  /** All other codes that the same impairment causes. */
  readonly also?: readonly ProblemCode[];
  /** The reason why the metric and the console cannot have the code. */
  readonly onlyInStatus?: string;
  /** Matches the metric that measures the problem, for the graphs and rules of users. */
  readonly figure?: RegExp;
  readonly induce: (context: TestContext) => Promise<Impaired>;
}

const MAIN = { group: 'main' } as const;
const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Lets minutes pass in few steps. */
const SLOW_TICKS = { tickMs: 1_000 } as const;

/** Lets the nodes notice the impairment, and later its cure. */
async function settle(
  cluster: VirtualCluster,
  place: Impaired['place'],
  cure?: () => unknown,
): Promise<Impaired> {
  await cluster.pass(2_000, 100);
  const cureAndWait = async (): Promise<void> => {
    await cluster.during(Promise.resolve(cure?.()));
    await cluster.pass(3_000, 100);
  };
  return { inspector: new Inspector(cluster), place, cure: cure && cureAndWait };
}

/** Returns a function that ends a mock before the end of the test does. */
function untilRestored(mock: Pick<MockInstance, 'mockRestore'>): () => void {
  const restore = (): void => mock.mockRestore();
  onTestFinished(restore);
  return restore;
}

/** For the problems that need real files or TLS. */
async function startReal(options: Partial<NodeOptions>): Promise<DecoraftNode> {
  const peers = options.peers ?? (await freePeers(['a']));
  const common = { id: 'a', dataDir: ':memory:', logger: noopLogger, console: false } as const;
  const node = await startNode({ ...common, machines: { counter: new Counter() }, ...options, peers });
  onTestFinished(() => node.close());
  await expect.poll(() => node.raft.isLeader).toBe(true);
  return node;
}

async function leaveFreeSpace(freeBytes: number): Promise<Impaired> {
  const { cluster, disk } = await startMonitored();
  Object.assign(disk('b'), { isGauged: true, freeBytes });
  return settle(cluster, { node: 'b' }, () => (disk('b').freeBytes = 300 * MIB));
}

async function growState(...sizes: readonly number[]): Promise<Impaired> {
  const machines = () => ({ map: new ReplicatedMap() });
  const { cluster } = await startMonitored({ maxSnapshotBytes: 1_250_000 }, { machines });
  const map = new ReplicatedMapClient<string>(await cluster.connect(), 'map');
  for (const bytes of sizes) await cluster.during(map.set(`${bytes}`, 'x'.repeat(bytes)));
  return settle(cluster, { ...MAIN, node: 'a' });
}

/** Exports the changes of a counter without a consumer. The subscription has room for three events by default. */
async function fillExport(
  whenFull: 'end' | 'refuse',
  events: number,
  { group = 'main', limits = { pendingEvents: 3 } }: { group?: string; limits?: Partial<GroupLimits> } = {},
): Promise<Impaired> {
  const { cluster } = await startMonitored(
    {},
    { limits: () => limits, ...(group !== 'main' && { groups: [group] }) },
  );
  const counter = new CounterClient((await cluster.connect()).group(group), 'counter');
  const changes = new NamedSubscription(counter, { name: 'changes', events: ['onChanged'], whenFull });
  await cluster.during(changes.create());
  const adding = Array.from({ length: events }, () => counter.add(1));
  await cluster.during(Promise.allSettled(adding));
  return settle(cluster, { group }, () => changes.delete());
}

/** Changes the state of a follower without a command, and lets the nodes compare their states. */
async function damageFollower({ hasMajority }: { readonly hasMajority: boolean }) {
  const world = await startMonitored();
  const { cluster, follower, leader, other } = world;
  if (!hasMajority) await cluster.stopNode(other);
  Object.assign(cluster.machine(follower), { value: -1_000 });
  return { ...world, compare: () => cluster.during(cluster.node(leader).takeSnapshot()) };
}

/** Stores data with one class, and then restarts all nodes with the next. */
async function deploy(
  [first, next]: readonly [new () => StateMachine, new () => StateMachine],
  ...command: readonly [method: string, argument: string]
) {
  let type = first;
  const { cluster } = await startMonitored({}, { machines: () => ({ things: entities(type) }) });
  const entity = call(await cluster.connect(), 'things', 'top');
  await cluster.during(entity.run(...command));
  await cluster.closeNode(...IDS);
  type = next;
  for (const id of IDS) await cluster.startNode(id);
  await cluster.pass(3_000, 50);
  return { cluster, entity };
}

class UnmigratableSeat extends Seat {
  override migrate(): object {
    throw new Error('migrate has a bug');
  }
}
defineMigration(UnmigratableSeat, Seat);

/** Lets the wall clocks of running nodes jump. */
async function shiftClocks(ids: readonly string[], shiftMs: number): Promise<VirtualCluster> {
  let shifted: readonly string[] = [];
  const { cluster } = await startMonitored(
    {},
    {
      clock: (id, clock) => ({
        now: () => clock.now() + (shifted.includes(id) ? shiftMs : 0),
        monotonicMs: () => clock.monotonicMs(),
        after: (delayMs, callback) => clock.after(delayMs, callback),
      }),
    },
  );
  shifted = ids;
  await cluster.pass(1_000, 100);
  return cluster;
}

async function startDesk() {
  const { cluster } = await startMonitored({}, { machines: () => ({ desk: new Box() }) });
  return { cluster, desk: new BoxClient(await cluster.connect(), 'desk') };
}

async function startRun() {
  const { cluster } = await startMonitored(SLOW_TICKS, { machines: () => ({ scripts: entities(Script) }) });
  for (const id of IDS) cluster.assembled(id).server.register('gateway', new Gateway());
  return { cluster, run: ScriptClient.entities(await cluster.connect(), 'scripts').get('1') };
}

export const IMPAIRMENTS: Readonly<Record<ProblemCode, Impairment>> = {
  'no-leader': {
    exitCode: 1,
    figure: /has_leader\S* 0/,
    also: ['node-down'],
    async induce() {
      const { cluster, follower, other } = await startMonitored();
      for (const id of [follower, other]) await cluster.stopNode(id);
      return settle(cluster, MAIN);
    },
  },
  'undecided-call': {
    exitCode: 1,
    figure: /undecided_index\S* [1-9]/,
    also: ['node-down'],
    async induce() {
      const { cluster, counter } = await startMonitored({}, WITH_SOURCE_COUNTER);
      await blockGroup(cluster, counter);
      return settle(cluster, MAIN);
    },
  },
  'disputed-state': {
    exitCode: 1,
    figure: /divergence\{.*\} 1/,
    also: ['node-down'],
    async induce() {
      const { cluster, compare } = await damageFollower({ hasMajority: false });
      await compare();
      return settle(cluster, MAIN);
    },
  },
  'log-time-advancing': {
    exitCode: 1,
    also: ['log-time-late'],
    async induce() {
      const cluster = await shiftClocks(IDS, HOUR_MS);
      const admin = new AdminServiceClient(cluster.node('a').groupStatus.leaders, ADMIN_SERVICE);
      await cluster.during(admin.advanceTime(30_000));
      return settle(cluster, MAIN);
    },
  },
  'disk-full': { exitCode: 1, figure: /disk_needed_bytes\S* [1-9]/, induce: () => leaveFreeSpace(100 * MIB) },
  'state-full': { exitCode: 1, figure: /space_full\S* [1-9]/, induce: () => growState(800_000, 300_000) },
  'export-full': { exitCode: 1, induce: () => fillExport('refuse', 3) },

  'node-down': {
    exitCode: 1,
    figure: /peer_up\S* 0/,
    async induce() {
      const { cluster } = await startMonitored({}, { groups: ['shop'] });
      await cluster.stopNode('b');
      return settle(cluster, { node: 'b' }, () => cluster.startNode('b'));
    },
  },
  'replica-down': {
    exitCode: 1,
    async induce() {
      const { cluster } = await startMonitored({}, { groups: ['shop'] });
      const { log } = cluster.node('b', 'shop');
      vi.spyOn(log!, 'append').mockRejectedValue(new DecoraftError('DiskFailed', 'EIO'));
      cluster
        .node('a', 'shop')
        .transferLeadership()
        .catch(() => undefined);
      return settle(cluster, { group: 'shop', node: 'b' });
    },
  },
  'replica-diverged': {
    also: ['diverged-earlier'],
    exitCode: 1,
    async induce() {
      const { cluster, compare, follower } = await damageFollower({ hasMajority: true });
      // The node would otherwise copy the right state at once.
      vi.spyOn(cluster.node(follower).log!, 'receiveSnapshot').mockRejectedValue(
        new DecoraftError('Unavailable', 'busy'),
      );
      await compare();
      return settle(cluster, { ...MAIN, node: follower });
    },
  },
  'disk-stalled': {
    exitCode: 1,
    async induce() {
      const { cluster, counter, disk, follower } = await startMonitored();
      disk(follower).stall();
      await cluster.during(counter.add(1));
      return settle(cluster, { node: follower });
    },
  },
  'disk-slow': {
    exitCode: 1,
    figure: /_sick\S* [1-9]/,
    async induce() {
      const { cluster, counter, disk, follower } = await startMonitored();
      disk(follower).flushMs = 700;
      await cluster.during(counter.add(1));
      return settle(cluster, { node: follower });
    },
  },
  'replica-lags': {
    exitCode: 1,
    figure: /peer_lag_entries\S* [1-9]/,
    async induce() {
      const { cluster, counter, follower, leader } = await startMonitored({ snapshotTailEntries: 0 });
      await cluster.stopNode(follower);
      await cluster.during(counter.add(1));
      await cluster.during(cluster.node(leader).takeSnapshot());
      const reading = vi.spyOn(cluster.node(leader).log!, 'readSnapshot');
      reading.mockRejectedValue(new DecoraftError('Unavailable', 'busy'));
      await cluster.startNode(follower);
      return settle(cluster, { ...MAIN, node: follower }, untilRestored(reading));
    },
  },
  'vote-missing': {
    exitCode: 1,
    async induce() {
      const { cluster } = await startMonitored();
      const promote = untilRestored(vi.spyOn(MembershipChanger.prototype, 'maintain').mockReturnValue());
      await cluster.joinNode('d');
      return settle(cluster, { ...MAIN, node: 'd' }, promote);
    },
  },
  'files-missing': {
    exitCode: 1,
    async induce() {
      const [directory, source] = [createDirectory(), join(createDirectory(), 'source')];
      const node = await startReal({ services: { files: new Files({ directory, minFreeBytes: 0 }) } });
      fs.writeFileSync(source, 'content');
      await using client = await connect([node.address]);
      fs.rmSync(join(directory, await sendFile(client, source)));
      await expect
        .poll(() => node.raft.groupStatus.findProblems())
        .toMatchObject([{ code: 'files-missing' }]);
      return { inspector: new Inspector(node), place: { node: 'a' } };
    },
  },
  'snapshots-fail': {
    exitCode: 1,
    async induce() {
      const { cluster } = await startMonitored();
      const raft = cluster.node('b');
      vi.spyOn(raft.log!, 'saveSnapshot').mockRejectedValueOnce(new RangeError('too large'));
      await expect(cluster.during(raft.takeSnapshot())).rejects.toThrow('too large');
      return settle(cluster, { ...MAIN, node: 'b' }, () => raft.takeSnapshot());
    },
  },
  'groups-unchecked': {
    exitCode: 1,
    also: ['node-unchecked'],
    onlyInStatus: 'Only a caller can lack the role. A node reads the placed groups from its own replica.',
    async induce() {
      const { cluster } = await Arena.start({ placement: {} });
      // Until the group has activated its machines, it does not say that it places groups.
      await cluster.pass(1_000);
      return { inspector: new Inspector(cluster, { token: 'ada' }), place: MAIN };
    },
  },

  'node-unchecked': {
    exitCode: 0,
    onlyInStatus: 'Only a caller can lack the role.',
    async induce() {
      const { cluster } = await Arena.start({});
      return { inspector: new Inspector(cluster, { token: 'ada' }), place: { node: 'a' } };
    },
  },
  'not-serving': {
    exitCode: 0,
    async induce() {
      const { cluster } = await startMonitored();
      const { health } = cluster.assembled('b');
      health!.set('', 'not-serving');
      return settle(cluster, { node: 'b' }, () => health!.set('', 'serving'));
    },
  },
  'settings-conflict': {
    exitCode: 0,
    async induce() {
      const options = { dataDir: createDirectory(), peers: await freePeers(['a']) };
      await (await startReal(options)).close();
      vi.stubEnv('DECORAFT_DATA', createDirectory());
      onTestFinished(() => void vi.unstubAllEnvs());
      return { inspector: new Inspector(await startReal(options)), place: { node: 'a' } };
    },
  },
  'zone-holds-majority': {
    exitCode: 0,
    async induce() {
      const { cluster } = await startMonitored();
      await cluster.joinNode('d');
      // All four nodes vote, because the cluster lacks the option placement.
      const setZones = (zones: string): void => {
        for (const [at, id] of [...IDS, 'd'].entries()) cluster.node(id).groupStatus.zone = zones.charAt(at);
      };
      setZones('xxyz');
      return settle(cluster, MAIN, () => setZones('wxyz'));
    },
  },
  'zone-unknown': {
    exitCode: 0,
    async induce() {
      const { cluster } = await startMonitored();
      await cluster.joinNode('d');
      for (const id of IDS) cluster.node(id).groupStatus.zone = id;
      const { groupStatus } = cluster.node('d');
      groupStatus.zone = '';
      return settle(cluster, { node: 'd' }, () => (groupStatus.zone = 'd'));
    },
  },
  'copy-held': {
    exitCode: 0,
    async induce() {
      const [backup, dataDir] = [join(createDirectory(), 'backup'), createDirectory()];
      await takeBackup({ from: [(await startReal({})).address], to: backup });
      const peers = await freePeers(['a']);
      await restoreBackup({
        from: backup,
        id: 'a',
        directory: dataDir,
        address: peers['a']!,
        erasures: 'none',
        machines: { counter: new Counter() },
      });
      return { inspector: new Inspector(await startReal({ dataDir, peers })), place: MAIN };
    },
  },
  'diverged-earlier': {
    exitCode: 0,
    figure: /_diverged\S* [1-9]/,
    async induce() {
      const { cluster, compare } = await damageFollower({ hasMajority: true });
      await compare();
      return settle(cluster, { ...MAIN, node: 'a' });
    },
  },
  'disk-nearly-full': { exitCode: 0, induce: () => leaveFreeSpace(200 * MIB) },
  'state-nearly-full': { exitCode: 0, figure: /space_used_bytes\S* [1-9]/, induce: () => growState(800_000) },
  'descriptors-low': {
    exitCode: 0,
    async induce({ skip }) {
      skip(process.platform !== 'linux', 'only Linux reports the limit');
      const { cluster } = await startMonitored();
      // Other tests share this process, so its real descriptors must stay free.
      const listing = vi.spyOn(fs, 'readdirSync');
      listing.mockReturnValue(Object.assign([], { length: Math.ceil(0.76 * getDescriptorLimit()) }));
      syncBuiltinESMExports();
      const restore = (): void => {
        listing.mockRestore();
        syncBuiltinESMExports();
      };
      onTestFinished(restore);
      return settle(cluster, { node: 'a' }, restore);
    },
  },
  'certificate-expires': {
    exitCode: 0,
    figure: /certificate_remaining_seconds\{source="file"\} 5/,
    async induce() {
      const secret = createSecret();
      const authority = await createAuthority(deriveKeys(secret));
      // The certificate is valid for one day.
      const issued = await authority.issue({ hosts: ['localhost'], nowMs: Date.now() + 5 * DAY_MS });
      const tls = { cert: join(createDirectory(), 'cert'), key: join(createDirectory(), 'key') };
      for (const part of ['cert', 'key'] as const) fs.writeFileSync(tls[part], issued[part]);
      return { inspector: new Inspector(await startReal({ secret, tls }), { secret }), place: { node: 'a' } };
    },
  },
  'clock-differs': {
    exitCode: 0,
    induce: async () => settle(await shiftClocks(['c'], HOUR_MS), { node: 'c' }),
  },
  'log-time-late': { exitCode: 0, induce: async () => settle(await shiftClocks(IDS, HOUR_MS), MAIN) },
  'log-time-ahead': { exitCode: 0, induce: async () => settle(await shiftClocks(IDS, -120_000), MAIN) },
  'backup-behind': {
    exitCode: 0,
    figure: /backup_age_seconds\S* [1-9]/,
    async induce() {
      const bucket = new Bucket();
      const { cluster, counter } = await startMonitored({}, { backup: () => ({ to: bucket }) });
      bucket.isDown = true;
      await cluster.during(counter.add(1));
      return settle(cluster, MAIN, () => {
        bucket.isDown = false;
        // The uploader backs off.
        return sleep(cluster.clock, 3_000);
      });
    },
  },
  'backup-incomplete': {
    exitCode: 0,
    async induce() {
      const site = await new Site(new Bucket(), { stores: { c: new Bucket() } }).start();
      return settle(site.cluster, MAIN);
    },
  },
  'backup-overdue': {
    exitCode: 0,
    figure: /backup_overdue_seconds\S* [1-9]/,
    async induce() {
      const bucket = new Bucket();
      vi.spyOn(bucket, 'delete').mockRejectedValue(new DecoraftError('PermissionDenied', 'refused'));
      const backup = () => ({ to: bucket, retentionMs: 1_000 });
      const { cluster, counter } = await startMonitored({ maxHistoryMs: 4_000 }, { backup });
      await cluster.during(counter.add(1));
      await cluster.pass(7_000, 100);
      return settle(cluster, MAIN);
    },
  },
  'history-overdue': {
    exitCode: 0,
    async induce() {
      const { cluster, counter, disk, follower } = await startMonitored({ maxHistoryMs: 4_000 });
      disk(follower).files.fault = (operation, path) =>
        operation === 'write' && path.endsWith('snapshot.tmp')
          ? Object.assign(new Error('full'), { code: 'ENOSPC' })
          : undefined;
      await cluster.during(counter.add(1));
      await cluster.pass(7_000, 100);
      return settle(cluster, { ...MAIN, node: follower });
    },
  },
  'export-overflowed': {
    exitCode: 0,
    figure: /subscription_overflowed\S* [1-9]/,
    induce: () => fillExport('end', 4),
  },
  'export-lags': {
    exitCode: 0,
    figure: /_lag_events\S* 2\n[^]*_lag_bytes\S* \d\d\n[^]*_lag_seconds\S* [1-9][^]*_used_ratio\S* 0\.6/,
    induce: () => fillExport('refuse', 2),
  },
  'deployment-blocked': {
    exitCode: 0,
    figure: /index_failed\S* [1-9]/,
    async induce() {
      const { cluster, entity } = await deploy([Shelf, StrictShelf], 'change', 'twin');
      return settle(cluster, MAIN, () => entity.run('correct'));
    },
  },
  'migration-failed': {
    exitCode: 0,
    figure: /entities_failed\S* [1-9]/,
    async induce() {
      const { cluster } = await deploy([Seat, UnmigratableSeat], 'note', 'kept');
      return settle(cluster, MAIN);
    },
  },
  'call-exceeded-limit': {
    exitCode: 0,
    figure: /faults_total\S*counter\.add"\} 1\n[^]*fault_age_seconds\S* [1-9]/,
    async induce() {
      const { cluster, counter, leader } = await startMonitored(SLOW_TICKS, WITH_SOURCE_COUNTER);
      breakCounter();
      await expect(cluster.during(counter.add(13))).rejects.toThrow('ResourceExhausted');
      return settle(cluster, { ...MAIN, node: leader });
    },
  },
  'dead-letters': {
    exitCode: 0,
    figure: /dead_letters\S* [1-9]/,
    async induce() {
      const { cluster, desk } = await startDesk();
      await cluster.during(Promise.all([desk.setClosed(true), desk.noteLater(0, 'fails')]));
      return settle(cluster, MAIN);
    },
  },
  'messages-wait': {
    exitCode: 0,
    figure: /messages_waiting\S* [1-9]/,
    async induce() {
      const { cluster, desk } = await startDesk();
      await cluster.during(desk.noteLater(0, '!waits'));
      return settle(cluster, MAIN);
    },
  },
  'part-waits': {
    exitCode: 0,
    async induce() {
      const { cluster } = await startMonitored(
        {},
        { placement: {}, machines: () => ({ boxes: entities(Box) }) },
      );
      // The first part takes the keys that move. The message to it waits in their parent.
      const [receiver = ''] = await cluster.during(cluster.assembled('a').splitGroup('main'));
      await cluster.pass(2_000, 50);
      const refusals = IDS.map((id) => {
        const { proposer } = cluster.node(id, receiver).groupStatus.node!;
        return vi
          .spyOn(proposer, 'proposeStamped')
          .mockRejectedValue(new DecoraftError('Overloaded', 'no room'));
      });
      const boxes = BoxClient.entities(await cluster.connect(), 'boxes');
      await cluster.during(boxes.get(STAYS).tell(MOVES, 'hello'));
      // The first delivery must time out.
      await cluster.pass(4_000, 100);
      return settle(cluster, MAIN, () => refusals.forEach((refusal) => refusal.mockRestore()));
    },
  },
  'machine-paused': {
    exitCode: 0,
    figure: /machine_paused\S* [1-9]/,
    async induce() {
      const { cluster, leader } = await startMonitored({}, { machines: () => ({ boxes: entities(Box) }) });
      const { proposer } = cluster.node(leader).groupStatus.node!;
      const setPaused = (isPaused: boolean) =>
        proposer.proposeOwn(toEntry({ kind: 'pauses.set', isPaused, machine: 'boxes' }));
      await cluster.during(setPaused(true));
      // The work that the pause holds up is not a second problem.
      const box = BoxClient.entities(await cluster.connect(), 'boxes').get('a');
      await cluster.during(Promise.all([box.noteLater(0, 'late'), box.tell('b', 'waits')]));
      return settle(cluster, MAIN, () => setPaused(false));
    },
  },
  'user-near-quota': {
    exitCode: 0,
    figure: /users_near_quota\S* [1-9]/,
    async induce() {
      const arena = await Arena.start({ quotas: { storedBytes: 100_000 } });
      await arena.cluster.during((await arena.signIn('ada')).open().act({ kind: 'store', length: 90_000 }));
      return { inspector: new Inspector(arena.cluster, { token: 'root,decoraft:admin' }), place: MAIN };
    },
  },
  'queue-failed-items': {
    exitCode: 0,
    figure: /queue_failed_items\S* [1-9]/,
    async induce() {
      const { cluster, mail } = await startWithJobs();
      const id = await cluster.during(failItem(mail, 'second', 'no such user'));
      return settle(cluster, MAIN, () => mail.removeFailed([id]));
    },
  },
  'queue-backlog': {
    exitCode: 0,
    figure: /queue_oldest_ready_seconds\S* [1-9]/,
    async induce() {
      const { cluster, mail } = await startWithJobs();
      await cluster.during(mail.enqueue('second'));
      await cluster.pass(60_000, 500);
      return settle(cluster, MAIN, () => mail.receive());
    },
  },
  'cron-fails': {
    exitCode: 0,
    figure: /cron_failing\S* [1-9]/,
    async induce() {
      const { cluster, cron } = await startWithJobs();
      await cluster.during(runJob(cron, 'report', 'no disk'));
      return settle(cluster, MAIN, () => runJob(cron, 'report'));
    },
  },
  'cron-late': {
    exitCode: 0,
    figure: /cron_late_seconds\S* [1-9]/,
    async induce() {
      const { cluster, cron } = await startWithJobs();
      await cluster.during(cron.define('orphan', SCHEDULE, cluster.clock.now() - 30_000));
      return settle(cluster, MAIN);
    },
  },
  'runs-paused': {
    exitCode: 0,
    figure: /workflow_paused_runs\S* [1-9]/,
    async induce() {
      const { cluster, run } = await startRun();
      await cluster.during(run.start(['sleep', 1e9]));
      await cluster.during(run.manage('pause'));
      return settle(cluster, MAIN, () => run.manage('resume'));
    },
  },
  'runs-stuck': {
    exitCode: 0,
    figure: /workflow_stuck_runs\S* [1-9]/,
    async induce() {
      const { cluster, run } = await startRun();
      await cluster.during(run.start(['charge', 'down']));
      await cluster.pass(120_000, 500);
      return settle(cluster, MAIN);
    },
  },
  'member-offline': {
    exitCode: 0,
    async induce() {
      const node = await startReal({ membership: true });
      await using client = await connect([node.address]);
      await (await Member.join(client, { id: 'worker', address: 'worker:1' })).close();
      return { inspector: new Inspector(node), place: MAIN };
    },
  },
  'machine-reports': {
    exitCode: 0,
    async induce() {
      const { cluster } = await startMonitored(SLOW_TICKS, { machines: () => ({ orders: new Orders() }) });
      const orders = new OrdersClient(await cluster.connect({ sessionTimeoutMs: 3_600_000 }), 'orders');
      await cluster.during(orders.place('a17'));
      await cluster.pass(60_000, 500);
      return settle(cluster, MAIN, () => orders.ship('a17'));
    },
  },
  'machine-unchecked': {
    exitCode: 0,
    figure: /dashboard_up\S* 0/,
    async induce() {
      const { cluster } = await startWithJobs();
      const broken = vi.spyOn(Queues.prototype, 'listQueues').mockImplementation(() => {
        throw new Error('a bug');
      });
      return settle(cluster, MAIN, untilRestored(broken));
    },
  },
};

/** Further causes of a code, which take another path through its detector. */
export const VARIANTS: readonly (Impairment & { readonly code: ProblemCode; readonly cause: string })[] = [
  {
    code: 'export-full',
    cause: 'a few bytes remain',
    exitCode: 1,
    induce: () => fillExport('refuse', 20, { limits: { pendingEventBytes: 101 } }),
  },
  {
    code: 'export-full',
    cause: 'its group is placed',
    exitCode: 1,
    induce: () => fillExport('refuse', 3, { group: 'shop' }),
  },
  {
    code: 'backup-behind',
    cause: 'the leader has no backup',
    exitCode: 0,
    async induce() {
      const to = new Bucket();
      const { cluster } = await startMonitored({}, { backup: (id) => (id === 'a' ? undefined : { to }) });
      await cluster.leadBy('a');
      return settle(cluster, MAIN);
    },
  },
  {
    code: 'backup-behind',
    cause: 'a follower has no backup',
    exitCode: 0,
    async induce() {
      const to = new Bucket();
      const { cluster } = await startMonitored({}, { backup: (id) => (id === 'a' ? undefined : { to }) });
      await cluster.leadBy('b');
      return settle(cluster, MAIN);
    },
  },
  {
    code: 'cron-fails',
    cause: 'every second run fails',
    exitCode: 0,
    figure: /cron_failing\S* 1/,
    async induce() {
      const { cluster, cron } = await startWithJobs();
      for (const error of ['no disk', undefined, 'no disk', undefined])
        await cluster.during(runJob(cron, 'report', error));
      return settle(cluster, MAIN);
    },
  },
  {
    code: 'cron-late',
    cause: 'a run was skipped',
    exitCode: 0,
    figure: /cron_since_missed_seconds\S* [1-9]/,
    async induce() {
      const { cluster, cron } = await startWithJobs();
      const dueMs = cluster.clock.now() - 310_000;
      await cluster.during(cron.define('orphan', SCHEDULE, dueMs));
      const plan = { schedule: SCHEDULE, dueMs, runMs: undefined, nextDueMs: dueMs + DAY_MS };
      await cluster.during(cron.advance('orphan', plan));
      return settle(cluster, MAIN);
    },
  },
];
