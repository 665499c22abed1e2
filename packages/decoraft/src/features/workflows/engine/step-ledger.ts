/**
 * Makes sure that each step runs exactly once. A promise runs without `await`, and a second `await` returns
 * its result again. A generator would silently do nothing in both cases, so both are mistakes here.
 */
import { callGuard, DecoraftError } from '../../../toolkit/base/index.js';
import type { Request, Steps } from './steps.js';

const RUNS_ONCE = 'a step runs only once; to repeat it, call its method again';

/** A wrong use of the step methods. Its message is the same on all replicas. */
export class Mistake extends DecoraftError {
  constructor(message: string) {
    super('InvalidArgument', message);
  }
}

/** Follows the steps and the helpers' generators of one replay, from their creation to their `yield*`. */
export class StepLedger {
  /** The branch whose code is running. */
  branch: object | undefined;
  /** The request that a step has just yielded. Any other yielded value comes from a plain `yield`. */
  yielded: Request | undefined;
  /** The first mistake. It is kept here, because a `catch` of the workflow must not hide it. */
  mistake: Mistake | undefined;
  readonly #used = new Set<Steps<unknown>>();
  /** The steps that have not run, with the branch that has created each. */
  readonly #unused = new Map<Steps<unknown>, object | undefined>();
  /** The requests that have not reached the replay, because a loop or a spread has taken them. */
  readonly #lost = new Set<Request>();

  /** Runs code of the workflow, and follows the generators that its release reports meanwhile. */
  followGenerators<Result>(code: () => Result): Result {
    callGuard.onGenerator = (generator) => this.#follow(generator as Steps<unknown>);
    try {
      return code();
    } finally {
      callGuard.onGenerator = undefined;
    }
  }

  /** Such a generator may be an ordinary one, which code can read in any way. It runs only once if it has a step. */
  #follow(generator: Steps<unknown>): void {
    const next = generator.next.bind(generator);
    let hasSteps = false;
    this.add(generator);
    generator.next = (input) => {
      this.#unused.delete(generator);
      const result = next(input);
      hasSteps ||= this.yielded !== undefined && result.value === this.yielded;
      return result;
    };
    generator[Symbol.iterator] = () => (hasSteps ? this.refuse(RUNS_ONCE) : generator);
  }

  /** Must be called when a step yields its request. */
  offer(request: Request): void {
    this.yielded = request;
    this.#lost.add(request);
  }

  /** Must be called when that request reaches the replay. */
  receive(request: Request): void {
    this.#lost.delete(request);
  }

  refuse(message: string): never {
    const mistake = new Mistake(message);
    this.mistake ??= mistake;
    throw mistake;
  }

  add(steps: Steps<unknown>): void {
    this.#unused.set(steps, this.branch);
  }

  use(steps: Steps<unknown>): void {
    if (this.#used.has(steps)) this.refuse(RUNS_ONCE);
    this.#used.add(steps);
    this.#unused.delete(steps);
  }

  /** Allows the parts of a fork not to run: after an error, a fork starts no further part. */
  excuseParts(parts: readonly Steps<unknown>[]): void {
    for (const part of parts) this.#unused.delete(part);
  }

  /** Allows the steps of the running branch not to run. The error of an earlier step may skip them. */
  excuseBranch(): void {
    for (const [steps, branch] of this.#unused) if (branch === this.branch) this.#unused.delete(steps);
  }

  /** Excuses all steps, because the code that has created them will not continue. */
  reset(): void {
    this.#unused.clear();
    this.#lost.clear();
    this.mistake = undefined;
  }

  /** Refuses the end of a workflow that has left a step without `yield*`. */
  assertAllUsed(): void {
    for (const request of this.#lost) this.#refuseUnused(request);
    for (const steps of this.#unused.keys()) {
      // A generator method need not have steps. Starting it shows whether it has, and causes no effect.
      this.yielded = undefined;
      steps[Symbol.iterator]().next();
      this.#refuseUnused(this.yielded);
    }
  }

  #refuseUnused(request: Request | undefined): void {
    if (!request) return;
    const name = 'name' in request ? request.name : request.kind;
    this.mistake ??= new Mistake(`the step ${name} was created, but never ran; write yield* before it`);
    const stack = 'site' in request ? request.site?.stack : undefined;
    if (stack) this.mistake.stack = stack;
    throw this.mistake;
  }
}
