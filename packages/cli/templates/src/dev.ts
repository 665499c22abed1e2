/** The single node of `npm run dev`. It has the address of node a, and its own data in `data/dev`. */
import { peers } from './peers.js';

process.env['DECORAFT_ID'] = 'dev';
process.env['DECORAFT_PEERS'] = `dev=${peers.a}`;
// `open` lets the users of this computer into the console without a token.
process.env['DECORAFT_CONSOLE'] ??= 'open';

await import('./node.js');
console.log(`Console: http://${peers.a}/console`);
