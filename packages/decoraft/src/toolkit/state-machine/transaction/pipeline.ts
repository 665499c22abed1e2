/**
 * # The pipeline of a command
 *
 * A command changes everything, or nothing. Take this method of the entity `accounts/ada`, which has 100 cents, and an
 * index by that amount:
 *
 * ```ts
 * @cmd pay(to: string, cents: number): void {
 *   this.cents -= cents;
 *   this.ledger.set(this.ledger.size, { to, cents });
 *   this.send(Account, 'accounts', to).deposit(cents);
 *   this.onPaid().notify(cents);
 *   if (this.cents < 0) throw new Error('not enough money');
 * }
 * ```
 *
 * `pay('bob', 30)` collects its changes in one object, its {@link Command}:
 *
 * | change         | pending as                               | `commit`                | `rollBack`    |
 * | -------------- | ---------------------------------------- | ----------------------- | ------------- |
 * | field          | `cents = 70`, with 100 in an undo log    | marks the entity dirty  | `cents = 100` |
 * | row            | `ledger[0]`, before and after            | stores it               | drops it      |
 * | index entry    | the key 70 in place of 100               | moves the entry         | drops it      |
 * | message, timer | `deposit(30)`                            | queues it               | drops it      |
 * | event          | `30`                                     | numbers it              | drops it      |
 * | charge         | the bytes of the row                     | adds them to the user's | drops it      |
 *
 * That object passes these stages. Each returns before the next begins.
 *
 * 1. **Admit:** `Sessions` skips a repeated command, and `CommandRunner` finds the method and decodes the arguments.
 * 2. **Load:** the entity comes from the cache, or else from its row.
 * 3. **Begin:** the supervisor sets the limits, the instance wakes, its access rule decides, and an undo log opens.
 * 4. **Run:** the method runs, with its nested calls.
 * 5. **Check:** the output, the indexes, the stored values, the quotas and the unique keys. See `commit.ts`.
 * 6. **End:** the command leaves the realm. If a stage has thrown, the fields roll back.
 * 7. **Commit:** the cached objects change in place, and become dirty.
 * 8. **Reply:** the supervisor confirms the outcome, `CommandRunner` publishes events, and `Sessions` keeps the reply.
 *
 * A group runs one call at a time, so no other call sees the pending field, and there are no locks. `pay('bob', 130)`
 * throws in its last line. Only the field needs work then, because the user's code assigns it directly.
 *
 * Suppose that `pay` calls `ref(Account, 'accounts', to).deposit(cents)` instead of sending a message. Bob's
 * entity then *joins* the same command. No entity commits before all have passed their checks.
 * `nested-calls.ts` makes the call.
 *
 * Stages 3 to 6 may repeat: after an interruption on a busy node, without an undo log if that cannot record
 * the method, and to detect a counter in an imported package (see `realm/second-run.ts`). A full node also
 * uses these stages to rehearse a command, to see whether it adds data.
 */
import { rethrowFault } from '../../base/index.js';
import { EntityMissing, hasPositionalArguments } from '../../protocol/index.js';
import { reportBug } from '../fields/bugs.js';
import { createRefusal } from '../fields/intake.js';
import type { WriteObserver } from '../fields/object-graph.js';
import { createFieldsContext } from '../fields/structured-clone.js';
import { ABORTED } from '../fields/undo-log.js';
import { CallContext } from '../realm/context.js';
import { enterContext, findRealm, leaveContext, runInContext } from '../realm/realm.js';
import { FirstRun } from '../realm/second-run.js';
import { SeededSources, type SlotLender } from '../realm/sources.js';
import { detachError } from '../entry/entry-result.js';
import { checkReplySize } from '../supervision/replies.js';
import type { Failure } from '../supervision/user-calls.js';
import { observeKeys } from '../live/reads.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { toRejection } from '../instances/operation.js';
import type { RuleRunner } from '../seams/seams.js';
import type { Command } from './command.js';
import { assertRoomForEvents, checkOutput, commit, finishFields, prepare, rollBack } from './commit.js';
import { createRecord } from './create-record.js';
import { explainFrozenRow } from './lost-changes.js';
import { NestedCalls } from './nested-calls.js';
import { type ChangeObservers, LoggedFields } from './protect-fields.js';
import { addInstance, openFields, type StoredEntity, updateEntries } from './records.js';

