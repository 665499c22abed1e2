import {
  assertInvariant,
  type CallPosition,
  type Clock,
  compareCallPositions,
  DecoraftError,
  getDetail,
  getErrorMessage,
  type Logger,
  type Timer,
} from '../../base/index.js';
import {
  type CallDecision,
  type FaultReport,
  getNodeName,
  type Proposal,
  type UndecidedCall,
} from '../../protocol/index.js';
import { type LogStore, toIndex } from '../../raft/index.js';
import type { NodeView } from '../common/node-view.js';
import { Inquiry, type LeaderTurn, type PromiseRequest, type PromiseResponse } from './inquiry.js';
import type { Promises, TimedFault } from './promises.js';
import type { Quarantine } from './quarantine.js';
import type { Settlement } from './settlement.js';

const REQUEST_INTERVAL_MS = 100;
/**
 * If an earlier leader has not promised within this time, a call that timed out gets one try with a longer
 * limit: it may just be slow, and a dead leader may have acknowledged it. Supervisors usually restart a node
 * sooner.
 */
const LONG_TRY_AFTER_MS = 10_000;

export interface InquiriesOptions {
  readonly node: Pick<NodeView, 'id' | 'isElected' | 'isLeader' | 'members' | 'replica' | 'state'>;
  readonly log: Pick<LogStore, 'term'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly settlement: Settlement;
  readonly promises: Promises;
  readonly quarantine: Pick<Quarantine, 'isRepeat'>;
  /** Calls {@link Inquiries.respond} of a member. Must settle within a time limit. */
  readonly requestPromise: (member: string, request: PromiseRequest) => Promise<PromiseResponse>;
  readonly proposeOwn: (proposal: Proposal) => Promise<unknown>;
  /** Makes the apply loop try its entry again, in a later turn of the event loop. */
  readonly resume: () => void;
}

/**
 * Decides the calls that have had a fault. Collects each earlier leader's *promise* that it has not finished
 * the call, and then appends a *verdict*: the entry that fails the call. See `containment.ts`.
 */
