import { InvariantViolation } from '../../toolkit/base/index.js';

/** A point in time. `sequence` grows with every recorded event, and orders events of the same millisecond. */
export interface Moment {
  readonly atMs: number;
  readonly sequence: number;
}

/**
 * How an operation ended, from its caller's point of view.
 *
 * - `returned`: it took effect exactly once between its invocation and `at`, with the result `output`.
 * - `unknown`: it may take effect at any time after its invocation, even long after `at`, or never.
 * - `failed`: it did not take effect and never will.
 */
export type Outcome<Output> =
  | { readonly kind: 'returned'; readonly output: Output; readonly at: Moment }
  | { readonly kind: 'unknown'; readonly at: Moment | undefined; readonly reason: string }
  | { readonly kind: 'failed'; readonly at: Moment; readonly reason: string };

/** One call of a client. */
export interface Operation<Input = unknown, Output = unknown> {
  /** Position among all invocations of the history. Identifies the operation in reports. */
  readonly id: number;
  /** The caller. A process may have several calls in flight. */
  readonly process: string;
  readonly input: Input;
  readonly invoked: Moment;
  readonly outcome: Outcome<Output>;
}

/**
 * An operation in flight. Call exactly one of its methods, once. Without a call, its outcome stays unknown.
 */
export interface OpenOperation<Output> {
  readonly id: number;
  returned(output: Output): void;
  /** It may have taken effect, or may do so later: a timeout, a lost connection, `Indeterminate`. */
  unknown(reason: string): void;
  /**
   * It certainly did not take effect, because it was rejected before it was proposed. When in doubt, use
   * `unknown`.
   */
  failed(reason: string): void;
}

/** Records the operations of concurrent clients, for the checkers. */
export class HistoryRecorder<Input = unknown, Output = unknown> {
  readonly #nowMs: () => number;
  readonly #operations: Operation<Input, Output>[] = [];
  #sequence = 0;

  /** @param nowMs Returns the current time of the clients; virtual in a simulation. */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Call before the client sends the first byte. */
  invoke(process: string, input: Input): OpenOperation<Output> {
    const id = this.#operations.length;
    const outcome: Outcome<Output> = { kind: 'unknown', at: undefined, reason: 'never ended' };
    this.#operations.push({ id, process, input, invoked: this.#moment(), outcome });
    return {
      id,
      returned: (output) => this.#end(id, { kind: 'returned', output, at: this.#moment() }),
      unknown: (reason) => this.#end(id, { kind: 'unknown', at: this.#moment(), reason }),
      failed: (reason) => this.#end(id, { kind: 'failed', at: this.#moment(), reason }),
    };
  }

  /** Returns all operations so far, in order of invocation. Operations in flight have an unknown outcome. */
  operations(): readonly Operation<Input, Output>[] {
    return [...this.#operations];
  }

  #end(id: number, outcome: Outcome<Output>): void {
    const operation = this.#operations[id];
    if (!operation || operation.outcome.at) throw new InvariantViolation(`operation ${id} ended twice`);
    this.#operations[id] = { ...operation, outcome };
  }

  #moment(): Moment {
    return { atMs: this.#nowMs(), sequence: this.#sequence++ };
  }
}

/** Describes an operation in one line: time, caller, input and outcome. */
export function describeOperation<Input, Output>(
  { id, invoked, input, outcome, process }: Operation<Input, Output>,
  show: (input: Input, outcome: Outcome<Output>) => string = showPlainly,
): string {
  const end = outcome.at ? `${outcome.at.atMs}` : '...';
  return `#${id} ${process} [${invoked.atMs}..${end} ms] ${show(input, outcome)}`;
}

function showPlainly(input: unknown, outcome: Outcome<unknown>): string {
  return `${showValue(input)} → ${showOutcome(outcome)}`;
}

/** Formats the result, or the reason why there is none. */
export function showOutcome(outcome: Outcome<unknown>): string {
  return outcome.kind === 'returned' ? showValue(outcome.output) : `${outcome.kind} (${outcome.reason})`;
}

/** Formats a value as JSON. Values that JSON does not support are formatted as in JavaScript. */
export function showValue(value: unknown): string {
  if (value === undefined || typeof value === 'bigint' || typeof value === 'symbol') return String(value);
  return JSON.stringify(value, (_key, part: unknown) => (typeof part === 'bigint' ? `${part}n` : part));
}

/** A violation found by a checker. */
export interface InvariantBreach {
  /** Stable name of the invariant, such as `log-matching`. */
  readonly fact: string;
  /** Description of the violation, with all relevant numbers. */
  readonly finding: string;
  /** The nodes or clients involved. */
  readonly nodes: readonly string[];
  /** The log indexes involved, if any. */
  readonly indexes: readonly number[];
}

/** A finding of the simulator or of a checker. Not a DecoraftError, because no call has failed. */
export class Violation extends Error {
  /** @param code Names the kind of violation, and starts the message. */
  constructor(
    readonly code: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(`${code}: ${message}`, options);
  }
}

/**
 * The `cause` of a `SimulationFailed` if a check has failed; your own checks may throw it too. The code is always
 * `FactBroken`; `fact` names the invariant.
 */
export class InvariantViolated extends Violation {
  override name = 'FactBroken';
  readonly fact: string;
  readonly nodes: readonly string[];
  readonly indexes: readonly number[];

  constructor(breach: InvariantBreach) {
    super('FactBroken', `${breach.fact}: ${breach.finding}`);
    this.fact = breach.fact;
    this.nodes = breach.nodes;
    this.indexes = breach.indexes;
  }
}
