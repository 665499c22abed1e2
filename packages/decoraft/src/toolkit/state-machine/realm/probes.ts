/**
 * # Code without a clock
 *
 * Replicas run a constructor, an index, a migration or the top level of a module at different moments. So such code
 * has no time and no random numbers, and any value that it received would be invented. Reading them cannot simply
 * throw: Luxon reads the clock even to parse a complete date, and many libraries draw a number while they load.
 *
 * So the code runs with a *probe*: a fixed time, and fixed random numbers. If it has read either, it runs again with
 * other probes, and fails unless all results are equal. The probes only depend on the code and its input, so all
 * replicas decide alike. The error is thrown after the code has ended, so the code cannot catch it.
 *
 * Code that has used a package also gets the run of `second-run.ts`. Otherwise a counter would give each entity one ID.
 *
 * Not found: a result that is equal for all probes, such as that of `now.year === 2040`.
 */
import { bytesToKey, getBytes, getDataKind, isSecret, readSecret, rethrowFault } from '../../base/index.js';
import { NativeDate } from './dates.js';
import { FirstRun } from './second-run.js';
import { KeyStream, type SlotLender, type Sources } from './sources.js';
import { findTemporalClass } from './temporal.js';

export type ProbedInput = 'clock' | 'random';

const FIRST_TIME_MS = 0;
/**
 * All real times lie between the first time and this one, so a comparison with the clock differs if it can differ at
 * all. So does each part of the date: a Thursday at midnight in January, and a Sunday afternoon in August of a leap year.
 */
const SECOND_TIME_MS = NativeDate.UTC(2400, 7, 27, 14, 37, 43, 619);
/** The five other days of the week, in other months and at other hours. */
const FURTHER_TIMES_MS = [
  NativeDate.UTC(2041, 2, 11, 9, 15),
  NativeDate.UTC(2042, 4, 13, 12, 30),
  NativeDate.UTC(2043, 5, 17, 6, 45),
  NativeDate.UTC(2044, 9, 21, 18, 5),
  NativeDate.UTC(2046, 11, 1, 23, 59),
];
/** Luxon creates three dates to parse one text in a time zone. */
const MAX_PROBED_DATES = 3;
/** An hour and a day before a date, "is it due soon?" is true. */
const LEAD_TIMES_MS = [3_600_000, 86_400_000];
const MAX_NOTED_DATES = 64;
const LARGEST_RANDOM = 1 - 2 ** -53;
const ZERO_KEY = new Uint8Array(32);

const PROBLEMS = {
  clock:
    'depends on the time, but has no clock; read the time in a command, and store it. A date without its day or offset may also depend on the time',
  random: 'depends on random numbers, but has none; draw them in a command, and store the value',
};

export class Probe implements Sources {
  hasReadClock = false;
  hasDrawn = false;
  /** An error with the stack of the first read of the varied input. */
  read: Error | undefined;
  /** The times of the dates that the code has created. */
  dates: Set<number> | undefined;
  lender: SlotLender | undefined;
  readonly #varied: ProbedInput | undefined;
  readonly #timeMs: number;
  #numbers: KeyStream | undefined;

  /** Without arguments, this is the first probe. */
  constructor(varied?: ProbedInput, timeMs = FIRST_TIME_MS) {
    this.#varied = varied;
    this.#timeMs = timeMs;
  }

