import {
  DecoraftError,
  encodeClientProposal,
  GROUP_METHOD,
  type Reply,
  type RequestId,
} from '@decoraft/protocol';
import { decodeValue, methodId } from '@decoraft/rpc';
import type { InFlightWindow, PendingCommand } from './execute-command.js';
import { callGroup, type GroupCallContext, routeToLeader } from './group-call.js';
import type { Route } from './nodes.js';
import {
  ATTEMPT_TIMEOUT_MS,
  getRetryAfterMs,
  getRetryDelayMs,
  isOutOfOrder,
  isOverloaded,
  isTransient,
  mayHaveReachedLog,
} from './retry.js';
import type { Session } from './session.js';

const PROPOSE = methodId(GROUP_METHOD.propose);

export interface CommandPipelineOptions extends GroupCallContext {
  readonly session: Session;
  readonly window: InFlightWindow;
  /** Commands without a sequence number, in call order; shared with the next session. */
  readonly queue: Set<PendingCommand>;
  /** Called when a command settles. */
  readonly onSettled: (command: PendingCommand) => void;
  /** Called when the group reports that the session does not exist. */
  readonly onExpired: (session: Session, error: DecoraftError) => void;
}

/**
 * Sends the commands of one session: many in flight at once, applied in call order.
 *
 * One connection preserves the order. If a command does not get through, replicas would reject all later ones, so the
 * pipeline stops sending. After one common backoff, it sends that command and all later ones again, in order, over a
 * new route. Replicas reject commands that arrive out of order, so resending too much or too little costs time but is
 * never wrong.
 */
export class CommandPipeline {
  readonly #options: CommandPipelineOptions;
  /** Commands with a sequence number and no reply, by number, in order. */
  readonly #pending = new Map<number, PendingCommand>();
  /** Sequence numbers above `acknowledged` whose commands were cancelled. */
  readonly #cancelled = new Set<number>();
  /** Commands up to this number are in flight; later ones must be sent, possibly again. */
  #sentUpTo = 0;
  /** Number of unanswered commands up to `#sentUpTo`. */
  #inFlight = 0;
  /** Size of their arguments. */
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

  constructor(options: CommandPipelineOptions) {
    this.#options = options;
  }

  get session(): Session {
    return this.#options.session;
  }

  /** Why queued commands are not sent, if capacity is the reason: either the group's or this client's. */
  get overload(): DecoraftError | undefined {
    if (this.#overload || this.#inFlight === 0) return this.#overload;
    const message = `${this.#inFlight} earlier commands of this client are still in flight`;
    return new DecoraftError('Overloaded', message, { data: { appended: false } });
  }

  /** Sends as many commands as allowed. Call it whenever a command was queued or settled. */
  advance(): void {
    if (this.#isRecovering || this.#isClosed || this.#expiry) return;
    const { nodes, window } = this.#options;
    if (!window.hasRoom(this.#inFlight, this.#inFlightBytes) || !this.#hasUnsent) return;
    const route = nodes.connectedLeader;
    if (route) this.#sendQueued(route);
    else this.#recover(this.#sentUpTo + 1);
  }

  /** Cancels a command: it is never sent again, and later ones do not wait for it. */
  cancel(command: PendingCommand): void {
    const { origin } = command;
    // It may belong to the previous session.
    if (!origin || this.#pending.get(origin.sequence) !== command) return;
    this.#cancelled.add(origin.sequence);
    this.#settle(command);
    this.advance();
  }

  /**
   * Handles the expiry of the session: rejects all commands except those in flight, which may still receive a reply.
   */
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

  get #hasUnsent(): boolean {
    return this.#sentUpTo < this.session.lastSequence || this.#options.queue.size > 0;
  }

  #sendQueued(route: Route): void {
    const { window } = this.#options;
    while (window.hasRoom(this.#inFlight, this.#inFlightBytes)) {
      const command = this.#nextUnsent();
      if (!command) return;
      this.#send(command, route);
    }
  }

  #nextUnsent(): PendingCommand | undefined {
    const { session, queue } = this.#options;
    while (this.#sentUpTo < session.lastSequence) {
      const command = this.#pending.get(this.#sentUpTo + 1);
      if (!command) this.#sentUpTo++;
      else return this.#wouldBeOutOfOrder(this.#sentUpTo + 1) ? undefined : command;
    }
    const [next] = queue;
    if (!next) return undefined;
    queue.delete(next);
    const origin = session.next();
    next.origin = origin;
    this.#pending.set(origin.sequence, next);
    return next;
  }

  /**
   * Whether replicas would reject this command again: they wait for the cancelled one before it, and learn of the
   * cancellation only when all earlier commands are settled.
   */
  #wouldBeOutOfOrder(sequence: number): boolean {
    return this.#failures > 0 && this.#inFlight > 0 && this.#cancelled.has(sequence - 1);
  }

  #send(command: PendingCommand, route: Route): void {
    const { ports, session } = this.#options;
    const { options, origin = session.next(), createProposal } = command;
    this.#sentUpTo = origin.sequence;
    this.#inFlight++;
    this.#inFlightBytes += command.bytes;
    command.inFlight++;
    const number = ++command.attempts;
    // Encoded for every attempt, because `acknowledged` has advanced since and lets replicas drop more replies.
    const payload = encodeClientProposal(createProposal({ ...origin, acknowledged: session.acknowledged }));
    const leftMs = command.deadlineMs - ports.clock.monotonicMs();
    const { metadata, signal } = options;
    const attempt = { timeoutMs: Math.min(leftMs, ATTEMPT_TIMEOUT_MS), signal, metadata, number };
    callGroup(this.#options, route, PROPOSE, payload, attempt).then(
      (reply) => this.#handleReply(command, number, reply, route),
      (thrown: unknown) => {
        command.inFlight--;
        this.#handleFailure(command, number, thrown);
      },
    );
  }

  #handleReply(command: PendingCommand, number: number, reply: Reply, { address }: Route): void {
    command.inFlight--;
    const { nodes, onExpired, seen, session, window } = this.#options;
    nodes.noteLeader(reply.leaderAddress ?? address);
    const rejection = getRejection(reply) ?? seen.checkCluster(reply);
    if (rejection?.code === 'SessionExpired') seen.switchCluster(reply.cluster);
    else if (rejection?.code !== 'ClusterMismatch') seen.note(reply);
    if (command.isSettled) return;
    if (rejection?.code === 'SessionExpired') {
      onExpired(session, rejection);
      return this.#handleFailure(command, number, rejection);
    }
    if (rejection) return this.#handleFailure(command, number, rejection);
    this.#failures = 0;
    this.#routeFailures = 0;
    this.#overload = undefined;
    window.grow();
    this.#settle(command);
    this.#options.onSettled(command);
    command.resolve(reply);
    this.advance();
  }

