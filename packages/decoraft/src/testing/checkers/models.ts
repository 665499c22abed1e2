import { unreachable } from '../../toolkit/base/index.js';
import { type Outcome, showOutcome, showValue } from './history.js';

/** The result that a caller observed, if any. */
export type Observed<Output> =
  | { readonly kind: 'known'; readonly output: Output }
  | { readonly kind: 'unknown' };

export type Transition<State> = { readonly ok: true; readonly state: State } | { readonly ok: false };

/** The sequential behaviour of a machine. States are immutable values: `step` returns a new one. */
export interface Model<State, Input, Output> {
  readonly name: string;
  initial(): State;
  /**
   * Returns the state after `input`, or `ok: false` if the observed result is impossible. Without an
   * observation, every result is possible.
   */
  step(state: State, input: Input, observed: Observed<Output>): Transition<State>;
  /** Equal for equal states, different for different states. */
  key(state: State): string | number;
  /**
   * Whether an operation with this result never changes the state: reads and rejected writes. Optional.
   * Speeds up the search, especially with many concurrent reads.
   */
  changesNothing?(input: Input, output: Output): boolean;
  /**
   * Whether this result is impossible now and in all later states, as for a counter that only grows and is
   * already larger. Optional. Speeds up the search if many outcomes are unknown, because wrong guesses are
   * detected at once.
   */
  isPast?(state: State, input: Input, output: Output): boolean;
  /** Operations of different parts are independent, and checked separately. By default there is one part. */
  partOf?(input: Input): string;
  /** Formats an operation for reports. */
  show?(input: Input, outcome: Outcome<Output>): string;
  /** Formats a state for reports. */
  showState?(state: State): string;
}

/** A machine whose results depend only on its state and input. */
export interface SequentialMachine<State, Input, Output> {
  readonly name: string;
  initial(): State;
  /** Must be pure: returns a new state. */
  apply(state: State, input: Input): { readonly state: State; readonly output: Output };
  key(state: State): string | number;
  /** By default, results are compared as JSON. */
  sameOutput?(left: Output, right: Output): boolean;
  /** As in {@link Model}. */
  changesNothing?(input: Input, output: Output): boolean;
  /** As in {@link Model}. */
  isPast?(state: State, input: Input, output: Output): boolean;
  partOf?(input: Input): string;
  show?(input: Input, outcome: Outcome<Output>): string;
  showState?(state: State): string;
}

/**
 * Creates a model for `linearizable` from a deterministic implementation. An operation is possible if the machine
 * returns the same result.
 */
export function sequentialModel<State, Input, Output>(
  machine: SequentialMachine<State, Input, Output>,
): Model<State, Input, Output> {
  const same = machine.sameOutput?.bind(machine) ?? sameAsJson;
  return {
    name: machine.name,
    initial: () => machine.initial(),
    step: (state, input, observed) => {
      const applied = machine.apply(state, input);
      const ok = observed.kind === 'unknown' || same(applied.output, observed.output);
      return ok ? { ok, state: applied.state } : { ok };
    },
    key: (state) => machine.key(state),
    ...(machine.changesNothing && { changesNothing: machine.changesNothing.bind(machine) }),
    ...(machine.isPast && { isPast: machine.isPast.bind(machine) }),
    ...(machine.partOf && { partOf: machine.partOf.bind(machine) }),
    show: (input, outcome) =>
      machine.show?.(input, outcome) ?? `${showValue(input)} → ${showOutcome(outcome)}`,
    showState: (state) => machine.showState?.(state) ?? showValue(state),
  };
}

function sameAsJson(left: unknown, right: unknown): boolean {
  return left === right || showValue(left) === showValue(right);
}

export type AppendListInput = { readonly kind: 'append'; readonly item: string } | { readonly kind: 'read' };

/** `append` returns the new length, `read` all items. */
export type AppendListOutput = number | readonly string[];

/** A list that was reached. Equal lists are the same object, so that comparisons are fast. */
interface ListState {
  readonly id: number;
  readonly length: number;
  readonly last: string;
  readonly before: ListState | undefined;
  readonly longer: Map<string, ListState>;
}

/**
 * A model for `linearizable`: a list that only grows. Reveals lost, repeated and reordered writes, each by its own
 * item.
 */
