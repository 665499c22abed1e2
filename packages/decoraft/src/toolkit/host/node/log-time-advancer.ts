import { getErrorMessage, type Logger } from '../../base/index.js';
import type { Proposal } from '../../protocol/index.js';
import type { Replica } from '../../state-machine/index.js';
import type { LogClock } from '../common/log-clock.js';

export interface LogTimeAdvancerOptions {
  readonly node: {
    readonly isLeader: boolean;
    readonly defersWork?: boolean;
    readonly replica: Pick<Replica, 'nextDueMs' | 'time'>;
  };
  readonly proposeOwn: (proposal: Proposal) => Promise<unknown>;
  readonly logClock: Pick<LogClock, 'now'>;
  readonly logger: Logger;
}

/**
 * Advances the log's time when there are no commands. Timers fire by the time of entries, so the leader
 * appends an entry on the first tick after a timer is due. If more timers are overdue after that entry, the
 * leader proposes the next one as soon as it has applied the first, which lets client commands run in
 * between.
 */
export class LogTimeAdvancer {
  readonly #options: LogTimeAdvancerOptions;
  #isProposing = false;

  constructor(options: LogTimeAdvancerOptions) {
    this.#options = options;
  }

  /** Must be called on every tick. */
  maybeAdvance(): void {
    const { isLeader, replica } = this.#options.node;
    if (!isLeader || this.#isProposing) return;
    if (this.#options.node.defersWork) return;
    const { nextDueMs } = replica;
    if (nextDueMs !== Infinity && nextDueMs <= this.#options.logClock.now()) void this.#advance();
  }

  /**
   * Whether a timer due before the last entry is still pending. A timer scheduled by that entry waits for a
   * tick.
   */
  get #hasOverdueTimer(): boolean {
    const { nextDueMs, time } = this.#options.node.replica;
    return nextDueMs < time;
  }

  async #advance(): Promise<void> {
    this.#isProposing = true;
    try {
      do await this.#options.proposeOwn({ kind: 'advance-time' });
      while (this.#options.node.isLeader && this.#hasOverdueTimer && !this.#options.node.defersWork);
    } catch (thrown) {
      // The next leader, or the next tick, proposes another entry.
      this.#options.logger.log('debug', 'could not advance the log time; due timers fire later', {
        reason: getErrorMessage(thrown),
      });
    } finally {
      this.#isProposing = false;
    }
  }
}
