/**
 * # Comparisons of states
 *
 * Counts the hashes that members have logged, and decides whose state is damaged:
 *
 * - Only members with equal digests are compared. If their calls have differed, the first run is right instead.
 * - A member that differs from a majority of the voters is *rejected*, also if it leads.
 * - A difference without such a majority is a *dispute*. A late report of the same comparison can decide it, and so can
 *   an operator. The majority of a later comparison cannot, because it may include copies of the damaged state.
 * - A member and its copies cannot outvote another member, until an independent one has agreed with them.
 */
import type {
  ComparisonProposal,
  MachineId,
  RejectStatesProposal,
  StateCheckProposal,
  StateHashesProposal,
} from '../../../protocol/index.js';

/** Reports for older comparisons are ignored, except for a dispute. */
const MAX_COMPARISONS = 16;

type Report = Pick<StateHashesProposal, 'digest' | 'hashes' | 'node'>;

/** A copied state with which no independent member has agreed yet. */
interface UnconfirmedCopy {
  /** The comparison before the copy. */
  readonly index: number;
  readonly recipient: string;
  /** Its source; or the origin of the source, if that is an unconfirmed copy too. */
  readonly origin: string;
}

/** A comparison that lacks a report, or has a difference. */
interface Comparison extends Pick<StateCheckProposal, 'read'> {
  /** The entry that has started it. */
  readonly index: number;
  readonly voters: readonly string[];
  /** As of its start, because a later agreement may only mean that the damage is gone. */
  readonly copies: readonly UnconfirmedCopy[];
  /** The members that may still report. */
  awaited: readonly string[];
  reports: readonly Report[];
}

/** Nodes that have applied the same log have different states. */
export interface DivergenceFound {
  readonly kind: 'diverged';
  /**
   * The log index at which the states were compared. The cause lies before it, after the last check without
   * differences.
   */
  readonly index: number;
  /**
   * The registered name of the machine, `#` and its ID if it is not registered, or `*` for state outside of
   * machines.
   */
  readonly machine: string;
  /** The nodes that have reported a hash, by ID. */
  readonly nodes: readonly NodeHash[];
  /**
   * The nodes that differ from a majority of the voters; empty if no such majority has reported yet.
   */
  readonly minority: readonly string[];
}

export interface NodeHash {
  readonly node: string;
  readonly hash: string;
}

/** Members whose calls have agreed have different states of one machine. */
export interface Difference {
  /** See {@link Comparison.index}. */
  readonly index: number;
  readonly machine: MachineId;
  readonly nodes: readonly NodeHash[];
  /** The members that differ from a majority of the voters; empty if there is no such majority. */
  readonly minority: readonly string[];
}

export type Finding =
  | { readonly kind: 'difference'; readonly difference: Difference }
  | {
      readonly kind: 'rejection';
      readonly nodes: readonly string[];
      /** The entry at which their states were damaged already. */
      readonly since: number;
      /** `undefined` if an operator has decided. */
      readonly machine: MachineId | undefined;
    };

/** A pure function of the log. Snapshots store it, so that no restart forgets a difference. */
export class Comparisons {
  /** The oldest first. */
  open: readonly Comparison[] = [];
  copies: readonly UnconfirmedCopy[] = [];
  /** The oldest difference that is not decided. */
  dispute: Difference | undefined;

  /** @param bytes The result of {@link encode}. */
  constructor(bytes?: Uint8Array) {
    if (bytes)
      [this.open, this.copies] = JSON.parse(new TextDecoder().decode(bytes)) as [
        Comparison[],
        UnconfirmedCopy[],
      ];
    [this.dispute] = this.open.flatMap(listDifferences);
  }

  get isEmpty(): boolean {
    return this.open.length === 0 && this.copies.length === 0;
  }

