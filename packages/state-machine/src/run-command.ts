import {
  ANONYMOUS,
  forbidContext,
  getErrorMessage,
  type Principal,
  seededRandom,
  stableHash,
} from '@decoraft/base';
import {
  type Call,
  checkContract,
  DecoraftError,
  type Operation,
  type OperationId,
  type OperationKind,
  type Outcome,
  readArguments,
  type SessionId,
  splitContractHash,
} from '@decoraft/protocol';
import {
  type CommandExecution,
  type CommandRun,
  type CommandVerifier,
  DoubleExecutionVerifier,
  type NondeterministicCommand,
  trustCommands,
} from './determinism-check.js';
import { type ApplyEffects, detachError, type LogEntry, toErrorOutcome } from './entry-result.js';
import { bindEvent } from './event.js';
import type { WriteSet } from './live-queries.js';
import type { MachineDispatcher } from './machine-host.js';
import type { AgreedVersions, CallTable, RunnableVersion } from './machine-versions.js';
import { runWithCommandContext, type ValueCodec } from './machine.js';
import type { RegisteredMachine } from './registration.js';
import type { Session } from './sessions.js';
import { subscriptionKey, type Subscriptions } from './subscriptions.js';
import type { Timers } from './timers.js';
import { runObserved, runTransaction } from './transaction.js';
import { ABORTED, type UndoLog } from './undo-log.js';

/** The position and identity of a running command. */
export interface CommandPosition {
  readonly index: number;
  /** See `CommandContext.ordinal`. */
  readonly ordinal: number;
  readonly term: number;
  readonly time: number;
  readonly session: SessionId | undefined;
  readonly principal: Principal | undefined;
  /** The seed of its random numbers. */
  readonly seed: number;
  /** Numbers the events of an entry across all commands that run at it. */
  readonly ordinals: { next: number };
}

/** Measures the runs of a command method. Must not throw or touch the state. */
export interface CommandObserver {
  started(): void;
  ended(hasFailed: boolean): void;
}

/** Receives each command of a client or timer after its run. Must not throw or touch the state. */
export type CommandListener = (call: Call, position: CommandPosition, outcome: Outcome) => void;

/** An event notified by a command. */
export interface Notification {
  readonly key: string;
  readonly ordinal: number;
  readonly value: Uint8Array;
}

export const NO_BYTES = new Uint8Array(0);

/** Keeps the seeds of one batch far from those of nearby entries: 2³² divided by the golden ratio. */
const SEED_STRIDE = 0x9e3779b9;

/** The result of one command or hook. */
interface CommandResult {
  readonly result: Uint8Array;
  readonly notifications: readonly Notification[];
}

type EntryPosition = Pick<CommandPosition, 'index' | 'term' | 'time' | 'ordinals'>;

export interface EntryExecutorOptions {
  readonly codec: ValueCodec;
  readonly machines: MachineDispatcher;
  readonly subscriptions: Subscriptions;
  readonly timers: Timers;
  readonly effects: ApplyEffects;
  readonly onCommand: CommandListener | undefined;
}

/**
 * Runs the commands of one entry: those of due timers first, then those in the entry or the `sessionEnded()`
 * methods.
 */
export class EntryExecutor {
  readonly #options: EntryExecutorOptions;
  #position: EntryPosition = { index: 0, term: 0, time: 0, ordinals: { next: 0 } };
  /** Number of commands that have run at this entry. */
  #count = 0;

  constructor(options: EntryExecutorOptions) {
    this.#options = options;
  }

