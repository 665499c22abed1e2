/**
 * Drives the generators of one run. This file has no access to the journal, the time or the group: requests
 * for steps come out, and their outcomes go in.
 *
 * Each generator is a *branch*, and each branch belongs to a *scope*: a call of `all` or `race`, or the run
 * itself. No work outlives its scope. A scope ends when its branches have ended, and the undos have run that
 * are due: those of a run that has failed, or those of the losers of a race.
 */
import { hasCode, rethrowFault, RevealedSecrets } from '../../../toolkit/base/index.js';
import { findBug } from '../../../toolkit/state-machine/fields/bugs.js';
import type { StepLedger } from './step-ledger.js';
import type { Continuation, Fork, Request, StepRequest, Steps, Winner } from './steps.js';

/** The way in which a step or a branch has ended, with values that the workflow's code can use. */
export type Completion =
  | { readonly kind: 'returned'; readonly value: unknown }
  | { readonly kind: 'threw'; readonly error: unknown };

/** A reason why the code cannot continue without an operator. */
export type Halt =
  | { readonly kind: 'bug'; readonly error: unknown }
  | { readonly kind: 'undo-failed'; readonly error: unknown; readonly step: AwaitedStep }
  /** Undos are due, but this step may have had its effect, and no code has dealt with that. */
  | { readonly kind: 'in-doubt'; readonly step: AwaitedStep };

/** A step that a branch has requested. The branch is suspended until {@link Replay.complete} ends the step. */
export interface AwaitedStep {
  readonly request: StepRequest;
  /**
   * The place of the request in the workflow. For example, `0.2.0.1` is request 1 of part 0 of the fork that
   * was request 2 of the first branch. It does not depend on the order in which replies arrive.
   */
  readonly path: string;
  readonly branch: Branch;
}

interface Branch {
  readonly generator: Steps<unknown>;
  /** Only changes for an undo that outlives the abort of its race. */
  scope: Scope;
  /** The position among the parts of the scope; `undefined` for the first branch of an undo. */
  readonly at: number | undefined;
  /** The step that this branch takes back, if the branch is an undo or runs within one. */
  readonly undoes: AwaitedStep | undefined;
  /** The start of the {@link AwaitedStep.path} of each request of this branch. */
  readonly prefix: string;
  requestCount: number;
  /** The scope that this branch waits for, if any. */
  inner: Scope | undefined;
  /**
   * - `requested`: the current or the next cancellable step must throw `Cancelled`.
   * - `received`: a step has thrown it. That happens once, so that a `catch` can wait for further steps.
   * - `abandoned`: the code never continues. The run only waits for the outcome of the branch's step.
   */
  cancellation: 'none' | 'requested' | 'received' | 'abandoned';
}

interface Scope {
  readonly fork: Fork;
  /** `undefined` for the scope of the run, whose only part is the `@workflow` method. */
  readonly parent: Branch | undefined;
  readonly prefix: string;
  readonly running: Set<Branch>;
  startedCount: number;
  /** The completions of the parts that have ended, by their positions. */
  readonly completions: Completion[];
  /** The part that decides the outcome: the winner of a race, or else the first in the list that threw. */
  decisiveAt: number | undefined;
  /** Whether a part has received the parent's cancellation, so that the parent must not receive it again. */
  wasInterrupted: boolean;
}

/** Starts a new generator, which ignores the value of its first `next()`. */
const START: Completion = { kind: 'returned', value: undefined };

/** One pass through the code of a workflow. The same calls, in the same order, lead to the same steps. */
export class Replay {
  /** The steps that the workflow waits for, by their paths, the oldest first. */
  readonly awaited = new Map<string, AwaitedStep>();
  /** Set when no code runs any more. Only {@link abort} can follow. */
  end: Completion | Continuation | Halt | undefined;
  readonly #ledger: StepLedger;
  readonly #root: Scope;
  /** The work that is due. A queue, because recursion would overflow the stack after many forks. */
  readonly #tasks: (() => void)[] = [];
  /** The undos that have not begun, in the order in which their steps have succeeded. */
  readonly #undos: { readonly step: AwaitedStep; readonly create: () => Steps<unknown> }[] = [];
  /** The first branch of each undo that has begun and can continue, by the step that it takes back. */
  readonly #runningUndos = new Map<AwaitedStep, Branch>();
  /** The steps whose outcome is unknown, by the error that each has thrown. */
  readonly #unknownSteps = new Map<unknown, AwaitedStep>();
  /** The first of these steps whose error no code can catch any more. */
  #stepInDoubt: AwaitedStep | undefined;
  /** Covers the whole pass, not one command: a kept pass and a new one must mask the same texts. */
  readonly #revealed = new RevealedSecrets();

