/**
 * # Nested calls
 *
 * Serves `ref` for one command, query or access rule. All entities of a group are in one thread and one log, so a
 * nested call is a plain call of a method. This file adds copies, access checks and limits. A command that is called
 * here joins the running command, and commits with it.
 *
 * A time limit may end the user's code at any statement, also within this file, and then skips `finally`
 * blocks. So a nested call only does what its caller can undo from outside. It writes no row, evicts nothing
 * from the cache, and does not roll back. Without that rollback, a failed call *dooms* the whole command: it
 * fails even if it catches the error.
 *
 * Within a live query, each call and each check of access is a part that may be remembered: see `live/`.
 */
import {
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  PairMap,
  type Principal,
  rethrowFault,
} from '../../base/index.js';
import {
  checkArguments,
  checkEntityKey,
  checkIndexRange,
  type DeclaredErrors,
  EntityMissing,
  type IndexRange,
  isIndex,
  isNotReady,
  LIST_KEYS,
  type MachineId,
} from '../../protocol/index.js';
import type { StateMachine } from '../api/machine.js';
import { runProbed } from '../realm/probes.js';
import { findRealm, runInContext } from '../realm/realm.js';
import { createQuerySources, type EntityCaller, type RefTarget, type Sources } from '../realm/sources.js';
import { ABORTED } from '../fields/undo-log.js';
import { detachError } from '../entry/entry-result.js';
import type { LiveRun, PartRunner } from '../live/live-run.js';
import { demand } from '../quotas/obstacles.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { BoundOperation } from '../instances/operation.js';
import type { RuleRunner } from '../seams/seams.js';
import { copyAgain, copyValue } from '../fields/copy-value.js';
import {
  encodeArguments,
  type NestedPart,
  type Request,
  toAccessRequest,
  toPart,
  toRequest,
} from './nested-requests.js';
import { assertReachesEntity, assertReachesIndex, type PartitionedCaller } from './partitions.js';
import { type ChangeObservers, memoizeOutcome } from './protect-fields.js';
import { type InstanceReader, readInstance } from '../instances/read-instance.js';
import { type CallSite, refuseCall } from './receivers.js';
import { type CallContext, getSources } from '../realm/context.js';
import { createFieldsContext } from '../fields/structured-clone.js';
import { EntityVisit } from '../store/entities/entity-visit.js';
import { type Predicate, takePredicate } from '../store/pages/page-scan.js';
import type { Command, InstanceChange } from './command.js';
import type { CommandGroup } from './group.js';
import { addInstance, openFields, updateEntries } from './records.js';

const NO_OBSERVERS: ChangeObservers = {};

/** The outermost call. */
export interface Root extends CallSite {
  readonly principal: Principal | undefined;
  /** Missing for a query, and for a rule outside of a transaction. */
  readonly command?: Command;
}

/** The method or rule that is running. */
interface Frame extends CallSite, PartitionedCaller {
  readonly kind: 'command' | 'query' | 'access rule';
  /** The calling frame. An entity whose command runs in this or an outer frame accepts no further command. */
  readonly outer: Frame | undefined;
  readonly depth: number;
  /** Whether an access rule is running, in this frame or around it. */
  readonly isInRule: boolean;
  /** The nested calls that this frame itself has made. A page counts those of its predicate as work. */
  callCount: number;
}

type Callee = Pick<Frame, 'kind' | 'machine'> & Partial<Pick<Frame, 'partition'>>;

/** The parts of a `PermissionDenied`. */
interface Refusal {
  readonly message: string;
  readonly data: unknown;
}

export class NestedCalls implements EntityCaller, PartRunner, RuleRunner {
  readonly #group: CommandGroup;
  readonly #root: Root;
  #frame: Frame;
  #timeMs: number | undefined;
  /** By machine and key. Created on first use. Outlasts the runs of a method, so that each entity has one object. */
  #visits: PairMap<MachineId, string, EntityVisit> | undefined;
  /** The outermost command, once its method runs. Still `undefined` while its access rule runs. */
  #command: Command | undefined;
  /** The error that makes the outermost call fail (see `#isDoomed`), or else the latest error of a nested call. */
  #failure: DecoraftError | undefined;

