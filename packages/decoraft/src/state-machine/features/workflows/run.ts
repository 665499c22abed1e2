import { ANONYMOUS, bytesToKey, DecoraftError, keyToBytes } from '../../../base/index.js';
import { canonicalKey, RESUME, type TimerId } from '../../../protocol/index.js';
import { RunningCommand } from '../../replica/calls/running-command.js';
import type { RequestedTimer, Running } from '../../api/machine.js';
import { encode, endStep, Execution } from './execution.js';
import {
  CANCELLATION,
  findReadyCall,
  findStuckMs,
  isReady,
  type Journal,
  type KeptSignal,
  RUN_PART,
  type Step,
} from './journal.js';

/** The limits of the signals that a run keeps until its workflow receives them. */
const [MAX_SIGNALS, MAX_SIGNAL_BYTES] = [100, 2 ** 20];

/** The delay of the timer while no step needs one. */
const IDLE_MS = 365 * 86_400_000;

/** `failure` is an attempt of a service call that will be repeated. Its data is a text. */
export type ReplyKind = 'value' | 'error' | 'failure';

/** All fields of the entity of a run. */
export interface RunRecord {
  /** `undefined` until the run starts. */
  journal: Journal | undefined;
  signals: KeptSignal[];
  /**
   * The only timer. While the run is not running, it removes the entity. Otherwise it is there even if no step is
   * due, so that a user at its quota of timers is refused at the start, and not during a run.
   */
  timer: { readonly id: TimerId; readonly dueMs: number } | undefined;
}

/** The commands of a workflow, for the duration of one of them. `Workflow` documents them. */
export class Run {
  readonly #command: RunningCommand;
  readonly #record: RunRecord;
  readonly #retentionMs: number;
  readonly #nowMs: number;

  constructor(command: Running, record: RunRecord, retentionMs: number) {
    if (!(command instanceof RunningCommand))
      throw new DecoraftError(
        'InvalidArgument',
        'a workflow cannot call its own commands; throw an error to end it',
      );
    this.#command = command;
    this.#record = record;
    this.#retentionMs = retentionMs;
    this.#nowMs = command.run.position.time;
  }

