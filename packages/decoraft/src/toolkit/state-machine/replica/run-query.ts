import {
  bytesToKey,
  type CheckAccess,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  type Principal,
  readUserValue,
} from '../../base/index.js';
import {
  type Call,
  EntityMissing,
  type IndexRange,
  isNotReady,
  isIndex,
  isReservedMachine,
  LIST_KEYS,
  type Outcome,
  type PartPage,
} from '../../protocol/index.js';
import type { GroupRows } from '../../rows/index.js';
import type { ValueCodec } from '../api/machine.js';
import { detachError, toErrorOutcome } from '../entry/entry-result.js';
import type { EntityIndexes } from '../store/indexes/entity-indexes.js';
import type { MachineRegistry } from '../registry/machine-registry.js';
import type { Features } from '../seams/seams.js';
import { NestedCalls, type Root } from '../transaction/nested-calls.js';
import type { NestedPart } from '../transaction/nested-requests.js';
import { type InstanceReader, readInstance } from '../instances/read-instance.js';
import type { MachineDispatcher } from '../registry/machine-dispatcher.js';
import type { CallChecker } from './call-checker.js';
import type { LiveResults, LiveRoot, WatchedResult } from '../live/live-results.js';
import type { PartRunner } from '../live/live-run.js';
import type { Part } from '../live/memos.js';
import { getAudience } from '../live/viewpoint.js';
import { type BoundOperation, describeCommand } from '../instances/operation.js';
import type { CommandObserver } from '../instances/command-method.js';
import { CallFailed, type UserCall, type UserCalls } from '../supervision/user-calls.js';
import { reportBug } from '../fields/bugs.js';
import { findLineOfWrite } from '../fields/read-only/read-only-run.js';
import type { CommandGroup } from '../transaction/group.js';

export interface QueryRunnerOptions {
  readonly codec: ValueCodec;
  readonly calls: UserCalls;
  readonly checker: CallChecker;
  readonly dispatcher: MachineDispatcher;
  readonly live: LiveResults;
  readonly machines: MachineRegistry;
  readonly features: Features;
  readonly indexes: EntityIndexes;
  readonly rows: GroupRows;
  readonly nesting: CommandGroup;
}

/** An admitted call of a `@qry` method. */
interface Query {
  readonly bound: BoundOperation;
  /** `undefined` for a single machine. */
  readonly key: string | undefined;
  /** Returns new objects for each run, because a query may change its arguments. */
  readonly readArguments: () => readonly unknown[];
  readonly principal: Principal | undefined;
}

/** Metrics of a live query or rule. Its cached parts, such as nested calls, may rerun alone but still count for it. */
interface LiveObservers {
  /** For a query: measures all the work for one result. */
  readonly whole?: CommandObserver | undefined;
  /** For an access rule: measures each part that reruns alone. The `Guard` measures the runs of the rule itself. */
  readonly parts?: CommandObserver | undefined;
}

/** Runs queries on the current state, once or until their result may have changed. */
export class QueryRunner {
  readonly #options: QueryRunnerOptions;

  constructor(options: QueryRunnerOptions) {
    this.#options = options;
  }

  /**
   * Returns the encoded result.
   *
   * @throws DecoraftError For an invalid or refused call; `CommandRejected` if the query throws.
   */
  run(received: Call, checkAccess?: CheckAccess): Uint8Array {
    const { calls, checker, codec, machines } = this.#options;
    this.#options.rows.cache.trim();
    const call = machines.translate(received);
    const { bound, caller: principal } = checker.admit('qry', call, checkAccess);
    const parsed = bound.parse(call.args, principal);
    const args = bound.readNew(parsed);
    const { instances, operation } = bound;
    if (operation === LIST_KEYS) return codec.encode(instances.keys?.listKeys(...(args as [string, string])));
    if (isIndex(operation)) {
      const list = this.#openIndex(bound, args, principal);
      return measure(bound.observer, () => codec.encode(list()));
    }
    const unused = [args];
    const readArguments = (): readonly unknown[] => unused.pop() ?? bound.readNew(parsed);
    const key = instances.keys && String(args[0]);
    try {
      return calls.runLocal(describeCommand(bound, key, parsed, { principal }), () =>
        this.#runMeasured({ bound, key, readArguments, principal }),
      );
    } catch (thrown) {
      throw addLineOfWrite(thrown);
    }
  }

  /**
   * Runs a `@qry` method on behalf of a principal, for work that the group has already accepted. As for a message,
   * the method may be internal, and neither roles nor `input` schemas apply. Throws like {@link run}.
   *
   * @param caller `isGuarded` is whether the receiver's `access` must admit the principal.
   */
  runDelegated(
    bound: BoundOperation,
    args: Uint8Array,
    caller: { readonly principal: Principal | undefined; readonly isGuarded: boolean },
  ): Uint8Array {
    const { calls, features } = this.#options;
    const { isGuarded, principal } = caller;
    const { instances, operation } = bound;
    const key = instances.keys && String(bound.readNew(args)[0]);
    return calls.runLocal(describeCommand(bound, key, args, { principal }), () => {
      if (isGuarded && principal) {
        const machine = instances.read(key);
        this.withRules({ machine, isLogged: false, principal }, (rules) =>
          features.guard?.check({ machine, key, method: operation }, rules),
        );
      }
      const readArguments = (): readonly unknown[] => bound.readNew(args);
      return this.#runMeasured({ bound, key, readArguments, principal });
    });
  }

