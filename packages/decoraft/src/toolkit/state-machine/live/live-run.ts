/**
 * Brings one result up to date for one caller. For each part, it takes the first of these ways that works:
 *
 * 1. A current memo exists, and its checks admit the caller.
 * 2. A doubtful memo exists, and each of its steps still has the same result. So the part would do the same again.
 * 3. The part runs.
 *
 * Steps and checks are repeated in their first order, up to the first difference. So no code runs for a caller that
 * her plain query would not run too.
 *
 * A time limit may end the user's code at any statement, also within this file. So a run never changes the graph. It
 * only creates memos, which enter the graph after the outermost call has returned.
 */
import { areEqualBytes, PairMap, rethrowFault } from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { Sources } from '../realm/sources.js';
import { weighState } from '../fields/memory.js';
import { isReference } from '../fields/object-graph.js';
import { Memo, type MemoTable, NO_VALUE, type Part, SHARED, type Step } from './memos.js';
import { ReadSet } from './reads.js';
import type { Resolved, Viewpoint } from './viewpoint.js';

/** The memory of an entry in the table of memos. */
const ENTRY_BYTES = 64;
/** Each part keeps its own copy of its arguments. V8 also gives all texts of one length above 16,383 the same hash. */
const MAX_ID_LENGTH = 4_096;
/** Memos enter and leave the graph outside of the time limit. */
const MAX_PARTS = 10_000;

export interface PartRunner {
  /** Returns a value that shares no object with the state or with the user's code. */
  runPart(part: Part): unknown;
}

export interface LiveRunOptions {
  readonly codec: ValueCodec;
  readonly table: MemoTable;
  readonly viewpoint: Viewpoint;
  readonly maxDepth: number;
  /** If false, the root makes its nested calls like a plain query, and its result is for this caller only. */
  readonly sharesParts: boolean;
}

/** The result of a part. Errors are not remembered, but the caller depends on the reads that have led to them. */
type Ending =
  | { readonly kind: 'returned'; readonly memo: Memo; readonly value: unknown }
  | { readonly kind: 'threw'; readonly memo: Memo; readonly thrown: unknown };

interface Recording {
  readonly memo: Memo;
  readonly steps: Set<Step>;
}

let versionCount = 0;

export class LiveRun {
  readonly timeMs: number;
  readonly sharesParts: boolean;
  /**
   * Set if a limit of nested calls may have had another effect than in a plain query, or if the parts are too many or
   * too large. No memo may then be kept.
   */
  hasReachedLimit = false;
  readonly #options: LiveRunOptions;
  /** The latest memo of each part that this run has reached. Its checks have admitted the caller. */
  readonly #reached = new Map<Part, Memo>();
  /** The parts that the table lacks, by scope and ID. */
  readonly #newParts = new PairMap<string, string, Part>();
  /** The part that is running. */
  #recording: Recording | undefined;
  /** The memory of the values of new memos. */
  #addedBytes = 0;
  /** Whether the run may have used a memo of an earlier run. */
  #hasFoundMemo = false;
  /** The checks that have admitted the caller so far. */
  readonly #passed: Part[] = [];
  /** Whether another caller who passes those checks might not have come to the running code. True within a check. */
  #isOnOwnPath = false;

  constructor(options: LiveRunOptions) {
    this.#options = options;
    this.timeMs = options.viewpoint.timeMs;
    this.sharesParts = options.sharesParts;
  }