export class Inquiries {
  readonly #options: InquiriesOptions;
  /** In the order of their positions. Almost always empty. */
  #inquiries: readonly Inquiry[] = [];
  /** The members with a request in flight. */
  readonly #requested = new Set<string>();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: InquiriesOptions) {
    this.#options = options;
  }

  find(position: CallPosition): Inquiry | undefined {
    if (this.#inquiries.length === 0) return undefined;
    return this.#inquiries.find((inquiry) => compareCallPositions(inquiry.position, position) === 0);
  }

  /** Records faults of a call, and reports them to the other members until the call is decided. */
  add(position: CallPosition, faults: readonly TimedFault[]): Inquiry {
    const known = this.find(position);
    const inquiry = known ?? new Inquiry(position, this.#options.clock.monotonicMs());
    inquiry.addFaults(faults);
    if (!known)
      this.#inquiries = [...this.#inquiries, inquiry].toSorted((one, other) =>
        compareCallPositions(one.position, other.position),
      );
    if (!this.#timer) this.#scheduleRound(REQUEST_INTERVAL_MS);
    return inquiry;
  }

  /** Returns this node's progress in deciding the call, if it leads and stopped at the call in this term. */
  findTurn({ turn }: Inquiry): LeaderTurn | undefined {
    const { isLeader, state } = this.#options.node;
    return isLeader && turn?.term === state.term ? turn : undefined;
  }

  /** Starts to decide a call at which this leader has stopped. Requires a committed entry of its term. */
  beginTurn(inquiry: Inquiry, report: FaultReport, isLarge: boolean): void {
    const { clock, node, promises } = this.#options;
    const { term } = node.state;
    const { faults, position } = inquiry;
    inquiry.report = report;
    inquiry.turn = {
      term,
      sinceMs: clock.monotonicMs(),
      earlierTerms: this.#listEarlierTerms(position),
      isLarge,
      next: 'wait',
    };
    for (const promised of promises.listTerms(position, term)) inquiry.promisedTerms.add(promised);
    promises.store(position, faults.at(-1));
    this.#scheduleRound(0);
  }

  respond({ faults, hasHadLongTry, position, report, term }: PromiseRequest): PromiseResponse {
    const { node, promises } = this.#options;
    if (!this.#isClosed(position)) {
      const inquiry = this.add(position, faults);
      inquiry.report ??= report;
      inquiry.hasHadLongTry ||= hasHadLongTry;
    }
    const hasPassed = promises.hasFinished(position) || position.index <= node.replica.appliedIndex;
    return {
      terms: promises.listTerms(position, node.isElected ? node.state.term : undefined),
      hasFinished: hasPassed && term === node.state.term,
    };
  }

  /** The first faulty call that is undecided, and so blocks the group, as far as this node can tell. */
  get undecided(): UndecidedCall | undefined {
    const inquiry = this.#inquiries.find(
      ({ position, provenFault }) => provenFault && !this.#isClosed(position),
    );
    if (!inquiry) return undefined;
    return {
      position: inquiry.position,
      report: inquiry.report,
      missingTerms: this.findTurn(inquiry) ? inquiry.missingTerms : [],
      silentMembers: Array.from(inquiry.silentMembers, getNodeName),
      waitedMs: Math.round(this.#options.clock.monotonicMs() - inquiry.sinceMs),
    };
  }

  /**
   * Skips or runs a call as an operator has decided, without waiting for the missing promises of earlier
   * leaders. Returns before the entry that fails a skipped call is committed.
   *
   * @throws DecoraftError `NotFound` unless this node has stopped at a call of that entry as the leader.
   */
  decide({ action, index }: CallDecision): void {
    for (const inquiry of this.#inquiries) {
      const turn = this.findTurn(inquiry);
      if (inquiry.position.index !== index || turn?.next !== 'wait' || this.#isClosed(inquiry.position))
        continue;
      return action === 'skip' ? this.#appendVerdict(inquiry, turn) : this.#allowRun(turn, 'unlimited-run');
    }
    throw new DecoraftError(
      'NotFound',
      `the leader waits for no call of entry ${index}; \`decoraft group faults\` shows what it waits for`,
    );
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #scheduleRound(delayMs: number): void {
    this.#timer?.cancel();
    if (!this.#isStopped) this.#timer = this.#options.clock.after(delayMs, () => this.#runRound());
  }

  #runRound(): void {
    const { node } = this.#options;
    this.#timer = undefined;
    this.#inquiries = this.#inquiries.filter(({ position }) => !this.#isClosed(position));
    const [inquiry] = this.#inquiries;
    if (!inquiry) return;
    this.#scheduleRound(REQUEST_INTERVAL_MS);
    for (const { id } of node.members.all)
      if (id !== node.id && !this.#requested.has(id)) void this.#request(id, inquiry);
    this.#maybeConclude(inquiry);
  }

  async #request(member: string, inquiry: Inquiry): Promise<void> {
    const { node, requestPromise } = this.#options;
    const { faults, hasHadLongTry, position, report } = inquiry;
    const { term } = node.state;
    this.#requested.add(member);
    const response = await requestPromise(member, { position, term, faults, report, hasHadLongTry }).catch(
      () => undefined,
    );
    this.#requested.delete(member);
    if (!response) return void inquiry.silentMembers.add(member);
    inquiry.silentMembers.delete(member);
    for (const promised of response.terms) inquiry.promisedTerms.add(promised);
    const turn = this.findTurn(inquiry);
    if (response.hasFinished && turn?.term === term && turn.next === 'wait')
      this.#allowRun(turn, 'unlimited-run');
    this.#maybeConclude(inquiry);
  }

  #maybeConclude(inquiry: Inquiry): void {
    const turn = this.findTurn(inquiry);
    if (turn?.next !== 'wait' || this.#isClosed(inquiry.position)) return;
    if (inquiry.missingTerms.length === 0) return this.#appendVerdict(inquiry, turn);
    const hasWaited = this.#options.clock.monotonicMs() - turn.sinceMs >= LONG_TRY_AFTER_MS;
    if (!hasWaited || inquiry.hasHadLongTry || inquiry.provenFault?.cause !== 'time') return;
    inquiry.hasHadLongTry = true;
    this.#allowRun(turn, 'long-try');
  }

  #allowRun(turn: LeaderTurn, next: 'long-try' | 'unlimited-run'): void {
    turn.next = next;
    this.#options.resume();
  }

  #appendVerdict({ position, provenFault, report }: Inquiry, turn: LeaderTurn): void {
    const { logger, proposeOwn, quarantine } = this.#options;
    if (!report) return;
    turn.next = 'verdict';
    // Read this again: a member that the call has crashed may have said so after `report` was created.
    const hasEndedProcess = provenFault?.hasEndedProcess === true;
    // Also fail the logged repeats of this call (see `getCulprit`) if this is not the first such fault, or if
    // another fault would cost a restart or a long pause.
    const includesRepeats = hasEndedProcess || turn.isLarge || quarantine.isRepeat(report);
    proposeOwn({ kind: 'verdict', position, report: { ...report, hasEndedProcess }, includesRepeats }).catch(
      (thrown: unknown) => {
        logger.log('debug', 'could not append a verdict', { reason: getErrorMessage(thrown) });
        // Not appended, for example during a leadership transfer that then fails. The next round tries again.
        if (getDetail(thrown, 'appended') === false) turn.next = 'wait';
      },
    );
  }

  #isClosed(position: CallPosition): boolean {
    const { node, promises, settlement } = this.#options;
    return (
      position.index <= node.replica.appliedIndex ||
      settlement.isDecided(position) ||
      promises.hasFinished(position)
    );
  }

  #listEarlierTerms(position: CallPosition): readonly number[] {
    const { log, node } = this.#options;
    const terms = new Set<number>();
    for (let index = position.index; ; index++) {
      const term = log.term(toIndex(index));
      assertInvariant(
        term !== undefined,
        'a leader that runs an undecided call has an entry of its term after it',
      );
      if (term === node.state.term) return [...terms];
      terms.add(term);
    }
  }
}
