import { type CheckAccess, createRefusal, DecoraftError, hasCode, withTimeout } from '../../base/index.js';
import {
  type Consistency,
  countOutcomeBytes,
  decodeQuery,
  encodeResponse,
  MAX_PART_BYTES,
  type Outcome,
  type QueryRequest,
} from '../../protocol/index.js';
import { type CallContext, createNoTimeError } from '../../rpc/index.js';
import { holdRealm } from '../../state-machine/index.js';
import { createAbandonedError, createNewCallCheck, measure } from '../common/access.js';
import { getElectionTimeoutMs, type HostSettings } from '../common/settings.js';
import type { Duty } from '../duties/duty.js';
import type { MachineUpgradeCoordinator } from '../duties/machine-versions.js';
import { getStartedNode, type GroupHost } from '../node/group-host.js';
import type { ReadCaller } from '../node/linearizable-reads.js';
import type { RaftNode } from '../node/raft-node.js';
import { maskBug } from './masked-replies.js';

/** How long a read waits for this node to catch up before it fails with `Behind`. */
const MAX_BEHIND_MS = 1_000;
/** After this fraction of `maxLeaderlessMs` without a leader, live queries try another node. */
const DOUBT_SHARE = 0.2;

/** The name of the `WorkScheduler` queue in which queries wait. */
const QUERIES = 'queries';
/** A batch with more result bytes responds early, rather than hold them while it waits for more time. */
const MAX_KEPT_BYTES = 65_536;

/** A request with the outcomes of its first queries. */
interface Batch {
  readonly node: RaftNode;
  readonly request: QueryRequest;
  readonly call: CallContext;
  readonly checkAccess: CheckAccess | undefined;
  readonly outcomes: Outcome[];
  bytes: number;
}

/** Queries answered by a node since its start, by consistency level. */
export interface ReadCounts extends Readonly<Record<Consistency, number>> {
  /** Reads for which this node first had to catch up: to the index that the client has seen, or after a start. */
  readonly behind: number;
}

/**
 * Answers queries on any node as soon as it is fresh enough for their consistency level. If it already is,
 * and has time for reads, the answer is synchronous.
 */
export class QueryService implements Duty {
  readonly #host: GroupHost;
  readonly #settings: HostSettings;
  readonly #upgrades: MachineUpgradeCoordinator;
  readonly #counts = { local: 0, session: 0, lease: 0, linearizable: 0, behind: 0 };
  #nextLeader = Promise.withResolvers<void>();

  constructor(host: GroupHost, settings: HostSettings, upgrades: MachineUpgradeCoordinator) {
    this.#upgrades = upgrades;
    this.#host = host;
    this.#settings = settings;
  }

