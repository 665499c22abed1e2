import { createDeferred, getErrorMessage } from '../../base/index.js';
import { type HostPorts, listMembers, type RaftNode } from '../../host/index.js';

/** Fewer commands are replayed faster than a large state is written. */
const MIN_CLOSING_SNAPSHOT_COMMANDS = 1_000;
/** Below the 10 s after which Docker kills a process that it stops. */
const CLOSING_SNAPSHOT_TIMEOUT_MS = 5_000;

/** By server: resolves when all its closing groups have ended their leadership transfers. */
const closingTransfers = new WeakMap<object, Promise<unknown>>();

interface ClosingNode {
  readonly node: RaftNode;
  /** Identifies the groups that share a process. */
  readonly server: object;
  readonly ports: HostPorts;
  /** Whether an error or a removal has stopped the node in the meantime. */
  readonly hasStopped: () => boolean;
}

/**
 * Transfers leadership, then takes a snapshot that shortens the next start. The node still votes and
 * forwards.
 */
export async function prepareStop({ hasStopped, node, ports, server }: ClosingNode): Promise<void> {
  const transfer = transferLeadership(node, ports);
  closingTransfers.set(server, closingTransfers.get(server)?.then(() => transfer) ?? transfer);
  await transfer;
  if (hasStopped() || node.snapshots.replayLength < MIN_CLOSING_SNAPSHOT_COMMANDS) return;
  // After a failed transfer, the others elect a leader only when this one has stopped.
  if (node.isLeader && node.voters.length > 1) return;
  // Encoding a state would delay the transfers of other groups.
  await closingTransfers.get(server);
  await takeClosingSnapshot(node, ports);
  // The node may have been elected in the meantime.
  await transferLeadership(node, ports);
}

/** Best effort: the log contains everything. */
async function takeClosingSnapshot(node: RaftNode, { clock, logger }: HostPorts): Promise<void> {
  const timeout = createDeferred<never>();
  const timer = clock.after(CLOSING_SNAPSHOT_TIMEOUT_MS, () =>
    timeout.reject(new Error(`timed out after ${CLOSING_SNAPSHOT_TIMEOUT_MS} ms`)),
  );
  try {
    await Promise.race([node.snapshots.take(), timeout.promise]);
  } catch (thrown) {
    const reason = getErrorMessage(thrown);
    logger.log('warn', 'closed without a snapshot; the next start replays the log', { reason });
  } finally {
    timer.cancel();
  }
}

/** Best effort: otherwise the other nodes elect a leader after a timeout. */
async function transferLeadership(node: RaftNode, { logger }: HostPorts): Promise<void> {
  if (!node.isLeader || listMembers(node.members, node.status().configuration).length < 2) return;
  await node.leadership.transfer().catch((thrown: unknown) => {
    logger.log('info', 'closed without transferring leadership', {
      reason: getErrorMessage(thrown),
    });
  });
}
