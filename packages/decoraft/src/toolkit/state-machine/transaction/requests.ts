import {
  DecoraftError,
  getErrorMessageWithoutCode,
  getUser,
  type LoggedPrincipal,
  NO_BYTES,
  withoutQuotas,
} from '../../base/index.js';
import {
  type Call,
  checkArguments,
  checkEntityKey,
  type MachineId,
  type Operation,
  type OperationId,
  operationId,
  type RangeSelection,
  type TimerId,
  toJson,
} from '../../protocol/index.js';
import type { RequestedTimer, TimerScheduler, ValueCodec } from '../api/machine.js';
import type { Digest } from '../fields/digest.js';
import { getRules } from '../realm/realm.js';
import { attribute, type Caller, type Requester } from '../timers/attribution.js';
import { type Claimant, demand, noteShortage, type ObstructedCommand } from '../quotas/obstacles.js';
import type { Sending } from '../quotas/debts.js';
import {
  type Address,
  type Delivery,
  type EntityRange,
  type NewMessage,
  weighCall,
} from '../entry/delivery.js';
import type { CallTable, RegisteredMachine } from '../machines/registration.js';
import { getUnusedTimerId, type Timer, type Timers, type TimerStore } from '../timers/timers.js';
import type { Receiver } from '../registry/machine-registry.js';
import type { QuotaNeed, Shortage } from '../entry/shortage.js';

/** The parts of a group that its commands need to schedule timers and send messages. */
interface SchedulingGroup {
  readonly timers: Timers;
  readonly codec: ValueCodec;
  readonly machines: {
    /** Returns the activated operations of a machine, if any. They validate the arguments. */
    findTable(machine: MachineId): CallTable | undefined;
    /** @throws DecoraftError `NotFound` unless the group runs a machine of this name. */
    getReceiver(name: string): Receiver;
    getInstances(machine: MachineId): {
      readonly keys?: { readonly ranges: { create(selection: RangeSelection): EntityRange } };
    };
    /** @throws DecoraftError `NotFound` if an operator has removed the machine. */
    assertNameNotRemoved(name: string): void;
  };
  readonly messages: Delivery;
  /** See `GroupLedger`. */
  readonly quotas: {
    findShortage(
      command: Claimant,
      holding: QuotaNeed['holding'],
      added: number,
      store?: TimerStore,
    ): Shortage | undefined;
    findDebt(command: Claimant, sending: Sending): Shortage | undefined;
  };
}

/** The members of `InstanceChange` that its requests use. */
interface RequestingInstance {
  readonly group: SchedulingGroup;
  readonly machine: RegisteredMachine;
  readonly isNested: boolean;
  readonly newOwner: string | undefined;
  readonly command: ObstructedCommand & {
    readonly totals: Record<'messageBytes' | 'messageCount' | 'messageWeight' | 'timerWeight', number>;
  };
}

/**
 * Collects the timers and messages of one running command, and validates their arguments. They only take effect at
 * {@link commit} and {@link post}, so a rollback just drops this object.
 */
export class Requests implements TimerScheduler, Requester {
  readonly #change: RequestingInstance;
  readonly #machine: RegisteredMachine;
  readonly #group: SchedulingGroup;
  readonly #own: TimerStore;
  /** The timers that the running command has scheduled, in order. */
  readonly #added: Omit<Timer, 'id'>[] = [];
  /** The ID of the first timer in {@link #added}. */
  #firstId = 0 as TimerId;
  readonly #messages: NewMessage[] = [];
  /** The weight of {@link #added}. */
  #timerWeight = 0;
  #cancelledWeight = 0;
  #cancelled: Set<TimerId> | undefined;

  constructor(change: RequestingInstance) {
    const { group, machine } = change;
    this.#change = change;
    this.#machine = machine;
    this.#group = group;
    this.#own = machine.timerStore ?? group.timers;
  }

  get declaredOwner(): string | undefined {
    return this.#change.newOwner ?? this.#own.declaredOwner;
  }

  isOnlyUsedBy(user: string): boolean {
    return this.#own.isOnlyUsedBy?.(user) === true;
  }

  formatAddress(): string {
    return this.#group.messages.formatAddress(this.#address);
  }

