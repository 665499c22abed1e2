/**
 * The changes that an operator makes to a run: see `Workflow.manage` and `Workflow.resolveStep`. Each is one
 * command. So a change first edits the journal, and then checks that the code can replay the result: an error
 * rolls the edit back.
 */
import { hasEnded, type RunAction, type RunActionOptions } from '../../../toolkit/protocol/index.js';
import { copyGraph } from '../../../toolkit/state-machine/fields/object-graph.js';
import { describeBug } from './execution.js';
import { createRejection } from './journal-codec.js';
import { endStep, isPending, type Journal, RUN_PART, type Step, type StepOutcome } from './journal.js';
import type { Pass } from './pass.js';
import { Playback } from './playback.js';
import type { Run } from './run.js';

type Resolution = 'retry' | 'fail' | 'complete' | 'reject';

const PAUSED_BY_OPERATOR = 'an operator has paused the run';

export class Intervention {
  readonly #run: Run;
  readonly #journal: Journal;

  /** @param isDryRun Makes this instance work on a copy of the journal. */
  constructor(run: Run, isDryRun = false) {
    const { journal } = run.record;
    if (!journal)
      throw createRejection('run-not-started', 'no run has this ID: it has not started, or has expired');
    this.#run = run;
    this.#journal = isDryRun ? (copyGraph(journal) as Journal) : journal;
  }

  manage(action: RunAction, options: RunActionOptions): void {
    const journal = this.#journal;
    if (action === 'restart') this.#discardFrom(options.step);
    else this.#assertOpen();
    if (action === 'restart' || action === 'upgrade') this.#moveToActiveCode(options);
    if (action === 'abort') this.#abort();
    if (options.isDryRun) return;
    if (action === 'pause') return this.#pause();
    // An operator who has paused a run also decides when it continues.
    if (action === 'upgrade' && journal.pause?.isByOperator) return;
    if (action === 'resume') for (const step of journal.steps) if (step.block && step.call) this.#retry(step);
    this.#run.resume(journal);
  }

  resolveStep(number: number, action: Resolution, resultOrCode: unknown): void {
    const journal = this.#journal;
    const step = journal.steps[number];
    this.#assertOpen();
    const wasUnknown = step?.outcome?.kind === 'unknown' && !step.isDiscarded;
    if (!step || !(isPending(step) || wasUnknown))
      throw createRejection('no-such-step', `the run has no pending step ${number}`);
    const canRetry = step.call !== undefined || step.block === 'refused';
    const isInDoubt = wasUnknown || step.block !== undefined;
    const isPossible = action === 'fail' || canRetry || (action !== 'retry' && isInDoubt);
    if (!isPossible)
      throw createRejection('wrong-action', `${step.name} is not a service call; it can only fail`);

    if (action === 'retry') {
      journal.order = journal.order.filter((event) => event !== number);
      this.#retry(step);
    } else {
      this.#run.stopChild(journal, step, 'cancel');
      endStep(journal, step, this.#createOutcome(step, action, resultOrCode), this.#nowMs);
    }
    // The code has received the unknown outcome, and may have acted on it.
    if (wasUnknown) this.#replay(false);
    const isStillBlocked = journal.steps.some((other) => other !== step && other.block && isPending(other));
    if (!journal.pause?.isByOperator && !isStillBlocked) this.#run.resume(journal);
  }

  get #nowMs(): number {
    return this.#run.change.command.time;
  }