  encode(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify([this.open, this.copies]));
  }

  find(index: number): Comparison | undefined {
    return this.open.find((comparison) => comparison.index === index);
  }

  /** Lists the members that have reported the same as `node`, including itself. */
  listEqual(index: number, node: string): readonly string[] {
    const reports = this.find(index)?.reports ?? [];
    const own = reports.find((report) => report.node === node);
    return reports.filter((other) => own && areEqual(own, other)).map((report) => report.node);
  }

  /** Whether unconfirmed copies link all these members, so that their agreement proves nothing. */
  haveOneOrigin(nodes: readonly string[]): boolean {
    return collectOrigins(nodes, this.copies).size === 1;
  }

  /** Takes the entry `index`. Returns what is new since the last one. */
  apply(index: number, proposal: ComparisonProposal): readonly Finding[] {
    const findings: Finding[] = [];
    if (proposal.kind === 'state-check') this.#begin(index, proposal);
    else if (proposal.kind === 'state-hashes') this.#addReport(proposal);
    else findings.push(...this.#reject(proposal));
    findings.push(...this.#decide());
    this.#dropEnded();
    return findings;
  }

  #begin(index: number, { copy, learners, nodes, read }: StateCheckProposal): void {
    // All other members have been removed, or are about to copy a state.
    this.#keepMembers((node) => nodes.includes(node));
    this.copies = this.copies.filter(({ recipient }) => nodes.includes(recipient));
    if (copy)
      this.copies = [
        ...this.copies,
        { index, recipient: copy.recipient, origin: getOrigin(copy.source, this.copies) },
      ];
    // No other state is left that the copies could outvote, as in a group that has grown from one member.
    if (this.haveOneOrigin(nodes)) this.copies = [];
    const voters = nodes.filter((node) => !learners.includes(node));
    this.open = [...this.open, { index, read, voters, copies: this.copies, awaited: nodes, reports: [] }];
  }

  #addReport({ digest, hashes, index, node }: StateHashesProposal): void {
    const comparison = this.find(index);
    if (!comparison?.awaited.includes(node)) return;
    comparison.awaited = comparison.awaited.filter((other) => other !== node);
    comparison.reports = [...comparison.reports, { node, digest, hashes }];
    if (comparison.read) return;

    const equal = this.listEqual(index, node);
    const origins = collectOrigins(equal, comparison.copies);
    if (origins.size > 1)
      this.copies = this.copies.filter((copy) => copy.index > index || !origins.has(copy.origin));

    // A restart or a command may have replaced the damaged value.
    const isOutdated = (earlier: Comparison): boolean => {
      const differing = listDifferences(earlier).flatMap(({ nodes }) => nodes);
      if (differing.length === 0) return comparison.awaited.length === 0;
      return differing.every((each) => equal.includes(each.node));
    };
    this.open = this.open.filter((other) => other.index >= index || !isOutdated(other));
  }

  #reject({ index, nodes }: RejectStatesProposal): readonly Finding[] {
    if (this.dispute?.index !== index) return [];
    this.#keepMembers((node) => !nodes.includes(node));
    return [{ kind: 'rejection', nodes, since: getStateIndex(this.find(index)!), machine: undefined }];
  }

  /** Rejects the minorities of all comparisons up to the first dispute. */
  #decide(): readonly Finding[] {
    const findings: Finding[] = [];
    const before = this.dispute;
    this.dispute = undefined;
    for (const comparison of this.open) {
      for (const difference of listDifferences(comparison)) {
        const { machine, minority: nodes } = difference;
        if (nodes.length === 0) continue;
        findings.push({ kind: 'difference', difference });
        findings.push({ kind: 'rejection', nodes, since: getStateIndex(comparison), machine });
        this.#keepMembers((node) => !nodes.includes(node));
      }
      [this.dispute] = listDifferences(comparison);
      if (this.dispute) break;
    }
    if (this.dispute && this.dispute.index !== before?.index)
      findings.push({ kind: 'difference', difference: this.dispute });
    return findings;
  }

  /** Ignores the other members in all open comparisons, because their reports describe states that are replaced. */
  #keepMembers(isKept: (node: string) => boolean): void {
    for (const comparison of this.open) {
      comparison.awaited = comparison.awaited.filter(isKept);
      comparison.reports = comparison.reports.filter(({ node }) => isKept(node));
    }
  }

  #dropEnded(): void {
    this.open = this.open
      .filter((comparison) => comparison.awaited.length > 0 || listDifferences(comparison).length > 0)
      .filter(({ index }, at, all) => at >= all.length - MAX_COMPARISONS || index === this.dispute?.index);
  }
}

const getStateIndex = ({ index, read }: Comparison): number => read?.index ?? index;

function getOrigin(node: string, copies: readonly UnconfirmedCopy[]): string {
  return copies.find(({ recipient }) => recipient === node)?.origin ?? node;
}

function collectOrigins(nodes: readonly string[], copies: readonly UnconfirmedCopy[]): ReadonlySet<string> {
  return new Set(nodes.map((node) => getOrigin(node, copies)));
}

function areEqual(one: Report, other: Report): boolean {
  return one.digest === other.digest && compareMachines([one, other]).length === 0;
}

function listDifferences(comparison: Comparison): readonly Difference[] {
  const { index, reports } = comparison;
  const digests = new Set(reports.map(({ digest }) => digest));
  return [...digests]
    .flatMap((digest) => compareMachines(reports.filter((report) => report.digest === digest)))
    .map(([machine, nodes]) => ({ index, machine, nodes, minority: findMinority(nodes, comparison) }));
}

/** Returns the machines that differ among the members that host them. */
function compareMachines(reports: readonly Report[]): readonly [MachineId, readonly NodeHash[]][] {
  const byMachine = new Map<MachineId, readonly NodeHash[]>();
  for (const { hashes, node } of reports.toSorted((left, right) => (left.node < right.node ? -1 : 1)))
    for (const { hash, machine } of hashes)
      byMachine.set(machine, [...(byMachine.get(machine) ?? []), { node, hash }]);
  return [...byMachine].filter(([, nodes]) => nodes.some(({ hash }) => hash !== nodes[0]!.hash));
}

function findMinority(nodes: readonly NodeHash[], { copies, voters }: Comparison): readonly string[] {
  const votes = nodes.filter(({ node }) => voters.includes(node));
  const winner = votes.find(({ hash }) => {
    const side = votes.filter((vote) => vote.hash === hash).map(({ node }) => node);
    // A single voter is not more credible than its learner, and its copies add nothing to that.
    return side.length > voters.length / 2 && collectOrigins(side, copies).size > 1;
  })?.hash;
  return winner === undefined ? [] : nodes.filter(({ hash }) => hash !== winner).map(({ node }) => node);
}
