import type { Cluster } from 'decoraft/client';
import { getDetail, getErrorMessage } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Echo, Pool, Relay, Sink } from '../../../toolkit/rpc/limits/generated/operations.js';
import { ATTACKERS, byAnyRoute, open, type Request, SHARED } from '../attacks.js';
import { check, createViolation, type Feature, sum } from '../feature.js';

const KEYS = [undefined, SHARED];
const ATTACKS_PER_ROUND = 2;
const LIFE_MS = 700;
const PAUSE_MS = 1_500;
/** Ada can fill these by herself: her killed clients count for a while, and requests pile up in a fault. */
const OWN_LIMITS = new Set<unknown>(['connections', 'sessions', 'calls', 'commands']);

/**
 * Part of every world with a hostile user. The attackers of `attacks.ts` take turns to press against their
 * limits. Ada uses the same machines by the same routes: no limit refuses her, and all her work runs.
 */
export const greed: Feature = {
  name: 'greed',
  create({ count, fail, random }) {
    const attackers = [...ATTACKERS];
    let turn = Math.floor(random() * attackers.length);
    let lastId = 0;
    let acceptedCount = 0;

    function send(client: Cluster, request: Request): Promise<unknown> {
      lastId += 1;
      return request({ client, id: `${lastId}`, random });
    }

    const act: Request = async (visit) => {
      const key = KEYS[Math.floor(random() * KEYS.length)];
      const kind = choose(random, ['store', 'schedule', 'send'] as const);
      await byAnyRoute({ kind, ...(key && { key }) })(visit);
      acceptedCount += 1;
    };

    function checkFailure(thrown: unknown): void {
      const quota = getDetail(thrown, 'quota');
      // Faults cause all other errors.
      if (quota && !OWN_LIMITS.has(quota))
        fail(createViolation('quotas-stop-one-user', getErrorMessage(thrown)));
    }

    /** Counts a message that names the limit of this attacker. */
    function countRefusal(user: string, message: string): void {
      const limit = ATTACKERS.get(user)?.limit;
      if (limit && new RegExp(`(?:\\d |quotas\\.)${limit}`).test(message)) count(limit, `${turn}`);
    }

    return {
      machines: {
        pool: () => new Pool(),
        paused: () => new Pool(),
        sinks: () => entities(Sink),
        relays: () => entities(Relay),
      },
      services: { echo: () => new Echo() },
      // A client retries some refusals by itself, so only the network shows them.
      observe({ detail = '' }) {
        const refusals = Buffer.from(detail)
          .toString('latin1')
          .matchAll(/"(eve-\w+)" ([\w ]+)/g);
        for (const [, user, message] of refusals) countRefusal(user!, message!);
      },
      use: ({ client: reader, sleep, spawn }) => ({
        async round() {
          const signIn = (id: string, requests: readonly Request[], onError: (thrown: unknown) => void) =>
            spawn((client) => Promise.all(requests.map((request) => send(client, request).catch(onError))), {
              token: JSON.stringify({ id, roles: [] }),
              sessionTimeoutMs: 5_000,
            });
          const users = [];
          const honestRequests = [act];
          for (let left = ATTACKS_PER_ROUND; left > 0; left--) {
            turn += 1;
            const [id, { clients = 1, press, probe, times }] = attackers[turn % attackers.length]!;
            const requests = Array.from({ length: times }, () => press);
            const onError = (thrown: unknown): void => countRefusal(id, getErrorMessage(thrown));
            users.push(...Array.from({ length: clients }, () => signIn(id, requests, onError)));
            if (probe) honestRequests.push(probe);
          }
          // Ada arrives when the attackers hold all that they can get.
          await sleep(LIFE_MS / 2);
          users.push(signIn('ada', honestRequests, checkFailure));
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
