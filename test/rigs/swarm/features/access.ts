import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, createViolation, type Feature } from '../feature.js';
import { Door } from '../machines/generated/operations.js';

const VISIT_MS = 1_000;

/** A user loses and regains access, and never sees the state in between. */
export const access: Feature = {
  name: 'access',
  needs: ['quotas'],
  create: ({ fail, note }) => ({
    machines: { doors: () => entities(Door) },
    use({ client, random, sleep, spawn }) {
      async function visit(guest: Cluster, key: string): Promise<void> {
        const door = call(guest, 'doors', key);
        const see = (isOpen: unknown): void =>
          isOpen ? note() : fail(createViolation('access-holds', `a user has seen ${key} closed`));
        try {
          await door.listen('onTurned', see);
          for (; ; await sleep(100)) see(await (random() < 0.5 ? door.run('knock') : door.read('look')));
        } catch (thrown) {
          if (!hasCode(thrown, 'PermissionDenied', 'Overloaded')) throw thrown;
        }
      }
      return {
        async round() {
          const key = choose(random, ['d0', 'd1', 'd2', 'd3']);
          const token = JSON.stringify({ id: 'guest', roles: [] });
          const user = spawn((guest) => visit(guest, key), { token, sessionTimeoutMs: 5_000 });
          await sleep(VISIT_MS / 2);
          const turns = [1, 2, 3].map(() => call(client, 'doors', key).run('turn'));
          await Promise.allSettled([...turns, sleep(VISIT_MS / 2)]);
          user.kill();
        },
      };
    },
  }),
};
