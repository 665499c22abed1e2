/**
 * # Live queries that share their work
 *
 * A live query is a tree of *parts*: the query itself, each call through `ref`, each page of an index, and each check
 * of access. The result of a part is remembered in a *memo*, for all queries, until something changes that the part
 * has read. This follows Salsa, and the verifying traces of "Build Systems à la Carte" (Mokhov et al., 2018, §4.2.2).
 *
 * Callers share a memo even if it has needed an access check: the memo lists the check, and serves every caller
 * who passes it too. Only a refusal, or reading the principal, restricts a memo to one caller.
 *
 * All of this is local to one node. Commands never use a memo, because replicas remember different things.
 *
 * - `reads.ts` records what a part reads and what a command writes, and `inputs.ts` matches the two.
 * - `memos.ts` passes a change on to the viewers, and frees the memos that none of them needs.
 * - `viewpoint.ts` finds the memos that hold for a caller, and `live-run.ts` decides which parts must run again.
 */
import { areEqualBytes, type Principal } from '../../base/index.js';
import type { MachineId, Outcome } from '../../protocol/index.js';
import type { GroupRows } from '../../rows/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { SemanticsSource } from '../semantics/versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { FaultPauses } from './fault-pauses.js';
import { estimateFootprint } from './footprint.js';
import type { MachineInputs } from './inputs.js';
import { LiveRun, type PartRunner } from './live-run.js';
import { type Dependent, type Memo, MemoTable, type Part, releaseUnused } from './memos.js';
import { EXISTENCE, type InstanceObserver } from './reads.js';
import { type Resolved, Viewpoint } from './viewpoint.js';

interface LiveGroup extends SemanticsSource {
  readonly codec: ValueCodec;
  readonly rows: GroupRows;
  /** The log time of the last entry. */
  readonly time: number;
  readonly readClock: () => number;
}

export interface WatchedResult {
  readonly outcome: Outcome;
  /** The estimated memory that following the result takes; `undefined` if the call is not watched. */
  readonly trackingBytes?: number;
  /** Whether the result also serves the other viewers of this call, until the next change. */
  readonly isShared?: boolean;
}

/** The top of a tree of parts: a client's query, or the access rule that admits it. */
export interface LiveRoot {
  /** The name of the method, for operators. */
  readonly where: string;
  readonly part: Part;
  readonly principal: Principal | undefined;
  /** Calls `work` within the limits of one call, and again if that is interrupted. */
  enter(work: (runner: PartRunner) => Resolved | undefined): Resolved | undefined;
  /** If {@link enter} has thrown because the code has exceeded a limit, returns the result for that. */
  describeFault(thrown: unknown): Outcome | undefined;
}

export interface LiveMethod {
  /** Such as `teams.overview`. */
  readonly where: string;
  readonly viewers: number;
  /** The number of distinct results that serve the viewers. */
  readonly results: number;
}

/** One live query of one client. */
class Viewer implements Dependent {
  /** `where` and `result` describe the last root that was resolved: the query itself, after its access rule. */
  where = '';
  result: Memo | undefined;
  memos: Memo[] = [];
  bytes = 0;
  isNotified = false;
  readonly #onChange: () => void;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  doubt(): void {
    if (this.isNotified) return;
    this.isNotified = true;
    this.#onChange();
  }
}

/** The live queries of one replica. */
export class LiveResults {
  /** Set while the code of a live query may run. */
  run: LiveRun | undefined;
  readonly #group: LiveGroup;
  readonly #table: MemoTable;
  /** The viewers, by their `onChange` callbacks. */
  readonly #viewers = new Map<() => void, Viewer>();
  readonly #faults = new FaultPauses();
  readonly #clockReaders = new Set<Viewer>();
  /** The time that live queries see. It is constant between entries and ticks, so that they can share results. */
  #timeMs = -Infinity;
  /** Set during {@link watch}. `replaced` has the memos that the viewer may no longer need afterwards. */
  #update: { readonly viewer: Viewer; readonly replaced: Memo[] } | undefined;

  constructor(group: LiveGroup) {
    this.#group = group;
    this.#table = new MemoTable(group.rows.cache);
  }

  get isWatching(): boolean {
    return this.#update !== undefined;
  }

