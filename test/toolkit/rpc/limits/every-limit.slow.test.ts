/** For each limit in `LIMITS` and each route, Eve takes all that she can get, and then Ada must still work. */
import { type LimitName, LIMITS } from 'decoraft/internal/base';
import type { NodeDescription } from 'decoraft/internal/node';
import { KEYS_NAME, toKeyedArguments } from 'decoraft/internal/protocol';
import { callFunction } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { STREAM } from '../../../features/http/support.js';
import { defineUncompiled } from '../../../support/releases.js';
import { toCall } from '../security/raw-user.js';
import { Arena, createMachines, type Route, ROUTES, SERVICE_CALLS, type User } from './arena.js';
import { DownloadClient } from './generated/download.client.js';
import { EchoClient } from './generated/echo.client.js';
import { Pool } from './generated/operations.js';
import type { Action } from './sink.machine.js';

/** A spy on this class makes its commands take time. */
class SlowPool extends Pool {}
defineUncompiled(SlowPool);

interface Scene {
  readonly arena: Arena;
  readonly route: Route;
  readonly eve: User;
  readonly ada: User;
}

type Attack = (scene: Scene) => Promise<void>;

interface Row {
  /** The options with which Eve reaches the limit soon: by her own quota, or by her share of common room. */
  readonly cases: Readonly<Record<string, Partial<NodeDescription>>>;
  /** A text says why the route cannot reach the limit. */
  readonly routes: Readonly<Record<Route, Attack | string>>;
}

/** CI runs every third cell of each row, and `npm run test:long` the others. */
const CELLS_PER_SAMPLE = 3;
const ROUNDS = 16;
const NOTHING: Action = { kind: 'nothing' };
const NO_CLIENT = 'it runs inside the cluster, and only clients hold these';
const AS_COMMAND = 'a client sends a signal as a command';
const ONLY_CLIENTS = { timer: NO_CLIENT, message: NO_CLIENT, step: NO_CLIENT, signal: AS_COMMAND };

