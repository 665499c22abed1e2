import type { Proposal } from '../../protocol/index.js';
import type { NodeId, RaftStatus, SoftState } from '../../raft/index.js';
import type { Applied, Replica } from '../../state-machine/index.js';
import type { MemberDirectory } from './members.js';

/**
 * The state of a node that its parts may read. They receive everything that changes it as a separate option.
 */
export interface NodeView {
  readonly id: NodeId;
  /** Identifies the disk that holds the log. */
  readonly disk: number;
  /** The advertised address. */
  readonly address: string;
  /** Fingerprint that identifies messages of this cluster. */
  readonly cluster: number;
  readonly state: NodeState;
  readonly isLeader: boolean;
  /** Whether this node leads as far as Raft is concerned. It is only {@link isLeader} if it has not diverged. */
  readonly isElected: boolean;
  /** Address of the leader; `undefined` if none is known. */
  readonly leaderAddress: string | undefined;
  readonly members: MemberDirectory;
  /** The voters as of the applied index; during a joint configuration, the incoming ones. */
  readonly voters: readonly NodeId[];
  readonly replica: Replica;
  status(): RaftStatus;
}

/** Role, leader and term of a node. */
export interface NodeState extends SoftState {
  readonly term: number;
}

/** Appends a proposal of the leader itself. Settles when it has been applied here, or its fate is unknown. */
export type ProposeOwn = (proposal: Proposal) => Promise<Applied>;
