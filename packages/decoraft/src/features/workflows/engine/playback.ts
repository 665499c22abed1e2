/**
 * Plays a journal back to the workflow's code. That changes nothing, so it also serves to try other code on a
 * journal, and to find the line of a bug.
 *
 * A playback from the first line for each step would make the cost of a run quadratic. So a node keeps the
 * suspended generators of a run until its next command. A kept playback and a new one behave alike, so
 * replicas need not agree on which they use.
 */
import { bytesToKey, keyToBytes } from '../../../toolkit/base/index.js';
import { fromRunError, type StableError } from '../../../toolkit/protocol/index.js';
import type { StateMachine, ValueCodec } from '../../../toolkit/state-machine/api/machine.js';
import type { MachineClass } from '../../../toolkit/state-machine/replica/machines/definition.js';
import { unwrap } from '../../../toolkit/state-machine/fields/proxies/handler.js';
import { createRejection } from './journal-codec.js';
import { createLimitError, getStep, type Journal, type RunEvent, type Step } from './journal.js';
import { type AwaitedStep, type Completion, Replay } from './replay.js';
import { StepFactory } from './step-factory.js';
import type { Runnable, StepRequest } from './steps.js';
import type { Wait } from './waits.js';
import { createWorkflowInstance, WorkflowContext } from './workflow-instance.js';
import { getSemantics } from '../../../toolkit/state-machine/semantics/versions.js';
import { createSlot, findRealm, runInContext } from '../../../toolkit/state-machine/realm/realm.js';
import { CallContext } from '../../../toolkit/state-machine/realm/context.js';
import type { ScopeSlot } from '../../../toolkit/state-machine/realm/sources.js';

export interface PlaybackOptions {
  readonly type: MachineClass;
  readonly id: string;
  readonly codec: ValueCodec;
  /** Whether a step only matches a request with the same arguments, as far as the journal has kept them. */
  readonly comparesArguments?: boolean;
  /** Whether requests get a `site`. */
  readonly isTracing?: boolean;
}

/** Holds no object of the journal: within a command, those are proxies that must not outlive it. */
export class Playback {
  readonly instance: Runnable;
  readonly steps: StepFactory;
  readonly replay: Replay;
  /** The numbers of the journal's steps, by their paths. */
  readonly numbers = new Map<string, number>();
  /** The state of the awaited steps that `Execution` has read, by their paths. */
  readonly waits = new Map<string, Wait>();
  /** The idempotency keys that steps have taken: for the hash of each request, the numbers of its repeats. */
  readonly #repeats = new Map<string, Set<number>>();
  readonly #context: WorkflowContext;
  readonly #options: PlaybackOptions;
  /** A run keeps its top-level values from its first line to its last, like its local variables. */
  readonly #scope: ScopeSlot;
  #playedCount = 0;
  /** Describes the first step of the journal that the code does not request. The playback ends there. */
  mismatch: string | undefined;

  constructor(journal: Journal, options: PlaybackOptions) {
    const { codec, id, isTracing = false, type } = options;
    this.#options = options;
    this.steps = new StepFactory(codec, getSemantics(journal.semanticsVersion), isTracing);
    this.#context = new WorkflowContext(this.steps, journal);
    this.#scope = createSlot(findRealm(type), this.#context.sources);
    this.instance = createWorkflowInstance(type, id, journal);
    const args = codec.decode(codec.encode(unwrap(journal.args))) as never[];
    this.replay = this.#runCode(() => new Replay(() => this.instance.run(...args), this.steps.ledger));

    const open = new Map<number, Step>();
    const played = new Set(journal.order);
    for (const [number, step] of journal.steps.entries()) {
      const mayHaveEffect = step.block !== 'refused';
      const [hash, repeat] = step.idempotencyKey?.split('-') ?? [];
      if (hash && mayHaveEffect) this.#getRepeats(hash).add(Number(repeat));
      if (step.isDiscarded) continue;
      this.numbers.set(step.path, number);
      if (mayHaveEffect && !played.has(number)) open.set(number, step);
    }
    this.catchUp(journal);
    for (const [number, step] of open) this.#match(number, step);
  }

