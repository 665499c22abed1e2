import { cmd, event, qry, StateMachine, sub, type TimerId } from 'decoraft';

export interface Lease {
  readonly holder: string;
  /**
   * Fencing token: grows with every lease. The protected resource rejects tokens smaller than the greatest it has
   * seen.
   */
  readonly fence: number;
}

interface Held extends Lease {
  readonly timer: TimerId;
}

/** Leases on names. A name has one holder at a time, until the lease is released or expires. */
export class Leases extends StateMachine {
  /** With authentication, a caller needs the secret or a token with this role. */
  static override readonly roles = ['decoraft:backend'];

  private readonly held = new Map<string, Held>();
  private lastFence = 0;

  /** Notifies of a lease that was not renewed in time. */
  @sub onExpired = event<(name: string) => Lease>();

  /** Returns the lease, or `undefined` if the name is taken. */
  @cmd acquire(name: string, holder: string, ttlMs: number): Lease | undefined {
    if (this.held.has(name)) return undefined;
    const fence = ++this.lastFence;
    this.held.set(name, { holder, fence, timer: this.schedule(ttlMs, 'expire', name) });
    return { holder, fence };
  }

  /** Returns whether the lease was renewed before it expired. */
  @cmd renew(name: string, fence: number, ttlMs: number): boolean {
    const lease = this.held.get(name);
    if (lease?.fence !== fence) return false;
    this.cancel(lease.timer);
    this.held.set(name, { ...lease, timer: this.schedule(ttlMs, 'expire', name) });
    return true;
  }

  /** Returns whether the lease was still held. */
  @cmd release(name: string, fence: number): boolean {
    const lease = this.held.get(name);
    if (lease?.fence !== fence) return false;
    this.cancel(lease.timer);
    return this.held.delete(name);
  }

  /** Called by the lease's own timer. No client can call an internal command. */
  @cmd({ internal: true }) expire(name: string): void {
    const lease = this.held.get(name);
    if (!lease) return;
    this.held.delete(name);
    this.onExpired(name).notify({ holder: lease.holder, fence: lease.fence });
  }

  @qry holderOf(name: string): string | undefined {
    return this.held.get(name)?.holder;
  }
}
