import {
  ANONYMOUS,
  type Clock,
  copyPrincipal,
  DecoraftError,
  getErrorMessage,
  hasCode,
  keyToBytes,
  type Logger,
  type Principal,
  sleep,
  withoutQuotas,
} from '../../../toolkit/base/index.js';
import { type MachineId, operationId, RESUME } from '../../../toolkit/protocol/index.js';
import { encodeValue } from '../../../toolkit/rpc/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { getSemantics, getUser } from '../../../toolkit/state-machine/index.js';
import type { Workflows } from '../engine/feature.js';
import { HopelessStep } from '../engine/hopeless-step.js';
import { findReadyCall, type ServiceCall } from '../engine/journal.js';
import type { StepQuery } from '../engine/step-query.js';
import type { ServiceReplyProposal, StepReply } from '../engine/step-replies.js';
import { CallSlots, ReplyPacer } from './call-slots.js';
import { reportFailedAttempt } from './failed-attempt.js';
import { attemptServiceCall, getTimeLimitMs, type LocalServices } from './service-attempt.js';

/** The limit on the attempts that a group has in flight for one service. The service may have a lower limit. */
const MAX_CALLS = 256;

/** The pause before the outcome of an attempt is proposed again, after its entry has failed. */
const REPLY_RETRY_MS = 1_000;

export interface ServiceCallerOptions {
  readonly workflows: Workflows;
  readonly server: LocalServices & Pick<RpcServer, 'getAccount' | 'getMaxConcurrentCalls'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs a query step where its receiver is. Rejects like `Workflows.query`. */
  readonly query: (query: StepQuery) => Promise<StepReply>;
  /** Whether all workflows count as paused, because the cluster is a held copy. */
  readonly isHeld?: () => boolean;
  /** Appends an entry to the log. Resolves when the entry has been applied, and rejects if applying it has failed. */
  readonly propose: (proposal: ServiceReplyProposal, principal: Principal | undefined) => Promise<void>;
  /** Reports work. The owner must call `dispatch` later, and not from this callback: a command may be running. */
  readonly onWork: () => void;
}

/** One attempt of a service step or a query step. */
interface Attempt {
  /** Equal for all attempts of one step, and different for any other step. */
  readonly stepId: string;
  readonly stepName: string;
  readonly machine: MachineId;
  /** The key of the run's entity. */
  readonly runId: string;
  /** The UUID of the run, with which a later run under the same ID recognises and ignores the reply. */
  readonly runUuid: string;
  readonly stepNumber: number;
  readonly call: ServiceCall;
  /** The time limit of this attempt, if it calls a service. */
  readonly timeoutMs: number;
  /** Empty for a query. */
  readonly idempotencyKey: string;
  /** The starter of the run. `undefined` without authentication. */
  readonly principal: Principal | undefined;
  /** The user whose share of the slots this attempt takes. `undefined` if the starter has no quotas. */
  readonly user: string | undefined;
  /** The largest encoded outcome that the journal of the run accepts. */
  readonly maxReplyBytes: number;
}

/**
 * Performs the service steps and query steps of a group's workflows, for one term of its leader. It
 * finds ready steps in two ways:
 *
 * - It visits each run that a command has changed. That is the usual way, and reads no index.
 * - It scans the queue of service calls: at the start of the term, and when calls have had to wait for a slot.
 */
export class ServiceCaller {
  readonly #options: ServiceCallerOptions;
  readonly #stopped = new AbortController();
  readonly #pacer: ReplyPacer;
  readonly #slotsByService = new Map<string, CallSlots>();
  /** By `stepId`: aborts the attempt whose outcome has not been applied yet. */
  readonly #inFlight = new Map<string, AbortController>();
  /** The `stepId` of each step that has succeeded after a timeout, until that result has been applied. */
  readonly #lateSuccesses = new Set<string>();
  /** For each workflow, the IDs of the runs to visit in the next dispatch. A scan follows the order of this map. */
  readonly #changedRuns = new Map<MachineId, Set<string>>();
  /** The paused workflows for which work has been left. The end of such a pause causes a scan. */
  readonly #paused = new Set<MachineId>();
  #needsScan = true;

  constructor(options: ServiceCallerOptions) {
    this.#options = options;
    this.#pacer = new ReplyPacer(options.clock, this.#stopped.signal);
    for (const machine of options.workflows.machines) this.#changedRuns.set(machine, new Set());
  }

  /** Makes the next dispatch visit a run. Must be called for every command. Ignores machines that are not workflows. */
  noteChange(machine: MachineId, key: string | undefined): void {
    const runIds = this.#changedRuns.get(machine);
    if (!runIds || key === undefined) return;
    runIds.add(key);
    this.#options.onWork();
  }

