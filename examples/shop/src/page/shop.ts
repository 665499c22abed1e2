import { connect } from 'decoraft/client';
import { PEERS } from '../addresses.js';
import { createAppClient } from '../generated/client.js';

export type Shop = Awaited<ReturnType<typeof openShop>>;

export async function openShop(user: string) {
  const cluster = await connect(Object.values(PEERS), {
    // Only the dev server has this route. In production, your backend responds with the signed-in user's token.
    token: async () => (await fetch(`/@decoraft/token/${user}`)).text(),
    connectTimeoutMs: 60_000,
  });
  const app = createAppClient(cluster);
  // Commands wait for a minute while the page is offline.
  const { checkouts, lobbies, shows } = app.with({ timeoutMs: 60_000 });
  return { user, cluster, shows, cart: app.carts.get(user), orders: app.orders, checkouts, lobbies };
}