  #handleFailure(command: PendingCommand, number: number, thrown: unknown): void {
    if (command.isSettled) return;
    const error = DecoraftError.from(thrown);
    // Permanent errors are rejections before anything was logged.
    command.mayHaveHappened ||= isTransient(error) && mayHaveReachedLog(thrown);
    const { window } = this.#options;
    if (this.#expiry) return this.#rejectUnlessInFlight(command, command.createExpiredError(this.#expiry));
    if (this.#isClosed) return this.#rejectUnlessInFlight(command, command.createTimeoutError());
    // Superseded by a newer attempt; ignore this failure.
    if (command.attempts !== number) return;
    command.lastError = error;
    if (!this.#hasTime(command, error)) return this.#reject(command, command.createTimeoutError());
    if (command.origin && command.args?.adapt(error)) return this.#recover(command.origin.sequence);
    if (!isTransient(error)) return this.#reject(command, command.createFailedError(error));
    if (error.code === 'Overloaded') this.#overload = error;
    // Timeouts are also a sign of overload, and commands resent after one are logged twice.
    const isCongestion = error.code === 'Overloaded' || error.code === 'DeadlineExceeded';
    if (isCongestion && !this.#isRecovering) window.shrink(this.#inFlight);
    if (command.origin) this.#recover(this.#getFirstToResend(command.origin, error), error);
  }

  /**
   * Returns the first sequence number to resend. A leader that misses the previous command did not receive what was
   * sent over an older connection, which may be dead: then everything unanswered is resent.
   */
  #getFirstToResend({ sequence }: RequestId, error: DecoraftError): number {
    const [first = sequence] = isOutOfOrder(error) ? this.#pending.keys() : [];
    return Math.min(first, sequence);
  }

  /**
   * Whether a retry can succeed before the deadline. If the group stays overloaded until then, the caller should
   * learn that now, unless the outcome of an earlier attempt must be found out.
   */
  #hasTime({ deadlineMs, mayBeApplied }: PendingCommand, error: DecoraftError): boolean {
    const hintMs = mayBeApplied ? 0 : (getRetryAfterMs(error) ?? 0);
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
    for (const command of this.#pending.values()) command.lastError ??= error;
    for (const command of this.#options.queue) command.lastError ??= error;
    if (this.#hasUnsent && !this.#isClosed && !this.#expiry) this.#recover(this.#sentUpTo + 1, error);
  }

  #rejectUnlessInFlight(command: PendingCommand, error: DecoraftError): void {
    if (command.inFlight === 0) this.#reject(command, error);
  }

  #reject(command: PendingCommand, error: DecoraftError): void {
    if (command.isSettled) return;
    this.#options.onSettled(command);
    command.reject(error);
    this.cancel(command);
  }

  /** Removes a command that was answered or cancelled. */
  #settle({ bytes, origin }: PendingCommand): void {
    if (!origin || !this.#pending.delete(origin.sequence)) return;
    if (origin.sequence <= this.#sentUpTo) {
      this.#inFlight--;
      this.#inFlightBytes -= bytes;
    }
    const { session } = this.#options;
    session.settle(origin);
    if (this.#cancelled.size === 0) return;
    for (const sequence of this.#cancelled) {
      if (sequence <= session.acknowledged) this.#cancelled.delete(sequence);
    }
  }
}

/** Returns the error of a command that replicas rejected without running it; `undefined` for any other reply. */
function getRejection({ index, outcome, term }: Reply): DecoraftError | undefined {
  if (outcome.kind === 'value') return undefined;
  const { code, message } = outcome;
  if (code === 'SessionExpired')
    return new DecoraftError(code, message, { data: { appended: false, index, term } });
  if (code !== 'Overloaded' && code !== 'Unavailable' && code !== 'SchemaMismatch') return undefined;
  const data = outcome.data.length === 0 ? undefined : decodeValue(outcome.data);
  const error = new DecoraftError(code, message, { data });
  // The group has switched to another contract between the leader's check and the entry.
  if (code === 'SchemaMismatch') return error;
  return mayHaveReachedLog(error) ? undefined : error;
}