/** One try of a command, from instantiating its entity or machine to its commit. */
interface Try extends ChangeObservers {
  /** `undefined` for a single machine. */
  readonly stored: StoredEntity | undefined;
  nested: NestedCalls | undefined;
  writes: ChangeObservers['writes'];
  views: ChangeObservers['views'];
  meter: ChangeObservers['meter'];
  /** Whether the metrics are measuring the method. */
  isObserved: boolean;
}

/** One run of the method. A second one must reach the digest of the first: see `realm/second-run.ts`. */
type Run =
  | { readonly kind: 'first'; readonly first: FirstRun }
  | { readonly kind: 'second'; readonly first: FirstRun; readonly digest: number };

/**
 * Takes an admitted command from its load to its commit, as the call of the current step. If this throws, nothing has
 * changed, unless the machine has no rollback.
 */
export function runCommand(command: Command): void {
  const { calls } = command.group;
  const stored = load(command);
  // The commit is within the supervisor's call, so that a process that ends there blames this command.
  calls.begin(command);
  for (;;) {
    const current = createTry(stored);
    let failure: Failure | undefined;
    try {
      let run = begin(command, current);
      while (run) run = attempt(command, current, run);
      commit(command);
    } catch (thrown) {
      failure = { thrown };
    }
    closeTry(command, current, failure);
    if (calls.end(command, failure) === 'done') return;
    // Put the entity back into the cache before the retry. The entities of nested calls may have evicted it,
    // and a commit outside of the cache would be lost.
    stored?.store.adopt(stored.entity);
  }
}

function load({ group, key, machine }: Command): StoredEntity | undefined {
  group.options.beforeChange?.(machine.id, key);
  group.rows.cache.trim();
  const store = group.entities.stores.get(machine.id);
  if (!store) return undefined;
  const entity = store.load(key);
  // Do this before `calls.begin`: a split must note the changed key even on replicas that skip a failed call.
  store.prepareChange(entity);
  return { store, entity };
}

function createTry(stored: StoredEntity | undefined): Try {
  return {
    stored,
    nested: undefined,
    writes: undefined,
    views: undefined,
    meter: undefined,
    isObserved: false,
  };
}

/** Prepares the method's first run. Returns `undefined` if the command needs no rollback: it has then already run. */
function begin(command: Command, current: Try): Run | undefined {
  const { group, operation } = command;
  const { stored } = current;
  if (operation.edit && stored?.entity.exists === false) {
    createRecord(command, stored);
    return undefined;
  }
  const machine = stored ? stored.store.wake(stored.entity) : group.machines.find(command.machine.id)!.active;
  command.machine = machine;
  command.hasBegun = true;
  // Only single machines need a write set for live queries. An entity reports its changed fields itself.
  current.writes = stored ? undefined : group.live.find(machine.id)?.beginCommand(machine);
  if (!machine.isTransactional) {
    observeKeys(current.writes, () => runBuiltin(command, current));
    return undefined;
  }
  current.nested = createNestedCalls(command);
  checkAccess(command, current.nested);
  // This follows the access rule, so a refused caller cannot find out which entities exist.
  if (operation.needsEntity && stored?.entity.exists === false)
    throw new EntityMissing(machine.name, stored.entity.key);
  current.views = group.views.prepareChange(machine.id);
  machine.pending.reset(machine.instance);
  beginObservation(command, current);
  current.meter = group.features.openMeter?.(command);
  command.hasLogs = !current.meter?.needsCheckpoint;
  return { kind: 'first', first: new FirstRun() };
}

function createNestedCalls(command: Command): NestedCalls {
  const { group, machine, principal } = command;
  return new NestedCalls(group, { machine, isLogged: true, principal, command });
}

