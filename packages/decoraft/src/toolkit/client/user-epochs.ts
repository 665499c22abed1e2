import type { Clock, Timer } from '../base/index.js';
import type { Epoch } from './epoch.js';

/** An idle epoch closes after one to two such periods. Until then, the user's next request finds its session. */
const IDLE_MS = 5_000;
/** Each idle epoch takes memory, and may hold one of the group's leases, which all backends share. */
const MAX_IDLE = 256;

/** The use of an epoch by one call, subscription or live query. */
interface Lease {
  readonly epoch: Epoch;
  /** May be called repeatedly. */
  readonly release: () => void;
}

interface User {
  readonly principal: string;
  readonly epoch: Epoch;
  readonly leases: Set<Lease>;
  idleSinceMs: number;
}

/**
 * The epochs of the users that `actAs` names. Each user has its own session, batches and streams, so a user
 * that the nodes refuse or slow down holds up no other. Only the users with current or recent work take memory.
 */
export class UserEpochs {
  readonly #clock: Clock;
  readonly #create: (principal: string) => Epoch;
  /** By the result of `encodeUser`. */
  readonly #users = new Map<string, User>();
  /** The users without a lease, the longest idle first. */
  readonly #idle = new Set<User>();
  #timer: Timer | undefined;

  constructor(clock: Clock, create: (principal: string) => Epoch) {
    this.#clock = clock;
    this.#create = create;
  }

  /** Keeps the epoch of a user open, or opens one. */
  lease(principal: string): Lease {
    const user = this.#users.get(principal) ?? {
      principal,
      epoch: this.#create(principal),
      leases: new Set(),
      idleSinceMs: 0,
    };
    const lease: Lease = { epoch: user.epoch, release: () => this.#release(user, lease) };
    this.#users.set(principal, user);
    this.#idle.delete(user);
    user.leases.add(lease);
    return lease;
  }

  /** Removes all epochs, which the caller must end or close. */
  takeAll(): readonly Epoch[] {
    const all = Array.from(this.#users.values(), ({ epoch }) => epoch);
    for (const { leases } of this.#users.values()) leases.clear();
    this.#users.clear();
    this.#idle.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
    return all;
  }

  #release(user: User, lease: Lease): void {
    if (!user.leases.delete(lease) || user.leases.size > 0) return;
    user.idleSinceMs = this.#clock.monotonicMs();
    this.#idle.add(user);
    this.#closeIdle();
  }

  #closeIdle(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const user of this.#idle) {
      if (this.#idle.size <= MAX_IDLE && nowMs - user.idleSinceMs < IDLE_MS) break;
      // The end of a subscription is a command without a lease.
      if (user.epoch.root.all.some(({ commands }) => commands.pending.length > 0)) continue;
      this.#idle.delete(user);
      this.#users.delete(user.principal);
      void user.epoch.close();
    }
    if (this.#idle.size === 0) return;
    this.#timer ??= this.#clock.after(IDLE_MS, () => {
      this.#timer = undefined;
      this.#closeIdle();
    });
  }
}
