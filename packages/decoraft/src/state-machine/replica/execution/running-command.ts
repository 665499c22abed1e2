import { ANONYMOUS, copyPrincipal, DecoraftError, NO_BYTES, rethrowFault } from '../../../base/index.js';
import type { MachineId, Operation, OperationId } from '../../../protocol/index.js';
import { type CommandContext, type Running, setRunning } from '../../api/machine.js';
import { runAsCaller } from '../../api/query-context.js';
import { findRealm, runInRealm } from '../../realm/realm.js';
import { type EntityCaller, SeededSources } from '../../realm/sources.js';
import { Digest } from '../../fields/digest.js';
import type { ApplyEffects } from '../common/entry-result.js';
import { subscriptionKey } from '../events/event-keys.js';
import type { CodePin, MachineClass } from '../machines/definition.js';
import type { ActivatedVersions } from '../machines/machine-versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { OpenTables } from './open-tables.js';
import type { Obstacles } from './obstacles.js';
import type { CommandPosition } from '../common/position.js';
import { checkReplySize } from './replies.js';
import { Requests, type SchedulingGroup } from './requests.js';

/** The reason for a run of the user's code: a command, a plain query, a live query, or a check of access. */
export type RunKind = 'cmd' | 'qry' | 'live' | 'rule';

/** Measures the runs of a method or access rule, which must not nest. Must not throw or touch the state. */
export interface CommandObserver {
  started(): void;
  ended(hasFailed: boolean): void;
}

/** Code of a machine that runs as a transaction: a `@cmd` method, or a hook such as `sessionEnded()`. */
export interface CommandMethod {
  readonly machine: RegisteredMachine;
  readonly name: string;
  /** `machine.method` */
  readonly where: string;
  /** Decodes the arguments, for the report of a fault. */
  readonly read?: ((args: Uint8Array) => readonly unknown[]) | undefined;
  readonly observer: CommandObserver | undefined;
  /**
   * Calls the method of `self`, which is the machine or a copy of it. May be called again for the same
   * command.
   *
   * @returns The encoded result.
   */
  readonly run: (self: RegisteredMachine, args: Uint8Array) => Uint8Array;
}

/** A method with the instance and the arguments of one command. */
export interface Invocation {
  readonly method: CommandMethod;
  /** `undefined` for a single machine. */
  readonly key: string | undefined;
  readonly args: Uint8Array;
}

/** An event notified by a command. */
interface Notification {
  readonly key: string;
  readonly ordinal: number;
  readonly value: Uint8Array;
}

export interface CodePins {
  /** Names the code that the group has activated, which is the same on all replicas. */
  pin(machine: MachineId, part: string): CodePin;
  /** @throws DecoraftError `SchemaMismatch` if this build lacks the code. That stops the replica. */
  load(machine: MachineId, part: string, pin: CodePin): MachineClass;
}

/** The parts of a group that a running command uses, and with it Decoraft's own base classes. */
export interface CommandGroup extends SchedulingGroup {
  readonly machines: SchedulingGroup['machines'] & { readonly activations: ActivatedVersions };
  readonly subscriptions: {
    encodeIfObserved(
      machine: MachineId,
      event: OperationId,
      encode: () => Notification,
    ): Notification | undefined;
  };
  readonly pins: CodePins;
  readonly effects: ApplyEffects;
}

/** Serves the nested calls of a method. */
export interface MethodRunner extends EntityCaller {
  /** Calls `method`. Throws if one of its nested calls has failed. */
  runMethod<Result>(method: () => Result): Result;
}

/** Receives the output of a command as the user's code has passed it, for the checks of development. */
export interface Trace {
  /** Called for each attempt. The output of earlier attempts is discarded. */
  begin(command: RunningCommand): void;
  noteEvent(event: object): void;
  noteRequest(request: object): void;
}

/** The amounts that limits and quotas count, for all instances of one attempt together. */
export class CommandTotals {
  rowCount = 0;
  rowBytes = 0;
  messageCount = 0;
  messageBytes = 0;
  messageWeight = 0;
  timerWeight = 0;
  /** Only counts the entities whose charges are exact: see `MeteredCommand`. */
  storedBytes = 0;
  entities = 0;
}

type Parts = Pick<
  RunningCommand,
  'group' | 'invocation' | 'machine' | 'obstacles' | 'outermost' | 'position' | 'tables' | 'totals' | 'trace'
>;

/**
 * The output of one attempt for one instance, apart from the fields. None of that output has an effect until its
 * `Transaction` commits.
 */
export class RunningCommand implements Running {
  /** The outermost command whose method is running. */
  static current: RunningCommand | undefined;

  readonly group: CommandGroup;
  readonly position: CommandPosition;
  readonly obstacles: Obstacles;
  readonly invocation: Invocation;
  /** The single machine, the entity, or a copy of either. */
  readonly machine: RegisteredMachine;
  readonly tables: OpenTables | undefined;
  readonly totals: CommandTotals;
  readonly trace: Trace | undefined;
  /** Set for a nested command. The outermost one has the events and the random numbers of all. */
  readonly outermost: RunningCommand | undefined;

