import { useCommand, useLive } from '@decoraft/react';
import { ROWS, SHOWS } from '../catalog.js';
import { formatCents } from './format.js';
import type { Shop } from './shop.js';

export function Seats({ shop, showId }: { shop: Shop; showId: string }) {
  const show = shop.shows.get(showId);
  const taken = useLive(show.seats).value;
  const items = useLive(shop.cart.list).value;
  const toggle = useCommand((seat: string) =>
    getState(seat) === 'yours' ? show.release(seat) : show.hold(seat),
  );

  function getState(seat: string) {
    if (items?.some((item) => item.show === showId && item.seat === seat)) return 'yours';
    return taken?.sold.includes(seat) ? 'sold' : taken?.held.includes(seat) ? 'held' : 'free';
  }

  return (
    <section className="panel hall" aria-busy={!taken}>
      <h1>{SHOWS.get(showId)?.title}</h1>
      <p className="stage">Stage</p>
      {ROWS.map(({ cents, name, seats }) => (
        <div key={name} className="seats">
          <small>{name}</small>
          {seats.map((seat) => (
            <button
              key={seat}
              name={seat}
              className={`seat ${getState(seat)}`}
              aria-label={`${seat}, ${getState(seat)}`}
              onClick={() => void toggle.run(seat)}
            >
              {seat.slice(1)}
            </button>
          ))}
          <small>{formatCents(cents)}</small>
        </div>
      ))}
      <p className="legend row">
        {['free', 'yours', 'held', 'sold'].map((state) => (
          <small key={state} className="name">
            <i className={`seat ${state}`} /> {state}
          </small>
        ))}
      </p>
      {toggle.error && <p role="alert">{toggle.error.plainMessage}</p>}
    </section>
  );
}