  /** A message has no ID: the result is 0. */
  schedule(nowMs: number, request: RequestedTimer): TimerId {
    const { delayMs, isReserved = false, to } = request;
    const { command } = this.#change;
    if (!Number.isFinite(delayMs)) {
      throw new DecoraftError(
        'InvalidArgument',
        `schedule: delayMs must be a finite number, got ${String(delayMs)}`,
      );
    }
    if (to) {
      this.#send(to, request);
      return 0 as TimerId;
    }
    const { id, key } = this.#machine;
    const claimant = getClaimant(this.#change, request);
    const attributed = attribute(claimant, this, request);
    // A reserved timer works for all users of its machine, so it neither counts nor waits for one.
    const principal = isReserved ? withoutQuotas(attributed) : attributed;
    const call = this.#createCall(this.#machine, key, request);
    const uncommitted = this.#added.length - (this.#cancelled?.size ?? 0);
    noteShortage(command, this.#own.findShortage(uncommitted, claimant.cause, isReserved ? id : undefined));
    if (principal?.quotas) this.#chargeTimer(claimant, principal, weighCall(call));
    // A time that has passed counts as now. Otherwise a caller could put its timers before all that are overdue.
    const dueMs = nowMs + Math.max(0, delayMs);
    if (this.#added.length === 0) this.#firstId = this.#chooseFirstId(nowMs);
    this.#added.push({ ...call, dueMs, ...(principal && { principal }) });
    return (this.#firstId + this.#added.length - 1) as TimerId;
  }

  /** A restore takes the next ID back, but not the time. So from version 3 of the rules on, no ID names two timers. */
  #chooseFirstId(nowMs: number): TimerId {
    const { id, instance } = this.#machine;
    const nextId = this.#own.getNextId(id);
    return getRules(instance) >= 3 ? (Math.max(nextId, getUnusedTimerId(nowMs)) as TimerId) : nextId;
  }

  #chargeTimer(claimant: Claimant, payer: LoggedPrincipal, addedWeight: number): void {
    const { quotas } = this.#group;
    const { command } = this.#change;
    const { totals } = command;
    const hasOtherPayer = payer.id !== claimant.principal?.id;
    const claim = hasOtherPayer ? { ...claimant, principal: payer } : claimant;
    // A cancelled timer only makes room in the quota that has paid for it.
    const weight = this.#timerWeight + addedWeight - (hasOtherPayer ? 0 : this.#cancelledWeight);
    const place = this.#machine.key === undefined ? 'machineTimers' : 'entityTimers';
    const inOtherInstances = totals.timerWeight - this.#timerWeight;
    const shortage =
      quotas.findShortage(claim, 'timers', weight + inOtherInstances) ??
      quotas.findShortage(claim, place, weight, this.#own);
    if (hasOtherPayer) command.nextPayer = shortage ? undefined : payer.id;
    noteShortage(command, shortage);
    this.#timerWeight += addedWeight;
    totals.timerWeight += addedWeight;
  }

  cancel(id: TimerId): boolean {
    const { messages } = this.#group;
    const { command } = this.#change;
    if (!Number.isInteger(id) || this.#cancelled?.has(id)) return false;
    const timer =
      this.#added[id - this.#firstId] ??
      this.#own.find(this.#machine.id, id) ??
      messages.findTimer(this.#address, id);
    if (!timer) return false;
    (this.#cancelled ??= new Set()).add(id);
    if (getUser(timer.principal) === getUser(command.principal)) this.#cancelledWeight += weighCall(timer);
    return true;
  }

  /**
   * The arguments of the running command's messages, and of its timers that do not replace a cancelled one.
   */
  get requestedArguments(): readonly Uint8Array[] {
    return [...this.#added.slice(this.#cancelled?.size), ...this.#messages].map(({ args }) => args);
  }

  /** The messages that the running command has sent. */
  get messages(): readonly NewMessage[] {
    return this.#messages;
  }

  /** Adds the timers, cancellations and messages of the running command to a digest. */
  addRequestsTo(digest: Digest): void {
    for (const { args, dueMs, operation } of this.#added)
      digest.addNumber(dueMs).addWord(operation).addBytes(args);
    for (const { args, machine, operation } of this.#messages)
      digest.addWord(machine).addWord(operation).addBytes(args);
    if (!this.#cancelled) return;
    // The order has no effect.
    for (const id of [...this.#cancelled].toSorted((one, other) => one - other)) digest.addNumber(id);
  }

  commit(): void {
    const { messages } = this.#group;
    if (this.#added.length > 0) this.#own.adopt(this.#machine.id, [], this.#firstId);
    for (const timer of this.#added) this.#own.add(timer);
    this.#cancelled?.forEach((id) => {
      if (!this.#own.cancel(this.#machine.id, id)) messages.cancelTimers(this.#address, id);
    });
  }

  /** Must follow the commit of all entities, because a range skips those that are created later. */
  post(): void {
    if (this.#messages.length > 0) this.#group.messages.send(this.#messages, this.#address);
  }

  get #address(): Address {
    return { machine: this.#machine.id, key: this.#machine.key };
  }

  #send(to: NonNullable<RequestedTimer['to']>, request: RequestedTimer): void {
    const { key, machine } = to;
    const { machines, messages, quotas } = this.#group;
    const { command } = this.#change;
    const { totals } = command;
    // This error is not transient: a letter that waited for a removed machine would block its mailbox.
    machines.assertNameNotRemoved(machine);
    const receiver = demand(command, () => machines.getReceiver(machine));
    const claimant = getClaimant(this.#change, request);
    const range = to.each && this.#createRange(receiver, to.each);
    const message = Object.assign(this.#createCall(receiver, range ? toJson(to.each) : key, request), {
      key,
      range,
      principal: attribute(claimant, this, request),
      reply:
        request.reply &&
        Object.assign(this.#createCall(this.#machine, this.#machine.key, request.reply), this.#address, {
          isDeferred: request.reply.isDeferred,
        }),
      isGuarded: request.isGuarded,
    });
    const uncommitted = { count: totals.messageCount + 1, bytes: totals.messageBytes + message.args.length };
    const weight = totals.messageWeight + weighCall(message);
    noteShortage(command, messages.findShortage(message, uncommitted, claimant.cause, this.#address));
    noteShortage(command, quotas.findShortage(claimant, 'messages', weight));
    if (claimant.principal?.quotas && command.canRollBack)
      command.debt ??= quotas.findDebt(claimant, {
        argumentBytes: message.args.length,
        totalWeight: weight,
        addsData: receiver.addsData?.get(request.method),
      });
    // After a shortage, the command only continues to be measured, so its arguments need not take memory.
    this.#messages.push(command.shortage ? { ...message, args: NO_BYTES } : message);
    totals.messageCount = uncommitted.count;
    totals.messageBytes = uncommitted.bytes;
    totals.messageWeight = weight;
  }

  #createRange({ hasKeys, id, name }: Receiver, selection: RangeSelection): EntityRange {
    if (hasKeys) return this.#group.machines.getInstances(id).keys!.ranges.create(selection);
    throw new DecoraftError('InvalidArgument', `sendEach: ${name} is a single machine; use this.send`);
  }

  /** @param key For a range, its description. */
  #createCall(
    receiver: Receiver,
    key: string | undefined,
    { args, method, to }: Omit<RequestedTimer, 'delayMs'>,
  ): Call {
    const { id: machine, name } = receiver;
    const verb = to ? 'send' : 'schedule';
    const refuse = (problem: string): never => {
      throw new DecoraftError('InvalidArgument', `${verb}: ${problem}`);
    };
    if (receiver.hasKeys && !to?.each) checkEntityKey(name, key);
    if (!receiver.hasKeys && key !== undefined) refuse(`${name} is a single machine; omit the key ${key}`);
    const table = this.#group.machines.findTable(machine) ?? receiver;
    // The ID comes from the code of the caller: the receiver may have another name in each build.
    const id = to ? operationId(to.firstName) : findCommand(receiver, method)?.id;
    const missing = (): never => refuse(`machine ${name} has no @cmd ${method}`);
    // The receiver may get the command with a release that is not active yet.
    const operation =
      table.operations.get(id ?? missing()) ??
      findCommand(table, method) ??
      demand(this.#change.command, missing);
    if (operation.kind !== 'cmd') missing();
    const where = `${name}.${operation.name}`;
    const all = key === undefined ? args : [key, ...args];
    let encoded: Uint8Array;
    try {
      encoded = this.#group.codec.encode(all);
    } catch (cause) {
      const message = `${verb} ${where}: the arguments cannot be encoded: ${getErrorMessageWithoutCode(cause)}`;
      throw new DecoraftError('InvalidArgument', message, { cause });
    }
    // Second, because only the codec limits the work for cycles and shared objects.
    checkArguments(operation, table.types, all, where);
    return { machine, operation: operation.id as OperationId, args: encoded };
  }
}

/** Returns the principal and the cause that count for a request. A workflow may name another principal. */
function getClaimant(
  { command: { cause, cleanup, principal, semantics }, isNested }: RequestingInstance,
  { onBehalfOf }: RequestedTimer,
): Claimant & Caller & Pick<ObstructedCommand, 'semantics'> {
  if (onBehalfOf && !isNested)
    return { cause: 'message', cleanup, isNested, principal: onBehalfOf, semantics };
  return { cause, cleanup, isNested, principal, semantics };
}

function findCommand({ operations }: CallTable, name: string): Operation | undefined {
  return [...operations.values()].find((each) => each.kind === 'cmd' && each.name === name);
}
