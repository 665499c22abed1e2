import { type Cluster, NamedSubscription } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import type { Feature } from '../feature.js';
import { EventSequence } from '../wallets/event-sequence.js';
import { WalletClient } from '../wallets/generated/wallet.client.js';
import { KEYS } from '../wallets/wallet.machine.js';

const subscribe = (client: Cluster, name: string) =>
  new NamedSubscription(WalletClient.entities(client, 'wallets'), {
    name,
    events: ['onChanged'],
    whenFull: 'refuse',
  });

/** Each client exports the events of all wallets, at times slowly. */
export const namedSubscriptions: Feature = {
  name: 'named-subscriptions',
  needs: ['entities'],
  create(run) {
    const batchMs = run.draws.sometimes('batchMs', 0.5, [200]);
    const names = new Set<string>();
    return {
      // Timers and messages would wait for the consumers of full subscriptions.
      async restored(client) {
        for (const name of names) await subscribe(client, name).delete();
      },
      use({ client, name, sleep }) {
        names.add(name);
        const named = subscribe(client, name);
        const sequences = new Map<string, EventSequence>();
        const stopping = new AbortController();
        let consuming: Promise<void> | undefined;
        let last = '';
        const consume = () =>
          named.consume(
            async (batch) => {
              // A batch may be repeated.
              for (const { key, position, value } of batch.filter((one) => one.position > last)) {
                last = position;
                sequences.get(key)!.receive(value);
              }
              await sleep(batchMs);
            },
            { signal: stopping.signal },
          );
        return {
          async round() {
            if (sequences.size > 0) return;
            try {
              await named.create();
            } catch (thrown) {
              // The first named subscription of a group needs a response from all its members.
              if (hasCode(thrown, 'SchemaMismatch')) return;
              throw thrown;
            }
            for (const key of KEYS)
              sequences.set(key, new EventSequence(run, `the consumer ${name}`, key).begin());
            consuming = consume().catch(run.fail);
          },
          verify: () => sequences.forEach((sequence) => sequence.assertComplete()),
          async leave() {
            stopping.abort();
            await consuming;
            // Without its consumer, the subscription would fill up, and hold up the last messages.
            await named.delete();
          },
        };
      },
    };
  },
};
