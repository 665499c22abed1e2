import type { Cluster } from 'decoraft/client';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { BookingClient } from '../bookings/generated/booking.client.js';
import { Booking, Cashier, Venue } from '../bookings/generated/operations.js';
import { type Order, type Plan, Sales } from '../bookings/sales.js';
import { excuse } from '../clients.js';
import type { Feature } from '../feature.js';

const USER_LIFE_MS = 500;
const PLANS: readonly Plan[] = [
  { calls: ['pay', 'start'], answers: ['paid'], timeoutMs: 0 },
  { calls: ['pay', 'start', 'think', 'start'], answers: ['paid'], timeoutMs: 500 },
  { calls: ['pay', 'start', 'think', 'cancel'], answers: ['paid', 'Cancelled'], timeoutMs: 500 },
  { calls: ['start', 'think', 'pay'], answers: ['paid', 'DeadlineExceeded'], timeoutMs: 300 },
  {
    calls: ['start', 'think', 'cancel', 'pay'],
    answers: ['Cancelled', 'DeadlineExceeded'],
    timeoutMs: 2_000,
  },
];

/** Buyers compete for seats, and pay through a faulty provider. `bookings/sales.ts` has the checks. */
export const workflows: Feature = {
  name: 'workflows',
  needs: ['entities'],
  create({ has, note, random }) {
    const sales = new Sales(random, 4);
    return {
      machines: { bookings: () => entities(Booking), venues: () => entities(Venue) },
      services: { cashier: () => new Cashier((charge) => sales.provider.post(charge).finally(note)) },
      use({ client, sleep, spawn }) {
        const think = () => new Promise((resolve) => setTimeout(resolve, choose(random, [0, 100, 400])));
        const buy = (buyer: Cluster, order: Order) =>
          sales.buy(BookingClient.entities(buyer, 'bookings').get(order.id), order, think);
        return {
          async round() {
            const order = sales.draw(PLANS);
            if (!has('quotas') || random() < 0.5) return buy(client, order);
            // The run continues under the quotas of a user who has left.
            const token = JSON.stringify({ id: order.id, roles: [] });
            const user = spawn((buyer) => excuse(() => buy(buyer, order)), {
              token,
              sessionTimeoutMs: 5_000,
            });
            await sleep(USER_LIFE_MS);
            user.kill();
          },
        };
      },
      audit: async (client) => void (await sales.audit(client)),
      restored: async () => void (sales.isRestored = true),
    };
  },
};