function checkAccess(command: Command, rules: RuleRunner): void {
  const { cause, group, machine, message, operation, principal } = command;
  const { guard } = group.features;
  if (!guard || !principal) return;
  const request = { machine, key: machine.key, method: { kind: 'cmd', name: operation.name } } as const;
  if (cause === 'client') guard.checkAdmitted(request, rules);
  if (message?.isGuarded) guard.check(request, rules);
}

function beginObservation({ operation }: Command, current: Try): void {
  current.isObserved = true;
  operation.observer?.started();
}

/** Runs the method and all checks. Either makes the fields final, or rolls them back and returns the next run. */
function attempt(command: Command, current: Try, run: Run): Run | undefined {
  const { calls, features } = command.group;
  const nested = current.nested!;
  let next: Run | undefined;
  let failure: Failure | undefined;
  command.discardChanges();
  if (run.kind === 'second') current.meter = features.openMeter?.(command);
  addInstance(command, command, current.stored, current).meter = current.meter;
  calls.digest.reads.beginCall(command, command.machine.id, calls.digest.running.value);
  const context = createContext(command, nested, run.kind === 'first' ? run.first : run.first.repeat());
  try {
    enterContext(context);
    openFields(command.first);
    checkMethod(command, nested, runMethod(command, context));
    calls.digest.reads.endCall();
    prepare(command);
    next = finishRun(command, run);
  } catch (thrown) {
    failure = { thrown };
  }
  leaveContext(context, failure?.thrown);
  return failure ? abandonRun(command, run, failure.thrown) : next;
}

function createContext(command: Command, nested: NestedCalls, lender?: SlotLender): CallContext {
  const sources = new SeededSources(command, () => command.time, nested, lender);
  const context = createFieldsContext(findRealm(command.machine.instance), sources, command.method);
  context.log = command.first.fields.log;
  nested.beginRun();
  return context;
}

/** Calls the method of the first instance, and keeps its result. `context` must be the current one. */
function runMethod(command: Command, context: CallContext): Failure | undefined {
  const { args, first, machine, operation } = command;
  context.instance = machine.instance;
  context.command = first;
  context.tables = first.tables;
  try {
    command.result = operation.run(machine, args, decodeArguments(command));
    return undefined;
  } catch (thrown) {
    return { thrown: explainFrozenRow(command, thrown) };
  } finally {
    // The getters of errors and of stored objects run later, and must not add to the changes.
    context.endMethod(command.time);
  }
}

/** Returns the arguments of a run, unless the method can decode them itself. */
function decodeArguments(command: Command): readonly unknown[] | undefined {
  const { args, first, operation } = command;
  const { log } = first.fields;
  const taken = command.takeDecodedArguments();
  // MessagePack may yield views of the entry, and objects that the state must refuse.
  if (!log?.proof?.onlyStoresArguments || !hasPositionalArguments(args)) return taken;
  const decoded = taken ?? operation.read!(args);
  log.adopt(decoded);
  return decoded;
}

function checkResult({ message, method, result, semantics }: Command, failure: Failure | undefined): void {
  if (failure) throw failure.thrown;
  // Encoding the result may have run the user's code, such as a getter, and hit a limit there.
  rethrowFault();
  if (message?.reply) checkReplySize(result, `the result of ${method}`, semantics);
}

/** Throws the method's error, or one that the method has caught or not noticed. Then updates the index entries. */
function checkMethod(command: Command, nested: NestedCalls, failure: Failure | undefined): void {
  try {
    checkResult(command, failure);
    nested.assertNotDoomed();
    if (command.isAborted) throw ABORTED;
    checkOutput(command);
    updateEntries(command.first);
  } catch (thrown) {
    const reason = nested.findReason(thrown);
    throw reason === ABORTED ? reason : detachError(command.group.codec, reason, command.operation.errors);
  }
}

/** Makes the fields final, unless a second run must follow. */
function finishRun(command: Command, run: Run): Run | undefined {
  if (run.kind === 'first' && run.first.needsSecondRun) {
    const digest = command.digestChanges();
    rollBack(command);
    return { kind: 'second', first: run.first, digest };
  }
  if (run.kind === 'second' && command.digestChanges() !== run.digest) throw new Error('the runs differ');
  for (const change of command.instances) finishFields(change);
  return undefined;
}

