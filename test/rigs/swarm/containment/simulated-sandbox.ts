import {
  type CallPosition,
  type CallRecord,
  compareCallPositions,
  type Fault,
  type LimitedRun,
  type RunState,
  type Sandbox,
} from 'decoraft/internal/base';
import type { SimulatedNode } from 'decoraft/internal/testing';
import { type Course, scriptCalls } from '../../../support/interrupt.js';

/** Decides the course of each call. */
type RunCall = (sandbox: SimulatedSandbox, run: LimitedRun) => Course<RunState>;

/** The sandbox of one group in one process of a simulated node. */
export class SimulatedSandbox implements Sandbox {
  readonly node: SimulatedNode;
  readonly group: string;
  readonly records: readonly CallRecord[];
  /** The terms that the process has led. */
  terms: readonly number[] = [];
  /** The last call of the log that has finished here. */
  lastFinished: CallPosition = { index: 0, step: 0 };
  readonly #runCall: RunCall;
  readonly #life: number;
  readonly #hadLostDisk: boolean;
  /** The records on the disk. */
  #kept: readonly CallRecord[];
  /** The promise that the node must have stored after its latest run. */
  #due: Pick<CallRecord, 'position' | 'terms'> | undefined;
  #hasEnded = false;

  /** @param previous The last sandbox of this group on this node. */
  constructor(node: SimulatedNode, group: string, previous: SimulatedSandbox | undefined, runCall: RunCall) {
    this.node = node;
    this.group = group;
    this.#runCall = runCall;
    this.#life = node.lives;
    this.#hadLostDisk = node.hasLostDisk;
    this.#kept = previous?.hasDisk ? previous.#kept : [];
    this.records = this.#kept;
    if (previous) previous.#hasEnded = true;
  }

  get isAlive(): boolean {
    return !this.#hasEnded && this.node.isUp && this.node.lives === this.#life;
  }

  get hasDisk(): boolean {
    return this.node.hasLostDisk === this.#hadLostDisk;
  }

  keep(records: readonly CallRecord[]): void {
    if (!this.isAlive) return;
    this.#kept = structuredClone(records);
    // The node withdraws its promise before a run without limits, which does not pass through the sandbox.
    if (records.at(-1)?.terms.length === 0) this.#due = undefined;
  }

  setTerms(terms: readonly number[]): void {
    this.terms = terms;
  }

  readonly #calls = scriptCalls((run: LimitedRun) => this.#run(run));
  readonly begin = (run: LimitedRun): RunState => this.#calls.begin(run);
  readonly end = (): RunState => this.#calls.end();

  *#run(run: LimitedRun): Course<RunState> {
    const { limitMs, position } = run;
    // The simulator only removes a process after its current event. No further call of the log may finish there.
    if (position && !this.isAlive) return { kind: 'fault', fault: { cause: 'crash', limitMs, stack: '' } };
    if (position) this.#due = undefined;
    const result = yield* this.#runCall(this, run);
    if (position && result.kind !== 'fault') this.lastFinished = position;
    else if (position && this.isAlive) this.#due = { position, terms: this.terms };
    return result;
  }

  /** Leaves the record that the watchdog writes before a process ends within a call. The caller kills the node. */
  endWithin({ call, position }: LimitedRun, fault: Fault): void {
    const subject = position ? { position, terms: this.terms } : { call, terms: [] };
    const record = { ...subject, timeMs: this.node.clock.nowMs, fault: { ...fault, hasEndedProcess: true } };
    this.keep([...this.#kept, record]);
    this.#hasEnded = true;
  }

  /** Whether the node must be able to say if it has finished a call as the leader of this term. */
  mustRemember(term: number, call: CallPosition): boolean {
    const promises = this.#due ? [...this.#kept, this.#due] : this.#kept;
    const isStored = promises.some(
      ({ position, terms }) => position && compareCallPositions(position, call) <= 0 && terms.includes(term),
    );
    return this.isAlive || (this.hasDisk && isStored);
  }
}
