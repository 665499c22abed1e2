/**
 * Drives the generators of one run. This file has no access to the journal, the time or the group: requests for steps
 * come out, and their outcomes go in.
 *
 * A run begins with one branch, the generator of the `@workflow` method. `all` forks a branch: each of its parts
 * becomes a child branch, and the parent continues when the last child has ended.
 */
import { assertInvariant, DecoraftError, rethrowFault } from '../../../base/index.js';
import { type Fork, isCancellable, isRequest, type StepRequest, type Steps } from './steps.js';

/** The way in which a step, a branch or the whole workflow has ended, with values that the workflow's code can use. */
export type Completion =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'threw'; readonly error: unknown };

/** A step that a branch has requested. The branch is suspended until {@link Replay.complete} ends the step. */
export interface AwaitedStep {
  readonly request: StepRequest;
  /**
   * The place of the request in the workflow. For example, `2.0.1` is request 1 of branch 0 of the fork that was
   * request 2 of the root. Unlike the number of a step, the path does not depend on the order in which replies arrive.
   */
  readonly path: string;
  readonly branch: Branch;
}

/** One generator: that of the workflow, or that of one part of `all`. */
interface Branch {
  readonly generator: Steps<unknown>;
  /** The fork that has created this branch, and the position among its parts. `undefined` for the root. */
  readonly origin: { readonly fork: RunningFork; readonly at: number } | undefined;
  /** The start of the {@link AwaitedStep.path} of each request of this branch. */
  readonly pathPrefix: string;
  /** The number of steps and forks that the generator has yielded so far. */
  requestCount: number;
  /** Whether the run was cancelled, and this branch has not yet received `Cancelled` from a step. */
  hasPendingCancellation: boolean;
}

/** A call of `all` that has not returned yet. */
interface RunningFork {
  readonly parent: Branch;
  /** The completions of the children that have ended, by their positions. */
  readonly completions: Completion[];
  /** The number of children that have not ended. */
  runningCount: number;
  /** False while the children run up to their first steps. True if the parent then had to wait for a child. */
  isParentSuspended: boolean;
  /** Whether a child has ended after it received `Cancelled`. */
  wasInterrupted: boolean;
}

/** The reason why a generator has stopped running. */
type Suspension = { readonly kind: 'yielded'; readonly request: StepRequest | Fork } | Completion;

/** Starts a new generator, which ignores the value of its first `next()`. */
const START: Completion = { kind: 'returned', value: undefined };

/**
 * One pass through the code of a workflow. The same calls of {@link complete} and {@link cancel}, in the same order,
 * always lead to the same steps with the same numbers.
 */
export class Replay {
  readonly #awaited = new Map<number, AwaitedStep>();
  #completion: Completion | undefined;
  #nextStepNumber = 0;
  #isRunCancelled = false;

  /** Runs the workflow until it waits for its first steps, or ends. */
  constructor(generator: Steps<unknown>) {
    const root = {
      generator,
      origin: undefined,
      pathPrefix: '',
      requestCount: 0,
      hasPendingCancellation: false,
    };
    this.#resume(root, START);
  }

  /** The steps that the workflow waits for, by their numbers, in ascending order. */
  get awaited(): ReadonlyMap<number, AwaitedStep> {
    return this.#awaited;
  }

  /** The result or the error of the workflow. `undefined` while the workflow waits for a step. */
  get completion(): Completion | undefined {
    return this.#completion;
  }

  /** Makes an awaited step return or throw, and runs the workflow until it waits again, or ends. */
  complete(number: number, completion: Completion): void {
    const step = this.#awaited.get(number);
    assertInvariant(step !== undefined, 'only an awaited step can complete');
    this.#awaited.delete(number);
    // A branch receives `Cancelled` only once, so that its compensation can wait for further steps.
    if (isCancellable(step.request)) step.branch.hasPendingCancellation = false;
    this.#resume(step.branch, completion);
  }

