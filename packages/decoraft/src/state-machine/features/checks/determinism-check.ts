import {
  areEqualBytes,
  compareText,
  DecoraftError,
  getErrorMessageWithoutCode,
  ignoreFault,
  isSecret,
  maskEncodedSecrets,
  rethrowFault,
} from '../../../base/index.js';
import type { TimerId } from '../../../protocol/index.js';
import { event, isEvent } from '../../api/event.js';
import {
  type RequestedTimer,
  setKey,
  StateMachine,
  type TimerScheduler,
  type ValueCodec,
} from '../../api/machine.js';
import type { CommandExecution, CommandRun } from '../../replica/calls/running-command.js';
import { memoizeOutcome } from '../../replica/calls/transaction.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { CommandVerifier } from '../../replica/seams.js';
import { describeSegment, type PathSegment } from '../../state/format.js';
import { adoptState, isState, resetMachineState } from '../../state/machine-state.js';
import { getClassSources, hasPrivateMethods } from '../../state/private-fields.js';
import { getTable, hideTables } from '../../state/table-fields.js';
import { encodeForComparison, StateComparisonSampler } from './comparison-sampler.js';
import { noteInterruption } from '../../state/interruptions.js';
import { findRealm, instantiate, runPure } from '../../realm/realm.js';

/** A request of a command to its timers, as data. */
type TimerRequest =
  | { readonly schedule: string; readonly delayMs: number; readonly args: unknown }
  | { readonly cancel: TimerId };

/** A timer request and its result. */
interface RecordedRequest {
  readonly request: TimerRequest;
  readonly answer: () => TimerId | boolean;
}

/**
 * Records the timer requests of a command, so that the command can run again without repeating their effects.
 */
class RecordedTimers implements TimerScheduler {
  readonly #timers: TimerScheduler;
  readonly #codec: ValueCodec;
  readonly #recorded: RecordedRequest[] = [];

  constructor(timers: TimerScheduler, codec: ValueCodec) {
    this.#timers = timers;
    this.#codec = codec;
  }

