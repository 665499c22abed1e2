/**
 * Runs the code of a workflow as far as it can go, within one command:
 *
 * 1. A `Playback` brings the code to the point that the journal records. That has no effects.
 * 2. Each step that the code then waits for begins, unless the journal has the step already.
 * 3. The code receives one outcome: a recorded reply, a signal, the end of a sleep, or a cancellation. It may
 *    then request further steps, so 2 and 3 repeat.
 */
import { getErrorMessageWithoutCode, rethrowFault } from '../../../toolkit/base/index.js';
import type { StateMachine } from '../../../toolkit/state-machine/api/machine.js';
import { reportBug } from '../../../toolkit/state-machine/fields/bugs.js';
import {
  createLimitError,
  endStep,
  getLimitUsage,
  getStep,
  type Pause,
  RUN_PART,
  type RunEvent,
  type Step,
  type StepOutcome,
  USAGE,
} from './journal.js';
import { keepPlayback, Playback, takePlayback } from './playback.js';
import type { AwaitedStep, Completion, Halt } from './replay.js';
import { peekSignal, type SignalRecord, takeSignal } from './signals.js';
import { Mistake } from './step-ledger.js';
import { CANCELLED, type RunParts, StepStarter } from './step-starter.js';
import { createWait, findTrigger, summarize, type Trigger, type Wait, type Waiting } from './waits.js';
import { listUserFields } from './workflow-instance.js';

/** The point at which an execution has stopped. A returned value is a copy that the workflow cannot reach. */
export type Progress =
  | Waiting
  | Completion
  | Paused
  | { readonly kind: 'continue'; readonly args: readonly unknown[] };

interface Paused {
  readonly kind: 'paused';
  readonly pause: Pause;
}

/** Call {@link advance} once. */
export class Execution {
  readonly #parts: RunParts;
  readonly #entity: StateMachine;
  readonly #signals: SignalRecord;
  readonly #playback: Playback;
  readonly #starter: StepStarter;
  readonly #nowMs: number;

  /** @throws DecoraftError `SchemaMismatch` if this build lacks the code of the run. */
  constructor(parts: RunParts, signals: SignalRecord) {
    const { change, journal } = parts;
    const { codec, pins } = change.group;
    const { id, instance, key = '' } = change.machine;
    this.#parts = parts;
    this.#entity = instance;
    this.#signals = signals;
    this.#nowMs = change.command.time;
    this.#playback =
      takePlayback(instance, journal) ??
      new Playback(journal, { type: pins.load(id, RUN_PART, journal), id: key, codec });
    this.#starter = new StepStarter(parts, this.#playback);
  }

