/**
 * Waits until the messages that a group has accepted have run, also in the other parts of a split group.
 *
 * The wait has rounds. In each round, every part must finish what it had queued at the beginning. So each message
 * advances by at least one step: it reaches the next part, or it runs. The wait ends when no part has queued anything
 * since the round before. A busy group always has, so the wait also ends after enough rounds for the longest path.
 */
import { type Clock, DecoraftError, hasCode, sleep } from '../base/index.js';
import type { ChildGroup, QueueProgress, SlotRange, SplitInfo } from '../protocol/index.js';
import { type CallOptions, DEFAULT_TIMEOUT_MS } from './connection/options.js';

/** The longest chain of messages that the wait covers, where each is sent by the command of the one before. */
const MAX_CHAIN_LENGTH = 4;
const MAX_POLL_MS = 100;

/** A group, or one part of it. */
export interface QueueSource {
  /** The slots of this part and of its descendants. */
  readonly slots: SlotRange;
  readonly parent: QueueSource | undefined;
  /** Must be linearizable, and must make later queries of this part see at least the same state. */
  describe(options: CallOptions): Promise<SplitInfo>;
  /** Returns the same object for the same child. */
  getChild(child: ChildGroup): QueueSource;
}

/** The state of a part at the beginning of a round. */
interface Visit {
  readonly depth: number;
  readonly queues: readonly QueueProgress[];
}

/** See `Cluster.waitForMessages`. */
export async function waitForMessages(root: QueueSource, clock: Clock, options: CallOptions): Promise<void> {
  const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const lateness = `messages may still be pending after ${timeoutMs} ms; retry, or raise timeoutMs`;

  const describe = async (part: QueueSource) => {
    const leftMs = Math.ceil(deadlineMs - clock.monotonicMs());
    if (leftMs <= 0) refuse(lateness);
    return part.describe({ ...options, timeoutMs: leftMs }).catch((thrown: unknown) => {
      if (hasCode(thrown, 'DeadlineExceeded')) refuse(lateness);
      throw thrown;
    });
  };
  const runRound = async (part: QueueSource, depth: number): Promise<readonly Visit[]> => {
    const { children, queues } = await describe(part);
    const visits = children.map((child) => runRound(part.getChild(child), depth + 1));
    const drained = drain(queues, async () => (await describe(part)).queues, clock, signal);
    const [below] = await Promise.all([Promise.all(visits), drained]);
    return [{ depth, queues }, ...below.flat()];
  };

  let addedBefore = '';
  for (let round = 1; ; round++) {
    const visits = await runRound(root, 0);
    const added = visits.flatMap(({ queues }) => queues.map((queue) => queue.added)).join();
    if (added === addedBefore || round >= MAX_CHAIN_LENGTH * countSteps(visits)) return;
    addedBefore = added;
  }
}

/** Reads some queues again and again, until each has finished the items that it had in `first`. */
export async function drain(
  first: readonly QueueProgress[],
  read: () => Promise<readonly QueueProgress[]>,
  clock: Clock,
  signal?: AbortSignal,
): Promise<void> {
  let queues = first;
  for (let pollMs = 1; queues.some(({ done }, at) => done < first[at]!.added); pollMs *= 2) {
    await sleep(clock, Math.min(pollMs, MAX_POLL_MS), signal);
    queues = await read();
  }
}

/** Returns the most steps of one message: up to the root, down to another part, and its run there. */
function countSteps(visits: readonly Visit[]): number {
  const [deepest = 0, second = 0] = visits.map(({ depth }) => depth).toSorted((left, right) => right - left);
  return deepest + second + 1;
}

function refuse(problem: string): never {
  throw new DecoraftError('Unavailable', `waitForMessages: ${problem}`);
}
