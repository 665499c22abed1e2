/**
 * # Moving viewers between nodes
 *
 * A *viewer* is a stream of live queries. Each client opens its stream on a random node, and stays there. So a node
 * that has restarted would have no viewers, and all viewers of a node that stops would reach the others at once.
 *
 * - A node with more than its share ends some streams, and their clients choose another node.
 * - A node that stops ends all streams in the same way, a few at a time. That also paces a rolling deployment.
 * - A node that crashes can do neither. So each client learns in advance over which time to spread its return.
 *
 * Not implemented: weights for nodes or viewers, because random viewers cost about the same in large numbers.
 */
import { createRefusal, type DecoraftError, NO_BYTES, sleep } from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import { decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import type { Duty } from '../duties/duty.js';
import type { GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { callPeer } from '../peers/call-peer.js';
import type { QueryService } from './query-service.js';

/** About the work of a node for a new connection with its first results. */
const ARRIVAL_MS = 10;
/** Planned moves leave most of the time of the other nodes to commands. */
const MOVE_INTERVAL_MS = 4 * ARRIVAL_MS;
/** The longest time over which viewers return after a crash. Their pages are stale meanwhile. */
const MAX_SPREAD_MS = 3_000;
/** The longest time over which a node moves viewers. Kubernetes kills a stopping process after 30 s by default. */
const MAX_MOVE_MS = 20_000;
/** The loads are compared again after this many moves. */
const MOVES_PER_ROUND = 75;
const STEP_MS = 50;
/** The pause between two comparisons with the other members. */
const ROUND_MS = 2_000;
/** The time that a member gets to catch up, and a load balancer to notice that member. */
const WARM_UP_MS = 15_000;
/** A member has too few viewers if it lacks this share of the mean, and at least {@link MIN_SHORTFALL}. */
const TOLERANCE = 0.15;
const MIN_SHORTFALL = 5;

interface Viewer {
  /** In monotonic time. */
  readonly openedMs: number;
  readonly end: (error: DecoraftError) => void;
}

/** The response to `GROUP_METHOD.viewers`. */
interface Load {
  readonly viewers: number;
  /** For how long the member has been ready for viewers; negative if it is not ready. */
  readonly readyMs: number;
  readonly isStopping: boolean;
}

export class ViewerBalance implements Duty {
  readonly method: Method = {
    kind: 'unary',
    name: GROUP_METHOD.viewers,
    handle: () => encodeValue(this.#load),
  };
  readonly #host: GroupHost;
  readonly #service: number;
  readonly #queries: QueryService;
  readonly #viewers = new Set<Viewer>();
  /** `Infinity` while this node cannot serve live queries. */
  #servingSinceMs = Infinity;
  /** `Infinity` during a round. */
  #nextRoundMs = 0;
  #isStopping = false;

  constructor(host: GroupHost, service: number, queries: QueryService) {
    this.#host = host;
    this.#service = service;
    this.#queries = queries;
  }

  /** The time over which the current viewers should arrive on other nodes. */
  get spreadMs(): number {
    return Math.min(this.#viewers.size * ARRIVAL_MS, MAX_SPREAD_MS);
  }

  /**
   * @param end Ends the stream. May be called after the stream has ended.
   * @returns A function that removes the viewer.
   */
  add(end: Viewer['end']): () => void {
    const viewer = { openedMs: this.#nowMs, end };
    this.#viewers.add(viewer);
    return () => void this.#viewers.delete(viewer);
  }

  maintain(node: RaftNode): void {
    node.meters.liveStreams = this.#viewers.size;
    const isBehind =
      this.#queries.mayBeCutOff(node) || node.health.isLagging || node.verification.hasDiverged;
    this.#servingSinceMs = isBehind ? Infinity : Math.min(this.#servingSinceMs, this.#nowMs);
    if (this.#viewers.size <= MIN_SHORTFALL || this.#nowMs < this.#nextRoundMs) return;
    this.#nextRoundMs = Infinity;
    void this.#moveSurplus(node).then(() => (this.#nextRoundMs = this.#nowMs + ROUND_MS));
  }

  async flush(): Promise<void> {
    this.#isStopping = true;
    const node = this.#host.servingNode;
    if (!node || node.members.all.length < 2 || this.#viewers.size === 0) return;
    await this.#move(node, [...this.#viewers]);
    // The last streams must send their error before the stop replaces it.
    await sleep(this.#host.ports.clock, STEP_MS);
  }

  stopped(): void {
    this.#isStopping = true;
  }

  get #nowMs(): number {
    return this.#host.ports.clock.monotonicMs();
  }

  get #load(): Load {
    const readyMs = this.#nowMs - this.#servingSinceMs - WARM_UP_MS;
    return { viewers: this.#viewers.size, readyMs, isStopping: this.#isStopping };
  }

  /** Never rejects. */
  async #moveSurplus(node: RaftNode): Promise<void> {
    const loads = await this.#fetchLoads(node);
    // Clients could choose the stopping member, and its own viewers are already on their way.
    if (this.#isStopping || loads.some(({ isStopping }) => isStopping)) return;
    const others = loads.filter(({ readyMs }) => readyMs >= 0);
    const own = this.#viewers.size;
    const mean = others.reduce((sum, { viewers }) => sum + viewers, own) / (others.length + 1);
    const underused = others.filter(
      ({ viewers }) => mean - viewers >= Math.max(TOLERANCE * mean, MIN_SHORTFALL),
    );
    if (own <= mean || underused.length === 0) return;
    // A later viewer could have chosen those members. Its client may be unable to reach them, and would move forever.
    const readySinceMs = this.#nowMs - Math.min(...underused.map(({ readyMs }) => readyMs));
    const movable = [...this.#viewers].filter(({ openedMs }) => openedMs < readySinceMs);
    await this.#move(node, movable.slice(0, Math.min(own - mean, MOVES_PER_ROUND)));
  }

  /** Returns the loads of the other members that respond. */
  async #fetchLoads({ id: ownId, members }: RaftNode): Promise<readonly Load[]> {
    const request = {
      service: this.#service,
      method: GROUP_METHOD.viewers,
      payload: NO_BYTES,
      timeoutMs: ROUND_MS,
    };
    const fetching = members.all
      .filter(({ id }) => id !== ownId)
      .map(({ address, id }) =>
        callPeer(this.#host.ports, { ...request, address: members.findAddress(id) ?? address })
          .then((response) => [decodeValue(response) as Load])
          .catch(() => []),
      );
    return (await Promise.all(fetching)).flat();
  }

  /** Ends these streams in steps, within {@link MAX_MOVE_MS}. */
  async #move({ id, members }: RaftNode, viewers: readonly Viewer[]): Promise<void> {
    const message = 'this node is stopping or has more than its share of viewers; continue on another node';
    const error = createRefusal('Unavailable', message, { movesFrom: members.findAddress(id) ?? '' });
    const intervalMs = Math.min(MOVE_INTERVAL_MS, MAX_MOVE_MS / viewers.length);
    const startMs = this.#nowMs;
    for (const [at, { end }] of viewers.entries()) {
      const waitMs = startMs + at * intervalMs - this.#nowMs;
      if (waitMs >= STEP_MS) await sleep(this.#host.ports.clock, waitMs);
      if (!this.#host.servingNode) return;
      end(error);
    }
  }
}
