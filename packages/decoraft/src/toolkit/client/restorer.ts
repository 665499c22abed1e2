import {
  backoff,
  captureContext,
  DecoraftError,
  emitSafely,
  getDetail,
  hasCode,
  runOutsideHolders,
  runOutsideStream,
  Semaphore,
  sleep,
  type Wait,
} from '../base/index.js';
import type { ConnectionStatus } from './connection/connection-status.js';
import { isTokenRefused } from './connection/login.js';
import type { RetryPorts } from './connection/retry.js';

/** Something that a client has registered in the cluster, and that must outlast the client's session. */
export interface Declaration {
  /** Names it in warnings: `member ada`. */
  readonly what: string;
  /** Whether it lives on one particular server, so that it can be restored while no node is connected. */
  readonly isDirect?: boolean | undefined;
  /**
   * Registers it again. After a temporary error, this function is called again, so it must tolerate an earlier
   * attempt with an unknown outcome. Any other error ends the declaration.
   *
   * @param signal Aborts when the declaration ends. Pass it to every call, so that none is sent as another user.
   */
  restore(signal: AbortSignal): Promise<void>;
  /**
   * Called at most once, and not after `withdraw`.
   *
   * @param reason A permanent error, or that of the reset `userChanged`; `undefined` if the connection has closed.
   */
  onEnd(reason: DecoraftError | undefined): void;
}

/** Controls a {@link Declaration}. */
export interface Declared {
  /**
   * Reports that the cluster no longer has the registration, or never had it.
   *
   * @param cause The error that has shown the loss. If it is permanent, the declaration ends with it.
   */
  restore(cause?: unknown): void;
  /** Ends the declaration. The caller removes the registration from the cluster. */
  withdraw(): void;
}

const BACKOFF = { baseMs: 50, maxMs: 2_000 } as const;
/** A client may have a million declarations. Their attempts must leave room for the application's commands. */
const MAX_ATTEMPTS_IN_FLIGHT = 256;
/** An attempt may wait for a group that is down. After this time, it no longer keeps the others waiting. */
const MAX_SLOT_MS = 10_000;
/** Ten failures in a row take several seconds, which is longer than an election. */
const FAILURES_BEFORE_WARNING = 10;

interface RestorerOptions extends Pick<RetryPorts, 'clock' | 'random'> {
  /** Starts an attempt once the user of the connection is known: see `Cluster.pin`. */
  readonly runAsUser: (attempt: () => Promise<void>) => Promise<void>;
  readonly warn: (message: string, error: DecoraftError) => void;
}

interface Entry {
  readonly declaration: Declaration;
  /** Runs a callback with the context variables of the code that has made the declaration, except its stream and its holders. */
  readonly runInContext: ReturnType<typeof captureContext>;
  /** Whether another attempt is needed. */
  isLost: boolean;
  /** Aborts at the end. Created for the first attempt, because most declarations never need one. */
  lifetime: AbortController | undefined;
}

/**
 * Registers the declarations of a connection again: callbacks, observers, members and ephemeral entries. Each
 * either returns or receives its end. It outlasts sessions, logouts and restores, but not a change of the user.
 *
 * Locks and other exclusive things are never restored, because another client may have them by now.
 */
export class Restorer {
  readonly #options: RestorerOptions;
  readonly #entries = new Set<Entry>();
  /** The entries for which {@link #restore} is running. */
  readonly #restoring = new Set<Entry>();
  readonly #slots = new Semaphore(MAX_ATTEMPTS_IN_FLIGHT);
  /** Set while an attempt could only fail, because no node is connected or the user is logged out. */
  #offline: PromiseWithResolvers<void> | undefined;
  /** Set while the user is logged out. */
  #loggedOut: PromiseWithResolvers<void> | undefined;
  #isClosing = false;

  constructor(options: RestorerOptions) {
    this.#options = options;
  }

