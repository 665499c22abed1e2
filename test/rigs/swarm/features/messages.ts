import type { Random } from 'decoraft/internal/base';
import { choose, type WorkloadContext } from 'decoraft/internal/testing';
import { check, type Feature } from '../feature.js';
import type { Books } from '../wallets/books.js';
import { BANK, KEYS } from '../wallets/wallet.machine.js';

/** Few, so that messages of one pair are in flight together. */
const PAYEES = [BANK, ...KEYS.slice(0, 4)];
/** More hops than one entry runs. */
const LONG_ROUTE = 22;
/** With these features, a message may be unable to run. `waitForMessages` does not wait for such a message. */
const DELAYING_FEATURES = ['pauses', 'limits', 'teams'];

export function drawRoute(random: Random, longShare = 0): readonly string[] {
  const length = random() < longShare ? LONG_ROUTE : choose(random, [1, 1, 1, 2, 3, 7]);
  return Array.from({ length }, () => choose(random, PAYEES));
}

/** Payments that pass through chains of wallets, and fork on their way. */
export const messages: Feature = {
  name: 'messages',
  needs: ['entities'],
  create({ books, count, draws, has, note }) {
    const longShare = draws.number('longRouteShare', [0.05], [0, 0.5]);
    const mayWait = !DELAYING_FEATURES.some(has);
    const waitShare = draws.sometimes('messageWaitShare', mayWait ? 0.5 : 0, [0.2]);
    let waits = 0;
    return {
      use(context) {
        const sender = books.createSender(context, note, (wallet, number) =>
          wallet.add(context.name, number, 0, drawRoute(context.random, longShare)),
        );
        if (waitShare === 0) return sender;
        return {
          ...sender,
          async round() {
            await sender.round();
            if (context.random() >= waitShare) return;
            await checkWait(books, context);
            count('wait', String(waits++));
          },
        };
      },
    };
  },
};

/** After `waitForMessages`, the client's queries must show each payment that it has seen leave a wallet before. */
async function checkWait(books: Books, { client }: WorkloadContext): Promise<void> {
  const readPayees = () => Promise.all(PAYEES.map((key) => books.getWallet(client, key).read()));
  const before = await readPayees();
  await client.waitForMessages();
  const after = await readPayees();
  for (const [fromAt, from] of PAYEES.entries()) {
    for (const [toAt, to] of PAYEES.entries()) {
      const paid = before[fromAt]!.paid[to] ?? 0;
      const received = after[toAt]!.received[from]?.length ?? 0;
      check(
        received >= paid,
        'awaited-messages-have-run',
        `${to} has ${received} of ${paid} payments of ${from}`,
      );
    }
  }
}
