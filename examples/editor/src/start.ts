/** Starts three nodes, two servers and the page. The documents stay in `data/`. */
import { servePage } from './page-server.js';
import { Processes } from './processes.js';

const PAGE_PORT = 2150;
const origin = `http://127.0.0.1:${PAGE_PORT}`;
const getAddress = (offset: number): string => `127.0.0.1:${PAGE_PORT + offset}`;

const processes = new Processes([1, 2, 3].map(getAddress), origin);
process.on('exit', () => processes.kill());
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit());
await servePage(PAGE_PORT, processes);
await processes.startNodes('data');
await Promise.all([4, 5].map((offset) => processes.startServer(getAddress(offset))));
for (const [address, { pid }] of processes.running)
  console.log(`${processes.nodes.includes(address) ? 'node  ' : 'server'} ${address}, process ${pid}`);
console.log(`Open ${origin}/?user=ada`);
