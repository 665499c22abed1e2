/** Every kind of bug in every place of user code, on three processes. CI runs each place with one of the bugs. */
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { describeFault } from 'decoraft/internal/protocol';
import { ClusterAdmin } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { until } from '../../../support/node-process.js';
import { type AppClient, type Bug, BUGS, SECOND_RELEASE } from './buggy-app.js';
import { BuggyApp, SupervisedCluster } from './supervised-cluster.js';

/** A new user with its own key. */
interface Caller {
  readonly key: string;
  readonly user: Cluster;
  readonly cart: AppClient;
}

/** Causes the bug in one place, and returns the error in which the caller or an operator sees it. */
type Trigger = (bug: Bug, caller: Caller) => Promise<string>;

const PLACES = {
  command: (bug, { cart }) => getError(cart.add(bug)),
  'command of a single machine': (bug, { user }) => getError(app.single(user, 'Till').add(bug)),
  timer: (bug, { cart, key }) => cart.byTimer(bug).then(() => getDeadLetter(key)),
  message: (bug, { cart, key }) => cart.byMessage(bug).then(() => getDeadLetter(key)),
  workflow: (bug, { key }) => getPauseReason(key, bug, 'run'),
  index: (bug, { cart }) => getError(cart.arm('index', bug)),
  'index of a table': (bug, { cart }) => getError(cart.addRow(bug)),
  'access rule of a command': (bug, { cart }) =>
    cart.arm('access to cmd', bug).then(() => getError(cart.add(''))),
  'access rule of a query': (bug, { cart }) =>
    cart.arm('access to qry', bug).then(() => getError(cart.read(''))),
  'access rule of an event': (bug, { cart }) =>
    cart.arm('access to sub', bug).then(() => getError(getFirst(cart.onAdded()))),
  'access rule of an index': (bug, { user }) =>
    getError(app.entities(user, 'Cart').byName({ prefix: [bug], limit: 1 })),
  schema: (bug, { cart }) => getError(cart.addChecked(bug)),
  async 'sessionEnded()'(bug, { key }) {
    const client = await cluster.connect();
    await getHooked(client, key).arm('sessionEnded', bug);
    await client.close();
    return getListedFault('hooked.sessionEnded', key);
  },
  query: (bug, { cart }) => getError(cart.read(bug)),
  'live query': (bug, { cart }) => getError(getFirst(cart.live.read(bug))),
  'query step': (bug, { key }) => getPauseReason(key, bug, 'query'),
} satisfies Record<string, Trigger>;

type Place = keyof typeof PLACES;

const ALL_PLACES = Object.keys(PLACES) as Place[];
const ALL_BUGS = Object.keys(BUGS) as Bug[];

let app: BuggyApp;
let cluster: SupervisedCluster;
let backend: Cluster;
let admin: ClusterAdmin;
let callerCount = 0;
/** The term in which the latest bug was caused. */
let term = 0;

beforeAll(async () => void (app = await BuggyApp.build()));
afterAll(() => app.project.remove());

it('a bug fails one call in each place, without a restart', async () => {
  const bugs = ALL_BUGS.filter((bug) => bug !== 'allocation' && bug !== 'growth' && bug !== 'regexp');
  // These methods have had no call before. On a busy computer, others may have used up their timeouts.
  const withRegexp: readonly Place[] = ['timer', 'schema', 'query'];
  await withCluster(async () => {
    for (const [at, place] of ALL_PLACES.entries())
      await expectContained(place, withRegexp.includes(place) ? 'regexp' : bugs[at % bugs.length]!);
    const cart = app.entities(backend, 'Cart').get('getters');
    await noteTerm();
    await getError(cart.getLazily('loop'));
    await noteTerm();
    await getError(cart.throwLazily('loop'));
    expect(cluster.restartCount).toBe(0);
  });
});