  schedule(nowMs: number, timer: RequestedTimer): TimerId {
    const { args, delayMs, method, to } = timer;
    const request = { schedule: method, delayMs, args: copyValue(this.#codec, args), ...to };
    return this.#record(request, () => this.#timers.schedule(nowMs, timer)) as TimerId;
  }

  cancel(id: TimerId): boolean {
    return this.#record({ cancel: id }, () => this.#timers.cancel(id)) as boolean;
  }

  #record(request: TimerRequest, execute: () => TimerId | boolean): TimerId | boolean {
    const answer = memoizeOutcome(execute);
    this.#recorded.push({ request, answer });
    return answer();
  }

  clear(): void {
    this.#recorded.length = 0;
  }

  get requests(): readonly TimerRequest[] {
    return this.#recorded.map(({ request }) => request);
  }

  /** Returns timers that replay the recorded results in order and have no effect. */
  replay(): ReplayedTimers {
    return new ReplayedTimers(this.#recorded, this.#codec);
  }
}

class ReplayedTimers implements TimerScheduler {
  readonly requests: TimerRequest[] = [];
  readonly #recorded: readonly RecordedRequest[];
  readonly #codec: ValueCodec;

  constructor(recorded: readonly RecordedRequest[], codec: ValueCodec) {
    this.#recorded = recorded;
    this.#codec = codec;
  }

  schedule(_nowMs: number, { args, delayMs, method, to }: RequestedTimer): TimerId {
    return this.#replayResult(
      { schedule: method, delayMs, args: copyValue(this.#codec, args), ...to },
      0 as TimerId,
    );
  }

  cancel(id: TimerId): boolean {
    return this.#replayResult({ cancel: id }, false);
  }

  /**
   * Replays the recorded result. A request of the same kind with other values also gets that result, so that
   * one difference does not cause others.
   */
  #replayResult<Answer extends TimerId | boolean>(request: TimerRequest, fallback: Answer): Answer {
    const recorded = this.#recorded[this.requests.length];
    this.requests.push(request);
    if (!recorded || 'cancel' in recorded.request !== 'cancel' in request) return fallback;
    return recorded.answer() as Answer;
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
 * derived fields that only the constructor can create, or with `#` methods.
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

/** Runs a command; may be called repeatedly. Throws what the command throws. */
type ExecuteCommand = (run: CommandRun) => CommandExecution;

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
   * The part of the behaviour that differs. `rollback`: the command threw but changed the state, usually
   * because `snapshot()` reads state outside of the fields; `first` is then the value after the command, and
   * `second` the value before.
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
 * is larger than a megabyte, if they stream it, or if they cannot be copied, see {@link ShadowMachine}. Side
 * effects outside of the machine happen twice. In the second run, `Date.now()` is an hour ahead; `new Date()`
 * is not.
 */
export class DoubleExecutionVerifier implements CommandVerifier {
  readonly #codec: ValueCodec;
  readonly #onDiffered: (differed: NondeterministicCommand) => void;
  readonly #bind: (machine: RegisteredMachine) => void;
  readonly #states = new StateComparisonSampler();
  readonly #copies = new WeakMap<object, { readonly copy: ShadowMachine | undefined }>();
  /** Differences that were already reported: they would occur again. */
  readonly #reported = new Set<string>();

  /** @param bind Connects the events of the copy. */
  constructor(
    codec: ValueCodec,
    onDiffered: (differed: NondeterministicCommand) => void,
    bind: (machine: RegisteredMachine) => void,
  ) {
    this.#codec = codec;
    this.#onDiffered = onDiffered;
    this.#bind = bind;
  }

  /** Returns or throws what `perform` does. */
  run(command: string, run: CommandRun, perform: ExecuteCommand): CommandExecution {
    const { machine, position } = run;
    const before = this.#states.maybeEncode(machine, command);
    if (!before) return perform(run);
    const ordinals = { ...position.ordinals };
    const timers = new RecordedTimers(run.timers, this.#codec);
    const first = this.#observe({ ...run, timers, onRestarted: () => timers.clear() }, perform);
    ignoreFault(() => {
      const after = encodeForComparison(machine);
      const second = after && this.#restoreCopy(machine, before);
      // Only the first machine is rolled back, not its copy.
      const isRolledBack = first.hasThrown && machine.isTransactional;
      if (second && isRolledBack && !areEqualBytes(after, before)) {
        const difference = stateDifference(machine, second);
        this.#report({
          machine: machine.name,
          command,
          index: position.index,
          what: 'rollback',
          ...difference,
        });
      } else if (second && !first.isRefused) {
        const replay = timers.replay();
        const tables = run.tables?.reopen();
        const secondRun = withClockOffset(() =>
          this.#observe(
            { machine: second, timers: replay, tables, position: { ...position, ordinals } },
            perform,
          ),
        );
        if (machine.isTransactional) memoizeOutcome(() => adoptState(second, command));
        const differed =
          createDifference('result', findFirstDifference(first.reply, secondRun.reply)) ??
          createDifference('events', findFirstDifference(first.notified, secondRun.notified)) ??
          createDifference('timers', findFirstDifference(timers.requests, replay.requests)) ??
          createDifference('state', findFirstDifference(run.tables?.writes, tables?.writes)) ??
          createDifference(
            'state',
            isRolledBack || areEqualBytes(after, encodeForComparison(second))
              ? undefined
              : stateDifference(machine, second),
          );
        if (differed) this.#report({ machine: machine.name, command, index: position.index, ...differed });
      }
    }, noteInterruption);
    return first.outcome();
  }

  #observe(run: CommandRun, perform: ExecuteCommand) {
    const notified: unknown[] = [];
    let hasThrown = true;
    const outcome = memoizeOutcome(() => {
      const execution = perform({
        ...run,
        onNotified: (topic, parameters, value) =>
          notified.push(copyValue(this.#codec, { event: topic, parameters, value })),
        onRestarted: () => {
          notified.length = 0;
          run.onRestarted?.();
        },
      });
      hasThrown = false;
      return execution;
    });
    const reply = this.#getReply(outcome);
    // Only a transaction checks what a command stores. The method's own errors have another code.
    const isRefused = hasThrown && Object(reply).threw === 'InvalidArgument';
    return { outcome, hasThrown, isRefused, notified, reply };
  }

  /** Returns the result or error as the caller would receive it. */
  #getReply(outcome: () => CommandExecution): unknown {
    try {
      return this.#codec.decode(outcome().result);
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      return {
        threw: error.code,
        message: getErrorMessageWithoutCode(error),
        data: copyValue(this.#codec, error.data),
      };
    }
  }

  /** Returns the copy with the state of the first machine, or `undefined` if that is not possible. */
  #restoreCopy(first: RegisteredMachine, state: Uint8Array): RegisteredMachine | undefined {
    const { instance } = first;
    try {
      let known = this.#copies.get(instance);
      if (!known) {
        known = { copy: ShadowMachine.of(first) };
        if (known.copy) this.#bind(known.copy.machine);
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
  if (instance.snapshot) return runPure(findRealm(instance), () => instance.snapshot!());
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
