/** The node that Vite runs in development. It keeps its state in `data/`. */
import { startNode } from 'decoraft/server';
import { PAYMENT_PORT, PEERS } from './addresses.js';
import { Payments } from './generated/operations.js';
import { machines } from './generated/server.js';

const { address } = await startNode({
  id: 'dev',
  peers: PEERS,
  origins: [process.env['PAGE_ORIGIN']!],
  console: 'open',
  machines,
  services: { payments: new Payments(process.env['PAYMENT_URL'] ?? `http://127.0.0.1:${PAYMENT_PORT}`) },
});
console.log(`Console: http://${address}/console`);
