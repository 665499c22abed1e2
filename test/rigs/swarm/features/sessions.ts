import type { Cluster } from 'decoraft/client';
import type { Feature } from '../feature.js';
import { KEYS } from '../wallets/wallet.machine.js';

/** Guests enter some wallets. Then they close their session, or are killed so that it expires. */
export const sessions: Feature = {
  name: 'sessions',
  needs: ['entities'],
  create: ({ books, note }) => ({
    use({ random, spawn }) {
      let guest: { kill(): void } | undefined;
      async function visit(client: Cluster): Promise<void> {
        const keys = KEYS.filter(() => random() < 0.25);
        await Promise.all(keys.map((key) => books.getWallet(client, key).enter()));
        note();
        setTimeout(() => void client.close(), random() * 2_000);
      }
      return {
        round() {
          if (guest && random() < 0.7) return;
          guest?.kill();
          guest = spawn(visit, { sessionTimeoutMs: 5_000 });
        },
        stop: () => guest?.kill(),
      };
    },
  }),
};
