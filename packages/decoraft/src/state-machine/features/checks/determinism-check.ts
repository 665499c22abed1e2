import {
  areEqualBytes,
  compareText,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  ignoreFault,
  isSecret,
  maskEncodedSecrets,
  rethrowFault,
} from '../../../base/index.js';
import { isSystemMachine } from '../../../protocol/index.js';
import { event, isEvent } from '../../api/event.js';
import { setKey, StateMachine, type ValueCodec } from '../../api/machine.js';
import type { Trace, TracedChanges } from '../../replica/execution/invocation.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { CommandVerifier, VerifiedCommand } from '../../replica/registry/seams.js';
import { describeSegment, type PathSegment } from '../../fields/format.js';
import { isState, resetMachineState } from '../../fields/machine-state.js';
import { getClassSources, hasPrivateMethods } from '../../fields/private-fields.js';
import { getTable, hideTables } from '../../fields/table-fields.js';
import { encodeForComparison, StateComparisonSampler } from './comparison-sampler.js';
import { instantiate } from '../../realm/realm.js';
import { bindEvents } from '../../replica/events/bind-events.js';

/** One run of a command, with copies of its output. */
class ObservedRun implements Trace {
  events: unknown[] = [];
  requests: unknown[] = [];
  changes: TracedChanges | undefined;
  readonly failure: { readonly thrown: unknown } | undefined;
  /** The result or error, as the caller would receive it. */
  readonly reply: unknown;
  readonly #codec: ValueCodec;

  constructor(codec: ValueCodec, run: (trace: Trace) => void) {
    this.#codec = codec;
    try {
      run(this);
    } catch (thrown) {
      this.failure = { thrown };
    }
    this.reply = this.#readReply();
  }

  begin(changes: TracedChanges): void {
    this.changes = changes;
    this.events = [];
    this.requests = [];
  }

