import { type Message, NO_NODE } from '../../toolkit/raft/index.js';
import { InvariantViolated } from './history.js';
import {
  CommittedLog,
  describeNode,
  type EntryFingerprint,
  isSame,
  LogRecord,
  type LogStep,
  type NodeObservation,
  type RaftInvariant,
} from './raft-observation.js';

/**
 * Entries that a follower acknowledged survive a restart, unless a later leader replaced them. A node must
 * write entries to disk before it acknowledges them (figure 2; thesis §3.8).
 */
function acknowledgedEntriesSurvive(): RaftInvariant {
  const acknowledged = new Map<string, number>();
  return {
    logged: ({ change, log, node, restarted }) => {
      const through = acknowledged.get(node.id) ?? 0;
      if (!restarted) {
        if (change.replacedFrom !== undefined && change.replacedFrom <= through) {
          acknowledged.set(node.id, change.replacedFrom - 1);
        }
        return;
      }
      if (log.last >= through) return;
      throw new InvariantViolated({
        fact: 'acknowledged-stays',
        finding: `${describeNode(node)} acknowledged ${through} entries, but restarted with ${log.last}`,
        nodes: [node.id],
        indexes: [through, log.last],
      });
    },
    sent: (from, message) => {
      if (message.kind !== 'append-response' || message.rejected) return;
      acknowledged.set(from, Math.max(acknowledged.get(from) ?? 0, message.matchIndex));
    },
  };
}

/**
 * Applied entries are committed. The applied index never decreases within one process, and starts at the
 * snapshot or later. The snapshot is only compared at startup: while a leader's snapshot is installed, the
 * store has it before the machine.
 */
function appliedIndex(): RaftInvariant {
  return {
    stepped: ({ before, node, restarted }) => {
      const { applied, commit } = node.status;
      if (applied > commit)
        throw createAppliedIndexViolation(node, `has applied ${applied}, but committed only ${commit}`, [
          applied,
          commit,
        ]);
      const snapshot = node.log.snapshot()?.index ?? 0;
      if (restarted && applied < snapshot) {
        throw createAppliedIndexViolation(node, `started at ${applied}, below its snapshot at ${snapshot}`, [
          applied,
          snapshot,
        ]);
      }
      const earlier = restarted ? 0 : (before?.status.applied ?? 0);
      if (applied < earlier)
        throw createAppliedIndexViolation(node, `went back from ${earlier} to ${applied}`, [
          earlier,
          applied,
        ]);
    },
  };
}

function createAppliedIndexViolation(
  node: NodeObservation,
  what: string,
  indexes: readonly number[],
): InvariantViolated {
  const finding = `${describeNode(node)} ${what}`;
  return new InvariantViolated({ fact: 'applied-index', finding, nodes: [node.id], indexes });
}

/**
 * The commit index is within the log, never decreases within one process, and is never below the snapshot.
 */
function commitIndex(): RaftInvariant {
  return {
    stepped: ({ before, node, restarted }) => {
      const { commit, lastIndex } = node.status;
      if (commit > lastIndex)
        throw createCommitIndexViolation(node, `has committed ${commit}, but its log ends at ${lastIndex}`, [
          commit,
          lastIndex,
        ]);
      const earlier = restarted ? 0 : (before?.status.commit ?? 0);
      if (commit < earlier)
        throw createCommitIndexViolation(node, `went back from commit ${earlier} to ${commit}`, [
          earlier,
          commit,
        ]);
      const snapshot = node.log.snapshot()?.index ?? 0;
      if (commit < snapshot) {
        throw createCommitIndexViolation(node, `has committed ${commit}, and a snapshot at ${snapshot}`, [
          commit,
          snapshot,
        ]);
      }
    },
  };
}

function createCommitIndexViolation(
  node: NodeObservation,
  what: string,
  indexes: readonly number[],
): InvariantViolated {
  const finding = `${describeNode(node)} ${what}`;
  return new InvariantViolated({ fact: 'commit-index', finding, nodes: [node.id], indexes });
}

/**
 * No two nodes commit different entries at one index (figure 3: state machine safety). A node never removes a
 * committed entry, except below a snapshot, and snapshots contain only committed entries. Also records the
 * committed entries, for the invariants that run later.
 */