  constructor(group: CommandGroup, root: Root) {
    this.#group = group;
    this.#root = root;
    this.#frame = createRootFrame(root);
  }

  get callCount(): number {
    return this.#frame.callCount;
  }

  get principal(): Principal | undefined {
    return this.#root.principal;
  }

  /**
   * Whether the outermost call fails, even if it has caught the error of a nested call. A command always does. A query
   * only fails if the receiver is not ready: a live query would keep its fallback forever, because the switch to a
   * release changes nothing that it has read. A rule counts as a query, also within a command.
   */
  get #isDoomed(): boolean {
    if (this.#failure === undefined) return false;
    return isNotReady(this.#failure) || (this.#command !== undefined && !this.#frame.isInRule);
  }

  /** Makes nested commands join the outermost command from now on. Must precede each run of that command's method. */
  beginRun(): void {
    this.#command = this.#root.command;
    this.#failure = undefined;
    this.#frame = createRootFrame(this.#root);
  }

  /** Throws the error of a nested call that the method has caught, if it is fatal. Must follow each method. */
  assertNotDoomed(): void {
    if (this.#isDoomed) throw this.#failure;
  }

  /** Unwraps the error of a nested call that a method has only passed on, so that the client sees its code. */
  findReason(thrown: unknown): unknown {
    const failure = this.#failure;
    return failure && (thrown as Partial<Error>).cause === failure ? failure : thrown;
  }

  /** Runs a method with {@link assertNotDoomed} and {@link findReason}. */
  runMethod<Result>(method: () => Result): Result {
    try {
      const result = method();
      this.assertNotDoomed();
      return result;
    } catch (thrown) {
      throw this.findReason(thrown);
    }
  }

  /** Runs the outermost query, with its time, its random numbers and its caller. */
  runQuery<Result>(where: string, query: () => Result): Result {
    const sources = this.#createSources(createQuerySources);
    return runInContext(this.#createContext(this.#root.machine, sources, where), query);
  }

  runRule<Result>(
    machine: RegisteredMachine,
    decide: (instance: StateMachine) => Result,
    partition?: string,
  ): Result {
    // A rule has the time of its call, but no random numbers.
    return runProbed({
      where: 'an access rule',
      run: (probe) => {
        const random = (): number => probe.random();
        const sources = this.#createSources((timeMs, entities) => ({ now: () => timeMs, random, entities }));
        return this.#runRuleOnce(machine, decide, partition, sources);
      },
    });
  }

  #runRuleOnce<Result>(
    machine: RegisteredMachine,
    decide: (instance: StateMachine) => Result,
    partition: string | undefined,
    sources: Sources,
  ): Result {
    const earlierFailure = this.#failure;
    const read = (): Result => this.#read(machine, 'access', decide);
    const context = this.#createContext(machine, sources, 'access');
    const getVerdict = memoizeOutcome(() =>
      this.#enter({ kind: 'access rule', machine, partition }, context, read),
    );
    // A machine that the rule has called is not ready. So the rule cannot decide yet, even if it caught the error.
    if (isNotReady(this.#failure)) throw this.#failure;
    // Any other error of the rule's nested calls only affects the rule's decision, not the call that it checks.
    this.#failure = earlierFailure;
    return getVerdict();
  }

  /** Must follow the outermost call and its commit or rollback. Caches the visited entities and their proxies. */
  close(): void {
    if (this.#visits) for (const visit of this.#visits.values()) visit.leave();
    this.#visits = undefined;
    this.#group.proxies.settle();
  }

  call(target: RefTarget, key: unknown, args: readonly unknown[]): unknown {
    let errors: DeclaredErrors | undefined;
    const run = (): unknown => {
      const bound = this.#group.receivers.findOperation(this.#frame, target);
      errors = bound.errors;
      const { operation, where } = bound;
      if (isIndex(operation)) refuseCall(`${where} is an index; omit the key`);
      if (operation.id === LIST_KEYS.id) refuseCall(`${target.machine} has no method ${target.method}`);
      if (operation.kind === 'cmd' && this.#frame.kind !== 'command')
        refuseCall(`${where} is a command, which no ${this.#frame.kind} may call`);
      checkEntityKey(target.machine, key);
      assertReachesEntity(this.#frame, bound.machine, key);
      const { codec } = this.#group;
      const copyArguments = (): readonly unknown[] =>
        checkArguments(operation, bound.types, [key, ...args.map((arg) => copyValue(codec, arg))], where);
      // Each run gets its own copy, because a query may change its arguments and then run again.
      const unused = [copyArguments()];
      const readArguments = (): readonly unknown[] => unused.pop() ?? copyArguments();
      return this.#request({ action: 'call', bound, key, readArguments }, target);
    };
    return this.#guard(run, () => errors);
  }

  exists(machine: string, key: unknown): boolean {
    return this.#guard(() => {
      const { machine: receiver } = this.#group.receivers.findAny(this.#frame, machine);
      checkEntityKey(machine, key);
      assertReachesEntity(this.#frame, receiver, key);
      return this.#exists(receiver, key);
    });
  }

  list(target: RefTarget, options: unknown): unknown {
    const { codec } = this.#group;
    const getPage = this.#guard((): (() => unknown) => {
      const bound = this.#findIndex(target);
      const { range, where: predicate } = takePredicate(options, bound.where);
      checkIndexRange(range, bound.where);
      const copy = copyValue(codec, range) as IndexRange;
      checkArguments(bound.operation, bound.types, [copy], bound.where);
      const request = this.#toIndexRequest('list', bound, copy);
      if (predicate) return this.#prepareFilteredPage(request, target, predicate);
      const page = this.#request(request, target);
      return () => page;
    });
    // A predicate is the caller's own code, so it runs outside of `#guard`: a command may catch its errors.
    return getPage();
  }

  /**
   * Checks the request for a page with a predicate, and returns the function that reads the page. A live query cannot
   * remember this page as a part, because two functions cannot be compared. Its reads count as those of the caller.
   */
  #prepareFilteredPage(request: Request, target: RefTarget, predicate: Predicate<unknown>): () => unknown {
    const { bound, readArguments } = request;
    const range = readArguments()[0] as IndexRange;
    this.#admit(request, target);
    if (range.count) refuseCall(`${bound.where}: only a prefix has a count; omit where`);
    const readPage = this.#openIndex(bound).select(range);
    return () => readPage(predicate);
  }

  count(target: RefTarget, prefix: unknown): number {
    return this.#guard(() => {
      const range = { prefix: copyValue(this.#group.codec, prefix), limit: 1 } as IndexRange;
      return this.#request(this.#toIndexRequest('count', this.#findIndex(target), range), target) as number;
    });
  }

  runPart(part: NestedPart): unknown {
    const { isInRule, kind } = part;
    const request = toRequest(this.#group.codec, part);
    const outer = this.#frame;
    // A live query may rerun this nested call alone, so restore whether an access rule had made the call.
    this.#frame = { ...outer, isInRule };
    try {
      return kind === 'check' ? this.#findRefusal(request) : this.#perform(request);
    } finally {
      this.#frame = outer;
    }
  }

  #createSources(create: typeof createQuerySources): Sources {
    const { live, readClock, time } = this.#group;
    if (this.#root.isLogged) return create(time, this);
    if (live.run) return live.run.observe(create(live.run.timeMs, this));
    this.#timeMs ??= readClock();
    return create(this.#timeMs, this);
  }

  /** @param change Missing for a query or a rule. */
  #createContext(
    machine: RegisteredMachine,
    sources: Sources,
    where: string,
    change?: InstanceChange,
  ): CallContext {
    const { live, tables } = this.#group;
    const context = createFieldsContext(findRealm(machine.instance), sources, where);
    context.instance = machine.instance;
    context.command = change;
    context.tables = this.#root.isLogged
      ? (this.#findChange(machine, machine.key)?.tables ?? tables.open(machine))
      : tables.openUnlogged(machine);
    if (change) context.log = change.command.first.fields.log;
    else context.caller = { principal: this.principal, observer: live.run };
    return context;
  }

  #refuseAtLimit(problem: string): never {
    const { run } = this.#group.live;
    if (run) run.hasReachedLimit = true;
    refuseCall(problem);
  }

  /**
   * Runs a nested call within the depth limit. Keeps its error, as a copy that shares nothing with the receiver.
   *
   * @param getErrors Returns the errors that the called method declares, once `work` has found that method.
   */
  #guard<Result>(work: () => Result, getErrors?: () => DeclaredErrors | undefined): Result {
    if (this.#isDoomed) throw this.#failure;
    const { command } = this.#root;
    this.#frame.callCount += 1;
    try {
      const { maxDepth } = this.#group.semantics.nestedCalls;
      if (this.#frame.depth >= maxDepth)
        this.#refuseAtLimit(`calls may nest ${maxDepth} levels deep; flatten them`);
      const earlierFailure = this.#failure;
      const result = work();
      // An error that the receiver has caught must not affect its caller.
      if (!this.#isDoomed) this.#failure = earlierFailure;
      return result;
    } catch (thrown) {
      rethrowFault(thrown);
      if (thrown === ABORTED) throw thrown;
      // The error of a deeper call arrives as the cause of a rejection.
      const reason = hasCode(thrown, 'CommandRejected') ? (thrown as Error).cause : thrown;
      // Mark `Unavailable` as transient, so that a timer or message waits instead of failing.
      if (command && hasCode(reason, 'Unavailable')) command.transientError ??= DecoraftError.from(reason);
      const isKnown = thrown === this.#failure;
      const error = isKnown ? this.#failure! : detachError(this.#group.codec, thrown, getErrors?.());
      if (!this.#isDoomed) this.#failure = error;
      throw error;
    }
  }

  #toIndexRequest(action: 'list' | 'count', bound: BoundOperation, range: IndexRange): Request {
    assertReachesIndex(this.#frame, bound, range.prefix);
    return { action, bound, key: undefined, readArguments: () => [range] };
  }

  /** The running live query, if it remembers the results of its nested calls. */
  get #sharingRun(): LiveRun | undefined {
    const { run } = this.#group.live;
    return run?.sharesParts && !run.hasReachedLimit ? run : undefined;
  }

  #request(request: Request, target: RefTarget): unknown {
    const { codec } = this.#group;
    const run = this.#sharingRun;
    this.#admit(request, target);
    if (!run) return this.#perform(request);
    const part = toPart(
      'nested',
      request,
      encodeArguments(codec, request),
      this.#frame.isInRule,
      this.principal,
    );
    return copyAgain(codec, run.use(part, this));
  }

  /** Checks that the principal may make the request. @throws DecoraftError `PermissionDenied` */
  #admit(request: Request, { isGuarded }: RefTarget): void {
    const { codec, features } = this.#group;
    const { guard } = features;
    const { isInRule } = this.#frame;
    // A rule reads without checks, because rules that depend on each other would never end.
    const needsCheck =
      isGuarded &&
      !isInRule &&
      guard?.admitsEverybody(toAccessRequest(request, request.bound.machine), this.principal) === false;
    if (!needsCheck) return;
    const run = this.#sharingRun;
    if (!run) return this.#checkAccess(request);
    // The rule of an entity does not see the arguments, so one remembered check serves all arguments.
    const args = request.key === undefined ? encodeArguments(codec, request) : '';
    const check = toPart('check', request, args, isInRule, this.principal);
    const refusal = copyAgain(codec, run.use(check, this)) as Refusal | undefined;
    if (refusal) throw new DecoraftError('PermissionDenied', refusal.message, { data: refusal.data });
  }

  #checkAccess(request: Request): void {
    const { bound, key } = request;
    const machine = key === undefined ? bound.machine : this.#findEntity(bound, key);
    this.#group.features.guard!.check(toAccessRequest(request, machine), this);
  }

  #findRefusal(request: Request): Refusal | undefined {
    try {
      this.#checkAccess(request);
      return undefined;
    } catch (thrown) {
      if (!hasCode(thrown, 'PermissionDenied')) throw thrown;
      return { message: getErrorMessageWithoutCode(thrown), data: DecoraftError.from(thrown).data };
    }
  }

  #perform({ action, bound, key, readArguments }: Request): unknown {
    if (key !== undefined) return this.#invoke(bound, key, readArguments);
    const range = readArguments()[0] as IndexRange;
    const index = this.#openIndex(bound);
    return action === 'count' ? index.count(range) : index.select(range)();
  }

  #invoke(bound: BoundOperation, key: string, readArguments: () => readonly unknown[]): unknown {
    const args = readArguments();
    const isCommand = bound.operation.kind === 'cmd';
    const known = this.#findChange(bound.machine, key);
    // An entity can be read during its own command, even if that command creates or destroys it.
    const isRunning = known !== undefined && this.#isRunning(known);
    if (bound.needsEntity && !isRunning && !this.#exists(bound.machine, key))
      throw new EntityMissing(bound.machine.name, key);
    const machine = known?.machine ?? this.#wake(bound, key);
    const change = isCommand ? this.#admitCommand(bound, key, args, known) : known;
    const unused = [args];
    const invoke = (self: StateMachine): unknown => bound.invoke(self, unused.pop() ?? readArguments());
    try {
      return isCommand
        ? this.#runCommand(change!, bound, invoke)
        : this.#runNestedQuery(machine, bound, invoke);
    } catch (thrown) {
      change?.fields.log?.noteError(thrown);
      throw thrown;
    }
  }

  #admitCommand(
    bound: BoundOperation,
    key: string,
    args: readonly unknown[],
    known: InstanceChange | undefined,
  ): InstanceChange {
    const { codec, semantics } = this.#group;
    const command = this.#command!;
    const describe = (): string => `${bound.machine.name}[${JSON.stringify(key)}]`;
    // Refuse reentry: the running method may hold a value that it has read, and would overwrite the change.
    if (known && this.#isRunning(known))
      refuseCall(
        `${describe()} is still running a command, and takes no second one; call its method on this`,
      );
    if (known?.isDestroyed) refuseCall(`this command has destroyed ${describe()}`);
    if (known) return known;
    const { maxChanged } = semantics.nestedCalls;
    if (command.instances.length > maxChanged)
      refuseCall(`one command may change ${maxChanged} other entities; use this.sendEach for more`);
    const visit = this.#visit(bound.machine, key);
    visit.beforeChange();
    const call = { operation: bound, machine: visit.entity.machine!, args: codec.encode(args) };
    command.onJoined?.(call.machine);
    const change = addInstance(command, call, visit, NO_OBSERVERS);
    openFields(change);
    return change;
  }

  #isRunning({ machine }: InstanceChange): boolean {
    let frame: Frame | undefined = this.#frame;
    while (frame && !(frame.kind === 'command' && frame.machine === machine)) frame = frame.outer;
    return frame !== undefined;
  }

