import { getErrorMessage, type Wait } from '../../base/index.js';
import type { GroupHost } from '../node/group-host.js';
import type { Duty } from './duty.js';

/**
 * Hands over leadership while this leader's disk is full: it may still commit with the disks of the others,
 * but applies nothing and so answers no client. If no voter can take over, commands are refused and the next
 * maintenance tries again.
 */
export class FullDiskHandover implements Duty {
  readonly #host: GroupHost;
  #isFull = false;

  constructor(host: GroupHost) {
    this.#host = host;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  /** Must be called when the log runs out of disk space, and when it has space again. */
  setFull(isFull: boolean): void {
    this.#isFull = isFull;
    this.maintain();
  }

  leadershipChanged(): void {
    this.maintain();
  }

  maintain(): void {
    const { ports, servingNode: node } = this.#host;
    if (!this.#isFull || !node?.isLeader) return;
    node.leadership.transfer().catch((thrown: unknown) => {
      ports.logger.log('debug', 'no voter has taken over from this leader, whose disk is full; retrying', {
        reason: getErrorMessage(thrown),
      });
    });
  }

  waits(): readonly Wait[] {
    return this.#isFull
      ? [{ what: 'free disk space', details: 'commands fail until there is free space' }]
      : [];
  }
}
