import {
  type Configuration,
  type Entry,
  toIndex,
  type LogReader,
  type NodeId,
  type RaftStatus,
} from 'decoraft/internal/raft';
import { type Check, InvariantViolated, type NodeProbe } from 'decoraft/internal/testing';

interface Seen {
  readonly status: RaftStatus;
  readonly life: number;
}

/** Term in which every node is bootstrapped. */
const FIRST_TERM = 1;

/**
 * Checks majorities independently, with a view of all nodes. A leader needs votes of a majority in each half
 * of its configuration. It commits only entries of its own term that a majority of each half has written. A
 * term begins with a candidate (§5.2, §5.4.2, §6). Raft's own checks would only detect resulting damage
 * later.
 */
export function quorumFacts(): Check {
  const seen = new Map<string, Seen>();
  const votes = new Votes();
  const holders = new Holders();
  /**
   * A node that lost its disk before it made any promise may participate. This check cannot tell, so it
   * ignores them.
   */
  const unseen = new Set<string>();
  /**
   * The nodes that have sent a message since their last observed step. That only lasts if a node is still starting:
   * its group already votes and stores entries, but the simulator has no probe of it yet.
   */
  const starting = new Set<string>();
  const isUnknown = (id: string): boolean => unseen.has(id) || starting.has(id);
  let latestTerm = FIRST_TERM;

  return {
    steppedUnseen: (id) => void unseen.add(id),
    sent: ({ from }) => void starting.add(from),
    stepped: (node) => {
      starting.delete(node.id);
      const { status } = node.raft;
      if (!status) return;
      const before = seen.get(node.id);
      seen.set(node.id, { status, life: node.life });
      const earlier = before?.life === node.life ? before.status : undefined;
      votes.observe(node.id, status, before?.status.term ?? 0);
      holders.observe(node);
      if (status.term > latestTerm) {
        latestTerm = status.term;
        const isBegun = status.role === 'candidate' || status.role === 'leader';
        if (!isBegun && unseen.size === 0) throw noCandidateError(node.id, status);
      }
      if (status.role !== 'leader') return;
      if (!mayLead(status)) throw notVoterError(status);
      const configurations = [status.configuration, ...(earlier ? [earlier.configuration] : [])];
      if (earlier?.role !== 'leader' || earlier.term !== status.term) {
        assertQuorum(
          'elected-by-a-majority',
          status,
          configurations,
          (id) => isUnknown(id) || votes.mayBeFor(id, status.term, node.id),
        );
        return;
      }
      if (status.commit <= earlier.commit) return;
      const term = node.raft.log?.term(status.commit);
      if (term === undefined) return;
      if (term !== status.term) throw wrongTermError(status, term);
      // The entry that ends a configuration is still decided by that configuration, even if the next one
      // takes effect within the same step.
      const change = findConfigurationChange(node.raft.log, earlier.commit, status.commit);
      if (change) {
        assertQuorum(
          'committed-by-a-majority',
          { ...status, commit: change.index },
          [earlier.configuration],
          (id) => isUnknown(id) || holders.has(id, change.index, change.term),
        );
      }
      assertQuorum(
        'committed-by-a-majority',
        status,
        configurations,
        (id) => isUnknown(id) || holders.has(id, status.commit, term),
      );
    },
  };
}

/** Returns the first configuration change after `after`, up to `through`. */
function findConfigurationChange(
  log: LogReader | undefined,
  after: number,
  through: number,
): Entry | undefined {
  if (!log || after + 1 < log.firstIndex()) return undefined;
  const entries = log.entries(toIndex(after + 1), toIndex(through + 1), Infinity);
  return entries.find(({ kind }) => kind === 'configuration');
}

/** A node that led until its own removal was applied steps down at that entry (thesis §4.2.2). */
function mayLead({ configuration: { voters, votersOutgoing }, id }: RaftStatus): boolean {
  return voters.includes(id) || votersOutgoing.includes(id);
}

