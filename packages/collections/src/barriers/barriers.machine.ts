import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
import { checkInteger } from '../support/checks.js';
import {
  addWaiter,
  createWaiters,
  findWaiter,
  getClaimKey,
  getWaitersOfSession,
  removeWaiter,
} from '../support/wait-line.js';

/** A notification about a waiting request. */
export interface BarrierNotice {
  /** ID of the request that waited. */
  readonly requestId: number;
  /** `opened`: all parties arrived. `left`: all parties left. `broken`: the session of a party ended. */
  readonly kind: 'opened' | 'left' | 'broken';
  readonly generation: number;
}

/** Response to `enter` and `leave`. `unknown-waiter`: the waiter's session has ended; register again. */
export type BarrierResponse =
  | { readonly kind: 'opened' | 'left' | 'broken'; readonly generation: number }
  | { readonly kind: 'waiting' }
  | { readonly kind: 'unknown-waiter' };

/** A party that enters a barrier. */
export interface BarrierArrival {
  readonly waiter: number;
  /** Unique among the requests of this waiter. */
  readonly requestId: number;
  /** How many parties open the barrier, 1 or more. The same for all parties of a generation. */
  readonly parties: number;
  /** Whether the party stays inside until all parties leave together (a double barrier). */
  readonly isStaying: boolean;
}

/** The state of a barrier. */
export interface BarrierState {
  /** Generation of the waiting parties. */
  readonly generation: number;
  readonly parties: number;
  readonly waiting: number;
  /** Parties of earlier generations that have entered and not left. */
  readonly inside: number;
}

interface Party {
  readonly waiter: number;
  readonly requestId: number;
  readonly isStaying: boolean;
}

/** A generation that entered a double barrier. */
interface OpenGeneration {
  readonly inside: Map<string, Party>;
  /** Parties that wait until `inside` is empty. Their `requestId` is that of `leave`. */
  readonly leaving: Party[];
}

interface NamedBarrier {
  generation: number;
  parties: number;
  /** In order of arrival. */
  readonly waiting: Map<string, Party>;
  /** By generation. */
  readonly opened: Map<number, OpenGeneration>;
}

/**
 * Any number of named barriers. Names need not be created or deleted. Parties wait until the given number has
 * arrived, and continue together. In a double barrier, they also wait for each other before they leave. The
 * next generation can then enter.
 *
 * If a party's session ends while it waits or is inside, its generation is broken, and the other parties are
 * notified instead of waiting forever. If a party only withdraws, the others wait for a replacement.
 *
 * On the nodes: `machines: { barriers: new Barriers() }`. In a client:
 * `new Barrier(cluster, 'barriers', 'start', { parties: 3 })`.
 */
