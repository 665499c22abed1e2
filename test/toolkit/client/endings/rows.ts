import {
  Barrier,
  Cache,
  CounterClient,
  Cron,
  IdempotencyKeys,
  LeaderElection,
  Lock,
  Queue,
  RateLimiter,
  ReplicatedMapClient,
  ReplicatedSetClient,
  Semaphore,
  ValueClient,
} from '@decoraft/collections/client';
import { KeyvStore } from '@decoraft/collections/keyv';
import { createAdapter } from '@decoraft/collections/socket.io';
import { useEvent, useLive } from '@decoraft/react';
import { type Cluster, createLiveList, NamedSubscription, type Unsubscribe } from 'decoraft/client';
import { Member, Observer } from 'decoraft/membership';
import { ShardRing } from 'decoraft/sharding';
import { Server } from 'socket.io';
import { onTestFinished } from 'vitest';
import { GreeterClient } from '../../service/generated/greeter.client.js';
import { BillClient } from '../../../features/erasure/generated/bill.client.js';
import { renderHook } from '../../../support/render-hook.js';
import { NotesClient } from '../generated/notes.client.js';
import type { World } from './world.js';

export const DISTURBANCES = ['expiry', 'overflow', 'new leader', 'restore', 'new user'] as const;

/**
 * - `works`: it continues, or has recovered without missing anything.
 * - `gap`: it has recovered, and has reported one gap.
 * - `ends`: it has reported its end.
 */
type Outcome = 'works' | 'gap' | 'ends';

/** Observes one object of a client. */
export interface Probe {
  /** Makes another client do something that the object must notice. `text` is new each time. */
  readonly change?: (text: string) => Promise<unknown>;
  /** Whether the object works; after a change, whether it has noticed that. Polled. */
  readonly works: (text: string) => boolean | Promise<boolean>;
  readonly hasEnded?: () => boolean;
  readonly countGaps?: () => number;
}

interface Row {
  /** The public names that this row stands for. */
  readonly covers: readonly string[];
  /** In the order of {@link DISTURBANCES}. */
  readonly outcomes: readonly [Outcome, Outcome, Outcome, Outcome, Outcome];
  readonly open: (own: Cluster, world: World) => Probe | Promise<Probe>;
}

const ALWAYS_WORKS = ['works', 'works', 'works', 'works', 'works'] as const;
const LIKE_A_CALLBACK = ['gap', 'gap', 'works', 'gap', 'ends'] as const;
const LIKE_A_LOOP = ['ends', 'ends', 'works', 'ends', 'ends'] as const;
const ENDS_WITH_THE_SESSION = ['ends', 'works', 'works', 'ends', 'ends'] as const;
const ENDS_WITH_THE_USER = ['works', 'works', 'works', 'works', 'ends'] as const;

const addNote = (world: World) => (text: string) => new NotesClient(world.other, 'notes').add(text);
const getMap = (connection: Cluster) => new ReplicatedMapClient<string>(connection, 'map');

/** Returns a function that tells whether the promise has settled. */
function watchEnd(work: Promise<unknown>): () => boolean {
  let hasSettled = false;
  const settle = (): void => void (hasSettled = true);
  work.then(settle, settle);
  return () => hasSettled;
}

/** Returns a function that tells whether the promise has rejected. */
function watchFailure(work: Promise<unknown>): () => boolean {
  let hasFailed = false;
  work.catch(() => (hasFailed = true));
  return () => hasFailed;
}

async function probeCallback(
  subscribe: (listener: (event: unknown) => void) => Promise<Unsubscribe>,
  change: NonNullable<Probe['change']>,
): Promise<Probe> {
  let received = '';
  let gapCount = 0;
  const stop = await subscribe((event) => (received += JSON.stringify(event)));
  stop.onGap(() => gapCount++);
  const works = (text: string) => received.includes(`${text}"`);
  return { change, works, hasEnded: watchEnd(stop.ended), countGaps: () => gapCount };
}