  get declaredOwner(): string | undefined {
    return this.#context.owner;
  }

  /** Passes on the events that the journal has gained. */
  catchUp(journal: Journal): void {
    const { order } = journal;
    while (this.mismatch === undefined) {
      const event = order[this.#playedCount];
      if (event === undefined) return;
      this.#playedCount += 1;
      this.#runCode(() => this.#play(journal, event));
    }
  }

  /**
   * Returns the idempotency key for a request with this hash. It counts equal requests, and does not depend on
   * other steps. So a restored run repeats a call with its key, even if it has taken another way to that call.
   */
  takeKey(hash: string): string {
    const repeats = this.#getRepeats(hash);
    let repeat = 0;
    while (repeats.has(repeat)) repeat += 1;
    repeats.add(repeat);
    return `${hash}-${repeat}`;
  }

  #runCode<Result>(code: () => Result): Result {
    const context = new CallContext(findRealm(this.instance), this.#context.sources, 'a workflow');
    context.instance = this.instance;
    context.command = this.#context;
    context.slot = this.#scope;
    return runInContext(context, code);
  }

  #getRepeats(hash: string): Set<number> {
    const repeats = this.#repeats.get(hash) ?? new Set();
    this.#repeats.set(hash, repeats);
    return repeats;
  }

  #play(journal: Journal, event: RunEvent): void {
    if (typeof event === 'number') return this.#deliver(event, getStep(journal, event));
    if (event === 'cancel') return this.replay.cancel();
    if (event === 'skip-undo') return this.replay.skipBlockedUndo();
    const error =
      event === 'abort'
        ? createRejection('run-aborted', 'an operator has aborted the run')
        : fromRunError(createLimitError(journal));
    this.replay.abort(error, (path) => this.numbers.has(path));
  }

  #deliver(number: number, step: Step): void {
    const { endedMs = 0, outcome } = step;
    const awaited = this.#match(number, step);
    if (this.replay.end) this.mismatch ??= `the code stops before the end of step ${number}, ${step.name}`;
    if (!awaited || !outcome || this.replay.end) return;
    const value = this.#options.codec.decode(keyToBytes(outcome.data));
    const completion: Completion =
      outcome.kind === 'value'
        ? { kind: 'returned', value }
        : { kind: 'threw', error: fromRunError(value as StableError) };
    this.#context.timeMs = Math.max(this.#context.timeMs, endedMs);
    this.waits.delete(awaited.path);
    this.replay.complete(awaited, completion, outcome.kind === 'unknown');
  }

  /** Returns the request of the code for a step of the journal. Sets {@link mismatch} if there is none. */
  #match(number: number, step: Step): AwaitedStep | undefined {
    const awaited = this.replay.awaited.get(step.path);
    const difference = awaited ? this.#compare(awaited.request, step) : 'does not reach it';
    if (difference === undefined) return awaited;
    this.mismatch ??= `step ${number} was ${step.name}, but the code ${difference}`;
    return undefined;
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

/**
 * The kept playbacks, by the awake entities of their runs. No cache counts the variables of a suspended
 * workflow, so the references are weak: each full garbage collection frees them all.
 */
const kept = new WeakMap<StateMachine, { readonly revision: string; readonly playback: WeakRef<Playback> }>();

export function keepPlayback(entity: StateMachine, playback: Playback, revision: string): void {
  kept.set(entity, { revision, playback: new WeakRef(playback) });
}

/**
 * Removes the kept playback of a run, and returns it if it fits the journal. It does not fit if the command
 * that has kept it was rolled back, because the journal then has an earlier revision.
 */
export function takePlayback(entity: StateMachine, journal: Journal): Playback | undefined {
  const entry = kept.get(entity);
  kept.delete(entity);
  return entry && entry.revision === journal.revision ? entry.playback.deref() : undefined;
}