  /**
   * Returns `undefined` if the limits of nested calls could give a plain query another result.
   *
   * @throws What the root throws.
   */
  resolve(root: Part, runner: PartRunner): Resolved | undefined {
    const ending = this.sharesParts ? this.#reach(root, runner) : this.#run(root, runner, undefined);
    if (this.sharesParts && this.hasReachedLimit) return undefined;
    // A refusal never enters the graph, where the entities of its remembered parts would be counted.
    if (ending.kind === 'threw' && root.kind === 'check' && this.#hasFoundMemo) return undefined;
    if (ending.kind === 'threw') throw ending.thrown;
    return this.#toResolved(ending.memo, ending.value);
  }

  /** After a fault has ended this run, returns its error as a shared result, unless the caller may have caused it. */
  shareFault(root: Part, error: unknown): Resolved | undefined {
    if (this.#isOnOwnPath || this.hasReachedLimit || !this.sharesParts) return undefined;
    const memo = new Memo(root, this.#options.table);
    memo.value = error;
    this.#finish(memo, this.#passed);
    return this.#toResolved(memo, error);
  }

  #toResolved(memo: Memo, value: unknown): Resolved {
    return { value, memos: [memo, ...memo.checks.map((check) => this.#reached.get(check)!)] };
  }

  /** Returns or throws the result of a part, as a step of the running one. The caller must not change the value. */
  use(part: Part, runner: PartRunner): unknown {
    if (part.id.length > MAX_ID_LENGTH || this.#reached.size >= MAX_PARTS) this.hasReachedLimit = true;
    const known = this.#options.table.findPart(part) ?? this.#newParts.get(part.scope, part.id);
    if (!known) this.#newParts.set(part.scope, part.id, part);
    const ending = this.#reach(known ?? part, runner);
    this.#recording!.steps.add(isAdmission(ending) ? ending.memo.part : ending.memo);
    if (ending.kind === 'threw') throw ending.thrown;
    return ending.value;
  }

  /** Returns the receiver of the running part's reads. */
  findReads(machine: MachineId): ReadSet | undefined {
    const memo = this.#recording?.memo;
    if (!memo) return undefined;
    memo.reads ??= new Map();
    if (!memo.reads.has(machine)) memo.reads.set(machine, new ReadSet());
    return memo.reads.get(machine);
  }

  noteCaller(): void {
    this.#isOnOwnPath = true;
    this.#recording!.memo.hasReadCaller = true;
  }

  /** Returns sources that note their use in the running part. */
  observe(sources: Sources): Sources {
    const observed: Sources = {
      entities: sources.entities,
      now: () => {
        this.#recording!.memo.hasReadClock = true;
        return sources.now();
      },
      random: () => {
        this.#recording!.memo.isRandom = true;
        return sources.random();
      },
    };
    if (sources.fillSecret) {
      observed.fillSecret = (bytes) => {
        this.#recording!.memo.isRandom = true;
        sources.fillSecret!(bytes);
      };
    }
    return observed;
  }

  #reach(part: Part, runner: PartRunner): Ending {
    const reached = this.#reached.get(part);
    if (reached && reached.value !== NO_VALUE) return toEnding(reached);
    const wasOnOwnPath = this.#isOnOwnPath;
    if (part.kind === 'check') this.#isOnOwnPath = true;
    const ending = reached ? this.#run(part, runner, undefined) : this.#update(part, runner);
    this.#reached.set(part, ending.memo);
    if (isAdmission(ending)) {
      this.#passed.push(part);
      this.#isOnOwnPath = wasOnOwnPath;
    }
    return ending;
  }

  #update(part: Part, runner: PartRunner): Ending {
    const { viewpoint } = this.#options;
    const previous = viewpoint.findLatest(part);
    if (!previous) return this.#run(part, runner, undefined);
    this.#hasFoundMemo = true;
    if (previous.caller !== SHARED) this.#isOnOwnPath = true;
    const current = viewpoint.findCurrent(part);
    if (current && this.#passesAll(current.checks, runner)) {
      current.uses += 1;
      return toEnding(current);
    }
    return this.#verify(previous, runner) ?? this.#run(part, runner, previous);
  }

  #passesAll(checks: readonly Part[], runner: PartRunner): boolean {
    return checks.every((check) => isAdmission(this.#reach(check, runner)));
  }

  /** If nothing differs that `previous` has used, returns a new memo with its value. */
  #verify(previous: Memo, runner: PartRunner): Ending | undefined {
    if (previous.state === 'outdated') return undefined;
    if (previous.hasReadClock && previous.timeMs !== this.timeMs) return undefined;
    const steps: Step[] = [];
    for (const step of previous.steps) {
      const repeated = this.#repeat(step, runner);
      if (!repeated) return undefined;
      steps.push(repeated);
    }
    const memo = new Memo(previous.part, this.#options.table);
    memo.inputs = previous.inputs;
    memo.hasReadCaller = previous.hasReadCaller;
    memo.hasReadClock = previous.hasReadClock;
    memo.value = previous.value;
    memo.version = previous.version;
    memo.bytes = previous.bytes;
    this.#finish(memo, steps);
    return toEnding(memo);
  }

  /** Returns the step that takes the place of an earlier one; `undefined` if its result may differ. */
  #repeat(step: Step, runner: PartRunner): Step | undefined {
    if (!(step instanceof Memo)) return isAdmission(this.#reach(step, runner)) ? step : undefined;
    // This also works for a step that has thrown, or whose value was evicted.
    if (this.#options.viewpoint.isCurrent(step) && this.#passesAll(step.checks, runner)) return step;
    const { memo } = this.#reach(step.part, runner);
    return memo.version === step.version ? memo : undefined;
  }

  #run(part: Part, runner: PartRunner, previous: Memo | undefined): Ending {
    const memo = new Memo(part, this.#options.table);
    const steps = new Set<Step>();
    const outer = this.#recording;
    memo.version = ++versionCount;
    memo.hasReadCaller = part.kind === 'check' || !this.sharesParts;
    this.#recording = { memo, steps };
    let ending: Ending;
    try {
      ending = { kind: 'returned', memo, value: runner.runPart(part) };
    } catch (thrown) {
      ending = { kind: 'threw', memo, thrown };
    }
    rethrowFault(ending.kind === 'threw' ? ending.thrown : undefined);
    this.#recording = outer;
    this.#finish(memo, steps);
    if (ending.kind === 'returned' && !memo.isRandom) this.#keep(memo, ending.value, previous);
    return ending;
  }

  /** Sets the members of a memo that include its steps. */
  #finish(memo: Memo, steps: Iterable<Step>): void {
    const { maxDepth, viewpoint } = this.#options;
    const checks = new Set<Part>();
    memo.steps = [...steps];
    if (memo.hasReadCaller) memo.caller = viewpoint.caller;
    if (memo.hasReadClock) memo.timeMs = this.timeMs;
    for (const step of memo.steps) {
      if (!(step instanceof Memo)) {
        checks.add(step);
        continue;
      }
      for (const check of step.checks) checks.add(check);
      if (step.caller !== SHARED) memo.caller = step.caller;
      memo.timeMs ??= step.timeMs;
      memo.isRandom ||= step.isRandom;
      memo.height = Math.max(memo.height, step.height + 1);
    }
    if (checks.size > 0) memo.checks = [...checks];
    // Each run of a rule draws the same numbers.
    if (memo.part.kind === 'check') memo.isRandom = false;
    if (memo.height >= maxDepth) this.hasReachedLimit = true;
  }

  #keep(memo: Memo, value: unknown, previous: Memo | undefined): void {
    const { kind } = memo.part;
    if (kind !== 'root') {
      if (previous && this.#areEqual(previous.value, value)) memo.version = previous.version;
      memo.bytes = ENTRY_BYTES + weighState(value);
    }
    if (kind === 'nested' && !this.#options.table.cache.hasRoom(this.#addedBytes + memo.bytes)) return;
    this.#addedBytes += memo.bytes;
    memo.value = value;
  }

  #areEqual(one: unknown, other: unknown): boolean {
    if (!isReference(one) || !isReference(other)) return Object.is(one, other);
    const { codec } = this.#options;
    return areEqualBytes(codec.encode(one), codec.encode(other));
  }
}

const toEnding = (memo: Memo): Ending => ({ kind: 'returned', memo, value: memo.value });

function isAdmission(ending: Ending): boolean {
  return ending.kind === 'returned' && ending.memo.part.kind === 'check' && ending.value === undefined;
}
