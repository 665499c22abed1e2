import { stableHash } from '@decoraft/base';
import {
  DecoraftError,
  encodeMembershipSnapshot,
  type GroupMember,
  type MemberRecord,
  type MemberRole,
  type MembershipSnapshot,
  type MembershipUpdate,
} from '@decoraft/protocol';
import type { Configuration } from '@decoraft/raft';

/** Far above the number of members that the applied configuration can be missing. */
const MAX_LEARNED_HINTS = 32;

/**
 * Addresses of servers that no applied entry names yet: from this server's startup options, and from the messages of
 * the servers themselves.
 *
 * A follower that lags behind a membership change needs them. A leader that joined later sends it the entries
 * that name this leader, and can only continue once it receives responses. Hints are never replicated and never make
 * a sender trusted: they only say where to send a response.
 */
export class AddressHints {
  readonly #initial: ReadonlyMap<string, string>;
  /** By id, the most recently seen last. At most {@link MAX_LEARNED_HINTS}. */
  readonly #learned = new Map<string, string>();

  constructor(initial: ReadonlyMap<string, string>) {
    this.#initial = initial;
  }

  /**
   * Records the address in a server's message. Above the limit, drops the server that has been silent for longest.
   */
  record(id: string, address: string): void {
    this.#learned.delete(id);
    this.#learned.set(id, address);
    if (this.#learned.size <= MAX_LEARNED_HINTS) return;
    for (const [oldest] of this.#learned) return void this.#learned.delete(oldest);
  }

  /** A server's own message is more recent than the startup options. */
  get(id: string): string | undefined {
    return this.#learned.get(id) ?? this.#initial.get(id);
  }
}

/**
 * Members of the group and their addresses, as of the applied index. The Raft core tracks which of them vote. Part of
 * the replicated state: only the apply loop may change it.
 */
export class MemberDirectory {
  readonly #records = new Map<string, MemberRecord>();
  readonly #retired = new Set<string>();
  /** Addresses of members whose entries have not been applied yet. */
  readonly #hints: AddressHints;
  #clusterId = '';

  /** @param hints Addresses by id from the startup options. */
  constructor(hints: ReadonlyMap<string, string> = new Map()) {
    this.#hints = new AddressHints(hints);
  }

  /** Name of the cluster; empty until this server has applied an entry. */
  get clusterId(): string {
    return this.#clusterId;
  }

  get all(): readonly MemberRecord[] {
    return [...this.#records.values()];
  }

  get(id: string): MemberRecord | undefined {
    return this.#records.get(id);
  }

  /**
   * Returns the address in the configuration, or else a hint. A removed member has no address, whatever its messages
   * say.
   */
  findAddress(id: string): string | undefined {
    if (this.#retired.has(id)) return undefined;
    return this.#records.get(id)?.address ?? this.#hints.get(id);
  }

  /** Records the address in a message from a server of this cluster, unless an applied entry names it. */
  recordAddress(id: string, address: string): void {
    if (address !== '' && !this.#records.has(id) && !this.#retired.has(id)) this.#hints.record(id, address);
  }

  /** Whether a member with this id was removed. Its id must not be reused (checklist C9, C45). */
  isRetired(id: string): boolean {
    return this.#retired.has(id);
  }

  /** Whether the group has registered another disk for this member: then the sender is a different server (C45). */
  isOtherDisk(id: string, disk: number): boolean {
    const known = this.#records.get(id)?.disk ?? 0;
    return known !== 0 && disk !== known;
  }

  update({ clusterId, members }: MembershipUpdate): void {
    if (clusterId !== undefined) this.#clusterId = clusterId;
    for (const member of members) {
      this.#records.set(member.id, member);
      this.#retired.delete(member.id);
    }
  }

  /**
   * Retires the members that a configuration entry has removed. @param before The configuration before that entry.
   */
  retire(before: Configuration, after: Configuration): void {
    const remaining = new Set(getMemberIds(after));
    for (const id of getMemberIds(before)) {
      if (remaining.has(id)) continue;
      this.#records.delete(id);
      this.#retired.add(id);
    }
  }

  encode(): Uint8Array {
    return encodeMembershipSnapshot({
      clusterId: this.#clusterId,
      members: this.all,
      retired: [...this.#retired],
    });
  }

  restore({ clusterId, members, retired }: MembershipSnapshot): void {
    this.#clusterId = clusterId;
    this.#records.clear();
    this.#retired.clear();
    for (const member of members) this.#records.set(member.id, member);
    for (const id of retired) this.#retired.add(id);
  }
}

/** Returns the number that identifies messages of this cluster. */
export function getClusterFingerprint(clusterId: string): number {
  return stableHash(clusterId);
}

/** Returns all voters and learners, including those joining or leaving. */
export function getMemberIds(configuration: Configuration): readonly string[] {
  const { learners, learnersNext, voters, votersOutgoing } = configuration;
  return [...new Set<string>([...voters, ...votersOutgoing, ...learners, ...learnersNext])];
}

export function listMembers(members: MemberDirectory, configuration: Configuration): readonly GroupMember[] {
  return getMemberIds(configuration)
    .toSorted()
    .map((id) => ({ id, address: members.findAddress(id) ?? '', role: getRole(id, configuration) }));
}

function getRole(id: string, { voters, votersOutgoing }: Configuration): MemberRole {
  const isIncoming = (voters as readonly string[]).includes(id);
  const isOutgoing = (votersOutgoing as readonly string[]).includes(id);
  if (isIncoming && (isOutgoing || votersOutgoing.length === 0)) return 'voter';
  if (isIncoming) return 'joining';
  return isOutgoing ? 'leaving' : 'learner';
}

/**
 * Checks that a server may join. Also accepts a repeated request, whose response may have been lost.
 *
 * @throws DecoraftError `InvalidArgument` for an empty id or address, a removed id, or an address that another member
 *   uses; `ClusterMismatch` for a member with another disk.
 */
export function checkJoining(members: MemberDirectory, joining: MemberRecord): void {
  const { address, disk, id } = joining;
  if (id === '' || address === '')
    throw new DecoraftError(
      'InvalidArgument',
      `a member needs an id and an address, got ${JSON.stringify(id)} at ${JSON.stringify(address)}`,
    );
  if (members.isRetired(id)) {
    throw new DecoraftError(
      'InvalidArgument',
      `${id} was removed from this cluster and its id cannot be reused; join with a new id`,
    );
  }
  if (members.isOtherDisk(id, disk)) throw createDiskMismatchError(id);
  if (members.get(id)?.disk === 0) {
    throw new DecoraftError(
      'InvalidArgument',
      `${id} is already a member that has not started yet; join with another id`,
    );
  }
  const owner = members.all.find((member) => member.address === address && member.id !== id);
  if (owner && owner.id !== joining.replaces) {
    throw new DecoraftError('InvalidArgument', `member ${owner.id} already has the address ${address}`);
  }
}

/** A server without its old disk no longer knows its votes and the entries it acknowledged. */
export function createDiskMismatchError(id: string): DecoraftError {
  return new DecoraftError(
    'ClusterMismatch',
    `${id} is registered with another disk; a node that lost its disk must join with a new id, replacing ${id}`,
  );
}
