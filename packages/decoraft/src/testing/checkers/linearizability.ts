import { assertInvariant } from '../../toolkit/base/index.js';
import { describeOperation, InvariantViolated, type Operation, showValue } from './history.js';
import type { Model, Observed, Transition } from './models.js';

/** Marks the end of a list. */
const END = -1;
const BITS = 32;

/**
 * The operations that have no position in the order yet. Operations with a known result come first in the
 * numbering, then those with an unknown outcome, both by invocation.
 *
 * The invocations and returns of known operations form one linked list sorted by time (as in porcupine).
 * Placing an operation removes it from the list. Unknown operations never return, and form a second list. All
 * operations invoked before the first return in the list may come next.
 */
class Timeline<Input, Output> {
  readonly #operations: readonly Operation<Input, Output>[];
  readonly #knownCount: number;
  /** Event `number` is the invocation of an operation, event `knownCount + number` is its return. */
  readonly #events: LinkedOrder;
  readonly #returnOrder: readonly number[];
  readonly #returnRank: Int32Array;
  readonly #unknown: LinkedOrder;
  /** The previous unknown operation with an equal input; `END` if there is none. */
  readonly #twinBefore: Int32Array;
  readonly #placed: Int32Array;
  #knownLeft: number;

  /** @param operations Must not contain failed operations. */
  constructor(operations: readonly Operation<Input, Output>[]) {
    const byInvocation = operations.toSorted((left, right) => left.invoked.sequence - right.invoked.sequence);
    const known = byInvocation.filter(({ outcome }) => outcome.kind === 'returned');
    const unknown = byInvocation.filter(({ outcome }) => outcome.kind === 'unknown');
    this.#operations = [...known, ...unknown];
    this.#knownCount = known.length;
    this.#knownLeft = known.length;
    this.#placed = new Int32Array(Math.ceil(this.#operations.length / BITS));

    const getTime = (event: number): number =>
      event < known.length ? getInvocation(known[event]) : getReturn(known[event - known.length]);
    const events = Array.from({ length: known.length * 2 }, (_, event) => event);
    events.sort((left, right) => getTime(left) - getTime(right));
    this.#events = new LinkedOrder(events, known.length * 2);
    this.#returnOrder = events.filter((event) => event >= known.length).map((event) => event - known.length);
    this.#returnRank = new Int32Array(known.length);
    for (const [rank, number] of this.#returnOrder.entries()) this.#returnRank[number] = rank;

    const unknownNumbers = unknown.map((_, at) => known.length + at);
    this.#unknown = new LinkedOrder(unknownNumbers, this.#operations.length);
    this.#twinBefore = findTwins(unknown, known.length);
  }

  /** Whether all operations with a known result are placed. The others may never have taken effect. */
  get isComplete(): boolean {
    return this.#knownLeft === 0;
  }

  operation(number: number): Operation<Input, Output> {
    const operation = this.#operations[number];
    assertInvariant(operation !== undefined, `operation ${number} is on the timeline`);
    return operation;
  }

  /** The rank, among all returns, of the first return whose operation is not placed. */
  nextReturn(): number {
    for (let event = this.#events.first; event !== END; event = this.#events.after(event)) {
      if (event >= this.#knownCount) return this.#returnRank[event - this.#knownCount] ?? END;
    }
    return END;
  }

  returningAt(rank: number): Operation<Input, Output> {
    return this.operation(this.#returnOrder[rank] ?? END);
  }

  /** The first operation that may be placed next; `undefined` if there is none. */
  firstCandidate(): number | undefined {
    return this.#known(this.#events.first);
  }

  /** The next candidate after `number`, which must not be placed. */
  candidateAfter(number: number): number | undefined {
    return number < this.#knownCount
      ? this.#known(this.#events.after(number))
      : this.#firstUnknown(this.#unknown.after(number));
  }

  /** Whether the condition holds for one of the next `count` unplaced operations with a known result. */
  hasNext(count: number, condition: (operation: Operation<Input, Output>) => boolean): boolean {
    let left = count;
    for (let event = this.#events.first; event !== END && left > 0; event = this.#events.after(event)) {
      if (event >= this.#knownCount) continue;
      if (condition(this.operation(event))) return true;
      left--;
    }
    return false;
  }

  place(number: number): void {
    if (number < this.#knownCount) {
      this.#events.remove(number);
      this.#events.remove(number + this.#knownCount);
      this.#knownLeft--;
    } else {
      this.#unknown.remove(number);
    }
    this.#flip(number);
  }

  /** Undoes the latest {@link place}. */
  undo(number: number): void {
    if (number < this.#knownCount) {
      this.#events.restore(number + this.#knownCount);
      this.#events.restore(number);
      this.#knownLeft++;
    } else {
      this.#unknown.restore(number);
    }
    this.#flip(number);
  }

  /**
   * Identifies the set of placed operations. The key is short, because it omits the completely placed
   * beginning.
   */
  placedKey(): string {
    const first = this.#events.first;
    const knownWords = Math.ceil(this.#knownCount / BITS);
    let word = Math.min(first === END ? knownWords : Math.floor(first / BITS), knownWords);
    let end = this.#placed.length;
    while (end > word && this.#placed[end - 1] === 0) end--;
    let key = `${word}`;
    for (; word < end; word++) key += `,${this.#placed[word]}`;
    return key;
  }

  #known(event: number): number | undefined {
    return event !== END && event < this.#knownCount ? event : this.#firstUnknown(this.#unknown.first);
  }

  #firstUnknown(from: number): number | undefined {
    if (this.isComplete) return undefined;
    const bound = getReturn(this.returningAt(this.nextReturn()));
    for (let number = from; number !== END; number = this.#unknown.after(number)) {
      if (getInvocation(this.#operations[number]) > bound) return undefined;
      if (!this.#hasUnplacedTwin(number)) return number;
    }
    return undefined;
  }

  #hasUnplacedTwin(number: number): boolean {
    const twin = this.#twinBefore[number - this.#knownCount] ?? END;
    return twin !== END && !this.#isPlaced(twin);
  }

  #isPlaced(number: number): boolean {
    return ((this.#placed[number >> 5] ?? 0) & (1 << (number & 31))) !== 0;
  }

  #flip(number: number): void {
    this.#placed[number >> 5] = (this.#placed[number >> 5] ?? 0) ^ (1 << (number & 31));
  }
}

/** A doubly linked list of numbers. Removed numbers are restored in reverse order ("dancing links"). */
class LinkedOrder {
  readonly #next: Int32Array;
  readonly #previous: Int32Array;
  readonly #head: number;

  constructor(order: readonly number[], capacity: number) {
    this.#head = capacity;
    this.#next = new Int32Array(capacity + 1).fill(END);
    this.#previous = new Int32Array(capacity + 1).fill(END);
    let last = this.#head;
    for (const number of order) {
      this.#next[last] = number;
      this.#previous[number] = last;
      last = number;
    }
  }

  get first(): number {
    return this.after(this.#head);
  }

  after(number: number): number {
    return this.#next[number] ?? END;
  }

  remove(number: number): void {
    const previous = this.#previous[number] ?? END;
    const next = this.after(number);
    this.#next[previous] = next;
    if (next !== END) this.#previous[next] = previous;
  }

  restore(number: number): void {
    const previous = this.#previous[number] ?? END;
    const next = this.after(number);
    this.#next[previous] = number;
    if (next !== END) this.#previous[next] = number;
  }
}

function findTwins(unknown: readonly Operation[], firstNumber: number): Int32Array {
  const last = new Map<string, number>();
  return Int32Array.from(unknown, ({ input }, at) => {
    const key = showValue(input);
    const twin = last.get(key) ?? END;
    last.set(key, firstNumber + at);
    return twin;
  });
}

function getInvocation(operation: Operation | undefined): number {
  assertInvariant(operation !== undefined, 'an event has its operation');
  return operation.invoked.sequence;
}

function getReturn(operation: Operation | undefined): number {
  assertInvariant(operation?.outcome.kind === 'returned', 'a return has its operation');
  return operation.outcome.at.sequence;
}

/** The point at which the search found no valid next operation. */
export interface LinearizationFailure<State, Input, Output> {
  /** Number of operations that returned before `unexplained`. */
  readonly reached: number;
  /** The first operation to return that no order explains. */
  readonly unexplained: Operation<Input, Output>;
  /** The longest explainable prefix: an order that explains everything that returned before `unexplained`. */
  readonly order: readonly Operation<Input, Output>[];
  /** States in which `unexplained` was tried without success. At most 5. */
  readonly states: readonly State[];
}

type SearchResult<State, Input, Output> =
  | { readonly kind: 'found'; readonly order: readonly Operation<Input, Output>[]; readonly steps: number }
  | {
      readonly kind: 'none';
      readonly impasse: LinearizationFailure<State, Input, Output>;
      readonly steps: number;
    }
  | {
      readonly kind: 'undecided';
      readonly impasse: LinearizationFailure<State, Input, Output> | undefined;
      readonly steps: number;
    };

const SHOWN_STATES = 5;
/** How many of the next results are checked with `isPast`. */
const LOOK_AHEAD = 32;
const UNKNOWN: Observed<never> = { kind: 'unknown' };

/** A placed operation, and the information to undo it. */
interface Choice<State> {
  readonly place: number;
  readonly stateBefore: State;
  /** Whether another operation at this position could lead further. */
  readonly hasAlternatives: boolean;
}

/**
 * Searches for an order that the model explains and that respects real time (Wing & Gong, "Testing and
 * verifying concurrent objects", 1993). Remembers visited combinations of placed operations and state,
 * because they have the same future (Lowe, "Testing for linearizability", 2017).
 *
 * A read that may come next is placed next: any order that has it later also works with it here. If the model
 * reports that a result is no longer possible, the branch ends. Operations with an unknown outcome need not
 * be placed. They are tried last, and only if they change the state. Operations with equal inputs are
 * indistinguishable, so they are placed in order of invocation.
 */
function searchLinearization<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  maxSteps: number,
): SearchResult<State, Input, Output> {
  const timeline = new Timeline(operations);
  const visited = new Set<string>();
  const choices: Choice<State>[] = [];
  let state = model.initial();
  let candidate = timeline.firstCandidate();
  let steps = 0;
  let furthest = -1;
  let order: readonly Operation<Input, Output>[] = [];
  let states = new Map<string | number, State>();

  const placedOrder = (): readonly Operation<Input, Output>[] =>
    choices.map(({ place }) => timeline.operation(place));
  const impasse = (): LinearizationFailure<State, Input, Output> | undefined =>
    furthest < 0
      ? undefined
      : {
          reached: furthest,
          unexplained: timeline.returningAt(furthest),
          order,
          states: [...states.values()],
        };

  /** Records a dead end if no order has reached further. */
  function noteDeadEnd(): void {
    const reached = timeline.nextReturn();
    if (reached < furthest) return;
    if (reached > furthest) {
      furthest = reached;
      order = placedOrder();
      states = new Map();
    }
    if (states.size < SHOWN_STATES) states.set(model.key(state), state);
  }

  while (!timeline.isComplete) {
    if (candidate === undefined) {
      noteDeadEnd();
      const last = choices.pop();
      if (!last) return createNoOrderResult(impasse(), steps);
      state = last.stateBefore;
      timeline.undo(last.place);
      candidate = last.hasAlternatives ? timeline.candidateAfter(last.place) : undefined;
      continue;
    }
    if (steps >= maxSteps) return { kind: 'undecided', impasse: impasse(), steps };
    steps++;
    const next = tryStep(model, state, timeline.operation(candidate));
    if (next.ok) {
      timeline.place(candidate);
      const isDeadEnd = model.isPast !== undefined && hasImpossibleResult(model, next.state, timeline);
      const key = `${timeline.placedKey()}|${model.key(next.state)}`;
      if (!isDeadEnd && !visited.has(key)) {
        visited.add(key);
        const hasAlternatives = !changesNothing(model, timeline.operation(candidate));
        choices.push({ place: candidate, stateBefore: state, hasAlternatives });
        state = next.state;
        candidate = timeline.firstCandidate();
        continue;
      }
      timeline.undo(candidate);
    }
    candidate = timeline.candidateAfter(candidate);
  }
  return { kind: 'found', order: placedOrder(), steps };
}

function tryStep<State, Input, Output>(
  model: Model<State, Input, Output>,
  state: State,
  { input, outcome }: Operation<Input, Output>,
): Transition<State> {
  if (outcome.kind === 'returned') return model.step(state, input, { kind: 'known', output: outcome.output });
  const step = model.step(state, input, UNKNOWN);
  // An operation that changes nothing and returned no result need not be placed.
  return step.ok && model.key(step.state) === model.key(state) ? { ok: false } : step;
}

function changesNothing<State, Input, Output>(
  model: Model<State, Input, Output>,
  { input, outcome }: Operation<Input, Output>,
): boolean {
  return outcome.kind === 'returned' && model.changesNothing?.(input, outcome.output) === true;
}

/** Whether one of the next results, which must all be placed later, is no longer possible. */
function hasImpossibleResult<State, Input, Output>(
  model: Model<State, Input, Output>,
  state: State,
  timeline: Timeline<Input, Output>,
): boolean {
  return timeline.hasNext(
    LOOK_AHEAD,
    ({ input, outcome }) =>
      outcome.kind === 'returned' && model.isPast?.(state, input, outcome.output) === true,
  );
}

function createNoOrderResult<State, Input, Output>(
  impasse: LinearizationFailure<State, Input, Output> | undefined,
  steps: number,
): SearchResult<State, Input, Output> {
  if (!impasse) throw new Error('a search without an order must have reached a dead end');
  return { kind: 'none', impasse, steps };
}

/** Number of operations printed from the explained order. Older ones rarely help. */
const SHOWN_OPERATIONS = 12;

/** Explains which operation no order explains, with everything needed to investigate it. */
function explainLinearizationFailure<State, Input, Output>(
  model: Model<State, Input, Output>,
  part: string,
  operations: readonly Operation<Input, Output>[],
  { order, states, unexplained }: LinearizationFailure<State, Input, Output>,
): string {
  const describe = (operation: Operation<Input, Output>): string =>
    `  ${describeOperation(operation, model.show?.bind(model))}`;
  const showState = (state: State): string => `  ${model.showState?.(state) ?? showValue(state)}`;
  const shown = order.slice(-SHOWN_OPERATIONS);
  const hidden = order.length - shown.length;
  const placed = new Set(order);
  const inFlight = operations.filter(
    (operation) => operation !== unexplained && !placed.has(operation) && wasInFlight(operation, unexplained),
  );
  return [
    `the ${model.name}${part && ` at ${showValue(part)}`} is not linearizable. No order explains`,
    describe(unexplained),
    'in any state that can be reached by then:',
    ...states.map(showState),
    `The longest explainable prefix, in an order that explains it${hidden > 0 ? ` (${hidden} before)` : ''}:`,
    ...shown.map(describe),
    ...(inFlight.length > 0 ? ['In flight at that time, not placed yet:', ...inFlight.map(describe)] : []),
  ].join('\n');
}

/** Whether `operation` was in flight at the same time as `other`, or before. */
function wasInFlight(operation: Operation, other: Operation): boolean {
  const end = other.outcome.kind === 'returned' ? other.outcome.at.sequence : Infinity;
  return operation.invoked.sequence < end;
}

/** Result of a check. `steps` is the number of operations tried, over all parts. */
export type Linearizability<State, Input, Output> =
  | {
      readonly kind: 'linearizable';
      /** For each part, an order that explains it. */
      readonly orders: ReadonlyMap<string, readonly Operation<Input, Output>[]>;
      readonly steps: number;
    }
  | {
      readonly kind: 'not-linearizable';
      readonly part: string;
      readonly impasse: LinearizationFailure<State, Input, Output>;
      /**
       * Describes the operation that no order explains, the order that explains the others, and the
       * operations in flight.
       */
      readonly explanation: string;
      readonly steps: number;
    }
  | {
      /** The step limit was reached, and nothing is proven. Use smaller parts or raise the limit. */
      readonly kind: 'undecided';
      readonly part: string;
      /** The furthest point of the search, as a hint. */
      readonly impasse: LinearizationFailure<State, Input, Output> | undefined;
      readonly steps: number;
    };

export interface LinearizabilityOptions {
  /** Maximum number of operations to try, over all parts; 3,000,000 by default. */
  readonly maxSteps?: number;
}

const DEFAULT_MAX_STEPS = 3_000_000;
const EXPLANATION_STEPS = 200_000;

/**
 * Checks whether the operations could have happened one at a time, each between its invocation and its return
 * (Herlihy & Wing 1990). Operations with an unknown outcome may take effect at any time after their
 * invocation, or never. Failed operations are ignored.
 */
export function checkLinearizability<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  { maxSteps = DEFAULT_MAX_STEPS }: LinearizabilityOptions = {},
): Linearizability<State, Input, Output> {
  const orders = new Map<string, readonly Operation<Input, Output>[]>();
  let steps = 0;
  for (const [part, partial] of splitIntoParts(model, operations)) {
    const result = searchLinearization(model, partial, maxSteps - steps);
    steps += result.steps;
    switch (result.kind) {
      case 'found':
        orders.set(part, result.order);
        break;
      case 'none': {
        const impasse = findLongestPrefix(model, partial, result.impasse);
        const explanation = explainLinearizationFailure(model, part, partial, impasse);
        return { kind: 'not-linearizable', part, impasse, explanation, steps };
      }
      case 'undecided':
        return { kind: 'undecided', part, impasse: result.impasse, steps };
    }
  }
  return { kind: 'linearizable', orders, steps };
}

/**
 * Throws {@link InvariantViolated} with an explanation if the history is not linearizable. Otherwise returns
 * the result, which may be `undecided`.
 */
export function assertLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  options: LinearizabilityOptions = {},
): Exclude<Linearizability<State, Input, Output>, { readonly kind: 'not-linearizable' }> {
  const verdict = checkLinearizability(model, operations, options);
  if (verdict.kind !== 'not-linearizable') return verdict;
  const { unexplained } = verdict.impasse;
  throw new InvariantViolated({
    fact: 'linearizability',
    finding: verdict.explanation,
    nodes: [unexplained.process],
    indexes: [],
  });
}

/**
 * Searches again without `isPast`, which ends branches before the operations in flight are explained. This
 * finds a better explanation. The number of steps is limited, because the result is already known.
 */
function findLongestPrefix<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  impasse: LinearizationFailure<State, Input, Output>,
): LinearizationFailure<State, Input, Output> {
  if (!model.isPast) return impasse;
  const withoutIsPast: Model<State, Input, Output> = { ...model, isPast: () => false };
  const result = searchLinearization(withoutIsPast, operations, EXPLANATION_STEPS);
  return result.kind !== 'found' && result.impasse && result.impasse.reached > impasse.reached
    ? result.impasse
    : impasse;
}

function splitIntoParts<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
): ReadonlyMap<string, readonly Operation<Input, Output>[]> {
  const parts = new Map<string, Operation<Input, Output>[]>();
  for (const operation of operations) {
    if (operation.outcome.kind === 'failed') continue;
    const part = model.partOf?.(operation.input) ?? '';
    const known = parts.get(part);
    if (known) known.push(operation);
    else parts.set(part, [operation]);
  }
  return parts;
}