  noteEvent(notified: object): void {
    this.events.push(copyValue(this.#codec, notified));
  }

  noteRequest(request: object): void {
    this.requests.push(copyValue(this.#codec, request));
  }

  #readReply(): unknown {
    try {
      if (this.failure) throw this.failure.thrown;
      return this.#codec.decode(this.changes!.result);
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      const data = copyValue(this.#codec, error.data);
      return { threw: error.code, message: getErrorMessageWithoutCode(error), data };
    }
  }
}

/**
 * Copies a value, because the caller may change it later. Values that are not data are rejected elsewhere.
 */
function copyValue(codec: ValueCodec, value: unknown): unknown {
  try {
    return codec.decode(codec.encode(value));
  } catch {
    return 'not data';
  }
}

/** The first difference between two values that should be equal. */
interface Difference {
  /**
   * The path to the difference as a JavaScript expression: `.items.get("a")[2]`; empty for the values
   * themselves.
   */
  readonly path: string;
  readonly first: string;
  readonly second: string;
}

const MAX_TEXT_LENGTH = 80;

/**
 * Finds the first difference between two values, in the order of a snapshot. Values must be data, like the
 * state of a machine. Does not detect differences in shared references.
 */
function findFirstDifference(first: unknown, second: unknown): Difference | undefined {
  return compareAt(first, second, '', new Map());
}

function compareAt(
  first: unknown,
  second: unknown,
  path: string,
  known: Map<object, unknown>,
): Difference | undefined {
  if (Object.is(first, second)) return undefined;
  const differ = (): Difference => ({ path, first: shorten(first), second: shorten(second) });
  if (typeof first !== 'object' || typeof second !== 'object' || !first || !second) return differ();
  if (Object.getPrototypeOf(first) !== Object.getPrototypeOf(second)) return differ();
  if (known.get(first) === second) return undefined;
  known.set(first, second);
  // Listing the parts of a megabyte would take seconds.
  if (first instanceof Uint8Array && areEqualBytes(first, second as Uint8Array)) return undefined;
  if (isSecret(first) && isSecret(second)) return first.equals(second) ? undefined : differ();
  // Two invalid dates are equal: both have the time NaN.
  if (first instanceof Date)
    return Object.is(first.getTime(), (second as Date).getTime()) ? undefined : differ();
  const ours = getParts(first);
  const theirs = getParts(second);
  for (const [at, [segment, part]] of ours.entries()) {
    const other = theirs[at];
    if (other?.[0] !== segment) return differ();
    const found = compareAt(part, other[1], path + describeSegment(first, segment), known);
    if (found) return found;
  }
  return ours.length === theirs.length ? undefined : differ();
}

/** The elements or properties of an object with their keys. Keys and values of a Map alternate. */
function getParts(value: object): readonly (readonly [PathSegment, unknown])[] {
  if (value instanceof Map) return [...(value as Map<unknown, unknown>)].flat().map((part, at) => [at, part]);
  if (value instanceof Set) return [...(value as Set<unknown>)].map((part, at) => [at, part]);
  if (value instanceof ArrayBuffer) return getParts(new Uint8Array(value));
  if (Array.isArray(value))
    return Object.entries(value).map(([key, part]) => [/^\d+$/.test(key) ? Number(key) : key, part]);
  return Object.entries(value);
}

function shorten(value: unknown): string {
  const text = describeValue(maskEncodedSecrets(value));
  return text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH)}…` : text;
}

function describeValue(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'number') return Object.is(value, -0) ? '-0' : String(value);
  if (value instanceof Map) return `Map(${value.size}) ${toJson([...(value as Map<unknown, unknown>)])}`;
  if (value instanceof Set) return `Set(${value.size}) ${toJson([...(value as Set<unknown>)])}`;
  return typeof value === 'object' && value !== null
    ? toJson(value)
    : (JSON.stringify(value) ?? String(value));
}

function toJson(value: object): string {
  try {
    return JSON.stringify(value, (_key, part: unknown) =>
      typeof part === 'bigint' ? `${part}n` : maskEncodedSecrets(part),
    );
  } catch {
    return 'an object with a circular reference';
  }
}

/**
 * A second machine of the same class, used to replay a command on a copy of the state, like a replica
 * restored from a snapshot.
 *
 * If the constructor has no parameters, it creates the copy, once. Otherwise the copy only has what
 * `StateMachine` creates and what the state contains. Machines that need more cannot have a copy: those with
 * `#` members.
 */
export class ShadowMachine {
  readonly machine: RegisteredMachine;
  readonly #isConstructed: boolean;

  private constructor(first: RegisteredMachine, instance: StateMachine, isConstructed: boolean) {
    if (first.key !== undefined) setKey(instance, first.key);
    hideTables(instance, first.tables);
    this.machine = { ...first, instance, onBug: undefined };
    this.#isConstructed = isConstructed;
  }

  /**
   * Creates a copy, or returns `undefined` if the machine cannot have one. Throws whatever the user's
   * constructor throws.
   */
  static of(first: RegisteredMachine): ShadowMachine | undefined {
    const { instance } = first;
    const type = instance.constructor as new () => StateMachine;
    if (type.prototype !== Object.getPrototypeOf(instance)) return undefined;
    if ([...getClassSources(instance)].every(hasNoParameters)) {
      const second = instantiate(type);
      const isAlike = Object.getPrototypeOf(second) === type.prototype && second !== instance;
      return isAlike ? new ShadowMachine(first, second, true) : undefined;
    }
    if (hasPrivateMethods(instance)) return undefined;
    const copy = Reflect.construct(StateMachine, [], type) as StateMachine;
    for (const [name, value] of Object.entries(instance)) {
      if (isEvent(value)) Object.assign(copy, { [name]: event() });
    }
    for (const name of first.tables) Object.assign(copy, { [name]: getTable(instance, name) });
    return new ShadowMachine(first, copy, false);
  }

  /**
   * Restores `state` into the copy.
   *
   * @returns Whether the copy has the same fields as the original.
   * @throws DecoraftError If restoring fails.
   */
  restore(first: RegisteredMachine, state: Uint8Array): boolean {
    const { machine } = this;
    resetMachineState(machine, state);
    if (this.#isConstructed) return true;
    const [ours, theirs] = [machine, first].map(({ instance }) => Object.getOwnPropertyNames(instance));
    return ours?.toSorted().join() === theirs?.toSorted().join();
  }
}

/**
 * Whether the source text of a class has no constructor, one without parameters, or one that passes all of
 * them on.
 */
function hasNoParameters(text: string): boolean {
  const parameters = /\bconstructor\s*\(\s*([^)]*)\)/.exec(text)?.[1] ?? '';
  return parameters === '' || parameters.startsWith('...');
}

/**
 * A nondeterministic command: it behaved differently when it ran a second time from an equal state, with the
 * same arguments and context. Replicas that run it will diverge.
 */
export interface NondeterministicCommand {
  /** The registered name of the machine. */
  readonly machine: string;
  /** The name of the method. */
  readonly command: string;
  /** The log index of the entry at which it ran. */
  readonly index: number;
  /**
   * The part of the behaviour that differs. `rollback`: the command threw but changed the state. `first` is then
   * the value after the command, and `second` the value before.
   */
  readonly what: 'result' | 'events' | 'timers' | 'state' | 'rollback';
  /** The path to the difference: `.total` is the field of that name; empty for the whole value. */
  readonly path: string;
  /** The value in the first run, whose results are used. Truncated if long. */
  readonly first: string;
  readonly second: string;
}

/** Offset of the clock in the second run: two readings within a millisecond would otherwise be equal. */
const CLOCK_OFFSET_MS = 3_600_000;

/**
 * Runs commands twice: on the machine, then on a copy restored to the state from before. Result or
 * error, events, timers and state must be equal. Only the first run counts, so nodes with and without this
 * verifier stay equal.
 *
 * {@link StateComparisonSampler} selects the commands that run twice. Machines are not verified if their state
 * is larger than a megabyte, or if they cannot be copied, see {@link ShadowMachine}. Nor is a
 * command that changes other entities. Side
 * effects outside of the machine happen twice. In the second run, `Date.now()` is an hour ahead; `new Date()`
 * is not.
 */
export class DoubleExecutionVerifier implements CommandVerifier {
  readonly #codec: ValueCodec;
  readonly #onDiffered: (differed: NondeterministicCommand) => void;
  readonly #states = new StateComparisonSampler();
  readonly #copies = new WeakMap<object, { readonly copy: ShadowMachine | undefined }>();
  /** Differences that were already reported: they would occur again. */
  readonly #reported = new Set<string>();

  constructor(codec: ValueCodec, onDiffered: (differed: NondeterministicCommand) => void) {
    this.#codec = codec;
    this.#onDiffered = onDiffered;
  }

  run(transaction: VerifiedCommand, perform: (trace?: Trace) => void): void {
    const { invocation, machine, position } = transaction;
    const command = invocation.method.name;
    // Only the user's code needs the check, which copies the state.
    const before = isSystemMachine(machine.id) ? undefined : this.#states.maybeEncode(machine, command);
    if (!before) return perform();
    const first = new ObservedRun(this.#codec, perform);
    ignoreFault(() => {
      const differed = this.#compare(transaction, first, before);
      if (differed) this.#report({ machine: machine.name, command, index: position.index, ...differed });
    });
    if (first.failure) throw first.failure.thrown;
  }

  /** Runs the command again. Its first run has not committed, so the copy finds the same rows and timers. */
  #compare(transaction: VerifiedCommand, first: ObservedRun, before: Uint8Array) {
    const { machine, obstacles } = transaction;
    if (!transaction.isRepeatable) return undefined;
    const after = encodeForComparison(machine);
    const copy = after && this.#restoreCopy(machine, before);
    if (!copy) return undefined;
    // Only the first machine is rolled back, not its copy.
    const isRolledBack = first.failure !== undefined && machine.isTransactional;
    if (isRolledBack && !areEqualBytes(after, before))
      return createDifference('rollback', stateDifference(machine, copy));
    // Nothing checks or charges the values that a copy stores. The method's own errors have another code.
    if (obstacles.shortage || hasCode(first.failure?.thrown, 'InvalidArgument')) return undefined;

    const second = withClockOffset(
      () => new ObservedRun(this.#codec, (trace) => transaction.repeatOnCopy(copy, trace)),
    );
    const hasSameFields = isRolledBack || areEqualBytes(after, encodeForComparison(copy));
    return (
      createDifference('result', findFirstDifference(first.reply, second.reply)) ??
      createDifference('events', findFirstDifference(first.events, second.events)) ??
      createDifference('timers', findFirstDifference(first.requests, second.requests)) ??
      createDifference(
        'state',
        findFirstDifference(first.changes?.first.tables?.writes, second.changes?.first.tables?.writes),
      ) ??
      createDifference('state', hasSameFields ? undefined : stateDifference(machine, copy))
    );
  }

  /** Returns the copy with the state of the first machine, or `undefined` if that is not possible. */
  #restoreCopy(first: RegisteredMachine, state: Uint8Array): RegisteredMachine | undefined {
    const { instance } = first;
    try {
      let known = this.#copies.get(instance);
      if (!known) {
        known = { copy: ShadowMachine.of(first) };
        if (known.copy) bindEvents(known.copy.machine);
        this.#copies.set(instance, known);
      }
      return known.copy?.restore(first, state) ? known.copy.machine : undefined;
    } catch {
      rethrowFault();
      // Restoring a snapshot will report this error. The copy is only partly restored, so never use it again.
      this.#copies.set(instance, { copy: undefined });
      return undefined;
    }
  }

  #report(differed: NondeterministicCommand): void {
    // A run that was stopped differs from any other.
    rethrowFault();
    const { command, machine, path, what } = differed;
    const key = JSON.stringify([machine, command, what, path]);
    if (this.#reported.has(key)) return;
    this.#reported.add(key);
    this.#onDiffered(differed);
  }
}

function createDifference(what: NondeterministicCommand['what'], difference: Difference | undefined) {
  return difference && { what, ...difference };
}

function stateDifference(first: RegisteredMachine, second: RegisteredMachine): Difference {
  const difference = findFirstDifference(getState(first), getState(second));
  // The values are equal, but a snapshot would differ.
  const sharing = { path: '', first: 'one shared object', second: 'separate equal objects' };
  return difference ?? sharing;
}

/** Returns the state for comparing values. */
function getState(machine: RegisteredMachine): unknown {
  const { instance } = machine;
  const fields = Object.entries(instance).filter(
    ([name, value]) => isState(machine, name) && !isEvent(value),
  );
  return Object.fromEntries(fields.toSorted(([left], [right]) => compareText(left, right)));
}

function withClockOffset<Result>(run: () => Result): Result {
  const property = Object.getOwnPropertyDescriptor(Date, 'now');
  const { now } = Date;
  if (!property?.configurable) return run();
  Object.defineProperty(Date, 'now', { ...property, value: () => now() + CLOCK_OFFSET_MS });
  try {
    return run();
  } finally {
    Object.defineProperty(Date, 'now', property);
  }
}
