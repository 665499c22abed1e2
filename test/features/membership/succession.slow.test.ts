import type { Cluster } from 'decoraft/client';
import type { Clock } from 'decoraft/internal/base';
import {
  Member,
  MEMBER_REGISTRY_NAME,
  type MemberOptions,
  MemberRegistryClient,
  Observer,
} from 'decoraft/membership';
import { ShardWeights } from 'decoraft/server';
import { ShardRing } from 'decoraft/sharding';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const IDS = ['a', 'b', 'c'];
const GROUP = 'workers';
const TIMEOUT_MS = 1_000;
const STEP_MS = 20;

let cluster: VirtualCluster;
let workers: Worker[];
let registry: MemberRegistryClient;
/** The moments at which two processes led the group, or had leases under one ID. */
let overlaps: string[];

beforeEach(async () => {
  cluster = new VirtualCluster({}, { machines: () => ({ weights: new ShardWeights() }) });
  workers = [];
  overlaps = [];
  await startNodes();
  registry = new MemberRegistryClient(await cluster.connect(), MEMBER_REGISTRY_NAME);
  watchForOverlaps();
});

afterEach(async () => {
  await cluster.close();
  expect(overlaps).toEqual([]);
});

describe('a second join under the same ID', () => {
  it('waits until the lease of a process that is cut off has run out', async () => {
    const old = await startWorker({ id: 'ada' });
    const bob = await startWorker({ id: 'bob' });
    old.cutOff();
    const fresh = await startWorker({ id: 'ada' });
    expect(fresh.member.incarnation).toBeGreaterThan(old.member.incarnation);
    await cluster.until('bob leads', () => bob.leads);
    old.heal();
    await cluster.until('the old process has ended', () => old.member.end === 'replaced');
  });

  it('stops the renewals of a running process, which prints a warning if no code listens', async () => {
    const old = await startWorker({ id: 'ada' });
    const fresh = await startWorker({ id: 'ada' });
    await cluster.until('the new process leads', () => fresh.leads);
    expect(old.member.end).toBe('replaced');
    expect(old.warnings).toEqual([expect.stringContaining('member ada has ended')]);
  });

  it('may wait longer than a call, and through a change of the Raft leader', async () => {
    const old = await startWorker({ id: 'ada', timeoutMs: 12_000 });
    old.cutOff();
    const fresh = await createWorker();
    const joining = fresh.join({ id: 'ada' });
    await cluster.pass(500, STEP_MS);
    await cluster.stopNode(await cluster.leader());
    await cluster.pass(12_000, 50);
    await cluster.during(joining);
    expect(fresh.member.lease.isValid).toBe(true);
  });

  it('is refused if a third process joins during its wait', async () => {
    (await startWorker({ id: 'ada' })).cutOff();
    const [second, third] = [await createWorker(), await createWorker()];
    const refusal = second.join({ id: 'ada' }).catch((error: unknown) => error);
    await cluster.pass(100);
    await cluster.during(third.join({ id: 'ada' }));
    expect(await cluster.during(refusal)).toMatchObject({ code: 'AlreadyExists' });
  });

  it('leaves the ID free if it is cancelled', async () => {
    const old = await startWorker({ id: 'ada' });
    const stop = new AbortController();
    const refusal = (await createWorker()).join({ id: 'ada', signal: stop.signal }).catch(String);
    await cluster.until('the old process has ended', () => old.member.end === 'replaced');
    stop.abort(new Error('enough'));
    expect(await cluster.during(refusal)).toContain('enough');
    await cluster.until('ada is offline', () => old.observer.member('ada')?.isOnline === false);
    expect((await startWorker({ id: 'ada' })).leads).toBe(true);
  });

  it('keeps the first process from returning, even after the second has left', async () => {
    const old = await startWorker({ id: 'ada' });
    old.cutOff();
    await cluster.until('its lease has run out', () => !old.member.lease.isValid);
    await cluster.during((await startWorker({ id: 'ada' })).member.leave());
    old.heal();
    await cluster.until('the old process has ended', () => old.member.end === 'replaced');
  });
});

