/** The state of a running command, and its changes to each instance. `pipeline.ts` has the overview. */
import { ANONYMOUS, copyPrincipal, DecoraftError, type LoggedPrincipal, NO_BYTES } from '../../base/index.js';
import { isBriefSession, type Operation, type OperationId, type SessionId } from '../../protocol/index.js';
import type { CommandContext, Running } from '../api/machine.js';
import { Digest } from '../fields/digest.js';
import type { CommandCause, Message } from '../entry/delivery.js';
import type { Shortage } from '../entry/shortage.js';
import type { CommandPosition } from '../entry/position.js';
import type { NotifyingCommand } from '../events/bind-events.js';
import { checkEvent } from '../events/checked-event.js';
import { subscriptionKey } from '../events/event-keys.js';
import type { CommandMethod, InstanceCall } from '../instances/command-method.js';
import type { ObstructedCommand } from '../quotas/obstacles.js';
import type { OpenTables } from '../instances/open-tables.js';
import { Requests } from './requests.js';
import type { UserCall } from '../supervision/user-calls.js';
import type { BoundOperation } from '../instances/operation.js';
import type { Semantics } from '../semantics/versions.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { CommandMeter } from '../seams/seams.js';
import { RowChanges } from '../store/row-changes.js';
import type { CommandGroup } from './group.js';
import { type ProtectedFields, UNPROTECTED } from './protect-fields.js';
import type { RecordChange } from './records.js';

interface Notification {
  readonly key: string;
  readonly ordinal: number;
  readonly value: Uint8Array;
}

/** The amounts that limits and quotas count, for all instances together. */
class Totals {
  messageCount = 0;
  messageBytes = 0;
  messageWeight = 0;
  timerWeight = 0;
  storedBytes = 0;
  entities = 0;
  machineBytes = 0;
  /** Includes the events without subscribers. */
  eventBytes = 0;
}

/**
 * One command, from its admission to its reply. The interfaces that it implements document most members.
 * Before the commit, only the fields of its instances have changed: all other changes are collected here.
 */
export class Command implements ObstructedCommand, InstanceCall, UserCall {
  readonly group: CommandGroup;

  // Its place in the log.
  readonly index: number;
  readonly indexOffset: number;
  readonly ordinal: number;
  readonly term: number;
  readonly time: number;
  readonly cause: CommandCause;
  readonly session: SessionId | undefined;
  readonly principal: LoggedPrincipal | undefined;
  readonly seed: Uint8Array;
  readonly semantics: Semantics;
  readonly ordinals: { next: number };
  readonly message: Partial<Message> | undefined;
  readonly hasFullLimit: boolean | undefined;

  // Its call, from the admission on.
  operation!: CommandMethod;
  method = '';
  /** At first the machine that has the method. Once the instance is ready to run, the single machine or the entity. */
  machine!: RegisteredMachine;
  key: string | undefined;
  args: Uint8Array = NO_BYTES;
  #decodedArguments: readonly unknown[] | undefined;

  // The errors and limits that it has hit. These outlast a rollback.
  transientError: DecoraftError | undefined;
  shortage: Shortage | undefined;
  debt: Shortage | undefined;
  cleanup: ObstructedCommand['cleanup'];
  nextPayer: string | undefined;
  needsLease = false;
  canRollBack = true;
  /** False if the command has failed before its instance was ready to run. */
  hasBegun = false;

  // The changes of its latest run.
  /** Whether instances roll back with undo logs, instead of checkpoints (copies of their state). */
  hasLogs = false;
  /** Called before the first nested command on each other entity. */
  onJoined: ((entity: RegisteredMachine) => void) | undefined;
  /** The instance of the command, and then the entities whose commands it has called. */
  instances: InstanceChange[] = [];
  /** The first of these, once a run has begun. */
  first!: InstanceChange;
  /** The rows of all their tables and indexes. */
  rows = new RowChanges();
  /** The events that have subscribers. */
  events: Notification[] = [];
  /** The number of positions that the events take, and their digest. Both include the events without subscribers. */
  eventCount = 0;
  eventDigest: Digest | undefined;
  result: Uint8Array = NO_BYTES;
  totals = new Totals();
  #context: CommandContext | undefined;

  constructor(group: CommandGroup, position: CommandPosition) {
    this.group = group;
    this.index = position.index;
    this.indexOffset = position.indexOffset;
    this.ordinal = position.ordinal;
    this.term = position.term;
    this.time = position.time;
    this.cause = position.cause;
    this.session = position.session;
    this.principal = position.principal;
    this.seed = position.seed;
    this.semantics = position.semantics;
    this.ordinals = position.ordinals;
    this.message = position.message;
    this.hasFullLimit = position.hasFullLimit;
    this.onJoined = group.options.beforeNestedChange;
  }

  admit(operation: CommandMethod, key: string | undefined, args: Uint8Array): this {
    this.operation = operation;
    this.method = operation.where;
    this.machine = operation.machine;
    this.key = key;
    this.args = args;
    return this;
  }

