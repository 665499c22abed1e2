import { useLive } from '@decoraft/react';
import type { LiveSnapshot } from 'decoraft/client';
import { useState } from 'react';
import { SHOWS } from '../catalog.js';
import type { OrderDetails, OrderStatus } from '../order.machine.js';
import { formatCents, formatOrderId, formatTime } from './format.js';
import type { Shop } from './shop.js';

type Orders = LiveSnapshot<{ items: readonly { entity: string; value: OrderDetails }[] }>;

const NEWEST = { reverse: true, limit: 100 };

export function MyOrders({ shop }: { shop: Shop }) {
  const orders = useLive(shop.orders.byBuyer, { prefix: [shop.user], ...NEWEST });
  return (
    <main className="orders">
      <h1>My orders</h1>
      <OrderList orders={orders} />
    </main>
  );
}

export function AllOrders({ shop }: { shop: Shop }) {
  const [status, setStatus] = useState<OrderStatus>('paid');
  const orders = useLive(shop.orders.byStatus, { prefix: [status], ...NEWEST });
  return (
    <main className="orders">
      <h1>Box office</h1>
      <nav className="tabs" aria-label="Status">
        {(['paid', 'pending', 'declined'] as const).map((each) => (
          <button key={each} className="name" aria-current={each === status} onClick={() => setStatus(each)}>
            {each}
          </button>
        ))}
      </nav>
      <OrderList orders={orders} />
    </main>
  );
}

function OrderList({ orders }: { orders: Orders }) {
  if (orders.error) return <p role="alert">{orders.error.plainMessage}</p>;
  if (orders.value?.items.length === 0) return <p className="panel empty">No orders yet.</p>;
  return orders.value?.items.map(({ entity, value: { buyer, cents, seats, show, status, timeMs } }) => (
    <article key={entity} className="panel">
      <div>
        <h2>{SHOWS.get(show)?.title}</h2>
        {seats.join(', ')}
      </div>
      <b>{formatCents(cents)}</b>
      <small>
        {formatOrderId(entity)} · <span className="name">{buyer}</span> · {formatTime(timeMs)}
      </small>
      <span className="badge name" data-state={status}>
        {status}
      </span>
    </article>
  ));
}
