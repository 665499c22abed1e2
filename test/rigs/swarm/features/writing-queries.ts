import { isDeepStrictEqual } from 'node:util';
import { cmd, qry, StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { ATTEMPTS, createShelves, type Shelves } from '../../../state-machine/read-only/attempts.js';
import { call, check, type Feature } from '../feature.js';

const CABINETS = ['c0', 'c1'];
const NAMES = [...ATTEMPTS.keys()];

class Cabinet extends StateMachine {
  private shelves = createShelves();
  private visits = 0;

  /** Makes the next snapshot store the shelves as this replica has them in memory. */
  @cmd visit(): void {
    this.visits += 1;
  }

  @qry attempt(name: string): void {
    ATTEMPTS.get(name)!(this.shelves);
  }

  @qry contents(): Shelves {
    return this.shelves;
  }
}

defineOperations(
  Cabinet,
  '\nmachine Cabinet\ncmd visit(): void\nqry attempt(name: string): void\nqry contents(): unknown\n',
);

/** Queries try to change each kind of value. All of them fail, and the values stay. */
export const writingQueries: Feature = {
  name: 'writing-queries',
  needs: ['entities'],
  create: ({ note }) => ({
    machines: { cabinets: () => entities(Cabinet) },
    use: ({ client, random }) => ({
      async round() {
        const key = choose(random, CABINETS);
        const name = choose(random, NAMES);
        const cabinet = call(client, 'cabinets', key);
        await cabinet.run('visit');
        try {
          await cabinet.read('attempt', name);
          check(false, 'only-commands-write', `a query has returned after a write: ${name}`);
        } catch (thrown) {
          if (!hasCode(thrown, 'CommandRejected')) throw thrown;
        }
        note();
        await checkContents(client, key);
      },
    }),
    async audit(client) {
      for (const key of CABINETS) await checkContents(client, key);
    },
  }),
};

async function checkContents(client: Cluster, key: string): Promise<void> {
  const shelves = await call(client, 'cabinets', key).read<Shelves>('contents');
  check(isDeepStrictEqual(shelves, createShelves()), 'only-commands-write', `the cabinet ${key} has changed`);
}