const ROWS: Record<LimitName, Row> = {
  connections: {
    cases: { quota: { quotas: { connections: 4 } }, share: { limits: { maxConnections: 20 } } },
    routes: {
      ...ONLY_CLIENTS,
      command: hold(/\d connections/, ({ token }, _round, arena) => arena.dial(token)),
      http: hold(/\d connections/, fetchWithNewToken),
    },
  },
  calls: {
    cases: { quota: { quotas: { calls: 6 } }, share: { limits: { maxServerCalls: 20 } } },
    routes: { ...ONLY_CLIENTS, ...hangInService(/6 calls|its share/) },
  },
  serviceCalls: {
    cases: { share: {} },
    routes: {
      ...everyRoute('a command cannot call a service'),
      ...hangInService(/calls of service/),
      async step({ ada, arena }) {
        // Each may take an eighth at most.
        for (const name of 'abcdefgh') {
          const user = await arena.signIn(name);
          await arena.cluster.during(Promise.all(range(5).map(() => user.download(1, -1))));
        }
        await arena.cluster.during(ada.download(1, 1).then((run) => run.result()));
        expect(arena.echo.hungCount).toBeGreaterThan(8);
        expect(arena.echo.hungCount).toBeLessThan(SERVICE_CALLS);
      },
    },
  },
  commands: {
    cases: { quota: {} },
    routes: {
      ...ONLY_CLIENTS,
      http: 'the node sends the commands through a client of its own, which retries at this limit',
      async command({ ada, arena }) {
        // Until a method has run, the leader keeps fewer of its commands in the log than the quota allows.
        await arena.cluster.during(ada.perform('command', NOTHING));
        const raw = await arena.cluster.during(arena.dial('eve'));
        const session = await arena.cluster.during(raw.openSession());
        const calls = range(100).map(() => toCall('pool', 'act', NOTHING));
        const batches = [1, 101, 201].map((sequence) =>
          raw.propose({ kind: 'command', origin: { session, sequence, acknowledged: 0 }, calls }),
        );
        const refused = expect(Promise.all(batches)).rejects.toThrow('256 commands');
        await arena.cluster.during(Promise.all([refused, ada.perform('command', NOTHING)]));
      },
    },
  },
  sessions: {
    cases: { quota: { quotas: { sessions: 4 } }, share: { groupLimits: { sessions: 16 } } },
    routes: {
      ...ONLY_CLIENTS,
      command: hold(/\d sessions/, async ({ token }, _round, arena) =>
        (await arena.dial(token)).openSession(),
      ),
      // A command only needs a brief session, which no limit refuses.
      http: hold(/\d sessions/, (user, round) =>
        user.fetch(`pool/onPublished?topic=${round}`, undefined, STREAM),
      ),
    },
  },
  subscriptions: {
    cases: { quota: { quotas: { subscriptions: 4 } }, share: { groupLimits: { subscriptions: 16 } } },
    routes: {
      ...ONLY_CLIENTS,
      command: hold(/\d subscriptions/, (user, round) =>
        user.open().onPublished(`${round}`, () => undefined),
      ),
      http: hold(/\d subscriptions/, (user, round) =>
        user.fetch(`pool/onPublished?topic=${round}`, undefined, STREAM),
      ),
    },
  },
  liveQueries: {
    cases: { quota: { quotas: { subscriptions: 4 } } },
    routes: {
      ...ONLY_CLIENTS,
      command: hold(/4 liveQueries/, (user, round) =>
        user.open().live.count(`${round}`)[Symbol.asyncIterator]().next(),
      ),
      http: hold(/4 liveQueries/, (user, round) => user.fetch(`pool/count?user=${round}`, undefined, STREAM)),
    },
  },
  serviceSubscriptions: {
    cases: { quota: { quotas: { subscriptions: 4 } } },
    routes: {
      ...ONLY_CLIENTS,
      command: hold(/4 serviceSubscriptions/, ({ client }, round) =>
        new EchoClient(client, 'echo').onPrinted(`${round}`, () => undefined),
      ),
      http: hold(/4 serviceSubscriptions/, (user, round) =>
        user.fetch(`echo/onPrinted?topic=${round}`, undefined, STREAM),
      ),
    },
  },
  keptBytes: {
    cases: { quota: { quotas: { keptBytes: 30_000 } } },
    routes: everyRoute(async (scene) => {
      const { cluster, leader, problems } = scene.arena;
      const deaf = await cluster.during(scene.arena.dial('eve'));
      const session = await cluster.during(deaf.openSession());
      const origin = { session, sequence: 1, acknowledged: 0 };
      await cluster.during(
        deaf.propose({ kind: 'subscribe', origin, ...toCall('pool', 'onPublished', 'eve') }),
      );
      await press(scene, [{ kind: 'publish', length: 40_000 }]);
      await expectAdaWorks(scene, { kind: 'publish' });
      await cluster.pass(12_000, 250);
      expect(problems.join()).toContain('30000 keptBytes');
      expect(leader.replica.sessions.get(session)).toBeUndefined();
    }),
  },
  workMs: {
    cases: {
      quota: {
        quotas: { workMs: 10 },
        get machines() {
          return createMachines(new SlowPool());
        },
      },
    },
    routes: everyRoute(async (scene) => {
      const { arena, eve } = scene;
      // `act` calls this method.
      const spy = vi.spyOn(SlowPool.prototype, 'count').mockImplementationOnce(() => (arena.workedMs += 90));
      onTestFinished(() => spy.mockRestore());
      await press(scene, [NOTHING]);
      const onServed = vi.fn<() => void>();
      eve
        .open()
        .count('eve')
        .then(onServed, () => undefined);
      await expectAdaWorks(scene, NOTHING);
      expect(onServed).not.toHaveBeenCalled();
    }),
  },
  loggedBytes: {
    cases: { quota: { quotas: { loggedBytes: 10_000 } } },
    routes: {
      ...everyRoute(fill(/10000 loggedBytes/, { ...NOTHING, padding: 'x'.repeat(2_000) }, 5)),
      async step({ ada, arena, eve }) {
        const before = arena.loggedBytes;
        await arena.cluster.during(eve.download(ROUNDS, 2_000));
        await arena.cluster.during(ada.download(ROUNDS, 1).then((run) => run.result()));
        expect(arena.problems.join()).toContain('slowing down the steps');
        expect(arena.loggedBytes - before).toBeLessThan(30_000);
      },
    },
  },
  argumentBytes: {
    cases: { quota: { quotas: { argumentBytes: 1_000 } } },
    routes: everyRoute(fill(/argumentBytes/, { ...NOTHING, padding: 'x'.repeat(2_000) }, 0)),
  },

  // Accepted work may fill twice a quota, or three quarters of a common room.
  entities: {
    cases: { quota: { quotas: { entities: 4 } } },
    routes: {
      ...everyRoute(async (scene) => {
        await press(
          scene,
          range(ROUNDS).map((round) => ({ ...NOTHING, key: `${round}` })),
        );
        await expectRefusal(scene, /4 entities/);
        expect(await countActions(scene, 'eve', '8')).toBe(0);
        await expectAdaWorks(scene, { ...NOTHING, key: 'new' });
      }),
      timer: 'a timer runs in its own entity, which exists already',
    },
  },
  storedBytes: {
    cases: {
      quota: { quotas: { storedBytes: 400_000 } },
      share: { settings: { maxSnapshotBytes: 1_700_000 } },
    },
    routes: everyRoute(fill(/\d storedBytes/, { kind: 'store', key: 'shared', length: 100_000 }, 8)),
  },
  machineBytes: {
    cases: { quota: { quotas: { storedBytes: 40_000 } }, share: { settings: { maxSnapshotBytes: 280_000 } } },
    routes: everyRoute(fill(/\d machineBytes/, { kind: 'store', length: 10_000 }, 8)),
  },
  entityBytes: {
    cases: { limit: { quotas: { storedBytes: 100e6, workMs: Infinity } } },
    routes: everyRoute(fill(/entityBytes/, { kind: 'store', key: 'shared', length: 6e6 }, 2)),
  },
  commandBytes: {
    cases: { limit: { quotas: { storedBytes: 100e6, workMs: Infinity } } },
    routes: everyRoute(fill(/commandBytes/, { kind: 'store', length: 17e6 }, 0)),
  },
  keyBytes: {
    cases: { quota: { quotas: { storedBytes: 8_000 } }, share: { settings: { maxSnapshotBytes: 70_000 } } },
    routes: {
      ...ONLY_CLIENTS,
      http: hold(/keyBytes/, (user, round) =>
        user.fetch('pool/act', { action: NOTHING }, { 'idempotency-key': `${round}` }),
      ),
      command: hold(/keyBytes/, async ({ token }, round, arena) => {
        const raw = await arena.dial(token);
        const origin = { session: await raw.openSession(), sequence: 1, acknowledged: 0 };
        const keyed = toKeyedArguments({
          key: `${round}`,
          fingerprint: '',
          call: toCall('pool', 'act', NOTHING),
        });
        const { outcome } = await raw.propose({
          kind: 'command',
          origin,
          calls: [toCall(KEYS_NAME, 'once', ...keyed)],
        });
        if (outcome.kind === 'error') throw new Error(outcome.message);
      }),
    },
  },
  messages: {
    cases: {
      quota: { quotas: { messages: 4 } },
      // The group's limit only stops clients. The quota stops accepted work.
      'share of the number': { groupLimits: { messages: 8 }, quotas: { messages: 7 } },
      'share of the bytes': { groupLimits: { messageBytes: 40_000 } },
    },
    routes: everyRoute(async (scene) => {
      await scene.arena.pause();
      // Timers may take a user to 16 messages, however low `messageBytes` is.
      const isLowered = scene.arena.leader.replica.limits.current.messageBytes === 40_000;
      const maxCount = isLowered && scene.route === 'timer' ? 16 : 15;
      await fill(/\d messages/, { kind: 'send', key: 'shared' }, maxCount)(scene);
    }),
  },
  timers: {
    cases: { quota: { quotas: { timers: 4 } } },
    routes: everyRoute(fill(/4 timers/, { kind: 'schedule', key: 'shared' }, 8)),
  },
  entityTimers: {
    cases: { share: {} },
    routes: everyRoute(fill(/entityTimers/, { kind: 'schedule', key: 'shared', length: 100 }, 7)),
  },
  machineTimers: {
    cases: { share: { groupLimits: { timers: 16 } } },
    routes: everyRoute(fill(/machineTimers/, { kind: 'schedule' }, 12)),
  },
  dueTimers: {
    cases: { share: { groupLimits: { messageBytes: 16 * 4_096 } } },
    routes: {
      ...everyRoute('only a timer becomes due, whatever has scheduled it'),
      async timer(scene) {
        await press(
          scene,
          range(ROUNDS).map(() => ({ kind: 'throw', key: 'shared' })),
        );
        const { count } = scene.arena.leader.replica.messages.list({ state: 'failed' });
        expect(count).toBeGreaterThan(0);
        expect(count).toBeLessThan(16);
        await expectAdaWorks(scene, { ...NOTHING, key: 'shared' });
      },
    },
  },
  signals: {
    cases: { share: {} },
    routes: everyRoute(async (scene) => {
      const { ada, arena, eve, route } = scene;
      const open = ({ client }: User) => DownloadClient.entities(client, 'downloads').get('shared');
      const length = 250_000;
      await arena.cluster.during(open(ada).start(1, -1));
      if (route === 'signal') for (const _ of range(10)) await arena.attempt(open(eve).note(length));
      else
        await press(
          scene,
          range(10).map(() => ({ kind: 'signal', length })),
        );
      await expectRefusal(scene, /its share.*signals/);
      await arena.cluster.during(open(ada).note(1_000));
    }),
  },
};

