/** The attacks of `features/greed.ts`, one for each limit. */
import type { Cluster } from 'decoraft/client';
import type { LimitName, Random } from 'decoraft/internal/base';
import { KEYS_NAME, ONCE, toKeyedArguments } from 'decoraft/internal/protocol';
import type { Quotas } from 'decoraft/internal/rpc/server';
import { choose } from 'decoraft/internal/testing';
import { EchoClient } from '../../toolkit/rpc/limits/generated/echo.client.js';
import { PoolClient } from '../../toolkit/rpc/limits/generated/pool.client.js';
import { RelayClient } from '../../toolkit/rpc/limits/generated/relay.client.js';
import { SinkClient } from '../../toolkit/rpc/limits/generated/sink.client.js';
import type { Action } from '../../toolkit/rpc/limits/sink.machine.js';
import { toCall } from '../../toolkit/rpc/security/raw-user.js';

interface Visit {
  readonly client: Cluster;
  /** Unique for each request. */
  readonly id: string;
  readonly random: Random;
}

export type Request = (visit: Visit) => Promise<unknown>;

interface Attack {
  /** Replaces some of {@link SMALL_QUOTAS}, so that the attack reaches its own limit first. */
  readonly quotas?: Partial<Quotas>;
  /** The number of the attacker's clients; 1 by default. */
  readonly clients?: number;
  /** How often each client sends `press`, without waiting for replies. */
  readonly times: number;
  readonly press: Request;
  /** An honest user's request for the same room, unless its usual actions need that room anyway. */
  readonly probe?: Request;
}

/** The sink that all users share. */
export const SHARED = 'shared';

const SMALL_QUOTAS = { entities: 12, storedBytes: 12_000, timers: 12, messages: 8, loggedBytes: 100_000 };
const NOTHING: Action = { kind: 'nothing' };
const LARGE_FAILURE: Action = { kind: 'throw', padding: 'x'.repeat(3_000) };

/** @param id Unique, for a new entity or run. */
type Route = (client: Cluster, action: Action, id: string) => Promise<unknown>;

export const open = (client: Cluster, key?: string) =>
  key === undefined ? new PoolClient(client, 'pool') : SinkClient.entities(client, 'sinks').get(key);

/** The simulator's hostile client adds HTTP. */
const ROUTES: readonly Route[] = [
  (client, action) => open(client, action.key).act(action),
  (client, action) => open(client, action.key).actLater(action),
  (client, action, id) => open(client, id).tell(action),
  (client, action, id) => RelayClient.entities(client, 'relays').get(id).start([action]),
  async (client, action, id) => {
    const run = RelayClient.entities(client, 'relays').get(id);
    await run.start([]);
    await run.order(action);
  },
];

/** Returns a request that performs the action by a random route. */
export function byAnyRoute(action: Action): Request {
  return ({ client, id, random }) => choose(random, ROUTES)(client, action, id);
}

/** The same, in either the pool or the shared sink. */
function inAnyPlace(action: Action): Request {
  return (visit) => byAnyRoute(choose(visit.random, [action, { ...action, key: SHARED }]))(visit);
}

function callService(length: number): Request {
  return ({ client }) => new EchoClient(client, 'echo').print(length);
}

const sendCommand: Request = ({ client }) => open(client, 'idle').act(NOTHING);
const subscribe: Request = ({ client, id }) => open(client).onPublished(id, () => undefined);
const watch: Request = ({ client, id }) => open(client).live.count(id)[Symbol.asyncIterator]().next();

const sendWithKey: Request = ({ client, id }) => {
  const args = toKeyedArguments({ key: id, fingerprint: '', call: toCall('paused', 'act', NOTHING) });
  return client.command({ machine: KEYS_NAME, operation: ONCE.id, name: ONCE.name, args });
};

/** A text says why the swarm does not reach the limit. `limits/every-limit.slow.test.ts` reaches them all. */
const ATTACKS: Record<LimitName, Attack | string> = {
  connections: { quotas: { connections: 1 }, clients: 3, times: 1, press: sendCommand },
  calls: { quotas: { calls: 4 }, times: 16, press: callService(-1), probe: callService(1) },
  commands: 'its quota is constant, and real clients pace their commands: a burst of 400 stays below it',
  sessions: { quotas: { sessions: 2 }, clients: 3, times: 1, press: ({ client }) => client.confirmSession() },
  subscriptions: { quotas: { subscriptions: 4 }, times: 6, press: subscribe, probe: subscribe },
  liveQueries: { quotas: { subscriptions: 4 }, times: 6, press: watch, probe: watch },
  serviceSubscriptions: 'the services of the swarm have no events',
  // The arguments of a service call count while the call hangs.
  keptBytes: { quotas: { keptBytes: 600 }, times: 16, press: callService(-1), probe: callService(1) },
  workMs: 'work takes no virtual time, so a simulated node measures none',
  loggedBytes: {
    quotas: { loggedBytes: 10_000 },
    times: 6,
    async press(visit) {
      await Promise.allSettled([inAnyPlace(LARGE_FAILURE)(visit)]);
      // A node accepts a whole burst, and refuses the requests after it.
      await sendCommand(visit);
    },
  },
  argumentBytes: { quotas: { argumentBytes: 1_000 }, times: 2, press: inAnyPlace(LARGE_FAILURE) },
  serviceCalls: 'the simulator registers services without maxConcurrentCalls, so their room is infinite',

  entities: {
    quotas: { entities: 4 },
    times: 8,
    press: (visit) => byAnyRoute({ ...NOTHING, key: `new-${visit.id}` })(visit),
  },
  storedBytes: { times: 8, press: byAnyRoute({ kind: 'store', key: SHARED, length: 5_000 }) },
  machineBytes: { times: 8, press: byAnyRoute({ kind: 'store', length: 5_000 }) },
  entityBytes: 'it is at least 8 MiB, which would slow down every hostile seed',
  commandBytes: 'it is at least 8 MiB, which would slow down every hostile seed',
  keyBytes: { quotas: { storedBytes: 4_000 }, times: 12, press: sendWithKey, probe: sendWithKey },
  messages: {
    times: 6,
    async press(visit) {
      await inAnyPlace({ kind: 'send', length: 4_000 })(visit);
      // Small messages may leave as fast as they arrive. This one exceeds the quota by its size alone.
      await open(visit.client).act({ kind: 'send', length: 10_000 });
    },
  },
  timers: { times: 8, press: inAnyPlace({ kind: 'schedule', length: 5 }) },
  entityTimers: {
    quotas: { timers: 1_000, storedBytes: 1_000_000 },
    times: 2,
    // Only by command: a refused timer or message would schedule all these timers again at each retry.
    press: ({ client }) => open(client, SHARED).act({ kind: 'schedule', length: 300 }),
  },
  machineTimers: 'it takes 50,000 timers, or a group limit so small that it refuses other features',
  dueTimers: 'it takes thousands of failed timers, or a messageBytes so small that it refuses other features',
  signals: 'its room is constant, and 1,000 signals or 2 MiB in one run would slow down every hostile seed',
};

/** By user ID. Each attack has its own user, because a user at one limit could not reach the others. */
export const ATTACKERS = new Map(
  Object.entries(ATTACKS).flatMap(([limit, attack]) => {
    if (typeof attack === 'string') return [];
    const id: string = `eve-${limit}`;
    return [[id, { ...attack, limit, quotas: { ...SMALL_QUOTAS, ...attack.quotas } }] as const];
  }),
);
