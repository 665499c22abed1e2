import {
  DecoraftError,
  is,
  Listeners,
  parseOptions,
  runDisposer,
  type StopListening,
} from '../../toolkit/base/index.js';
import { type Cluster, ClusterNode, Ending } from '../../toolkit/client/index.js';
import { type Member, Observer } from '../membership/index.js';
import { createNotOwnerError, OwnedSlots } from './owned-slots.js';
import { checkRange, getMovedRanges, getSlot, HashRing, type MovedRange, type SlotRange } from './ring.js';
import { WeightsWatcher, withWeights } from './weights/weights.js';

/** Versions of a ring's inputs. Within one cluster, equal versions mean equal rings. */
export interface RingVersion {
  /** Version of the membership. */
  readonly membership: number;
  /** Version of the weights; 0 if there are none. */
  readonly weights: number;
}

export interface KeyOwnership {
  /** `undefined` if no member has a weight above 0. */
  readonly owner: string | undefined;
  readonly version: RingVersion;
}

export interface SlotOwners {
  /** Starts with the owner. */
  readonly owners: readonly string[];
  readonly version: RingVersion;
}

export interface RingState {
  readonly ring: HashRing;
  readonly version: RingVersion;
}

/** A new ring replaced another. `getMovedRanges(before.ring, after.ring)` returns the differences. */
export interface RingChange {
  readonly before: RingState;
  readonly after: RingState;
}

/** A key has a new owner. */
export interface KeyMoved {
  readonly key: string;
  readonly from: string | undefined;
  readonly to: string | undefined;
  readonly version: RingVersion;
}

/** Slots of a range have new owners. */
export interface RangeMoved {
  readonly ranges: readonly MovedRange[];
  readonly version: RingVersion;
}

/**
 * A ring that changes over time. Each state is an immutable {@link HashRing}; listeners are called for every
 * new one. Errors thrown by listeners surface as uncaught errors and affect no other listener.
 */
export class LiveRing {
  #state: RingState;
  readonly #listeners = new Listeners<[RingChange]>();

  constructor(first: RingState) {
    this.#state = first;
  }

  /** The current ring, which is immutable, and its versions. */
  get state(): RingState {
    return this.#state;
  }

  get version(): RingVersion {
    return this.#state.version;
  }

  /** Returns the owner of a key. @throws DecoraftError `InvalidArgument` if the key is not a string. */
  ownerOf(key: string): KeyOwnership {
    const { ring, version } = this.#state;
    return { owner: ring.ownerOf(key), version };
  }

  /** Returns the members that should store copies of a key. See {@link HashRing.ownersOf}. */
  ownersOf(key: string, count: number): SlotOwners {
    const { ring, version } = this.#state;
    return { owners: ring.ownersOf(key, count), version };
  }

  /** Calls `listener` after every change of members or weights that results in a different ring. */
  onChange(listener: (change: RingChange) => void): StopListening {
    if (typeof listener !== 'function') throw invalid(`listener must be a function, got ${typeof listener}`);
    return this.#listeners.add(listener);
  }

  /** Calls `listener` when a key gets a new owner. */
  watchKey(key: string, listener: (moved: KeyMoved) => void): StopListening {
    getSlot(key);
    return this.onChange(({ before, after }) => {
      const from = before.ring.ownerOf(key);
      const to = after.ring.ownerOf(key);
      if (from !== to) listener({ key, from, to, version: after.version });
    });
  }

  /**
   * Calls `listener` when slots of a range get new owners; `getSlot(key)` returns the slot of a key.
   * Comparing all slots takes some tens of milliseconds for ten members, and proportionally longer for more.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid range.
   */
  watchRange(range: SlotRange, listener: (moved: RangeMoved) => void): StopListening {
    checkRange(range);
    return this.onChange(({ before, after }) => {
      const ranges = getMovedRanges(before.ring, after.ring, range);
      if (ranges.length > 0) listener({ ranges, version: after.version });
    });
  }

