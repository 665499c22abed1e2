/** One pass through the code of a workflow, which receives the events of a journal. `playback.ts` drives it. */
import { bytesToKey, keyToBytes } from '../../../toolkit/base/index.js';
import { fromRunError, type StableError } from '../../../toolkit/protocol/index.js';
import type { ValueCodec } from '../../../toolkit/state-machine/api/machine.js';
import { unwrap } from '../../../toolkit/state-machine/fields/proxies/handler.js';
import { CallContext } from '../../../toolkit/state-machine/realm/context.js';
import { findRealm, runInContext } from '../../../toolkit/state-machine/realm/realm.js';
import type { ScopeSlot, SlotLender } from '../../../toolkit/state-machine/realm/sources.js';
import type { MachineClass } from '../../../toolkit/state-machine/machines/definition.js';
import { getSemantics } from '../../../toolkit/state-machine/semantics/versions.js';
import { createRejection } from './journal-codec.js';
import { createLimitError, getStep, type Journal, type RunEvent, type Step } from './journal.js';
import { type AwaitedStep, type Completion, Replay } from './replay.js';
import { StepFactory } from './step-factory.js';
import type { Runnable, StepRequest } from './steps.js';
import { createWorkflowInstance, WorkflowContext } from './workflow-instance.js';

export interface PlaybackOptions {
  readonly type: MachineClass;
  readonly id: string;
  readonly codec: ValueCodec;
  /** Whether a step only matches a request with the same arguments, as far as the journal has kept them. */
  readonly comparesArguments?: boolean;
  /** Whether requests get a `site`. */
  readonly isTracing?: boolean;
}

/** Whether the journal has the step with this path. */
type HasBegun = (path: string) => boolean;

/** Holds no object of the journal: within a command, those are proxies that must not outlive it. */
export class Pass {
  readonly instance: Runnable;
  readonly steps: StepFactory;
  readonly replay: Replay;
  readonly #context: WorkflowContext;
  readonly #options: PlaybackOptions;
  /** A run keeps its top-level values from its first line to its last, like its local variables. */
  readonly #slot: ScopeSlot | undefined;
  /** The number of the journal's events that the code has received. */
  playedCount = 0;
  /** Describes the first step of the journal that the code does not request. The pass ends there. */
  mismatch: string | undefined;

  constructor(journal: Journal, options: PlaybackOptions, lender: SlotLender) {
    const { codec, id, isTracing = false, type } = options;
    const realm = findRealm(type);
    this.#options = options;
    this.steps = new StepFactory(codec, getSemantics(journal.semanticsVersion), isTracing);
    this.#context = new WorkflowContext(this.steps, journal);
    this.#slot = realm && lender.lendSlot(realm);
    this.instance = createWorkflowInstance(type, id, journal);
    const args = codec.decode(codec.encode(unwrap(journal.args))) as never[];
    this.replay = this.#runCode(() => new Replay(() => this.instance.run(...args), this.steps.ledger));
  }

  get declaredOwner(): string | undefined {
    return this.#context.owner;
  }

  /** Passes on the next event of the journal, and returns it. Returns `undefined` at the end, and after a mismatch. */
  playNext(journal: Journal, hasBegun: HasBegun): RunEvent | undefined {
    const event = this.mismatch === undefined ? journal.order[this.playedCount] : undefined;
    if (event === undefined) return undefined;
    this.playedCount += 1;
    this.#runCode(() => this.#handle(journal, event, hasBegun));
    return event;
  }

  /** Returns the request of the code for a step of the journal. Sets {@link mismatch} if there is none. */
  match(number: number, step: Step): AwaitedStep | undefined {
    const awaited = this.replay.awaited.get(step.path);
    const difference = awaited ? this.#compare(awaited.request, step) : 'does not reach it';
    if (difference === undefined) return awaited;
    this.mismatch ??= `step ${number} was ${step.name}, but the code ${difference}`;
    return undefined;
  }

  #runCode<Result>(code: () => Result): Result {
    const context = new CallContext(findRealm(this.instance), this.#context.sources, 'a workflow');
    context.instance = this.instance;
    context.command = this.#context;
    context.slot = this.#slot;
    return runInContext(context, code);
  }

  #handle(journal: Journal, event: RunEvent, hasBegun: HasBegun): void {
    if (typeof event === 'number') return this.#deliver(event, getStep(journal, event));
    if (event === 'cancel') return this.replay.cancel();
    if (event === 'skip-undo') return this.replay.skipBlockedUndo();
    const error =
      event === 'abort'
        ? createRejection('run-aborted', 'an operator has aborted the run')
        : fromRunError(createLimitError(journal));
    this.replay.abort(error, (path) => hasBegun(path));
  }

  #deliver(number: number, step: Step): void {
    const { endedMs = 0, outcome } = step;
    const awaited = this.match(number, step);
    if (this.replay.end) this.mismatch ??= `the code stops before the end of step ${number}, ${step.name}`;
    if (!awaited || !outcome || this.replay.end) return;
    const value = this.#options.codec.decode(keyToBytes(outcome.data));
    const completion: Completion =
      outcome.kind === 'value'
        ? { kind: 'returned', value }
        : { kind: 'threw', error: fromRunError(value as StableError) };
    this.#context.timeMs = Math.max(this.#context.timeMs, endedMs);
    this.replay.complete(awaited, completion, outcome.kind === 'unknown');
  }

  #compare(request: StepRequest, step: Step): string | undefined {
    if (request.kind !== step.kind || request.name !== step.name) return `has ${request.name} there`;
    const key = 'key' in request ? request.key : undefined;
    if (key !== undefined && key !== (step.key ?? key)) return 'passes another key';
    if (!this.#options.comparesArguments || !('args' in request)) return undefined;
    const recorded = step.call?.args ?? step.args;
    return recorded === undefined || recorded === bytesToKey(request.args)
      ? undefined
      : 'passes other arguments';
  }
}
