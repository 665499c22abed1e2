/**
 * Makes sure that each step runs exactly once. A promise runs without `await`, and a second `await` returns
 * its result again. A generator would silently do nothing in both cases, so both are mistakes here.
 */
import { DecoraftError } from '../../../base/index.js';
import type { Request, Steps } from './steps.js';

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

  refuse(message: string): never {
    const mistake = new Mistake(message);
    this.mistake ??= mistake;
    throw mistake;
  }

  add(steps: Steps<unknown>): void {
    this.#unused.set(steps, this.branch);
  }

  use(steps: Steps<unknown>): void {
    if (this.#used.has(steps)) this.refuse('a step runs only once; to repeat it, call its method again');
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
    this.mistake = undefined;
  }

  /** Refuses the end of a workflow that has left a step without `yield*`. */
  assertAllUsed(): void {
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
