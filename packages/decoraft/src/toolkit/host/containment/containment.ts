/**
 * # Containment
 *
 * A call that runs out of time, memory or stack must fail on all replicas or on none, although such a *fault* depends on
 * the process. Three rules achieve that, without a change to Raft. `docs/contributing/containment.md` has the proof.
 *
 * 1. **Only a leader runs a call first,** with limits, and only after it has committed an entry of its term. Other
 *    nodes wait until the entry is settled, and run it without limits: see `settlement.ts`.
 * 2. **Only a verdict fails a call for a fault.** It is a later entry, which every replica reads ahead.
 * 3. **A verdict needs a promise from the leader of each term since the call's entry,** because each of them may have
 *    acknowledged the call: see `promises.ts` and `inquiries.ts`.
 *
 * This file applies the rules to each call. `quarantine.ts` limits repeated faults, and `fault-log.ts` shows them.
 */
import {
  beginRun,
  type CallPosition,
  DecoraftError,
  type DONE,
  endRun,
  type Fault,
  hash32,
  type LimitedRun,
  type RunState,
  type Sandbox,
} from '../../base/index.js';
import { type FailedCall, readEntryTime } from '../../protocol/index.js';
import type { Entry, LogStore } from '../../raft/index.js';
import {
  CallFailed,
  type CallSupervisor,
  type Decision,
  type Failure,
  type UserCall,
} from '../../state-machine/index.js';
import type { HostSettings } from '../common/settings.js';
import { createReport, FaultLog, formatStack, identifyCall } from './fault-log.js';
import { Inquiries, type InquiriesOptions } from './inquiries.js';
import type { Inquiry } from './inquiry.js';
import { Promises } from './promises.js';
import { Quarantine } from './quarantine.js';
import { hasProposal, Settlement } from './settlement.js';

/** The multiple of the time limit for the migration of a single machine. */
const LARGE_FACTOR = 10;
/** The multiple of the time limit for a call that an unreachable leader may have acknowledged. */
const LONG_TRY_FACTOR = 3;
/** At startup, a stored fault younger than this counts as new: the last process has not reported it. */
const RESTART_MS = 60_000;

const WAIT: Decision = { kind: 'wait' };

export interface ContainmentOptions extends Omit<InquiriesOptions, 'promises' | 'quarantine' | 'settlement'> {
  readonly log: Pick<LogStore, 'lastIndex' | 'term'>;
  readonly sandbox: Sandbox;
  readonly settings: Pick<HostSettings, 'callTimeoutMs'>;
  /** Stops the node. */
  readonly fail: (error: unknown) => void;
}

/** The inputs of a call outside the log, such as a query, and the index of the state that it reads. */
interface LocalInput {
  readonly user: string;
  readonly index: number;
  readonly key: string | undefined;
  readonly argumentsHash: number | undefined;
}

/** The call that is running. A `decided` one may have been acknowledged, so it runs without limits. */
type RunningCall = { readonly call: UserCall } & (
  | { readonly kind: 'decided'; readonly position: CallPosition }
  | {
      readonly kind: 'undecided';
      readonly position: CallPosition;
      readonly inquiry: Inquiry | undefined;
      /** `undefined` for a run without limits. */
      readonly run: LimitedRun | undefined;
    }
  | { readonly kind: 'local'; readonly input: LocalInput | undefined; readonly run: LimitedRun }
);

/** Whether another user made the same call. Calls of one user may be different steps of one request. */
const differsOnlyInUser = (left: LocalInput, right: LocalInput | undefined): boolean =>
  left.index === right?.index &&
  left.user !== right.user &&
  left.key === right.key &&
  left.argumentsHash === right.argumentsHash;

