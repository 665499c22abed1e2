/** A node of the marketplace, with the options in `BENCH_OPTIONS`. `release.ts` builds and starts it. */
import { startNode } from 'decoraft/server';
import { machines } from './generated/server.js';

await startNode({
  ...(JSON.parse(process.env['BENCH_OPTIONS']!) as object),
  insecure: true,
  machines,
});
