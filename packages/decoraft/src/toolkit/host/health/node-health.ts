/**
 * # Health
 *
 * A node whose disk hangs still sends heartbeats, so Raft alone would let it lead forever. This folder makes such
 * a node no worse than a dead one. Only liveness depends on it.
 *
 * - A node is *sick* if its disk is full, or much slower than those of its peers. It hands over its leadership,
 *   receives none, and lets the others campaign first.
 * - A node is *catching up* if its state is half a second older than the last leader's. It only leads if no ready voter
 *   can, and then hands over to the first that is ready: see `successors.ts`.
 * - A follower *lags* if it takes much longer to apply what its leader has applied. Its readers go elsewhere.
 *
 * A node that has diverged is treated as sick and lagging, for exactly as long: see `verification/`.
 *
 * All are comparisons, so equally slow disks or links change nothing. `disk-delays.ts` measures, Raft's messages
 * carry the results, and `sickness.ts` decides when a node is well again.
 *
 * Not judged: the time that a leader spends in calls, because its followers run them later and would be as slow.
 * A blocked event loop needs no judgement either: the node falls silent, and the others elect a leader.
 */
import { type Clock, getErrorMessage, type Logger } from '../../base/index.js';
import type { NodeId, PeerStatus, Raft } from '../../raft/index.js';
import type { ElectionPacer } from '../peers/election-pacer.js';
import type { AddressedMessage, HealthReport } from '../peers/raft-messages.js';
import { DiskDelays, type DiskDelaysOptions } from './disk-delays.js';
import { Lag } from './lag.js';
import { Sickness, type Symptom } from './sickness.js';
import { StateAge } from './state-age.js';
import { type Readiness, Successors } from './successors.js';

/** A write is late at this multiple of the peers' delay. A new segment needs several flushes. */
const LATE_FACTOR = 4;
/** The election timeouts that late writes in a row may lose in all, if none takes a whole timeout. */
const MAX_LATENESS = 2;
/** The election timeouts for which rows may wait. A healthy engine also stalls them, for its compactions. */
const MAX_ROW_STALL = 4;
/** A node is catching up if its state is older than this, and than the ticks of two heartbeats. */
const MAX_AGE_MS = 500;

const DESCRIPTIONS: Readonly<Record<Symptom, string>> = {
  'slow-log': 'its disk hangs, or is much slower than those of the other nodes',
  'stalled-rows': 'its disk accepts no rows, so it cannot apply entries',
  'full-disk': 'its disk is full, or it can open no file',
};

interface PeerHealth extends HealthReport {
  /** The applied index of a leader; 0 for none. */
  readonly settled: number;
  ageMs: number;
}

interface NodeHealthOptions extends DiskDelaysOptions {
  readonly raft: Pick<Raft, 'deferCampaigns' | 'reportBacklog'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly service: number;
  readonly pacer: ElectionPacer | undefined;
  readonly isDiskFull: () => boolean;
  readonly hasDiverged: () => boolean;
  /** See `Leadership.transfer`. */
  readonly transfer: (to: NodeId) => Promise<void>;
}

/** Compares one replica with its peers, and keeps leadership away from it while it is sick. */
export class NodeHealth {
  readonly successors: Successors;
  readonly #options: NodeHealthOptions;
  readonly #disk: DiskDelays;
  readonly #sickness: Sickness;
  /** The reports of the last election timeout. */
  readonly #peers = new Map<string, PeerHealth>();
  readonly #applyLag = new Lag();
  readonly #stateAge: StateAge;
  readonly #maxAgeMs: number;
  /** The delay from which a write is late. Stays while no peer reports. */
  #lateMs = Infinity;
  /** The time that the writes since the last punctual one have lost. */
  #latenessMs = 0;
  /** A new leader may lack only a few entries, whose age says nothing of their cost. So it gets time to run them. */
  #ledWithBacklogMs = 0;
  #isHandingOver = false;
  #isRetiring = false;

