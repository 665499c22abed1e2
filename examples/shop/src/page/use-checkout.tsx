import { useCommand, useLive } from '@decoraft/react';
import { fromRunError, Secret } from 'decoraft/client';
import { useState } from 'react';
import type { Shop } from './shop.js';

/** Follows the last checkout of this tab, also after a reload. */
export function useCheckout({ checkouts }: Shop) {
  const [id, setId] = useState(() => sessionStorage.getItem('checkout') ?? crypto.randomUUID());
  const status = useLive(checkouts.get(id).status).value;
  const pay = useCommand((show: string, seats: string[], card: string) => {
    const next = crypto.randomUUID();
    sessionStorage.setItem('checkout', next);
    setId(next);
    return checkouts.get(next).run(show, seats, new Secret(card));
  });
  const isPaused = status?.state === 'paused';
  return {
    isPaused,
    pay: pay.run,
    isPaying: status ? status.state === 'running' || isPaused : pay.isPending,
    paid: status?.state === 'completed' ? status : undefined,
    error: status ? 'error' in status && fromRunError(status.error) : pay.error,
  };
}
