import type { Cluster } from 'decoraft/client';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Agency } from '../bookings/agency.js';
import { Cashier, Leg, Tour, Venue } from '../bookings/generated/operations.js';
import { RETENTION_MS } from '../bookings/tour.machine.js';
import { excuse } from '../clients.js';
import { Caller, check, type Feature } from '../feature.js';

const USER_LIFE_MS = 300;
const EXPIRY_SLACK_MS = 5_000;

/**
 * Workflows with children, races, undos and a bug, which an operator pauses, aborts and upgrades.
 * `bookings/agency.ts` has the checks.
 */
export const sagas: Feature = {
  name: 'sagas',
  needs: ['entities'],
  create(run) {
    const { count, draws, has, note, random } = run;
    const agency = new Agency(run);
    const awaitsExpiry = draws.sometimes('runExpiry', 0.15) > 0;
    let ended: readonly string[] | undefined;
    return {
      machines: {
        tours: () => entities(Tour),
        legs: () => entities(Leg),
        'tour-venues': () => entities(Venue),
      },
      services: { till: () => new Cashier((charge) => agency.provider.post(charge).finally(note)) },
      use: ({ client, sleep, spawn }) => ({
        async round() {
          const trip = agency.draw();
          if (has('quotas') && random() < 0.5) {
            // The run and its children continue under the quotas of a user who has left.
            const token = JSON.stringify({ id: trip.id, roles: [] });
            const user = spawn((own) => excuse(() => agency.start(own, trip)), {
              token,
              sessionTimeoutMs: 5_000,
            });
            await sleep(USER_LIFE_MS);
            user.kill();
          } else {
            await agency.start(client, trip);
          }
          for (const action of trip.actions) {
            await sleep(choose(random, [0, 100, 400]));
            await agency.act(client, trip.id, action);
          }
          await agency.repairAny(client);
        },
      }),
      async audit(client) {
        await agency.audit(client);
        if (!awaitsExpiry || agency.isRestored) return;
        if (!ended) {
          ended = await listRuns(client);
          await new Promise((resolve) => setTimeout(resolve, RETENTION_MS + EXPIRY_SLACK_MS));
        }
        const left = await listRuns(client);
        check(left.length === 0, 'runs-expire', `${left.join()} have outlived their retention`);
        for (const id of ended) count('expiry', id);
      },
      restored: async () => void (agency.isRestored = true),
    };
  },
};

async function listRuns(client: Cluster): Promise<readonly string[]> {
  const ids: string[] = [];
  for (const machine of ['tours', 'legs'])
    for await (const id of Caller.entities(client, machine).keys()) ids.push(id);
  return ids;
}
