import { useLive } from '@decoraft/react';
import { useEffect, useState } from 'react';
import { HOLD_MS, SHOWS } from '../catalog.js';
import { formatCents, formatDuration, formatOrderId } from './format.js';
import type { Shop } from './shop.js';
import { useCheckout } from './use-checkout.js';

export function Cart({ shop }: { shop: Shop }) {
  const all = useLive(shop.cart.list).value ?? [];
  const { error, isPaused, isPaying, paid, pay } = useCheckout(shop);
  const [card, setCard] = useState('tok_visa');
  const lastHeldMs = Math.max(...all.map(({ expiresMs }) => expiresMs - HOLD_MS));
  return (
    <section className="panel cart">
      <h2>Your cart</h2>
      {isPaused && <output data-state="pending">Your order is delayed. Please do not pay again.</output>}
      {isPaying && !isPaused && <output data-state="pending">Confirming your payment…</output>}
      {paid && paid.endedMs >= lastHeldMs && (
        <output data-state="paid">
          Order <a href="#orders">{formatOrderId(paid.result)}</a> is paid. Enjoy the show!
        </output>
      )}
      {error && <p role="alert">{error.plainMessage}</p>}
      {all.length === 0 && <p className="empty">Pick a seat. We hold it for {HOLD_MS / 60_000} minutes.</p>}
      {[...new Set(all.map(({ show }) => show))].map((show) => {
        const items = all.filter((item) => item.show === show);
        const seats = items.map(({ seat }) => seat);
        return (
          <fieldset key={show} disabled={isPaying}>
            <small>{SHOWS.get(show)?.title}</small>
            {items.map(({ cents, expiresMs, seat }) => (
              <p key={seat} className="row">
                <b className="grow">Seat {seat}</b>
                {!isPaying && <Countdown untilMs={expiresMs} />}
                {formatCents(cents)}
              </p>
            ))}
            <select
              aria-label="Card"
              hidden={isPaying}
              value={card}
              onChange={({ target }) => setCard(target.value)}
            >
              <option value="tok_visa">Visa ···· 4242</option>
              <option value="tok_slow">Visa ···· 0077 (slow bank)</option>
              <option value="tok_flaky">Visa ···· 0119 (unreliable bank)</option>
              <option value="tok_declined">Visa ···· 0002 (declined)</option>
            </select>
            <button className="primary" onClick={() => void pay(show, seats, card)}>
              Pay {formatCents(items.reduce((sum, { cents }) => sum + cents, 0))}
            </button>
          </fieldset>
        );
      })}
    </section>
  );
}

function Countdown({ untilMs }: { untilMs: number }) {
  const [nowMs, setNowMs] = useState(Date.now);
  useEffect(() => {
    const timer = setInterval(() => setNowMs(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  return <small role="timer">{formatDuration(untilMs - nowMs)} left</small>;
}
