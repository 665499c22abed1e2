import {
  type CheckAccess,
  DecoraftError,
  getErrorMessageWithoutCode,
  type Principal,
  readUserValue,
} from '../../../base/index.js';
import {
  type Call,
  type IndexRange,
  isBuilding,
  isIndex,
  isReservedMachine,
  LIST_KEYS,
  type Outcome,
  type PartPage,
} from '../../../protocol/index.js';
import type { GroupRows } from '../../../rows/index.js';
import type { ValueCodec } from '../../api/machine.js';
import { QueryCaller } from '../../api/query-context.js';
import { detachError, toErrorOutcome } from '../common/entry-result.js';
import type { EntityIndexes } from '../indexes/entity-indexes.js';
import type { MachineRegistry } from '../registry/machine-registry.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Features, RuleRunner } from '../registry/seams.js';
import type { TableStores } from '../tables/table-stores.js';
import { NestedCalls, type NestingGroup, type Root } from './nested-calls.js';
import { type InstanceReader, readInstance } from '../execution/read-instance.js';
import type { CallChecker } from './call-checker.js';
import type { LiveResults, WatchedResult } from '../execution/live-queries.js';
import { type BoundOperation, describeCommand } from '../registry/operation.js';
import type { UserCalls } from '../execution/user-calls.js';
import { reportBug } from '../../state/bugs.js';
import { findLineOfWrite } from '../../state/read-only/read-only-run.js';
import { findRealm, runInRealm } from '../../realm/realm.js';
import { createQuerySources } from '../../realm/sources.js';

export interface QueryRunnerOptions {
  readonly codec: ValueCodec;
  readonly calls: UserCalls;
  readonly checker: CallChecker;
  readonly live: LiveResults;
  readonly machines: MachineRegistry;
  readonly features: Features;
  readonly indexes: EntityIndexes;
  readonly tables: TableStores;
  readonly rows: GroupRows;
  readonly nesting: NestingGroup;
}

/** An admitted call of a `@qry` method. */
interface Query {
  readonly bound: BoundOperation;
  /** `undefined` for a single machine. */
  readonly key: string | undefined;
  /** Returns new objects for each run, because a query may change its arguments. */
  readonly readArguments: () => readonly unknown[];
  readonly principal: Principal | undefined;
  readonly caller: QueryCaller;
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
    if (isIndex(operation)) return codec.encode(this.#openIndex(bound, args, principal)());
    const unused = [args];
    const readArguments = (): readonly unknown[] => unused.pop() ?? bound.readNew(parsed);
    const key = instances.keys && String(args[0]);
    try {
      return calls.runLocal(describeCommand(bound, key, parsed, { principal }), () =>
        this.#runMeasured({ bound, key, readArguments, principal, caller: new QueryCaller(principal) }),
      );
    } catch (thrown) {
      throw addLineOfWrite(thrown);
    }
  }

  /**
   * Runs a `@qry` method for accepted work of a principal. As for a message, the method may be internal, and
   * neither roles nor `input` schemas apply. Throws like {@link run}.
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
      return this.#runMeasured({ bound, key, readArguments, principal, caller: new QueryCaller(principal) });
    });
  }

  /** Runs access rules outside of a command or query. */
  withRules<Result>(root: Root, work: (rules: RuleRunner) => Result): Result {
    const nested = new NestedCalls(this.#options.nesting, root);
    try {
      return work(nested);
    } finally {
      nested.close();
    }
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
    const { calls, features, indexes, machines } = this.#options;
    const { machine: active, name, where } = bound;
    const range = args[0] as IndexRange;
    const own = indexes.machines.get(active.id)!;
    // Only the part that holds a partition can run the rule, which may read its entities.
    const redirect = own.findRedirect(name, range);
    if (redirect) return () => redirect;
    const rule = { machine: active, method: `the access rule of ${where}`, principal };
    // A narrower rule applies before the group has upgraded. A wider one may rely on other keys.
    for (const machine of principal ? new Set([active, machines.find(active.id)!.newest]) : []) {
      const method = machine.operations.get(bound.operation.id);
      if (!method || !isIndex(method)) continue;
      calls.runLocal(rule, () =>
        this.withRules({ machine, isLogged: false, principal }, (rules) =>
          features.guard?.check({ machine, method, range }, rules),
        ),
      );
    }
    const index = own.open(name, where);
    return () => index.readPages(range)[0]!;
  }

  #runMeasured(query: Query): Uint8Array {
    const { observer } = query.bound;
    const machine = query.bound.instances.read(query.key);
    let result: Uint8Array | undefined;
    observer?.started();
    try {
      result = this.#runMethod(machine, query);
      return result;
    } finally {
      observer?.ended(!result);
    }
  }

