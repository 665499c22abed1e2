import { DecoraftError, getErrorMessageWithoutCode, type Principal } from '../../base/index.js';
import {
  checkArguments,
  checkEntityKey,
  type MachineId,
  type OperationId,
  type TimerId,
} from '../../protocol/index.js';
import type { RequestedTimer, TimerScheduler, ValueCodec } from '../api/machine.js';
import type { CallTable, RegisteredMachine } from './machines/registration.js';
import type { Timer, Timers, TimerStore } from './timers.js';

/** A machine that receives a message, in this group or in another. */
export interface Receiver extends CallTable, Pick<RegisteredMachine, 'id'> {
  readonly entityOptions?: RegisteredMachine['entityOptions'];
}

/** The parts of a group that its commands need to schedule timers and send messages. */
export interface SchedulingGroup {
  readonly timers: Timers;
  readonly codec: ValueCodec;
  /** Returns the activated operations of a machine, if any. They validate the arguments. */
  readonly findActivated: (machine: MachineId) => CallTable | undefined;
  /** @throws DecoraftError `NotFound` unless the group runs a machine of this name. */
  readonly getReceiver: (name: string) => Receiver;
  /** See `Ownership.assertCanSend`. */
  readonly assertCanSend: (key: string | undefined) => void;
}

/**
 * Schedules and cancels timers for the commands of one machine or entity, and validates their arguments at
 * run time. A message is a timer of another machine. Requests take effect at {@link commit}.
 */
export class MachineTimerScheduler implements TimerScheduler {
  readonly #machine: RegisteredMachine;
  readonly #group: SchedulingGroup;
  readonly #own: TimerStore;
  /** The requests of the running command, in order: a timer to add or an ID to cancel. */
  #requests: (Omit<Timer, 'id'> | TimerId)[] = [];
  #messages: Omit<Timer, 'id'>[] = [];
  #addedCount = 0;
  #cancelled: Set<TimerId> | undefined;

  /** @param own Holds the timers of an entity. */
  constructor(machine: RegisteredMachine, group: SchedulingGroup, own: TimerStore = group.timers) {
    this.#machine = machine;
    this.#group = group;
    this.#own = own;
  }

  /** A message has no ID: the result is 0. */
  schedule(nowMs: number, request: RequestedTimer): TimerId {
    const { delayMs, isReserved = false, to } = request;
    if (!Number.isFinite(delayMs) || delayMs < 0) {
      throw new DecoraftError(
        'InvalidArgument',
        `schedule: delayMs must be a finite number of at least 0, got ${String(delayMs)}`,
      );
    }
    const { getReceiver, timers } = this.#group;
    const receiver = to ? getReceiver(to.machine) : this.#machine;
    const timer = {
      ...this.#createCall(receiver, (to ?? this.#machine).key, request),
      dueMs: nowMs + delayMs,
    };
    if (to) this.#group.assertCanSend(to.key);
    const store = to ? timers : this.#own;
    const ownCount = store === this.#own ? this.#addedCount - (this.#cancelled?.size ?? 0) : 0;
    store.assertBelowLimit(ownCount + (store === timers ? this.#messages.length : 0), isReserved);
    (to ? this.#messages : this.#requests).push(timer);
    return (to ? 0 : this.#own.getNextId(receiver.id) + this.#addedCount++) as TimerId;
  }

  cancel(id: TimerId): boolean {
    const nextId = this.#own.getNextId(this.#machine.id);
    const isAdded = Number.isInteger(id) && id >= nextId && id < nextId + this.#addedCount;
    if (this.#cancelled?.has(id) || !(isAdded || this.#own.isPending(this.#machine.id, id))) return false;
    (this.#cancelled ??= new Set()).add(id);
    this.#requests.push(id);
    return true;
  }

  /**
   * The arguments of the running command's messages, and of its timers that do not replace a cancelled one.
   */
  get requestedArguments(): readonly Uint8Array[] {
    const timers = this.#requests.filter((request) => typeof request === 'object');
    return [...timers.slice(this.#cancelled?.size), ...this.#messages].map(({ args }) => args);
  }

  commit(principal: Principal | undefined): void {
    for (const request of this.#requests) {
      if (typeof request === 'object') this.#own.add(principal ? { ...request, principal } : request);
      else this.#own.cancel(this.#machine.id, request);
    }
    // Last, because a message to the machine itself takes one of its IDs.
    for (const message of this.#messages)
      this.#group.timers.add(principal ? { ...message, principal } : message);
    this.discard();
  }

  discard(): void {
    if (this.#requests.length + this.#messages.length === 0) return;
    this.#requests = [];
    this.#messages = [];
    this.#addedCount = 0;
    this.#cancelled = undefined;
  }

  #createCall(
    receiver: Receiver,
    key: string | undefined,
    { args, method, to }: RequestedTimer,
  ): Omit<Timer, 'dueMs' | 'id'> {
    const { id: machine, name, operations } = receiver;
    const verb = to ? 'send' : 'schedule';
    const refuse = (problem: string): never => {
      throw new DecoraftError('InvalidArgument', `${verb}: ${problem}`);
    };
    if (receiver.entityOptions) checkEntityKey(name, key);
    else if (key !== undefined) refuse(`${name} is a single machine; omit the key ${key}`);
    const { id } =
      [...operations.values()].find((each) => each.kind === 'cmd' && each.name === method) ??
      refuse(`machine ${name} has no @cmd ${method}`);
    const table = this.#group.findActivated(machine) ?? receiver;
    const operation =
      table.operations.get(id) ??
      refuse(
        `the group has not agreed on ${name}.${method}; raise the version of ${this.#machine.name}, because an existing command now calls it`,
      );
    const where = `${name}.${operation.name}`;
    const all = key === undefined ? args : [key, ...args];
    checkArguments(operation, table.types, all, where);
    try {
      return { machine, operation: id as OperationId, args: this.#group.codec.encode(all) };
    } catch (cause) {
      const message = `${verb} ${where}: the arguments cannot be encoded: ${getErrorMessageWithoutCode(cause)}`;
      throw new DecoraftError('InvalidArgument', message, { cause });
    }
  }
}
