/**
 * # Nested calls
 *
 * Serves `ref` for one command, query or access rule. All entities of a group are in one thread and one log, so a
 * nested call is a plain call of a method. This file adds copies, access checks and limits. A command that is called
 * here joins the running `Attempt`, and commits with it.
 *
 * A time limit may end the user's code at any statement, also within this file, and then skips `finally` blocks. So a
 * nested call only does what its caller can undo from outside. It writes no row, evicts nothing from the cache, and
 * does not roll back. For the last reason, a failed call dooms the whole command.
 */
import { DecoraftError, hasCode, type Principal, rethrowFault } from '../../../base/index.js';
import {
  checkArguments,
  checkEntityKey,
  checkIndexRange,
  type IndexRange,
  isBuilding,
  isIndex,
  LIST_KEYS,
  mergePages,
} from '../../../protocol/index.js';
import { setRunning, type StateMachine, type ValueCodec } from '../../api/machine.js';
import { QueryCaller } from '../../api/query-context.js';
import { findRealm, runInRealm } from '../../realm/realm.js';
import { createFixedSources, getSources, type RefTarget } from '../../realm/sources.js';
import type { SemanticsSource } from '../../semantics/versions.js';
import { isReference, type Properties } from '../../state/object-graph.js';
import { ABORTED } from '../../state/undo-log.js';
import { detachError } from '../common/entry-result.js';
import type { LiveResults } from '../execution/live-queries.js';
import type { Obstacles } from '../execution/obstacles.js';
import type { TableOpener } from '../execution/open-tables.js';
import type { MethodRunner } from '../execution/running-command.js';
import type { UserCalls } from '../execution/user-calls.js';
import type { EntityIndexes } from '../indexes/entity-indexes.js';
import type { PendingEntries } from '../common/stored-entries.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { Visit } from '../registry/instances.js';
import type { BoundOperation } from '../registry/operation.js';
import type { AccessRequest, Features, RuleRunner } from '../registry/seams.js';
import type { Attempt, Change } from './attempt.js';
import { assertReachesEntity, assertReachesIndex, type PartitionedCaller } from './partitions.js';
import { memoizeOutcome } from './protect-fields.js';
import { type InstanceReader, readInstance } from '../execution/read-instance.js';
import { type Origin, type Receivers, refuseCall } from './receivers.js';

export interface NestingGroup extends SemanticsSource {
  readonly calls: UserCalls;
  readonly codec: ValueCodec;
  readonly features: Features;
  readonly indexes: EntityIndexes;
  readonly live: LiveResults;
  readonly receivers: Receivers;
  readonly tables: TableOpener;
  /** The log time. */
  readonly time: number;
}

/** The outermost call. */
export interface Root extends Origin {
  readonly principal: Principal | undefined;
  /** Set for a query. */
  readonly caller?: QueryCaller;
  /** Set for a command. */
  readonly obstacles?: Obstacles;
}

/** The method or rule that is running. */
interface Frame extends Origin, PartitionedCaller {
  readonly kind: 'command' | 'query' | 'access rule';
  /** The frames of commands around this one count too: their entities take no further command. */
  readonly outer: Frame | undefined;
  readonly depth: number;
}

export class NestedCalls implements MethodRunner, RuleRunner {
  readonly #group: NestingGroup;
  readonly #root: Root;
  #frame: Frame;
  /** By machine and key. Created on first use. Outlasts the attempts, so that each entity has one object. */
  #visits: Map<string, Visit> | undefined;
  #attempt: Attempt | undefined;
  /** The error that has doomed the call, or else the latest one of a nested call. */
  #failure: DecoraftError | undefined;

  constructor(group: NestingGroup, root: Root) {
    const { caller, isLogged, machine } = root;
    this.#group = group;
    this.#root = root;
    this.#frame = { machine, isLogged, kind: caller ? 'query' : 'command', outer: undefined, depth: 0 };
  }

  get principal(): Principal | undefined {
    return this.#root.principal;
  }