function committedEntries(): RaftInvariant {
  /** Index up to which each node's committed entries were checked. */
  const checked = new Map<string, number>();
  const snapshots = new Map<string, number>();

  function checkSnapshot({ committed, node }: LogStep): void {
    const snapshot = node.log.snapshot();
    if (!snapshot || snapshots.get(node.id) === snapshot.index) return;
    snapshots.set(node.id, snapshot.index);
    const known = committed.at(snapshot.index);
    if (known?.term === snapshot.term) return;
    throw new InvariantViolated({
      fact: 'committed-entries',
      finding: `${describeNode(node)} has a snapshot at ${snapshot.index} in term ${snapshot.term}, where ${
        known ? `${known.node} committed an entry of term ${known.term}` : 'no node committed anything'
      }`,
      nodes: known ? [known.node, node.id] : [node.id],
      indexes: [snapshot.index],
    });
  }

  return {
    logged: (step) => {
      const { change, log, node, restarted } = step;
      const through = restarted ? 0 : (checked.get(node.id) ?? 0);
      if (change.replacedFrom !== undefined && change.replacedFrom <= through) {
        throw createRemovalViolation(node, change.replacedFrom, through);
      }
      const commit = Math.min(node.status.commit, log.last);
      for (let at = Math.max(through + 1, log.first); at <= commit; at++) checkEntry(step, at);
      checked.set(node.id, Math.max(through, commit));
      checkSnapshot(step);
    },
  };
}

function createRemovalViolation(node: NodeObservation, from: number, commit: number): InvariantViolated {
  return new InvariantViolated({
    fact: 'committed-entries',
    finding: `${describeNode(node)} removed or replaced its entries from ${from} on, but had committed up to ${commit}`,
    nodes: [node.id],
    indexes: [from, commit],
  });
}

function checkEntry({ committed, log, node }: LogStep, at: number): void {
  const print = log.print(at);
  if (!print) return;
  committed.add(at, { ...print, node: node.id, inTerm: node.status.term });
  const known = committed.at(at);
  if (!known || isSame(known, print)) return;
  throw new InvariantViolated({
    fact: 'committed-entries',
    finding:
      `${known.node} and ${describeNode(node)} committed different entries at ${at}, ` +
      `of term ${known.term} and of term ${print.term}`,
    nodes: [known.node, node.id],
    indexes: [at],
  });
}

/** A leader never removes or changes entries of its log (figure 3: leader append-only). */
function leaderAppendsOnly(): RaftInvariant {
  return {
    logged: ({ before, change, node, restarted }) => {
      const { id, status } = node;
      const staysLeader =
        before?.status.role === 'leader' && status.role === 'leader' && before.status.term === status.term;
      if (!staysLeader || restarted) return;
      const shorter = status.lastIndex < before.status.lastIndex ? status.lastIndex + 1 : undefined;
      const lost = change.replacedFrom ?? shorter;
      if (lost === undefined) return;
      throw new InvariantViolated({
        fact: 'leader-appends-only',
        finding: `${describeNode(node)} removed or replaced its entries from ${lost} on; it had ${before.status.lastIndex}`,
        nodes: [id],
        indexes: [lost, before.status.lastIndex],
      });
    },
  };
}

/**
 * A leader only commits entries of its own term directly; older ones are committed with them (§5.4.2, figure
 * 8). The consequences of a violation need a rare sequence of events, but this check detects it at once.
 */
function leaderCommitsOwnTerm(): RaftInvariant {
  return {
    logged: ({ before, log, node, restarted }) => {
      const { commit, role, term } = node.status;
      const ledBefore = before?.status.role === 'leader' && before.status.term === term && !restarted;
      if (role !== 'leader' || !ledBefore || commit === before.status.commit) return;
      const committedTerm = log.term(commit);
      if (committedTerm === undefined || committedTerm === term) return;
      throw new InvariantViolated({
        fact: 'leader-commits-own-term',
        finding: `${describeNode(node)} directly committed entry ${commit} of the earlier term ${committedTerm}`,
        nodes: [node.id],
        indexes: [commit],
      });
    },
  };
}

