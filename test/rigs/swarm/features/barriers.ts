import { Barriers } from '@decoraft/collections';
import { Barrier, BrokenBarrier } from '@decoraft/collections/client';
import { integerBetween } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';

const PARTIES = 3;

/** A barrier opens for its number of parties in each generation, and lets them leave only together. */
export const barriers: Feature = {
  name: 'barriers',
  create({ note }) {
    /** By generation: the number of parties that have entered, and of those that have begun to leave. */
    const generations = new Map<number, { entered: number; leaving: number }>();
    return {
      machines: { barriers: () => new Barriers() },
      use({ client, random, sleep }) {
        const barrier = new Barrier(client, 'barriers', 'gate', { parties: PARTIES });
        async function pass(): Promise<void> {
          const party = await barrier.enter({ waitMs: integerBetween(random, 1, 5_000) });
          const { generation } = party;
          const counts = generations.get(generation) ?? { entered: 0, leaving: 0 };
          generations.set(generation, counts);
          const describe = (): string => `generation ${generation} has ${JSON.stringify(counts)}`;
          counts.entered += 1;
          check(counts.entered <= PARTIES, 'parties-stay-together', describe());
          if (counts.entered === PARTIES) note();
          await sleep(random() * 50);
          counts.leaving += 1;
          await party.leave({ waitMs: 20_000 });
          check(
            counts.leaving === counts.entered,
            'parties-stay-together',
            `a party has left, but ${describe()}`,
          );
        }
        return {
          round: () =>
            pass().catch((thrown: unknown) => {
              if (!(thrown instanceof BrokenBarrier)) throw thrown;
            }),
        };
      },
    };
  },
};
