import type { Unsubscribe } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { check, createViolation, type Feature } from '../feature.js';
import { EventSequence } from '../wallets/event-sequence.js';
import { KEYS } from '../wallets/wallet.machine.js';

/** Subscriptions to wallets, which begin and end at any time. */
export const events: Feature = {
  name: 'events',
  needs: ['entities'],
  create: (run) => ({
    use({ client, name, random }) {
      const open = new Map<string, { sequence: EventSequence; unsubscribe: Unsubscribe }>();
      function checkOpen(): void {
        for (const [key, { unsubscribe }] of open) {
          const { status } = unsubscribe;
          const reason = status.kind === 'ended' && String(status.reason);
          check(!reason, 'gapless-events', `the subscription to ${key} has ended: ${reason}`);
        }
      }
      return {
        async round() {
          checkOpen();
          const key = choose(random, KEYS);
          const known = open.get(key);
          if (known && random() < 0.6) return;
          open.delete(key);
          if (known) return known.unsubscribe();
          const sequence = new EventSequence(run, `the subscriber ${name}`, key);
          const unsubscribe = await run.books
            .getWallet(client, key)
            .onChanged((count) => sequence.receive(count));
          unsubscribe.onGap((cause) => {
            if (run.has('limits') && hasCode(cause, 'SubscriptionOverflow')) sequence.restart();
            else run.fail(createViolation('gapless-events', `${key} has a gap: ${String(cause)}`));
          });
          open.set(key, { sequence: sequence.begin(), unsubscribe });
        },
        verify() {
          checkOpen();
          for (const { sequence, unsubscribe } of open.values()) {
            const mayBeInGap = run.has('limits') && unsubscribe.status.kind === 'resuming';
            if (!mayBeInGap) sequence.assertComplete();
          }
        },
      };
    },
  }),
};