  /**
   * Requests a scan if any call waits for a slot. Must be called regularly, because the end of an attempt only causes a
   * scan if many slots have become free.
   */
  maintain(): void {
    for (const slots of this.#slotsByService.values()) this.#needsScan ||= slots.hasBacklog;
    this.#options.onWork();
  }

  /** Begins an attempt for each ready step that finds a free slot. Reads the replica, so no command may be running. */
  dispatch(): void {
    this.#noteResumed();
    if (this.#needsScan) this.#scan();
    for (const [machine, runIds] of this.#changedRuns) {
      for (const runId of runIds) {
        // The ID is removed first, so that a run which cannot be read does not make every later dispatch throw.
        runIds.delete(runId);
        this.#visit(machine, runId);
      }
    }
  }

  /** Aborts the `context.signal` of every attempt in flight. No further outcome is proposed. */
  stop(): void {
    this.#stopped.abort(
      new DecoraftError('Cancelled', 'this node no longer leads; the next leader repeats the step'),
    );
    for (const aborter of this.#inFlight.values()) aborter.abort(this.#stopped.signal.reason);
  }

  #isPaused(machine: MachineId): boolean {
    const { isHeld, workflows } = this.#options;
    return workflows.isPaused(machine) || isHeld?.() === true;
  }

  /** Returns whether a workflow is paused, and records that for {@link #noteResumed}. */
  #checkPaused(machine: MachineId): boolean {
    const isPaused = this.#isPaused(machine);
    if (isPaused) this.#paused.add(machine);
    return isPaused;
  }

  #noteResumed(): void {
    for (const machine of this.#paused) {
      if (this.#isPaused(machine)) continue;
      this.#paused.delete(machine);
      this.#needsScan = true;
    }
  }

