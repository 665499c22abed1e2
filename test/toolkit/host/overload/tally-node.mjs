/**
 * A node with a {@link Tally}: `node tally-node.mjs ID DATA_DIR PEERS_AS_JSON
 * [{"settings":…,"limits":…,"flushMs":…,"lifeMs":…}]`. `flushMs` delays every flush. The node exits after `lifeMs`,
 * even if its parent has died.
 */
import { readFileSync } from 'node:fs';
import { systemClock, systemRandom } from 'decoraft/internal/base';
import { durableStorage } from 'decoraft/parts';
import { assembleNode } from 'decoraft/server';
import { createFunctionService, stderrLogger } from 'decoraft/server';
import { slowDisk } from './slow-disk.mjs';
import { Tally } from './tally.mjs';

const [id, dataDir, peers, more = '{}'] = process.argv.slice(2);
const { flushMs = 0, lifeMs = 600_000, ...options } = JSON.parse(more);
setTimeout(() => process.exit(1), lifeMs);

let requested = 0;
let refused = 0;
const counting = (next) => async (request) => {
  if (request.method === 'query') requested += 1;
  try {
    return await next(request);
  } catch (error) {
    if (error.code === 'Overloaded') refused += 1;
    throw error;
  }
};

/**
 * On Linux, `maxRSS` starts at the size of the parent process, which depends on the tests that ran before.
 */
function getPeakKibibytes() {
  const status = process.platform === 'linux' ? readFileSync('/proc/self/status', 'utf8') : '';
  return Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? process.resourceUsage().maxRSS);
}

const state = () => {
  const peak = getPeakKibibytes() * 1_024;
  return { rss: process.memoryUsage.rss(), peak, requested, refused };
};

const description = {
  id,
  peers: JSON.parse(peers),
  machines: { tally: new Tally() },
  services: { probe: createFunctionService({ state }) },
  interceptors: [counting],
  onFatal: (error) => {
    console.log(`FAILED ${error?.stack ?? error}`);
    process.exit(1);
  },
  ...options,
};
const logger = stderrLogger();
const node = await assembleNode(description, {
  clock: systemClock,
  random: systemRandom,
  logger,
  storage: () => durableStorage(dataDir, { logger, ...(flushMs > 0 ? { disk: slowDisk(flushMs) } : {}) }),
  soon: (callback) => void setImmediate(callback),
});
node.raft.on('failed', (error) => console.log(`FAILED ${error?.stack ?? error}`));
console.log(`${id} listens on ${node.address}`);
