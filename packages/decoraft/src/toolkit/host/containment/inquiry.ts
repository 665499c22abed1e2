import type { CallPosition, Fault } from '../../base/index.js';
import type { FaultReport } from '../../protocol/index.js';
import type { TimedFault } from './promises.js';

const MAX_FAULTS = 8;

/** Sent to all members by a node that has stopped at a call, or has had a fault in it. */
export interface PromiseRequest {
  readonly position: CallPosition;
  /** The current term of the sender. */
  readonly term: number;
  /** A member that becomes the leader then need not suffer the fault itself. */
  readonly faults: readonly TimedFault[];
  readonly report: FaultReport | undefined;
  readonly hasHadLongTry: boolean;
}

export interface PromiseResponse {
  /** See `Promises.listTerms`. */
  readonly terms: readonly number[];
  /** Whether the member has passed the call, and is in the term of the request, so that no unseen verdict is the reason. */
  readonly hasFinished: boolean;
}

/** The facts that a node has collected about an undecided call that has had a fault, on this node or another. */
export class Inquiry {
  readonly position: CallPosition;
  readonly sinceMs: number;
  faults: readonly TimedFault[] = [];
  /** Set once a leader has reached the call. */
  report: FaultReport | undefined;
  readonly promisedTerms = new Set<number>();
  readonly silentMembers = new Set<string>();
  /** Whether the call has had its one try with a longer time limit. */
  hasHadLongTry = false;
  /** Set while this node has stopped at the call as the leader. */
  turn: LeaderTurn | undefined;

  constructor(position: CallPosition, nowMs: number) {
    this.position = position;
    this.sinceMs = nowMs;
  }

  addFaults(faults: readonly TimedFault[]): void {
    const added = faults.filter(({ timeMs }) => !this.faults.some((known) => known.timeMs === timeMs));
    this.faults = [...this.faults, ...added].slice(0, MAX_FAULTS);
  }

  /** The fault for which the call should fail. One crash proves nothing: an operator may have killed the process. */
  get provenFault(): Fault | undefined {
    const faults = this.faults.map(({ fault }) => fault);
    const proven = faults.find(({ cause }) => cause !== 'crash') ?? faults[1];
    return proven && { ...proven, hasEndedProcess: faults.some(({ hasEndedProcess }) => hasEndedProcess) };
  }

  /** The terms since the entry of the call whose leaders have not promised. Empty unless this node has its {@link turn}. */
  get missingTerms(): readonly number[] {
    return this.turn?.earlierTerms.filter((term) => !this.promisedTerms.has(term)) ?? [];
  }
}

export interface LeaderTurn {
  readonly term: number;
  readonly sinceMs: number;
  /** The terms in the log from the entry of the call on, without the leader's own. */
  readonly earlierTerms: readonly number[];
  /** See `UserCall.isLarge`. */
  readonly isLarge: boolean;
  /** After `verdict`, this node must not run the call in this term. */
  next: 'wait' | 'verdict' | 'long-try' | 'unlimited-run';
}