  #runCommand(
    change: InstanceChange,
    bound: BoundOperation,
    invoke: (self: StateMachine) => unknown,
  ): unknown {
    const { machine } = change;
    const context = this.#createContext(machine, getSources(), bound.where, change);
    const result = this.#enter({ kind: 'command', machine }, context, () =>
      this.runMethod(() => copyValue(this.#group.codec, bound.trim(invoke(machine.instance)))),
    );
    updateEntries(change);
    return result;
  }

  #runNestedQuery(
    machine: RegisteredMachine,
    bound: BoundOperation,
    invoke: (self: StateMachine) => unknown,
  ): unknown {
    const { where } = bound;
    const query: InstanceReader<unknown> = (self, run) =>
      this.runMethod(() => copyValue(this.#group.codec, bound.trim(run.unwrapResult(invoke(self)))));
    const context = this.#createContext(machine, getSources(), where);
    const isProved = bound.findProof(machine) !== undefined && !this.#findChange(machine, machine.key);
    return this.#enter({ kind: 'query', machine }, context, () =>
      this.#read(machine, where, query, isProved),
    );
  }

  #read<Result>(
    machine: RegisteredMachine,
    where: string,
    read: InstanceReader<Result>,
    isProved = false,
  ): Result {
    const { live, proxies } = this.#group;
    const { command, isLogged } = this.#root;
    const options = { cache: command ? undefined : proxies, isProved, isUnlogged: !isLogged };
    return readInstance(machine, where, live.observe(machine), read, options);
  }

  #enter<Result>({ kind, machine, partition }: Callee, context: CallContext, work: () => Result): Result {
    const outer = this.#frame;
    const depth = outer.depth + (kind === 'access rule' ? 0 : 1);
    const isInRule = outer.isInRule || kind === 'access rule';
    this.#frame = {
      machine,
      isLogged: outer.isLogged,
      kind,
      outer,
      depth,
      isInRule,
      partition,
      callCount: 0,
    };
    try {
      return runInContext(context, work);
    } finally {
      this.#frame = outer;
    }
  }

  #findChange(machine: RegisteredMachine, key: string | undefined): InstanceChange | undefined {
    return this.#command?.instances.find((change) => isSameInstance(change.machine, machine, key));
  }

  #exists(receiver: RegisteredMachine, key: string): boolean {
    const { live, machines } = this.#group;
    live.dependOnEntity(receiver.id, key);
    const change = this.#findChange(receiver, key);
    // A nested command may have created or destroyed the entity. The store only shows that after the commit.
    if (change && change !== change.command.first) return !change.isDestroyed;
    if (!isSameInstance(this.#root.machine, receiver, key)) return this.#visit(receiver, key).exists;
    // Do not add the outermost call's entity to `#visits`: it has its own place in the cache.
    return machines.getInstances(receiver.id).keys!.visit(key).exists;
  }

  #findEntity(bound: BoundOperation, key: string): RegisteredMachine {
    return this.#findChange(bound.machine, key)?.machine ?? this.#wake(bound, key);
  }

  #wake(bound: BoundOperation, key: string): RegisteredMachine {
    const { command, isLogged, machine: root } = this.#root;
    this.#group.live.dependOnEntity(bound.machine.id, key);
    if (isSameInstance(root, bound.machine, key)) return root;
    const visit = this.#visit(bound.machine, key);
    // A failure to instantiate the entity is transient, as the next release may fix it. So a timer or message
    // waits.
    const machine = command ? demand(command, () => visit.wake()) : visit.wake();
    if (isLogged) machine.pending.reset(machine.instance);
    return machine;
  }

  #visit(machine: RegisteredMachine, key: string): EntityVisit {
    this.#visits ??= new PairMap();
    const known = this.#visits.get(machine.id, key);
    if (known) return known;
    const { maxRead } = this.#group.semantics.nestedCalls;
    if (this.#visits.size >= maxRead)
      this.#refuseAtLimit(`one call may read ${maxRead} other entities; read a page at a time`);
    const visit = new EntityVisit(this.#group.entities.stores.get(machine.id)!, key);
    this.#visits.set(machine.id, key, visit);
    return visit;
  }

  #findIndex(target: RefTarget): BoundOperation {
    const bound = this.#group.receivers.findOperation(this.#frame, target);
    if (!isIndex(bound.operation)) refuseCall(`${bound.where} is not an index; pass the key of an entity`);
    return bound;
  }

  /** The index includes the changes of nested commands that have returned, but not of commands that still run. */
  #openIndex({ machine, name, where }: BoundOperation) {
    return this.#group.indexes.machines.get(machine.id)!.open(name, where, this.#command?.rows);
  }
}

function createRootFrame({ command, isLogged, machine }: Root): Frame {
  const kind = command ? 'command' : 'query';
  return {
    machine,
    isLogged,
    kind,
    outer: undefined,
    depth: 0,
    isInRule: false,
    partition: undefined,
    callCount: 0,
  };
}

const isSameInstance = (
  instance: RegisteredMachine,
  { id }: RegisteredMachine,
  key: string | undefined,
): boolean => instance.id === id && instance.key === key;