/** Rolls back and throws the error. If an undo log could not record the method, returns a run without logs instead. */
function abandonRun(command: Command, run: Run, thrown: unknown): Run {
  command.first.fields.log?.noteError(thrown);
  rollBack(command);
  if (run.kind === 'second') {
    rethrowFault(thrown);
    throw toRejection(new TypeError(run.first.describeCounter('the command')), command.method);
  }
  if (!command.isAborted) throw thrown;
  rethrowFault();
  // If an undo log has met a value that cannot be stored, fail now: a run without logs would refuse it too.
  for (const { fields, machine, operation } of command.instances) {
    const fault = fields.log?.fault;
    if (fault !== undefined) throw createRefusal(`${machine.name}.${operation.name}`, fault);
  }
  command.hasLogs = false;
  return { kind: 'first', first: new FirstRun() };
}

/** Notifies the metrics, the cache and the live queries that a try has ended. Never throws. */
function closeTry({ group, machine, operation }: Command, current: Try, failure: Failure | undefined): void {
  if (current.isObserved) operation.observer?.ended(failure !== undefined);
  if (current.isObserved && failure) reportBug(machine, operation.name, failure.thrown);
  current.nested?.close();
  if (current.writes) group.live.find(machine.id)?.endCommand(machine, current.writes);
}

/**
 * Runs a command of one of Decoraft's own machines, which have no rollback: see `without-rollback.ts`. So all checks
 * precede the method, which runs once and calls no other entity.
 */
function runBuiltin(command: Command, current: Try): void {
  const { group, machine, principal } = command;
  assertRoomForEvents(command, machine);
  if (principal) checkAccess(command, new NestedCalls(group, { machine, isLogged: true, principal }));
  group.views.prepareChange(machine.id);
  machine.pending.reset(machine.instance);
  const change = command.add(command);
  change.meter = group.features.openMeter?.(command);
  const sources = new SeededSources(command, () => command.time);
  const context = new CallContext(findRealm(machine.instance), sources, command.method);
  command.canRollBack = false;
  beginObservation(command, current);
  try {
    runInContext(context, () => checkResult(command, runMethod(command, context)));
  } catch (thrown) {
    // The changed fields remain, and may refer to the new rows and timers.
    command.rows.commit();
    change.requests?.commit();
    change.requests?.post();
    throw thrown;
  }
}

/** The callbacks of {@link rehearse}, a trial run whose changes are undone. */
export interface Rehearsal<Result> {
  /** Called before the first nested command on each other entity. */
  readonly onJoined: (entity: RegisteredMachine) => void;
  readonly inspect: (command: Command) => Result;
}

/**
 * Runs an admitted command on its instantiated `machine`, lets `inspect` look at the changes, and undoes them.
 *
 * @param observer Receives the changes of the fields. Without it, the instance must be a copy.
 * @returns `undefined` if the undo log cannot record the method.
 * @throws What the access rule or the method throws.
 */
export function rehearse<Result>(
  command: Command,
  { inspect, onJoined }: Rehearsal<Result>,
  observer?: WriteObserver,
): Result | undefined {
  const { group, machine } = command;
  const nested = createNestedCalls(command);
  try {
    checkAccess(command, nested);
    const first = command.add(command);
    // A snapshot that is being written may still read this state, so it must observe these writes too.
    if (observer)
      first.fields = new LoggedFields(machine, {
        rehearsal: observer,
        views: group.views.prepareChange(machine.id),
      });
    command.onJoined = onJoined;
    const context = createContext(command, nested);
    const result = runInContext(context, () => {
      openFields(first);
      checkMethod(command, nested, runMethod(command, context));
      return inspect(command);
    });
    return command.isAborted ? undefined : result;
  } catch (thrown) {
    command.instances[0]?.fields.log?.noteError(thrown);
    if (command.isAborted) return undefined;
    throw thrown;
  } finally {
    rollBack(command);
    nested.close();
  }
}
