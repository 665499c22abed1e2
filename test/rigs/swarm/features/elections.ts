import { Elections } from '@decoraft/collections';
import { type LeaderChange, LeaderElection } from '@decoraft/collections/client';
import type { Cluster } from 'decoraft/client';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import { Holds } from '../holds.js';

const open = (client: Cluster) => new LeaderElection(client, 'elections', 'chief');

/** An election among clients has one leader per term, and its watchers see the terms only increase. */
export const elections: Feature = {
  name: 'elections',
  create({ note }) {
    const holds = new Holds('the election');
    return {
      machines: { elections: () => new Elections() },
      checks: [() => ({ ended: () => holds.assertExclusive() })],
      use({ client, name, random, sleep }) {
        const election = open(client);
        async function lead(): Promise<void> {
          const waitMs = integerBetween(random, 1, choose(random, [50, 3_000]));
          const termBefore = holds.lastToken;
          const leadership = await election.campaign({ value: name, waitMs });
          note();
          const resign = holds.add(
            { token: leadership.term, release: () => leadership.resign() },
            termBefore,
          );
          try {
            if (random() < 0.3) await leadership.proclaim(`${name} again`);
            await sleep(random() * 50);
          } finally {
            await resign();
          }
        }
        return {
          async round() {
            if (random() < 0.7) return lead();
            const changes: LeaderChange[] = [];
            const unsubscribe = await election.onLeaderChanged((change) => changes.push(change));
            try {
              await lead();
            } finally {
              await unsubscribe();
            }
            assertOrder(changes);
          },
        };
      },
      async audit(client) {
        const leadership = await open(client).campaign({ waitMs: 0 });
        check(await leadership.resign(), 'resources-return', 'a new leader has lost its term at once');
      },
    };
  },
};

function assertOrder(changes: readonly LeaderChange[]): void {
  const terms = changes.flatMap((change) => (change.kind === 'led' ? change.leader.term : []));
  const isRising = terms.every((term, at) => term >= (terms[at - 1] ?? 0));
  const isVacantTwice = changes.some(({ kind }, at) => kind === 'vacant' && changes[at - 1]?.kind === kind);
  check(isRising && !isVacantTwice, 'terms-rise', `a watcher received ${JSON.stringify(changes)}`);
}
