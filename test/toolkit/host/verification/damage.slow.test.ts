/** The state of a replica changes without a command, as after a flipped bit. */
import { cmd, qry, StateMachine, table } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { ClusterAdmin, entities, takeBackup } from 'decoraft/server';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { openArchive } from '../../../../packages/decoraft/src/features/backup/archive/index.js';
import { call, type Caller } from '../../../rigs/swarm/feature.js';
import { Bucket } from '../../../features/backup/bucket.js';
import { damageRows, getRawInstance, hasDifferingStates, queryReplica } from '../../../support/damage.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';

const TEXT = 'the intact text';
const DAMAGED = 'the broken text';

class Thread extends StateMachine {
  posts = new Map<string, { text: string }>();
  archive = table<string, string>();
  pinned = '';

  @cmd post(text: string): void {
    this.posts.set('first', { text });
    this.archive.set('first', text);
  }

  @cmd pin(): void {
    this.pinned = `${this.posts.get('first')!.text} ${this.archive.get('first')}`;
  }

  @qry show(): string {
    return `${this.posts.get('first')?.text} ${this.archive.get('first')} ${this.pinned}`.trim();
  }
}
defineOperations(
  Thread,
  'machine Thread\ncmd pin(): void\ncmd post(text: string): void\nqry show(): string\n',
);

const POSTED = `${TEXT} ${TEXT}`;
const PINNED = `${POSTED} ${POSTED}`;
const PLACES = ['a single machine', 'an entity', 'a row'] as const;

let cluster: VirtualCluster;
let thread: Caller;
let place: (typeof PLACES)[number];
let key: string | undefined;
/** The nodes that have ever had a damaged text. */
let affected: Set<string>;

afterEach(() => cluster.close());

/** Starts three nodes, of which `a` leads. */
async function start(
  where: typeof place = 'a single machine',
  options: VirtualOptions = {},
  snapshotTailEntries = 1_000,
): Promise<void> {
  place = where;
  key = place === 'an entity' ? 'news' : undefined;
  affected = new Set();
  const machines = () => ({ thread: key ? entities(Thread) : new Thread() });
  cluster = await VirtualCluster.start({ snapshotTailEntries }, { ...options, machines });
  await cluster.leadBy('a');
  thread = call(await cluster.connect({ sessionTimeoutMs: 300_000 }), 'thread', key).with({
    timeoutMs: 20_000,
  });
  await cluster.during(thread.run('post', TEXT));
  await cluster.pass(500);
}

function damage(id: string, text = DAMAGED): void {
  const { replica } = cluster.node(id);
  if (place === 'a row') damageRows(replica, 'thread', TEXT, text);
  else (getRawInstance(replica, 'thread', key) as Thread).posts.get('first')!.text = text;
  expect(show(id)).toContain(text);
}

function show(id: string): unknown {
  const text = queryReplica(cluster.node(id).replica, 'thread', key, 'show');
  if (String(text).includes(DAMAGED)) affected.add(id);
  return text;
}

const getNode = (id: string) => cluster.node(id).groupStatus.node!;
const pin = () => cluster.during(thread.run('pin'));
/** A snapshot of the leader starts a comparison. */
const compare = (leader = 'a') => cluster.during(cluster.node(leader).takeSnapshot());
const untilDisputed = (id = 'a') =>
  cluster.until('the states are disputed', () => getNode(id).verification.dispute);

async function expectHealed(text: string, damagedIds: readonly string[]): Promise<void> {
  const ids = [...cluster.nodes.keys()];
  await cluster.until(
    `all nodes have "${text}"`,
    () =>
      ids.map(show).every((each) => each === text) &&
      !ids.some((id) => hasDifferingStates(cluster.node(id).groupStatus)),
  );
  expect([...affected].toSorted()).toEqual(damagedIds);
  expect(await cluster.during(thread.read('show'))).toBe(text);
}

async function crash(...ids: readonly string[]): Promise<void> {
  for (const id of ids) await cluster.stopNode(id);
  for (const id of ids) await cluster.startNode(id);
}

