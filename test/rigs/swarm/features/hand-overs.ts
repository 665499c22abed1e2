import type { Stage } from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import { check, type Feature } from '../feature.js';

/** Longer than the worst delays of an announcement and of the report that follows it. */
const BACKLOG_MS = 4_000;
/** The hand-over has this long to begin. */
const TRANSFER_MS = 500;

/** A follower that stores entries, but runs none, as after a restart with a long backlog. */
interface Straggler {
  readonly raft: RaftService;
  readonly release: () => void;
  /** When the leader had first applied an entry that it lacks. */
  backlogFromMs?: number;
  hasRequested?: boolean;
}

function holdBack(raft: RaftService): Straggler {
  const { containment } = raft.groupStatus.node!;
  containment.mayApply = () => false;
  return { raft, release: () => void Reflect.deleteProperty(containment, 'mayApply') };
}

/** One follower after another gets a backlog. No hand-over may then choose it while another voter is ready. */
export const handOvers: Feature = {
  name: 'hand-overs',
  create({ count, note, random }) {
    let straggler: Straggler | undefined;
    let backlogMs = 0;
    /** The transfer in progress was chosen before, when the straggler had a shorter backlog. */
    let transferee: string | undefined;
    const release = (): void => {
      straggler?.release();
      straggler = undefined;
      backlogMs = 0;
    };
    const operate = ({ cluster, operator, world }: Stage): void => {
      const { leader } = cluster;
      const node = straggler?.raft.groupStatus.node;
      const isUp = cluster.nodes.some(({ raft }) => raft === straggler?.raft);
      if (!isUp || node?.isElected || backlogMs > BACKLOG_MS + TRANSFER_MS) release();
      if (!leader?.raft) return;
      if (!straggler) {
        const followers = cluster.nodes.flatMap(({ raft }) =>
          raft?.isServing && !raft.isLeader ? raft : [],
        );
        if (followers.length > 1) straggler = holdBack(followers[Math.floor(random() * followers.length)]!);
        return;
      }
      if (leader.raft.groupStatus.replica.appliedIndex <= straggler.raft.groupStatus.replica.appliedIndex) {
        // A snapshot may have brought it up to date.
        delete straggler.backlogFromMs;
        backlogMs = 0;
        return;
      }
      backlogMs = world.nowMs - (straggler.backlogFromMs ??= world.nowMs);
      if (backlogMs < BACKLOG_MS || straggler.hasRequested) return;
      straggler.hasRequested = true;
      operator.request(leader, 'transfer', (raft) => raft.transferLeadership());
    };
    const stepped = (raft: RaftService): void => {
      const { node } = raft.groupStatus;
      if (raft.group !== 'main' || !node?.isElected) return;
      const before = transferee;
      transferee = node.status().leadTransferee;
      if (!transferee || transferee === before || backlogMs < BACKLOG_MS) return;
      const { health, replica } = node;
      const behind = straggler!.raft.groupStatus.node;
      if (!behind || replica.appliedIndex <= behind.replica.appliedIndex) return;
      // An operator may name a node that sends the leader no reports, and that transfer then times out.
      if (health.getCondition(behind.id) !== 'well') return;
      const ready = node.voters.find(
        (id) => id !== behind.id && health.successors.getReadiness(id) === 'ready',
      );
      if (!ready) return;
      note();
      count('chose', `${node.state.term}`);
      const finding = `${node.id} hands over to ${transferee}, whose state is ${backlogMs} ms old, although ${ready} is ready`;
      check(transferee !== behind.id, 'ready-successor', finding);
    };
    return { operate, stepped, finish: release };
  },
};
