/**
 * The graph of remembered results. A memo exists for as long as a viewer depends on it, directly or through other
 * memos. The budget of the caches may take its value earlier. The memo then only passes changes on to its viewers.
 */
import { PairMap } from '../../base/index.js';
import type { MachineId } from '../../protocol/index.js';
import { type CacheBudget, CacheItem } from '../../rows/index.js';
import { type Input, MachineInputs } from './inputs.js';
import type { ReadSet } from './reads.js';
import { listItems, type SmallSet, withItem, withoutItem } from './small-set.js';

/** A piece of work whose result can be remembered. */
export interface Part {
  /** Parts with the same scope and ID have the same result for one state and one caller. Many parts share a scope. */
  readonly scope: string;
  readonly id: string;
  /** The result of a `check` of access is `undefined` if it admits the caller, and otherwise describes the refusal. */
  readonly kind: 'root' | 'nested' | 'check';
}

/** The memo of a result that a run has used, or a check that has admitted its caller. */
export type Step = Memo | Part;

/** A memo or a viewer. */
export interface Dependent {
  /** Called when a memo that it uses may have another result. */
  doubt(): void;
}

/** Takes the place of the caller in a memo that serves each caller that passes its checks. */
export const SHARED = '';
/** Takes the place of a value that is not kept. */
export const NO_VALUE = Symbol('no value');

// Estimates of memory.
const MEMO_BYTES = 320;
export const INPUT_BYTES = 256;
const EDGE_BYTES = 32;
const POINTER_BYTES = 8;

const NONE: readonly never[] = [];

/** One run of a part. */
export class Memo extends CacheItem implements Dependent {
  readonly part: Part;
  /** `doubtful` if only one of its steps may have changed, and `outdated` if one of its own inputs has. */
  state: 'current' | 'doubtful' | 'outdated' = 'current';
  value: unknown = NO_VALUE;
  /** If two memos of a part have the same version, they have equal values. */
  version = 0;

  // The dependencies of the run itself.
  /** Becomes {@link inputs} when the memo enters the graph. */
  reads: Map<MachineId, ReadSet> | undefined;
  inputs: readonly Input[] = NONE;
  steps: readonly Step[] = NONE;
  hasReadCaller = false;
  hasReadClock = false;

  // These also include its steps.
  /** The ID of the only caller that may receive the value, or {@link SHARED}. */
  caller = SHARED;
  /** The checks that a caller must pass to receive the value, in the order of the run. */
  checks: readonly Part[] = NONE;
  /** The time that the run has seen, if it has read the clock. */
  timeMs: number | undefined;
  /** A result with random numbers is never used twice. */
  isRandom = false;
  /** An upper bound of the levels of calls below it, without those of {@link checks}. */
  height = 0;
  /** Upper bounds of its `Footprint`, once it is in the graph. They count twice what two steps have in common. */
  maxBytes = 0;
  maxEntityCount = 0;

  /** See {@link createMark}. */
  mark = 0;
  readonly #table: MemoTable;
  #dependents: SmallSet<Dependent>;

  constructor(part: Part, table: MemoTable) {
    super();
    this.part = part;
    this.#table = table;
  }

  get isShared(): boolean {
    return this.caller === SHARED && !this.isRandom;
  }

  /** The memory of the memo itself, without its value. */
  get ownBytes(): number {
    const { checks, inputs, part, steps } = this;
    return (
      MEMO_BYTES +
      part.id.length +
      EDGE_BYTES * (inputs.length + steps.length) +
      POINTER_BYTES * checks.length
    );
  }

  /** The first dependent adds the memo and its steps to the graph. The user's code must not be running. */
  retain(dependent: Dependent): void {
    const isNew = !this.#dependents;
    this.#dependents = withItem(this.#dependents, dependent);
    if (isNew) this.#enterGraph();
  }

