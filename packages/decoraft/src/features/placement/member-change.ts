/**
 * Takes a group from its members to the nodes in the table, one change at a time. Pure. The leader of the
 * group runs it, because only that node knows the members for certain. For any table:
 *
 * - Only a learner that has caught up receives a vote.
 * - The number of voters that work never falls, unless all remaining voters work.
 * - The voters that work are a majority after each change.
 * - Only learners are removed, so no vote depends on a replica that is deleted.
 */

export interface MemberState {
  readonly id: string;
  readonly isVoter: boolean;
  /** Whether it responds and has applied the log. */
  readonly isReady: boolean;
}

export interface MemberChangeInput {
  readonly leader: string;
  readonly members: readonly MemberState[];
  /** The nodes that should vote. Missing ones join as learners by themselves. */
  readonly target: readonly string[];
  /** The node that should lead, if it matters. */
  readonly preferred?: string | undefined;
  /** The voter outside of `target` that should lose its vote first, if all work. */
  readonly firstOutgoing?: string | undefined;
  /** Whether other members stay as learners. */
  readonly keepsLearners?: boolean;
}

export type MemberChange =
  /** With both, a joint change (§6): the number of voters stays odd. */
  | { readonly kind: 'change-voters'; readonly promote?: string; readonly demote?: string }
  | { readonly kind: 'transfer'; readonly to: string }
  | { readonly kind: 'remove'; readonly learner: string }
  /** A node must join or catch up first. */
  | { readonly kind: 'wait' }
  /** The members are as they should be. */
  | { readonly kind: 'done' };

export function findNextChange(input: MemberChangeInput): MemberChange {
  const { keepsLearners = false, leader, members, preferred, target } = input;
  const stray = members.find(({ id, isVoter }) => !isVoter && !target.includes(id));
  if (stray && !keepsLearners) return { kind: 'remove', learner: stray.id };
  const voters = members.filter(({ isVoter }) => isVoter);
  const isComplete = target.every((node) => voters.some(({ id }) => id === node));
  if (!isComplete || voters.length > target.length) return changeVoters(input, voters, isComplete);
  const successor = voters.find(({ id, isReady }) => id === preferred && id !== leader && isReady);
  return successor ? { kind: 'transfer', to: successor.id } : { kind: 'done' };
}

function changeVoters(
  input: MemberChangeInput,
  voters: readonly MemberState[],
  isComplete: boolean,
): MemberChange {
  const { firstOutgoing, leader, members, target } = input;
  const incoming = members.find(({ id, isReady, isVoter }) => !isVoter && isReady && target.includes(id));
  if (!incoming && !isComplete) return { kind: 'wait' };
  const surplus = voters.length < target.length ? [] : voters.filter(({ id }) => !target.includes(id));
  const outgoing =
    surplus.find(({ isReady }) => !isReady) ??
    surplus.find(({ id }) => id === firstOutgoing && id !== leader) ??
    surplus.find(({ id }) => id !== leader);
  if (!outgoing && surplus.length > 0) {
    // The leader itself must go.
    const to = target.find((node) => voters.some(({ id, isReady }) => id === node && isReady));
    if (to !== undefined) return { kind: 'transfer', to };
  }
  const next = [...voters.filter((voter) => voter !== outgoing), ...(incoming ? [incoming] : [])];
  const readyCount = next.filter(({ isReady }) => isReady).length;
  const losesReadyVoter = outgoing?.isReady === true && !incoming;
  const isSafe = losesReadyVoter ? readyCount === next.length : 2 * readyCount > next.length;
  if (!isSafe || (!incoming && !outgoing)) return { kind: 'wait' };
  return {
    kind: 'change-voters',
    ...(incoming && { promote: incoming.id }),
    ...(outgoing && { demote: outgoing.id }),
  };
}
