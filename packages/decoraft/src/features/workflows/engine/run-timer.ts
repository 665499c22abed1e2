/**
 * The timer of a run. A run has exactly one, however many of its steps wait, and it calls `$resume` without arguments.
 *
 * - While the run is running, the timer fires when the earliest step is due. The timer exists even if no step will be
 *   due. So a user who has reached its quota of timers is refused at the start of a run, and never in the middle.
 * - After the run has ended, and while an entity only keeps signals for a run that has not started, the timer removes
 *   the entity.
 */
import type { LoggedPrincipal } from '../../../toolkit/base/index.js';
import { RESUME, type TimerId } from '../../../toolkit/protocol/index.js';
import type { RequestedTimer } from '../../../toolkit/state-machine/api/machine.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

/** The longest delay of the timer of a running run. It applies if no step is due earlier. */
const MAX_WAKE_DELAY_MS = 365 * 86_400_000;

/** The field of a run's entity that stores the timer. */
export interface TimerRecord {
  /** `undefined` in a new entity, and within a command that replaces the timer. */
  timer: { readonly id: TimerId; readonly dueMs: number } | undefined;
}

/** Sets and cancels the timer of a run. An instance belongs to one command, and must not outlive it. */
export class RunTimer {
  readonly #change: InstanceChange;
  readonly #record: TimerRecord;
  readonly #nowMs: number;

  constructor(change: InstanceChange, record: TimerRecord) {
    this.#change = change;
    this.#record = record;
    this.#nowMs = change.command.time;
  }

  get isSet(): boolean {
    return this.#record.timer !== undefined;
  }

  /** Whether the timer is set for a time that has not come yet. */
  get isInFuture(): boolean {
    const { timer } = this.#record;
    return timer !== undefined && timer.dueMs > this.#nowMs;
  }

  /**
   * Makes the timer fire at `wakeMs` at the latest. An earlier timer stays: when it fires, the run finds no step due,
   * and sets the timer again.
   *
   * @param onBehalfOf The principal of the timer. `undefined` makes the timer new work of the running command's caller.
   */
  wakeBy(wakeMs: number, onBehalfOf: LoggedPrincipal | undefined): void {
    const { timer } = this.#record;
    const dueMs = Math.min(wakeMs, this.#nowMs + MAX_WAKE_DELAY_MS);
    if (!timer || dueMs < timer.dueMs) this.#replace(dueMs - this.#nowMs, { onBehalfOf });
  }

  /** Sets the timer that removes the entity. It may use the reserve of timers, so that a run can always end. */
  expireAfter(retentionMs: number): void {
    this.#replace(retentionMs, { isReserved: true });
  }

  cancel(): void {
    const { timer } = this.#record;
    if (timer) this.#change.timers.cancel(timer.id);
    this.#record.timer = undefined;
  }

  #replace(exactDelayMs: number, options: Pick<RequestedTimer, 'isReserved' | 'onBehalfOf'>): void {
    this.cancel();
    // Rounding down would make the timer fire before the step is due.
    const delayMs = Math.ceil(exactDelayMs);
    const id = this.#change.timers.schedule(this.#nowMs, {
      delayMs,
      method: RESUME,
      args: [],
      continuesCall: true,
      ...options,
    });
    this.#record.timer = { id, dueMs: this.#nowMs + delayMs };
  }
}