  /** Reads the queue of service calls of each workflow, and begins attempts until the slots are taken. */
  #scan(): void {
    for (const slots of this.#slotsByService.values()) slots.beginScan();
    for (const machine of this.#changedRuns.keys()) {
      if (this.#checkPaused(machine)) continue;
      for (const service of this.#options.workflows.listQueuedServices(machine))
        this.#scanService(machine, service);
    }
    this.#needsScan = false;
    // Workflows share the slots of a service. If each scan began with the same workflow, its runs could take them all.
    moveFirstToEnd(this.#changedRuns);
  }

  #scanService(machine: MachineId, service: string): void {
    const slots = this.#getSlots(service);
    if (!slots.checkRoom()) return;
    for (const { id, user } of this.#options.workflows.listQueuedRuns(machine, service)) {
      // If only this user has no room, the scan continues with the runs of other users.
      if (slots.checkRoomFor(user)) this.#visit(machine, id);
      else if (!slots.checkRoom()) return;
    }
  }

  /** Begins an attempt for each ready step of one run, unless the step is in flight already or finds no slot. */
  #visit(machine: MachineId, runId: string): void {
    if (this.#checkPaused(machine)) return;
    const journal = this.#options.workflows.findJournal(machine, runId);
    if (!journal?.readyCall) return;
    const user = getUser(journal.principal);
    for (const [stepNumber, step] of journal.steps.entries()) {
      const call = findReadyCall(step);
      if (!call) continue;
      const stepId = `${journal.uuid} ${stepNumber}`;
      if (this.#inFlight.has(stepId) || this.#lateSuccesses.has(stepId)) continue;
      if (!this.#getSlots(call.service).checkRoomFor(user)) continue;
      // A copy, so that the option `quotas` cannot change the replicated state.
      const principal = structuredClone(withoutQuotas(journal.principal));
      void this.#perform({
        stepId,
        stepName: step.name,
        machine,
        runId,
        runUuid: journal.uuid,
        stepNumber,
        call,
        timeoutMs: getTimeLimitMs(call, step.startedMs),
        idempotencyKey: step.idempotencyKey ?? '',
        principal,
        user,
        maxReplyBytes: getSemantics(journal.semanticsVersion).messages.maxReplyBytes,
      });
    }
  }

  #getSlots(service: string): CallSlots {
    const existing = this.#slotsByService.get(service);
    if (existing) return existing;
    const slots = new CallSlots(Math.min(MAX_CALLS, this.#options.server.getMaxConcurrentCalls(service)));
    this.#slotsByService.set(service, slots);
    return slots;
  }

  /** Calls the service and logs the outcome, while the attempt holds a slot. Never rejects. */
  async #perform(attempt: Attempt): Promise<void> {
    const aborter = new AbortController();
    const { signal } = aborter;
    this.#inFlight.set(attempt.stepId, aborter);
    this.#getSlots(attempt.call.service).take(attempt.user);
    const reply = await this.#call(attempt, signal)
      .then((outcome) => checkSize(attempt, outcome))
      .catch((thrown: unknown) => (signal.aborted ? undefined : this.#reportFailure(attempt, thrown)));
    if (reply) await this.#logReply(attempt, reply);
    this.#inFlight.delete(attempt.stepId);
    this.#release(attempt);
  }

  /**
   * Aborts the current attempt of a step, and logs the result of an attempt that has timed out. The run ignores that
   * entry if the step has ended meanwhile. Never rejects.
   */
  async #completeLate(attempt: Attempt, reply: StepReply): Promise<void> {
    const { call, maxReplyBytes, stepId, user } = attempt;
    if (this.#stopped.signal.aborted || this.#lateSuccesses.has(stepId)) return;
    if (reply.data.length > maxReplyBytes) return;
    this.#lateSuccesses.add(stepId);
    this.#inFlight
      .get(stepId)
      ?.abort(new DecoraftError('Cancelled', 'an earlier attempt of the step has succeeded'));
    // A result cannot wait on disk as a call does, so it takes a slot even if none is free.
    this.#getSlots(call.service).take(user);
    await this.#logReply(attempt, reply);
    this.#lateSuccesses.delete(stepId);
    this.#release(attempt);
  }

  #release({ call, machine, runId, user }: Attempt): void {
    const slots = this.#getSlots(call.service);
    slots.release(user);
    this.#needsScan ||= slots.isScanWorthwhile;
    // The run may have a ready step that was skipped while this attempt was in flight.
    this.noteChange(machine, runId);
  }

  #call(attempt: Attempt, signal: AbortSignal): Promise<StepReply> {
    const { call, idempotencyKey, principal, timeoutMs } = attempt;
    const { method, query, service } = call;
    const args = keyToBytes(call.args);
    if (query) return this.#options.query({ ...query, args, principal });
    const request = {
      service,
      method,
      payload: args,
      principal: copyPrincipal(principal ?? ANONYMOUS),
      idempotencyKey,
      timeoutMs,
      signal,
    };
    return attemptServiceCall(
      this.#options.server,
      request,
      (reply) => void this.#completeLate(attempt, reply),
    );
  }

  #reportFailure({ runId, stepName }: Attempt, thrown: unknown): StepReply {
    return reportFailedAttempt(this.#options.logger, thrown, { run: runId, step: stepName });
  }

  /**
   * Proposes the reply until the run has recorded it, or this node no longer leads. The entry fails while the
   * group has no room. Then only the entry is repeated, and the service is not called again.
   */
  async #logReply(attempt: Attempt, reply: StepReply): Promise<void> {
    const { logger, propose, server } = this.#options;
    const { principal, runId } = attempt;
    const { signal } = this.#stopped;
    const proposal = createProposal(attempt, reply);
    const slots = this.#getSlots(attempt.call.service);
    while (!signal.aborted) {
      try {
        // A reply does not wait in a mailbox, where the other work of a user is paced.
        const account = principal && server.getAccount(principal);
        return await this.#pacer.run(account, slots, () => propose(proposal, principal));
      } catch (thrown) {
        if (signal.aborted) return;
        // A split has moved the run to another group, whose leader will call the service again.
        if (hasCode(thrown, 'Moved')) return;
        const message = `a run cannot record the outcome of a step; retrying: ${getErrorMessage(thrown)}`;
        if (!hasCode(thrown, 'NotLeader')) logger.log('warn', message, { run: runId });
        await this.#pause(attempt, REPLY_RETRY_MS);
      }
    }
  }

  /** Waits for `delayMs`, or until this caller stops. Other users may take the attempt's slot meanwhile. */
  #pause({ call }: Attempt, delayMs: number): Promise<void> {
    const delay = sleep(this.#options.clock, delayMs, this.#stopped.signal);
    return this.#getSlots(call.service).freeDuring(delay);
  }
}

/** @throws HopelessStep If the journal cannot store the reply. */
function checkSize({ call, maxReplyBytes }: Attempt, reply: StepReply): StepReply {
  const { data, kind } = reply;
  if (data.length <= maxReplyBytes) return reply;
  const subject = kind === 'value' ? 'its result' : 'its error';
  throw new HopelessStep(
    // Unlike a service, a query has had no effect.
    call.query ? 'refused' : 'unusable',
    `${subject} has ${data.length} bytes, above the limit of ${maxReplyBytes}; return less, such as an ID`,
  );
}

/** Returns the entry that passes a reply to `Workflow.$resume`. */
function createProposal(attempt: Attempt, { data, kind }: StepReply): ServiceReplyProposal {
  const { machine, runId, runUuid, stepNumber } = attempt;
  // The first argument of any call of an entity is its key.
  const args = encodeValue([runId, { uuid: runUuid, step: stepNumber }, kind, data]);
  return { kind: 'workflows.reply', call: { machine, operation: operationId(RESUME), args } };
}

/** Makes the first entry of a map its last in the order of iteration. */
function moveFirstToEnd<Key, Value>(map: Map<Key, Value>): void {
  const [first] = map;
  if (!first) return;
  const [key, value] = first;
  map.delete(key);
  map.set(key, value);
}