  /**
   * Marks every waiting branch as cancelled, but ends no step. The caller must complete the current or the next
   * cancellable step of each marked branch with `Cancelled`.
   */
  cancel(): void {
    this.#isRunCancelled = true;
    for (const { branch } of this.#awaited.values()) branch.hasPendingCancellation = true;
  }

  /** Passes `firstInput` to a branch, and runs the branch until it has to wait for a step or a fork, or ends. */
  #resume(branch: Branch, firstInput: Completion): void {
    // A fork without steps ends at once. Recursion in place of this loop would overflow the stack after many of them.
    let input: Completion | undefined = firstInput;
    while (input) {
      const suspension = resumeGenerator(branch.generator, input);
      if (suspension.kind !== 'yielded') return this.#endBranch(branch, suspension);
      const { request } = suspension;
      const path = `${branch.pathPrefix}${branch.requestCount}`;
      branch.requestCount += 1;
      if (request.kind !== 'fork') return this.#await({ request, path, branch });
      input = this.#startFork(branch, request, path);
    }
  }

  #await(step: AwaitedStep): void {
    this.#awaited.set(this.#nextStepNumber, step);
    this.#nextStepNumber += 1;
  }

  /**
   * Runs each part of a fork up to its first step.
   *
   * @returns The completion of the fork, if all parts have ended without a step. Otherwise `undefined`, and
   *   `#endBranch` resumes the parent later.
   */
  #startFork(parent: Branch, { parts }: Fork, path: string): Completion | undefined {
    const fork: RunningFork = {
      parent,
      completions: [],
      runningCount: parts.length,
      isParentSuspended: false,
      wasInterrupted: false,
    };
    const children = parts.map((generator, at): Branch => ({
      generator,
      origin: { fork, at },
      pathPrefix: `${path}.${at}.`,
      requestCount: 0,
      hasPendingCancellation: parent.hasPendingCancellation,
    }));
    for (const child of children) this.#resume(child, START);
    fork.isParentSuspended = fork.runningCount > 0;
    return fork.isParentSuspended ? undefined : joinCompletions(fork.completions);
  }

  /** Passes the completion of a branch to its fork. The completion of the root is that of the workflow. */
  #endBranch(branch: Branch, completion: Completion): void {
    if (!branch.origin) {
      this.#completion = completion;
      return;
    }
    const { at, fork } = branch.origin;
    fork.completions[at] = completion;
    fork.runningCount -= 1;
    // The parent inherits a cancellation only if no child has received it. Otherwise the parent would receive
    // `Cancelled` twice: from the fork, and then from the first wait of its compensation.
    fork.wasInterrupted ||= this.#isRunCancelled && !branch.hasPendingCancellation;
    fork.parent.hasPendingCancellation = branch.hasPendingCancellation && !fork.wasInterrupted;
    if (fork.runningCount === 0 && fork.isParentSuspended)
      this.#resume(fork.parent, joinCompletions(fork.completions));
  }
}

/** Returns the completion of `all`: the error of the first part that threw, or else the list of all results. */
function joinCompletions(completions: readonly Completion[]): Completion {
  const values: unknown[] = [];
  for (const completion of completions) {
    if (completion.kind === 'threw') return completion;
    values.push(completion.value);
  }
  return { kind: 'returned', value: values };
}

/** Runs the user's code up to its next `yield`. Returns an error of that code as a completion. Only throws a fault. */
function resumeGenerator(generator: Steps<unknown>, input: Completion): Suspension {
  try {
    const next = input.kind === 'threw' ? generator.throw(input.error) : generator.next(input.value);
    if (next.done) return { kind: 'returned', value: next.value };
    if (isRequest(next.value)) return { kind: 'yielded', request: next.value };
    throw new DecoraftError(
      'InvalidArgument',
      'a workflow must run its steps with `yield*`, not with `yield`',
    );
  } catch (error) {
    rethrowFault(error);
    return { kind: 'threw', error };
  }
}
