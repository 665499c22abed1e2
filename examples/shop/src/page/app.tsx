import { useConnection } from '@decoraft/react';
import { useSyncExternalStore } from 'react';
import { SHOWS } from '../catalog.js';
import { Cart } from './cart.js';
import { Chat } from './chat.js';
import { signOut } from './login.js';
import { AllOrders, MyOrders } from './orders.js';
import { Seats } from './seats.js';
import type { Shop } from './shop.js';

export function App({ shop, isStaff }: { shop: Shop; isStaff: boolean }) {
  const route = useSyncExternalStore(onHashChange, () => location.hash.slice(1) || 'quorum');
  const connection = useConnection(shop.cluster) === 'connected' ? 'Live' : 'Offline';
  return (
    <>
      <header className="row">
        <p className="brand">Encore</p>
        <nav className="tabs grow">
          <a href="#" aria-current={SHOWS.has(route)}>
            Tickets
          </a>
          <a href="#orders" aria-current={route === 'orders'}>
            My orders
          </a>
          {isStaff && (
            <a href="#staff" aria-current={route === 'staff'}>
              Box office
            </a>
          )}
        </nav>
        <span role="status" className="badge" data-state={connection}>
          {connection}
        </span>
        <b className="name">{shop.user}</b>
        <button className="muted" onClick={signOut}>
          Sign out
        </button>
      </header>
      {SHOWS.has(route) && <Tickets shop={shop} showId={route} />}
      {route === 'orders' && <MyOrders shop={shop} />}
      {route === 'staff' && <AllOrders shop={shop} />}
    </>
  );
}

function Tickets({ shop, showId }: { shop: Shop; showId: string }) {
  return (
    <main className="tickets">
      <nav className="posters" aria-label="Shows">
        {[...SHOWS].map(([id, { date, genre, title }]) => (
          <a key={id} href={`#${id}`} aria-current={id === showId}>
            <span>{genre}</span>
            <b>{title}</b>
            <span>{date}</span>
          </a>
        ))}
      </nav>
      <Seats key={showId} shop={shop} showId={showId} />
      <aside>
        <Cart shop={shop} />
        <Chat key={showId} lobby={shop.lobbies.get(showId)} user={shop.user} />
      </aside>
    </main>
  );
}

function onHashChange(listener: () => void) {
  addEventListener('hashchange', listener);
  return () => removeEventListener('hashchange', listener);
}