export class Barriers extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  protected static readonly $commandsThatClaim = ['register', 'enter'];
  static override readonly commandsThatAddData: readonly string[] = [];

  private readonly waiters = createWaiters();
  private readonly barriers = new Map<string, NamedBarrier>();
  private lastGeneration = 0;

  /** Notifies a waiter of the outcome of a waiting request. */
  @sub onNotice = event<(waiter: number) => BarrierNotice>();

  /** Registers the client's session as a waiter, until the session ends. @returns The waiter's ID. */
  @cmd register(): number {
    return addWaiter(this.waiters, this.context.session);
  }

  /**
   * Arrives at a barrier.
   *
   * @throws DecoraftError `InvalidArgument` if `parties` is not an integer of at least 1, or differs from
   *   that of the waiting parties.
   */
  @cmd enter(name: string, arrival: BarrierArrival): BarrierResponse {
    const { isStaying, parties, requestId, waiter } = arrival;
    checkInteger('parties', parties, 1);
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const barrier = this.findOrCreate(name, parties);
    const key = getClaimKey(waiter, requestId);
    if (barrier.parties !== parties) {
      const message = `barrier ${name}: the waiting parties expect ${barrier.parties} parties, got ${parties}`;
      throw new DecoraftError('InvalidArgument', message);
    }
    barrier.waiting.set(key, { waiter, requestId, isStaying });
    known.requests.set(requestId, name);
    if (barrier.waiting.size < parties) return { kind: 'waiting' };
    const { generation } = barrier;
    this.open(name, barrier, key);
    return { kind: 'opened', generation };
  }

  /**
   * Leaves a double barrier, and waits until all other parties have left.
   *
   * @param enteredId The `requestId` of `enter`.
   * @param requestId Unique among the requests of this waiter.
   */
  @cmd leave(name: string, waiter: number, enteredId: number, requestId: number): BarrierResponse {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    if (!known) return { kind: 'unknown-waiter' };
    const barrier = this.barriers.get(name);
    const key = getClaimKey(waiter, enteredId);
    for (const [generation, opening] of barrier?.opened ?? []) {
      const party = opening.inside.get(key);
      if (!party) continue;
      opening.inside.delete(key);
      known.requests.delete(enteredId);
      if (opening.inside.size > 0) {
        opening.leaving.push({ waiter, requestId, isStaying: true });
        return { kind: 'waiting' };
      }
      this.finish(name, generation, 'left');
      return { kind: 'left', generation };
    }
    return { kind: 'broken', generation: 0 };
  }

  /**
   * Stops waiting. A party inside leaves without waiting for the others. @returns Whether the party was
   * present.
   */
  @cmd withdraw(waiter: number, requestId: number): boolean {
    const known = findWaiter(this.waiters, waiter, this.context.session);
    const name = known?.requests.get(requestId);
    const barrier = name === undefined ? undefined : this.barriers.get(name);
    if (!known || name === undefined || !barrier) return false;
    known.requests.delete(requestId);
    const key = getClaimKey(waiter, requestId);
    barrier.waiting.delete(key);
    for (const [generation, { inside }] of barrier.opened) {
      if (inside.delete(key) && inside.size === 0) this.finish(name, generation, 'left');
    }
    this.deleteIfUnused(name, barrier);
    return true;
  }

  /** Removes this waiter, and breaks the generations that it takes part in. */
  @cmd unregister(waiter: number): void {
    if (findWaiter(this.waiters, waiter, this.context.session)) this.breakAll(waiter);
  }

  /** Returns the state of a barrier; `undefined` if no party is present. */
  @qry({ consistency: 'linearizable' }) inspect(name: string): BarrierState | undefined {
    const barrier = this.barriers.get(name);
    if (!barrier) return undefined;
    const { generation, parties, opened, waiting } = barrier;
    const inside = [...opened.values()].reduce((sum, opening) => sum + opening.inside.size, 0);
    return { generation, parties, waiting: waiting.size, inside };
  }

  override sessionEnded(session: number): void {
    for (const waiter of getWaitersOfSession(this.waiters, session)) this.breakAll(waiter);
  }

  /** The number of parties may change while no party waits. */
  private findOrCreate(name: string, parties: number): NamedBarrier {
    const known = this.barriers.get(name);
    if (known && known.waiting.size > 0) return known;
    const generation = this.nextGeneration();
    if (known) return Object.assign(known, { generation, parties });
    const barrier: NamedBarrier = { generation, parties, waiting: new Map(), opened: new Map() };
    this.barriers.set(name, barrier);
    return barrier;
  }

  private nextGeneration(): number {
    this.lastGeneration = Math.max(this.lastGeneration + 1, this.context.index);
    return this.lastGeneration;
  }

  /** Notifies all waiting parties except the last one, which gets the result as its response. */
  private open(name: string, barrier: NamedBarrier, last: string): void {
    const { generation } = barrier;
    const opening: OpenGeneration = { inside: new Map(), leaving: [] };
    for (const [key, party] of barrier.waiting) {
      if (party.isStaying) opening.inside.set(key, party);
      else this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      if (key !== last) this.notify(party, 'opened', generation);
    }
    barrier.waiting.clear();
    if (opening.inside.size > 0) barrier.opened.set(generation, opening);
    this.deleteIfUnused(name, barrier);
  }

  /** Ends a generation, and notifies the parties that are leaving or still inside. */
  private finish(name: string, generation: number, kind: 'left' | 'broken'): void {
    const barrier = this.barriers.get(name);
    const opening = barrier?.opened.get(generation);
    if (!barrier || !opening) return;
    barrier.opened.delete(generation);
    for (const party of [...opening.leaving, ...opening.inside.values()]) {
      this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
      this.notify(party, kind, generation);
    }
    this.deleteIfUnused(name, barrier);
  }

  private breakAll(waiter: number): void {
    const requests = this.waiters.byId.get(waiter)?.requests ?? new Map<number, string>();
    removeWaiter(this.waiters, waiter);
    for (const [requestId, name] of requests) {
      const barrier = this.barriers.get(name);
      if (barrier) this.breakGenerations(name, barrier, getClaimKey(waiter, requestId));
    }
  }

  private breakGenerations(name: string, barrier: NamedBarrier, key: string): void {
    const { generation } = barrier;
    if (barrier.waiting.delete(key)) {
      for (const party of barrier.waiting.values()) {
        this.waiters.byId.get(party.waiter)?.requests.delete(party.requestId);
        this.notify(party, 'broken', generation);
      }
      barrier.waiting.clear();
    }
    for (const [openGeneration, { inside }] of barrier.opened)
      if (inside.delete(key)) this.finish(name, openGeneration, 'broken');
    this.deleteIfUnused(name, barrier);
  }

  private notify({ requestId, waiter }: Party, kind: BarrierNotice['kind'], generation: number): void {
    this.onNotice(waiter).notify({ requestId, kind, generation });
  }

  private deleteIfUnused(name: string, { opened, waiting }: NamedBarrier): void {
    if (waiting.size === 0 && opened.size === 0) this.barriers.delete(name);
  }
}
