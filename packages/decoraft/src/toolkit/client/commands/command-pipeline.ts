import {
  afterEventLoopTurn,
  amendError,
  createRefusal,
  DecoraftError,
  getDetail,
  mayBeInLog,
  SequenceMap,
  type WaitQueue,
} from '../../base/index.js';
import {
  type BatchResponse,
  encodeClientProposal,
  GROUP_METHOD,
  NOT_LOGGED,
  type Reply,
  type SessionId,
} from '../../protocol/index.js';
import { decodeValue, methodId } from '../../rpc/index.js';
import {
  callGroup,
  encodeCall,
  fitsBatch,
  type GroupCallContext,
  routeToLeader,
} from '../connection/group-call.js';
import type { Route } from '../connection/nodes.js';
import { DEFAULT_TIMEOUT_MS, isSameMetadata } from '../connection/options.js';
import {
  ATTEMPT_TIMEOUT_MS,
  getRetryDelayMs,
  isOutOfOrder,
  isOverloaded,
  isTransient,
} from '../connection/retry.js';
import type { SentBatch } from './first-batch.js';
import type { InFlightWindow } from './in-flight-window.js';
import type { PendingCommand } from './pending-command.js';
import { needsLease } from './session.js';

const PROPOSE = methodId(GROUP_METHOD.propose);
/** A command past half its timeout is only sent if its remaining time is this multiple of the latency. */
const LATENCY_MARGIN = 3;

export interface CommandPipelineOptions extends GroupCallContext {
  readonly session: SessionId;
  readonly window: InFlightWindow;
  /** Commands without a sequence number, in call order; shared with the next session. */
  readonly queue: WaitQueue<PendingCommand>;
  /** Whether the queued commands must wait. A call of `advance` follows when that ends. */
  readonly isHeld: () => boolean;
  /** Settles a command that has failed in this session, and rejects or repeats it. */
  readonly onRejected: (command: PendingCommand, error: DecoraftError) => void;
  /** Settles a command with its reply. */
  readonly onReply: (command: PendingCommand, reply: Reply) => void;
  /** Called when the group reports that the session does not exist. */
  readonly onExpired: (error: DecoraftError) => void;
}

/**
 * Sends the commands of one session: many in flight at once, applied in call order. The commands of one turn
 * of the event loop form a batch: one request, one log entry and one response.
 *
 * One connection preserves the order. If a command does not get through, replicas would reject all later
 * ones, so the pipeline stops sending. After one common backoff, it sends that command and all later ones
 * again, in order, over a new route. Replicas reject commands that arrive out of order, so resending too much
 * or too little costs time but is never wrong.
 */
export class CommandPipeline {
  /** Whether a cancelled command may still run. Only this session orders it before later commands. */
  hasAbandoned = false;
  readonly #options: CommandPipelineOptions;
  /** Commands with a sequence number and no reply, by number, in order. */
  readonly #pending = new SequenceMap<PendingCommand>();
  /** Sequence numbers above `acknowledged` whose commands were cancelled. */
  readonly #cancelled = new Set<number>();
  #lastSequence = 0;
  /** Commands up to this number are in flight; later ones must be sent, possibly again. */
  #sentUpTo = 0;
  /** Number of unanswered commands up to `#sentUpTo`. */
  #inFlight = 0;
  /** Size of the arguments of the commands in flight. */
  #inFlightBytes = 0;
  /** The last `Overloaded` error since the last reply. */
  #overload: DecoraftError | undefined;
  /** Failures since the last reply. */
  #failures = 0;
  /** Number of these failures that cast doubt on the route to the leader. */
  #routeFailures = 0;
  /** Waiting for a backoff or a route; nothing is sent meanwhile. */
  #isRecovering = false;
  /** Set after the session has expired: nothing more is sent, but replies may still arrive. */
  #expiry: DecoraftError | undefined;
  #isClosed = false;
  #isScheduled = false;
  #requests = 0;
  /** The shorter of the latest two round trips, because one pause of a node does not predict the next reply. */
  #latencyMs = 0;
  #lastRoundTripMs = 0;
  /** Requests up to this number are not timed: they overlap the last timed one, and share its pauses. */
  #measuredUpTo = 0;

  constructor(options: CommandPipelineOptions) {
    this.#options = options;
  }

