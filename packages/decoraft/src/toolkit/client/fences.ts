import {
  type Clock,
  DecoraftError,
  enterHolders,
  getErrorMessageWithoutCode,
  getHolders,
  type Holder,
  isContextAsync,
  leaveBlock,
  runAsHolders,
} from '../base/index.js';

/** Stops the calls of a holder that has lost something exclusive, such as a lock. See `Cluster.createFence`. */
export interface Fence {
  /**
   * Refuses the commands and service calls of the holder's work, for good: a branch of `Promise.all` may outlive the
   * release. A browser cannot follow work across an `await`, so there this also blocks the connection.
   *
   * @param cause Why the resource is lost.
   */
  raise(cause: unknown): void;
  /**
   * Like {@link raise}, and refuses those of all other code on the connection until {@link remove}: the work may have
   * passed its write to older code. After {@link confine}, that lasts at most 10 s, except in a browser.
   */
  block(cause: unknown): void;
  /** Call this when the holder releases the resource. Work that is fenced stays so. */
  remove(): void;
  /** Runs `work`, and all that it awaits or starts, as the holder's work. */
  confine<Result>(work: () => Result): Result;
  /**
   * For the getter of `Symbol.asyncDispose`, which `await using` reads at the start of its block. Makes the rest of
   * that block the holder's work, and returns the disposer.
   */
  enterBlock(release: () => Promise<void>): () => Promise<void>;
  /** Runs `abort`, so that the listeners of the holder's signal are part of its work, if it has any. */
  notify(abort: () => void): void;
}

/** Work that hangs after its loss must not block the rest of its process for good. */
const MAX_BLOCK_MS = 10_000;

/**
 * The fences of a connection, shared with its connections to further groups.
 *
 * A frozen process wakes up in the middle of its work, unaware that its lock has passed to another client. Its
 * first command fails, because the session has expired. Without a fence, the next one would open a new session.
 *
 * A fence applies by context and by time. Context alone would miss an older emitter or batcher that writes for the
 * work. Time alone would miss a branch that outlives the release.
 */
export class Fences {
  readonly #clock: Clock;
  /** The holders that have not released their resource. */
  readonly #holders = new Set<Holder>();
  /** The lost holders that block the connection, each with the monotonic time at which that ends. */
  readonly #blockedUntilMs = new Map<Holder, number>();
  /** One for each group. */
  readonly #sessionChecks = new Set<() => void>();
  #isBypassed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether any resource is neither released nor lost. */
  get hasHolders(): boolean {
    return [...this.#holders].some(({ loss }) => !loss);
  }

  /**
   * Adds a function that raises the fences of a session whose time has run out.
   *
   * @returns A function that removes it.
   */
  addSessionCheck(check: () => void): () => void {
    this.#sessionChecks.add(check);
    return () => void this.#sessionChecks.delete(check);
  }

  /** See `Cluster.createFence`. */
  create(what: string, resource: string): Fence {
    const checkSession = this.#checkSessions;
    const holder: Holder = { what, resource, checkSession, loss: undefined, isReleased: false };
    let listenerHolders = getOuterHolders(resource);
    let maxBlockMs = Infinity;
    this.#holders.add(holder);
    const beginWork = (): readonly Holder[] => (listenerHolders = [...getOuterHolders(resource), holder]);
    const block = (cause: unknown): void => {
      holder.loss ??= { cause };
      if (!holder.isReleased) this.#blockedUntilMs.set(holder, this.#clock.monotonicMs() + maxBlockMs);
    };
    return {
      block,
      raise: (cause) => {
        if (isContextAsync()) holder.loss ??= { cause };
        else block(cause);
      },
      remove: () => {
        // A frozen holder may fail, and release, before any call or timer has detected its loss.
        checkSession();
        holder.isReleased = true;
        this.#holders.delete(holder);
        this.#blockedUntilMs.delete(holder);
      },
      confine: (work) => {
        if (isContextAsync()) maxBlockMs = MAX_BLOCK_MS;
        return runAsHolders(beginWork(), work);
      },
      enterBlock: (release) => {
        enterHolders(beginWork());
        return () => leaveBlock(holder, release);
      },
      notify: (abort) => runAsHolders(listenerHolders, abort),
    };
  }

  /** See `Cluster.bypassFences`. */
  bypass<Result>(call: () => Result): Result {
    const wasBypassed = this.#isBypassed;
    this.#isBypassed = true;
    try {
      return call();
    } finally {
      this.#isBypassed = wasBypassed;
    }
  }

  /**
   * Must be called in the turn in which a call is made. Returns the check for each time that the call starts,
   * because an interceptor may delay or repeat it; `undefined` if no fence can apply.
   */
  createCheck(): ((call: string) => void) | undefined {
    const enclosing = getHolders();
    if (this.#isBypassed || (this.#holders.size === 0 && enclosing.length === 0)) return undefined;
    return (call) => {
      for (const holder of enclosing) holder.checkSession();
      const lost = enclosing.find(({ loss }) => loss);
      if (lost) throw createFencedError(call, lost, ADVICE_FOR_WORK);
      this.#checkSessions();
      for (const [holder, untilMs] of this.#blockedUntilMs) {
        if (this.#clock.monotonicMs() < untilMs) throw createFencedError(call, holder, ADVICE_FOR_OTHERS);
        this.#blockedUntilMs.delete(holder);
      }
    };
  }

  readonly #checkSessions = (): void => {
    for (const check of this.#sessionChecks) check();
  };
}

/**
 * Returns the enclosing holders that also apply to a new holder of `resource`. A loop may start each round from the
 * work of the previous one, even if that round has lost the resource, or one that it has taken within that work. The
 * loss of any other resource still applies.
 */
export function getOuterHolders(resource: string): readonly Holder[] {
  const holders = getHolders();
  const previous = holders.findIndex((holder) => holder.resource === resource && hasEnded(holder));
  return holders.filter(
    (holder, at) => !hasEnded(holder) || (holder.loss && (previous < 0 || at < previous)),
  );
}

const hasEnded = ({ isReleased, loss }: Holder): boolean => isReleased || loss !== undefined;

const ADVICE_FOR_WORK =
  'take it again with using(), or start work that does not need it with cluster.leaveFences()';
const ADVICE_FOR_OTHERS =
  'stop its work and release it; if this call is not part of that work, retry it then';

function createFencedError(call: string, { loss, what }: Holder, advice: string): DecoraftError {
  const problem = `${call}: not sent, because this client has lost ${what}`;
  const message = `${problem}; ${advice} (${getErrorMessageWithoutCode(loss?.cause)})`;
  return new DecoraftError('SessionExpired', message, { cause: loss?.cause, data: { lost: what } });
}
