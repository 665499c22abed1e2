import type { PendingWait } from '../base/index.js';
import type { Dispute, Divergence } from './digests.js';

/** Reply to `info`, from the point of view of the server. */
export interface GroupInfo {
  /** See `BatchResponse.cluster`. */
  readonly cluster: number;
  readonly id: string;
  readonly role: string;
  readonly term: number;
  readonly leader: string | undefined;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  readonly members: readonly GroupMember[];
  readonly sessions: { readonly open: number; readonly principals: number; readonly limit: number };
  /** Activated versions and releases of the group's machines. */
  readonly machines: readonly {
    readonly name: string;
    readonly version: number;
    readonly release: number;
  }[];
  readonly applications: readonly ApplicationRelease[];
  /** The machines that an operator has removed, and whether the group is still deleting their rows. */
  readonly removedMachines: readonly { readonly name: string; readonly hasRows: boolean }[];
  /** Whether a snapshot covers the last switch or removal, so that a restart needs only the active code. */
  readonly isSwitchSaved: boolean;
  /** Set if the last snapshot of this node has failed, so that its log grows. The node has logged the reason. */
  readonly hasFailingSnapshots?: boolean;
  readonly areUpgradesHeld: boolean;
  /** The number of messages and timers whose command has thrown. */
  readonly deadLetters?: number;
  /** The call that has had a fault, while the group waits for a decision on it. */
  readonly undecided?: { readonly index: number; readonly step: number };
  /** Whether a new version of a machine waits for members or for the end of a hold. */
  readonly hasPendingUpgrades: boolean;
  /** Set if a class or a late log time keeps the group from being split: the reason and the remedy. */
  readonly splitObstacle?: string | undefined;
  /** The distance of `CommandContext.index` from the index of its entry. */
  readonly indexOffset: number;
  /** Set until the group has activated its first machines, which decides its {@link indexOffset}. */
  readonly isNew?: boolean;
  /** A hash of the server's build, for as long as the server would hold back due work for a switch to it. */
  readonly awaitedBuild?: string;
  /** Set while the server avoids leadership, because its disk is full or slow. */
  readonly isSick?: boolean;
  /** Set if the state of this server has differed from that of its group, since the start of its process. */
  readonly divergence?: Divergence;
  /** Set while the states of members differ without a majority. */
  readonly dispute?: Dispute;
  /** Operations that the server is waiting for. */
  readonly waiting?: readonly PendingWait[];
  /** Only from a leader with a continuous backup. */
  readonly backup?: BackupState;
  /** Set by a follower that has a continuous backup, which all members should have. */
  readonly expectsBackup?: true;
}

/** An index that a group builds before it switches to a release. */
export interface IndexBuild {
  /** As in `users.byEmail` or `rooms.messages.index('author')`. */
  readonly name: string;
  /** About how many entities the build has not reached. For a single machine, 1 until its last row. */
  readonly pending: number;
  /** Names the first 20 duplicates, and entities or rows for which the new code throws. Each prevents the switch. */
  readonly problems: readonly string[];
  /** Set if the index has further problems, which appear when the listed ones are corrected. */
  readonly hasMoreProblems?: true;
}

/** The release that a group runs of one project or package. */
export interface ApplicationRelease {
  readonly application: string;
  readonly release: number;
  /** The registered names of its machines in this group. */
  readonly machines: readonly string[];
  /** The newest release, while an operator has rolled it back. */
  readonly rolledBackFrom?: number | undefined;
  /** The machines that only a rolled-back release has. They refuse new commands. */
  readonly leftOver: readonly string[];
  /** Set while the switch to another release waits for its indexes. `decoraft rollback` cancels it. */
  readonly staged?:
    | {
        readonly release: number;
        /** Empty for callers that are not trusted. */
        readonly indexes: readonly IndexBuild[];
        /** In a split group: the children that are not ready yet, or the parent, which switches first. */
        readonly waitsFor: readonly string[];
      }
    | undefined;
  /** Set if the switch to the server's build has failed. Only trusted callers receive it. */
  readonly failure?:
    | { readonly release: number; readonly machine: string; readonly reason: string }
    | undefined;
}

/** The state of a group's continuous backup. */
export interface BackupState {
  /** The last uploaded entry; 0 if unknown. */
  readonly index: number;
  /** Everything that was applied this many milliseconds ago can be restored. */
  readonly ageMs: number;
  /** Set while uploads fail, the backup has a gap, its location has a fault, or it keeps data for too long. */
  readonly problem?: string;
}

/**
 * Role of a member: a `voter` votes, a `learner` only receives the log. During a joint configuration (§6),
 * `joining` and `leaving` voters only vote in the new or old half.
 */
export type MemberRole = 'voter' | 'learner' | 'joining' | 'leaving';

export interface GroupMember {
  readonly id: string;
  readonly address: string;
  readonly role: MemberRole;
}