export function appendListModel(): Model<ListState, AppendListInput, AppendListOutput> {
  let states = 0;
  const empty: ListState = { id: states++, length: 0, last: '', before: undefined, longer: new Map() };

  function append(before: ListState, item: string): ListState {
    const known = before.longer.get(item);
    if (known) return known;
    const state = { id: states++, length: before.length + 1, last: item, before, longer: new Map() };
    before.longer.set(item, state);
    return state;
  }

  return {
    name: 'append-only list',
    initial: () => empty,
    key: (state) => state.id,
    changesNothing: (input) => input.kind === 'read',
    isPast: (state, input, output) => {
      if (typeof output === 'number') return input.kind === 'append' && state.length >= output;
      return state.length > output.length || (state.length > 0 && output[state.length - 1] !== state.last);
    },
    showState: (state) => JSON.stringify(getItems(state)),
    step: (state, input, observed) => {
      if (input.kind === 'append') {
        const possible = observed.kind === 'unknown' || observed.output === state.length + 1;
        return possible ? { ok: true, state: append(state, input.item) } : { ok: false };
      }
      const possible = observed.kind === 'unknown' || holds(state, observed.output);
      return possible ? { ok: true, state } : { ok: false };
    },
  };
}

function getItems(state: ListState): readonly string[] {
  const items: string[] = [];
  for (let at: ListState | undefined = state; at?.before; at = at.before) items.push(at.last);
  return items.toReversed();
}

function holds(state: ListState, items: AppendListOutput): boolean {
  if (typeof items === 'number' || items.length !== state.length) return false;
  let at: ListState | undefined = state;
  for (let place = items.length - 1; place >= 0; place--) {
    if (at?.last !== items[place]) return false;
    at = at?.before;
  }
  return true;
}

/** `by` must not be negative. */
export type CounterInput = { readonly kind: 'read' } | { readonly kind: 'increment'; readonly by: number };

/**
 * A model for `linearizable`: a counter. Both operations return the value after them, so repeated increments are
 * detected.
 */
export function counterModel(initial = 0): Model<number, CounterInput, number> {
  return sequentialModel<number, CounterInput, number>({
    name: 'counter',
    initial: () => initial,
    apply: (state, input) => {
      const sum = input.kind === 'increment' ? state + input.by : state;
      return { state: sum, output: sum };
    },
    key: (state) => state,
    isPast: (state, input, output) => state + (input.kind === 'increment' ? input.by : 0) > output,
    changesNothing: (input) => input.kind === 'read',
  });
}

export type KeyValueInput =
  | { readonly kind: 'get'; readonly key: string }
  | { readonly kind: 'set'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly key: string };

/** `get` returns the value, `set` and `delete` the previous one; `null` if there is none. */
export type KeyValueOutput = string | null;

/**
 * A model for `linearizable`: a map from strings to strings. Its keys are independent, so each is checked
 * separately.
 */
export function keyValueModel(): Model<string | null, KeyValueInput, KeyValueOutput> {
  return sequentialModel<string | null, KeyValueInput, KeyValueOutput>({
    name: 'key-value map',
    initial: () => null,
    apply: (state, input) => {
      switch (input.kind) {
        case 'get':
          return { state, output: state };
        case 'set':
          return { state: input.value, output: state };
        case 'delete':
          return { state: null, output: state };
        default:
          return unreachable(input);
      }
    },
    // The prefix distinguishes a missing value from the text "nothing".
    key: (state) => (state === null ? 'nothing' : `=${state}`),
    changesNothing: (input) => input.kind === 'get',
    partOf: (input) => input.key,
  });
}

export type RegisterInput =
  | { readonly kind: 'read' }
  | { readonly kind: 'write'; readonly value: number }
  | { readonly kind: 'compare-and-set'; readonly expected: number; readonly value: number };

/** `read` returns the value, `write` returns `null`, and `compare-and-set` whether it succeeded. */
export type RegisterOutput = number | boolean | null;

/** A model for `linearizable`: a number with read, write and compare-and-set. */
export function registerModel(initial = 0): Model<number, RegisterInput, RegisterOutput> {
  return sequentialModel<number, RegisterInput, RegisterOutput>({
    name: 'register',
    initial: () => initial,
    apply: (state, input) => {
      switch (input.kind) {
        case 'read':
          return { state, output: state };
        case 'write':
          return { state: input.value, output: null };
        case 'compare-and-set':
          return state === input.expected ? { state: input.value, output: true } : { state, output: false };
        default:
          return unreachable(input);
      }
    },
    key: (state) => state,
    changesNothing: (input, output) => input.kind === 'read' || output === false,
  });
}