/** Decides for one node whether and how its replica runs each call. */
export class Containment implements CallSupervisor {
  readonly inquiries: Inquiries;
  readonly quarantine: Quarantine;
  readonly faults: FaultLog;
  /** The last applied index where a backup may end: no call up to it has its verdict in a later entry. */
  completeIndex: number;
  readonly #options: ContainmentOptions;
  readonly #settlement = new Settlement();
  readonly #promises: Promises;
  /** The end of the log at the start of this node. */
  readonly #recoveredIndex: number;
  /** The index of the first committed entry of the latest term. Earlier entries are *inherited*. */
  #termStartIndex = 0;
  #isRetry = false;
  #running: RunningCall | undefined;
  /**
   * By method: the last successful local call of a user. Other users who view the same page repeat that call,
   * and then need less protection: see `LimitedRun.isRepeat`.
   */
  readonly #returned = new Map<string, LocalInput>();

  constructor(options: ContainmentOptions) {
    const { clock, log, logger, node, sandbox } = options;
    this.#options = options;
    this.#promises = new Promises(options);
    this.#recoveredIndex = log.lastIndex();
    this.completeIndex = node.replica.appliedIndex;
    this.quarantine = new Quarantine(clock);
    this.faults = new FaultLog(logger, clock);
    this.inquiries = new Inquiries({
      ...options,
      settlement: this.#settlement,
      promises: this.#promises,
      quarantine: this.quarantine,
    });
    for (const { call, fault, position, timeMs } of sandbox.records) {
      if (fault && position) this.inquiries.add(position, [{ timeMs, fault }]);
      if (fault && call)
        this.#addFailed(
          { ...call, ...fault, stack: formatStack(fault.stack), timeMs, args: '' },
          clock.now() - timeMs < RESTART_MS,
        );
    }
  }

  // The log

  /** Must receive all committed entries in order, before they are applied. */
  read(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.term !== this.#settlement.readTerm) this.#termStartIndex = entry.index;
      const verdict = this.#settlement.read(entry);
      if (!verdict) continue;
      const timeMs = Math.min(readEntryTime(entry.data), this.#options.clock.now());
      this.#addFailed(
        { ...verdict.report, timeMs, index: verdict.position.index },
        entry.index > this.#recoveredIndex,
      );
    }
  }

  mayApply(entry: Entry): boolean {
    return entry.index <= this.#settlement.settledIndex || this.runsFirst || !hasProposal(entry);
  }

  /** Must be called after entries were applied, or a snapshot was restored. */
  applied(index: number): void {
    this.#settlement.applied(index);
    if (!this.#settlement.hasVerdicts) this.completeIndex = index;
  }

  /** The index up to which followers may apply entries, sent with this node's messages; 0 for none. */
  get announcement(): number {
    const { appliedIndex } = this.#options.node.replica;
    return this.runsFirst && !this.#settlement.hasVerdicts ? appliedIndex : 0;
  }

  /** Takes the {@link announcement} of another node. */
  receiveAnnouncement(index: number): void {
    const before = this.#settlement.settledIndex;
    this.#settlement.announce(index);
    if (this.#settlement.settledIndex > before) this.#options.resume();
  }

  becameLeader(term: number): void {
    this.#promises.becameLeader(term, this.#options.log.lastIndex());
  }

  /** Must receive the new entries of the log, before any of them is sent. */
  willAppend(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last && this.#options.node.isElected) this.#promises.extendTo(last.index);
  }

  /** Must be called when the group has switched to other code, which may have corrected the faults. */
  codeChanged(): void {
    if (this.#options.node.replica.appliedIndex > this.#recoveredIndex) this.quarantine.clear();
  }

  /** See `Sandbox.forgetCallers`. */
  forgetCallers(): void {
    this.#options.sandbox.forgetCallers?.();
  }

  stop(): void {
    const { log, node, sandbox } = this.#options;
    this.inquiries.stop();
    if (log.lastIndex() > node.replica.appliedIndex) this.#promises.storeAtStop();
    sandbox.close?.();
  }

  /** Whether this node leads and has applied the entries of its predecessors, so that it has seen every logged command. */
  get hasAppliedInherited(): boolean {
    return this.runsFirst && this.#options.node.replica.appliedIndex >= this.#termStartIndex;
  }

  /** Whether this node has read a committed entry of the current term, and so all earlier verdicts and digests. */
  get hasReadInherited(): boolean {
    return this.#settlement.readTerm === this.#options.node.state.term;
  }

  /** Whether this node may run a call that no other node has run: see rule 1. */
  get runsFirst(): boolean {
    return this.#options.node.state.role === 'leader' && this.hasReadInherited;
  }

  // Calls

  begin(call: UserCall, position: CallPosition | undefined): Decision {
    if (!position) return this.#beginLocal(call);
    const settlement = this.#settlement;
    const verdict = settlement.findVerdict(position, call);
    if (verdict) return { kind: 'verdict', verdict };
    if (settlement.isDecided(position)) {
      this.#running = { kind: 'decided', call, position };
      return beginRun();
    }
    try {
      return this.runsFirst ? this.#beginUndecided(call, position) : WAIT;
    } catch (fatal) {
      return this.#fail(fatal);
    }
  }

  end(failure: Failure | undefined): Decision {
    const running = this.#running!;
    this.#running = undefined;
    if (running.kind === 'local') return this.#continueLocal(running, this.#options.sandbox.end(), failure);
    try {
      return running.kind === 'decided'
        ? endDecided(running.call, running.position)
        : this.#endUndecided(running);
    } catch (fatal) {
      return this.#fail(fatal);
    }
  }

  #fail(fatal: unknown): Decision {
    this.#options.fail(fatal);
    return WAIT;
  }

  // Calls of the log

  #beginUndecided(call: UserCall, position: CallPosition): Decision {
    const inquiry = this.inquiries.find(position);
    const next = inquiry && this.inquiries.findTurn(inquiry)?.next;
    if (next === 'wait' || next === 'verdict') return WAIT;
    if (!next && inquiry?.provenFault) return this.#stopAt(call, inquiry, inquiry.provenFault);

    this.#promises.withdraw(position);
    const run = next === 'unlimited-run' ? undefined : this.#limitLogged(call, position, next === 'long-try');
    const state = run ? this.#options.sandbox.begin(run) : beginRun();
    return this.#continueUndecided({ kind: 'undecided', call, position, inquiry, run }, state);
  }

  #endUndecided(running: RunningCall & { readonly kind: 'undecided' }): Decision {
    const { call, position, run } = running;
    let state: RunState | undefined;
    try {
      state = run ? this.#options.sandbox.end() : endDecided(call, position);
    } finally {
      // After an error of the sandbox, the call may have finished too.
      if (!state || state.kind === 'done') this.#promises.finished(position);
    }
    return this.#continueUndecided(running, state);
  }

  #continueUndecided(running: RunningCall & { readonly kind: 'undecided' }, state: RunState): Decision {
    if (state.kind === 'run') this.#running = running;
    if (state.kind !== 'fault') return state;
    const { call, inquiry, position, run } = running;
    const fault = this.#noteShortLimit(run!, state.fault);
    const records = [{ timeMs: this.#options.clock.now(), fault }];
    return this.#stopAt(call, this.inquiries.add(position, records), inquiry?.provenFault ?? fault);
  }

  #stopAt(call: UserCall, inquiry: Inquiry, fault: Fault): Decision {
    this.inquiries.beginTurn(inquiry, createReport(call, fault), call.isLarge === true);
    return WAIT;
  }

  #limitLogged(call: UserCall, position: CallPosition, isLongTry: boolean): LimitedRun {
    const isLarge = call.isLarge === true;
    const usualMs = this.#getUsualLimitMs(call);
    // A call from an earlier term may have crashed the previous leader, so it gets extra protection.
    const isInherited = position.index < this.#termStartIndex;
    if (isLongTry) return { call, position, isLarge, isSuspect: true, limitMs: LONG_TRY_FACTOR * usualMs };
    if (!this.quarantine.isActive)
      return { call, position, isLarge, isSuspect: isInherited, limitMs: usualMs };
    const identity = identifyCall(call);
    const isSuspect = isInherited || this.quarantine.isSuspect(identity);
    const limitMs = call.hasFullLimit ? usualMs : this.quarantine.getLimitMs(identity, usualMs);
    return { call, position, isLarge, isSuspect, limitMs };
  }

  // Calls outside the log, such as queries, which only this node runs

  #beginLocal(call: UserCall): Decision {
    const { quarantine } = this;
    const identity = identifyCall(call);
    let limitMs = this.#getUsualLimitMs(call);
    let isSuspect = this.#isRetry;
    if (quarantine.isActive) {
      const refusal = quarantine.findRefusal(identity);
      if (refusal) return { kind: 'refused', error: refusal };
      limitMs = quarantine.getLimitMs(identity, limitMs);
      isSuspect ||= quarantine.isSuspect(identity);
    }
    const input = identity.user === undefined ? undefined : this.#describeInput(call, identity.user);
    const isRepeat = input !== undefined && differsOnlyInUser(input, this.#returned.get(call.method));
    const run = {
      call: identity,
      position: undefined,
      isLarge: call.isLarge === true,
      isRepeat,
      isSuspect,
      limitMs,
    };
    return this.#continueLocal(
      { kind: 'local', call, input, run },
      this.#options.sandbox.begin(run),
      undefined,
    );
  }

  #continueLocal(
    running: RunningCall & { readonly kind: 'local' },
    state: RunState,
    failure: Failure | undefined,
  ): Decision {
    const { call, input, run } = running;
    if (state.kind === 'run') this.#running = running;
    if (input && state.kind === 'done' && !failure) this.#returned.set(call.method, input);
    if (state.kind !== 'fault') return state;
    const fault = this.#noteShortLimit(run, state.fault);
    this.#addFailed(
      { ...createReport(call, fault), session: undefined, timeMs: this.#options.clock.now() },
      true,
    );
    return { kind: 'refused', error: new CallFailed(call.method, fault) };
  }

  #describeInput({ args, key }: UserCall, user: string): LocalInput {
    return { user, index: this.#options.node.replica.appliedIndex, key, argumentsHash: args && hash32(args) };
  }

  /** Runs a retried query with extra protection, because its first attempt may have crashed another node. */
  runRetry<Result>(query: () => Result): Result {
    this.#isRetry = true;
    try {
      return query();
    } finally {
      this.#isRetry = false;
    }
  }

  #noteShortLimit(run: LimitedRun, fault: Fault): Fault {
    return run.limitMs < this.#getUsualLimitMs(run) ? { ...fault, hadShortLimit: true } : fault;
  }

  #getUsualLimitMs({ isLarge }: Pick<UserCall, 'isLarge'>): number {
    return this.#options.settings.callTimeoutMs * (isLarge ? LARGE_FACTOR : 1);
  }

  #addFailed(failed: FailedCall, isNew: boolean): void {
    this.quarantine.add(failed);
    this.faults.add(failed, isNew);
  }
}

/**
 * Ends a run without limits. The call may have been acknowledged to a client, so it must not fail here.
 *
 * @throws DecoraftError `ResourceExhausted` if this process could not finish it. The replica must not
 *   continue then.
 */
export function endDecided({ method }: UserCall, { index }: CallPosition): typeof DONE {
  const state = endRun();
  if (state.kind !== 'fault') return state;
  const { cause } = state.fault;
  const remedy = cause === 'stack' ? 'start Node.js with a larger --stack-size' : 'give it more memory';
  const message = `${method} in entry ${index} has to finish, but this process lacks the ${cause} for it; ${remedy}`;
  throw new DecoraftError('ResourceExhausted', message);
}
