import type { DecoraftError, Wait } from '../../base/index.js';
import { type Call, type Finding, type GroupInfo, isOfGroup } from '../../protocol/index.js';
import type { RaftNode } from '../node/raft-node.js';

/** Returns the error with which the leader refuses a new call of a client, if any. */
export type FindRefusal = (call: Call) => DecoraftError | undefined;

/** Background work of a node. The hooks run on leaders and followers alike, and must not throw or reject. */
export interface Duty {
  /** Called four times per second while the node runs. */
  maintain?(node: RaftNode): void;
  /** The role of the node has changed, possibly because it stops. A new leader has not handled a request yet. */
  leadershipChanged?(node: RaftNode): void;
  /** The node has a new leader, which may be the node itself. */
  leaderFound?(node: RaftNode): void;
  membersChanged?(node: RaftNode): void;
  /** In development, the node has received newer drafts of its classes. */
  classesChanged?(node: RaftNode): void;
  /** Entries or a snapshot have been applied. Runs within the apply loop, so it delays commands. */
  applied?(): void;
  /** Lists the conditions that the duty is waiting for: see `PendingWaits`. */
  waits?(node: RaftNode): readonly Wait[];
  /** Adds to the description of the group, which every client may read. */
  describe?(node: RaftNode): Partial<GroupInfo>;
  /**
   * Returns the problems that need an operator: see `protocol/problems.ts`. Must be cheap, because each
   * health probe calls it. Problems of the whole group are ignored unless this node is the leader.
   */
  findProblems?(node: RaftNode): readonly Finding[];
  /** Throws to refuse the request of a client before the leader appends it. */
  checkRequest?(): void;
  /** Called for each request of a client. Returns `undefined` while the duty refuses no call. */
  getCallCheck?(): FindRefusal | undefined;
  /** The node is about to close in an orderly way, and still runs. Must resolve within a few seconds. */
  flush?(): Promise<void>;
  /** The node has left the group. Its service stays registered, so a duty must end its own streams. */
  removed?(): void;
  /** The node has stopped for any reason, or will never start. May be called repeatedly. */
  stopped?(): void;
  /** Called once, after {@link stopped}. The log stays open until this resolves. */
  close?(): Promise<void>;
}

/** The duties of one node in one group. Calls each hook in the order in which the duties were added. */
export class Duties {
  readonly #all: Duty[] = [];
  /** The few duties with an `applied` hook. */
  readonly #following: Duty[] = [];
  readonly #checking: Duty[] = [];

  add(...duties: readonly Duty[]): void {
    this.#all.push(...duties);
    this.#following.push(...duties.filter((duty) => 'applied' in duty));
    this.#checking.push(...duties.filter((duty) => 'checkRequest' in duty || 'getCallCheck' in duty));
  }

  notify(
    hook: 'maintain' | 'leadershipChanged' | 'leaderFound' | 'membersChanged' | 'classesChanged',
    node: RaftNode,
  ): void {
    for (const duty of this.#all) duty[hook]?.(node);
  }

  applied(): void {
    for (const duty of this.#following) duty.applied!();
  }

  waits(node: RaftNode): readonly Wait[] {
    return this.#all.flatMap((duty) => duty.waits?.(node) ?? []);
  }

  findProblems(node: RaftNode): readonly Finding[] {
    const found = this.#all.flatMap((duty) => duty.findProblems?.(node) ?? []);
    return found.filter((finding) => node.isLeader || !isOfGroup(finding));
  }

  checkRequest(): void {
    for (const duty of this.#checking) duty.checkRequest?.();
  }

  listCallChecks(): readonly FindRefusal[] {
    return this.#checking.map((duty) => duty.getCallCheck?.()).filter((check) => check !== undefined);
  }

  describe(node: RaftNode): Partial<GroupInfo> {
    const info = {};
    for (const duty of this.#all) Object.assign(info, duty.describe?.(node));
    return info;
  }

  end(hook: 'removed' | 'stopped'): void {
    for (const duty of this.#all) duty[hook]?.();
  }

  async finish(hook: 'flush' | 'close'): Promise<void> {
    await Promise.all(this.#all.flatMap((duty) => duty[hook]?.() ?? []));
  }
}
