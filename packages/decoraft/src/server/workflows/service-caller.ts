import {
  ANONYMOUS,
  type Clock,
  copyPrincipal,
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  hasCode,
  keyToBytes,
  type Logger,
  type Principal,
  sleep,
} from '../../base/index.js';
import { type MachineId, operationId, RESUME, type ServiceReplyProposal } from '../../protocol/index.js';
import { encodeValue } from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import { isFinalError } from '../../service/index.js';
import {
  checkReplySize,
  getUser,
  isReady,
  type Replica,
  type ReplyKind,
  type ServiceCall,
} from '../../state-machine/index.js';
import { CallSlots } from './call-slots.js';

/** The calls of one service that a group has in flight. */
const MAX_CALLS = 256;
const REPLY_RETRY_MS = 1_000;
const MAX_REASON_LENGTH = 500;

export interface ServiceCallerOptions {
  readonly workflows: Replica['workflows'];
  readonly server: Pick<RpcServer, 'callLocally' | 'getAccount' | 'getMaxConcurrentCalls'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Appends an entry. Resolves when it has been applied, and rejects with its error. */
  readonly propose: (proposal: ServiceReplyProposal, principal: Principal | undefined) => Promise<void>;
  /** Requests a call of `dispatch`. */
  readonly onWork: () => void;
}

/** One attempt of a service step. */
interface Attempt {
  readonly machine: MachineId;
  readonly id: string;
  readonly uuid: string;
  readonly step: number;
  readonly call: ServiceCall;
  readonly principal: Principal | undefined;
  readonly user: string | undefined;
}

/**
 * Performs the service steps of a group's workflows, for one term of its leader. Nothing here must survive: the next
 * leader finds every step without a logged outcome, and repeats it with the same idempotency key.
 */
export class ServiceCaller {
  readonly #options: ServiceCallerOptions;
  readonly #stopped = new AbortController();
  readonly #slots = new Map<string, CallSlots>();
  /** The idempotency keys of the attempts whose outcomes have not been applied yet. */
  readonly #inFlight = new Set<string>();
  readonly #changed = new Map<MachineId, Set<string>>();
  #needsScan = true;

  constructor(options: ServiceCallerOptions) {
    this.#options = options;
    for (const machine of options.workflows.machines) this.#changed.set(machine, new Set());
  }

  /** Must be called for each command, so that its service steps begin without a scan. */
  noteChange(machine: MachineId, key: string | undefined): void {
    if (this.#changed.get(machine)?.add(key!)) this.#options.onWork();
  }

  /** Must be called regularly, so that a few free places do not stay unused. */
  maintain(): void {
    for (const slots of this.#slots.values()) this.#needsScan ||= slots.hasBacklog;
    this.#options.onWork();
  }

  /** Begins the attempts that have room. Reads the replica, so no command may be running. */
  dispatch(): void {
    if (this.#needsScan) this.#scan();
    for (const [machine, ids] of this.#changed) {
      for (const id of ids) if (ids.delete(id)) this.#visit(machine, id);
    }
  }

  /** Aborts the signals of all attempts. */
  stop(): void {
    this.#stopped.abort(
      new DecoraftError('Cancelled', 'this node no longer leads; the next leader repeats the step'),
    );
  }

  #scan(): void {
    const { workflows } = this.#options;
    for (const slots of this.#slots.values()) slots.beginScan();
    for (const machine of this.#changed.keys()) {
      for (const service of workflows.listServices(machine)) {
        const slots = this.#getSlots(service);
        for (const { id, user } of slots.admitsAny() ? workflows.listCallers(machine, service) : []) {
          if (slots.admits(user)) this.#visit(machine, id);
          else if (!slots.admitsAny()) break;
        }
      }
    }
    this.#needsScan = false;
    // Workflows take turns at being first.
    const [first] = this.#changed;
    if (first && this.#changed.delete(first[0])) this.#changed.set(...first);
  }

  #visit(machine: MachineId, id: string): void {
    const journal = this.#options.workflows.findJournal(machine, id);
    if (!journal?.readyCall) return;
    const { principal, steps, uuid } = journal;
    const user = getUser(principal);
    for (const [number, step] of steps.entries()) {
      if (
        !isReady(step) ||
        this.#inFlight.has(step.call.idempotencyKey) ||
        !this.#getSlots(step.call.service).admits(user)
      )
        continue;
      void this.#perform({
        machine,
        id,
        uuid,
        step: number,
        call: step.call,
        principal: principal && copyPrincipal(principal),
        user,
      });
    }
  }