  /** Runs the workflow until it waits for its first steps, or ends. */
  constructor(run: () => Steps<unknown>, ledger: StepLedger) {
    this.#ledger = ledger;
    this.#root = createScope({ kind: 'all', parts: [delegate(run)], limit: 1 }, undefined, '');
    this.#perform(() => this.#continueScope(this.#root));
  }

  /** Whether the run has failed, and only waits for pending calls and for its undos. */
  get isUndoing(): boolean {
    return this.#root.decisiveAt !== undefined;
  }

  /**
   * Makes an awaited step return or throw, and runs the workflow until it waits again, or ends.
   *
   * @param isUnknown Whether the step throws although it may have had its effect.
   */
  complete(step: AwaitedStep, completion: Completion, isUnknown: boolean): void {
    const { branch, path, request } = step;
    const { undo } = request;
    this.awaited.delete(path);
    if (completion.kind === 'returned') {
      if (undo) this.#undos.push({ step, create: () => undo(completion.value) });
    } else if (isUnknown) {
      this.#unknownSteps.set(completion.error, step);
    } else if (branch.cancellation === 'requested' && hasCode(completion.error, 'Cancelled')) {
      branch.cancellation = 'received';
    }
    if (branch.cancellation !== 'abandoned') return this.#perform(() => this.#resume(branch, completion));
    this.#noteUncaught(completion);
    this.#perform(() => this.#continueScope(this.#root));
  }