  start(given: readonly unknown[]): void {
    const { context, group, run } = this.#command;
    const { principal } = run.position;
    const args = encode(this.#command, given, 'the arguments');
    if (this.#record.journal) return this.#assertRepeated(this.#record.journal, given);
    const { code, release } = group.pins.pin(run.machine.id, RUN_PART);
    this.#record.journal = {
      code,
      release,
      args,
      principal: copy(principal),
      uuid: context.randomUUID(),
      seed: context.randomUUID().replaceAll('-', ''),
      steps: [],
      order: [],
      bytes: 0,
      isAtLimit: false,
      status: { state: 'running', startedMs: this.#nowMs, step: '' },
      stuckMs: Infinity,
      readyCall: undefined,
    };
    this.#cancelTimer();
    this.#advance({ isAccepted: false });
  }

  /** Ignores a repeated or late reply: two leaders may both have called a service. */
  reply(uuid: string, number: number, kind: ReplyKind, data: Uint8Array): void {
    const step = this.#findPending(number);
    if (!step || uuid !== this.#record.journal!.uuid) return this.#keepAbsent();
    if (kind === 'failure') this.#backOff(number, step, this.#command.group.codec.decode(data) as string);
    else endStep(this.#record.journal!, number, { [kind]: bytesToKey(data) }, this.#nowMs);
    this.#advance();
  }

  /** Handles the timer. An operator may also retry an earlier one. */
  wake(): void {
    if (this.#running) {
      this.#cancelTimer();
      this.#advance();
    } else if ((this.#record.timer?.dueMs ?? 0) <= this.#nowMs) this.#command.destroy();
  }

  signal(name: string, result: unknown): void {
    const { journal, signals } = this.#record;
    if (journal && !this.#running)
      throw createError('run-ended', `the run has ended: it is ${journal.status.state}`);
    signals.push({ name, value: encode(this.#command, result, `the signal ${name}`) });
    if (journal) this.#advance();
    else this.#expireLater();
    // Only signals of the same name count, so that one sender cannot keep out the signal that the run waits for.
    const kept = this.#record.signals.filter((each) => each.name === name);
    if (
      kept.length > MAX_SIGNALS ||
      kept.reduce((sum, { value }) => sum + value.length, 0) > MAX_SIGNAL_BYTES
    )
      throw createError(
        'too-many-signals',
        `the run has not received ${kept.length - 1} earlier signals ${name}; retry later`,
      );
  }

  cancel(): boolean {
    const journal = this.#running;
    if (journal && !journal.order.includes(CANCELLATION)) {
      journal.order.push(CANCELLATION);
      this.#advance();
    } else this.#keepAbsent();
    return journal !== undefined;
  }

  resolveStep(number: number, action: 'retry' | 'fail' | 'complete' | 'reject', outcome: unknown): void {
    const step = this.#findPending(number);
    if (!step) throw new DecoraftError('NotFound', `the run has no pending step ${number}`);
    const message = `an operator has ended the step ${step.name}`;
    if (action === 'fail') this.#abandon(number, message);
    else if (!step.call)
      throw new DecoraftError('InvalidArgument', `${step.name} is not a service call; it can only fail`);
    else if (action === 'retry') step.dueMs = this.#nowMs;
    else if (action === 'complete') this.#end(number, 'value', outcome);
    else this.#end(number, 'error', { code: 'CommandRejected', message, data: { code: outcome, message } });
    this.wake();
  }

  get #running(): Journal | undefined {
    const { journal } = this.#record;
    return journal?.status.state === 'running' ? journal : undefined;
  }

  #findPending(number: number): Step | undefined {
    const step = this.#running?.steps[number];
    return step?.endedMs === undefined ? step : undefined;
  }

  /** Every successful command creates its entity, which would never expire. */
  #keepAbsent(): void {
    if (!this.#record.timer) this.#command.destroy();
  }

  #assertRepeated({ args, principal }: Journal, given: readonly unknown[]): void {
    const { group, run } = this.#command;
    const isEqual = canonicalKey(group.codec.decode(keyToBytes(args))) === canonicalKey(given);
    if (!isEqual || principal?.id !== run.position.principal?.id)
      throw createError(
        'run-exists',
        'a run with this ID has other arguments or another caller; choose a new ID',
      );
  }

  /** Waits for half of the backoff to all of it, so that runs that have failed together spread out. */
  #backOff(number: number, step: Step, reason: string): void {
    if (!isReady(step)) return;
    const { backoffMs, maxAttempts, maxBackoffMs } = step.call;
    const failures = (step.failures = (step.failures ?? 0) + 1);
    step.lastFailure = reason;
    if (failures >= maxAttempts) return this.#abandon(number, `${step.name} has failed ${failures} times`);
    const pauseMs = Math.min(maxBackoffMs, backoffMs * (1 << Math.min(failures - 1, 30)));
    step.dueMs = this.#nowMs + (pauseMs * (1 + this.#command.context.random())) / 2;
  }

  #abandon(number: number, reason: string): void {
    this.#end(number, 'error', { code: 'Indeterminate', message: `${reason}; it may have had its effect` });
  }

  #end(number: number, kind: 'value' | 'error', outcome: unknown): void {
    endStep(
      this.#record.journal!,
      number,
      { [kind]: encode(this.#command, outcome, `the ${kind}`) },
      this.#nowMs,
    );
  }

  /** @param isAccepted False at the start, which the limits for new work may refuse. */
  #advance({ isAccepted } = { isAccepted: true }): void {
    const record = this.#record;
    const journal = record.journal!;
    // A run that began without authentication must not continue as the sender of a signal.
    const starter = journal.principal ?? (this.#command.run.position.principal && ANONYMOUS);
    const onBehalfOf = isAccepted ? copy(starter) : undefined;
    const pending = new Execution(this.#command, journal, record.signals, onBehalfOf).advance();
    journal.stuckMs = findStuckMs(pending);
    journal.readyCall = findReadyCall(pending);
    if (pending.length === 0) {
      record.signals = [];
      return this.#expireLater();
    }
    const dueMs = Math.min(this.#nowMs + IDLE_MS, ...pending.map((step) => step.dueMs ?? Infinity));
    if (!record.timer || dueMs < record.timer.dueMs) this.#setTimer(dueMs - this.#nowMs, { onBehalfOf });
  }

  #expireLater(): void {
    this.#setTimer(this.#retentionMs, { isReserved: true });
  }

  #setTimer(exactMs: number, owner: Pick<RequestedTimer, 'isReserved' | 'onBehalfOf'>): void {
    this.#cancelTimer();
    const delayMs = Math.ceil(exactMs);
    const id = this.#command.timers.schedule(this.#nowMs, { delayMs, method: RESUME, args: [], ...owner });
    this.#record.timer = { id, dueMs: this.#nowMs + delayMs };
  }

  #cancelTimer(): void {
    if (this.#record.timer) this.#command.timers.cancel(this.#record.timer.id);
    this.#record.timer = undefined;
  }
}

/** The state must share no object with messages and timers. */
function copy(principal: Journal['principal']): Journal['principal'] {
  if (!principal) return undefined;
  const { id, quotas, roles } = principal;
  return quotas ? { id, roles: [...roles], quotas: { ...quotas } } : { id, roles: [...roles] };
}

const createError = (code: string, message: string): Error => Object.assign(new Error(message), { code });