describe('the whole table', { tags: 'long', timeout: 900_000 }, () => {
  it.each(ALL_BUGS)('%s fails one call in each place', async (bug) => {
    await withCluster(async () => {
      for (const place of ALL_PLACES) await expectContained(place, bug);
      if (bug !== 'allocation') expect(cluster.restartCount).toBe(0);
    });
  });

  it('the deepest recursion that warm code may finish also fits the stack after a restart', async () => {
    await withCluster(async () => {
      const till = app.single(backend, 'Till');
      for (let count = 0; count < 300; count++) await till.read('deep but allowed');
      for (let count = 0; count < 60; count++) await till.add('deep but allowed');
      await getError(till.add('finiteRecursion'));
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      expect(await till.count()).toBe(60);
    });
  });

  it('each bug in a migration fails only the data that causes it', async () => {
    await withCluster(async () => {
      for (const type of ['Note', 'Sheet'])
        for (const bug of [...ALL_BUGS, 'none']) await app.entities(backend, type).get(bug).add(bug);
      await deploySecondRelease();
      for (const method of ['the constructor or migration of notes', 'the migration of the rows of sheets'])
        for (const bug of ALL_BUGS) expect(await getListedFault(method, bug), method).toMatch(BUGS[bug]);
      expect(await app.entities(backend, 'Note').get('none').count()).toBe(1);
      await expect(app.entities(backend, 'Note').get('loop').count()).rejects.toThrow('cannot wake');
    });
  });

  it.each(ALL_BUGS)('the bug %s in a new index keeps the old release', async (bug) => {
    app.project.remove();
    app = await BuggyApp.build();
    await withCluster(async () => {
      await app.entities(backend, 'Tag').get(bug).add(bug);
      await app.single(backend, 'Note').add('none');
      await deploySecondRelease();
      expect(await getListedFault('a new index of tags', bug)).toMatch(BUGS[bug]);
      await app.entities(backend, 'Tag').get(bug).add(bug);
      expect(await app.single(backend, 'Note').count()).toBe('none'.length);
    });
  });

  it('a bug in the migration of a single machine keeps the old release', async () => {
    app.project.remove();
    app = await BuggyApp.build();
    await withCluster(async () => {
      await app.single(backend, 'Note').add('loop');
      await deploySecondRelease();
      expect(await getListedFault('the migration of note', undefined)).toMatch(BUGS.loop);
      expect(await app.single(backend, 'Note').count()).toBe('loop'.length);
    });
  });
});

async function deploySecondRelease(): Promise<void> {
  await app.release(SECOND_RELEASE);
  for (const node of cluster.nodes) {
    await node.kill('SIGTERM');
    await cluster.whenReady();
  }
}

async function withCluster(story: () => Promise<void>): Promise<void> {
  cluster = await SupervisedCluster.start(app, { callTimeoutMs: 100, heapMebibytes: 256 });
  onTestFailed(() => console.log(cluster.output));
  admin = new ClusterAdmin({ addresses: cluster.addresses, secret: cluster.secret });
  try {
    backend = await cluster.connect();
    await noteTerm();
    await story();
    await cluster.assertEqualStates();
    await cluster.assertBackupReplays();
  } finally {
    admin.close();
    await cluster.close();
  }
}

async function expectContained(place: Place, bug: Bug): Promise<void> {
  const key = `caller-${++callerCount}`;
  await using user = await cluster.connect(key);
  const cart = app.entities(user, 'Cart').get(key);
  await cart.add('');
  await noteTerm();
  const error = await PLACES[place](bug, { key, user, cart });
  expect(error, `${bug} in ${place}`).toMatch(new RegExp(`(${BUGS[bug].source}) limit`));
  // One item and one row, from the call before the bug.
  const linearizable = { consistency: 'linearizable' };
  expect(await app.entities(backend, 'Cart').get(key).with(linearizable).count()).toBe(2);
  expect(await app.single(backend, 'Till').with(linearizable).count()).toBe(0);
  await cluster.whenReady();
}

const getHooked = (client: Cluster, key: string): AppClient =>
  app.entities(client, 'Hooked', 'hooked').get(key);
const getFirst = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

async function noteTerm(): Promise<void> {
  ({ term } = await backend.info());
}

async function getError(call: Promise<unknown>): Promise<string> {
  const thrown = await call.catch((reason: unknown) => reason);
  // If a check has ended the leader's process, or has blocked it until an election, the client cannot know whether
  // its first attempt was logged.
  const hasLostAttempt =
    hasCode(thrown, 'Indeterminate') && (cluster.restartCount > 0 || (await backend.info()).term > term);
  const error = hasLostAttempt ? (thrown as Error).cause : thrown;
  expect(String(error)).toContain('ResourceExhausted');
  return String(error);
}

async function getPauseReason(key: string, bug: Bug, place: 'query' | 'run'): Promise<string> {
  const order = app.entities(backend, 'Order').get(key);
  await order.start(bug, place);
  return until(
    `the run ${key} has paused`,
    async () => (await order.status().catch(() => undefined))?.reason,
  );
}

function getDeadLetter(key: string): Promise<string> {
  return until(`${key} has a dead letter`, async () => {
    const list = await admin.listMessages({ state: 'failed' }).catch(() => undefined);
    const record = list?.records.find((each) => each.key === key);
    return record && JSON.stringify(record);
  });
}

function getListedFault(method: string, key: string | undefined): Promise<string> {
  return until(
    `${method} has failed for ${key}`,
    async () => {
      const list = await admin.listFaults().catch(() => undefined);
      const failed = list?.failed.find((each) => each.method === method && each.key === key);
      return failed && describeFault(method, failed);
    },
    180_000,
  );
}
