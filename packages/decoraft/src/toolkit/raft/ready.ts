import type { Entry, HardState, Index, NodeId } from './entry.js';
import type { SnapshotMetadata } from './log-store.js';
import type { Message } from './message.js';

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader';

/** Volatile state, which need not survive a restart. */
export interface SoftState {
  readonly role: Role;
  /** `NO_NODE` if unknown. */
  readonly leader: NodeId;
}

/** A read that may run once `index` has been applied. */
export interface ReadState {
  /** The `context` passed to `readIndex`. */
  readonly context: number;
  readonly index: Index;
}

/**
 * The work that the core requests from its driver after a batch of inputs:
 *
 * 1. Send `messages` immediately, in parallel with the write (thesis §10.2.1).
 * 2. Write `snapshot`, `entries` and `hardState` to the log store in one batch, in the order in which the
 *    readies were taken. The driver has received the snapshot's data separately.
 * 3. Once this ready and all earlier ones are durable, call `advance(ready)` and send `responses`. This also
 *    applies if the ready has nothing to write: its responses may depend on earlier writes.
 * 4. Apply `committedEntries` in order, then call `applied(index)`. These entries are always durable on this
 *    server.
 * 5. If there is a `snapshot`: after `advance(ready)`, restore the state machine from it, then call
 *    `applied(snapshot.index)`. Later entries are handed out only after that.
 *
 * Several readies may be outstanding at once. Advance them in the order in which they were taken.
 *
 * The driver must also:
 * - Never reuse a server's id, not even for the same server after it lost its disk. The leader's record of
 *   its log would be wrong, and it could vote twice in a term.
 * - Report the outcome of every snapshot transfer (`reportSnapshot`), and take a new snapshot if the newest
 *   one does not list a current member.
 * - Call `tick` at a steady rate, and `paused` after the process was suspended. With lease reads, deliver
 *   overdue ticks before calling `readIndex`.
 */
export interface Ready {
  /** Present if it changed. */
  readonly softState?: SoftState | undefined;
  /**
   * Present if term or vote changed, or if the commit index changed and entries are written or a membership
   * change commits.
   */
  readonly hardState?: HardState | undefined;
  /** A snapshot from the leader, to install. */
  readonly snapshot?: SnapshotMetadata | undefined;
  readonly entries: readonly Entry[];
  readonly messages: readonly Message[];
  /** Responses to vote and append requests, and the server's own vote requests. They depend on this write. */
  readonly responses: readonly Message[];
  readonly committedEntries: readonly Entry[];
  readonly readStates: readonly ReadState[];
}