it('every setting belongs to a limit', () => {
  const settings = Object.values(LIMITS).flatMap((limit) => ('setting' in limit ? [limit.setting] : []));
  // A user cannot fill a timeout: see `security/session-quota.slow.test.ts`.
  expect(new Set([...settings, 'sessionTimeoutMs'])).toEqual(new Set(Object.keys(DEFAULT_QUOTAS)));
});

describe.each(Object.keys(LIMITS) as LimitName[])('%s', (name) => {
  const row = ROWS[name] as Row | undefined;
  const cells = Object.entries(row?.cases ?? {}).flatMap(([kind, options]) =>
    ROUTES.flatMap((route) => {
      const attack = row!.routes[route];
      return typeof attack === 'string' ? [] : [{ attack, kind, options, route }];
    }),
  );

  it('has a row', () => {
    expect(cells, `add ${name} to ROWS`).not.toEqual([]);
  });

  for (const [at, { attack, kind, options, route }] of cells.entries())
    it(
      `one user at its ${kind} by ${route} stops no other`,
      at % CELLS_PER_SAMPLE === 0 ? {} : { tags: 'long' },
      async () => {
        expect.hasAssertions();
        const arena = await Arena.start(options);
        await attack({ arena, route, eve: await arena.signIn('eve'), ada: await arena.signIn('ada') });
      },
    );
});