function probeLoop(events: AsyncIterable<unknown>, change: NonNullable<Probe['change']>): Probe {
  let received = '';
  const read = async (): Promise<void> => {
    for await (const event of events) received += JSON.stringify(event);
  };
  return { change, works: (text) => received.includes(`${text}"`), hasEnded: watchFailure(read()) };
}

/** For an object that only makes calls. The first one opens its session. */
async function probeCalls(call: (text: string) => Promise<unknown>): Promise<Probe> {
  await call('first');
  return { works: (text) => call(text).then(() => true) };
}

/** @param isHeld Asks the cluster. */
function probeHolder({ signal }: { signal: AbortSignal }, isHeld: () => Promise<unknown>): Probe {
  return { works: async () => Boolean(await isHeld()), hasEnded: () => signal.aborted };
}

/** Each runs on a connection of its own. */
export const ROWS: Readonly<Record<string, Row>> = {
  'a connection, with its commands and queries': {
    covers: ['Cluster', 'connect', 'MachineClient', 'EntityClients'],
    outcomes: ALWAYS_WORKS,
    open: (own) => probeCalls((text) => new CounterClient(own, 'count').increment(text.length)),
  },
  'a callback': {
    covers: ['Unsubscribe'],
    outcomes: LIKE_A_CALLBACK,
    open: (own, world) =>
      probeCallback((listener) => new NotesClient(own, 'notes').onAdded(listener), addNote(world)),
  },
  'a callback that acts as a user': {
    covers: [],
    outcomes: LIKE_A_CALLBACK,
    open(own, world) {
      const notes = new NotesClient(own, 'notes', world.hasAuth ? { actAs: { id: 'dan' } } : {});
      return probeCallback((listener) => notes.onAdded(listener), addNote(world));
    },
  },
  'a loop over events': {
    covers: ['Subscription'],
    outcomes: LIKE_A_LOOP,
    async open(own, world) {
      const events = new NotesClient(own, 'notes').onAdded();
      await events.ready;
      return probeLoop(events, addNote(world));
    },
  },
  'a live query': {
    covers: ['LiveQuery', 'getLiveQuery'],
    outcomes: ALWAYS_WORKS,
    open(own, world) {
      const query = getMap(own).live.get('live');
      onTestFinished(query.subscribe(() => undefined));
      const change = (text: string) => getMap(world.other).set('live', text);
      return { change, works: (text) => query.getSnapshot().value === text };
    },
  },
  'a live list': {
    covers: ['createLiveList'],
    outcomes: ALWAYS_WORKS,
    open(own) {
      const notes = new NotesClient(own, 'notes');
      const list = createLiveList(notes.page, { limit: 100 });
      onTestFinished(list.subscribe(() => undefined));
      const isListed = (text: string) => list.getSnapshot().items.some(({ value }) => value.text === text);
      return { works: (text) => isListed(text) || notes.add(text).then(() => false) };
    },
  },
  'the consumer of a named subscription': {
    covers: ['NamedSubscription', 'EventBatchContext'],
    outcomes: ['works', 'ends', 'works', 'works', 'ends'],
    async open(own, world) {
      const source = new NotesClient(own, 'journal');
      const named = new NamedSubscription(source, { name: 'all', events: ['onAdded'], whenFull: 'end' });
      const received: string[] = [];
      await named.create();
      const consuming = named.consume((events) => received.push(...events.map(({ value }) => value)));
      const works = (text: string) => received.includes(text);
      const change = (text: string) => new NotesClient(world.other, 'journal').add(text);
      return { change, works, hasEnded: watchFailure(consuming) };
    },
  },
  'the wait for a workflow': {
    covers: ['WorkflowClient'],
    outcomes: ['works', 'works', 'works', 'ends', 'ends'],
    async open(own) {
      const bill = BillClient.entities(own, 'bills').get('1');
      await bill.start('slow', []);
      const isRunning = async () => (await bill.status())?.state === 'running';
      return { works: isRunning, hasEnded: watchFailure(bill.result()) };
    },
  },
  'the calls of a service': {
    covers: ['ServiceClient', 'ClusterNode'],
    outcomes: ALWAYS_WORKS,
    open: (own) => probeCalls((text) => new GreeterClient(own, 'greeter').greet(text)),
  },
  'the stream of a service': {
    covers: [],
    // A stream ends with its socket, which Ada also loses before the overflow.
    outcomes: LIKE_A_LOOP,
    async open(own) {
      const items = new GreeterClient(own, 'greeter').wait()[Symbol.asyncIterator]();
      await items.next();
      return { works: () => true, hasEnded: watchFailure(items.next()) };
    },
  },
  'a member': {
    covers: ['Member'],
    outcomes: ENDS_WITH_THE_USER,
    async open(own, { cluster }) {
      const member = await Member.join(own, { address: 'host', clock: cluster.clock });
      member.on('ended', () => undefined);
      return { works: () => member.lease.isValid, hasEnded: () => member.end !== undefined };
    },
  },
  'an observer': {
    covers: ['Observer', 'MemberRegistryClient'],
    outcomes: LIKE_A_CALLBACK,
    async open(own, world) {
      const observer = await Observer.open(own);
      let gapCount = 0;
      observer.onReset(() => gapCount++);
      return {
        change: (text) => joinForGood(world, text, `group-${text}`),
        works: (text) => observer.groupLeader(`group-${text}`)?.address === text,
        hasEnded: watchEnd(observer.ended),
        countGaps: () => gapCount,
      };
    },
  },
  'a ring': {
    covers: ['ShardRing', 'ShardWeightsClient'],
    outcomes: ENDS_WITH_THE_USER,
    async open(own, world) {
      const ring = await ShardRing.open(own, { group: 'ring', weights: 'weights' });
      return {
        change: (text) => joinForGood(world, text, 'ring', text),
        works: (text) => ring.state.ring.members.some(({ id }) => id === text),
        hasEnded: watchEnd(ring.ended),
      };
    },
  },
  'a callback for a prefix of a map': {
    covers: [],
    outcomes: LIKE_A_CALLBACK,
    open: (own, world) =>
      probeCallback(
        (listener) => getMap(own).onPrefixChanged('called/', listener),
        (text) => getMap(world.other).set('called/1', text),
      ),
  },
  'a loop over a prefix of a map': {
    covers: [],
    outcomes: LIKE_A_LOOP,
    async open(own, world) {
      const changes = getMap(own).onPrefixChanged('looped/');
      await changes.ready;
      return probeLoop(changes, (text) => getMap(world.other).set('looped/1', text));
    },
  },
  'an ephemeral entry': {
    covers: ['ReplicatedMapClient'],
    outcomes: ENDS_WITH_THE_USER,
    open: (own, world) =>
      probeEntry(own, world, 'listed', (map) => map.set('listed', 'up', { ephemeral: true })),
  },
  'an ephemeral entry with a condition': {
    covers: [],
    outcomes: ENDS_WITH_THE_SESSION,
    open: (own, world) =>
      probeEntry(own, world, 'claim', (map) => map.setIfVersion('claim', 0, 'up', { ephemeral: true })),
  },
  'a callback for a set': {
    covers: ['ReplicatedSetClient'],
    outcomes: LIKE_A_CALLBACK,
    open: (own, world) =>
      probeCallback(
        (listener) => new ReplicatedSetClient(own, 'set').onAdded(listener),
        (text) => new ReplicatedSetClient(world.other, 'set').add(text),
      ),
  },
  'a callback for a value': {
    covers: ['ValueClient', 'CounterClient'],
    outcomes: LIKE_A_CALLBACK,
    open: (own, world) =>
      probeCallback(
        (listener) => new ValueClient(own, 'value').onChanged(listener),
        (text) => new ValueClient(world.other, 'value').set(text),
      ),
  },
  'a held lock': {
    covers: ['Lock', 'HeldLock', 'WorkSignals'],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own) {
      const lock = new Lock(own, 'locks', 'held');
      return probeHolder(await lock.acquire(), () => lock.holder());
    },
  },
  'the wait for a lock': {
    covers: [],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own, world) {
      await new Lock(world.other, 'locks', 'taken').acquire();
      const lock = new Lock(own, 'locks', 'taken');
      return { works: async () => (await lock.waiting()) === 1, hasEnded: watchFailure(lock.acquire()) };
    },
  },
  'a held permit': {
    covers: ['Semaphore', 'HeldPermits'],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own) {
      const semaphore = new Semaphore(own, 'semaphores', 'held', { permits: 1 });
      return probeHolder(await semaphore.acquire(), async () => (await semaphore.state())?.used);
    },
  },
  'a leadership': {
    covers: ['LeaderElection', 'Leadership'],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own) {
      const election = new LeaderElection(own, 'elections', 'led');
      return probeHolder(await election.campaign(), () => election.leader());
    },
  },
  'a callback for an election': {
    covers: [],
    outcomes: LIKE_A_CALLBACK,
    open: (own, world) =>
      probeCallback(
        (listener) => new LeaderElection(own, 'elections', 'seen').onLeaderChanged(listener),
        async (value) => {
          const leadership = await new LeaderElection(world.other, 'elections', 'seen').campaign({ value });
          await leadership.resign();
        },
      ),
  },
  'a party of a barrier': {
    covers: ['Barrier', 'BarrierEntry'],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own) {
      const barrier = new Barrier(own, 'barriers', 'entered', { parties: 1 });
      return probeHolder(await barrier.enter(), () => barrier.state());
    },
  },
  'the worker of a queue': {
    covers: ['Queue', 'HandledDelivery'],
    outcomes: ENDS_WITH_THE_USER,
    open(own, world) {
      const handled: unknown[] = [];
      const working = new Queue(own, 'queues', 'work').consume(({ item }) => void handled.push(item));
      const change = (text: string) => new Queue(world.other, 'queues', 'work').enqueue(text);
      return { change, works: (text) => handled.includes(text), hasEnded: watchFailure(working) };
    },
  },
  'the wait for the result of an item': {
    covers: [],
    outcomes: ENDS_WITH_THE_SESSION,
    async open(own) {
      const queue = new Queue(own, 'queues', 'idle');
      const { id } = await queue.enqueue('item', { keepResult: true });
      return { works: async () => Boolean(await queue.status(id)), hasEnded: watchFailure(queue.result(id)) };
    },
  },
  'a cron job': {
    covers: ['Cron', 'CronTask', 'CronRun'],
    outcomes: ENDS_WITH_THE_USER,
    async open(own, world) {
      let runCount = 0;
      await new Cron(own, 'cron').schedule('yearly', '0 0 1 1 *', () => runCount++).ready;
      return {
        change: () => new Cron(world.other, 'cron').trigger('yearly').then(() => (runCount = 0)),
        works: () => runCount > 0,
        hasEnded: () =>
          world.warnings.some((warning) => warning.startsWith('cron job yearly no longer runs')),
      };
    },
  },
  'a cache': {
    covers: ['Cache', 'Flight'],
    outcomes: ALWAYS_WORKS,
    open: (own) => probeCalls((text) => new Cache(own, 'store').getOrLoad(`cached ${text}`, () => text)),
  },
  'idempotency keys': {
    covers: ['IdempotencyKeys', 'idempotent'],
    outcomes: ALWAYS_WORKS,
    open: (own) => probeCalls((text) => new IdempotencyKeys(own, 'keys').run(`once ${text}`, () => text)),
  },
  'a rate limiter': {
    covers: ['RateLimiter', 'rateLimit'],
    outcomes: ALWAYS_WORKS,
    open(own) {
      const limiter = new RateLimiter(own, 'limits', 'calls', { limit: 10, windowMs: 1_000 });
      return probeCalls((text) => limiter.consume(text));
    },
  },
  'the stores of Keyv and of web sessions': {
    covers: ['KeyvStore', 'createSessionStore'],
    outcomes: ALWAYS_WORKS,
    open: (own) => probeCalls((text) => new KeyvStore(own, 'map').set('stored', text)),
  },
  'the adapter of Socket.IO': {
    covers: ['createAdapter'],
    outcomes: LIKE_A_CALLBACK,
    open(own, world) {
      const received: unknown[] = [];
      const servers = new Map<Cluster, Server>();
      const getServer = (connection: Cluster): Server => {
        const server =
          servers.get(connection) ?? new Server({ adapter: createAdapter(connection, 'channels') });
        servers.set(connection, server);
        return server;
      };
      getServer(own).on('said', (text: string) => received.push(text));
      onTestFinished(() => servers.forEach((server) => void server.of('/').adapter.close()));
      const countWarnings = (part: string) =>
        world.warnings.filter((warning) => warning.includes(part)).length;
      return {
        change: async (text) => getServer(world.other).serverSideEmit('said', text),
        works: (text) => received.includes(text),
        hasEnded: () => countWarnings('this server receives no more messages') > 0,
        countGaps: () => countWarnings('this server has missed messages'),
      };
    },
  },
  'the hook for events': {
    covers: ['useEvent'],
    // A mounted component subscribes again for the next user, so that is not a gap.
    outcomes: ['gap', 'gap', 'works', 'gap', 'works'],
    open(own, world) {
      const notes = new NotesClient(own, 'notes');
      const received: string[] = [];
      let gapCount = 0;
      const options = { onGap: () => gapCount++ };
      const hook = renderHook(
        () => useEvent(notes.onAdded, (text) => received.push(text), options),
        undefined,
      );
      return {
        change: addNote(world),
        works: (text) => received.includes(text),
        hasEnded: () => hook.current !== undefined,
        countGaps: () => gapCount,
      };
    },
  },
  'the hooks for live queries': {
    covers: [
      'useLive',
      'useSuspenseLive',
      'useLiveList',
      'useEditableList',
      'useCommand',
      'useAction',
      'useForm',
      'useConnection',
    ],
    outcomes: ALWAYS_WORKS,
    open(own, world) {
      const map = getMap(own);
      const hook = renderHook(() => useLive(map.get, 'shown'), undefined);
      const change = (text: string) => getMap(world.other).set('shown', text);
      return { change, works: (text) => hook.current.value === text };
    },
  },
};