  /** Why queued commands are not sent, if capacity is the reason: either the group's or this client's. */
  get overload(): DecoraftError | undefined {
    if (this.#overload || this.#inFlight === 0) return this.#overload;
    const message = `${this.#inFlight} earlier commands of this client are still in flight`;
    return createRefusal('Overloaded', message);
  }

  /** Schedules sending for the end of this event loop turn. Call it after a command is queued or settled. */
  advance(): void {
    if (this.#isScheduled || !this.#hasUnsent) return;
    this.#isScheduled = true;
    afterEventLoopTurn(() => this.#flush());
  }

  #flush(): void {
    this.#isScheduled = false;
    if (this.#isRecovering || this.#isClosed || this.#expiry) return;
    const { nodes, window } = this.#options;
    if (!window.hasRoom(this.#inFlight, this.#inFlightBytes) || !this.#hasUnsent) return;
    const route = nodes.connectedLeader;
    if (route) this.#sendQueued(route);
    else this.#recover(this.#sentUpTo + 1);
  }

  /** Takes over the commands that were sent with the request to open the session. Must be the first call. */
  adopt({ commands, response, route }: SentBatch): void {
    for (const [at, command] of commands.entries()) {
      this.#options.queue.remove(command.queueEntry!);
      command.sequence = ++this.#lastSequence;
      command.mayHaveHappened = !response?.replies[at];
      if (response) command.inFlight++;
      if (command.isSettled) this.#noteCancelled(command);
      else this.#pending.set(command.sequence, command);
    }
    if (response) this.#handleResponse(commands, 0, response, route);
    this.#sentUpTo = this.#acknowledged;
  }

  /** Cancels a command: it is never sent again, and later ones do not wait for it. */
  cancel(command: PendingCommand): void {
    // The command may belong to the previous session.
    if (this.#pending.get(command.sequence) !== command) return;
    this.#noteCancelled(command);
    this.#settle(command);
    this.advance();
  }

  #noteCancelled({ mayBeApplied, sequence }: PendingCommand): void {
    this.#cancelled.add(sequence);
    this.hasAbandoned ||= mayBeApplied;
  }

  /** Rejects all commands of the expired session, except those in flight, which may still receive a reply. */
  expire(error: DecoraftError): void {
    if (this.#expiry) return;
    this.#expiry = error;
    for (const command of this.#pending.values()) {
      this.#rejectUnlessInFlight(command, command.createExpiredError(error));
    }
  }

  /** Stops sending. Commands in flight may still receive replies while sockets are open. */
  close(): void {
    this.#isClosed = true;
    for (const command of this.#pending.values())
      this.#rejectUnlessInFlight(command, command.createTimeoutError());
  }

  /** All commands up to this number are settled, so replicas can drop their replies (thesis §6.3). */
  get #acknowledged(): number {
    return Math.min(this.#pending.firstKey - 1, this.#lastSequence);
  }

  get #hasUnsent(): boolean {
    return this.#sentUpTo < this.#lastSequence || (this.#options.queue.size > 0 && !this.#options.isHeld());
  }

  /**
   * Rejects the oldest commands if their replies would come too late. Under a lasting overload, every command would
   * otherwise be sent just before its deadline, and the group would work only for callers that have gone.
   */
  #rejectLate(): void {
    const { ports, queue } = this.#options;
    const nowMs = ports.clock.monotonicMs();
    let error: DecoraftError | undefined;
    for (;;) {
      const command =
        this.#inFlight === 0 ? (this.#pending.get(this.#pending.firstKey) ?? queue.first) : queue.first;
      if (!command || command.mayBeApplied || command.isSettled) return;
      const { timeoutMs = DEFAULT_TIMEOUT_MS } = command.options;
      if (command.deadlineMs - nowMs >= Math.min(timeoutMs / 2, LATENCY_MARGIN * this.#latencyMs)) return;
      error ??=
        this.#overload ??
        createRefusal('Overloaded', `earlier commands took ${Math.ceil(this.#latencyMs)} ms`);
      command.lastError = error;
      this.#reject(command, command.createTimeoutError());
    }
  }

  #sendQueued(route: Route): void {
    if (this.#routeFailures === 0) this.#rejectLate();
    const { window } = this.#options;
    let batch: PendingCommand[] = [];
    let bytes = 0;
    while (window.hasRoom(this.#inFlight, this.#inFlightBytes)) {
      const command = this.#nextUnsent();
      if (!command) break;
      const previous = batch.at(-1);
      if (previous && !(canFollow(previous, command) && fitsBatch(batch.length + 1, bytes + command.bytes))) {
        this.#send(batch, route);
        batch = [];
        bytes = 0;
      }
      batch.push(command);
      bytes += command.bytes;
      this.#sentUpTo = command.sequence;
      this.#inFlight++;
      this.#inFlightBytes += command.bytes;
    }
    if (batch.length > 0) this.#send(batch, route);
  }

  #nextUnsent(): PendingCommand | undefined {
    const { queue } = this.#options;
    while (this.#sentUpTo < this.#lastSequence) {
      const command = this.#pending.get(this.#sentUpTo + 1);
      if (!command) this.#sentUpTo++;
      else return this.#wouldBeOutOfOrder(this.#sentUpTo + 1) ? undefined : command;
    }
    const next = this.#options.isHeld() ? undefined : queue.first;
    if (!next) return undefined;
    queue.remove(next.queueEntry!);
    next.sequence = ++this.#lastSequence;
    this.#pending.set(next.sequence, next);
    return next;
  }

  /**
   * Whether a resend must wait, because the previous command was cancelled. Replicas reject this command
   * until they learn of the cancellation from `acknowledged`, which needs all earlier commands to be settled.
   */
  #wouldBeOutOfOrder(sequence: number): boolean {
    return this.#failures > 0 && this.#inFlight > 0 && this.#cancelled.has(sequence - 1);
  }

  #send(batch: readonly PendingCommand[], route: Route): void {
    const payload = this.#encode(batch);
    if (!payload) return;
    const { ports, seen } = this.#options;
    const number = ++this.#requests;
    let deadlineMs = -Infinity;
    for (const command of batch) {
      command.inFlight++;
      command.lastRequest = number;
      deadlineMs = Math.max(deadlineMs, command.deadlineMs);
    }
    const first = batch[0]!;
    const sentMs = ports.clock.monotonicMs();
    const timeoutMs = Math.min(deadlineMs - sentMs, ATTEMPT_TIMEOUT_MS);
    const { metadata, signal } = first.options;
    const attempt = {
      timeoutMs,
      deadlineMs,
      signal: batch.length === 1 ? signal : undefined,
      metadata: metadata ? { ...metadata, ...seen.sessionMetadata } : seen.sessionMetadata,
      number,
    };
    callGroup(this.#options, route, PROPOSE, payload, attempt).then(
      (response) => {
        if (number > this.#measuredUpTo) this.#recordRoundTrip(ports.clock.monotonicMs() - sentMs);
        return this.#handleResponse(batch, number, response, route);
      },
      (thrown: unknown) => {
        for (const command of batch) {
          command.inFlight--;
          this.#handleFailure(command, number, thrown);
        }
      },
    );
  }

  #recordRoundTrip(durationMs: number): void {
    this.#latencyMs = Math.min(this.#lastRoundTripMs, durationMs);
    this.#lastRoundTripMs = durationMs;
    this.#measuredUpTo = this.#requests;
  }

  /** Rejects the commands if encoding fails. This runs in a callback, where a throw would end the process. */
  #encode(batch: readonly PendingCommand[]): Uint8Array | undefined {
    const { session } = this.#options;
    const first = batch[0]!;
    // Encode each attempt again: `acknowledged` may have advanced, which lets replicas drop more replies.
    const origin = {
      session,
      sequence: first.sequence,
      acknowledged: this.#acknowledged,
    };
    if (first.isWithdrawing) return encodeClientProposal({ kind: 'withdraw', origin });
    try {
      return encodeClientProposal(
        first.createProposal?.(origin) ?? {
          kind: 'command',
          origin,
          calls: batch.map(({ args, call }) => encodeCall(call, args!)),
        },
      );
    } catch (thrown) {
      for (const command of batch)
        this.#reject(command, command.createFailedError(DecoraftError.from(thrown)));
      return undefined;
    }
  }

  #handleResponse(
    batch: readonly PendingCommand[],
    number: number,
    response: BatchResponse,
    { address }: Route,
  ): void {
    const { cluster, leaderAddress, replies } = response;
    const { nodes } = this.#options;
    if (leaderAddress === undefined) nodes.confirmLeader(address);
    else nodes.noteLeader(leaderAddress);
    let at = 0;
    for (const command of batch) {
      const reply = replies[at++];
      command.inFlight--;
      if (reply) this.#handleReply(command, number, reply, cluster);
      else this.#fetchAgain(command, number);
    }
    this.advance();
  }

  /** Repeats a command whose reply did not fit into the response. Replicas then return the cached reply. */
  #fetchAgain(command: PendingCommand, number: number): void {
    command.mayHaveHappened = true;
    if (this.#mayRetry(command, number)) this.#recover(command.sequence);
  }

  #handleReply(command: PendingCommand, number: number, reply: Reply, cluster: number): void {
    const { onExpired, onNewCluster, seen, window } = this.#options;
    const position = { cluster, index: reply.index };
    const mismatch = seen.checkCluster(position);
    const rejection = getRejection(reply) ?? mismatch;
    if (!mismatch) seen.note(position);
    else if (rejection?.code === 'SessionExpired') onNewCluster?.(cluster);
    if (command.isSettled) return;
    if (rejection?.code === 'SessionExpired') {
      onExpired(rejection);
      return this.#handleFailure(command, number, rejection);
    }
    if (rejection) return this.#handleFailure(command, number, rejection);
    this.#failures = 0;
    this.#routeFailures = 0;
    this.#overload = undefined;
    window.grow();
    if (command.isWithdrawing && reply.outcome.kind === 'error' && reply.outcome.code === 'Cancelled')
      return this.#reject(command, amendError(command.refusal!, { mayHaveHappened: false }));
    this.#settle(command);
    this.#options.onReply(command, reply);
  }

  #handleFailure(command: PendingCommand, number: number, thrown: unknown): void {
    if (command.isSettled) return;
    const error = DecoraftError.from(thrown);
    // Permanent errors are rejections before anything was logged.
    command.mayHaveHappened ||= isTransient(error) && mayBeInLog(error);
    if (command.refusal && !command.isWithdrawing) return this.#refuse(command, command.refusal);
    const { window } = this.#options;
    if (!this.#mayRetry(command, number)) return;
    command.lastError = error;
    if (!this.#hasTime(command, error)) return this.#reject(command, command.createTimeoutError());
    if (command.args?.adapt(error)) return this.#recover(command.sequence);
    if (!isTransient(error)) return this.#refuse(command, error);
    if (error.code === 'Overloaded') this.#overload = error;
    // Timeouts are also a sign of overload, and commands resent after one are logged twice.
    const isCongestion = error.code === 'Overloaded' || error.code === 'DeadlineExceeded';
    if (isCongestion && !this.#isRecovering) window.shrink(this.#inFlight);
    this.#recover(this.#getFirstToResend(command, error), error);
  }

  /** Whether to retry a command after request `number`. Rejects it if the session or the client has ended. */
  #mayRetry(command: PendingCommand, number: number): boolean {
    if (this.#expiry) this.#rejectUnlessInFlight(command, command.createExpiredError(this.#expiry));
    else if (this.#isClosed) this.#rejectUnlessInFlight(command, command.createTimeoutError());
    else return !command.isSettled && command.lastRequest === number;
    return false;
  }

  /**
   * Returns the first sequence number to resend. "Out of order" means that the leader lacks an earlier
   * command, which may be lost on an older, dead connection. So all unanswered commands are resent.
   */
  #getFirstToResend({ sequence }: PendingCommand, error: DecoraftError): number {
    return isOutOfOrder(error) ? Math.min(this.#pending.firstKey, sequence) : sequence;
  }

  /**
   * Whether a retry can start before the deadline. If `retryAfterMs` reaches beyond it, the command fails at
   * once, unless it may have been applied: only a retry can find that out.
   */
  #hasTime({ deadlineMs, mayBeApplied }: PendingCommand, error: DecoraftError): boolean {
    const hintMs = mayBeApplied || !isTransient(error) ? 0 : (error.retryAfterMs ?? 0);
    return this.#options.ports.clock.monotonicMs() + hintMs < deadlineMs;
  }

  /** Schedules resending everything from `sequence` on. */
  #recover(sequence: number, error?: DecoraftError): void {
    if (sequence <= this.#sentUpTo) {
      this.#sentUpTo = sequence - 1;
      this.#inFlight = 0;
      this.#inFlightBytes = 0;
      for (const [at, { bytes }] of this.#pending) {
        if (at >= sequence) break;
        this.#inFlight++;
        this.#inFlightBytes += bytes;
      }
    }
    if (this.#isRecovering) return;
    this.#isRecovering = true;
    const { ports } = this.#options;
    const delayMs = error ? getRetryDelayMs(ports, error, this.#failures) : 0;
    if (error) this.#failures++;
    if (error && !isOverloaded(error)) this.#routeFailures++;
    // Let all failures of this turn arrive before resending.
    if (delayMs > 0) ports.clock.after(delayMs, () => void this.#resume());
    else void Promise.resolve().then(() => this.#resume());
  }

  async #resume(): Promise<void> {
    let failure: DecoraftError | undefined;
    try {
      if (!this.#hasUnsent || this.#isClosed || this.#expiry) return;
      const route = await routeToLeader(this.#options.nodes, this.#routeFailures);
      if (!this.#isClosed && !this.#expiry) this.#sendQueued(route);
    } catch (thrown) {
      failure = DecoraftError.from(thrown);
    } finally {
      this.#isRecovering = false;
    }
    if (failure) this.#handleMissingRoute(failure);
  }

  #handleMissingRoute(error: DecoraftError): void {
    for (const command of [...this.#pending.values(), ...this.#options.queue.toArray()]) {
      command.lastError ??= error;
      if (error.code === 'Unauthenticated')
        this.#rejectUnlessInFlight(command, command.createFailedError(error));
    }
    if (this.#hasUnsent && !this.#isClosed && !this.#expiry) this.#recover(this.#sentUpTo + 1, error);
  }

  /**
   * Handles a permanent error of one attempt. Other attempts may still succeed, so this waits for those in
   * flight. If any has an unknown outcome, sends a `withdraw` proposal, whose reply is the command's reply if
   * it has run, and otherwise `Cancelled`.
   */
  #refuse(command: PendingCommand, error: DecoraftError): void {
    command.refusal ??= error;
    if (command.inFlight > 0) return;
    const canWithdraw = !command.isWithdrawing && !this.#expiry && !this.#isClosed;
    if (!command.mayHaveHappened || !canWithdraw)
      return this.#reject(command, command.createFailedError(error));
    command.isWithdrawing = true;
    this.#recover(command.sequence);
  }

  #rejectUnlessInFlight(command: PendingCommand, error: DecoraftError): void {
    if (command.inFlight === 0) this.#reject(command, error);
  }

  #reject(command: PendingCommand, error: DecoraftError): void {
    if (command.isSettled) return;
    this.#options.onRejected(command, error);
    this.cancel(command);
  }

  /** Removes a command that was answered or cancelled. */
  #settle(command: PendingCommand): void {
    if (!this.#pending.take(command.sequence)) return;
    if (command.sequence <= this.#sentUpTo) {
      this.#inFlight--;
      this.#inFlightBytes -= command.bytes;
    }
    if (this.#cancelled.size === 0) return;
    for (const sequence of this.#cancelled) {
      if (sequence <= this.#acknowledged) this.#cancelled.delete(sequence);
    }
  }
}

/** Whether `next` may follow `previous` in one batch. */
function canFollow(previous: PendingCommand, next: PendingCommand): boolean {
  if (!previous.isBatchable || !next.isBatchable) return false;
  const isConsecutive = next.sequence === previous.sequence + 1;
  return isConsecutive && isSameMetadata(previous.options.metadata, next.options.metadata);
}

/** Returns the error if the group has rejected a command without running it, otherwise `undefined`. */
function getRejection(reply: Reply): DecoraftError | undefined {
  const { index, outcome, term } = reply;
  // A `needsLease` reply has the code `SessionExpired`, but must not end the brief session: that session
  // still exists, and earlier commands may need their replies from it.
  if (outcome.kind === 'value' || needsLease(reply)) return undefined;
  const { code, message } = outcome;
  if (code === 'SessionExpired') return createRefusal(code, message, { index, term });
  const isLogged = index !== NOT_LOGGED;
  if (isLogged && code !== 'Overloaded' && code !== 'Unavailable' && code !== 'SchemaMismatch')
    return undefined;
  const data = outcome.data.length === 0 ? undefined : decodeValue(outcome.data);
  const error = new DecoraftError(code, message, { data });
  if (!isLogged) return error;
  // The group has switched to another contract between the leader's check and the entry.
  if (code === 'SchemaMismatch') return error;
  return getDetail(error, 'appended') === false ? error : undefined;
}
