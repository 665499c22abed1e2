/** Tells whether a node is up to date in a group, for its readiness probe. */
import { type Clock, getErrorMessage, hasCode, withTimeout } from '../../base/index.js';
import type { RaftNode } from '../../host/index.js';
import type { GroupStatus } from '../group/group-status.js';

/** Below the second after which a probe of Kubernetes times out by default. */
export const READY_TIMEOUT_MS = 750;
/** A read that misses its probe but completes within this time shows a busy node, not a failed one. */
const MAX_READ_MS = 5_000;
/** How long such a read excuses later ones. Longer than the usual interval between probes. */
const BUSY_MS = 60_000;

/** In monotonic time. */
const busyUntilMs = new WeakMap<RaftNode, number>();

const timedOut = (limitMs: number) => (): Error =>
  new Error(`not confirmed as up to date within ${limitMs} ms`);

/**
 * Runs an empty linearizable read, like etcd: it proves that a majority works and that this node has caught
 * up. A busy node counts as up to date. Taking it out of service would overload the others, and a rolling
 * restart under load would never end.
 *
 * @returns The problem, within `timeoutMs`; `undefined` if there is none.
 */
export async function findLag(
  { awaitedCall, node, ports: { clock } }: GroupStatus,
  timeoutMs: number,
): Promise<string | undefined> {
  // A quiescent group has applied everything, and wakes by itself if a member fails.
  if (!node || node.isQuiescent) return undefined;
  // All members wait for the same call, and no read completes. If that made them unready, a load balancer would cut
  // off the operator and the other groups, and a rolling restart would never end.
  if (awaitedCall && node.status().commit >= awaitedCall.position.index) return undefined;
  try {
    await withTimeout(clock, timeoutMs, runRead(node, clock), timedOut(READY_TIMEOUT_MS));
    return undefined;
  } catch (thrown) {
    if (hasCode(thrown, 'Overloaded') || isBusy(node, clock)) return undefined;
    return `${getErrorMessage(thrown)}; ${node.replica.appliedIndex} entries are applied`;
  }
}

/** May outlast its probe. Its outcome then tells the next probes whether the node is busy. */
async function runRead(node: RaftNode, clock: Clock): Promise<void> {
  const startMs = clock.monotonicMs();
  const caller = { isAwaited: true };
  try {
    await withTimeout(clock, MAX_READ_MS, node.reads.linearize('round', caller), timedOut(MAX_READ_MS));
    const endMs = clock.monotonicMs();
    if (endMs - startMs >= READY_TIMEOUT_MS) busyUntilMs.set(node, endMs + BUSY_MS);
  } catch (thrown) {
    busyUntilMs.delete(node);
    throw thrown;
  } finally {
    caller.isAwaited = false;
  }
}

function isBusy(node: RaftNode, clock: Clock): boolean {
  return clock.monotonicMs() < (busyUntilMs.get(node) ?? -Infinity);
}
