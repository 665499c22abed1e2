import type { DecoraftError } from '../../base/index.js';
import { type CommandName, MAX_COMMAND_NAMES, machineId, type OperationId } from '../../protocol/index.js';

/** The rest of the session's timeout is left for connecting again, and for the way to the leader. */
const FRESH_SHARE = 2 / 3;
/** A quota may have shortened a new lease to this. Only the response to its first heartbeat has its timeout. */
const MIN_TIMEOUT_MS = 5_000;

export interface LeaseReviewOptions {
  /** Whether no command is pending in any part of the group, and the client holds no lock or similar resource. */
  readonly isIdle: () => boolean;
  /** Whether fences guard all that the client holds in this machine: see `Cluster.relyOnFences`. */
  readonly isFenced: (machine: string) => boolean;
  /** Sends a heartbeat now. */
  readonly sendHeartbeat: () => void;
  /** Whether any of these commands ties something to the session of its caller. May reject. */
  readonly mayHold: (commands: readonly CommandName[]) => Promise<boolean>;
}

/**
 * Finds out whether a *stale* lease still exists before a command is sent in it. A lease is stale if it has had no
 * heartbeat for most of its timeout, typically because the process was frozen.
 *
 * New commands wait, unsent, for the response to a heartbeat. If the lease is alive, they run in it. If it has
 * expired, they run in the next one, unless the old one may have held something on which they rely.
 */
export class LeaseReview {
  /** The monotonic time from which the lease is stale; `Infinity` without a lease. */
  staleAtMs = Infinity;
  /** The operations of the commands that were sent since the last lease has ended, by machine. */
  readonly sent = new Map<string, Set<number>>();
  /** Why the latest heartbeat has failed, for the errors of waiting commands that time out. */
  lastError: DecoraftError | undefined;
  readonly #options: LeaseReviewOptions;
  #running: PromiseWithResolvers<DecoraftError | undefined> | undefined;

  constructor(options: LeaseReviewOptions) {
    this.#options = options;
  }

  /** Whether commands wait for a heartbeat, which a majority must then confirm. */
  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  /**
   * Call before queueing a command in a stale lease. Returns `undefined` if the command must share the fate of that
   * lease. Otherwise it must wait for the promise, and fail if that resolves with an error. Never rejects.
   */
  join(): Promise<DecoraftError | undefined> | undefined {
    if (!this.#running && this.#options.isIdle()) {
      this.#running = Promise.withResolvers();
      this.lastError = undefined;
      this.#options.sendHeartbeat();
    }
    return this.#running?.promise;
  }

  /** Records a new lease that was requested at the monotonic time `requestedMs`. */
  opened(requestedMs: number): void {
    this.staleAtMs = requestedMs + FRESH_SHARE * MIN_TIMEOUT_MS;
  }

  /** Records the response to a heartbeat of the lease that was sent at the monotonic time `sentMs`. */
  renewed(sentMs: number, timeoutMs: number): void {
    if (this.staleAtMs !== Infinity) this.staleAtMs = sentMs + FRESH_SHARE * timeoutMs;
  }

  /** Lets the waiting commands run in the current lease. */
  finish(): void {
    this.#running?.resolve(undefined);
    this.#running = undefined;
  }

  /** Decides the fate of the waiting commands. Later commands belong to the next lease. */
  expired(error: DecoraftError): void {
    const running = this.#running;
    this.#running = undefined;
    this.staleAtMs = Infinity;
    running?.resolve(this.#judge(error));
    this.sent.clear();
  }

  /** Returns `expiry` if the lease may have held something, also if a node cannot say that. Never rejects. */
  async #judge(expiry: DecoraftError): Promise<DecoraftError | undefined> {
    const { isFenced, mayHold } = this.#options;
    const commands = [...this.sent]
      .filter(([machine]) => !isFenced(machine))
      .flatMap(([machine, operations]) =>
        Array.from(operations, (id): CommandName => [machineId(machine), id as OperationId]),
      );
    if (commands.length === 0) return undefined;
    const mayHaveHeld = commands.length > MAX_COMMAND_NAMES || (await mayHold(commands).catch(() => true));
    return mayHaveHeld ? expiry : undefined;
  }
}
