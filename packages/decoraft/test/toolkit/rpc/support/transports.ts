import { noopLogger } from '../../../../src/toolkit/base/index.js';
import { type Dialer, type Listener, memoryNetwork } from '../../../../src/toolkit/rpc/index.js';
import { listenLocally, webSocketListener } from '../../../../src/toolkit/rpc/server/websocket-listener.js';
import { webSocketDialer } from '../../../../src/toolkit/rpc/websocket-dialer.js';

export interface Transport {
  readonly dialer: Dialer;
  readonly listener: Listener;
}

/** All transports; each test must pass with every one. */
export const transports: readonly { readonly name: string; readonly create: () => Transport }[] = [
  {
    name: 'in memory',
    create() {
      const network = memoryNetwork();
      return { dialer: network, listener: network };
    },
  },
  {
    name: 'over WebSockets',
    create: () => ({
      dialer: webSocketDialer({ shortcut: false }),
      listener: webSocketListener({ origins: [], logger: noopLogger }),
    }),
  },
  {
    name: 'by the shortcut',
    create: () => ({
      dialer: webSocketDialer(),
      listener: listenLocally(webSocketListener({ origins: [], logger: noopLogger })),
    }),
  },
];
