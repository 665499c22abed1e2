import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { check, type Feature } from '../feature.js';
import { Wallet } from '../wallets/generated/operations.js';
import { BANK, KEYS } from '../wallets/wallet.machine.js';

/** The wallets that most other features use, with plain commands and reads. */
export const wallets: Feature = {
  name: 'entities',
  create: ({ books, note }) => ({
    machines: { wallets: () => entities(Wallet), [BANK]: () => new Wallet() },
    checks: [() => ({ ended: () => books.assertCommands() })],
    audit: (client) => books.audit(client),
    use(context) {
      const { client, name, random } = context;
      const sender = books.createSender(context, note, (wallet, number) => wallet.add(name, number, 0, []));
      const lastReads = new Map<string, number>();
      async function read(key: string, consistency: 'linearizable' | 'session'): Promise<void> {
        const visible = books.commands.filter(
          (one) => one.key === key && (consistency === 'linearizable' || one.client === name),
        );
        const known = Math.max(lastReads.get(key) ?? 0, ...visible.map(({ count = 0 }) => count));
        const options = consistency === 'session' ? { consistency } : {};
        const count = await books.getWallet(client, key).with(options).count();
        check(
          count >= known,
          'fresh-reads',
          `a ${consistency} read of ${key} returned ${count} after ${known}`,
        );
        lastReads.set(key, count);
      }
      return {
        ...sender,
        round: () =>
          random() < 0.6
            ? sender.round()
            : read(choose(random, KEYS), choose(random, ['linearizable', 'session'])),
      };
    },
  }),
};