  #getSlots(service: string): CallSlots {
    if (!this.#slots.has(service))
      this.#slots.set(
        service,
        new CallSlots(Math.min(MAX_CALLS, this.#options.server.getMaxConcurrentCalls(service))),
      );
    return this.#slots.get(service)!;
  }

  /** Never rejects. */
  async #perform(attempt: Attempt): Promise<void> {
    const { call, id, machine, user } = attempt;
    const slots = this.#getSlots(call.service);
    this.#inFlight.add(call.idempotencyKey);
    slots.take(user);
    await this.#reply(attempt, await this.#call(attempt));
    slots.release(user);
    this.#inFlight.delete(call.idempotencyKey);
    this.#needsScan ||= slots.needsScan;
    this.noteChange(machine, id);
  }

  async #call({ call, id, principal = ANONYMOUS }: Attempt): Promise<readonly [ReplyKind, Uint8Array]> {
    const { args, idempotencyKey, method, service, timeoutMs } = call;
    const { signal } = this.#stopped;
    try {
      const [kind, data] = await this.#options.server
        .callLocally({
          service,
          method,
          payload: keyToBytes(args),
          principal,
          idempotencyKey,
          timeoutMs,
          signal,
        })
        .then((value) => ['value', value] as const, toFinalReply);
      return [kind, checkReplySize(data, `the outcome of ${service}.${method}`)];
    } catch (thrown) {
      const reason = getErrorMessage(thrown).slice(0, MAX_REASON_LENGTH);
      if (!signal.aborted)
        this.#options.logger.log('warn', `an attempt of the step ${service}.${method} failed: ${reason}`, {
          run: id,
          err: thrown,
        });
      // The limit may have split a surrogate pair.
      return ['failure', encodeValue(Buffer.from(reason).toString())];
    }
  }

  /** Repeats the entry, not the call, while a limit keeps the run from its next step. */
  async #reply(
    { call: { service }, id, machine, principal, step, uuid }: Attempt,
    reply: readonly [ReplyKind, Uint8Array],
  ): Promise<void> {
    const { clock, logger, propose, server } = this.#options;
    const { signal } = this.#stopped;
    const call = {
      machine,
      operation: operationId(RESUME),
      args: encodeValue([id, uuid, step, ...reply]),
    };
    // Unlike a message, this entry waits for no turn of its user. Only one delay: a busy user is never free of debt.
    const delayMs = principal && server.getAccount(principal)?.getDelayMs();
    if (delayMs) await this.#getSlots(service).pause(sleep(clock, delayMs, signal));
    while (!signal.aborted) {
      try {
        return await propose({ kind: 'service-reply', call }, principal);
      } catch (thrown) {
        // The leader of the run's new group repeats the call.
        if (signal.aborted || hasCode(thrown, 'Moved')) return;
        const message = `a run cannot continue after a service step; retrying: ${getErrorMessage(thrown)}`;
        if (!hasCode(thrown, 'NotLeader')) logger.log('warn', message, { run: id });
        await this.#getSlots(service).pause(sleep(clock, REPLY_RETRY_MS, signal));
      }
    }
  }
}

/** Throws an error that needs another attempt. */
function toFinalReply(thrown: unknown): readonly [ReplyKind, Uint8Array] {
  if (!isFinalError(thrown)) throw thrown;
  return [
    'error',
    encodeValue({ code: thrown.code, message: getErrorMessageWithoutCode(thrown), data: thrown.data }),
  ];
}
