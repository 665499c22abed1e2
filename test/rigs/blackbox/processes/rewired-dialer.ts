import { type Dialer, webSocketDialer } from 'decoraft/internal/rpc';
import type { Routes } from './names.js';

/** Connects through the addresses in `routes`. This lets all parties use the same addresses for the nodes. */
export function rewired(routes: Routes): Dialer {
  const dialer = webSocketDialer();
  return {
    dial: (address, events, options) => {
      const route = routes[address];
      if (route === undefined) throw new Error(`no route to ${address}`);
      return dialer.dial(route, events, options);
    },
  };
}