function notVoterError({ id, term }: RaftStatus): InvariantViolated {
  const finding = `${id} leads term ${term} but is no longer a voter`;
  return new InvariantViolated({ fact: 'leaders-have-a-vote', finding, nodes: [id], indexes: [] });
}

function noCandidateError(id: string, { role, term }: RaftStatus): InvariantViolated {
  const finding = `${id} is ${role} in term ${term}, which had no candidate`;
  return new InvariantViolated({ fact: 'terms-begin-with-candidates', finding, nodes: [id], indexes: [] });
}

function wrongTermError({ commit, id, term }: RaftStatus, found: number): InvariantViolated {
  const finding = `${id} leads term ${term} and committed up to entry ${commit} of term ${found}`;
  return new InvariantViolated({ fact: 'commits-its-own-term', finding, nodes: [id], indexes: [commit] });
}

/** Requires a majority of each half in one of the configurations that were in effect during the step. */
function assertQuorum(
  fact: string,
  { commit, id, term }: RaftStatus,
  configurations: readonly Configuration[],
  isFor: (id: NodeId) => boolean,
): void {
  const isMajority = (voters: readonly NodeId[]): boolean => voters.filter(isFor).length * 2 > voters.length;
  const decides = ({ voters, votersOutgoing }: Configuration): boolean =>
    isMajority(voters) && (votersOutgoing.length === 0 || isMajority(votersOutgoing));
  if (configurations.some(decides)) return;
  const [{ voters, votersOutgoing } = { voters: [], votersOutgoing: [] }] = configurations;
  const all = [...new Set([...voters, ...votersOutgoing])].toSorted();
  const finding =
    `${id} in term ${term}, with commit index ${commit}: no majority of voters ${voters.join(' ')} (outgoing: ${votersOutgoing.join(' ')}); ` +
    `supported only by ${all.filter(isFor).join(' ')}`;
  throw new InvariantViolated({ fact, finding, nodes: [id], indexes: [commit] });
}

/** Observed votes by term. */
class Votes {
  readonly #byTerm = new Map<number, Map<string, string>>();

  observe(id: string, { term, vote }: RaftStatus, termBefore: number): void {
    // A node may pass through a term within one step. Its vote in that term is unknown.
    const from = termBefore > 0 ? termBefore : term;
    for (let at = from; at < term; at++) this.#note(at, id, UNKNOWN_VOTE, false);
    if (vote) this.#note(term, id, vote, true);
  }

  mayBeFor(id: string, term: number, candidate: string): boolean {
    const vote = this.#byTerm.get(term)?.get(id);
    return vote === candidate || vote === UNKNOWN_VOTE;
  }

  #note(term: number, id: string, vote: string, isCertain: boolean): void {
    const votes = this.#byTerm.getOrInsertComputed(term, () => new Map());
    if (isCertain || !votes.has(id)) votes.set(id, vote);
  }
}

const UNKNOWN_VOTE = '?';

/** Which nodes have ever had which entry, in the log or covered by a snapshot. */
class Holders {
  readonly #byEntry = new Map<number, Map<number, Set<string>>>();
  readonly #compacted = new Map<string, number>();

  observe({ id, raft }: NodeProbe): void {
    const { log } = raft;
    if (!log) return;
    const first = log.firstIndex();
    this.#compacted.set(id, first - 1);
    for (let at = log.lastIndex(); at >= first; at--) {
      const term = log.term(at);
      if (term === undefined) return;
      const holders = this.#getHolders(at, term);
      // Logs that agree on an entry agree on all earlier ones, which were observed with it.
      if (holders.has(id)) return;
      holders.add(id);
    }
  }

  has(id: string, at: number, term: number): boolean {
    return (this.#compacted.get(id) ?? 0) >= at || this.#getHolders(at, term).has(id);
  }

  #getHolders(at: number, term: number): Set<string> {
    const byTerm = this.#byEntry.getOrInsertComputed(at, () => new Map());
    return byTerm.getOrInsertComputed(term, () => new Set());
  }
}
