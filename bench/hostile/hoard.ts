/**
 * `npm run bench -- hoard [USERS] [CONNECTIONS] [PATTERN]`: 200 users make a node hold all that their quotas allow, in each way in
 * turn, while an honest user keeps connecting and calling. The node has the heap limit that Node.js chooses under a
 * memory limit of 1 GiB. Every few seconds, the node's own count of the users' bytes is compared with
 * the memory that it holds after a collection. Exits with 1 if the node ends, exceeds the limit, fails the honest user,
 * or if the peaks of the two figures differ by more than a factor of three.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { rounded } from '../support/rounded.js';
import { HoardedNode, WAYS } from './hoarders.js';

const MEMORY_LIMIT_MIB = 1_024;
const HEAP_MIB = 512;
/** The node may still work on the requests after the users have sent them. */
const HOLD_MS = 5_000;
const HONEST_PAUSE_MS = 500;
/** Each measurement collects the whole heap twice. */
const MEASURE_EVERY_MS = 3_000;
const MAX_FACTOR = 3;
/** A node limits connections by their number, with `maxConnections`, and counts no bytes for them. */
const UNCOUNTED_WAY = 'idle connections';

// One connection stays below the quota, because the HTTP requests of a token take a further one.
const [users = '200', connections = '63', pattern = ''] = process.argv.slice(2);
for (const way of Object.keys(WAYS).filter((name) => new RegExp(pattern).test(name))) {
  await using node = await HoardedNode.start(HEAP_MIB);
  await node.serveHonestUser();
  const before = await node.measure();
  const progress = { isHoarding: true };
  void node
    .hoard(way, { users: Number(users), connections: Number(connections) })
    .then(() => pause(HOLD_MS))
    .then(() => (progress.isHoarding = false));
  const honest = { served: 0, failed: 0, longestMs: 0 };
  const peaks = { heldMiB: 0, countedMiB: 0, peakRssMiB: 0 };
  let measuredMs = performance.now();
  while (progress.isHoarding) {
    const startMs = performance.now();
    try {
      await node.serveHonestUser();
      honest.served += 1;
    } catch (thrown) {
      honest.failed += 1;
      console.log(String(thrown));
    }
    honest.longestMs = Math.max(honest.longestMs, performance.now() - startMs);
    await pause(HONEST_PAUSE_MS);
    if (progress.isHoarding && performance.now() - measuredMs < MEASURE_EVERY_MS) continue;
    const { countedMiB, heldMiB, peakRssMiB } = await node.measure();
    peaks.heldMiB = Math.max(peaks.heldMiB, heldMiB - before.heldMiB);
    peaks.countedMiB = Math.max(peaks.countedMiB, countedMiB);
    peaks.peakRssMiB = peakRssMiB;
    measuredMs = performance.now();
  }
  const factor = peaks.heldMiB / peaks.countedMiB;
  console.log(JSON.stringify(rounded({ way, ...peaks, factor, ...honest })));
  const isMiscounted = way !== UNCOUNTED_WAY && (factor > MAX_FACTOR || factor < 1 / MAX_FACTOR);
  if (honest.failed > 0 || peaks.peakRssMiB > MEMORY_LIMIT_MIB || isMiscounted) process.exitCode = 1;
}
