import { type Clock, sleep } from '../../base/index.js';
import type { NodeView } from '../common/node-view.js';
import type { DivergenceChecker } from './divergence.js';

/** A member that seems to encode more slowly than this may be down, so the next one starts. */
export const MIN_BYTES_PER_MS = 4_096;
/**
 * For each member ahead, at most this part of the interval between snapshots passes before a turn. The open
 * view keeps what commands replace in the meantime.
 */
const MAX_PROGRESS_PER_MEMBER = 0.125;

export interface SnapshotTurnOptions {
  readonly node: Pick<NodeView, 'isLeader'>;
  readonly clock: Clock;
  readonly checker: Pick<DivergenceChecker, 'countAhead'>;
  /** Returns the size of the log after `index`, where 1 makes the next snapshot due. */
  readonly getProgress: (index: number) => number;
}

interface Wait {
  readonly index: number;
  readonly maxProgress: number;
  readonly ending: AbortController;
}

/**
 * Makes members encode a large state one after the other, the leader first. Encoding pauses a process now and
 * then, mostly to collect garbage, and commands would wait for each pause that the followers have in common.
 */
export class SnapshotTurn {
  readonly #options: SnapshotTurnOptions;
  #wait: Wait | undefined;

  constructor(options: SnapshotTurnOptions) {
    this.#options = options;
  }

  get isWaiting(): boolean {
    return this.#wait !== undefined;
  }

  /**
   * Resolves when the members ahead have reported their hashes for the comparison at `index`, or seem too
   * slow for a state of `bytes`. Never rejects.
   */
  async wait(index: number, bytes: number): Promise<void> {
    const ahead = this.#countAhead(index);
    if (ahead === 0) return;
    const ending = new AbortController();
    this.#wait = { index, maxProgress: ahead * MAX_PROGRESS_PER_MEMBER, ending };
    await sleep(this.#options.clock, (ahead * bytes) / MIN_BYTES_PER_MS, ending.signal);
    this.#wait = undefined;
  }

  /** Must be called after entries have been applied. */
  update(): void {
    if (!this.#wait) return;
    const { index, maxProgress } = this.#wait;
    if (this.#countAhead(index) === 0 || this.#options.getProgress(index) >= maxProgress) this.endWait();
  }

  endWait(): void {
    this.#wait?.ending.abort();
  }

  #countAhead(index: number): number {
    const { checker, node } = this.#options;
    return node.isLeader ? 0 : checker.countAhead(index);
  }
}