async function administer<Result>(work: (admin: ClusterAdmin) => Promise<Result>): Promise<Result> {
  const addresses = Array.from(cluster.nodes.keys(), (id) => cluster.address(id));
  const admin = new ClusterAdmin({ addresses, clock: cluster.clock, transport: cluster.network });
  return cluster.during(work(admin)).finally(() => admin.close());
}

describe.each(PLACES)('damage in %s', (where) => {
  it.each(['a', 'b'])('of node %s is replaced by the state of the majority', async (id) => {
    await start(where);
    // A new entity is stored at once. A later change leaves it dirty, so that the comparison encodes the cached copy.
    await cluster.during(thread.run('post', TEXT));
    await cluster.pass(500);
    damage(id);
    await compare();
    await expectHealed(POSTED, [id]);
    await pin();
    await expectHealed(PINNED, [id]);
    expect(cluster.node('c').groupStatus.findProblems()).toMatchObject([
      {
        code: 'diverged-earlier',
        message: expect.stringContaining(
          `node ${id} had diverged: machine thread differed from the majority`,
        ),
      },
    ]);
  });

  it.each(['a', 'b'])(
    'of node %s is replaced although a command reads it before any comparison',
    async (id) => {
      await start(where);
      // An entity then has the damage only in its cached copy.
      await compare();
      await cluster.pass(300);
      damage(id);
      await pin();
      await expectHealed(PINNED, [id]);
      await crash('a', 'b', 'c');
      await expectHealed(PINNED, [id]);
    },
  );
});

describe('a damaged leader', () => {
  it('is outvoted by three of five, together with a follower', async () => {
    await start();
    for (const id of ['d', 'e']) await cluster.joinNode(id);
    await cluster.until('all vote', () => getNode('a').voters.length === 5);
    await cluster.pass(500);
    damage('a');
    damage('d');
    await compare();
    await expectHealed(POSTED, ['a', 'd']);
  });

  it('stays rejected after a crash, although its snapshot has the damage', async () => {
    await start();
    damage('a');
    await compare();
    await cluster.until('it is rejected', () => getNode('a').verification.hasDiverged);
    await crash('a', 'b', 'c');
    await pin();
    await expectHealed(PINNED, ['a']);
  });

  it('sends no snapshot to a new member, even one that it has saved as a follower', async () => {
    await start('a single machine', {}, 0);
    await cluster.joinNode('d', { learner: true });
    await cluster.stopNode('d');
    await pin();
    await cluster.pass(300);
    damage('b');
    await cluster.during(cluster.node('b').takeSnapshot());
    await cluster.leadBy('b');
    await cluster.startNode('d');
    await expectHealed(PINNED, ['b']);
  });

  it('gains no majority from a copy that it had to send for a quorum', async () => {
    await start('a single machine', {}, 0);
    await cluster.stopNode('c');
    await pin();
    await cluster.pass(300);
    damage('a');
    await cluster.during(getNode('a').snapshots.renew());
    getNode('a').snapshots.holdLog();
    await cluster.stopNode('b');
    await cluster.startNode('c');
    await cluster.until('c has the copy', () => String(show('c')).includes(DAMAGED));
    await cluster.leadBy('a');
    await compare();
    await cluster.startNode('b');
    const { index } = await untilDisputed();
    await cluster.pass(2_000, 25);
    await administer((admin) => admin.acceptState(index, 'b'));
    await expectHealed(PINNED, ['a', 'c']);
  });
});

