import type { Unsubscribe } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import { EventSequence } from '../wallets/event-sequence.js';
import { KEYS } from '../wallets/wallet.js';

/** Subscriptions to wallets, which begin and end at any time. */
export const events: Feature = {
  name: 'events',
  needs: ['entities'],
  create: (run) => ({
    use({ client, name, random }) {
      const open = new Map<string, { sequence: EventSequence; unsubscribe: Unsubscribe }>();
      function dropOverflowed(): void {
        for (const [key, { unsubscribe }] of open) {
          const { status } = unsubscribe;
          if (status.kind !== 'ended') continue;
          const mayEnd = run.has('limits') && hasCode(status.reason, 'SubscriptionOverflow');
          check(mayEnd, 'gapless-events', `the subscription to ${key} has ended: ${String(status.reason)}`);
          open.delete(key);
        }
      }
      return {
        async round() {
          dropOverflowed();
          const key = choose(random, KEYS);
          const known = open.get(key);
          if (known && random() < 0.6) return;
          open.delete(key);
          if (known) return known.unsubscribe();
          const sequence = new EventSequence(run, `the subscriber ${name}`, key);
          const unsubscribe = await run.books
            .getWallet(client, key)
            .onChanged((count) => sequence.receive(count));
          open.set(key, { sequence: sequence.begin(), unsubscribe });
        },
        verify() {
          dropOverflowed();
          for (const { sequence } of open.values()) sequence.assertComplete();
        },
      };
    },
  }),
};