/**
 * Every later leader has all committed entries in its log or snapshot (figure 3: leader completeness). By log
 * matching, it suffices to check the last one.
 */
function leaderCompleteness(): RaftInvariant {
  /** The term and process in which each node was last leader. */
  const leaderships = new Map<string, string>();
  return {
    logged: (step) => {
      const { id, life, status } = step.node;
      if (status.role !== 'leader') return;
      const leadership = `${status.term} in life ${life}`;
      const isNew = leaderships.get(id) !== leadership;
      leaderships.set(id, leadership);
      const last = findLastKnownCommitted(step, isNew);
      if (last > 0) checkLeaderHas(step, last);
    },
  };
}

/**
 * Returns the last entry that was committed in the leader's term or before. The leader cannot know what later
 * leaders commit. Only searches at the start of a term: later on, outdated leaders have been checked already.
 */
function findLastKnownCommitted({ committed, node }: LogStep, isNew: boolean): number {
  const isKnown = (at: number): boolean => (committed.at(at)?.inTerm ?? Infinity) <= node.status.term;
  let at = committed.last;
  if (isNew) while (at > 0 && !isKnown(at)) at--;
  return at > 0 && isKnown(at) ? at : 0;
}

function checkLeaderHas({ committed, log, node }: LogStep, at: number): void {
  const commitment = committed.at(at);
  if (!commitment || at < log.first) return;
  const print = log.print(at);
  if (isSame(print, commitment)) return;
  const own = print ? `an entry of term ${print.term} there` : `a log that ends at ${node.status.lastIndex}`;
  throw new InvariantViolated({
    fact: 'leader-completeness',
    finding:
      `${describeNode(node)} leads without entry ${at} of term ${commitment.term}, ` +
      `which ${commitment.node} knew to be committed in term ${commitment.inTerm}: it has ${own}`,
    nodes: [commitment.node, node.id],
    indexes: [at],
  });
}

/** An entry as it was first seen, with the term of the entry before it. */
interface FirstObservation {
  readonly hash: number;
  readonly termBefore: number | undefined;
  readonly node: string;
}

/**
 * Logs that contain the same index and term are equal up to that index (figure 3: log matching). It suffices
 * that entries with the same index and term have equal data and the same previous term; the rest follows by
 * induction. Terms never decrease along a log.
 */
function logMatching(): RaftInvariant {
  const firstObservations = new Map<number, Map<number, FirstObservation>>();

  function check(
    node: string,
    at: number,
    { hash, term }: EntryFingerprint,
    termBefore: number | undefined,
  ): void {
    const entriesOfTerm = firstObservations.getOrInsertComputed(term, () => new Map());
    const known = entriesOfTerm.get(at);
    const createViolation = (nodes: readonly string[], what: string): InvariantViolated =>
      new InvariantViolated({
        fact: 'log-matching',
        finding: `${nodes.join(' and ')} at entry ${at} of term ${term}: ${what}`,
        nodes,
        indexes: [at],
      });
    if ((termBefore ?? 0) > term)
      throw createViolation([node], `the previous entry has the later term ${termBefore}`);
    if (!known) {
      entriesOfTerm.set(at, { hash, termBefore, node });
      return;
    }
    if (known.hash !== hash) throw createViolation([known.node, node], 'different data');
    const areKnown = known.termBefore !== undefined && termBefore !== undefined;
    if (areKnown && known.termBefore !== termBefore) {
      throw createViolation(
        [known.node, node],
        `the previous entries have terms ${known.termBefore} and ${termBefore}`,
      );
    }
  }

  return {
    logged: ({ change, log, node }) => {
      for (let at = change.from; at <= log.last; at++) {
        const print = log.print(at);
        if (print) check(node.id, at, print, log.term(at - 1));
      }
    },
  };
}

/**
 * Configuration changes never overlap (§6; thesis §4.1). A leader only appends one after it has applied all
 * earlier ones, and never has two uncommitted ones. It may not have applied those inherited from an earlier
 * leader.
 */