  /** The commands of the other entities that this one has changed, directly or not. */
  readonly nested: RunningCommand[] = [];
  result: Uint8Array = NO_BYTES;
  /** `undefined` until the command uses timers or messages. */
  requests: Requests | undefined;
  /** The events that have subscribers. */
  readonly notifications: Notification[] = [];
  /** The number of positions that its events take, including the events without subscribers. */
  eventCount = 0;
  isDestroyed = false;
  /** Set if the command has called {@link declareOwner}. */
  newOwner: string | undefined;
  #eventDigest: Digest | undefined;
  #context: CommandContext | undefined;

  constructor(parts: Parts) {
    this.group = parts.group;
    this.position = parts.position;
    this.obstacles = parts.obstacles;
    this.invocation = parts.invocation;
    this.machine = parts.machine;
    this.tables = parts.tables;
    this.totals = parts.totals;
    this.trace = parts.trace;
    this.outermost = parts.outermost;
  }

  get timers(): Requests {
    return (this.requests ??= new Requests(this));
  }

  /** Created on first use: most commands never read it. */
  get context(): CommandContext {
    return (this.#context ??= this.outermost?.context ?? this.#createContext());
  }

  /** Calls the method, with the context, the tables and the random numbers of this command. Throws what it throws. */
  run(entities: MethodRunner | undefined): void {
    const { machine, position, tables } = this;
    const { args, method } = this.invocation;
    const { instance } = machine;
    const sources = new SeededSources(position, () => position.time, entities);
    const invoke = (): Uint8Array => method.run(machine, args);
    const call = (): Uint8Array =>
      runInRealm(findRealm(instance), sources, entities ? () => entities.runMethod(invoke) : invoke);
    this.trace?.begin(this);
    RunningCommand.current = this;
    setRunning(instance, this);
    try {
      this.result = runAsCaller(undefined, tables ? () => tables.run(instance, call) : call);
    } finally {
      RunningCommand.current = undefined;
      setRunning(instance, undefined);
    }
    // The result may have run code of the user, such as a getter.
    rethrowFault();
    if (position.message?.reply)
      checkReplySize(this.result, `the result of ${method.where}`, position.semantics);
  }

  /** @param source The machine or entity that has the event. */
  notify(source: RegisteredMachine, event: Operation, parameters: readonly unknown[], value: unknown): void {
    const { codec, machines, subscriptions } = this.group;
    const id = event.id as OperationId;
    // Whether the command fails or runs again must not depend on who listens.
    const encoded = source.isTransactional ? codec.encode(value) : undefined;
    const encodedParameters = encoded && parameters.length > 0 ? codec.encode(parameters) : NO_BYTES;
    // Replicas without this event do not count it, so no replica may until the group has activated it.
    // Until then it has no subscribers, but may have local observers.
    const isCounted = machines.activations.of(source.id)?.operations.has(id) !== false;
    const ordinal =
      this.position.ordinals.next + this.eventCount + (isCounted ? 0 : this.notifications.length);
    if (isCounted) {
      this.eventCount += 1;
      this.#eventDigest ??= new Digest();
      this.#eventDigest
        .addWord(id)
        .addBytes(encodedParameters)
        .addBytes(encoded ?? NO_BYTES);
    }
    this.trace?.noteEvent({ event: event.name, parameters, value });
    const notification = subscriptions.encodeIfObserved(source.id, id, () => {
      const key = subscriptionKey(
        source.id,
        id,
        source.key === undefined ? parameters : [source.key, ...parameters],
      );
      return { key, ordinal, value: encoded ?? codec.encode(value) };
    });
    if (notification) this.notifications.push(notification);
  }

  destroy(): void {
    const { key, name } = this.machine;
    if (key === undefined)
      throw new DecoraftError(
        'InvalidArgument',
        `destroy() removes an entity, but ${name} is a single machine; register it with entities(…)`,
      );
    this.isDestroyed = true;
  }

  declareOwner(owner: string): void {
    this.newOwner = owner;
  }

  /** Adds the output to a digest. Fields and rows are added where they are stored. */
  addOutputTo(digest: Digest): void {
    digest.addBytes(this.result).addWord(Number(this.isDestroyed));
    if (this.#eventDigest) digest.addWord(this.#eventDigest.value);
    if (this.newOwner !== undefined) digest.addText(this.newOwner);
    this.requests?.addRequestsTo(digest);
  }

  #createContext(): CommandContext {
    const { position } = this;
    const { index, ordinal, session, term, time } = position;
    const principal = copyPrincipal(position.principal ?? ANONYMOUS);
    const { random, randomUUID } = position.semantics.commands.createRandom(position.seed, index, ordinal);
    return { index, ordinal, term, time, session, principal, random, randomUUID };
  }
}
