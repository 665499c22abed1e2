import {
  afterEventLoopTurn,
  createRefusal,
  DeadlineTimer,
  DecoraftError,
  type ErrorCode,
  getDetail,
  hasCode,
  onAbort,
  type Resolvers,
  WaitQueue,
} from '../../base/index.js';
import {
  BRIEF_TIMEOUT_FACTOR,
  type ClientProposal,
  encodeClientProposal,
  GROUP_METHOD,
  isBriefSession,
  type Reply,
  type RequestId,
  type SessionId,
  type SlotRange,
} from '../../protocol/index.js';
import { methodId } from '../../rpc/index.js';
import type { CallArguments } from '../connection/contracts.js';
import {
  awaitRoute,
  callGroup,
  createCallArguments,
  getReplyError,
  type GroupCallContext,
  type MachineCall,
  routeToLeader,
  type KeyRouter,
} from '../connection/group-call.js';
import type { Route } from '../connection/nodes.js';
import type { CallOptions } from '../connection/options.js';
import type { Reset } from '../connection/reset.js';
import { ATTEMPT_TIMEOUT_MS, isAboveQuota, type RetryAttempt, retryCall } from '../connection/retry.js';
import { CommandPipeline } from './command-pipeline.js';
import { FirstBatch } from './first-batch.js';
import { type InFlightLimits, InFlightWindow } from './in-flight-window.js';
import type { LeaseReview } from './lease-review.js';
import { createCommandError, PendingCommand, type PendingCommandOptions } from './pending-command.js';
import { needsLease, type SessionExpired, SessionManager } from './session.js';

const TEMPORARY: ReadonlySet<ErrorCode> = new Set(['Unavailable', 'Indeterminate', 'Overloaded']);
const PROPOSE = methodId(GROUP_METHOD.propose);
/** A brief session is replaced after this multiple of its timeout without a command. The rest is left for retries. */
const BRIEF_IDLE_FACTOR = BRIEF_TIMEOUT_FACTOR - 2 / 3;

export interface CommandExecutorOptions extends GroupCallContext {
  readonly sessionTimeoutMs: number;
  readonly reservedSession?: boolean;
  /**
   * Whether the client uses brief sessions, which only filter repeated commands, until a call needs a lease:
   * a session with heartbeats, which can hold locks and subscriptions. See `protocol/brief-sessions.ts`.
   */
  readonly startsBrief?: boolean;
  readonly window: InFlightLimits;
  readonly router: KeyRouter<CommandExecutor>;
  /** Shared by all parts of a split group. */
  readonly review: LeaseReview;
  /** For the child of a split group: the executor of the root, whose lease it uses. */
  readonly root: CommandExecutor | undefined;
  /**
   * Rejects unless the node belongs to the root's cluster. A child calls this before its first request: it
   * has its own cluster ID, so its first reply cannot reveal that the cluster was replaced by a restored one.
   */
  readonly confirmNode: (route: Route) => Promise<void>;
  /** See `RangeWaits.wait`. */
  readonly waitForRanges: (command: PendingCommand, slots: SlotRange) => Promise<void>;
}

/**
 * Runs commands so that retries are safe: one session, and one sequence number per command (thesis §6.3).
 * Commands are sent and applied in call order.
 */
export class CommandExecutor {
  readonly #options: CommandExecutorOptions;
  readonly #sessions: SessionManager;
  readonly #window: InFlightWindow;
  /** All pending commands. */
  readonly #pending = new WaitQueue<PendingCommand>();
  /** Pending commands that were never sent, in call order. */
  readonly #queue = new WaitQueue<PendingCommand>();
  readonly #firstBatch: FirstBatch;
  readonly #deadlines: DeadlineTimer;
  /** Sends the commands of the open session, if any. */
  #pipeline: CommandPipeline | undefined;
  #isOpening = false;
  /** The calls of {@link holdUntil} that still wait. */
  #holdCount = 0;
  /**
   * Whether the client uses a lease, shared by all parts of a split group. `unneeded`: brief sessions
   * suffice. `needed`: a call needs a lease, so no new command gets a brief session. `usual`: the client has
   * had a lease, or never uses brief sessions.
   */
  readonly #lease: { stage: 'unneeded' | 'needed' | 'usual' };
  /** Set while `#leaveBriefSession` waits for the commands that were sent in the brief session. */
  #leaving: Promise<void> | undefined;
  /** The monotonic time of the last command in a brief session. */
  #usedMs = 0;
  /** The queued commands that wait for the review of a stale lease. Its expiry alone does not fail them. */
  readonly #inReview = new Set<PendingCommand>();