function oneConfigurationChange(): RaftInvariant {
  return {
    logged: (step) => {
      if (step.node.status.role !== 'leader') return;
      const { configurations } = step.log;
      const last = configurations.at(-1) ?? 0;
      const previous = configurations.at(-2) ?? 0;
      // Older configurations are committed. Otherwise this check would have failed when they were second to
      // last.
      if (previous === 0) return;
      const { committed, node } = step;
      if (!isCommitted(step, previous)) {
        throw createConfigurationViolation(node, `has two uncommitted ones, at ${previous} and ${last}`, [
          previous,
          last,
        ]);
      }
      const isOwn = step.log.print(last)?.term === node.status.term;
      if (isOwn && node.status.applied < previous) {
        const finding = `appended one at ${last} before it applied the one at ${previous}; committed up to ${committed.last}`;
        throw createConfigurationViolation(node, finding, [previous, last]);
      }
    },
  };
}

function isCommitted({ committed, log }: LogStep, at: number): boolean {
  const commitment = committed.at(at);
  return commitment !== undefined && commitment.term === log.print(at)?.term;
}

function createConfigurationViolation(
  node: NodeObservation,
  what: string,
  indexes: readonly number[],
): InvariantViolated {
  const finding = `configuration changes: ${describeNode(node)} ${what}`;
  return new InvariantViolated({ fact: 'one-configuration-change', finding, nodes: [node.id], indexes });
}

/** There is at most one leader per term (figure 3: election safety). */
function oneLeaderPerTerm(): RaftInvariant {
  const leaders = new Map<number, string>();
  return {
    stepped: ({ node: { id, status } }) => {
      if (status.role !== 'leader') return;
      const leader = leaders.get(status.term);
      if (leader === undefined) leaders.set(status.term, id);
      else if (leader !== id) {
        const finding = `${leader} and ${id} both led term ${status.term}`;
        throw new InvariantViolated({ fact: 'one-leader-a-term', finding, nodes: [leader, id], indexes: [] });
      }
    },
  };
}

/**
 * A vote never changes within a term: in memory during one process, and on disk and in sent messages across
 * all processes (§5.2). A vote that was neither written nor sent may be lost in a crash, because no node
 * counted it.
 */
function oneVotePerTerm(): RaftInvariant {
  const votesByNode = new Map<string, { readonly term: number; readonly candidate: string }[]>();

  /** Records an irrevocable vote. Terms ascend, except for messages that were in flight. */
  function recordVote(voter: string, term: number, candidate: string): void {
    if (candidate === NO_NODE) return;
    const votes = votesByNode.getOrInsert(voter, []);
    const earlier = votes.findLast((vote) => vote.term === term);
    if (!earlier) votes.push({ term, candidate });
    else if (earlier.candidate !== candidate)
      throw createVoteViolation(voter, term, earlier.candidate, candidate);
  }

  return {
    stepped: ({ before, node: { durable, id, status }, restarted }) => {
      const last = votesByNode.get(id)?.at(-1);
      const isKnown = last?.term === durable?.term && last?.candidate === durable?.vote;
      if (durable && !isKnown) recordVote(id, durable.term, durable.vote);
      const promised = votesByNode.get(id)?.at(-1);
      if (promised?.term === status.term && promised.candidate !== status.vote) {
        throw createVoteViolation(id, status.term, promised.candidate, status.vote);
      }
      const earlier = restarted ? before?.durable : before?.status;
      if (!earlier || earlier.term !== status.term || earlier.vote === NO_NODE) return;
      if (earlier.vote !== status.vote) throw createVoteViolation(id, status.term, earlier.vote, status.vote);
    },
    sent: (from, message) => {
      if (message.kind === 'vote-response' && message.granted) recordVote(from, message.term, message.to);
      if (message.kind === 'vote-request') recordVote(from, message.term, from);
    },
  };
}

function createVoteViolation(voter: string, term: number, one: string, other: string): InvariantViolated {
  const finding = `${voter} voted in term ${term} for ${one}, then for ${other || 'no node'}`;
  return new InvariantViolated({ fact: 'one-vote-a-term', finding, nodes: [voter, one, other], indexes: [] });
}

/**
 * A node's term never decreases: in memory within one process, and on disk across all of them (figure 2,
 * persistent state). The term of a sent vote or acknowledgement is on disk.
 */
