import type { Problem } from './problems.js';

/** Methods of a group's RPC service. Their names are hashed to method IDs: never rename them. */
export const GROUP_METHOD = {
  /** One-way, between servers: a Raft message. */
  step: 'step',
  /** Client stream, between servers: a Raft message in parts, if it is too large for one RPC message. */
  stepInParts: 'step-in-parts',
  /** Unary: a proposal. Followers forward it to the leader. */
  propose: 'propose',
  /** Unary, between servers: a forwarded proposal, which must not be forwarded again. */
  forward: 'forward',
  /** Unary, between servers: reports the faults of a call, and requests the promise not to finish it. */
  promise: 'promise',
  /** Unary, between nodes: returns the node's `FaultList`. */
  listFaults: 'list-faults',
  /** Like `offerSnapshot`, for a member that has diverged. The snapshot is later than that member's state. */
  offerState: 'offer-state',
  /** Unary: a batch of queries with one consistency level. */
  query: 'query',
  /** Server stream, from any node: the results of live queries. See `live-queries.ts`. */
  live: 'live',
  /** Unary: changes the queries of a {@link live} stream on this connection. Returns the refusals. */
  watch: 'watch',
  /** Unary, between servers: returns the number of `live` streams. See `ViewerBalance`. */
  viewers: 'viewers',
  /**
   * Unary, to the leader: keeps a session alive, and acknowledges events up to these positions. Responds with
   * the session's timeout. See {@link CONFIRM_SESSION}.
   */
  keepAlive: 'keep-alive',
  /** Server stream, from the leader: the events of a session after these positions. */
  events: 'events',
  /** {@link keepAlive} from a client that cannot reach the leader. Forwarded once. */
  relayKeepAlive: 'relay-keep-alive',
  /** {@link events} from a client that cannot reach the leader. Forwarded once. */
  relayEvents: 'relay-events',
  /** Unary: whether any of these `CommandName`s ties something to the session of its caller. */
  mayHold: 'may-hold',
  /** Unary: leader, members and progress of the server. */
  info: 'info',
  /** Unary, for administrators and nodes: the info with the problems of the replica. See `ReplicaReport`. */
  report: 'report',
  /** Unary: the children of a group, see `SplitInfo`. Takes a `Freshness`. */
  children: 'children',
  /** Unary, to the leader: adds a server. Returns the new members. */
  join: 'join',
  /** Unary, between nodes: throws `SchemaMismatch` unless the build can run these `MachineDefinition`s. */
  checkMachines: 'check-machines',
  /** Unary, between nodes: returns the definitions that a member runs. */
  activeMachines: 'active-machines',
  /** Unary, to the leader: returns the machines that a joining server must run, as `agree-machines`. */
  joinCheck: 'join-check',
  /** Unary, between servers: exchanges the identities of both, also while they start. */
  identify: 'identify',
  /** Unary: the disk ID of a member; 0 if unknown. */
  memberDisk: 'member-disk',
  /** Unary, to the leader: the hashes of a server's state. */
  stateHashes: 'state-hashes',
  /** From a member to the leader: starts a comparison of states, and returns its index. */
  compareStates: 'compare-states',
  /** Unary, between servers: versions of the machines that this server supports. */
  machines: 'machines',
  /** Unary, between servers: the `agree-machines` proposal with which this server would found the group. */
  firstMachines: 'first-machines',
  /** Unary, between servers: whether a server still belongs to the group. */
  memberStatus: 'member-status',
  /** One-way, between servers: the receiver may have been removed, and should call {@link memberStatus}. */
  checkMembership: 'check-membership',
  /** Unary, to the leader: the sender has no space for more data. Repeated for as long as that is true. */
  noSpace: 'no-space',
  /** Unary, from the leader: offers a snapshot. Returns when the follower has downloaded it. */
  installSnapshot: 'install-snapshot',
  /** Unary, between servers: returns the offer of a snapshot, to a member whose own is damaged. */
  offerSnapshot: 'offer-snapshot',
  /** Stream, between servers: the bytes of an offered snapshot, from an offset on. */
  readSnapshot: 'read-snapshot',
} as const;

/** A key in the metadata of `keepAlive`: the leader first confirms its leadership with a majority. */
export const CONFIRM_SESSION = 'decoraft-confirm-session';

/**
 * A key in the metadata of each request that names a session: the `BatchResponse.cluster` that has opened
 * it. The ID of a session follows from a log index, so another cluster may have given the same ID to another client.
 */
export const SESSION_CLUSTER = 'decoraft-cluster';

/** A key in the metadata of an operator's call: the name of the group, `main` by default. */
export const GROUP_METADATA = 'decoraft-group';

/** Returns the options with which the client of an operator's service calls a group, or one part of it. */
export function inGroup(group: string): { readonly metadata: Readonly<Record<string, string>> } {
  return { metadata: { [GROUP_METADATA]: group } };
}

/** The service with the operators' methods that every group has. */
export const ADMIN_SERVICE = 'decoraft.admin';

/** Only a plain server has this service. Its method `report` returns a {@link PlainServerReport}. */
export const PLAIN_SERVER_SERVICE = 'decoraft.server';

export interface PlainServerReport {
  /** The names of the user's services. */
  readonly services: readonly string[];
  readonly problems: readonly Problem[];
}
