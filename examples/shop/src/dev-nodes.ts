import type { NodeOptions } from 'decoraft/server';
import { PAYMENT_PORT, PEERS } from './addresses.js';
import { Payments } from './generated/operations.js';
import { machines } from './generated/server.js';

/** The nodes that Vite runs in development. They keep their state in `data/`. */
export default Object.keys(PEERS).map((id): NodeOptions => ({
  id,
  peers: PEERS,
  console: 'open',
  machines,
  services: { payments: new Payments(process.env['PAYMENT_URL'] ?? `http://127.0.0.1:${PAYMENT_PORT}`) },
}));
