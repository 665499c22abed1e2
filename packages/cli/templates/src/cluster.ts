/** Starts all nodes on this computer, one process each. Ctrl+C stops them. */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { peers } from './peers.js';

// Listen first: a signal during the start must not leave nodes running.
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.on(signal, () => {
    for (const node of nodes) node.kill('SIGTERM');
    // A node in an endless loop cannot handle SIGTERM, and would keep its port.
    setTimeout(() => {
      for (const node of nodes) node.kill('SIGKILL');
    }, 10_000).unref();
  });
}

const nodeFile = fileURLToPath(new URL('./node.ts', import.meta.url));
const list = Object.entries(peers).map(([id, address]) => `${id}=${address}`);
const nodes = Object.keys(peers).map((id) =>
  spawn(process.execPath, ['--import', 'tsx', nodeFile], {
    stdio: 'inherit',
    // `open` lets the users of this computer into the console without a token.
    env: { DECORAFT_CONSOLE: 'open', ...process.env, DECORAFT_ID: id, DECORAFT_PEERS: list.join() },
  }),
);
console.log(`Console: http://${peers.a}/console`);