  /** Like {@link admit}, for a `@cmd` method, whose arguments begin with the key. Throws like `BoundOperation.read`. */
  admitBound(operation: BoundOperation, args: Uint8Array): this {
    this.#decodedArguments = operation.instances.keys && operation.read(args);
    return this.admit(operation, this.#decodedArguments?.[0] as string | undefined, args);
  }

  /** Returns the arguments that {@link admitBound} has decoded, but only once: a method may keep or change them. */
  takeDecodedArguments(): readonly unknown[] | undefined {
    const decoded = this.#decodedArguments;
    this.#decodedArguments = undefined;
    return decoded;
  }

  /** Whether an undo log could not record the run, so that the command must run again without logs. */
  get isAborted(): boolean {
    return this.instances.some(({ fields }) => fields.log?.isAborted);
  }

  /** Created on first use: most commands never read it. */
  get context(): CommandContext {
    return (this.#context ??= createContext(this));
  }

  /** False for a command without rollback: the leader has checked whether that needs a lease (`lease-checks.ts`). */
  get isInBriefSession(): boolean {
    return this.session !== undefined && isBriefSession(this.session) && this.canRollBack;
  }

  /** @param call The first command on the instance. */
  add(call: InstanceCall): InstanceChange {
    const change = new InstanceChange(this, call);
    if (this.instances.push(change) === 1) this.first = change;
    return change;
  }

  /** Must precede each run. The fields that an earlier run has changed must have been rolled back. */
  discardChanges(): void {
    if (this.instances.length === 0) return;
    this.instances = [];
    this.rows = new RowChanges();
    this.events = [];
    this.eventCount = 0;
    this.eventDigest = undefined;
    this.result = NO_BYTES;
    this.totals = new Totals();
    this.#context = undefined;
  }

  /**
   * Returns a digest of all that a commit would store or publish. Must follow `prepare`, and precede the
   * commit. Unlike `CallDigest`, this digest is never stored, so its computation may change.
   */
  digestChanges(): number {
    const digest = new Digest().addBytes(this.result).addWord(this.eventDigest?.value ?? 0);
    this.rows.addTo(digest);
    for (const { fields, isDestroyed, machine, newOwner, requests } of this.instances) {
      const receivers = requests?.messages.map(({ key, range }) => [key, range]);
      digest.addText(JSON.stringify([machine.id, machine.key, isDestroyed, newOwner, receivers]));
      if (fields.log) fields.log.addPendingWritesTo(digest);
      else fields.addChangesTo(digest);
      requests?.addRequestsTo(digest);
    }
    return digest.value;
  }
}

/** The changes of one instance during one run, by all commands called on it. Implements their `notify` and so on. */
export class InstanceChange implements Running, NotifyingCommand {
  readonly command: Command;
  readonly group: CommandGroup;
  /** The first command on this instance, and the size of its arguments. */
  readonly operation: CommandMethod;
  readonly argumentBytes: number;
  /** Whether another entity has called that command with `ref`. */
  readonly isNested: boolean;
  /** The single machine, the entity, or a copy of either. */
  machine: RegisteredMachine;

  fields: ProtectedFields = UNPROTECTED;
  /** Whether {@link fields} can no longer roll back. */
  hasFinalFields = false;
  readonly tables: OpenTables | undefined;
  /** `undefined` until a command uses timers or messages. */
  requests: Requests | undefined;
  /** The index entries and charges of an entity. */
  record: RecordChange | undefined;
  /** The charges of a single machine. */
  meter: CommandMeter | undefined;
  isDestroyed = false;
  /** Set if a command has called {@link declareOwner}. */
  newOwner: string | undefined;

  constructor(command: Command, { args, machine, operation }: InstanceCall) {
    this.command = command;
    this.group = command.group;
    this.operation = operation;
    this.argumentBytes = args.length;
    this.isNested = command.instances.length > 0;
    this.machine = machine;
    this.tables = command.group.tables.open(machine, command.rows);
  }

  get context(): CommandContext {
    return this.command.context;
  }

  get timers(): Requests {
    return (this.requests ??= new Requests(this));
  }

  notify(source: RegisteredMachine, event: Operation, parameters: readonly unknown[], value: unknown): void {
    const { command } = this;
    const { codec, machines, subscriptions } = this.group;
    const id = event.id as OperationId;
    const isWanted = subscriptions.isWanted(source.id, id);
    // Check even without subscribers: whether the command fails or runs again must not depend on them.
    const checked = checkEvent(command, codec, { parameters, value, isWanted });
    // Count an event only once the group has activated it, because replicas whose build lacks it cannot count
    // it. Until then it has no subscribers, but may have local observers.
    const isCounted = machines.activations.of(source.id)?.operations.has(id) !== false;
    const ordinal = command.ordinals.next + command.eventCount + (isCounted ? 0 : command.events.length);
    if (isCounted) {
      command.eventCount += 1;
      command.totals.eventBytes += checked.bytes;
      checked.addTo((command.eventDigest ??= new Digest()).addWord(id));
    }
    if (!isWanted) return;
    const notification = subscriptions.encodeFor(source.id, id, () => {
      const all = source.key === undefined ? checked.parameters : [source.key, ...checked.parameters];
      return { key: subscriptionKey(source.id, id, all), ordinal, value: checked.encode() };
    });
    if (notification) command.events.push(notification);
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
}

function createContext(command: Command): CommandContext {
  const { index, indexOffset, ordinal, session, term, time } = command;
  const principal = copyPrincipal(command.principal ?? ANONYMOUS);
  const { random, randomUUID } = command.semantics.commands.createRandom(command.seed, index, ordinal);
  const context = { index: index + indexOffset, ordinal, term, time, session, principal, random, randomUUID };
  if (!command.isInBriefSession) return context;
  const readSession = (): SessionId | undefined => {
    command.needsLease = true;
    return session;
  };
  return Object.defineProperty(context, 'session', { get: readSession });
}