  /** @throws DecoraftError If the group has no room for a step. */
  advance(): Progress {
    const { change, journal } = this.#parts;
    const playback = this.#playback;
    for (const number of journal.changed.splice(0)) playback.waits.delete(getStep(journal, number).path);
    playback.catchUp(journal);
    try {
      let progress: Progress | undefined;
      while (!progress) {
        // Before the new steps begin, because a child inherits the owner.
        const owner = playback.readChecked(({ declaredOwner }) => declaredOwner);
        if (owner !== undefined) change.declareOwner(owner);
        progress = this.#findEnd() ?? this.#takeTurn();
      }
      if (!playback.pass.replay.isUndoing) this.#publishFields();
      if (progress.kind === 'waiting') {
        const { index, ordinal } = change.command;
        journal.revision = `${journal.uuid} ${index} ${ordinal}`;
        keepPlayback(this.#entity, playback, journal.revision);
      }
      return progress;
    } catch (thrown) {
      rethrowFault(thrown);
      if (thrown instanceof Mistake) return { kind: 'paused', pause: { reason: describeBug(thrown) } };
      throw thrown;
    }
  }

  #findEnd(): Progress | undefined {
    const { mismatch, replay } = this.#playback.pass;
    const { end } = replay;
    if (mismatch !== undefined)
      throw new Mistake(
        `${mismatch}; a workflow may only depend on its arguments, its steps and this.context`,
      );
    if (!end) return undefined;
    if (end.kind === 'bug' || 'step' in end) return { kind: 'paused', pause: this.#toPause(end) };
    this.#playback.readChecked((pass) => pass.replay.end);
    if (end.kind === 'threw') return end;
    if (end.kind === 'returned')
      return { kind: 'returned', value: this.#copy(end.value, 'the result of run') };
    return { kind: 'continue', args: this.#parts.change.group.codec.decode(end.args) as unknown[] };
  }

  /** Begins the new steps, and acts on one trigger. Returns `undefined` if another turn must follow. */
  #takeTurn(): Waiting | Paused | undefined {
    const { replay } = this.#playback.pass;
    const waits: Wait[] = [];
    for (const awaited of replay.awaited.values()) {
      const known = this.#playback.waits.get(awaited.path);
      if (!known && this.#mustAbort()) return this.#play('abort-at-limit');
      const wait = known ?? this.#readStep(awaited);
      if ('pause' in wait) return wait;
      waits.push(wait);
    }
    if (this.#mustAbort()) return this.#play('abort-at-limit');
    const trigger = findTrigger(waits, this.#nowMs, (name) => peekSignal(this.#signals, name));
    return trigger ? this.#actOn(trigger) : summarize(waits);
  }

  #mustAbort(): boolean {
    return !this.#playback.pass.replay.isUndoing && getLimitUsage(this.#parts.journal) > USAGE.aborts;
  }

  /** Reads the state of a step that is new or has changed. Begins the step if it has had no effect yet. */
  #readStep(awaited: AwaitedStep): Wait | Paused {
    const { journal } = this.#parts;
    const { numbers, waits } = this.#playback;
    const number = numbers.get(awaited.path) ?? journal.steps.length;
    const recorded = journal.steps[number];
    let pause: Pause | undefined;
    if (!recorded && getLimitUsage(journal) > USAGE.pauses) {
      pause = { reason: `the undos do not fit the journal: ${createLimitError(journal).message}` };
    } else if (!recorded || recorded.block === 'refused') {
      this.#playback.readChecked(({ replay }) => replay.awaited.get(awaited.path)?.request);
      pause = this.#starter.begin(number, awaited);
    } else if (recorded.block) {
      pause = describeDoubt(number, recorded.name);
    }
    if (pause) return { kind: 'paused', pause };
    const wait = createWait(awaited, number, getStep(journal, number));
    waits.set(awaited.path, wait);
    return wait;
  }

  #actOn({ kind, wait: { awaited, number } }: Trigger): undefined {
    const { journal, messages } = this.#parts;
    const step = getStep(journal, number);
    this.#playback.waits.delete(awaited.path);
    if (kind === 'cancelled' && step.kind === 'child') {
      // The step ends when the child has run its undos, and replies.
      step.isStopping = true;
      messages.stopChild(step, 'cancel');
    } else if (kind === 'due' && step.call) {
      // The backoff has ended, and the call goes to the end of its queue.
      step.dueMs = undefined;
      step.call.readyMs = this.#nowMs;
    } else {
      if (kind !== 'ended') endStep(journal, step, this.#createOutcome(kind, step), this.#nowMs);
      this.#play(number);
    }
  }

  #createOutcome(trigger: Trigger['kind'], { dueMs = 0, kind, name, startedMs }: Step): StepOutcome {
    const { codec } = this.#parts;
    if (trigger === 'cancelled') return codec.toErrorOutcome(CANCELLED);
    if (trigger === 'signal') return { kind: 'value', data: takeSignal(this.#signals, name) };
    if (kind === 'sleep') return codec.toValueOutcome(undefined);
    const message = `the signal ${name} did not arrive within ${dueMs - startedMs} ms`;
    return codec.toErrorOutcome({ code: 'DeadlineExceeded', message });
  }

  #play(event: RunEvent): undefined {
    const { journal } = this.#parts;
    journal.order.push(event);
    this.#playback.catchUp(journal);
  }

  #toPause(halt: Halt): Pause {
    const { codec, change } = this.#parts;
    if (halt.kind === 'bug') {
      reportBug(change.machine, 'run', halt.error);
      return { reason: describeBug(halt.error) };
    }
    const { path, request } = halt.step;
    const step = this.#playback.numbers.get(path);
    if (halt.kind === 'in-doubt') return describeDoubt(step, request.name);
    return {
      reason: `the undo of ${request.name} has failed: ${codec.toRunError(halt.error).message}`,
      step,
    };
  }

  /** Copies the workflow's fields to the entity, where queries, signals and the access rule read them. */
  #publishFields(): void {
    const fields = this.#playback.readChecked(({ instance }) => listUserFields(instance));
    if (fields.length === 0) return;
    // The entity has the current class, which may have dropped a field.
    for (const [name, value] of this.#copy(fields, 'the fields of the workflow'))
      if (Object.hasOwn(this.#entity, name)) Reflect.set(this.#entity, name, value);
  }

  /** @throws Mistake If the value is too large, or is not data. */
  #copy<Value>(value: Value, description: string): Value {
    return this.#parts.change.group.codec.decode(
      this.#playback.pass.steps.encode(value, description),
    ) as Value;
  }
}

/** The text of an error of the JavaScript engine differs between replicas, so the result only has its class. */
export function describeBug(error: unknown): string {
  if (error instanceof Mistake) return getErrorMessageWithoutCode(error);
  return `the workflow has thrown a ${(error as Error).constructor.name}`;
}

export function describeDoubt(step: number | undefined, name: string): Pause {
  return {
    reason: `${name} may have had its effect, but has no outcome; an operator must resolve step ${step}`,
    step,
  };
}