  /** Requests the cancellation of all branches except undos. The caller must then interrupt their steps. */
  cancel(): void {
    cancelParts(this.#root);
  }

  /**
   * Abandons the workflow, which then fails with `error`, and an undo that has halted. Running undos continue.
   * The remaining ones follow when the steps that have begun have ended.
   */
  abort(error: unknown, hasBegun: (path: string) => boolean): void {
    const root = this.#root;
    for (const { branch, path } of this.awaited.values()) {
      if (branch.undoes && this.#runningUndos.has(branch.undoes)) continue;
      branch.cancellation = 'abandoned';
      if (!hasBegun(path)) this.awaited.delete(path);
    }
    if (!this.isUndoing) root.completions[0] = { kind: 'threw', error };
    root.decisiveAt = 0;
    root.running.clear();
    for (const undo of this.#runningUndos.values()) {
      undo.scope = root;
      root.running.add(undo);
    }
    this.end = undefined;
    this.#ledger.reset();
    this.#perform(() => this.#continueScope(root));
  }

  /**
   * Lets the next {@link abort} abandon the running undo, if no other code can be the cause of a pause. Such an
   * undo has not halted, but waits for a step that cannot begin.
   */
  skipBlockedUndo(): void {
    const onlyUndosWait = [...this.awaited.values()].every(({ branch }) => branch.undoes);
    if (this.isUndoing && onlyUndosWait && !this.end) this.#runningUndos.clear();
  }

  #perform(first: () => void): void {
    this.#tasks.push(first);
    // The loop also visits the tasks that earlier tasks add.
    for (const task of this.#tasks) if (!this.end) task();
    this.#tasks.length = 0;
  }

  /** Runs the code of a branch up to its next request, or to its end. */
  #resume(branch: Branch, input: Completion): void {
    const next = this.#runMasked(branch, input);
    const bug = this.#ledger.mistake ?? (next.kind === 'threw' ? findBug(next.error) : undefined);
    const path = `${branch.prefix}${branch.requestCount}`;
    branch.requestCount += 1;
    if (bug) {
      if (branch.undoes) this.#runningUndos.delete(branch.undoes);
      this.end = { kind: 'bug', error: bug };
    } else if (next.kind === 'continue') {
      this.end = next;
    } else if (next.kind === 'returned' || next.kind === 'threw') {
      this.#endBranch(branch, next);
    } else if ('parts' in next) {
      branch.inner = createScope(next, branch, `${path}.`);
      this.#continueScope(branch.inner);
    } else {
      this.awaited.set(path, { request: next, path, branch });
    }
  }

  #runMasked(branch: Branch, input: Completion): Request | Completion {
    const next = this.#revealed.run(() => this.#ledger.followGenerators(() => this.#runCode(branch, input)));
    // The error of a step in doubt is recognised by its identity, which a masked copy would lose.
    if (next.kind !== 'threw' || this.#unknownSteps.has(next.error)) return next;
    return { kind: 'threw', error: this.#revealed.maskError(next.error) };
  }

  /** Returns an error of the user's code as a completion. Only throws a fault. */
  #runCode(branch: Branch, input: Completion): Request | Completion {
    const ledger: StepLedger = this.#ledger;
    const { generator, scope, undoes } = branch;
    ledger.branch = branch;
    if (input.kind === 'threw') ledger.excuseBranch();
    const next = attempt(() => {
      const { done, value } =
        input.kind === 'threw' ? generator.throw(input.error) : generator.next(input.value);
      if (done) return { kind: 'returned', value };
      if (!value || value !== ledger.yielded)
        ledger.refuse('a workflow must run its steps with `yield*`, not with `yield`');
      ledger.receive(value);
      if (value.kind === 'continue' && (scope.parent || undoes))
        ledger.refuse('continueAsNew cannot run within all, race or an undo');
      if (undoes && 'undo' in value) ledger.refuse('a step of an undo cannot have an undo itself');
      return value;
    });
    const isFailure = next.kind === 'threw' && !findBug(next.error);
    const hasEnded = isFailure || next.kind === 'returned' || next.kind === 'continue';
    if (!hasEnded || scope.parent) return next;
    return attempt(() => {
      ledger.assertAllUsed();
      return next;
    });
  }

  #endBranch(branch: Branch, completion: Completion): void {
    const { at, scope, undoes } = branch;
    scope.running.delete(branch);
    if (undoes && at === undefined) this.#runningUndos.delete(undoes);
    if (at !== undefined) recordPart(branch, at, completion);
    else if (undoes && completion.kind === 'threw')
      this.end = { kind: 'undo-failed', error: completion.error, step: undoes };
    if (!this.end) this.#continueScope(scope);
  }

  /** Starts the next parts or the next undo of a scope. Ends the scope if it has neither. */
  #continueScope(scope: Scope): void {
    const { completions, decisiveAt, parent, running } = scope;
    if (decisiveAt === undefined) this.#startParts(scope);
    // After `abort`, steps are pending although their branches are gone.
    if (running.size > 0 || (!parent && this.awaited.size > 0)) return;
    completions.forEach((completion, at) => {
      if (!parent || at !== decisiveAt) this.#noteUncaught(completion);
    });
    if (this.#startUndo(scope)) return;
    if (!parent) {
      this.end = completions[0];
      return;
    }
    parent.inner = undefined;
    if (scope.wasInterrupted && !hidesCancellation(scope)) parent.cancellation = 'received';
    this.#tasks.push(() => this.#resume(parent, getOutcome(scope)));
  }

