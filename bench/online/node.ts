/** A node with the options in `BENCH_OPTIONS`. `../application/release.ts` builds and starts it. */
import { startNode } from 'decoraft/server';
import { machines } from './generated/server.js';

await startNode({ ...(JSON.parse(process.env['BENCH_OPTIONS']!) as object), machines });