function everyRoute(cell: Attack | string): Row['routes'] {
  return { command: cell, http: cell, timer: cell, message: cell, step: cell, signal: cell };
}

function range(length: number): number[] {
  return Array.from({ length }, (_, at) => at);
}

/** Eve repeats an action, which may succeed `maxCount` times. Ada then performs a small one of the same kind. */
function fill(refusal: RegExp, action: Action, maxCount: number): Attack {
  return async (scene) => {
    await press(
      scene,
      range(Math.max(ROUNDS, maxCount + 1)).map(() => action),
    );
    await expectAdaWorks(scene, { ...action, length: 1, padding: '' });
    await expectRefusal(scene, refusal);
    expect(await countActions(scene, 'eve', action.key)).toBeLessThanOrEqual(maxCount);
  };
}

type Take = (user: User, round: number, arena: Arena) => Promise<unknown>;

/** Eve takes things until she is refused, and releases none. Ada then takes one. */
function hold(refusal: RegExp, take: Take): Attack {
  return async ({ ada, arena, eve }) => {
    for (let round = 0; round < 2 * ROUNDS && !refusal.test(arena.problems.join()); round++) {
      take(eve, round, arena).catch((thrown: unknown) => arena.problems.push(String(thrown)));
      await arena.cluster.pass(30);
    }
    expect(arena.problems.join()).toMatch(refusal);
    await arena.cluster.during(take(ada, 0, arena));
  };
}

function hangInService(refusal: RegExp): Record<'command' | 'http', Attack> {
  const getLength = ({ token }: User): number => (token === 'eve' ? -1 : 1);
  return {
    command: hold(refusal, async (user, _round, arena) =>
      callFunction((await arena.dial(user.token)).channel, 'echo', 'print', [getLength(user)]),
    ),
    http: hold(refusal, (user) => user.fetch('echo/print', { length: getLength(user) })),
  };
}

/** The node keeps a connection and a session for each token. */
function fetchWithNewToken(user: User, round: number): Promise<Response> {
  return user.fetch('pool/act', { action: NOTHING }, { authorization: `Bearer ${user.token},${round}` });
}

async function press({ arena, eve, route }: Scene, actions: Action[]): Promise<void> {
  if (route === 'step') await arena.attempt(eve.relay.start(actions));
  else for (const action of actions) await arena.attempt(eve.perform(route, action));
  // Work that has met a quota waits for the user's next turn.
  await arena.cluster.pass(1_400, 100);
}

/** Shows that Eve has reached this very limit. Accepted work reports that to the operator, or in its run. */
async function expectRefusal({ arena, eve }: Scene, refusal: RegExp): Promise<void> {
  const { messages } = arena.leader.replica;
  const letters = [messages.list({ state: 'waiting' }), messages.list({ state: 'failed' })];
  const errors = letters.flatMap(({ records }) => records.map(({ error }) => error));
  const run = await arena.cluster.during(eve.relay.status());
  expect(JSON.stringify([[...new Set(arena.problems)], errors, run])).toMatch(refusal);
}

async function expectAdaWorks(scene: Scene, action: Action): Promise<void> {
  const { cluster } = scene.arena;
  await cluster.during(scene.ada.perform(scene.route, action));
  await cluster.pass(200, 50);
  expect(await countActions(scene, 'ada', action.key), "Ada's action has run").toBe(1);
}

function countActions({ ada, arena }: Scene, user: string, key: string | undefined): Promise<number> {
  return arena.cluster.during(ada.open(key).count(user));
}