  /** Starts an entry: sets the position for its commands and fires due timers, at most `limit` per machine. */
  begin({ index, term }: LogEntry, time: number, limit: number): void {
    this.#position = { index, term, time, ordinals: { next: 0 } };
    this.#count = 0;
    if (this.#options.timers.nextDueMs <= time) this.#fireDueTimers(limit);
  }

  /** Runs a client's command. Its errors are part of the outcome. */
  run(call: Call, session: SessionId, principal: Principal | undefined): Outcome {
    const { index, term } = this.#position;
    const identity = { session, principal, seed: index * 31 + term + this.#count * SEED_STRIDE };
    return this.#run(identity, (position) => this.#options.machines.command(call, position), call);
  }

  /**
   * Calls `sessionEnded()` of every machine, starting with the first one that has not released everything. Their
   * errors become effects.
   *
   * @param limit How many items each machine should release.
   * @returns Whether all machines have released everything. If not, a later entry continues.
   */
  endSession(ended: Session, limit: number): boolean {
    const { effects, machines } = this.#options;
    const { index } = this.#position;
    const { id: session, principal } = ended;
    for (const id of machines.sessionListeners) {
      if (id <= ended.acknowledged) continue;
      let hasMore = false;
      const identity = { session, principal, seed: createSeed(this.#position, `end/${id}/${session}`) };
      const outcome = this.#run(identity, (position) => {
        const { notifications, result } = machines.sessionEnded(id, session, limit, position);
        hasMore = result === 'more';
        return { notifications, result: NO_BYTES };
      });
      if (hasMore) return false;
      ended.acknowledged = id;
      if (outcome.kind === 'value') continue;
      const { code, message } = outcome;
      const machine = machines.findName(id) ?? '';
      effects.addEffects([{ kind: 'session-end-failed', index, machine, session, code, message }]);
    }
    return true;
  }

  #fireDueTimers(limit: number): void {
    const { effects, machines, timers } = this.#options;
    const { index, time } = this.#position;
    for (const timer of timers.takeDue(time, limit)) {
      const identity = {
        session: undefined,
        principal: timer.principal,
        seed: createSeed(this.#position, `${timer.machine}/${timer.id}`),
      };
      const outcome = this.#run(identity, (position) => machines.command(timer, position), timer);
      if (outcome.kind === 'value') continue;
      const { code, message } = outcome;
      const machine = machines.findName(timer.machine) ?? '';
      effects.addEffects([{ kind: 'timer-failed', index, machine, timer: timer.id, code, message }]);
    }
  }

  #run(
    identity: Pick<CommandPosition, 'session' | 'principal' | 'seed'>,
    run: (position: CommandPosition) => CommandResult,
    call?: Call,
  ): Outcome {
    const { codec, effects, onCommand, subscriptions } = this.#options;
    const { index, ordinals, term, time } = this.#position;
    const { principal, seed, session } = identity;
    const position = { index, ordinal: this.#count++, ordinals, term, time, seed, session, principal };
    let outcome: Outcome;
    try {
      const { result, notifications } = run(position);
      for (const { key, ordinal, value } of notifications) {
        effects.addNotices(subscriptions.publish(key, { index, ordinal }, value));
      }
      outcome = { kind: 'value', value: result };
    } catch (thrown) {
      outcome = toErrorOutcome(codec, thrown);
    }
    if (call) onCommand?.(call, position, outcome);
    return outcome;
  }
}

function createSeed({ index, term }: EntryPosition, what: string): number {
  return stableHash(`${index}/${term}/${what}`);
}

type Method = (...args: readonly unknown[]) => unknown;

/** Returns the method or event that an operation refers to. */
function getMachineMember({ instance }: RegisteredMachine, { name }: Pick<Operation, 'name'>): unknown {
  return (instance as unknown as Record<string, unknown>)[name];
}

/**
 * Calls a user's method. Errors that it throws keep their message, code and data.
 *
 * @throws DecoraftError `CommandRejected` if the method throws or returns a promise.
 */
export function invoke(machine: RegisteredMachine, operation: Operation, args: readonly unknown[]): unknown {
  // Call the method by its name in this build, but use the agreed name in messages: they must be equal on all
  // replicas.
  const { name } = machine.operations.get(operation.id) ?? operation;
  return callSynchronously(machine, { name, displayName: operation.name }, args, `a @${operation.kind}`);
}

/** Like {@link invoke}, for a method that Decoraft calls by itself. */
export function invokeHook(
  machine: RegisteredMachine,
  name: 'sessionEnded',
  args: readonly unknown[],
): unknown {
  return callSynchronously(machine, { name, displayName: name }, args, 'it');
}

interface MethodName {
  readonly name: string;
  /** The name in messages. */
  readonly displayName: string;
}

function callSynchronously(
  machine: RegisteredMachine,
  { name, displayName }: MethodName,
  args: readonly unknown[],
  what: string,
): unknown {
  const where = `${machine.name}.${displayName}`;
  const result = callMethod(machine, name, args, where);
  if (!isThenable(result)) return result;
  throw new DecoraftError('CommandRejected', `${where} returned a promise: ${what} must be synchronous`);
}

function callMethod(
  machine: RegisteredMachine,
  name: string,
  args: readonly unknown[],
  where: string,
): unknown {
  try {
    const method = getMachineMember(machine, { name }) as Method;
    return forbidContext(where, () => method.apply(machine.instance, args as unknown[]));
  } catch (thrown) {
    if (thrown === ABORTED) throw thrown;
    throw new DecoraftError('CommandRejected', `${where}: ${getErrorMessage(thrown)}`, {
      cause: thrown,
      data: getErrorData(thrown),
    });
  }
}

/** The parts of an error that are sent to the caller: its message and, if present, `code` and `data`. */
function getErrorData(thrown: unknown): Readonly<Record<string, unknown>> {
  if (!(thrown instanceof Error)) return { message: String(thrown) };
  const { code, data } = thrown as { code?: unknown; data?: unknown };
  return {
    message: thrown.message,
    ...(typeof code === 'string' || typeof code === 'number' ? { code } : {}),
    ...(data === undefined ? {} : { data }),
  };
}

function isThenable(value: unknown): boolean {
  return (
    typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function'
  );
}

export interface CommandRunnerOptions {
  readonly codec: ValueCodec;
  /** Only read: events without subscribers are not even encoded. */
  readonly subscriptions: Subscriptions;
  /** Only read. */
  readonly agreement: AgreedVersions;
  /** If given, commands run twice where possible, and differences are reported here. */
  readonly onDiffered: ((differed: NondeterministicCommand) => void) | undefined;
}

/** Identifies a command, or `sessionEnded()`, which has no ID. */
export interface CommandName {
  readonly name: string;
  readonly id?: number;
}

/** Runs a command on the machine that it receives. May be called more than once. */
type Perform<Result> = (self: RegisteredMachine) => Result;

interface RunningCommand {
  readonly notifications: Notification[];
  readonly ordinals: { next: number };
  readonly onNotified: CommandRun['onNotified'];
  readonly log: UndoLog | undefined;
}

/** Runs commands of machines with their context, and collects the events that they notify. */
export class CommandRunner {
  readonly #codec: ValueCodec;
  readonly #subscriptions: Subscriptions;
  readonly #agreement: AgreedVersions;
  readonly #verifier: CommandVerifier;
  /** The running command and its events; `undefined` if none runs. */
  #running: RunningCommand | undefined;

  constructor({ agreement, codec, onDiffered, subscriptions }: CommandRunnerOptions) {
    this.#agreement = agreement;
    this.#codec = codec;
    this.#subscriptions = subscriptions;
    this.#verifier = onDiffered
      ? new DoubleExecutionVerifier(codec, onDiffered, (second) => this.bindEvents(second))
      : trustCommands;
  }

  /** Connects the events of a machine to this runner. */
  bindEvents(machine: RegisteredMachine): void {
    for (const operation of machine.operations.values()) {
      if (operation.kind === 'sub') this.#bind(machine, operation);
    }
  }

  /** Runs a command. If it throws, fields, events and timers are as before. */
  run<Result>(
    machine: RunnableVersion,
    { id, name }: CommandName,
    position: CommandPosition,
    perform: Perform<Result>,
    writes?: WriteSet,
  ): CommandExecution<Result> {
    const { atomicCommands, isTransactional, timers } = machine;
    const needsRollback = isTransactional && (id === undefined || !atomicCommands.has(id));
    const firstOrdinal = position.ordinals.next;
    try {
      return this.#verifier.run(name, { machine, timers, position }, (run) =>
        (needsRollback || (writes && isTransactional)) && run.machine === machine
          ? this.#transact(machine, run, perform, needsRollback, writes)
          : this.#perform(run, perform),
      );
    } catch (thrown) {
      if (isTransactional) {
        timers.discard();
        position.ordinals.next = firstOrdinal;
      }
      throw thrown;
    } finally {
      timers.commit(position.principal);
    }
  }

  #transact<Result>(
    machine: RunnableVersion,
    run: CommandRun,
    perform: Perform<Result>,
    needsRollback: boolean,
    writes: WriteSet | undefined,
  ): CommandExecution<Result> {
    const { ordinals } = run.position;
    const firstOrdinal = ordinals.next;
    const attempt = (log?: UndoLog): CommandExecution<Result> => {
      machine.timers.discard();
      ordinals.next = firstOrdinal;
      run.onRestarted?.();
      try {
        return this.#perform(run, perform, log);
      } catch (thrown) {
        throw thrown === ABORTED || !needsRollback ? thrown : detachError(this.#codec, thrown);
      }
    };
    return (needsRollback ? runTransaction : runObserved)(machine, attempt, writes);
  }

  #perform<Result>(run: CommandRun, perform: Perform<Result>, log?: UndoLog): CommandExecution<Result> {
    const { machine, onNotified, position, timers } = run;
    const { index, ordinal, ordinals, seed, session, term, time } = position;
    const version = this.#agreement.of(machine.id)?.agreed.version ?? 1;
    // A copy, because a command may store or change it.
    const { id, roles } = position.principal ?? ANONYMOUS;
    const principal = { id, roles: [...roles] };
    const context = { index, ordinal, term, time, version, session, principal, random: seededRandom(seed) };
    const notifications: Notification[] = [];
    this.#running = { notifications, ordinals, onNotified, log };
    try {
      const result = runWithCommandContext(machine.instance, { context, timers }, () => perform(machine));
      return { result, notifications };
    } finally {
      this.#running = undefined;
    }
  }

