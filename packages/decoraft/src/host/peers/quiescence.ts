import type { Raft } from '../../raft/index.js';
import { methodId, serviceId } from '../../rpc/index.js';
import type { NodeView } from '../common/node-view.js';
import type { PeerConnections } from './peer-connections.js';
import {
  encodeQuiescenceResponse,
  encodeQuiescenceHeartbeat,
  PEER_SERVICE_METHOD,
  PEER_SERVICE_NAME,
  type QuiescenceResponse,
  type QuiescenceEntry,
  type QuiescenceHeartbeat,
} from './raft-messages.js';

/** An entry of an {@link OutgoingQuiescence}. */
interface OutgoingEntry {
  readonly entry: QuiescenceEntry;
  /** The version of the list that added the entry. */
  readonly since: number;
  /** Whether the recipient has agreed. */
  isAgreed: boolean;
}

/** The changes caused by one answer. */
export interface QuiescenceAcknowledgement {
  /** Services of groups to which the recipient newly agrees. */
  readonly agreed: readonly number[];
  /** Services of groups that the recipient refuses. */
  readonly refused: readonly number[];
}

const PEER_SERVICE = serviceId(PEER_SERVICE_NAME);
const HEARTBEAT = methodId(PEER_SERVICE_METHOD.quiescence);
const ANSWER = methodId(PEER_SERVICE_METHOD.quiescenceResponse);
/** Maximum number of servers to track. A real cluster has fewer, so more must be forged. */
const MAX_TRACKED_SERVERS = 1_024;

/** A proposal to one member to let a group become quiescent. */
export interface QuiescenceOffer {
  /** The member's address. */
  readonly address: string;
  /** This server's address for the member. */
  readonly senderAddress: string;
  readonly entry: QuiescenceEntry;
}

/** A group on this server that may become quiescent. */
export interface QuiescentGroup {
  readonly service: number;
  /**
   * Proposals for all other members if this node leads the group and it has been idle for long enough;
   * otherwise `undefined`.
   */
  offers(): readonly QuiescenceOffer[] | undefined;
  /** Whether the group is still idle, as it was when it proposed or agreed. */
  readonly isIdle: boolean;
  /** Makes the leader quiescent. Called once all other members have agreed. */
  quiesce(): void;
  /** Handles a proposal of the group's leader. @returns Whether this member is quiescent now. */
  agree(entry: QuiescenceEntry): boolean;
  /** Ends quiescence. Called when another member may have failed. */
  wake(): void;
}

export interface QuiescenceOptions {
  readonly service: number;
  readonly node: NodeView;
  /** See `ReadyLoop.input`. */
  readonly input: (act: () => void) => void;
  readonly raft: Raft;
  readonly coordinator: QuiescenceCoordinator;
}

/**
 * One group's side of {@link QuiescenceCoordinator}: decides when its leader becomes quiescent, and when this
 * node agrees to follow.
 */
export class Quiescence implements QuiescentGroup {
  readonly service: number;
  readonly #options: QuiescenceOptions;
  #leave: (() => void) | undefined;

  constructor(options: QuiescenceOptions) {
    this.#options = options;
    this.service = options.service;
  }

  start(): void {
    this.#leave = this.#options.coordinator.join(this);
  }

  stop(): void {
    this.#leave?.();
  }

  /** Must be called in every turn of the ready loop. */
  check(): void {
    this.#options.coordinator.check(this);
  }

  get isIdle(): boolean {
    const { raft } = this.#options;
    return raft.isQuiescent || raft.quiescentPoint !== undefined;
  }

  offers(): readonly QuiescenceOffer[] | undefined {
    const { node, raft, service } = this.#options;
    const at = raft.quiescentPoint;
    if (!at) return undefined;
    const { address, cluster, disk, id, members } = node;
    const offers: QuiescenceOffer[] = [];
    for (const { id: to } of raft.status().progress) {
      if (to === id) continue;
      const reached = members.findAddress(to);
      if (reached === undefined) return undefined;
      const entry = { service, cluster, disk, to, at };
      offers.push({ address: reached, senderAddress: address, entry });
    }
    return offers;
  }