  #enterGraph(): void {
    if (this.reads) this.inputs = this.#table.openInputs(this.reads);
    this.reads = undefined;
    this.maxBytes = this.ownBytes + INPUT_BYTES * this.inputs.length;
    for (const input of this.inputs) {
      input.add(this);
      if (input.isEntity) this.maxEntityCount += 1;
    }
    for (const step of this.steps) {
      if (!(step instanceof Memo)) continue;
      step.retain(this);
      this.maxBytes += step.maxBytes;
      this.maxEntityCount += step.maxEntityCount;
    }
    this.#table.retainPart(this.part);
    if (this.value !== NO_VALUE) this.#table.add(this);
  }

  /** Reverses {@link retain}. Both may be repeated. */
  release(dependent: Dependent): void {
    if (!this.#dependents) return;
    this.#dependents = withoutItem(this.#dependents, dependent);
    if (this.#dependents) return;
    this.invalidate();
    this.evict();
    this.#table.releasePart(this.part);
    for (const step of this.steps) if (step instanceof Memo) step.release(this);
  }

  /** Keeps the steps in the graph, because the next run will probably use most of them. */
  invalidate(): void {
    this.doubt();
    this.state = 'outdated';
    for (const input of this.inputs) input.remove(this);
    this.inputs = NONE;
  }

  doubt(): void {
    if (this.state !== 'current') return;
    this.state = 'doubtful';
    for (const dependent of listItems(this.#dependents)) dependent.doubt();
  }

  evict(): boolean {
    if (this.value !== NO_VALUE) this.#table.delete(this);
    this.value = NO_VALUE;
    return true;
  }
}

/** Finds the memos of one replica, by their parts and by their inputs. */
export class MemoTable {
  readonly cache: CacheBudget;
  readonly inputs = new Map<MachineId, MachineInputs>();
  /** One object for each scope and ID, because objects are much faster as keys than long texts. */
  readonly #parts = new PairMap<string, string, { readonly part: Part; memoCount: number }>();
  /** The memos that have a value, by caller. */
  readonly #memos = new Map<string, Map<Part, Memo>>();

  constructor(cache: CacheBudget) {
    this.cache = cache;
  }

  findPart({ id, scope }: Part): Part | undefined {
    return this.#parts.get(scope, id)?.part;
  }

  retainPart(part: Part): void {
    const known = this.#parts.get(part.scope, part.id);
    if (known) known.memoCount += 1;
    else this.#parts.set(part.scope, part.id, { part, memoCount: 1 });
  }

  releasePart({ id, scope }: Part): void {
    const known = this.#parts.get(scope, id)!;
    known.memoCount -= 1;
    if (known.memoCount === 0) this.#parts.delete(scope, id);
  }

  findMemos(caller: string): ReadonlyMap<Part, Memo> | undefined {
    return this.#memos.get(caller);
  }

  /** Evicts the earlier memo of the same part and caller. */
  add(memo: Memo): void {
    const { caller, part } = memo;
    const byPart = this.#memos.get(caller) ?? new Map<Part, Memo>();
    byPart.get(part)?.evict();
    this.#memos.set(caller, byPart.set(part, memo));
    // Evicting a root would free nothing, because its viewers keep the value that they have received.
    if (part.kind !== 'root') this.cache.add(memo);
  }

  delete(memo: Memo): void {
    const { caller, part } = memo;
    const byPart = this.#memos.get(caller)!;
    byPart.delete(part);
    if (byPart.size === 0) this.#memos.delete(caller);
    this.cache.delete(memo);
  }

  openInputs(reads: ReadonlyMap<MachineId, ReadSet>): readonly Input[] {
    let inputs: readonly Input[] = NONE;
    for (const [machine, own] of reads) {
      if (!this.inputs.has(machine)) this.inputs.set(machine, new MachineInputs());
      inputs = inputs.concat(this.inputs.get(machine)!.open(own));
    }
    return inputs;
  }
}

let markCount = 0;

/** Returns a new number, with which a traversal marks what it has reached. A Set would be several times as slow. */
export const createMark = (): number => ++markCount;

/** Releases those of the memos in `before` that `after` lacks. */
export function releaseUnused(dependent: Dependent, before: readonly Memo[], after: readonly Memo[]): void {
  const mark = createMark();
  for (const memo of after) memo.mark = mark;
  for (const memo of before) if (memo.mark !== mark) memo.release(dependent);
}
