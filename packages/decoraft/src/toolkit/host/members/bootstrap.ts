import {
  ByteReader,
  ByteWriter,
  DecoraftError,
  NO_BYTES,
  stableHash,
  unreachable,
} from '../../base/index.js';
import {
  decodeMembershipUpdate,
  encodeMembershipUpdate,
  type MemberAddress,
  memberRecord,
  type MembershipUpdate,
} from '../../protocol/index.js';
import {
  type ConfigurationChange,
  decodeConfigurationChange,
  encodeConfigurationChange,
  type Entry,
  toIndex,
  type LogStore,
  NO_NODE,
  type NodeId,
  nodeId,
  type Term,
  toTerm,
} from '../../raft/index.js';
import type { NodeView } from '../common/node-view.js';
import type { MembershipChanger } from './membership-changer.js';

/*
 * # Which nodes may start with an empty disk
 *
 * A node of the initial member list that starts with an empty disk is either new or has lost its disk. In the second
 * case it no longer knows its votes and the entries it acknowledged, so it must not vote under its old name
 * (checklist C45). It cannot tell the two cases apart itself.
 *
 * So it queries all other nodes of the list and only bootstraps its log when their answers prove that no earlier disk
 * of its own can have helped to elect a leader. Until then it does not take part at all.
 *
 * Let n be the size of the list and q = ⌊n/2⌋ + 1 its majority. A node is *fresh* before its log has begun. It is
 * *untouched* while its log has begun but it is still in the first term, in which no leader is ever elected.
 *
 * 1. *A node has registered another disk for it, or knows that it was removed:* refused, whatever the other answers
 *    are. A disk is known once its registration is committed; the leader also knows the disks in messages it has
 *    received. A refused node joins as the next generation of its name: see `MembershipChanger.join`.
 * 2. *A leader has registered this disk* in a committed entry: admitted. The new node had no part in this, so a
 *    majority without it has the entry and everything committed before. It takes over every promise that its earlier
 *    disk may have made: it starts in the leader's term with its vote given to that leader. So it cannot vote twice
 *    in any term in which its earlier disk may have voted and that can still be won.
 * 3. *Enough other nodes are fresh or untouched:* at least n − q + 1 of them. Voters store a later term on disk
 *    before they vote, so an earlier disk of this node could have been one of at most n − (n − q + 1) = q − 1 voters,
 *    which cannot elect a leader. This is how a list of even size recovers from a power failure during its bootstrap.
 * 4. *A majority of the list, including this node, is fresh, and no node that answers has left the first term:*
 *    admitted. This is how a cluster starts. The limits of this rule are described below.
 * 5. *Another node was admitted by rule 4 because it counted on this very disk:* admitted. Rule 4 then held for this
 *    node at that time too, and it has done nothing since.
 *
 * This always terminates when all nodes of the list run. Without a majority of nodes with a log, no node gets beyond
 * the pre-vote (thesis §9.6), and rule 3 or 4 holds. With one, there is a leader, and rule 2 holds.
 *
 * Rule 4 is not a proof: nodes that lost their disks are fresh too, and a silent node may have all the data, as after
 * a restore. So `ClusterBootstrap` also requires an answer from every node of the list, or from one whose log has
 * begun. For DNS names, see docs/operations/nodes.md.
 *
 * Rule 3 proves that no leader has been elected, but not that no candidate is still counting votes. With five or more
 * initial members, a node that loses its disk and restarts within one candidacy of the first election can vote twice.
 *
 * # The ID of a new cluster
 *
 * The ID is a hash of the list, followed by a hash of the random IDs of the empty disks. So all founders compute the
 * same ID, and a later cluster of the same list has another. A founder that finds the cluster running takes its ID.
 *
 * Two founders compute different IDs if a third replaces its disk between their surveys. So from its first query
 * until its round has failed, a node only agrees to its own ID. The later of two such founders is refused.
 */

/** Query of a node with an empty disk to the other nodes of its list. */
export interface BootstrapQuery {
  readonly id: string;
  readonly disk: number;
  /** See `getClusterFingerprint`. */
  readonly cluster: number;
  /** The fingerprint of {@link hashFounders}. */
  readonly founders: number;
}

export type BootstrapResponse =
  /** The node is waiting too, with this empty disk. */
  | { readonly kind: 'fresh'; readonly disk: number }
  /** The log of the node has begun, and it has registered no disk for the querying node. */
  | {
      readonly kind: 'begun';
      readonly isUntouched: boolean;
      /** The querying node's disk that it counted on when it bootstrapped; 0 if none. */
      readonly countedOn: number;
    }
  /** The node leads in this term and has registered the querying node's disk. */
  | { readonly kind: 'registered'; readonly term: Term }
  /** The querying node was removed, or has another disk registered. */
  | { readonly kind: 'refused' }
  /** The node belongs to another cluster. */
  | { readonly kind: 'foreign' };