describe('a copy for which no other member has reported', () => {
  /** Copies the state of `a` to `c`. Then `b` restarts from a snapshot after that comparison. */
  async function copyUnchecked(beforeCopy?: () => void): Promise<void> {
    await start('a single machine', {}, 0);
    await cluster.stopNode('c');
    await pin();
    await cluster.pass(300);
    vi.spyOn(getNode('b').replica.checks, 'takeView').mockReturnValue(undefined);
    beforeCopy?.();
    await compare();
    await cluster.startNode('c');
    await cluster.until('c has the copy', () => show('c') === show('a'));
    await cluster.pass(500);
    for (const id of ['a', 'b', 'c']) await cluster.during(getNode(id).snapshots.renew());
    await crash('b');
    await cluster.pass(500);
  }

  it('does not outvote the last intact node, also after restarts', async () => {
    await copyUnchecked(() => damage('a'));
    await crash('a', 'c');
    await cluster.leadBy('a');
    await compare();
    await cluster.pass(3_000, 25);
    expect(show('b')).toBe(PINNED);
    const { index } = await untilDisputed();
    await administer((admin) => admin.acceptState(index, 'b'));
    await expectHealed(PINNED, ['a', 'c']);
  });

  it('expects no report from its recipient', async () => {
    await copyUnchecked();
    const { comparisons } = getNode('a').replica.checks;
    expect(comparisons.find(comparisons.copies[0]!.index)?.voters).toEqual(['a', 'b']);
  });

  it('is confirmed later, and then outvotes damage', async () => {
    await copyUnchecked();
    await cluster.pass(30_000, 50);
    damage('b');
    await compare();
    await expectHealed(PINNED, ['b']);
  });

  it.each(['a', 'd', 'e'])('outvotes damage of %s if all members are copies of one', async (id) => {
    await start('a single machine', {}, 0);
    for (const each of ['b', 'c']) {
      await administer((admin) => admin.remove(each));
      await cluster.stopNode(each);
    }
    await compare();
    await Promise.all(['d', 'e'].map((each) => cluster.joinNode(each)));
    await cluster.until('all vote', () => getNode('a').voters.length === 3);
    await cluster.pass(500);
    damage(id);
    await compare();
    await expectHealed(POSTED, [id]);
  });
});