  /** If a release that awaits activation may accept a refused query, makes the client wait for that release. */
  explainRefusal(call: Call, thrown: unknown): unknown {
    const { machines } = this.#options;
    const staged = machines.staged.of(machines.translateId(call.machine))?.table;
    const operation = staged?.operations.get(call.operation);
    if (!staged || !operation || !hasCode(thrown, 'SchemaMismatch', 'Unimplemented')) return thrown;
    // Keep the error's data: it describes the active contract, to which the client may still adapt.
    const { code, data } = DecoraftError.from(thrown);
    const problem = `${staged.name}.${operation.name} needs release ${staged.release}, which waits for its indexes`;
    return new DecoraftError(code, problem, { data: { ...(data as object), isNotReady: true } });
  }

  /** Runs access rules outside of a command or query. */
  withRules<Result>(root: Root, work: (rules: NestedCalls) => Result): Result {
    const nested = new NestedCalls(this.#options.nesting, root);
    try {
      return work(nested);
    } finally {
      nested.close();
      // A disk error makes a rule refuse. Throw the disk error instead, because another node may admit the caller.
      this.#options.rows.assertReadable();
    }
  }

  /**
   * Runs an access rule for a call that has just arrived, within the limits of a call. For a live query, an
   * admission is remembered until something changes that the rule has read.
   *
   * @param name `access`, or the name of the index that has the rule.
   * @param id Identifies all that the rule receives, except for the principal and the state.
   * @param check Throws if the rule refuses.
   */
  admit(rule: UserCall, name: string, id: () => string, check: () => void): void {
    const { calls, dispatcher, live } = this.#options;
    if (!live.isWatching) return calls.runLocal(rule, check);
    const parts = dispatcher.findObserver('rule', rule.machine, name);
    this.#resolve({ kind: 'check', scope: 'admission', id: id() }, rule, check, { parts });
  }

  /**
   * Throws if the query of an index is refused now. Otherwise returns the function that reads its page. That
   * function does not depend on the caller, so all callers with equal arguments share a live result.
   */
  #openIndex(
    bound: BoundOperation,
    args: readonly unknown[],
    principal: Principal | undefined,
  ): () => PartPage {
    const { codec, features, indexes, machines } = this.#options;
    const { machine: active, name, where } = bound;
    const range = args[0] as IndexRange;
    const own = indexes.machines.get(active.id)!;
    // In a split group, only the shard that holds the partition can run the rule, which may read its entities.
    const redirect = own.findRedirect(name, range);
    if (redirect) return () => redirect;
    const rule = { machine: active, method: `the access rule of ${where}`, principal };
    // Check the rules of both the active and the newest class. So a stricter new rule applies before the group has
    // upgraded. A more permissive rule waits for the upgrade, because it may rely on other index keys.
    for (const machine of principal ? new Set([active, machines.find(active.id)!.newest]) : []) {
      const method = machine.operations.get(bound.operation.id);
      if (!method || !isIndex(method)) continue;
      const getId = () =>
        `${machine === active} ${active.id} ${method.id} ${bytesToKey(codec.encode(range))}`;
      this.admit(rule, method.name, getId, () =>
        this.withRules({ machine, isLogged: false, principal }, (rules) =>
          features.guard?.check({ machine, method, range }, rules),
        ),
      );
    }
    const index = own.open(name, where);
    return () => index.readPart(range);
  }

  #runMeasured(query: Query): Uint8Array {
    return measure(query.bound.observer, () => this.#runMethod(query));
  }