export interface PeerBootstrapResponse {
  readonly from: NodeId;
  readonly answer: BootstrapResponse;
}

/** The term and vote that a node starts with, as if it had voted for this leader. */
export interface InitialVote {
  readonly term: Term;
  readonly vote: NodeId;
}

export type BootstrapDecision =
  | {
      readonly kind: 'admitted';
      /** Set if a leader has registered the disk. */
      readonly promise?: InitialVote;
      /** Disks by id that this node counted on, reported to nodes that query it later. */
      readonly countedOn: ReadonlyMap<string, number>;
    }
  | { readonly kind: 'refused' }
  | { readonly kind: 'undecided' };

const NO_DISKS: ReadonlyMap<string, number> = new Map();

/**
 * Decides whether the answers of one round prove that a node may take part. See the rules above.
 *
 * @param size Size of the list, including this node.
 * @param answers Answers of the other nodes that responded.
 */
export function decideBootstrap(
  disk: number,
  size: number,
  answers: readonly PeerBootstrapResponse[],
): BootstrapDecision {
  if (answers.some(({ answer }) => answer.kind === 'refused')) return { kind: 'refused' };
  const countedOn = new Map<string, number>();
  let untouched = 0;
  let touched = 0;
  let isCountedOn = false;
  let promise: InitialVote | undefined;
  for (const { answer, from } of answers) {
    if (answer.kind === 'registered') promise = { term: answer.term, vote: from };
    if (answer.kind === 'fresh') countedOn.set(from, answer.disk);
    if (answer.kind !== 'begun') continue;
    if (answer.isUntouched) untouched += 1;
    else touched += 1;
    if (answer.countedOn === disk) isCountedOn = true;
  }
  if (promise) return { kind: 'admitted', promise, countedOn: NO_DISKS };
  const fresh = countedOn.size;
  const majority = Math.floor(size / 2) + 1;
  if (fresh + 1 >= majority && touched === 0) return { kind: 'admitted', countedOn };
  if (isCountedOn || fresh + untouched > size - majority) return { kind: 'admitted', countedOn: NO_DISKS };
  return { kind: 'undecided' };
}

export function encodeBootstrapQuery({ cluster, disk, founders, id }: BootstrapQuery): Uint8Array {
  return new ByteWriter().text(id).u32(disk).u32(cluster).u32(founders).finish();
}

/** @throws DecoraftError `InvalidArgument` if the bytes are malformed. */
export function decodeBootstrapQuery(bytes: Uint8Array): BootstrapQuery {
  const reader = new ByteReader(bytes);
  const query = { id: reader.text(), disk: reader.u32(), cluster: reader.u32(), founders: reader.u32() };
  reader.end();
  return query;
}

/** One byte on the wire; never renumbered. */
const KINDS: readonly BootstrapResponse['kind'][] = ['fresh', 'begun', 'registered', 'refused', 'foreign'];

export function encodeBootstrapResponse(answer: BootstrapResponse): Uint8Array {
  const writer = new ByteWriter().u8(KINDS.indexOf(answer.kind));
  switch (answer.kind) {
    case 'fresh':
      return writer.u32(answer.disk).finish();
    case 'begun':
      return writer.u8(Number(answer.isUntouched)).u32(answer.countedOn).finish();
    case 'registered':
      return writer.u53(answer.term).finish();
    case 'refused':
    case 'foreign':
      return writer.finish();
    default:
      return unreachable(answer);
  }
}

/** @throws DecoraftError `InvalidArgument` if the bytes are malformed. */
export function decodeBootstrapResponse(bytes: Uint8Array): BootstrapResponse {
  const reader = new ByteReader(bytes);
  const code = reader.u8();
  const kind = KINDS[code];
  if (!kind) throw new DecoraftError('InvalidArgument', `unknown kind of bootstrap answer: ${code}`);
  switch (kind) {
    case 'fresh':
      return { kind, disk: reader.u32() };
    case 'begun':
      return { kind, isUntouched: reader.u8() === 1, countedOn: reader.u32() };
    case 'registered':
      return { kind, term: reader.u53() as Term };
    case 'refused':
    case 'foreign':
      return { kind };
    default:
      return unreachable(kind);
  }
}

/** Term of the entries that create a cluster. No leader is ever elected in it. */
export const BOOTSTRAP_TERM = toTerm(1);
const NO_PROMISE: InitialVote = { term: BOOTSTRAP_TERM, vote: NO_NODE };

export interface BootstrapOptions {
  /** Distinguishes clusters with the same initial members. */
  readonly clusterId: string;
  /** Initial vote if a leader has registered this node's disk. See the rules above. */
  readonly promise?: InitialVote | undefined;
}

/**
 * Creates the log of a new cluster: one committed configuration entry for each member in term 1. The first
 * one names the cluster. The same arguments produce the same entries on every node. Has no effect
 * if the log has already begun. Call {@link decideBootstrap} first to find out whether the node may
 * bootstrap.
 *
 * @throws DecoraftError `InvalidArgument` if the list is invalid.
 */