  #bind(machine: RegisteredMachine, operation: Operation): void {
    const where = `${machine.name}.${operation.name}`;
    const id = operation.id as OperationId;
    bindEvent(getMachineMember(machine, operation), (parameters, value) => {
      const running = this.#running;
      if (!running)
        throw new DecoraftError('InvalidArgument', `${where}: notify() was called outside of a command`);
      // Reading the event may abort the run. That must not depend on the listeners and checks of this node.
      for (const parameter of parameters) running.log?.assertReadable(parameter);
      running.log?.assertReadable(value);
      // Replicas without this event do not count it, so no replica may until the group has activated it. Until then it
      // has no subscribers, but may have local observers.
      const isCounted = this.#agreement.of(machine.id)?.operations.has(id) !== false;
      const { notifications, ordinals } = running;
      running.onNotified?.(operation.name, parameters, value);
      const ordinal = isCounted ? ordinals.next++ : ordinals.next + notifications.length;
      const notification = this.#subscriptions.encodeIfObserved(machine.id, id, () => {
        const key = subscriptionKey(machine.id, id, parameters);
        return { key, ordinal, value: this.#codec.encode(value) };
      });
      if (notification) running.notifications.push(notification);
    });
  }
}

/** A validated call. */
export interface DecodedCall {
  readonly operation: Operation;
  readonly args: readonly unknown[];
}

/**
 * Decodes and validates the arguments of a call.
 *
 * @param byContract Whether a contract hash in the call must match the table.
 * @param isCheckOnly See `CallTarget.isCheckOnly`.
 * @throws DecoraftError `Unimplemented`, `SchemaMismatch` or `InvalidArgument`
 */
export function decodeCall(
  kind: OperationKind,
  table: CallTable,
  call: Call,
  codec: ValueCodec,
  byContract: boolean,
  isCheckOnly = false,
): DecodedCall {
  const { name, operations, types } = table;
  const operation = operations.get(call.operation);
  if (!operation || operation.kind !== kind) {
    throw new DecoraftError('Unimplemented', `machine ${name} has no @${kind} with id ${call.operation}`);
  }
  const where = `${name}.${operation.name}`;
  const { args: encoded, hash } = splitContractHash(call.args);
  if (byContract) checkContract(hash, operation, types, where);
  const args = readArguments({ operation, types, where, isCheckOnly }, encoded, (bytes) =>
    codec.decode(bytes),
  );
  return { operation, args };
}
