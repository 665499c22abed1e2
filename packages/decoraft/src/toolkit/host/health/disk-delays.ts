import type { LogStore } from '../../raft/index.js';
import type { NodeView } from '../common/node-view.js';
import type { HostSettings } from '../common/settings.js';
import { Lag, RecentPeak } from './lag.js';

/** A node reports a delay for at least so many election timeouts. */
const PEAK_PERIOD = 4;
/** The weight of a tick that was late. A busy event loop delays the callbacks of a healthy disk too. */
const LATE_TICK_WEIGHT = 0.25;

/** Counts the writes to a log, which finish in order. */
export interface WriteCounts {
  begun: number;
  finished: number;
}

export interface DiskDelaysOptions {
  readonly node: NodeView;
  readonly log: Pick<LogStore, 'append' | 'hardState'>;
  readonly writeCounts: WriteCounts;
  readonly settings: Pick<HostSettings, 'heartbeatTicks' | 'tickMs'>;
  readonly electionTimeoutMs: number;
  /** Stops the node. */
  readonly fail: (error: unknown) => void;
}

/**
 * Measures how long one replica waits for its disk. On a starved machine, it understates the delays by which
 * this node is judged, but not those against which other nodes are judged.
 */
export class DiskDelays {
  /** The wait for writes to the log, without most of the time in which the event loop was blocked. */
  readonly log = new Lag();
  /** The time for which no entry was applied because the row engine has accepted no writes. */
  rowsMs = 0;
  readonly #options: DiskDelaysOptions;
  readonly #wholeLog = new Lag();
  readonly #peak: RecentPeak;
  #appliedIndex = 0;
  #sinceProbeMs = 0;

  constructor(options: DiskDelaysOptions) {
    this.#options = options;
    this.#peak = new RecentPeak(PEAK_PERIOD * options.electionTimeoutMs);
  }

  /** The longest wait of the last seconds, or that of the last write. */
  get recentMs(): number {
    return this.#peak.value;
  }

  /** @param count More than 1 if the process was late. */
  tick(count: number): void {
    const { node, settings, writeCounts } = this.#options;
    const { appliedIndex, rows } = node.replica;
    const elapsedMs = count * settings.tickMs;
    const countedMs = settings.tickMs * (count === 1 ? 1 : LATE_TICK_WEIGHT);
    this.log.sample(writeCounts.finished, writeCounts.begun, countedMs);
    this.#wholeLog.sample(writeCounts.finished, writeCounts.begun, elapsedMs);
    const isStalled =
      rows.isFull && appliedIndex === this.#appliedIndex && node.status().commit > appliedIndex;
    this.rowsMs = isStalled ? this.rowsMs + countedMs : 0;
    this.#appliedIndex = appliedIndex;
    this.#peak.sample(Math.max(this.#wholeLog.currentMs, this.#wholeLog.lastMs, this.rowsMs), elapsedMs);
    this.#sinceProbeMs += elapsedMs;
  }

  /** Writes the hard state again, about once per second: an idle group would not show whether the disk works. */
  maybeProbe(): void {
    const { electionTimeoutMs, fail, log, writeCounts } = this.#options;
    if (this.#sinceProbeMs < 2 * electionTimeoutMs || writeCounts.finished < writeCounts.begun) return;
    this.#sinceProbeMs = 0;
    writeCounts.begun++;
    log.append({ entries: [], hardState: log.hardState() }).then(() => writeCounts.finished++, fail);
  }
}