  /**
   * Whether the outermost call fails, even if it has caught an error. A query may catch all but `Unavailable`: a live
   * query would keep its fallback, because no read shows when an index is ready. A rule counts as a query, also within
   * a command.
   */
  get #isDoomed(): boolean {
    if (this.#failure === undefined) return false;
    return isBuilding(this.#failure) || (this.#attempt !== undefined && !this.#isInRule());
  }

  /** Lets the commands that are called from now on join an attempt. */
  beginAttempt(attempt: Attempt): void {
    const { isLogged, machine } = this.#root;
    this.#attempt = attempt;
    this.#failure = undefined;
    this.#frame = { machine, isLogged, kind: 'command', outer: undefined, depth: 0 };
  }

  /**
   * Runs a method that may make nested calls. If it only passes on the error of such a call, this throws that error
   * itself, so that a client sees its code. If the call is doomed, this also throws if the method has caught the error.
   */
  runMethod<Result>(method: () => Result): Result {
    try {
      const result = method();
      if (this.#isDoomed) throw this.#failure;
      return result;
    } catch (thrown) {
      const failure = this.#failure;
      throw failure && (thrown as Partial<Error>).cause === failure ? failure : thrown;
    }
  }

  runRule<Result>(
    machine: RegisteredMachine,
    decide: (instance: StateMachine) => Result,
    partition?: string,
  ): Result {
    const sources = createFixedSources(this.#group.time, this);
    const earlierFailure = this.#failure;
    const read = (): Result => this.#read(machine, 'access', decide);
    const getVerdict = memoizeOutcome(() =>
      runInRealm(findRealm(machine.instance), sources, () =>
        new QueryCaller(this.principal).run(() => this.#enter('access rule', machine, read, partition)),
      ),
    );
    // The rule cannot decide yet, even if it has caught this error.
    if (isBuilding(this.#failure)) throw this.#failure;
    // Any other error of the rule's own calls has become a part of its verdict.
    this.#failure = earlierFailure;
    return getVerdict();
  }

  /** Must follow the outermost call, and its commit or rollback. Keeps the visited entities in the cache. */
  close(): void {
    if (this.#visits) for (const visit of this.#visits.values()) visit.leave();
    this.#visits = undefined;
  }

  call(target: RefTarget, key: unknown, args: readonly unknown[]): unknown {
    return this.#guard(() => {
      const bound = this.#group.receivers.findOperation(this.#frame, target);
      const { operation, where } = bound;
      if (isIndex(operation)) refuseCall(`${where} is an index; omit the key`);
      if (operation.id === LIST_KEYS.id) refuseCall(`${target.machine} has no method ${target.method}`);
      if (operation.kind === 'cmd' && this.#frame.kind !== 'command')
        refuseCall(`${where} is a command, which no ${this.#frame.kind} may call`);
      checkEntityKey(target.machine, key);
      assertReachesEntity(this.#frame, bound.machine, key);
      const { calls, codec } = this.#group;
      const copyArguments = (): readonly unknown[] =>
        checkArguments(operation, bound.types, [key, ...args.map((arg) => copyValue(codec, arg))], where);
      // Within another call, this only notes the machine, whose code a fault must discard.
      return calls.runLocal({ machine: bound.machine, method: where }, () =>
        this.#invoke(bound, key, copyArguments, target.isGuarded),
      );
    });
  }

  exists(machine: string, key: unknown): boolean {
    return this.#guard(() => {
      const { instances, machine: receiver } = this.#group.receivers.findAny(this.#frame, machine);
      checkEntityKey(machine, key);
      assertReachesEntity(this.#frame, receiver, key);
      this.#group.live.dependOnEntity(receiver.id, key);
      const change = this.#findChange(receiver, key);
      if (change && change !== this.#attempt?.first) return !change.command.isDestroyed;
      const isRoot = isSameInstance(this.#root.machine, receiver, key);
      // The visit of the root is not kept, because the root has its own place in the cache.
      return (isRoot ? instances.keys!.visit(key) : this.#visit({ instances, machine: receiver }, key))
        .exists;
    });
  }

  list(target: RefTarget, range: unknown): unknown {
    return this.#guard(() => {
      const { codec } = this.#group;
      const bound = this.#findIndex(target);
      checkIndexRange(range, bound.where);
      const copy = codec.decode(codec.encode(range)) as IndexRange;
      checkArguments(bound.operation, bound.types, [copy], bound.where);
      const index = this.#openIndex(bound, copy, target.isGuarded);
      return mergePages(index.readPages(copy), copy, (value) => codec.decode(value));
    });
  }

  count(target: RefTarget, prefix: unknown): number {
    return this.#guard(() => {
      const range = { prefix: copyValue(this.#group.codec, prefix), limit: 1 } as IndexRange;
      return this.#openIndex(this.#findIndex(target), range, target.isGuarded).count(range);
    });
  }

  /** Keeps the error of a nested call, as a copy that shares no object with the receiver. */
  #guard<Result>(work: () => Result): Result {
    if (this.#isDoomed) throw this.#failure;
    const { obstacles } = this.#root;
    if (obstacles) obstacles.dependsOnOthers = true;
    try {
      const { maxDepth } = this.#group.semantics.nestedCalls;
      if (this.#frame.depth >= maxDepth) refuseCall(`calls may nest ${maxDepth} levels deep; flatten them`);
      return work();
    } catch (thrown) {
      rethrowFault(thrown);
      if (thrown === ABORTED) throw thrown;
      // The error of a table whose index is being built arrives as the cause of a rejection.
      const reason = hasCode(thrown, 'CommandRejected') ? (thrown as Error).cause : thrown;
      // A timer or message then waits instead of failing.
      if (obstacles && hasCode(reason, 'Unavailable'))
        obstacles.transientError ??= DecoraftError.from(reason);
      const isKnown = thrown === this.#failure;
      const error = isKnown ? this.#failure! : detachError(this.#group.codec, thrown);
      if (!this.#isDoomed) this.#failure = error;
      throw error;
    }
  }

  #invoke(
    bound: BoundOperation,
    key: string,
    copyArguments: () => readonly unknown[],
    isGuarded: boolean,
  ): unknown {
    const args = copyArguments();
    const { operation } = bound;
    const isCommand = operation.kind === 'cmd';
    const known = this.#findChange(bound.machine, key);
    const machine = known?.command.machine ?? this.#wake(bound, key);
    if (isGuarded) this.#checkAccess({ machine, key, method: operation, nested: operation });
    const change = isCommand ? this.#admitCommand(bound, key, args, known) : known;
    // A query may change its arguments, and then run again.
    const unused = [args];
    const invoke = (self: StateMachine): unknown => bound.invoke(self, unused.pop() ?? copyArguments());
    try {
      return runInRealm(findRealm(machine.instance), getSources(), () =>
        isCommand ? this.#runCommand(change!, invoke) : this.#runQuery(machine, bound.where, invoke),
      );
    } catch (thrown) {
      change?.fields.log?.noteError(thrown);
      throw thrown;
    }
  }

  /** A rule reads without checks, because rules that depend on each other would never end. */
  #checkAccess(request: AccessRequest): void {
    const { guard } = this.#group.features;
    const { caller } = this.#root;
    if (!guard || guard.admitsEverybody(request) || this.#isInRule()) return;
    // Also for a trusted caller, whose result must not be shared with users.
    if (caller) caller.wasRead = true;
    guard.check(request, this);
  }

  #isInRule(): boolean {
    let frame: Frame | undefined = this.#frame;
    while (frame && frame.kind !== 'access rule') frame = frame.outer;
    return frame !== undefined;
  }

  #admitCommand(
    bound: BoundOperation,
    key: string,
    args: readonly unknown[],
    known: Change | undefined,
  ): Change {
    const { codec, semantics } = this.#group;
    const attempt = this.#attempt!;
    const name = `${bound.machine.name}[${JSON.stringify(key)}]`;
    // Its method may hold a value that it has read, and would then overwrite the change.
    if (known && this.#isRunning(known))
      refuseCall(`${name} is still running a command, and takes no second one; call its method on this`);
    if (known?.command.isDestroyed) refuseCall(`this command has destroyed ${name}`);
    if (known) return known;
    const { maxChanged } = semantics.nestedCalls;
    if (attempt.changes.length > maxChanged)
      refuseCall(`one command may change ${maxChanged} other entities; continue with this.schedule(0, …)`);
    return attempt.join(this.#visit(bound, key), { method: bound, key, args: codec.encode(args) });
  }

  #isRunning({ command }: Change): boolean {
    let frame: Frame | undefined = this.#frame;
    while (frame && !(frame.kind === 'command' && frame.machine === command.machine)) frame = frame.outer;
    return frame !== undefined;
  }

  #runCommand({ command, participant }: Change, invoke: (self: StateMachine) => unknown): unknown {
    const { machine } = command;
    setRunning(machine.instance, command);
    const result = this.#enter('command', machine, () =>
      this.runMethod(() => copyValue(this.#group.codec, invoke(machine.instance))),
    );
    setRunning(machine.instance, undefined);
    participant.inspect?.(command);
    return result;
  }

  #runQuery(machine: RegisteredMachine, where: string, invoke: (self: StateMachine) => unknown): unknown {
    const { caller = new QueryCaller(this.#root.principal) } = this.#root;
    const query: InstanceReader<unknown> = (self, run) =>
      this.runMethod(() => copyValue(this.#group.codec, run.unwrapResult(invoke(self))));
    return caller.run(() => this.#enter('query', machine, () => this.#read(machine, where, query)));
  }

  #read<Result>(machine: RegisteredMachine, where: string, read: InstanceReader<Result>): Result {
    return readInstance(machine, where, this.#group.live.observe(machine), read);
  }

  /** Runs code of an instance in a new frame, with its tables. */
  #enter<Result>(
    kind: Frame['kind'],
    machine: RegisteredMachine,
    work: () => Result,
    partition?: string,
  ): Result {
    const outer = this.#frame;
    const open = this.#findChange(machine, machine.key)?.command.tables ?? this.#group.tables.open(machine);
    const depth = outer.depth + (kind === 'access rule' ? 0 : 1);
    this.#frame = { machine, isLogged: outer.isLogged, kind, outer, depth, partition };
    try {
      return open ? open.run(machine.instance, work) : work();
    } finally {
      this.#frame = outer;
    }
  }

  #findChange(machine: RegisteredMachine, key: string | undefined): Change | undefined {
    return this.#attempt?.changes.find(({ command }) => isSameInstance(command.machine, machine, key));
  }

  #wake(bound: BoundOperation, key: string): RegisteredMachine {
    const { isLogged, machine: root, obstacles } = this.#root;
    if (isSameInstance(root, bound.machine, key)) return root;
    this.#group.live.dependOnEntity(bound.machine.id, key);
    const visit = this.#visit(bound, key);
    // The next release may be able to wake it, so a timer or message waits.
    const machine = obstacles ? obstacles.demand(() => visit.wake()) : visit.wake();
    if (isLogged) machine.pending.reset(machine.instance);
    return machine;
  }

  #visit({ instances, machine }: Pick<BoundOperation, 'instances' | 'machine'>, key: string): Visit {
    this.#visits ??= new Map();
    const address = `${machine.id}/${key}`;
    const known = this.#visits.get(address);
    if (known) return known;
    const { maxRead } = this.#group.semantics.nestedCalls;
    if (this.#visits.size >= maxRead)
      refuseCall(`one call may read ${maxRead} other entities; read a page at a time`);
    const visit = instances.keys!.visit(key);
    this.#visits.set(address, visit);
    return visit;
  }

  #findIndex(target: RefTarget): BoundOperation {
    const bound = this.#group.receivers.findOperation(this.#frame, target);
    if (!isIndex(bound.operation)) refuseCall(`${bound.where} is not an index; pass the key of an entity`);
    return bound;
  }

  /** The index shows the commands that have returned within this attempt. Running ones still have their old entries. */
  #openIndex(bound: BoundOperation, range: IndexRange, isGuarded: boolean) {
    const { indexes } = this.#group;
    const { machine, operation } = bound;
    const { id } = machine;
    assertReachesIndex(this.#frame, bound, range.prefix);
    if (isGuarded) this.#checkAccess({ machine, method: bound.own, range, nested: operation });
    const pending: PendingEntries[] = [];
    for (const change of this.#attempt?.changes ?? []) {
      const isVisible = change.command.machine.id === id && !this.#isRunning(change);
      if (isVisible) pending.push(change.participant.getEntries!());
    }
    return indexes.machines.get(id)!.open(bound.name, bound.where, pending);
  }
}

const isSameInstance = (
  instance: RegisteredMachine,
  { id }: RegisteredMachine,
  key: string | undefined,
): boolean => instance.id === id && instance.key === key;

/** Copies a value like the codec. Most values are primitives or flat objects, for which the codec is slow. */
function copyValue(codec: ValueCodec, value: unknown): unknown {
  if (isPrimitiveData(value)) return value;
  const isPlain = isReference(value) && Object.getPrototypeOf(value) === Object.prototype;
  return (isPlain && copyIfFlat(value as Properties)) || codec.decode(codec.encode(value));
}

function copyIfFlat(object: Properties): Properties | undefined {
  const copy: Properties = {};
  for (const name in object) {
    const value = object[name];
    if (!isPrimitiveData(value) || name === '__proto__') return undefined;
    copy[name] = value;
  }
  return copy;
}

const isPrimitiveData = (value: unknown): boolean => !isReference(value) && typeof value !== 'symbol';