  constructor(options: NodeHealthOptions) {
    this.#options = options;
    this.#disk = new DiskDelays(options);
    this.#sickness = new Sickness(options.electionTimeoutMs);
    const { node, settings } = options;
    this.#stateAge = new StateAge(() => node.replica.appliedIndex);
    this.#maxAgeMs = Math.max(MAX_AGE_MS, 2 * settings.heartbeatTicks * settings.tickMs);
    this.successors = new Successors({ node, reports: this.#peers, maxQuietMs: this.#maxAgeMs });
  }

  get isSick(): boolean {
    return this.#sickness.symptom !== undefined;
  }

  /** Says why this node is sick; `undefined` if it is well. */
  get problem(): string | undefined {
    const { symptom } = this.#sickness;
    return symptom && DESCRIPTIONS[symptom];
  }

  /** The time for which this replica has been waiting for its disk. */
  get stalledMs(): number {
    return this.#disk.log.currentMs;
  }

  /** Whether the leader responds, and would serve readers much better than this node. */
  get isLagging(): boolean {
    const { electionTimeoutMs, node, settings } = this.#options;
    if (this.#options.hasDiverged()) return this.hasServingLeader;
    const lagMs = Math.max(this.#applyLag.currentMs, this.#applyLag.lastMs);
    const limitMs = this.isSick ? settings.tickMs : Math.max(electionTimeoutMs, this.#lateMs);
    return lagMs >= limitMs && node.replica.appliedIndex < this.#leaderIndex;
  }

  /** Whether another node leads, and has recently reported that it runs calls. */
  get hasServingLeader(): boolean {
    return this.#leaderIndex > 0;
  }

  /** The part of this node's messages by which its peers judge it and themselves. */
  get report(): HealthReport {
    return { isSick: this.#avoidsLeadership, backlogMs: this.#backlogMs, diskDelayMs: this.#disk.recentMs };
  }

  receive({ clocks, health, message, settled = 0 }: AddressedMessage): void {
    if (!health) return;
    const { backlogMs, diskDelayMs, isSick } = health;
    this.#peers.set(message.from, { backlogMs, diskDelayMs, isSick, settled, ageMs: 0 });
    if (clocks && settled > 0) this.#stateAge.receive(settled, clocks.logMs);
  }

  /** Keeps leadership away from this node until it stops, although it is well. */
  retire(): void {
    this.#isRetiring = true;
  }

  /** On a leader: the condition of another member. */
  getCondition(id: string): 'well' | 'sick' | 'silent' {
    const peer = this.#peers.get(id);
    if (!peer) return 'silent';
    return peer.isSick ? 'sick' : 'well';
  }

  /** Must be called on every tick. */
  tick(count: number): void {
    const { hasDiverged, node, raft, settings } = this.#options;
    this.#disk.tick(count);
    this.#updatePeers();
    this.#applyLag.sample(node.replica.appliedIndex, this.#leaderIndex, settings.tickMs);
    if (node.replica.appliedIndex >= this.#leaderIndex) this.#applyLag.lastMs = 0;
    const symptom = this.#findSymptom();
    if (symptom) this.#handleSymptom(symptom);
    else if (this.isSick) this.#recover();
    raft.deferCampaigns(this.#avoidsLeadership);
    raft.reportBacklog(this.#backlogMs > 0);
    const leadsWithBacklog = node.isElected && this.#backlogMs > 0;
    this.#ledWithBacklogMs = leadsWithBacklog ? this.#ledWithBacklogMs + count * settings.tickMs : 0;
    if (!node.isElected || this.#isHandingOver) return;
    if (symptom !== undefined || hasDiverged()) void this.#maybeHandOver(symptom, ['ready', 'catching-up']);
    else if (this.#ledWithBacklogMs > this.#maxAgeMs) void this.#maybeHandOver(undefined, ['ready']);
  }

  get #backlogMs(): number {
    const { ms } = this.#stateAge;
    return ms > this.#maxAgeMs ? ms : 0;
  }

  get #avoidsLeadership(): boolean {
    return this.isSick || this.#isRetiring || this.#options.hasDiverged();
  }

  get #leaderIndex(): number {
    return this.#peers.get(this.#options.node.state.leader)?.settled ?? 0;
  }

  get #quorum(): number {
    return Math.floor(this.#options.node.voters.length / 2) + 1;
  }

  #updatePeers(): void {
    const { electionTimeoutMs, node, settings } = this.#options;
    const delays: number[] = [];
    for (const [id, peer] of this.#peers) {
      peer.ageMs += settings.tickMs;
      if (peer.ageMs > electionTimeoutMs) this.#peers.delete(id);
      else if (node.voters.includes(id as NodeId)) delays.push(peer.diskDelayMs);
    }
    // A leader is compared with the fastest majority without it. A follower usually has only its leader's report.
    const fastest = delays.toSorted((left, right) => left - right).slice(0, this.#quorum);
    if (fastest.length > 0) this.#lateMs = LATE_FACTOR * (Math.max(...fastest) + settings.tickMs);
  }

  #findSymptom(): Symptom | undefined {
    const { electionTimeoutMs, isDiskFull, settings } = this.#options;
    const { log, rowsMs } = this.#disk;
    if (isDiskFull()) return 'full-disk';
    if (rowsMs >= Math.max(this.#lateMs, MAX_ROW_STALL * electionTimeoutMs)) return 'stalled-rows';
    if (log.currentMs < this.#lateMs) {
      if (log.lastMs < this.#lateMs) this.#latenessMs = 0;
      return undefined;
    }
    if (this.isSick) return 'slow-log';
    this.#latenessMs += settings.tickMs;
    const isSerious =
      log.currentMs >= electionTimeoutMs || this.#latenessMs >= MAX_LATENESS * electionTimeoutMs;
    return isSerious && this.#areOthersAhead() ? 'slow-log' : undefined;
  }

  /** Whether a peer has stored entries before this node. Peers that have nothing to write only seem faster. */
  #areOthersAhead(): boolean {
    const { node } = this.#options;
    if (!node.isLeader) return this.#leaderIndex > node.replica.appliedIndex;
    // One voter is enough: the rest of the majority may be waiting for a snapshot from this very disk.
    const { progress } = node.status();
    const storedIndex = progress.find(({ id }) => id === node.id)?.match ?? Infinity;
    return progress.some(({ id, match }) => match > storedIndex && node.voters.includes(id));
  }

  #handleSymptom(symptom: Symptom): void {
    const { clock, logger } = this.#options;
    if (!this.isSick)
      logger.log('warn', `this node avoids leadership, because ${DESCRIPTIONS[symptom]}; check the disk`);
    this.#sickness.addSymptom(symptom, clock.monotonicMs());
  }

  #recover(): void {
    const { clock, logger, pacer, service, settings } = this.#options;
    this.#disk.maybeProbe();
    this.#sickness.addRecovery(settings.tickMs, clock.monotonicMs());
    if (this.isSick) return;
    pacer?.leave(service);
    logger.log('info', 'the disk of this node works again, so it may lead');
  }

  async #maybeHandOver(symptom: Symptom | undefined, accepted: readonly Readiness[]): Promise<void> {
    const { logger, pacer, service, transfer } = this.#options;
    const [successor] = this.successors.list();
    if (!successor || !accepted.includes(this.successors.getReadiness(successor.id))) return;
    // A node that cannot write its log cannot vote, so the others must be a majority without it.
    if (symptom === 'slow-log' && this.#countVotes(successor) < this.#quorum) return;
    if (pacer?.hasTurn(service) === false) return;
    this.#isHandingOver = true;
    try {
      await transfer(successor.id);
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      logger.log('debug', 'no voter has taken over from this leader; retrying', { reason });
    } finally {
      this.#isHandingOver = false;
    }
  }

  /** Counts the other voters that can store a vote. A sick voter can if its log keeps up with the successor's. */
  #countVotes(successor: PeerStatus): number {
    const { configuration, progress } = this.#options.node.status();
    const canVote = ({ id, match }: PeerStatus): boolean => {
      const condition = this.getCondition(id);
      return condition === 'well' || (condition === 'sick' && match >= successor.match);
    };
    return progress.filter((peer) => configuration.voters.includes(peer.id) && canVote(peer)).length;
  }
}