  now(): number {
    this.hasReadClock = true;
    if (this.#varied === 'clock') this.read ??= new Error('a read of the clock');
    return this.#timeMs;
  }

  /** The first number is tiny, and the second probe mirrors all numbers. So even a rare chance differs. */
  random(): number {
    this.#numbers ??= new KeyStream(ZERO_KEY);
    const number = this.#numbers.nextNumber() / (this.hasDrawn ? 1 : 2 ** 20);
    this.hasDrawn = true;
    if (this.#varied !== 'random') return number;
    this.read ??= new Error('a draw');
    return LARGEST_RANDOM - number;
  }

  noteDate(timeMs: number): void {
    this.dates ??= new Set();
    if (this.dates.size < MAX_NOTED_DATES && !Number.isNaN(timeMs)) this.dates.add(timeMs);
  }
}

export interface ProbedCode<Result> {
  /** Names the code in the error. */
  readonly where: string;
  /** Must start from equal inputs and fresh modules each time, and change nothing. */
  readonly run: (sources: Sources) => Result;
  /** Whether the code runs so rarely that it can try each day of the week. */
  readonly isRare?: boolean;
  /** Replaces {@link areAlike} for a varied input. May throw a more exact error. */
  readonly areEqual?: (first: Result, other: Result, varied: ProbedInput) => boolean;
  /** Converts the error for a result that differs. */
  readonly toFailure?: (error: TypeError) => Error;
}

type ProbedCall<Result> = { readonly probe: Probe } & (
  | { readonly kind: 'returned'; readonly result: Result }
  | { readonly kind: 'threw'; readonly thrown: unknown }
);

/** Returns or throws what the first run does. @throws TypeError If that depends on the time or on random numbers. */
export function runProbed<Result>(code: ProbedCode<Result>): Result {
  const firstRun = new FirstRun();
  const first = runOnce(code, new Probe(), firstRun);
  if (first.probe.hasReadClock) {
    const second = compare(code, first, 'clock', SECOND_TIME_MS);
    // "Is it due today?" is false at both ends of time. So the clock also visits the dates that the code works with.
    const dates = [...(first.probe.dates ?? [])].filter((timeMs) => second.dates?.has(timeMs));
    for (const timeMs of dates.slice(0, MAX_PROBED_DATES)) compare(code, first, 'clock', timeMs + 1);
    for (const leadMs of dates.length > 0 ? LEAD_TIMES_MS : [])
      compare(code, first, 'clock', dates[0]! - leadMs);
    for (const timeMs of code.isRare ? FURTHER_TIMES_MS : []) compare(code, first, 'clock', timeMs);
  }
  if (first.probe.hasDrawn) compare(code, first, 'random');
  if (first.kind === 'threw') throw first.thrown;
  if (
    firstRun.needsSecondRun &&
    !haveEqualOutcomes(code, first, runOnce(code, new Probe(), firstRun.repeat()))
  )
    fail(code, new TypeError(firstRun.describeCounter(code.where)));
  return first.result;
}

function runOnce<Result>({ run }: ProbedCode<Result>, probe: Probe, lender?: SlotLender): ProbedCall<Result> {
  probe.lender = lender;
  try {
    return { kind: 'returned', probe, result: run(probe) };
  } catch (thrown) {
    rethrowFault(thrown);
    return { kind: 'threw', probe, thrown };
  }
}

/** Runs the code with another probe, and returns that probe. Throws if the run differs from the first. */
function compare<Result>(
  code: ProbedCode<Result>,
  first: ProbedCall<Result>,
  varied: ProbedInput,
  timeMs?: number,
): Probe {
  const other = runOnce(code, new Probe(varied, timeMs));
  if (!haveEqualOutcomes(code, first, other, varied))
    fail(code, createProbeError(code.where, varied, other.probe.read));
  return other.probe;
}

function haveEqualOutcomes<Result>(
  { areEqual }: ProbedCode<Result>,
  first: ProbedCall<Result>,
  other: ProbedCall<Result>,
  varied?: ProbedInput,
): boolean {
  if (first.kind === 'threw' || other.kind === 'threw') return first.kind === other.kind;
  return areEqual && varied
    ? areEqual(first.result, other.result, varied)
    : areAlike(first.result, other.result);
}

function fail<Result>({ toFailure }: ProbedCode<Result>, error: TypeError): never {
  throw toFailure?.(error) ?? error;
}

/** Returns a `TypeError`, so that a node reports it as a bug. @param read Has the lines for that report. */
export function createProbeError(where: string, varied: ProbedInput, read: Error | undefined): TypeError {
  const error = new TypeError(`${where} ${PROBLEMS[varied]}`);
  if (read?.stack) error.stack = read.stack.replace(/.*/, () => String(error));
  return error;
}

/**
 * Whether two values have the same data. All functions count as equal, and no getter runs.
 *
 * @param opensInstances Whether to compare the properties of the instances of classes.
 * @param rules From version 3 on, values of `Temporal` are compared too. Releases with earlier rules must still load.
 */
export function areAlike(one: unknown, other: unknown, opensInstances = true, rules = 1): boolean {
  const pairs = [[one, other]];
  const seen = new Set<object>();
  // The list grows during the loop. Recursion could overflow the stack.
  for (const [ours, theirs] of pairs) {
    if (Object.is(ours, theirs)) continue;
    if (typeof ours !== typeof theirs) return false;
    if (typeof ours === 'function' || typeof ours === 'symbol') continue;
    if (typeof ours !== 'object' || ours === null || theirs === null) return false;
    if (seen.has(ours) || !(opensInstances || getDataKind(ours))) continue;
    seen.add(ours);
    if (rules >= 3 && findTemporalClass(ours) && JSON.stringify(ours) !== JSON.stringify(theirs))
      return false;
    const ourParts = listParts(ours);
    const theirParts = listParts(theirs as object);
    if (ourParts.length !== theirParts.length) return false;
    ourParts.forEach((part, at) => pairs.push([part, theirParts[at]]));
  }
  return true;
}

function listParts(object: object): readonly unknown[] {
  if (object instanceof NativeDate) return [object.getTime()];
  if (object instanceof RegExp) return [String(object)];
  if (object instanceof Map || object instanceof Set) return [...object.entries()].flat();
  if (ArrayBuffer.isView(object) || object instanceof ArrayBuffer) return [bytesToKey(getBytes(object))];
  if (isSecret(object)) return [readSecret(object)];
  // Each run has another stack.
  const keys = Reflect.ownKeys(object).filter((key) => key !== 'stack' || !(object instanceof Error));
  return keys.flatMap((key) => [key, Reflect.getOwnPropertyDescriptor(object, key)?.value]);
}