  quiesce(): void {
    const { input, raft } = this.#options;
    const at = raft.quiescentPoint;
    if (at) input(() => void raft.quiesce(at));
  }

  /**
   * Applies the same checks as to a Raft message of that leader: same cluster, addressed to this node, sent
   * by a member with its own disk.
   */
  agree({ at, cluster, disk, to }: QuiescenceEntry): boolean {
    const { input, node, raft } = this.#options;
    const { members } = node;
    if (cluster !== node.cluster || to !== node.id) return false;
    if (members.isRetired(at.leader) || members.isOtherDisk(at.leader, disk)) return false;
    // This node needs further messages to learn that it may apply its entries.
    if (node.replica.appliedIndex < at.lastIndex) return false;
    let isQuiescent = false;
    input(() => (isQuiescent = raft.quiesce(at)));
    return isQuiescent;
  }

  wake(): void {
    const { input, raft } = this.#options;
    input(() => raft.wake());
  }
}

/** The groups of this server that are quiescent, or are proposed to be, as sent to one other server. */
export class OutgoingQuiescence {
  readonly #entries = new Map<number, OutgoingEntry>();
  #version = 0;
  /** The version that the recipient has acknowledged. */
  #acknowledged = 0;
  /** The tick of the last answer, or of the first heartbeat if there is none. */
  lastSeenTick: number;
  /** This server's address for the recipient. */
  senderAddress: string;

  constructor(lastSeenTick: number, senderAddress: string) {
    this.lastSeenTick = lastSeenTick;
    this.senderAddress = senderAddress;
  }

  get version(): number {
    return this.#version;
  }