  /** See `ReplicaCore.watch`. Throws for an invalid or refused call. */
  watch(
    received: Call,
    onChange: () => void,
    checkAccess?: CheckAccess,
  ): WatchedResult | { outcome: Outcome } {
    const { checker, codec, live, machines } = this.#options;
    this.#options.rows.cache.trim();
    const call = machines.translate(received);
    if (isReservedMachine(call.machine) || call.operation === LIST_KEYS.id)
      return { outcome: toKeptOutcome(this.run(call, checkAccess)) };
    // Callers share results, but each has its own check of the access, which depends on the state too.
    return live.watchChecked(onChange, () => {
      const { bound, caller } = checker.admit('qry', call, checkAccess);
      const args = bound.parse(call.args, caller);
      bound.check(args);
      const admitted = { ...call, args, caller: new QueryCaller(caller) };
      if (!isIndex(bound.operation))
        return (listener) => this.#watchMethod(bound, admitted, caller, listener);
      const list = this.#openIndex(bound, bound.read(args), caller);
      return (listener) =>
        live.watch(bound.machine, admitted, listener, () => toKeptOutcome(codec.encode(list())));
    });
  }

  #watchMethod(
    bound: BoundOperation,
    call: Call & { readonly caller: QueryCaller },
    principal: Principal | undefined,
    onChange: () => void,
  ): WatchedResult {
    const { calls, codec, live } = this.#options;
    const { instances } = bound;
    const { args, caller } = call;
    const machine = instances.read(instances.keys && bound.read(args)[0]);
    const { key } = machine;
    const query = { bound, key, readArguments: () => bound.read(args), principal, caller };
    return live.watch(machine, call, onChange, () =>
      calls.runLocal(describeCommand(bound, key, args, { principal }), () => {
        try {
          // After an interrupted try, an entity has another instance.
          return toKeptOutcome(this.#runMethod(instances.read(key), query));
        } catch (thrown) {
          // No read shows when an index is ready. So the result is not watched, and its caller repeats the query.
          if (isBuilding(thrown)) throw thrown;
          return toErrorOutcome(codec, addLineOfWrite(thrown));
        }
      }),
    );
  }

  #runMethod(machine: RegisteredMachine, { bound, caller, principal, readArguments }: Query): Uint8Array {
    const { codec, live, nesting, rows, tables } = this.#options;
    const nested = new NestedCalls(nesting, { machine, isLogged: false, principal, caller });
    const call: InstanceReader<Uint8Array> = (self, run) => {
      try {
        return nested.runMethod(() => {
          const result = bound.invoke(self, readArguments());
          if (typeof result !== 'object') return codec.encode(result);
          return readUserValue(() => codec.encode(run.unwrapResult(result)));
        });
      } catch (thrown) {
        // The data of the error counts as read, and its getters must run within the limits.
        throw detachError(codec, thrown);
      }
    };
    const read = (): Uint8Array => readInstance(machine, bound.where, live.observe(machine), call);
    try {
      return runInRealm(findRealm(machine.instance), createQuerySources(nesting.time, nested), () =>
        tables.read(machine, () => caller.run(read)),
      );
    } catch (thrown) {
      reportBug(machine, bound.operation.name, thrown);
      throw thrown;
    } finally {
      nested.close();
      // The query may have caught the error.
      rows.assertReadable();
    }
  }
}

/** The error of a client's query is not replicated, so it can name the line of a refused write. */
function addLineOfWrite(thrown: unknown): unknown {
  const line = findLineOfWrite(thrown);
  if (line === undefined) return thrown;
  const { cause, code, data } = DecoraftError.from(thrown);
  return new DecoraftError(code, `${getErrorMessageWithoutCode(thrown)} (at ${line})`, { cause, data });
}

/** Copies the result, because the codec's buffer is much larger. */
const toKeptOutcome = (result: Uint8Array): Outcome => ({ kind: 'value', value: result.slice() });