describe('without a majority', () => {
  async function startDispute(snapshotTailEntries?: number): Promise<number> {
    await start('a single machine', {}, snapshotTailEntries);
    await cluster.stopNode('c');
    damage('a');
    await compare();
    return (await untilDisputed()).index;
  }

  it('no node copies, also after a command has read the damage, until the third one returns', async () => {
    await startDispute();
    await pin();
    await cluster.pass(3_000, 25);
    expect(getNode('b').verification.hasDiverged).toBe(true);
    await cluster.startNode('c');
    await expectHealed(PINNED, ['a']);
    expect(getNode('b').verification.divergence).toBeUndefined();
    await crash('a', 'b', 'c');
    await expectHealed(PINNED, ['a']);
  });

  it('a value that two nodes have read differently waits for the third', async () => {
    await start();
    await cluster.stopNode('c');
    damage('a');
    await pin();
    await untilDisputed();
    await cluster.startNode('c');
    await expectHealed(PINNED, ['a']);
  });

  it('operators see the dispute, also after restarts', async () => {
    const index = await startDispute();
    for (const id of ['a', 'b']) await cluster.during(getNode(id).snapshots.renew());
    await crash('a', 'b');
    await cluster.leader();
    const description = `machine thread differs at entry ${index} without a majority (a against b)`;
    expect((await administer((admin) => admin.survey())).view.dispute).toEqual({ index, description });
    expect(cluster.node('b').groupStatus.findProblems()).toContainEqual(
      expect.objectContaining({ code: 'disputed-state', message: description }),
    );
    expect(await cluster.during(cluster.assembled('b').monitor.collectMetrics())).toContain(
      `${description}"} 1`,
    );
  });

  it('a lagging member gets no snapshot until an operator has decided', async () => {
    const index = await startDispute(0);
    await cluster.startNode('c');
    await cluster.pass(3_000, 25);
    await expect(administer((admin) => admin.acceptState(index))).rejects.toThrow('--keep must name');
    show('c');
    await administer((admin) => admin.acceptState(index, 'b'));
    await expectHealed(POSTED, ['a']);
  });

  it('an operator cannot keep the state of a lagging member', async () => {
    const index = await startDispute(0);
    await cluster.startNode('c');
    await cluster.pass(500);
    await expect(administer((admin) => admin.acceptState(index, 'c'))).rejects.toThrow('c lags behind');
    await administer((admin) => admin.acceptState(index, 'b'));
    await expectHealed(POSTED, ['a']);
  });

  // The decision is an entry, the lagging member needs a snapshot to store it, and the dispute forbids snapshots.
  describe('an operator decides although the quorum needs a lagging member', () => {
    it.each([
      { state: 'is intact', isRead: false },
      { state: 'has diverged from the damaged leader', isRead: true },
    ])('if the remaining node $state', async ({ isRead }) => {
      const index = await startDispute(0);
      await cluster.during(getNode('b').snapshots.renew());
      if (isRead) await pin();
      await cluster.pass(500);
      await cluster.stopNode('a');
      await cluster.startNode('c');
      await cluster.pass(3_000, 25);
      expect(show('c')).toBe(POSTED);
      expect(getNode('c').replica.appliedIndex).toBeLessThan(index);
      await administer((admin) => admin.acceptState(index, 'b'));
      await pin();
      await cluster.startNode('a');
      await cluster.until('a has the kept state', () => show('a') === PINNED);
      await expectHealed(PINNED, ['a']);
    });

    it('if the damaged node leads five voters', async () => {
      await start('a single machine', {}, 0);
      for (const id of ['d', 'e']) await cluster.joinNode(id);
      await cluster.until('all vote', () => getNode('a').voters.length === 5);
      await cluster.pass(500);
      for (const id of ['c', 'e']) await cluster.stopNode(id);
      damage('a');
      await compare();
      const { index } = await untilDisputed();
      await cluster.pass(500);
      await cluster.during(getNode('b').snapshots.renew());
      await cluster.startNode('c');
      await cluster.stopNode('d');
      await administer((admin) => admin.acceptState(index, 'b'));
      await pin();
      await expectHealed(PINNED, ['a']);
    });
  });

  it('an operator chooses among three different states', async () => {
    await start();
    damage('b');
    damage('c', `${DAMAGED}!`);
    await compare();
    await cluster.pass(2_000, 25);
    const { index } = await untilDisputed();
    await administer((admin) => admin.acceptState(index, 'a'));
    await expectHealed(POSTED, ['b', 'c']);
  });

  it('the dispute ends by itself if the states become equal', async () => {
    await startDispute();
    await cluster.during(thread.run('post', TEXT));
    await cluster.pass(30_000, 50);
    await expectHealed(POSTED, ['a']);
  });
});

describe('a backup', () => {
  async function expectIntact(bucket: Bucket): Promise<void> {
    const [history] = await openArchive(bucket).listHistories('main');
    let stored = '';
    for (const snapshot of await history!.listSnapshots())
      for await (const chunk of (await history!.readSnapshot(snapshot)).chunks())
        stored += Buffer.from(chunk).toString('latin1');
    expect(stored).toContain(TEXT);
    expect(stored).not.toContain(DAMAGED);
  }

  it.each(['a', 'b'])('does not take the damaged state of %s', async (id) => {
    await start();
    damage(id);
    const to = new Bucket();
    const from = [id, 'c'].map((each) => cluster.address(each));
    let hasEnded = false;
    const taking = takeBackup({ from, to, transport: cluster.network }).finally(() => (hasEnded = true));
    // Its retries take real time.
    await Promise.all([
      taking,
      expect.poll(() => cluster.pass(100).then(() => hasEnded), { timeout: 20_000 }).toBe(true),
    ]);
    await expectIntact(to);
  });

  it.each([
    ['its first snapshot', true],
    ['the snapshot of an idle group', false],
  ])('that is continuous compares %s', async (_, isDown) => {
    const to = Object.assign(new Bucket(), { isDown });
    await start('a single machine', { backup: () => ({ to, intervalMs: 200, snapshotIntervalMs: 8_000 }) });
    damage('a');
    to.isDown = false;
    await expectHealed(POSTED, ['a']);
    await cluster.pass(3_000, 25);
    await expectIntact(to);
  });
});