  constructor(options: CommandExecutorOptions) {
    const { ports, reservedSession: isReserved = false, root, sessionTimeoutMs: timeoutMs } = options;
    this.#options = options;
    this.#lease = root ? root.#lease : { stage: options.startsBrief && !isReserved ? 'unneeded' : 'usual' };
    this.#window = new InFlightWindow(options.window);
    this.#firstBatch = new FirstBatch(
      options,
      this.#queue,
      this.#window,
      ({ isBrief }) => this.#holdCount === 0 && !(isBrief && this.#needsLease),
    );
    this.#sessions = new SessionManager({
      timeoutMs,
      isReserved,
      wantsBrief: () => !this.#needsLease || (root !== undefined && this.#firstBatch.isSent),
      root: root && { sessions: root.#sessions, openLease: () => root.openLease() },
      propose: (proposal) => this.#proposeOpening(proposal),
    });
    this.#sessions.onExpired((event) => this.#expire(event));
    // A child also has queued commands before it has joined the session.
    root?.onExpired(({ error }) => this.#rejectQueued(error));
    this.#deadlines = new DeadlineTimer(ports.clock, (nowMs) => this.#rejectExpired(nowMs));
    onAbort(ports.closed, () => this.#close());
  }

  /** The open lease, if any. */
  get session(): SessionId | undefined {
    return this.#sessions.isBrief ? undefined : this.#sessions.session;
  }

  /** Whether this client has started with brief sessions, and has never had a lease. */
  get awaitsLease(): boolean {
    return this.#lease.stage !== 'usual';
  }

  get #needsLease(): boolean {
    return this.#lease.stage !== 'unneeded';
  }

  #requireLease(): void {
    if (!this.#needsLease) this.#lease.stage = 'needed';
  }

  get pending(): readonly PendingCommand[] {
    return this.#pending.toArray();
  }

  /**
   * Pauses sending until the `earlier` commands, of other groups or sessions, have settled. Some of them may
   * move to this queue, and later commands must not overtake them. Then sends the queue in call order.
   */
  holdUntil(earlier: readonly PendingCommand[]): void {
    void this.#hold(earlier);
  }

  /** @param onSettled Runs once the `earlier` commands have settled, before sending resumes. */
  #hold(earlier: readonly PendingCommand[], onSettled?: () => void): Promise<void> {
    this.#holdCount += 1;
    return Promise.all(earlier.map((command) => command.whenSettled())).then(() => {
      onSettled?.();
      for (const command of this.#queue.toArray().toSorted((left, right) => left.order - right.order)) {
        this.#queue.remove(command.queueEntry!);
        command.queueEntry = this.#queue.add(command);
      }
      this.#holdCount -= 1;
      return this.#advance();
    });
  }

  /** Returns the open lease, or opens one. @throws DecoraftError `Unavailable` or `Overloaded` */
  async openLease(): Promise<SessionId> {
    this.#requireLease();
    for (;;) {
      const session = await this.#open();
      if (!isBriefSession(session)) return session;
      await this.#leaveBriefSession();
    }
  }

  /** Replaces a brief session once the commands that were sent in it have settled: only that session has their replies. */
  async #leaveBriefSession(): Promise<void> {
    const pipeline = this.#pipeline;
    if (!pipeline || !this.#sessions.isBrief) return;
    await (this.#leaving ??= this.#hold(this.#sent, () => {
      this.#leaving = undefined;
      if (this.#pipeline !== pipeline) return;
      // Close the pipeline, so that a flush that is already scheduled takes no more commands from the queue.
      pipeline.close();
      if (pipeline.hasAbandoned) this.#sessions.abandon();
      else this.#sessions.release();
      this.#pipeline = undefined;
      this.#firstBatch.renew();
    }));
  }

  /** The pending commands that have a sequence number. */
  get #sent(): readonly PendingCommand[] {
    return this.pending.filter(({ sequence }) => sequence > 0);
  }

  /** Calls `listener` for each lease that the cluster has expired. */
  onExpired(listener: (event: SessionExpired) => void): void {
    this.#sessions.onExpired((event) => isBriefSession(event.session as SessionId) || listener(event));
  }

  /** Handles the expiry of a session, as reported by the cluster. */
  expireSession(session: SessionId, error: DecoraftError): void {
    // If the error names a new cluster, reset the connection first. A later reset would interrupt the calls
    // that listeners make in response to the expiry.
    const cluster = getDetail(error, 'cluster');
    if (typeof cluster === 'number') this.#options.onNewCluster?.(cluster);
    this.#sessions.expire(session, error);
  }

  /** Ends the brief session, if any, at a reset. */
  expireBriefSession(error: DecoraftError): void {
    if (this.#sessions.isBrief) this.#sessions.expire(this.#sessions.session!, error);
  }

  /** Queues a command. All commands of one turn of the event loop are sent as one batch. */
  command(call: MachineCall, options: CallOptions, resolvers: Resolvers): void {
    const args = createCallArguments(this.#options, call);
    this.#enqueue({ call, options, args, createProposal: undefined, resolvers });
  }

  /**
   * Commits a proposal exactly once in a lease, with retries, and returns its reply.
   *
   * @param args The encoded arguments, if the proposal has any.
   */
  submit(
    call: MachineCall,
    options: CallOptions,
    createProposal: (origin: RequestId) => ClientProposal,
    args?: CallArguments,
  ): Promise<Reply> {
    this.#requireLease();
    return new Promise((resolve, reject) => {
      this.#enqueue({ call, options, args, createProposal, resolvers: { resolve, reject } });
    });
  }

  #enqueue(request: PendingCommandOptions): void {
    const { ports, review } = this.#options;
    const nowMs = ports.clock.monotonicMs();
    const command = new PendingCommand(request, nowMs);
    if (nowMs >= review.staleAtMs) this.#awaitReview(command);
    this.#add(command);
  }

  /** Holds a command back, and with it all later ones, until the fate of a stale lease is known. */
  #awaitReview(command: PendingCommand): void {
    const outcome = this.#options.review.join();
    if (!outcome) return;
    this.#holdCount += 1;
    this.#inReview.add(command);
    void outcome.then((error) => {
      this.#inReview.delete(command);
      const isQueued = command.queueEntry !== undefined && !command.isSettled;
      if (error && isQueued) this.#cancel(command, command.createExpiredError(error));
      this.#holdCount -= 1;
      return this.#advance();
    });
  }

  /**
   * Resolves a command, or repeats it in another group or in a lease. Repeating after `Moved` is safe: this
   * group has cached `Moved` as the reply to the sequence number, so it can never run the command.
   */
  #handleReply(command: PendingCommand, reply: Reply): void {
    this.#settle(command);
    const moved =
      reply.outcome.kind === 'error' && this.#options.router.follow(getReplyError(reply), command.call);
    if (moved) return this.#repeat(command, moved);
    if (needsLease(reply)) {
      this.#requireLease();
      return this.#repeat(command);
    }
    const rangeSlots = reply.outcome.kind === 'value' && reply.outcome.rangeSlots;
    if (!rangeSlots) return command.resolve(reply);
    // Wait until the command's `sendEach` has reached the other parts of the split group. This delays no
    // other command, because this one has left the queues and the window.
    this.#options.waitForRanges(command, rangeSlots).then(
      () => command.resolve(reply),
      (thrown: unknown) => command.reject(thrown),
    );
  }

  /**
   * Queues a command again that has certainly not run, in the group that has its key. If the client has found
   * that group since the call, the group holds later commands back for this one: see {@link holdUntil}.
   */
  #repeat(command: PendingCommand, call = command.call): void {
    this.#options.router.find(call).#add(command.moveTo(call));
  }

  /**
   * Whether a session may be replaced without failing its commands. The application does not rely on a brief
   * session, nor on the session of an `actAs` user.
   */
  #isReplaceable(session: SessionId): boolean {
    return isBriefSession(session) || this.#options.user !== undefined;
  }

  #handleRejection(command: PendingCommand, error: DecoraftError, session: SessionId): void {
    this.#settle(command);
    const hasExpired = error.code === 'SessionExpired' && !this.#options.ended.aborted;
    const isRepeatable = !command.mayBeApplied && !command.createProposal;
    if (hasExpired && isRepeatable && this.#isReplaceable(session)) this.#repeat(command);
    else command.reject(error);
  }

  #add(command: PendingCommand): void {
    const { signal } = command.options;
    if (signal?.aborted) return command.reject(signal.reason);
    if (this.#options.ports.closed.aborted) return command.reject(createClosedError(command.what));
    if (!this.#window.tryOpen(command.bytes))
      return command.reject(createTooManyError(command.what, this.#pending.size));
    if (this.#sessions.isBrief) this.#useBriefSession();
    command.pendingEntry = this.#pending.add(command);
    command.queueEntry = this.#queue.add(command);
    this.#deadlines.note(command.deadlineMs);
    if (signal) this.#cancelOnAbort(command, signal);
    this.#advance();
  }

  /** Call before queueing a command. Leaves the brief session if it may expire soon or a lease is needed. */
  #useBriefSession(): void {
    const { ports, sessionTimeoutMs } = this.#options;
    const nowMs = ports.clock.monotonicMs();
    const isStale = this.#pending.size === 0 && nowMs - this.#usedMs > BRIEF_IDLE_FACTOR * sessionTimeoutMs;
    this.#usedMs = nowMs;
    if (isStale || this.#needsLease) void this.#leaveBriefSession();
  }

  /**
   * Closes the session on the cluster if a node is connected; otherwise the session expires by its timeout.
   * To save a log entry, a brief session is only closed if one of its commands may still reach the group.
   */
  async closeSession(timeoutMs: number): Promise<void> {
    const mayRunCommand = this.#pipeline?.hasAbandoned === true || this.#pending.size > 0;
    const mustClose = this.#sessions.isBrief ? mayRunCommand : !this.#options.root;
    const session = this.#sessions.release();
    this.#pipeline = undefined;
    if (session === undefined || !mustClose || !this.#options.nodes.isConnected) return;
    const attempt = { timeoutMs, signal: undefined, metadata: this.#options.seen.sessionMetadata, number: 0 };
    await this.#proposeOnce({ kind: 'close-session', session }, attempt);
  }

  /**
   * Sends `close-session` synchronously, while the connections are still authenticated as the session's user.
   * That releases the user's locks without waiting for the session's timeout.
   */
  sendCloseSession(): void {
    const { nodes, seen } = this.#options;
    const { session } = this;
    const route = nodes.connectedLeader ?? nodes.findConnected(nodes.connectedAddresses[0]);
    if (session === undefined || !route) return;
    const payload = encodeClientProposal({ kind: 'close-session', session });
    const attempt = {
      timeoutMs: ATTEMPT_TIMEOUT_MS,
      signal: undefined,
      metadata: seen.sessionMetadata,
      number: 0,
    };
    callGroup(this.#options, route, PROPOSE, payload, attempt).catch(() => undefined);
  }

  /** Rejects the pending commands. The session must end in the same turn. */
  interrupt({ error, reason }: Reset): void {
    for (const command of this.pending) {
      // After a change of cluster, let a command in flight wait for the new cluster's refusal, which proves
      // that this attempt has not run.
      const awaitsRefusal = reason === 'clusterChanged' && command.inFlight > 0;
      if (!awaitsRefusal) this.#cancel(command, command.createExpiredError(error));
    }
  }

  #cancelOnAbort(command: PendingCommand, signal: AbortSignal): void {
    command.removeListener = onAbort(signal, () => this.#cancel(command, signal.reason));
  }

  /** Sends queued commands, after opening a session if necessary. */
  #advance(): void {
    if (this.#holdCount > 0) return;
    if (this.#pipeline) this.#pipeline.advance();
    else if (!this.#isOpening) void this.#openSession();
  }

  /** Opens a session. Retries while commands are queued, because their deadlines may outlast an attempt. */
  async #openSession(): Promise<void> {
    this.#isOpening = true;
    try {
      while (this.#queue.size > 0 && !this.#pipeline) await this.#tryOpenSession();
    } finally {
      this.#isOpening = false;
    }
    this.#pipeline?.advance();
  }

  async #tryOpenSession(): Promise<void> {
    try {
      await this.#open();
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      const isTemporary = isTemporaryFailure(error);
      for (const command of this.#queue.toArray()) {
        if (isTemporary) command.lastError = error;
        else this.#cancel(command, command.mayBeApplied ? command.createFailedError(error) : error);
      }
    }
  }

  async #open(): Promise<SessionId> {
    const requestedMs = this.#options.ports.clock.monotonicMs();
    try {
      const session = await this.#sessions.open();
      this.#adoptSession(session, requestedMs);
      return session;
    } catch (thrown) {
      // Fall back to brief sessions: a limit may refuse the first lease for a long time, and commands that
      // need no lease must not wait for it.
      if (this.#lease.stage === 'needed') this.#lease.stage = 'unneeded';
      throw thrown;
    }
  }

  /** Creates the pipeline for a session that has just opened, unless a pipeline exists already. */
  #adoptSession(session: SessionId, requestedMs: number): void {
    if (this.#pipeline || this.#sessions.session !== session) return;
    if (!isBriefSession(session)) {
      this.#lease.stage = 'usual';
      if (!this.#options.root) this.#options.review.opened(requestedMs);
    }
    this.#usedMs = this.#options.ports.clock.monotonicMs();
    this.#pipeline = this.#createPipeline(session);
    const sent = this.#firstBatch.take();
    if (sent) this.#pipeline.adopt(sent);
    if (this.#needsLease) void this.#leaveBriefSession();
  }

  #createPipeline(session: SessionId): CommandPipeline {
    return new CommandPipeline({
      ...this.#options,
      session,
      window: this.#window,
      queue: this.#queue,
      isHeld: () => this.#holdCount > 0,
      onRejected: (command, error) => this.#handleRejection(command, error, session),
      onReply: (command, reply) => this.#handleReply(command, reply),
      onExpired: (error) => this.#sessions.expire(session, error),
    });
  }

  #expire({ error, session }: SessionExpired): void {
    const isReplaceable = this.#isReplaceable(session as SessionId);
    // The commands in flight may be queued again for the next session, so later commands wait for them.
    if (isReplaceable) this.holdUntil(this.#sent);
    const pipeline = this.#pipeline;
    this.#pipeline = undefined;
    pipeline?.expire(error);
    this.#abandonFirstBatch(error);
    if (isReplaceable) this.#firstBatch.renew();
    else this.#rejectQueued(error);
    if (!this.#options.root && !isBriefSession(session as SessionId)) this.#options.review.expired(error);
    if (this.#queue.size > 0) this.#advance();
  }

  /**
   * A queued command must not run in the next session: it may rely on a lock of the expired one, or on an earlier
   * command that has failed. For `actAs`, see {@link #isReplaceable}. For a stale lease, see {@link LeaseReview}.
   */
  #rejectQueued(error: DecoraftError): void {
    if (this.#options.user !== undefined) return;
    for (const command of this.#queue.toArray())
      if (!this.#inReview.has(command)) this.#cancel(command, command.createExpiredError(error));
  }

  #cancel(command: PendingCommand, reason: unknown): void {
    this.#settle(command);
    command.reject(reason);
    this.#pipeline?.cancel(command);
  }

  #settle(command: PendingCommand): void {
    if (command.isSettled) return;
    command.markSettled();
    this.#window.close(command.bytes);
    this.#pending.remove(command.pendingEntry!);
    this.#queue.remove(command.queueEntry!);
    if (command.createProposal || (command.sequence === 0 && !command.mayHaveHappened)) return;
    const { machine, operation } = command.call;
    const { sent } = this.#options.review;
    if (!sent.get(machine)?.add(operation)) sent.set(machine, new Set([operation]));
  }

  /** Rejects commands whose deadline has passed. Returns the earliest remaining deadline. */
  #rejectExpired(nowMs: number): number {
    let nextMs = Infinity;
    for (const command of this.#pending.toArray()) {
      if (command.deadlineMs <= nowMs) {
        if (this.#inReview.has(command)) command.lastError = this.#options.review.lastError;
        if (command.sequence === 0) command.lastError = this.#pipeline?.overload ?? command.lastError;
        this.#cancel(command, command.createTimeoutError());
      } else nextMs = Math.min(nextMs, command.deadlineMs);
    }
    return nextMs;
  }

  /** Commands in flight may still receive replies while sockets are open. */
  #close(): void {
    for (const command of this.#queue.toArray()) this.#cancel(command, command.createTimeoutError());
    this.#pipeline?.close();
    this.#deadlines.stop();
  }

  /**
   * Proposes to open a session. If the group refuses the ticket that identifies an earlier attempt (see
   * {@link FirstBatch}), rejects the commands of that attempt and opens a session without a ticket.
   */
  async #proposeOpening(proposal: ClientProposal): Promise<Reply> {
    // Wait for the end of this event loop turn, so that all its commands can travel with the request.
    await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
    try {
      const reply = await this.#propose(proposal);
      const error = getReplyError(reply);
      if (error?.code !== 'SessionExpired') return reply;
      this.#abandonFirstBatch(error);
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      const refusal = error.code === 'Indeterminate' ? error.cause : error;
      if (!hasCode(refusal, 'SessionExpired', 'InvalidArgument')) throw thrown;
      this.#abandonFirstBatch(error);
      if (hasCode(refusal, 'InvalidArgument')) throw refusal;
    }
    return this.#propose(proposal);
  }

  /** Rejects the commands that may have run in a session that this client cannot use. */
  #abandonFirstBatch(error: DecoraftError): void {
    for (const command of this.#firstBatch.take()?.commands ?? []) {
      if (!command.isSettled) this.#cancel(command, command.createFailedError(error));
    }
  }

  #propose(proposal: ClientProposal): Promise<Reply> {
    return retryCall(
      this.#options.ports,
      {},
      (attempt) =>
        this.#proposeOnce(proposal, attempt).catch((thrown: unknown) => {
          // Record the cause: queued commands may time out before the retries end, and must then report it.
          if (!this.#pipeline)
            for (const command of this.#queue.toArray()) command.lastError = DecoraftError.from(thrown);
          throw thrown;
        }),
      (outcome) => createCommandError('open session', {}, outcome),
    );
  }

  async #proposeOnce(proposal: ClientProposal, attempt: RetryAttempt): Promise<Reply> {
    const { confirmNode, nodes, root, seen, verifyCluster } = this.#options;
    const routing = routeToLeader(nodes, attempt.number, attempt.signal);
    const route = await awaitRoute(this.#options, attempt, routing);
    if (root && seen.cluster === 0) await confirmNode(route);
    const send = (sent: ClientProposal) =>
      callGroup(this.#options, route, PROPOSE, encodeClientProposal(sent), attempt);
    const sending =
      proposal.kind === 'open-session' ? this.#firstBatch.open(proposal, route, send) : send(proposal);
    const { cluster, leaderAddress, replies } = await sending;
    const reply = replies[0]!;
    nodes.noteLeader(leaderAddress ?? route.address);
    if (seen.checkCluster({ cluster })) await verifyCluster();
    seen.note({ cluster, index: reply.index });
    return reply;
  }
}

function createClosedError(what: string): DecoraftError {
  return new DecoraftError('Unavailable', `${what}: the connection is closed; the command was not sent`);
}

function createTooManyError(what: string, count: number): DecoraftError {
  const message = `${what}: not sent because ${count} commands of this client are pending; retry later, or raise window.maxOpen or window.maxOpenBytes in connect`;
  return createRefusal('Overloaded', message);
}

/** Whether opening a session failed only temporarily: the cluster timed out or was overloaded. */
function isTemporaryFailure({ cause }: DecoraftError): boolean {
  return cause instanceof DecoraftError && TEMPORARY.has(cause.code) && !isAboveQuota(cause);
}
