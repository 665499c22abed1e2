/** The ranking of the voters that could take over from a leader. Every hand-over uses it. */
import type { NodeId, PeerStatus, RaftStatus } from '../../raft/index.js';
import type { HealthReport } from '../peers/raft-messages.js';

/** The last report of another member, if it is not older than an election timeout. */
export interface PeerReport extends HealthReport {
  readonly ageMs: number;
}

/** From the best to the worst. A voter is `catching-up` if it has yet to apply entries, or has been quiet for a while. */
const READINESS = ['ready', 'catching-up', 'sick', 'silent'] as const;

export type Readiness = (typeof READINESS)[number];

interface SuccessorsOptions {
  readonly node: { readonly id: NodeId; status(): RaftStatus };
  readonly reports: ReadonlyMap<string, PeerReport>;
  /** A member is ready if its last report is not older than this. */
  readonly maxQuietMs: number;
}

export class Successors {
  readonly #options: SuccessorsOptions;

  constructor(options: SuccessorsOptions) {
    this.#options = options;
  }

  /** Only meaningful on a leader, because the others receive no reports of followers. */
  getReadiness(id: string): Readiness {
    const report = this.#options.reports.get(id);
    if (!report) return 'silent';
    if (report.isSick) return 'sick';
    return report.backlogMs > 0 || report.ageMs > this.#options.maxQuietMs ? 'catching-up' : 'ready';
  }

  /** Returns the other voters. The one that could serve first comes first. */
  list(): readonly PeerStatus[] {
    const { node, reports } = this.#options;
    const { configuration, progress } = node.status();
    const getRank = ({ id }: PeerStatus): number => READINESS.indexOf(this.getReadiness(id));
    const getBacklogMs = ({ id }: PeerStatus): number => reports.get(id)?.backlogMs ?? 0;
    return progress
      .filter(({ id }) => id !== node.id && configuration.voters.includes(id))
      .toSorted(
        (left, right) =>
          getRank(left) - getRank(right) ||
          getBacklogMs(left) - getBacklogMs(right) ||
          right.match - left.match,
      );
  }
}