export async function bootstrapLog(
  log: LogStore,
  members: readonly MemberAddress[],
  { clusterId, promise = NO_PROMISE }: BootstrapOptions,
): Promise<void> {
  // The log overrides the configured list (checklist C27).
  if (log.lastIndex() > 0 || log.snapshot()) return;
  checkMembers(members);
  const update: MembershipUpdate = { clusterId, members: members.map(memberRecord) };
  const entries = sortMembers(members).map(({ id }, at): Entry => {
    const change: ConfigurationChange = {
      transition: 'auto',
      changes: [{ kind: 'add-voter', id: nodeId(id) }],
      context: at === 0 ? encodeMembershipUpdate(update) : NO_BYTES,
    };
    const data = encodeConfigurationChange(change);
    return { term: BOOTSTRAP_TERM, index: toIndex(at + 1), kind: 'configuration', data };
  });
  const commit = toIndex(entries.length);
  await log.append({ entries, hardState: { ...promise, commit } });
}

/** Returns the ID of the cluster in the first entry of a log; empty if the log lacks that entry. */
export function readFoundingId(log: LogStore): string {
  if (log.snapshot() || log.firstIndex() > 1 || log.lastIndex() === 0) return '';
  const [first] = log.entries(toIndex(1), toIndex(2), 0);
  return decodeMembershipUpdate(decodeConfigurationChange(first!.data).context).clusterId ?? '';
}

/** Returns the ID of the cluster that these members found with these empty disks. */
export function createClusterId(members: readonly MemberAddress[], disks: readonly number[]): string {
  return hashFounders(members) + hashList(disks.map(String).toSorted());
}

/** Returns the start of the ID of every cluster with these initial members. */
export function hashFounders(members: readonly MemberAddress[]): string {
  return hashList(sortMembers(members).map(({ address, id }) => `${id}=${address}`));
}

function hashList(list: readonly string[]): string {
  return stableHash(list.join(',')).toString(16).padStart(8, '0');
}

function sortMembers(members: readonly MemberAddress[]): readonly MemberAddress[] {
  return members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
}

function checkMembers(members: readonly MemberAddress[]): void {
  if (members.length === 0) throw new DecoraftError('InvalidArgument', 'a cluster needs at least one node');
  const addresses = new Map<string, string>();
  for (const { id, address } of members) {
    if (id === '') throw new DecoraftError('InvalidArgument', 'a node has an empty id');
    const other = addresses.get(address);
    if (other !== undefined) {
      throw new DecoraftError('InvalidArgument', `nodes ${other} and ${id} have the same address ${address}`);
    }
    addresses.set(address, id);
  }
}

/** A node of the initial list that has started, or waits to start, with an empty disk. */
export interface BootstrappingNode {
  readonly disk: number;
  /** Whether the node would be an initial member of the cluster that another node proposes. */
  agreesTo(query: BootstrapQuery): boolean;
  /** Disks by id that the node counted on when it bootstrapped. */
  readonly countedOn: ReadonlyMap<string, number>;
}

/**
 * Answers a node with an empty disk that asks whether it may take part.
 *
 * @param node `undefined` while this node is waiting too.
 * @param bootstrapping `undefined` if this node did not start with an empty disk in this process.
 * @returns `undefined` if this node cannot answer yet.
 */
export async function handleBootstrapQuery(
  query: BootstrapQuery,
  node: (NodeView & { readonly membership: Pick<MembershipChanger, 'register'> }) | undefined,
  bootstrapping: BootstrappingNode | undefined,
): Promise<BootstrapResponse | undefined> {
  if (!node) {
    if (!bootstrapping) return undefined;
    return bootstrapping.agreesTo(query) ? { kind: 'fresh', disk: bootstrapping.disk } : { kind: 'foreign' };
  }
  const { cluster, disk, id } = query;
  const { members } = node;
  if (members.isRetired(id) || members.getDropped(id) || members.isOtherDisk(id, disk))
    return { kind: 'refused' };
  if (node.cluster !== cluster) return { kind: 'foreign' };
  if (node.isLeader && members.get(id)) {
    const isRegistered = await node.membership.register(id, disk).catch(ignoreUnavailable);
    if (isRegistered === false) return { kind: 'refused' };
    if (isRegistered) return { kind: 'registered', term: node.status().term };
  }
  return {
    kind: 'begun',
    isUntouched: node.status().term === BOOTSTRAP_TERM,
    countedOn: bootstrapping?.countedOn.get(id) ?? 0,
  };
}

/** Handles a lost leadership or a missing majority: the querying node tries again. */
function ignoreUnavailable(thrown: unknown): undefined {
  if (!(thrown instanceof DecoraftError)) throw thrown;
}
