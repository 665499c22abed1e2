import type { Cluster } from 'decoraft/client';
import { getDetail, getErrorMessage, type LimitName, LIMITS } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Pool, Relay, Sink } from '../../limits/generated/operations.js';
import { PoolClient } from '../../limits/generated/pool.client.js';
import { RelayClient } from '../../limits/generated/relay.client.js';
import { SinkClient } from '../../limits/generated/sink.client.js';
import type { Action } from '../../limits/sink.machine.js';
import { check, createViolation, type Feature, sum } from '../feature.js';

export const GREEDY_QUOTAS = {
  entities: 12,
  storedBytes: 12_000,
  timers: 12,
  messages: 8,
  loggedBytes: 100_000,
};
const KEYS = [undefined, 'shared'];
const LIFE_MS = 700;
const PAUSE_MS = 1_500;
const GREEDY_ACTIONS: readonly Action[] = [
  { kind: 'store', length: 5_000 },
  { kind: 'schedule', length: 5 },
  { kind: 'send', length: 4_000 },
  { kind: 'throw', padding: 'x'.repeat(3_000) },
];

/** @param id Unique, for a new entity or run. */
type Route = (client: Cluster, action: Action, id: string) => Promise<unknown>;

const open = (client: Cluster, key?: string) =>
  key === undefined ? new PoolClient(client, 'pool') : SinkClient.entities(client, 'sinks').get(key);

/** The simulator's hostile client adds HTTP, and the limits of a node. */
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

/**
 * Part of every world with a hostile user. Eve presses against her quotas by commands, timers, messages, steps
 * and signals. Ada uses the same machines by the same routes: no limit refuses her, and all her work runs.
 */
export const greed: Feature = {
  name: 'greed',
  create({ count, fail, random }) {
    let lastId = 0;
    let acceptedCount = 0;

    function perform(client: Cluster, action: Action): Promise<unknown> {
      const key = KEYS[Math.floor(random() * KEYS.length)];
      lastId += 1;
      return choose(random, ROUTES)(client, { ...action, ...(key && { key }) }, `${lastId}`);
    }

    async function visit(client: Cluster, user: string, action: Action): Promise<void> {
      try {
        await perform(client, action);
        if (user === 'ada') acceptedCount += 1;
      } catch (thrown) {
        const quota = getDetail(thrown, 'quota') as LimitName | undefined;
        // Faults cause all other errors. The connections and sessions of killed clients also count for a while.
        if (!quota || (LIMITS[quota].keptBy === 'node' && quota !== 'loggedBytes')) return;
        if (user === 'ada') fail(createViolation('quotas-stop-one-user', getErrorMessage(thrown)));
        count(quota, `${lastId}`);
      }
    }

    return {
      machines: {
        pool: () => new Pool(),
        paused: () => new Pool(),
        sinks: () => entities(Sink),
        relays: () => entities(Relay),
      },
      use: ({ client: reader, sleep, spawn }) => ({
        async round() {
          const signIn = (id: string, actions: readonly Action[]) =>
            spawn(
              async (client) => void (await Promise.all(actions.map((action) => visit(client, id, action)))),
              {
                token: JSON.stringify({ id, roles: [] }),
                sessionTimeoutMs: 5_000,
              },
            );
          const users = [
            signIn('eve', GREEDY_ACTIONS),
            signIn('ada', [{ kind: choose(random, ['store', 'schedule', 'send'] as const) }]),
          ];
          await sleep(LIFE_MS);
          for (const user of users) user.kill();
          await sleep(PAUSE_MS);
        },
        async verify() {
          const ranCount = sum(await Promise.all(KEYS.map((key) => open(reader, key).count('ada'))));
          check(
            ranCount >= acceptedCount,
            'quotas-stop-one-user',
            `${ranCount} of Ada's ${acceptedCount} actions have run`,
          );
        },
      }),
    };
  },
};