function termNeverDecreases(): RaftInvariant {
  const durable = new Map<string, number>();
  const recordTerm = (id: string, term: number): void =>
    void durable.set(id, Math.max(durable.get(id) ?? 0, term));
  return {
    stepped: ({ before, node, restarted }) => {
      const { id, status } = node;
      const known = durable.get(id) ?? 0;
      if (status.term < known) throw createTermViolation(node, `forgot its durable term ${known}`);
      if (before && !restarted && status.term < before.status.term) {
        throw createTermViolation(node, `was in term ${before.status.term}`);
      }
      if (!node.durable) return;
      if (node.durable.term < known) throw createTermViolation(node, `lost term ${known} from its disk`);
      if (node.durable.term > status.term)
        throw createTermViolation(node, `has term ${node.durable.term} on its disk`);
      recordTerm(id, node.durable.term);
    },
    sent: (from, message) => {
      if (isDurable(message)) recordTerm(from, message.term);
    },
  };
}

function isDurable(message: Message): boolean {
  switch (message.kind) {
    case 'vote-request':
      return true;
    case 'vote-response':
      return message.granted;
    case 'append-response':
      return !message.rejected;
    default:
      return false;
  }
}

function createTermViolation(node: NodeObservation, what: string): InvariantViolated {
  const finding = `${describeNode(node)} ${what}`;
  return new InvariantViolated({ fact: 'term-never-decreases', finding, nodes: [node.id], indexes: [] });
}

interface KnownNode {
  readonly log: LogRecord;
  before: NodeObservation | undefined;
  /** The node when its log store was last checked. */
  loggedBefore: NodeObservation | undefined;
}

/**
 * Checks Raft's safety guarantees after every step of a run. Use one instance for the whole cluster, across
 * all restarts. Its memory grows with the log, but each step only checks what is new.
 */
export class RaftInvariants {
  readonly #committed = new CommittedLog();
  readonly #nodes = new Map<string, KnownNode>();
  readonly #invariants: readonly RaftInvariant[] = [
    termNeverDecreases(),
    oneVotePerTerm(),
    oneLeaderPerTerm(),
    commitIndex(),
    appliedIndex(),
    leaderAppendsOnly(),
    leaderCommitsOwnTerm(),
    logMatching(),
    // The following invariants need the committed entries.
    committedEntries(),
    leaderCompleteness(),
    oneConfigurationChange(),
    acknowledgedEntriesSurvive(),
  ];

  /** @param founding The snapshot with which all first members start, if any. */
  constructor(founding?: { readonly index: number; readonly term: number }) {
    if (!founding) return;
    const { index, term } = founding;
    this.#committed.add(index, { term, hash: 0, node: 'the founders', inTerm: term });
  }

  /** The highest index that any node has committed. */
  get committedIndex(): number {
    return this.#committed.last;
  }

  /** Call after every event of a running node. Throws `FactBroken`. */
  stepped(node: NodeObservation): void {
    this.#check(node, false);
  }

  /** Call with every Raft message when a node sends it. Throws `FactBroken`. */
  sent(from: string, message: Message): void {
    for (const fact of this.#invariants) fact.sent?.(from, message);
  }

  /**
   * Checks all logs completely. Call it now and then, and at the end. Detects changes of the stored log that
   * Raft did not make.
   */
  audit(nodes: readonly NodeObservation[]): void {
    for (const node of nodes) this.#check(node, true);
  }

  #check(node: NodeObservation, isComplete: boolean): void {
    const known = this.#nodes.get(node.id) ?? {
      log: new LogRecord(),
      before: undefined,
      loggedBefore: undefined,
    };
    this.#nodes.set(node.id, known);
    const { before, log, loggedBefore } = known;
    for (const fact of this.#invariants) fact.stepped?.({ node, before, restarted: isRestart(before, node) });
    known.before = node;
    if (node.hasReady) return;
    const restarted = isRestart(loggedBefore, node);
    const change = restarted || isComplete ? log.reread(node.log) : log.update(node.log);
    const committed = this.#committed;
    for (const fact of this.#invariants) {
      fact.logged?.({ node, before: loggedBefore, restarted, log, change, committed });
    }
    known.loggedBefore = node;
  }
}

function isRestart(before: NodeObservation | undefined, node: NodeObservation): boolean {
  return before !== undefined && before.life !== node.life;
}
