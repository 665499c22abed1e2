import { contextVariable, DecoraftError, getErrorMessageWithoutCode, isContextAsync } from '../base/index.js';

/** Stops the commands of a holder that has lost something exclusive, such as a lock. See `Cluster.createFence`. */
export interface Fence {
  /** From now on, the holder's commands reject with `SessionExpired`. @param cause Why the resource is lost. */
  raise(cause: unknown): void;
  /** Ends the fence, because the holder has released the resource. Work that was fenced by then stays so. */
  remove(): void;
  /**
   * Runs `work`, and applies the fence only to its commands. If the fence is raised before `work` has settled, it
   * applies for good to all that `work` has started: a branch of `Promise.all` may outlive it. A browser cannot
   * follow work across an `await`, so there the fence applies to all commands until it is removed.
   */
  confine<Result>(work: () => Result | PromiseLike<Result>): Promise<Result>;
}

/** The state of one {@link Fence}. */
interface Holder {
  readonly what: string;
  /** Set when the fence is raised. */
  loss: { readonly cause: unknown } | undefined;
  /** Whether the fence only applies to one piece of work. */
  isConfined: boolean;
}

const NO_HOLDERS: readonly Holder[] = [];

/**
 * The fences of a connection, shared with its connections to further groups.
 *
 * A frozen process wakes up in the middle of its work, unaware that its lock has passed to another client. Its
 * first command fails, because the session has expired. Without a fence, the next one would open a new session.
 */
export class Fences {
  /** All fences that have not been removed. */
  readonly #all = new Set<Holder>();
  /** The raised fences that apply to all commands. */
  readonly #blocking = new Set<Holder>();
  /** The confined fences whose work the current code belongs to. */
  readonly #enclosing = contextVariable<readonly Holder[]>(NO_HOLDERS, 'the fences of a connection');
  /** One for each group. */
  readonly #sessionChecks = new Set<() => void>();
  #isBypassed = false;
  /** Until this is set, the context of a command only matters while a fence exists. */
  #hasFencedWork = false;

  /**
   * Adds a function that raises the fences of a session whose time has run out. After a freeze, the holder's code
   * may run before the timer that would raise them.
   *
   * @returns A function that removes it.
   */
  addSessionCheck(check: () => void): () => void {
    this.#sessionChecks.add(check);
    return () => void this.#sessionChecks.delete(check);
  }

  create(what: string): Fence {
    const holder: Holder = { what, loss: undefined, isConfined: false };
    this.#all.add(holder);
    return {
      raise: (cause) => this.#raise(holder, cause),
      remove: () => this.#remove(holder),
      confine: (work) => this.#confine(holder, work),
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

  /** Runs code of the connection itself. Its sockets and timers outlive the work that has caused them. */
  runOutsideWork<Result>(callback: () => Result): Result {
    return this.#isInUse ? this.#enclosing.run(NO_HOLDERS, callback) : callback();
  }

  /**
   * Must be called in the turn in which a command is made. Returns the check for each time that the command starts,
   * because an interceptor may delay or repeat it; `undefined` if no fence can apply.
   */
  createCheck(): ((command: string) => void) | undefined {
    if (!this.#isInUse || this.#isBypassed) return undefined;
    const enclosing = this.#enclosing.get();
    return (command) => {
      for (const check of this.#sessionChecks) check();
      const [blocking] = this.#blocking;
      const holder = blocking ?? enclosing.find(({ loss }) => loss);
      if (holder) throw createFencedError(command, holder);
    };
  }

  get #isInUse(): boolean {
    return this.#all.size > 0 || this.#hasFencedWork;
  }

  #raise(holder: Holder, cause: unknown): void {
    if (!this.#all.has(holder)) return;
    holder.loss ??= { cause };
    if (!holder.isConfined) this.#blocking.add(holder);
  }

  #remove(holder: Holder): void {
    if (holder.isConfined) return;
    this.#all.delete(holder);
    this.#blocking.delete(holder);
  }

  async #confine<Result>(holder: Holder, work: () => Result | PromiseLike<Result>): Promise<Result> {
    if (!isContextAsync()) return work();
    holder.isConfined = true;
    this.#blocking.delete(holder);
    try {
      // Without the fences that have ended: a loop may start each round from the work of the previous one.
      const outer = this.#enclosing.get().filter((other) => this.#all.has(other));
      return await this.#enclosing.run([...outer, holder], work);
    } finally {
      this.#all.delete(holder);
      if (holder.loss) this.#hasFencedWork = true;
    }
  }
}

function createFencedError(command: string, { isConfined, loss, what }: Holder): DecoraftError {
  const advice = isConfined
    ? 'make further commands outside of that work'
    : 'stop the work and release it before further commands';
  const problem = `${command}: not sent, because this client has lost ${what}`;
  const message = `${problem}; ${advice} (${getErrorMessageWithoutCode(loss?.cause)})`;
  return new DecoraftError('SessionExpired', message, { cause: loss?.cause, data: { lost: what } });
}
