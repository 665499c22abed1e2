import { entities, type NodeOptions } from 'decoraft/server';
import { PAYMENT_PORT, PEERS } from './addresses.js';
import { Cart, Checkout, Lobby, Order, Payments, Show } from './generated/operations.js';

/** The nodes that Vite runs in development. They keep their state in `data/`. */
export default Object.keys(PEERS).map((id): NodeOptions => ({
  id,
  peers: PEERS,
  console: 'open',
  machines: {
    shows: entities(Show),
    carts: entities(Cart),
    orders: entities(Order),
    checkouts: entities(Checkout),
    lobbies: entities(Lobby),
  },
  services: { payments: new Payments(process.env['PAYMENT_URL'] ?? `http://127.0.0.1:${PAYMENT_PORT}`) },
}));