  get services(): readonly number[] {
    return [...this.#entries.keys()];
  }

  /** Whether the list is empty and the recipient has acknowledged that. */
  get hasEnded(): boolean {
    return this.#entries.size === 0 && this.#acknowledged === this.#version;
  }

  /** The entries to send; `undefined` if the recipient has the current version. */
  get changedEntries(): readonly QuiescenceEntry[] | undefined {
    if (this.#acknowledged === this.#version) return undefined;
    return Array.from(this.#entries.values(), ({ entry }) => entry);
  }

  /** @param version Must be higher than every version this server has used. */
  add(entry: QuiescenceEntry, version: number): void {
    this.#version = version;
    this.#entries.set(entry.service, { entry, since: version, isAgreed: false });
  }

  remove(service: number, version: number): void {
    if (this.#entries.delete(service)) this.#version = version;
  }

  isAgreed(service: number): boolean {
    return this.#entries.get(service)?.isAgreed === true;
  }

  /** Processes an answer to a version. Ignores entries added after that version. */
  answered(version: number, refused: ReadonlySet<number>): QuiescenceAcknowledgement {
    if (version > this.#version) return { agreed: [], refused: [] };
    this.#acknowledged = version;
    const listed = [...this.#entries].filter(([, { since }]) => since <= version);
    const agreed = listed.filter(([service, { isAgreed }]) => !isAgreed && !refused.has(service));
    for (const [, entry] of agreed) entry.isAgreed = true;
    return {
      agreed: agreed.map(([service]) => service),
      refused: listed.map(([service]) => service).filter((service) => refused.has(service)),
    };
  }
}

/** The quiescent groups of another server: the recipient's side of {@link OutgoingQuiescence}. */
export class IncomingQuiescence {
  readonly senderAddress: string;
  /** The tick of the last heartbeat. */
  lastSeenTick: number;
  #version = 0;
  /** Services on the list whose groups are quiescent here too. */
  readonly #quiescent = new Set<number>();
  /** All other services on the list. */
  readonly #refused = new Set<number>();

  constructor({ senderAddress }: QuiescenceHeartbeat, lastSeenTick: number) {
    this.senderAddress = senderAddress;
    this.lastSeenTick = lastSeenTick;
  }

  /** Version of the last list received; 0 if there is none. */
  get version(): number {
    return this.#version;
  }

  get quiescent(): readonly number[] {
    return [...this.#quiescent];
  }

  get refused(): readonly number[] {
    return [...this.#refused];
  }

  isQuiescent(service: number): boolean {
    return this.#quiescent.has(service);
  }

  /**
   * Replaces the list, unless it is outdated.
   *
   * @param agree Makes the entry's group quiescent here. Returns whether it succeeded.
   * @returns The services of groups that were quiescent and are no longer on the list.
   */
  replace(
    version: number,
    entries: readonly QuiescenceEntry[],
    agree: (entry: QuiescenceEntry) => boolean,
  ): readonly number[] {
    if (version <= this.#version) return [];
    const wereQuiescent = [...this.#quiescent];
    this.#version = version;
    this.#quiescent.clear();
    this.#refused.clear();
    for (const entry of entries) (agree(entry) ? this.#quiescent : this.#refused).add(entry.service);
    return wereQuiescent.filter((service) => !this.#quiescent.has(service));
  }

  /** Marks a group that has woken here as refused; the next answer says so. */
  markAwake(service: number): void {
    if (this.#quiescent.delete(service)) this.#refused.add(service);
  }
}

export interface QuiescenceCoordinatorOptions {
  readonly connections: PeerConnections;
  /** Identifies this run of the server: a unique number of up to 53 bits. */
  readonly incarnation: number;
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
}

/**
 * Makes idle groups free of cost. Each server that hosts leaders of quiescent groups sends one heartbeat for
 * all of them to every server that hosts their other members, and each responds. A heartbeat has the version
 * of the list of those groups, and the list itself until the other server has it.
 *
 * A server that receives nothing for an election timeout wakes the groups concerned, and so does a server
 * that learns that they are awake elsewhere. They are then ordinary groups, and Raft handles the failure.
 *
 * See `quiescence.ts` of the Raft core for the conditions, and for why only liveness depends on this class.
 */
export class QuiescenceCoordinator {
  readonly #options: QuiescenceCoordinatorOptions;
  readonly #groups = new Map<number, QuiescentGroup>();
  /** Lists sent to other servers, by address. */
  readonly #lists = new Map<string, OutgoingQuiescence>();
  /** Addresses whose lists contain a group, by the group's service. */
  readonly #offered = new Map<number, readonly string[]>();
  /** Lists received from other servers, by incarnation. */
  readonly #incoming = new Map<number, IncomingQuiescence>();
  #version = 0;
  #now = 0;

  constructor(options: QuiescenceCoordinatorOptions) {
    this.#options = options;
  }

  /** @returns A function that removes the group and tells the other servers. */
  join(group: QuiescentGroup): () => void {
    this.#groups.set(group.service, group);
    return () => {
      this.#groups.delete(group.service);
      this.#withdraw(group.service);
      this.#refuseEverywhere(group.service);
    };
  }

  /** Must be called when the group may no longer be idle. */
  check({ isIdle, service }: QuiescentGroup): void {
    if (isIdle) return;
    this.#withdraw(service);
    this.#refuseEverywhere(service);
  }

  /** @param count Ticks that have passed. @param at The number of the last one. */
  tick(count: number, at: number): void {
    this.#now += count;
    if (at % this.#options.heartbeatTicks >= count) return;
    for (const group of this.#groups.values()) this.#maybeOffer(group);
    for (const [address, list] of this.#lists) this.#sendHeartbeat(address, list);
    for (const [incarnation, incoming] of this.#incoming) {
      if (this.#isSilent(incoming)) this.#removeIncoming(incarnation, incoming);
    }
  }

  /**
   * Restarts all timeouts after a pause of the process: heartbeats may have arrived that are not handled yet.
   */
  paused(): void {
    for (const list of this.#lists.values()) list.lastSeenTick = this.#now;
    for (const incoming of this.#incoming.values()) incoming.lastSeenTick = this.#now;
  }

  /** Handles a heartbeat of another server. */
  handleHeartbeat(heartbeat: QuiescenceHeartbeat): void {
    const incoming = this.#findIncoming(heartbeat);
    if (incoming) {
      incoming.lastSeenTick = this.#now;
      if (heartbeat.entries) {
        const woken = incoming.replace(heartbeat.version, heartbeat.entries, (entry) => this.#agree(entry));
        for (const service of woken) this.#groups.get(service)?.wake();
      }
    }
    const { incarnation, senderAddress, to } = heartbeat;
    const { refused = [], version = 0 } = incoming ?? {};
    const answer = encodeQuiescenceResponse({ incarnation, to, version, refused });
    this.#options.connections.send(senderAddress, PEER_SERVICE, ANSWER, answer);
  }

  /** Handles an answer of another server. */
  handleResponse({ incarnation, refused, to, version }: QuiescenceResponse): void {
    const list = this.#lists.get(to);
    if (incarnation !== this.#options.incarnation || !list) return;
    list.lastSeenTick = this.#now;
    const changed = list.answered(version, new Set(refused));
    for (const service of changed.refused) this.#wake(service);
    for (const service of changed.agreed) this.#maybeQuiesce(service);
    if (list.hasEnded) this.#lists.delete(to);
  }

  #maybeOffer(group: QuiescentGroup): void {
    const { service } = group;
    if (this.#offered.has(service)) return;
    const offers = group.offers();
    if (!offers) return;
    this.#offered.set(
      service,
      offers.map(({ address }) => address),
    );
    for (const { address, entry, senderAddress } of offers)
      this.#listFor(address, senderAddress).add(entry, ++this.#version);
    this.#maybeQuiesce(service);
  }

  #listFor(address: string, senderAddress: string): OutgoingQuiescence {
    let list = this.#lists.get(address);
    if (!list) this.#lists.set(address, (list = new OutgoingQuiescence(this.#now, senderAddress)));
    list.senderAddress = senderAddress;
    return list;
  }

  #maybeQuiesce(service: number): void {
    const addresses = this.#offered.get(service);
    if (addresses?.every((address) => this.#lists.get(address)?.isAgreed(service)))
      this.#groups.get(service)?.quiesce();
  }

  #sendHeartbeat(address: string, list: OutgoingQuiescence): void {
    if (this.#isSilent(list)) {
      for (const service of list.services) this.#wake(service);
      // The other server is unreachable, so there is no point in sending the changes.
      this.#lists.delete(address);
      return;
    }
    const { changedEntries, senderAddress, version } = list;
    const head = { incarnation: this.#options.incarnation, senderAddress, to: address, version };
    const heartbeat = encodeQuiescenceHeartbeat(changedEntries ? { ...head, entries: changedEntries } : head);
    this.#options.connections.send(address, PEER_SERVICE, HEARTBEAT, heartbeat);
  }

  #isSilent({ lastSeenTick }: { readonly lastSeenTick: number }): boolean {
    return this.#now - lastSeenTick > this.#options.electionTicks;
  }

  #wake(service: number): void {
    this.#withdraw(service);
    this.#groups.get(service)?.wake();
  }

  /**
   * Removes the group from all lists. Members that are quiescent with it learn this from the next heartbeat.
   */
  #withdraw(service: number): void {
    const addresses = this.#offered.get(service);
    if (!addresses) return;
    this.#offered.delete(service);
    for (const address of addresses) this.#lists.get(address)?.remove(service, ++this.#version);
  }

  #refuseEverywhere(service: number): void {
    for (const incoming of this.#incoming.values()) incoming.markAwake(service);
  }

  #agree(entry: QuiescenceEntry): boolean {
    return this.#groups.get(entry.service)?.agree(entry) === true;
  }

  #findIncoming(heartbeat: QuiescenceHeartbeat): IncomingQuiescence | undefined {
    const known = this.#incoming.get(heartbeat.incarnation);
    if (known || !heartbeat.entries) return known;
    // After a restart, a server has a new incarnation. Forget the old one.
    for (const [incarnation, incoming] of this.#incoming) {
      if (incoming.senderAddress === heartbeat.senderAddress) this.#removeIncoming(incarnation, incoming);
    }
    if (this.#incoming.size >= MAX_TRACKED_SERVERS) return undefined;
    const incoming = new IncomingQuiescence(heartbeat, this.#now);
    this.#incoming.set(heartbeat.incarnation, incoming);
    return incoming;
  }

  #removeIncoming(incarnation: number, incoming: IncomingQuiescence): void {
    this.#incoming.delete(incarnation);
    for (const service of incoming.quiescent) this.#groups.get(service)?.wake();
  }
}