describe('a member that stops', () => {
  const STOPS = {
    'member.close()': ({ member }: Worker) => member.close(),
    'cluster.drain()': ({ client }: Worker) => client.drain(),
    'cluster.close()': ({ client }: Worker) => client.close(),
  };

  it.each(Object.entries(STOPS))('says so with %s', async (_how, stop) => {
    const stopping = [await startWorker({ id: 'ada' }), await startWorker()];
    for (const worker of stopping) await cluster.during(stop(worker));
    expect(await listMembers()).toMatchObject([{ id: 'ada', isOnline: false }]);
    expect(stopping.map(({ member }) => member.end)).toEqual(['closed', 'closed']);
    expect(stopping.flatMap(({ warnings }) => warnings)).toEqual([]);
  });

  it('stays online while its connection waits for running jobs', async () => {
    const { client, member } = await startWorker();
    const job = client.workers.run('job', async () => {
      await new Promise<void>((resolve) => cluster.clock.after(200, resolve));
      return member.lease.isValid;
    });
    await cluster.during(client.drain());
    expect(await job).toBe(true);
  });

  it('loses its keys if its ID was generated, and returns with its groups if it was only cut off', async () => {
    const ring = await cluster.during(ShardRing.open(await cluster.connect(), { group: GROUP }));
    const worker = await startWorker({ groups: ['first'] });
    await cluster.during(worker.member.joinGroup(GROUP));
    const events: string[] = [];
    for (const name of ['leaseExpired', 'offline', 'online'] as const)
      worker.member.on(name, () => events.push(name));
    await cluster.until('it owns the keys', () => ring.ownerOf('key').owner === worker.member.id);
    worker.cutOff();
    await cluster.until('it has lost the keys', () => ring.ownerOf('key').owner === undefined);
    expect(await listMembers()).toEqual([]);
    worker.heal();
    await cluster.until('it leads again', () => worker.leads);
    expect(await listMembers()).toMatchObject([{ id: worker.member.id, groups: ['first', GROUP] }]);
    expect(events).toEqual(['leaseExpired', 'offline', 'online']);
  });
});

describe('the leader of a group', () => {
  it('is only removed by another process once its lease has run out, and never returns', async () => {
    const leader = await startWorker();
    const bob = await startWorker({ id: 'bob' });
    leader.cutOff();
    await cluster.during(registry.leave(leader.member.id, leader.member.incarnation));
    await cluster.until('bob leads', () => bob.leads);
    leader.heal();
    await cluster.until('it has ended', () => leader.member.end === 'removed');
    expect(await listMembers()).toMatchObject([{ id: 'bob' }]);
  });

  it('never returns if it is removed while its generated ID has no record', async () => {
    const leader = await startWorker();
    leader.cutOff();
    await cluster.pass(10_000);
    expect(await listMembers()).toEqual([]);
    await cluster.during(registry.leave(leader.member.id));
    leader.heal();
    await cluster.until('it has ended', () => leader.member.end === 'removed');
    expect(await listMembers()).toEqual([]);
  });

  it.each(['is cut off', 'lags'])(
    'has no successor too early if the group is deleted while it %s',
    async (how) => {
      const ada = await startWorker({ id: 'ada' });
      const bob = await startWorker({ id: 'bob' });
      if (how === 'lags') ada.cutOffObserver();
      else ada.cutOff();
      await cluster.during(registry.deleteGroup(GROUP));
      await cluster.during(bob.member.joinGroup(GROUP));
      await cluster.until('bob leads', () => bob.leads);
      await cluster.pass(100);
      expect(ada.member.lease.isValid).toBe(how === 'lags');
    },
  );

  it('stops leading when it leaves the group, although its observer lags', async () => {
    const ada = await startWorker({ id: 'ada' });
    const bob = await startWorker({ id: 'bob' });
    ada.cutOffObserver();
    const { version } = await cluster.during(ada.member.leaveGroup(GROUP));
    await cluster.during(bob.observer.reached(version));
    expect([ada.leads, bob.leads]).toEqual([false, true]);
  });

  it('does not lead with a new lease while its observer still shows the time before its outage', async () => {
    const ada = await startWorker({ id: 'ada' });
    const bob = await startWorker({ id: 'bob' });
    ada.cutOff();
    await cluster.until('bob leads', () => bob.leads);
    ada.memberLinks.heal();
    await cluster.until('ada has a lease', () => ada.member.lease.isValid);
    expect([ada.observer.isCurrent, ada.leads]).toEqual([true, false]);
  });
});

describe('an observer', () => {
  it('names no leader while it is not current, and after its end, but a ring keeps its owners', async () => {
    await startWorker({ id: 'ada' });
    const { observer, observerClient, observerLinks, warnings } = await createWorker();
    const ring = await cluster.during(ShardRing.open(observerClient, { group: GROUP, weights: 'weights' }));
    const owners: unknown[] = [];
    ring.watchKey('key', ({ to }) => owners.push(to));
    const listNames = () => [
      observer.groupLeader(GROUP)?.id,
      observer.group(GROUP)?.leader,
      observer.groups[0]?.leader,
    ];
    expect(new Set(listNames())).toEqual(new Set(['ada']));
    for (const id of IDS) observerLinks.refuse(cluster.address(id));
    await cluster.until('the connection is lost', () => observerClient.status === 'reconnecting');
    await cluster.pass(STEP_MS);
    expect(new Set(listNames())).toEqual(new Set([undefined]));
    expect([ring.isCurrent, ring.ownerOf('key').owner]).toEqual([false, 'ada']);
    observerLinks.heal();
    await cluster.until('it is current', () => listNames().every((name) => name === 'ada'));
    await cluster.during(observerClient.close());
    expect(await Promise.all([observer.ended, ring.ended])).toEqual([undefined, undefined]);
    expect(new Set(listNames())).toEqual(new Set([undefined]));
    expect([ring.isCurrent, ring.ownerOf('key').owner, owners]).toEqual([false, 'ada', []]);
    expect(warnings).toEqual([]);
  });
});

