import { connect } from 'decoraft/client';
import { PEERS } from '../addresses.js';
import { CartClient } from '../generated/cart.client.js';
import { CheckoutClient } from '../generated/checkout.client.js';
import { LobbyClient } from '../generated/lobby.client.js';
import { OrderClient } from '../generated/order.client.js';
import { ShowClient } from '../generated/show.client.js';

export type Shop = Awaited<ReturnType<typeof openShop>>;

export async function openShop(user: string) {
  const cluster = await connect(Object.values(PEERS), {
    // Only the dev server has this route. In production, your backend responds with the signed-in user's token.
    token: async () => (await fetch(`/@decoraft/token/${user}`)).text(),
    connectTimeoutMs: 60_000,
    onSessionExpired: 'renew',
  });
  // Commands wait for a minute while the page is offline.
  const options = { timeoutMs: 60_000 };
  return {
    user,
    cluster,
    shows: ShowClient.entities(cluster, 'shows', options),
    cart: CartClient.entities(cluster, 'carts').get(user),
    orders: OrderClient.entities(cluster, 'orders'),
    checkouts: CheckoutClient.entities(cluster, 'checkouts', options),
    lobbies: LobbyClient.entities(cluster, 'lobbies', options),
  };
}