  /** See `ReplicaCore.watch`. Throws for an invalid or refused call. */
  watch(received: Call, onChange: () => void, checkAccess?: CheckAccess): WatchedResult {
    const { checker, codec, live, machines } = this.#options;
    this.#options.rows.cache.trim();
    const call = machines.translate(received);
    if (isReservedMachine(call.machine) || call.operation === LIST_KEYS.id)
      return { outcome: toKeptOutcome(this.run(call, checkAccess)) };
    return live.watch(onChange, () => {
      const { bound, caller: principal } = checker.admit('qry', call, checkAccess);
      const args = bound.parse(call.args, principal);
      bound.check(args);
      const { instances, machine, operation } = bound;
      const list = isIndex(operation) && this.#openIndex(bound, bound.read(args), principal);
      const key = list ? undefined : instances.read(instances.keys && bound.read(args)[0]).key;
      const run = (): Outcome =>
        list
          ? toKeptOutcome(codec.encode(list()))
          : this.#runWatched({ bound, key, readArguments: () => bound.read(args), principal });
      const scope = `root ${getAudience(principal)} ${machine.id} ${operation.id}`;
      const part: Part = { kind: 'root', scope, id: bytesToKey(args) };
      return this.#resolve(part, describeCommand(bound, key, args, { principal }), run, {
        whole: bound.liveObserver,
      }) as Outcome;
    });
  }

  /** Returns the remembered result of this part of a live query if it is still valid, or else calls `run`. */
  #resolve(part: Part, call: UserCall, run: () => unknown, observers: LiveObservers): unknown {
    const { calls, codec, live, machines } = this.#options;
    const { method, principal } = call;
    const createRunner = (nested: NestedCalls): PartRunner => ({
      runPart(each) {
        if (each.scope === part.scope && each.id === part.id) return run();
        return measure(observers.parts, () =>
          nested.runQuery(method, () => nested.runPart(each as NestedPart)),
        );
      },
    });
    const enter: LiveRoot['enter'] = (work) => {
      const root = { machine: machines.find(call.machine.id)!.active, isLogged: false, principal };
      const attempt = () => this.withRules(root, (nested) => work(createRunner(nested)));
      return measure(observers.whole, () => calls.runLocal(call, attempt), hasErrorOutcome);
    };
    const describeFault = (thrown: unknown): Outcome | undefined => {
      // Do not share a timeout that only this caller may get: its earlier faults can shorten its time limit.
      const isCertain = thrown instanceof CallFailed && !thrown.mayBeInnocent;
      return isCertain && part.kind === 'root' ? toErrorOutcome(codec, thrown) : undefined;
    };
    return live.resolve({ where: method, part, principal, enter, describeFault });
  }

  #runWatched(query: Query): Outcome {
    const { codec, live } = this.#options;
    const { id, isTransactional } = query.bound.machine;
    const run = (): Outcome => {
      try {
        return toKeptOutcome(this.#runMethod(query));
      } catch (thrown) {
        // The query needs a release that is not active yet, and an activation changes nothing that it has
        // read. So throw: the result is then not watched, and the caller repeats the query.
        if (isNotReady(thrown)) throw thrown;
        return toErrorOutcome(codec, addLineOfWrite(thrown));
      }
    };
    return isTransactional ? run() : live.run!.findReads(id)!.collectKeys(run);
  }

  #runMethod({ bound, key, principal, readArguments }: Query): Uint8Array {
    const { codec, live, nesting, rows } = this.#options;
    if (bound.needsEntity && key !== undefined && !bound.instances.keys!.exists(key)) {
      live.dependOnEntity(bound.machine.id, key);
      throw new EntityMissing(bound.machine.name, key);
    }
    const machine = bound.instances.read(key);
    const nested = new NestedCalls(nesting, { machine, isLogged: false, principal });
    const call: InstanceReader<Uint8Array> = (self, run) => {
      try {
        return nested.runMethod(() => {
          const result = bound.invoke(self, readArguments());
          if (typeof result !== 'object') return codec.encode(result);
          return readUserValue(() => bound.encodeUnlogged(run.unwrapResult(result)));
        });
      } catch (thrown) {
        // Copy the error here: live queries must record the reads of its data, and its getters need the limits.
        throw detachError(codec, thrown, bound.errors);
      }
    };
    const read = (): Uint8Array =>
      readInstance(machine, bound.where, live.observe(machine), call, {
        cache: nesting.proxies,
        isProved: bound.findProof(machine) !== undefined,
        isUnlogged: true,
      });
    try {
      return nested.runQuery(bound.where, read);
    } catch (thrown) {
      reportBug(machine, bound.operation.name, thrown);
      throw thrown;
    } finally {
      nested.close();
      // Throw any disk error here, because the user's query may have caught it.
      rows.assertReadable();
    }
  }
}

/** A run has failed if it throws, or if `isError` accepts its result. */
function measure<Result>(
  observer: CommandObserver | undefined,
  run: () => Result,
  isError?: (result: Result) => boolean,
): Result {
  let hasFailed = true;
  observer?.started();
  try {
    const result = run();
    hasFailed = isError?.(result) ?? false;
    return result;
  } finally {
    observer?.ended(hasFailed);
  }
}

const hasErrorOutcome = (resolved: { readonly value: unknown } | undefined): boolean =>
  (resolved?.value as Outcome | undefined)?.kind === 'error';

/** Adds the source line of a refused write to the error. That is safe, because a query's error is not replicated. */
function addLineOfWrite(thrown: unknown): unknown {
  const line = findLineOfWrite(thrown);
  if (line === undefined) return thrown;
  const { cause, code, data } = DecoraftError.from(thrown);
  return new DecoraftError(code, `${getErrorMessageWithoutCode(thrown)} (at ${line})`, { cause, data });
}

/** Copies the result, because the codec's buffer is much larger. */
const toKeptOutcome = (result: Uint8Array): Outcome => ({ kind: 'value', value: result.slice() });