  #assertOpen(): void {
    const { status } = this.#journal;
    if (hasEnded(status)) throw createRejection('run-ended', `the run has ended: it is ${status.state}`);
  }

  /** A run that is paused already keeps its reason. */
  #pause(): void {
    const { reason = PAUSED_BY_OPERATOR, step } = this.#journal.pause ?? {};
    this.#run.pause(this.#journal, { reason, step, isByOperator: true });
  }

  #abort(): void {
    const { order, pause, steps } = this.#journal;
    const number = steps.findIndex((step) => step.block === 'in-doubt' && isPending(step));
    if (number >= 0)
      throw createRejection(
        'step-in-doubt',
        `step ${number} may have had its effect; resolve it before the undos`,
      );
    if (pause && pause.reason !== PAUSED_BY_OPERATOR) order.push('skip-undo');
    order.push('abort');
  }

  /** Lets the leader call a service again, with the same idempotency key. A refused step begins again anyway. */
  #retry(step: Step): void {
    if (step.block === 'refused') return;
    this.#journal.bytes -= step.outcome?.data.length ?? 0;
    Object.assign(step, { block: undefined, outcome: undefined, endedMs: undefined, dueMs: this.#nowMs });
  }

  #createOutcome(step: Step, action: Exclude<Resolution, 'retry'>, resultOrCode: unknown): StepOutcome {
    const { codec } = this.#run;
    const message = `an operator has ended the step ${step.name}`;
    if (action === 'fail') return codec.toIndeterminateOutcome(message);
    if (action === 'complete') return codec.toValueOutcome(resultOrCode);
    return codec.toErrorOutcome({ code: 'CommandRejected', message, data: { code: resultOrCode, message } });
  }

  /** Returns the run to the moment before a step began. The discarded steps stay visible to operators. */
  #discardFrom(first = Number.NaN): void {
    const journal = this.#journal;
    const start = journal.steps[first];
    if (!start || start.isDiscarded)
      throw createRejection('no-such-step', `the run has no step ${first} from which it could start again`);
    for (const [number, step] of journal.steps.entries()) {
      const isLater = number >= first;
      // A terminated run has ignored the replies to its open calls, so it could not wait for them again.
      if ((isLater || hasEnded(journal.status)) && mayStillHaveEffect(step))
        refuseRestart(number, step, 'has no outcome');
      if (!isLater || step.isDiscarded) continue;
      const { outcome, undoes = first } = step;
      // The code would rely on an earlier step, such as a charge, whose effect is gone.
      if (start.undoes === undefined && undoes < first && outcome?.kind === 'value')
        refuseRestart(number, step, `has undone step ${undoes}, so start from there or earlier`);
      step.isDiscarded = true;
    }
    // The caller of `cancel`, such as a parent, still waits for an open run to stop.
    const keepsCancellation = !hasEnded(journal.status) && journal.order.includes('cancel', start.after);
    journal.order = journal.order.filter((event, at) =>
      typeof event === 'number' ? event < first : at < start.after,
    );
    if (keepsCancellation) journal.order.push('cancel');
  }

  #moveToActiveCode({ ignoresArguments = false }: RunActionOptions): void {
    const journal = this.#journal;
    const { group, machine } = this.#run.change;
    Object.assign(journal, group.pins.pin(machine.id, RUN_PART));
    // The new code need not request a step that has had no effect, such as the call of a misspelt machine.
    for (const step of journal.steps) if (step.block === 'refused') step.isDiscarded = true;
    const { awaited, end } = this.#replay(!ignoresArguments).replay;
    if (end?.kind === 'bug')
      throw createRejection('replay-failed', `on release ${journal.release}, ${describeBug(end.error)}`);
    for (const step of journal.steps)
      if (isPending(step) && awaited.get(step.path)?.request.undo) step.hasUndo = true;
  }

  #replay(comparesArguments: boolean): Pass {
    const journal = this.#journal;
    const { group, machine } = this.#run.change;
    const { id, key = '' } = machine;
    const type = group.pins.load(id, RUN_PART, journal);
    const { pass } = new Playback(journal, { type, id: key, codec: group.codec, comparesArguments });
    if (pass.mismatch === undefined) return pass;
    throw createRejection(
      'replay-failed',
      `release ${journal.release} does not replay the run: ${pass.mismatch}`,
    );
  }
}

function mayStillHaveEffect(step: Step): boolean {
  const hasEffects = step.kind === 'command' || step.kind === 'service' || step.kind === 'child';
  return hasEffects && isPending(step) && step.block !== 'refused';
}

function refuseRestart(number: number, { name }: Step, problem: string): never {
  throw createRejection('cannot-restart', `step ${number}, ${name}, ${problem}`);
}