describe('a cluster that is created again', () => {
  it('receives its members again, but not one whose ID a later process has taken', async () => {
    const [old, bob] = [await startWorker({ id: 'ada' }), await startWorker()];
    const leaders: unknown[] = [];
    bob.observer.onReset(() => leaders.push(bob.observer.groupLeader(GROUP)?.id));
    old.observer.onChange(() => undefined);
    const waiting = old.observer.reached(1_000).catch((error: unknown) => error);
    for (const worker of [old, bob]) worker.cutOff();
    await createClusterAgain();
    const fresh = await startWorker({ id: 'ada' });
    expect(fresh.member.incarnation).toBeGreaterThan(bob.member.incarnation);
    for (const worker of [old, bob]) worker.heal();
    await cluster.until('both know', () => bob.member.lease.isValid && old.member.end === 'replaced');
    await cluster.until('the observers have loaded it', () => leaders.length > 0 && old.observer.isCurrent);
    await cluster.during(bob.observer.reached(bob.member.version));
    expect(bob.observer.group(GROUP)?.members).toEqual(['ada', bob.member.id]);
    expect(leaders).toEqual(['ada']);
    expect(await waiting).toMatchObject({ code: 'SessionExpired' });
    expect(old.warnings).toContainEqual(expect.stringContaining('an observer has missed changes'));
  });

  it('has one leader, although an observer still shows the former cluster', async () => {
    const ada = await startWorker({ id: 'ada' });
    ada.cutOff();
    await createClusterAgain();
    await startWorker({ id: 'bob' });
    ada.memberLinks.heal();
    await cluster.until('ada has a lease', () => ada.member.lease.isValid);
    expect([ada.observer.isCurrent, ada.leads]).toEqual([true, false]);
  });
});

/** A process with a member and an observer, which have separate connections. */
class Worker {
  readonly memberLinks = new FaultyLinks(cluster.network, cluster.clock);
  readonly observerLinks = new FaultyLinks(cluster.network, cluster.clock);
  readonly warnings: string[] = [];
  client!: Cluster;
  observerClient!: Cluster;
  observer!: Observer;
  member!: Member;

  get leads(): boolean {
    return this.member.lease.isValid && this.observer.groupLeader(GROUP)?.id === this.member.id;
  }

  async join(options: Partial<MemberOptions>): Promise<void> {
    const defaults = { address: 'here:1', groups: [GROUP], timeoutMs: TIMEOUT_MS };
    this.member = await Member.join(this.client, { ...defaults, ...options });
    workers.push(this);
  }

  /** Drops the packets of the observer, whose subscription still appears live. */
  cutOffObserver(): void {
    this.observerLinks.silence(...IDS.map((id) => cluster.address(id)));
  }

  cutOff(): void {
    this.cutOffObserver();
    this.memberLinks.silence(...IDS.map((id) => cluster.address(id)));
  }

  heal(): void {
    this.memberLinks.heal();
    this.observerLinks.heal();
  }
}

async function createWorker(): Promise<Worker> {
  const worker = new Worker();
  // Connections with the same clock count as one process.
  const clock: Clock = {
    now: () => cluster.clock.now(),
    monotonicMs: () => cluster.clock.monotonicMs(),
    after: (delayMs, callback) => cluster.clock.after(delayMs, callback),
  };
  const logger = {
    log: (level: string, message: string) => void (level === 'warn' && worker.warnings.push(message)),
  };
  worker.client = await cluster.connect({ clock, logger, transport: worker.memberLinks });
  worker.observerClient = await cluster.connect({ clock, logger, transport: worker.observerLinks });
  worker.observer = await cluster.during(Observer.open(worker.observerClient));
  return worker;
}

async function startWorker(options: Partial<MemberOptions> = {}): Promise<Worker> {
  const worker = await createWorker();
  await cluster.during(worker.join(options));
  await cluster.during(worker.observer.reached(worker.member.version));
  return worker;
}

async function startNodes(): Promise<void> {
  for (const id of IDS) await cluster.startNode(id, { membership: true });
}

/** Takes longer than a lease, because the new cluster cannot wait for the leases of the former one. */
async function createClusterAgain(): Promise<void> {
  for (const id of IDS) await cluster.stopNode(id);
  for (const id of IDS) cluster.loseDisk(id);
  await cluster.pass(TIMEOUT_MS, STEP_MS);
  await startNodes();
}

async function listMembers() {
  return (await cluster.during(registry.members())).members;
}

function watchForOverlaps(): void {
  const ids = workers.filter(({ member }) => member.lease.isValid).map(({ member }) => member.id);
  const leaders = workers.filter(({ leads }) => leads).map(({ member }) => member.id);
  if (new Set(ids).size < ids.length) overlaps.push(`leases of ${ids.join(', ')}`);
  if (leaders.length > 1) overlaps.push(`leaders ${leaders.join(', ')}`);
  cluster.clock.after(10, watchForOverlaps);
}