  /** Runs `query`. Calls `onChange` once, when a result that `query` got from {@link resolve} may have changed. */
  watch(onChange: () => void, query: () => Outcome): WatchedResult {
    const group = this.#group;
    const viewer = this.#viewers.get(onChange) ?? new Viewer(onChange);
    const replaced = viewer.memos;
    this.#viewers.set(onChange, viewer);
    // Access rules read this time, so it must not precede the last entry. Otherwise a caller could see
    // entries from after the time at which a rule has admitted her.
    if (this.#timeMs < group.time || this.#clockReaders.size === 0) this.#timeMs = group.readClock();
    this.#clockReaders.delete(viewer);
    viewer.memos = [];
    viewer.bytes = 0;
    viewer.isNotified = false;
    this.#update = { viewer, replaced };
    try {
      const outcome = query();
      return { outcome, trackingBytes: viewer.bytes, isShared: viewer.result!.isShared };
    } finally {
      this.#update = undefined;
      releaseUnused(viewer, replaced, viewer.memos);
    }
  }

  unwatch(onChange: () => void): void {
    const viewer = this.#viewers.get(onChange);
    if (!viewer) return;
    this.#viewers.delete(onChange);
    this.#clockReaders.delete(viewer);
    for (const memo of viewer.memos) memo.release(viewer);
  }

  /**
   * Returns or throws the result of a root. Only works during {@link watch}.
   *
   * Parts that come from memos do not count towards the limits of nested calls. If the same query without memos
   * could reach a limit, the root runs once more without them, and so has exactly the result of a plain query.
   */
  resolve(given: LiveRoot): unknown {
    const root = { ...given, part: this.#table.findPart(given.part) ?? given.part };
    this.#update!.viewer.where = root.where;
    const viewpoint = new Viewpoint(this.#table, root.principal, this.#timeMs);
    const shared = viewpoint.findResolved(root.part) ?? this.#run(root, viewpoint, true);
    if (shared && this.#follow(shared)) return shared.value;
    const own = this.#run(root, viewpoint, false)!;
    this.#follow(own);
    return own.value;
  }

  /** Returns `undefined` if a run that shares parts may have reached a limit. */
  #run(root: LiveRoot, viewpoint: Viewpoint, sharesParts: boolean): Resolved | undefined {
    const { codec, rows, semantics } = this.#group;
    const { maxDepth } = semantics.nestedCalls;
    try {
      const resolved = root.enter((runner) => {
        this.run = new LiveRun({ codec, table: this.#table, viewpoint, maxDepth, sharesParts });
        return this.run.resolve(root.part, runner);
      });
      // Throw if a read from the disk has failed, even if the code of a part has caught that error.
      rows.assertReadable();
      return resolved;
    } catch (thrown) {
      const error = root.describeFault(thrown);
      const shared = error && this.run?.shareFault(root.part, error);
      if (!shared) throw thrown;
      this.#faults.add(shared.memos[0]!, viewpoint.findLatest(root.part));
      return shared;
    } finally {
      this.run = undefined;
    }
  }

  /** Makes the viewer depend on a result. Returns false instead if its parts may exceed the limits of nested calls. */
  #follow({ memos }: Resolved): boolean {
    const { replaced, viewer } = this.#update!;
    const { maxDepth, maxRead } = this.#group.semantics.nestedCalls;
    const root = memos[0]!;
    let ruleHeight = 0;
    for (const memo of memos) {
      memo.retain(viewer);
      if (memo !== root) ruleHeight = Math.max(ruleHeight, memo.height);
      if (memo.timeMs !== undefined) this.#clockReaders.add(viewer);
    }
    const footprint = estimateFootprint(memos, maxRead);
    const isNearLimit = footprint.entityCount > maxRead || root.height + ruleHeight >= maxDepth;
    if (isNearLimit && root.steps.length > 0) {
      for (const memo of memos) replaced.push(memo);
      return false;
    }
    viewer.memos = viewer.memos.concat(memos);
    viewer.result = root;
    viewer.bytes += footprint.bytes;
    return true;
  }

  /** Must be called every second. Notifies the viewers whose results depend on the time. */
  tick(): void {
    this.#faults.tick();
    this.#timeMs = -Infinity;
    for (const viewer of this.#clockReaders) viewer.doubt();
  }

  /** Must be called when state changes without a command: by a snapshot or an upgrade. */
  invalidateAll(): void {
    for (const [onChange, viewer] of this.#viewers) {
      this.unwatch(onChange);
      viewer.doubt();
    }
  }

  /** Returns the methods that have viewers now. */
  listMethods(): readonly LiveMethod[] {
    const byMethod = new Map<string, { viewers: number; readonly results: Set<unknown> }>();
    for (const { result, where } of this.#viewers.values()) {
      const method = byMethod.get(where) ?? { viewers: 0, results: new Set() };
      byMethod.set(where, method);
      method.viewers += 1;
      // Count shared results by part, not by memo: a viewer that has not run again yet holds an older memo.
      method.results.add(result?.isShared ? result.part : result);
    }
    return [...byMethod].map(([where, { results, viewers }]) => ({ where, viewers, results: results.size }));
  }

  /** Makes a running live query run again when an entity is created or removed. */
  dependOnEntity(machine: MachineId, key: string): void {
    this.run?.findReads(machine)?.add(key, EXISTENCE);
  }

  /** If a live query is running, returns the receiver of its reads of an instance. */
  observe({ hasKeys, id, instance, key }: RegisteredMachine): InstanceObserver | undefined {
    if (key !== undefined) return this.run?.findReads(id)?.observeEntity(key);
    // Without a key, an instance of an entity class is its template. That never changes, so it needs no observer.
    return hasKeys ? undefined : this.run?.findReads(id)?.observeMachine(instance);
  }

  /** Returns `undefined` if no memo depends on the machine, so that its commands need no tracking. */
  find(machine: MachineId): Omit<MachineInputs, 'open'> | undefined {
    const inputs = this.#viewers.size > 0 ? this.#table.inputs.get(machine) : undefined;
    return inputs?.isEmpty ? undefined : inputs;
  }
}

/** Whether two results are equal, byte by byte. */
export function areEqualOutcomes(one: Outcome, other: Outcome): boolean {
  if (one === other) return true;
  if (one.kind === 'value') return other.kind === 'value' && areEqualBytes(one.value, other.value);
  return other.kind === 'error' && one.message === other.message && areEqualBytes(one.data, other.data);
}
