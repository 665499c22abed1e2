import {
  amendError,
  DecoraftError,
  getDetail,
  getErrorMessageWithoutCode,
  mayBeInLog,
  type Resolvers,
  type WaitQueueEntry,
} from '../../base/index.js';
import type { ClientProposal, Reply, RequestId } from '../../protocol/index.js';
import type { CallArguments } from '../connection/contracts.js';
import {
  addOperationNames,
  deliverReply,
  describeCause,
  describeTimeLimit,
  isRejection,
  type MachineCall,
} from '../connection/group-call.js';
import { type CallOptions, DEFAULT_TIMEOUT_MS } from '../connection/options.js';
import type { RetryOutcome } from '../connection/retry.js';

export interface PendingCommandOptions {
  readonly call: MachineCall;
  readonly options: CallOptions;
  readonly args: CallArguments | undefined;
  /** Set for a non-command proposal. It is sent alone, and `resolvers` gets the raw reply or error. */
  readonly createProposal: ((origin: RequestId) => ClientProposal) | undefined;
  readonly resolvers: Resolvers;
}

let lastOrder = 0;

/** A command, or another proposal of a session such as a subscription, from the call until it settles. */
export class PendingCommand {
  readonly call: MachineCall;
  readonly options: CallOptions;
  /** Rises with each call, and stays when the command moves to another group. */
  readonly order: number;
  /** In monotonic time. */
  readonly deadlineMs: number;
  /** Size of the encoded arguments; counts towards the limits in bytes. */
  readonly bytes: number;
  readonly args: CallArguments | undefined;
  readonly createProposal: PendingCommandOptions['createProposal'];
  readonly #resolvers: Resolvers;
  /** Its entries in the lists of pending and of queued commands. */
  pendingEntry: WaitQueueEntry<PendingCommand> | undefined;
  queueEntry: WaitQueueEntry<PendingCommand> | undefined;
  /** Its number in the session, the same for all attempts; 0 until the first. */
  sequence = 0;
  /** Number of the request with its latest attempt. Failures of earlier ones are ignored. */
  lastRequest = 0;
  /** Attempts in flight. */
  inFlight = 0;
  /** True if a finished attempt may have reached a log. */
  mayHaveHappened = false;
  lastError: DecoraftError | undefined;
  /** The permanent error of an attempt. Earlier attempts may have succeeded, or may still succeed. */
  refusal: DecoraftError | undefined;
  /** Whether retries send a `withdraw` proposal instead, whose reply shows if an earlier attempt has run. */
  isWithdrawing = false;
  /** Resolved, rejected or cancelled: later replies are ignored. */
  isSettled = false;
  /** Removes the abort listener from `options.signal`. */
  removeListener: (() => void) | undefined;

  #settled: PromiseWithResolvers<void> | undefined;

  /** @param first The original, if this is a copy from {@link moveTo}. Its order and deadline are kept. */
  constructor(
    { args, call, createProposal, options, resolvers }: PendingCommandOptions,
    nowMs: number,
    first?: PendingCommand,
  ) {
    this.order = first?.order ?? ++lastOrder;
    this.call = call;
    this.options = options;
    this.deadlineMs = first?.deadlineMs ?? nowMs + (options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    this.bytes = args?.bytes.length ?? 0;
    this.args = args;
    this.createProposal = createProposal;
    this.#resolvers = resolvers;
  }

  /** `machine.method`, for messages. */
  get what(): string {
    return `${this.call.machine}.${this.call.name}`;
  }

  /** Whether its next attempt may share a request with other commands. */
  get isBatchable(): boolean {
    return !this.createProposal && !this.isWithdrawing;
  }

  /** Returns a copy for another group or session. Only the copy may then settle the caller's promise. */
  moveTo(call: MachineCall): PendingCommand {
    const { args, createProposal, options } = this;
    return new PendingCommand({ args, call, createProposal, options, resolvers: this.#resolvers }, 0, this);
  }

  whenSettled(): Promise<void> {
    return (this.#settled ??= Promise.withResolvers()).promise;
  }

  markSettled(): void {
    this.isSettled = true;
    this.removeListener?.();
    this.#settled?.resolve();
  }

  resolve(reply: Reply): void {
    if (this.createProposal) this.#resolvers.resolve(reply);
    else deliverReply(reply, this.call, this.#resolvers);
  }

  reject(reason: unknown): void {
    this.#resolvers.reject(this.createProposal ? reason : addOperationNames(reason, this.call));
  }

  get mayBeApplied(): boolean {
    return this.mayHaveHappened || this.inFlight > 0;
  }

  /** Creates the error for a command that timed out or can no longer receive a reply. */
  createTimeoutError(): DecoraftError {
    const { lastError, mayBeApplied, options, what } = this;
    return createCommandError(what, options, { kind: 'timedOut', mayHaveHappened: mayBeApplied, lastError });
  }

  createFailedError(lastError: DecoraftError): DecoraftError {
    const { mayBeApplied: mayHaveHappened, options, what } = this;
    return createCommandError(what, options, { kind: 'failed', mayHaveHappened, lastError });
  }

  /** Creates the error for a command that cannot be retried safely: its session expired or its user left. */
  createExpiredError(cause: DecoraftError): DecoraftError {
    const { mayBeApplied: mayHaveHappened, what } = this;
    const effect = mayHaveHappened ? 'it may have been applied' : 'it was not applied';
    // Hide `Unauthenticated` if the command may have run: the caller would log in and run it a second time.
    const code = mayHaveHappened && cause.code === 'Unauthenticated' ? 'Indeterminate' : cause.code;
    const reset = getDetail(cause, 'reset');
    return new DecoraftError(code, `${what}: ${getErrorMessageWithoutCode(cause)}; ${effect}`, {
      cause,
      data: { mayHaveHappened, ...(reset !== undefined && { reset }) },
      mayHaveHappened,
    });
  }
}

export function createCommandError(what: string, options: CallOptions, outcome: RetryOutcome): DecoraftError {
  const { kind, lastError: cause, mayHaveHappened } = outcome;
  if (mayHaveHappened) {
    const reason =
      kind === 'timedOut'
        ? `no response ${describeTimeLimit(options)}`
        : `a retry was rejected${describeCause(cause)}`;
    const message = `${what}: ${reason}; it may have been applied, so check before you call it again`;
    return new DecoraftError('Indeterminate', message, { cause });
  }
  if (kind === 'failed') {
    return amendError(cause, { mayHaveHappened: mayBeInLog(cause) && !isRejection(cause.code) });
  }
  if (cause?.code === 'Overloaded') {
    const message = `${what}: the group was overloaded${describeCause(cause)}; not applied ${describeTimeLimit(options)}, retry later`;
    return new DecoraftError('Overloaded', message, { cause, data: cause.data });
  }
  const message = `${what}: no leader found ${describeTimeLimit(options)}${describeCause(cause)}; not applied, safe to retry`;
  return new DecoraftError('Unavailable', message, { cause });
}
