import { entities, startNode } from 'decoraft/server';
import { Cart, Checkout, Lobby, Order, Payments, Show } from './generated/operations.js';

const paymentUrl = process.env['PAYMENT_URL'];
if (!paymentUrl) throw new Error('set PAYMENT_URL to the address of the payment provider');

await startNode({
  origins: process.env['PAGE_ORIGIN']?.split(',') ?? [],
  machines: {
    shows: entities(Show),
    carts: entities(Cart),
    orders: entities(Order),
    checkouts: entities(Checkout),
    lobbies: entities(Lobby),
  },
  services: { payments: new Payments(paymentUrl) },
});
