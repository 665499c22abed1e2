import { isDeepStrictEqual } from 'node:util';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { ATTEMPTS, createShelves, type Shelves } from '../../../toolkit/state-machine/read-only/attempts.js';
import { call, check, type Feature } from '../feature.js';
import { Cabinet } from '../machines/generated/operations.js';

const CABINETS = ['c0', 'c1'];
const NAMES = [...ATTEMPTS.keys()];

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