  get counts(): ReadCounts {
    return { ...this.#counts };
  }

  /** Catches up ahead of the first read, which then needs no leader. If that fails, the read tries again. */
  leaderFound(node: RaftNode): void {
    if (!node.reads.hasCaughtUp) node.reads.linearize().catch(() => undefined);
    this.#nextLeader.resolve();
    this.#nextLeader = Promise.withResolvers();
  }

  /** @throws DecoraftError If the query is invalid, or this node cannot answer it. */
  query(payload: Uint8Array, call: CallContext): Uint8Array | Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    const request = decodeQuery(payload);
    const fresh = this.waitUntilFresh(node, request, call);
    const { group, ports } = this.#host;
    const batch: Batch = {
      node,
      request,
      call,
      checkAccess: createNewCallCheck(call, group),
      outcomes: [],
      bytes: 0,
    };
    // A visitor's query always takes the scheduler's queue. If another node has forwarded it, running it at
    // once would count as that node's work, and bypass the time limit for visitors.
    const needsTurn = call.caller?.account?.isVisitor === true;
    const mayRunNow =
      !fresh && !needsTurn && !node.snapshots.whenRestored() && ports.scheduler.mayRunNow(QUERIES);
    const response = mayRunNow ? ports.scheduler.runNow(() => this.#runSlice(batch)) : undefined;
    return response ?? this.#respondLater(batch, fresh);
  }

  /** Runs a batch in the scheduler. After too long a wait, returns the results so far, or throws `Overloaded`. */
  async #respondLater(batch: Batch, fresh: Promise<void> | undefined): Promise<Uint8Array> {
    const { call, node, outcomes } = batch;
    const { scheduler } = this.#host.ports;
    const whenReady = () => node.snapshots.whenRestored() ?? call.caller?.account?.whenReady();
    if (fresh) await fresh;
    let isOverdue = scheduler.limitWait(call.remainingMs);
    for (;;) {
      const ready = whenReady();
      if (ready) {
        await ready;
        isOverdue = scheduler.limitWait(call.remainingMs);
      }
      const response = await scheduler.run(QUERIES, call.caller?.account?.id ?? call.connection.id, () => {
        getStartedNode(this.#host);
        if (!call.isAwaited) throw createAbandonedError(call);
        if (whenReady()) return undefined;
        if (!isOverdue()) return measure(call, () => this.#runSlice(batch));
        if (outcomes.length === 0) throw createNoTimeError('this query');
        return this.#respond(batch);
      });
      if (response) return response;
    }
  }

  /** Runs the next queries of a batch. Returns the response, or `undefined` if the time slice ends first. */
  #runSlice(batch: Batch): Uint8Array | undefined {
    return holdRealm(() => this.#runQueries(batch)) ? this.#respond(batch) : undefined;
  }

  /** Returns whether the batch must respond now. */
  #runQueries(batch: Batch): boolean {
    const { call, checkAccess, node, outcomes, request } = batch;
    const { containment, replica, verification } = node;
    verification.assertUsable();
    for (const query of request.calls.slice(outcomes.length)) {
      const outcome = request.isRetry
        ? containment.runRetry(() => replica.query(query, checkAccess))
        : replica.query(query, checkAccess);
      outcomes.push(maskBug(node, call, outcome));
      batch.bytes += countOutcomeBytes(outcome);
      // Respond early if the results get too large, or the user's quota is spent. The client repeats the rest.
      const mustEnd = batch.bytes >= MAX_PART_BYTES || call.caller?.account?.getDelayMs();
      if (mustEnd || outcomes.length === request.calls.length) break;
      if (this.#host.ports.scheduler.hasTime) continue;
      if (batch.bytes > MAX_KEPT_BYTES) break;
      return false;
    }
    return true;
  }

  #respond({ call, node, outcomes, request }: Batch): Uint8Array {
    const { cluster, leaderAddress, replica, state } = node;
    // The queries may have run at different indexes. Report the newest, so that no later read sees older state.
    const replies = outcomes.map((outcome) => ({ index: replica.visibleIndex, term: state.term, outcome }));
    this.#counts[request.consistency] += replies.length;
    return encodeResponse({ cluster, leaderAddress, replies }, 'query', call.connection.maxResultBytes);
  }

  /**
   * @throws DecoraftError `NoLeader` if the node has had no leader for so long that its state may be
   *   outdated; `Behind` if it lags for too long.
   */
  assertCurrent(node: RaftNode): void {
    if (node.leadership.leaderlessMs > this.#settings.maxLeaderlessMs) throw createCutOffError(node);
    if (node.health.isLagging) throw createLagError(node);
  }

  /** Whether the node has had no leader for longer than an election takes. Other nodes may have a leader. */
  mayBeCutOff(node: RaftNode): boolean {
    const electionMs = 2 * getElectionTimeoutMs(this.#settings);
    return node.leadership.leaderlessMs > Math.max(electionMs, DOUBT_SHARE * this.#settings.maxLeaderlessMs);
  }

  /** Resolves when the node is fresh enough; `undefined` if it already is. */
  waitUntilFresh(node: RaftNode, request: QueryRequest, call: CallContext): Promise<void> | undefined {
    const switched =
      request.consistency === 'local' ? undefined : this.#upgrades.switchForQueries(node, request.calls);
    if (switched) return switched.then(() => this.#waitForEntries(node, request, call));
    return this.#waitForEntries(node, request, call);
  }

  #waitForEntries(node: RaftNode, request: QueryRequest, call: CallContext): Promise<void> | undefined {
    assertSameCluster(node, request);
    node.verification.assertUsable();
    node.replica.assertReadable(this.#host.group);
    const { consistency } = request;
    if (consistency === 'local') return undefined;
    this.assertCurrent(node);
    const isFresh = consistency === 'session' ? node.reads.hasCaughtUp : node.reads.isLinearized;
    if (isFresh && hasSeen(node, request)) return undefined;
    if (consistency === 'session' || awaitsFirstLeader(node)) return this.#catchUp(node, request, call);
    return linearize(node, request, consistency === 'lease' ? 'lease' : 'round', call);
  }

  /**
   * Catches up through the leader, within {@link MAX_BEHIND_MS}: after that, another node may be faster.
   * Errors that another node could avoid become `Behind`, which makes the client try the next node.
   */
  async #catchUp(node: RaftNode, request: QueryRequest, call: CallContext): Promise<void> {
    this.#counts.behind += request.calls.length;
    const waitMs = Math.min(MAX_BEHIND_MS, call.remainingMs ?? Infinity);
    const begin = (): Promise<void> => linearize(node, request, 'round', call);
    const work = awaitsFirstLeader(node) ? this.#nextLeader.promise.then(begin) : begin();
    try {
      await withTimeout(this.#host.ports.clock, waitMs, work, () => createBehindError(node, request));
    } catch (thrown) {
      const { code } = DecoraftError.from(thrown);
      throw code === 'NoLeader' || code === 'NotLeader' ? createBehindError(node, request, thrown) : thrown;
    }
  }
}

/**
 * Waits until this node has applied everything acknowledged to any client, and so everything that this client
 * has seen. A lease depends on the clocks; if it leaves the node behind the client, a round of heartbeats
 * follows.
 *
 * @throws DecoraftError `ClusterMismatch` if the client has seen an index that this cluster never committed:
 *   no node will ever reach it.
 */
async function linearize(
  node: RaftNode,
  request: QueryRequest,
  proof: 'round' | 'lease',
  call: CallContext,
): Promise<void> {
  try {
    await node.reads.linearize(proof, new WaitingReader(node, call));
  } catch (thrown) {
    if (!hasCode(thrown, 'Cancelled')) throw thrown;
    throw call.isAwaited ? createLagError(node) : createAbandonedError(call);
  }
  if (hasSeen(node, request)) return;
  if (proof === 'lease') return linearize(node, request, 'round', call);
  const { minIndex } = request;
  const message = `the client has seen entry ${minIndex}, but this cluster has only committed ${node.replica.appliedIndex}`;
  throw new DecoraftError('ClusterMismatch', `${message}; it was recreated or restored from a backup`);
}

/** Stops waiting for an index when the caller has gone, or when the node has fallen behind. */
class WaitingReader implements ReadCaller {
  readonly #node: RaftNode;
  readonly #call: CallContext;

  constructor(node: RaftNode, call: CallContext) {
    this.#node = node;
    this.#call = call;
  }

  get isAwaited(): boolean {
    return this.#call.isAwaited && !this.#node.health.isLagging;
  }
}

/** Whether the node has just started. Reads then wait for its leader, which is faster than a client's retry. */
function awaitsFirstLeader({ reads, state }: RaftNode): boolean {
  return !reads.hasCaughtUp && !state.leader;
}

function hasSeen({ replica }: RaftNode, { minIndex }: QueryRequest): boolean {
  return replica.appliedIndex >= minIndex;
}

/** Rejects a client that has used another cluster: its `minIndex` means nothing in this one. */
function assertSameCluster(node: RaftNode, { cluster }: QueryRequest): void {
  if (cluster === 0 || cluster === node.cluster) return;
  const message = 'this node belongs to another cluster than the one the client, or its token, used before';
  throw new DecoraftError('ClusterMismatch', message);
}

function createCutOffError({ id, leadership: { leaderlessMs } }: RaftNode): DecoraftError {
  return new DecoraftError(
    'NoLeader',
    `node ${id} has had no leader for ${Math.round(leaderlessMs / 1_000)} s, so its state may be outdated; retry on ` +
      "another node, or read with consistency 'local'",
    { data: { appended: false, isCutOff: true } },
  );
}

function createLagError({ id, leaderAddress, replica }: RaftNode): DecoraftError {
  const message = `node ${id} lags behind its leader, at entry ${replica.appliedIndex}; retry on another node`;
  return createRefusal('Behind', message, leaderAddress === undefined ? {} : { leaderAddress });
}

function createBehindError(
  { id, leaderAddress, reads, replica }: RaftNode,
  { minIndex }: QueryRequest,
  cause?: unknown,
): DecoraftError {
  const message = reads.hasCaughtUp
    ? `this node has applied entry ${replica.appliedIndex}, but the client has seen ${minIndex}; retry on another node`
    : `node ${id} has not caught up with a leader since its start; retry, or read with consistency 'local'`;
  const data = leaderAddress === undefined ? {} : { leaderAddress };
  return new DecoraftError('Behind', message, { cause, data });
}