  #startParts(scope: Scope): void {
    const { fork, parent, running, startedCount } = scope;
    for (const part of fork.parts.slice(startedCount, startedCount + fork.limit - running.size)) {
      const at = scope.startedCount++;
      const prefix = `${scope.prefix}${at}.`;
      const cancellation = parent?.cancellation === 'requested' ? 'requested' : 'none';
      this.#startBranch(() => part, { scope, at, undoes: parent?.undoes, prefix, cancellation });
    }
  }

  /** Starts the latest undo that is due at the end of a scope. Returns false if there is none. */
  #startUndo(scope: Scope): boolean {
    const { decisiveAt, fork, parent, prefix } = scope;
    if (decisiveAt === undefined || (parent && fork.kind === 'all')) return false;
    const hasLost = ({ path }: AwaitedStep): boolean =>
      path.startsWith(prefix) && !path.startsWith(`${prefix}${decisiveAt}.`);
    const undo = this.#undos.findLast(({ step }) => !parent || hasLost(step));
    if (!undo) return false;
    if (this.#stepInDoubt) {
      this.end = { kind: 'in-doubt', step: this.#stepInDoubt };
      return true;
    }
    this.#undos.splice(this.#undos.lastIndexOf(undo), 1);
    const { create, step: undoes } = undo;
    this.#startBranch(create, {
      scope,
      at: undefined,
      undoes,
      prefix: `${undoes.path}.undo.`,
      cancellation: 'none',
    });
    return true;
  }

  #startBranch(
    create: () => Steps<unknown>,
    place: Omit<Branch, 'generator' | 'inner' | 'requestCount'>,
  ): void {
    const branch: Branch = { generator: delegate(create), inner: undefined, requestCount: 0, ...place };
    branch.scope.running.add(branch);
    if (branch.undoes && branch.at === undefined) this.#runningUndos.set(branch.undoes, branch);
    this.#tasks.push(() => this.#resume(branch, START));
  }

  #noteUncaught(completion: Completion): void {
    if (completion.kind === 'threw') this.#stepInDoubt ??= this.#unknownSteps.get(completion.error);
  }
}

/** Delays a call of the user's code until its branch runs, so that an error of the call ends that branch. */
function* delegate(create: () => Steps<unknown>): Steps<unknown> {
  return yield* create();
}

function attempt(code: () => Request | Completion): Request | Completion {
  try {
    return code();
  } catch (error) {
    rethrowFault(error);
    return { kind: 'threw', error };
  }
}

function createScope(fork: Fork, parent: Branch | undefined, prefix: string): Scope {
  return {
    fork,
    parent,
    prefix,
    running: new Set(),
    startedCount: 0,
    completions: [],
    decisiveAt: undefined,
    wasInterrupted: false,
  };
}

function recordPart({ cancellation, scope }: Branch, at: number, completion: Completion): void {
  scope.completions[at] = completion;
  if (scope.fork.kind === 'race') {
    // The race discards the `Cancelled` of a loser, so it does not count for the parent.
    if (scope.decisiveAt !== undefined) return;
    scope.decisiveAt = at;
    cancelParts(scope);
  } else if (completion.kind === 'threw') {
    scope.decisiveAt = Math.min(at, scope.decisiveAt ?? at);
  }
  scope.wasInterrupted ||= cancellation === 'received';
}

/** Requests the cancellation of the running parts of a scope, and of all parts within them. */
function cancelParts(outermost: Scope): void {
  const scopes = [outermost];
  for (const scope of scopes) {
    scope.wasInterrupted = false;
    for (const branch of scope.running) {
      if (branch.at === undefined) continue;
      branch.cancellation = 'requested';
      if (branch.inner) scopes.push(branch.inner);
    }
  }
}

/** Whether `all` throws another error in place of the `Cancelled` of a part, so that no code has seen that. */
function hidesCancellation({ completions, decisiveAt, fork }: Scope): boolean {
  if (fork.kind !== 'all' || decisiveAt === undefined) return false;
  return !isCancellation(completions[decisiveAt]) && completions.some(isCancellation);
}

function isCancellation(completion: Completion | undefined): boolean {
  return completion?.kind === 'threw' && hasCode(completion.error, 'Cancelled');
}

/** Returns the completion of a call of `all` or `race` whose parts have ended. */
function getOutcome({ completions, decisiveAt: at, fork }: Scope): Completion {
  const decisive = at === undefined ? undefined : completions[at];
  if (decisive?.kind === 'threw') return decisive;
  const values = completions.map((each) => (each.kind === 'returned' ? each.value : undefined));
  if (fork.kind === 'all' || at === undefined) return { kind: 'returned', value: values };
  return { kind: 'returned', value: { at, value: values[at] } satisfies Winner };
}
