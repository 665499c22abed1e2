import { DecoraftError } from '../../../base/index.js';
import { type Fork, isCancellable, type StepRequest, type Steps } from './steps.js';

export type Settled = { readonly value: unknown } | { readonly error: unknown };

/** The generator of the workflow, or of one branch of `all`. */
interface Branch {
  readonly steps: Steps<unknown>;
  readonly path: string;
  readonly onEnded: (outcome: Settled) => void;
  /** The number of its requests so far. */
  count: number;
  /** Whether a cancellation waits for its next cancellable step. */
  isCancelled: boolean;
}

export interface PendingStep {
  readonly request: StepRequest;
  /** Its place in the code, such as `2.0.1`. Unlike its number, this does not depend on the order of replies. */
  readonly path: string;
  readonly branch: Branch;
}

/** Drives the generators of one run. Equal calls in equal order lead to equal steps. */
export class Replay {
  /** By their numbers, which follow the order of their requests. */
  readonly pending = new Map<number, PendingStep>();
  /** Set when the workflow has returned or thrown. */
  outcome: Settled | undefined;
  #count = 0;
  #isCancelled = false;

  /** Runs the workflow up to its first steps. */
  constructor(steps: Steps<unknown>) {
    const onEnded = (outcome: Settled): unknown => (this.outcome = outcome);
    this.#resume({ steps, path: '', onEnded, count: 0, isCancelled: false }, { value: undefined });
  }

  /** Ends a pending step, and runs its branch up to the next. */
  settle(number: number, outcome: Settled): void {
    const { branch, request } = this.pending.get(number)!;
    this.pending.delete(number);
    if (isCancellable(request)) branch.isCancelled = false;
    this.#resume(branch, outcome);
  }

  /** Marks every running branch. The owner settles their cancellable steps. */
  cancel(): void {
    this.#isCancelled = true;
    for (const { branch } of this.pending.values()) branch.isCancelled = true;
  }

  #resume(branch: Branch, first: Settled): void {
    // A loop, because any number of forks may end without a step.
    for (let outcome: Settled | undefined = first; outcome;) {
      const next = resumeGenerator(branch.steps, outcome);
      if (!('kind' in next)) return branch.onEnded(next);
      const path = branch.path + branch.count++;
      if (next.kind !== 'fork') return void this.pending.set(this.#count++, { request: next, path, branch });
      outcome = this.#fork(branch, next, path);
    }
  }

  /** Returns the outcome if all branches end at once. Otherwise the last one resumes the parent. */
  #fork(parent: Branch, { branches }: Fork, path: string): Settled | undefined {
    const { isCancelled } = parent;
    const outcomes: Settled[] = [];
    let [left, isWaiting, wasInterrupted] = [branches.length, false, false];
    const join = (): Settled =>
      outcomes.find((each) => 'error' in each) ?? {
        value: outcomes.map((each) => 'value' in each && each.value),
      };
    const children = branches.map((steps, at): Branch => {
      const onEnded = (outcome: Settled): void => {
        outcomes[at] = outcome;
        const child = children[at]!;
        // A cancellation that one branch has received must not interrupt the compensation too.
        wasInterrupted ||= this.#isCancelled && !child.isCancelled;
        parent.isCancelled = child.isCancelled && !wasInterrupted;
        if (--left === 0 && isWaiting) this.#resume(parent, join());
      };
      return { steps, path: `${path}.${at}.`, onEnded, count: 0, isCancelled };
    });
    for (const child of children) this.#resume(child, { value: undefined });
    isWaiting = left > 0;
    return isWaiting ? undefined : join();
  }
}

const KINDS: ReadonlySet<unknown> = new Set(['command', 'service', 'sleep', 'signal', 'fork']);

function resumeGenerator(steps: Steps<unknown>, outcome: Settled): StepRequest | Fork | Settled {
  try {
    const next = 'error' in outcome ? steps.throw(outcome.error) : steps.next(outcome.value);
    if (next.done) return { value: next.value };
    if (KINDS.has(Object(next.value).kind)) return next.value;
    throw new DecoraftError(
      'InvalidArgument',
      'a workflow must run its steps with `yield*`, not with `yield`',
    );
  } catch (error) {
    return { error };
  }
}