  /** See `Cluster.declare`. */
  declare(declaration: Declaration): Declared {
    const entry: Entry = {
      declaration,
      runInContext: runOutsideHolders(() => runOutsideStream(captureContext)),
      isLost: false,
      lifetime: undefined,
    };
    this.#entries.add(entry);
    return { restore: (cause) => this.#handleLoss(entry, cause), withdraw: () => void this.#remove(entry) };
  }

  /** Must be called for each status of the connection. */
  handleStatus(status: ConnectionStatus): void {
    this.#loggedOut = updateGate(this.#loggedOut, status === 'unauthenticated');
    this.#offline = updateGate(this.#offline, status === 'reconnecting' || status === 'unauthenticated');
    if (this.#offline || status === 'connected') return;
    // A draining connection accepts no calls, but still delivers the events of its subscriptions.
    this.#isClosing = true;
    for (const entry of status === 'closed' ? this.#entries : this.#restoring) this.#end(entry, undefined);
  }

  /** Ends all declarations, because they belong to the former user. */
  endAll(reason: DecoraftError): void {
    // A copy, because the declarations that `onEnd` makes belong to the new user.
    for (const entry of Array.from(this.#entries)) this.#end(entry, reason);
  }

  waits(): readonly Wait[] {
    const [first] = this.#restoring;
    if (!first) return [];
    const details = `${this.#restoring.size} pending, the oldest is ${first.declaration.what}`;
    return [{ what: 'lost registrations to be restored', details }];
  }

  #handleLoss(entry: Entry, cause: unknown): void {
    if (this.#isClosing) return this.#end(entry, undefined);
    if (cause !== undefined && !isTemporary(cause)) return this.#end(entry, DecoraftError.from(cause));
    entry.isLost = true;
    if (!this.#restoring.has(entry) && this.#entries.has(entry)) void this.#restore(entry);
  }

  /** Never rejects. */
  async #restore(entry: Entry): Promise<void> {
    const { clock, random, warn } = this.#options;
    const { signal } = (entry.lifetime ??= new AbortController());
    let failures = 0;
    this.#restoring.add(entry);
    while (entry.isLost && !signal.aborted) {
      await (entry.declaration.isDirect ? this.#loggedOut : this.#offline)?.promise;
      try {
        await this.#runInSlot(() => this.#attempt(entry, signal));
      } catch (thrown) {
        this.#handleLoss(entry, thrown);
        if (signal.aborted) break;
        failures += 1;
        if (failures === FAILURES_BEFORE_WARNING)
          warn(`${entry.declaration.what} is not registered; retrying`, DecoraftError.from(thrown));
        await sleep(clock, backoff(failures - 1, BACKOFF, random), signal);
      }
    }
    this.#restoring.delete(entry);
  }

  async #runInSlot(start: () => Promise<void>): Promise<void> {
    let attempt: Promise<void> | undefined;
    await this.#slots.run(async () => {
      const overdue = Promise.withResolvers<void>();
      const timer = this.#options.clock.after(MAX_SLOT_MS, overdue.resolve);
      attempt = start();
      await Promise.race([attempt, overdue.promise]).finally(() => timer.cancel());
    });
    await attempt;
  }

  #attempt(entry: Entry, signal: AbortSignal): Promise<void> {
    return this.#options.runAsUser(() => {
      signal.throwIfAborted();
      entry.isLost = false;
      return entry.runInContext(() => entry.declaration.restore(signal));
    });
  }

  #end(entry: Entry, reason: DecoraftError | undefined): void {
    if (this.#remove(entry)) emitSafely(() => entry.declaration.onEnd(reason));
  }

  /** Returns false if the entry has ended before. */
  #remove(entry: Entry): boolean {
    if (!this.#entries.delete(entry)) return false;
    this.#restoring.delete(entry);
    entry.lifetime?.abort(new DecoraftError('Cancelled', `${entry.declaration.what} has ended`));
    return true;
  }
}

/** Returns the gate while attempts must wait. Otherwise lets the waiting ones continue. */
function updateGate(
  gate: PromiseWithResolvers<void> | undefined,
  isClosed: boolean,
): PromiseWithResolvers<void> | undefined {
  if (isClosed) return gate ?? Promise.withResolvers();
  gate?.resolve();
  return undefined;
}

/** Whether a later call of the same user may succeed after this error, in a new session if necessary. */
export function isTemporary(thrown: unknown): boolean {
  if (!(thrown instanceof DecoraftError)) return false;
  const reset = getDetail(thrown, 'reset');
  if (reset !== undefined) return reset !== 'userChanged';
  // The server that issues the tokens may be down for a while.
  if (isTokenRefused(thrown)) return true;
  return hasCode(thrown, 'Indeterminate') || ['try later', 'start over'].includes(thrown.nextStep);
}