  /** Replaces the state. Only calls listeners if the new version results in a different ring. */
  protected become(next: RingState): void {
    const before = this.#state;
    const isSame = isSameRing(before.ring, next.ring);
    const after = isSame ? { ...next, ring: before.ring } : next;
    this.#state = after;
    if (!isSame) this.#listeners.emit({ before, after });
  }
}

function isSameRing({ members: these }: HashRing, { members: those }: HashRing): boolean {
  if (these.length !== those.length) return false;
  return these.every(({ id, weight }, at) => id === those[at]?.id && weight === those[at].weight);
}

const invalid = (message: string): DecoraftError => new DecoraftError('InvalidArgument', `ring: ${message}`);

/** Options of {@link ShardRing}. */
export interface ShardRingOptions {
  /** Group of the membership whose members own keys. A group that does not exist yet has no members. */
  readonly group: string;
  /** Registered name of a `ShardWeights` machine. By default all weights are 1. */
  readonly weights?: string;
  /**
   * `joined` (default): a member keeps its keys while it is offline; `ownersOf` returns the members that can
   * replace it. `online`: keys move whenever a member goes offline or comes online.
   */
  readonly members?: 'joined' | 'online';
}

const CLOSED = 'its ring is closed';

const OPTIONS = is.options<ShardRingOptions>(
  { group: is.text, weights: is.text, members: is.oneOf('joined', 'online') },
  ['group'],
);

/**
 * A ring of the members of a membership group, kept up to date in this process. Clients see changes at
 * different times, but equal versions mean equal rings: send the version with requests to an owner, which can
 * then reject outdated ones.
 *
 * While the ring is not current, and after its end, it keeps its last state and calls no listener. See
 * {@link isCurrent}.
 */
export class ShardRing extends LiveRing {
  readonly #cluster: Cluster;
  readonly #group: string;
  readonly #observer: Observer;
  readonly #weights: WeightsWatcher | undefined;
  readonly #ending: Ending;
  /** Also called if the ring stays the same, because a member may have returned at another address. */
  readonly #addressListeners = new Listeners();
  readonly #owned = new Map<Member, OwnedSlots>();
  #isClosed = false;

  private constructor(
    cluster: Cluster,
    observer: Observer,
    weights: WeightsWatcher | undefined,
    options: ShardRingOptions,
  ) {
    super(createState(observer, weights, options));
    this.#cluster = cluster;
    this.#group = options.group;
    this.#observer = observer;
    this.#weights = weights;
    const refresh = (): void => {
      // After an outage, members and weights are loaded one after the other. A mix of old and new would move keys.
      if (!this.isCurrent) return;
      this.become(createState(observer, weights, options));
      this.#addressListeners.emit();
    };
    // The first listener, so that the application's listeners find the signals aborted.
    this.onChange(({ after }) => this.#owned.forEach((slots) => slots.follow(after.ring)));
    weights?.listen(refresh);
    observer.onChange(refresh);
    observer.onReset(refresh);
    observer.onCurrentChanged(refresh);
    this.#ending = new Ending(
      cluster,
      `the ring of group ${options.group} has ended; handle that with ring.ended`,
    );
    void Promise.race([observer.ended, ...(weights ? [weights.ended] : [])]).then((reason) => {
      this.#ending.report(reason);
      return this.close();
    });
  }

  /**
   * Opens a ring. It is complete when the promise resolves.
   *
   * @param cluster From `connect`. Must stay open.
   * @throws DecoraftError `InvalidArgument` for invalid options; `Unimplemented` or `NotFound` if the nodes
   *   have no membership or no such weights; any error of a query or subscription.
   */
  static async open(cluster: Cluster, options: ShardRingOptions): Promise<ShardRing> {
    parseOptions('ring', OPTIONS, options);
    const observer = await Observer.open(cluster);
    try {
      const { weights } = options;
      const follower = weights === undefined ? undefined : await WeightsWatcher.open(cluster, weights);
      return new ShardRing(cluster, observer, follower, options);
    } catch (thrown) {
      await observer.close();
      throw thrown;
    }
  }

  /**
   * Whether the ring follows its members and weights at the moment. False while the connection is lost, while the
   * nodes elect a leader, and after the end. Its owners may then be outdated.
   */
  get isCurrent(): boolean {
    return this.#observer.isCurrent && (this.#weights?.isCurrent ?? true);
  }