/** Adds a member that needs no heartbeats during the test. */
async function joinForGood(world: World, address: string, group: string, id?: string): Promise<void> {
  const options = { address, groups: [group], timeoutMs: 3_600_000, clock: world.cluster.clock };
  await Member.join(world.other, id === undefined ? options : { ...options, id });
}

async function probeEntry(
  own: Cluster,
  world: World,
  key: string,
  set: (map: ReplicatedMapClient<string>) => Promise<unknown>,
): Promise<Probe> {
  const ended: string[] = [];
  getMap(own).onEphemeralEnded((endedKey) => ended.push(endedKey));
  await set(getMap(own));
  return {
    works: async () => (await getMap(world.other).getEntry(key))?.isEphemeral === true,
    hasEnded: () => ended.includes(key),
  };
}

/** The public names of clients that keep nothing in a cluster: plain calls, pure functions, constants and errors. */
export const WITHOUT_STATE: readonly string[] = `
  BrokenBarrier CONFIGURATION_NAME ConfigurationClient confirmLeaving countSlots DecoraftError deleteNamedSubscription findCluster
  fromRunError getHttpStatus getMovedRanges getSlot HashRing HEALTH_SERVICE HealthClient IdempotencyConflict
  isRejected listNamedSubscriptions MASTER_NAME MasterClient MEMBER_REGISTRY_NAME NEXT_STEP onAbort runDisposer
  REFLECTION_SERVICE ReflectionClient Secret skipNamedEvent SLOT_COUNT StaleReceipt toLogValue UnrecoverableError
  clearErrors ignoreRepeats useLeaveWarning webSocketDialer`
  .trim()
  .split(/\s+/);
