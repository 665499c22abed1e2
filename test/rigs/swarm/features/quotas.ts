import type { Cluster } from 'decoraft/client';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, isAboveLimit, listReplicas, sum } from '../feature.js';
import { Hoard } from '../machines/generated/operations.js';

const USERS = ['ada', 'eve'];
const QUOTAS = { entities: 7, timers: 4, messages: 60, workMs: 20 };
/** Each sends its messages to the next. */
const RING = ['r0', 'r1', 'r2', 'r3'];
const BOXES = ['b0', 'b1', 'b2', 'b3', 'b4', 'b5'];
/** One for each user. Receive messages that schedule so many timers that they wait for the quota. */
const SHELVES = ['s0', 's1'];
const LIFE_MS = 1_000;

const getNext = (key: string): string => RING[(RING.indexOf(key) + 1) % RING.length]!;

/** Two users share entities, reach their quotas and wait for turns and for room. Nothing is lost, or stays counted. */
export const quotas: Feature = {
  name: 'quotas',
  needs: ['entities'],
  create: ({ note }) => ({
    machines: { hoards: () => entities(Hoard) },
    security: { principals: [{ id: 'backend', roles: ['decoraft:admin'] }], access: { quotas: QUOTAS } },
    use({ random, sleep, spawn }) {
      async function work(client: Cluster, shelf: string): Promise<void> {
        const sender = choose(random, RING);
        const drawBox = () => call(client, 'hoards', choose(random, BOXES));
        const results = await Promise.allSettled([
          drawBox().run('order', shelf, choose(random, [3, 7])),
          call(client, 'hoards', sender).run('post', getNext(sender), choose(random, [1, 40, 70])),
          drawBox().run('addLater', choose(random, [0, 400, 1e9]), 'x', choose(random, [1, 5_000])),
          drawBox().run(choose(random, ['clear', 'remove'])),
        ]);
        for (const result of results)
          if (result.status === 'rejected' && !isAboveLimit(result.reason)) throw result.reason;
        await client.close();
      }
      return {
        async round() {
          const id = choose(random, USERS);
          const token = JSON.stringify({ id, roles: [] });
          const user = spawn((client) => work(client, SHELVES[USERS.indexOf(id)]!), {
            token,
            sessionTimeoutMs: 5_000,
          });
          await sleep(LIFE_MS);
          user.kill();
        },
      };
    },
    operate(stage) {
      if (listReplicas(stage).some(({ replica }) => replica.quotas.active.size > 0)) note();
    },
    async audit(client, stage) {
      const read = (key: string) => call(client, 'hoards', key).read<ReturnType<Hoard['read']>>('read');
      let existing = 0;
      for (const key of RING) {
        const [{ sent }, next] = await Promise.all([read(key), read(getNext(key))]);
        check(
          next.received.length === sent && next.received.every((number, at) => number === at + 1),
          'turns-keep-order',
          `${key} has sent ${sent} messages, but ${next.received.join()} ran`,
        );
        if (sent + next.sent > 0) existing += 1;
      }
      await Promise.all([...BOXES, ...SHELVES].map((key) => call(client, 'hoards', key).run('remove')));
      const used = (['entities', 'timers', 'messages'] as const)
        .map((holding) => getUsed(stage, holding))
        .join();
      check(
        used === `${existing},0,0`,
        'usage-is-exact',
        `${used} are counted for ${existing} idle entities`,
      );
    },
  }),
};

function getUsed(stage: Stage, holding: 'entities' | 'messages' | 'timers'): number {
  const leaders = listReplicas(stage).filter(({ isLeader }) => isLeader);
  return sum(leaders.flatMap(({ replica }) => USERS.map((user) => replica.quotas.getUsed(user, holding))));
}