  /**
   * Resolves when the ring has ended: to `undefined` if it or its connection was closed, and to the error if
   * another user has logged in or the cluster refuses it for good. If no code has read this property, the process
   * prints that error as a warning.
   */
  get ended(): Promise<DecoraftError | undefined> {
    return this.#ending.handOver();
  }

  /**
   * Returns the server that owns a key, for the generated `createAppClient`. Each call goes to the `address` of the
   * member that owns the key at that moment, and rejects with `Unavailable` if there is none. A call that has not run,
   * because that server is lost or stops, waits for the next owner until its `timeoutMs`. When that address changes,
   * a subscription has a gap: a loop throws `Unavailable`, and a callback subscribes at the new owner.
   *
   * @param rank The position in {@link ownersOf}: 0 is the owner, and 1 the member that should keep the first copy.
   * @throws DecoraftError `InvalidArgument` if the key is not a string, or the rank is not an integer from 0.
   */
  node(key: string, rank = 0): ClusterNode {
    getSlot(key);
    if (!Number.isSafeInteger(rank) || rank < 0) throw invalid(`rank must be an integer from 0, got ${rank}`);
    return new ClusterNode(this.#cluster, {
      getAddress: () => this.#getAddress(key, rank),
      watch: (listener) => this.#addressListeners.add(listener),
    });
  }

  /**
   * Returns a signal that aborts when the key moves to another member, the member's lease ends, or the ring is closed.
   * Call it at the start of a method, return it from `admit` as `{ until }`, or let it close what you keep for the key.
   * Other keys may have the same signal, so remove a listener that you no longer need.
   *
   * The rings of two servers can briefly disagree, so fence the writes that only one of them may make.
   *
   * @param member The member of this process; `undefined` while it has not joined.
   * @throws DecoraftError `Unavailable` with `data.isNotOwner`, which is also the signal's reason, unless the member
   *   owns the key and has a valid lease. `InvalidArgument` if the key is not a string.
   */
  whileOwned(key: string, member: Member | undefined): AbortSignal {
    if (!member) throw createNotOwnerError('it has not joined');
    if (this.#isClosed) throw createNotOwnerError(CLOSED);
    const slots = this.#owned.get(member) ?? this.#watchLease(member);
    return slots.getSignal(key, this.state.ring);
  }

  #watchLease(member: Member): OwnedSlots {
    if (typeof member.onLeaseEnd !== 'function') throw invalid('whileOwned takes the result of Member.join');
    const slots = new OwnedSlots(member);
    // A member without a lease has no signals, and may never report another end.
    if (!member.lease.isValid) return slots;
    const stop = member.onLeaseEnd(() => {
      stop();
      this.#owned.delete(member);
      slots.endLease();
    });
    this.#owned.set(member, slots);
    return slots;
  }

  #getAddress(key: string, rank: number): string {
    const owner = rank === 0 ? this.ownerOf(key).owner : this.ownersOf(key, rank + 1).owners[rank];
    const member = owner === undefined ? undefined : this.#observer.member(owner);
    if (member) return member.address;
    throw new DecoraftError(
      'Unavailable',
      `the ring of group ${this.#group} has no member${rank === 0 ? '' : ` for copy ${rank}`}; start a server that joins this group, and retry`,
    );
  }

  /** Stops updates. The ring keeps its last state. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const slots of this.#owned.values()) slots.abort(CLOSED);
    await Promise.all([this.#observer.close(), this.#weights?.close()]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return runDisposer(() => this.close());
  }
}

function createState(
  observer: Observer,
  weights: WeightsWatcher | undefined,
  options: ShardRingOptions,
): RingState {
  const { group, members = 'joined' } = options;
  const ids = observer
    .groupMembers(group)
    .filter(({ isOnline }) => isOnline || members === 'joined')
    .map(({ id }) => id);
  return {
    ring: new HashRing(withWeights(ids, weights?.view)),
    version: { membership: observer.version, weights: weights?.view.version ?? 0 },
  };
}
