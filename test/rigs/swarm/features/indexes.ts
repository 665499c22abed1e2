import type { IndexPage } from 'decoraft/client';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { listEntities, readAll } from '../../../toolkit/state-machine/indexes/support.js';
import { Score } from '../catalog/generated/operations.js';
import { ScoreClient } from '../catalog/generated/score.client.js';
import { check, createViolation, type Feature, follow } from '../feature.js';

const ALL = { limit: 1_000 };
const FACT = 'indexes-match-entities';

/** An upgrade inverts the keys. */
const describe = (page: IndexPage<{ key: number }> | undefined): readonly string[] =>
  (page?.items ?? []).map(({ entity, key }) => `${entity}=${Math.abs(key)}`).toSorted();

/** Pages and live pages show each entity once, with its current key. */
export const indexes: Feature = {
  name: 'indexes',
  needs: ['entities'],
  create({ fail, note }) {
    let audited = '';
    return {
      machines: { scores: () => entities(Score) },
      use({ client, name, random }) {
        const scores = ScoreClient.entities(client, 'scores');
        const live = scores.live.ranking(ALL);
        /** Lacks an entity after a call with an unknown outcome, which may still happen. */
        const totals = new Map(Array.from('abcdef', (letter) => [`${name}/${letter}`, 0]));
        follow(live, fail, ({ value }) => {
          if (value && new Set(listEntities(value)).size < value.items.length)
            fail(createViolation(FACT, `a live page repeats an entity: ${describe(value).join()}`));
        });
        async function change([key, total]: readonly [string, number]): Promise<void> {
          totals.delete(key);
          await (total < 3 ? scores.get(key).add(1) : scores.get(key).clear());
          totals.set(key, (total + 1) % 4);
        }
        async function list(): Promise<void> {
          const { items } = await scores.ranking(ALL);
          const listed = describe({ items: items.filter(({ entity }) => totals.has(entity)) }).join();
          const written = [...totals]
            .flatMap(([key, total]) => (total > 0 ? `${key}=${total}` : []))
            .toSorted()
            .join();
          check(listed === written, FACT, `a page has ${listed}, not ${written}`);
          note();
        }
        return {
          round: () => (totals.size > 0 && random() < 0.6 ? change(choose(random, [...totals])) : list()),
          verify() {
            const shown = describe(live.current).join();
            check(shown === audited, 'live-queries-converge', `a live page has ${shown}, not ${audited}`);
          },
        };
      },
      async audit(client) {
        const scores = ScoreClient.entities(client, 'scores');
        const stored: string[] = [];
        for await (const key of scores.keys()) stored.push(`${key}=${await scores.get(key).total()}`);
        const listed = describe({
          items: await readAll((after) => scores.ranking({ after, limit: 5 })),
        }).join();
        audited = stored.toSorted().join();
        check(listed === audited, FACT, `the pages have ${listed}, not ${audited}`);
      },
    };
  },
};
