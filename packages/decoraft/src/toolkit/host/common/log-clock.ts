import type { Clock, Logger } from '../../base/index.js';
import { readEntryTime } from '../../protocol/index.js';
import type { Entry, Message } from '../../raft/index.js';

/** The clocks of a node when it sent a message. Times are in milliseconds since 1970. */
export interface ClockReading {
  readonly wallMs: number;
  /** Meaningless if `term` is 0. */
  readonly logMs: number;
  /** Term of the leader from which `logMs` comes; 0 if the node has had no leader since its start. */
  readonly term: number;
}

/** A step of a node's wall clock, relative to its monotonic clock. */
export interface ClockJump {
  /** Negative if the clock was set back. */
  readonly byMs: number;
}

/** Distances from the wall clocks of a majority of the voters, in whole milliseconds. A negative distance is a lag. */
export interface ClockOffsets {
  readonly logMs: number;
  /** The last known wall clock of each member, by its ID. */
  readonly wallMs: ReadonlyMap<string, number>;
}

/** The node that owns a {@link LogClock}. */
export interface LogClockNode {
  readonly id: string;
  readonly isLeader: boolean;
  readonly state: { readonly term: number };
  readonly voters: readonly string[];
  readonly members: { get(id: string): unknown };
  /** `time` is the time of the last applied entry. */
  readonly replica: { readonly time: number };
}

/** Clocks that differ by no more than this count as equal. */
const TOLERANCE_MS = 1_000;
/** A larger difference between log time and a wall clock is not caused by drift or message delays. */
export const MAX_DRIFT_MS = 60_000;
/** NTP changes the speed of the monotonic clock itself by as much. */
const MAX_SPEED_UP = 0.0005;
const MAX_SLOW_DOWN = 0.01;

/**
 * The time that a leader stamps into entries. It advances with the monotonic clock, so a wall clock that
 * jumps expires nothing.
 *
 * - Followers copy the time from the leader's messages, and candidates from votes. A new leader therefore
 *   continues the time of the previous one, even directly after its own restart.
 * - If the leader and all its electors have restarted, only wall clocks can measure the downtime. The time
 *   then starts at what a majority of them has reached.
 * - The leader corrects drift by slewing towards the majority's wall clocks, never by a step. Only an operator
 *   causes a step: see `LogTimeKeeper`.
 *
 * All clocks are stored as offsets from this node's monotonic clock, which must count a sleep: see `BootClock`.
 */
export class LogClock {
  readonly #node: LogClockNode;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'now'>;
  readonly #logger: Logger;
  /** Wall clocks of all members and of this node, by ID. */
  readonly #wallOffsetsMs = new Map<string, number>();
  #offsetMs = 0;
  /** See {@link ClockReading.term}. */
  #term = 0;
  /** Monotonic time and own wall clock at the last {@link maintain}. */
  #checked: { readonly atMs: number; readonly wallOffsetMs: number };

  constructor(node: LogClockNode, clock: Pick<Clock, 'monotonicMs' | 'now'>, logger: Logger) {
    this.#node = node;
    this.#clock = clock;
    this.#logger = logger;
    this.#checked = { atMs: clock.monotonicMs(), wallOffsetMs: this.#wallOffsetMs };
  }

  /** Whole milliseconds since 1970, never before the last applied entry. */
  now(): number {
    const { isLeader, replica, state } = this.#node;
    if (isLeader && this.#term < state.term) this.#beginTerm();
    if (this.#term === 0) return replica.time;
    const monotonicMs = this.#clock.monotonicMs();
    const nowMs = Math.round(monotonicMs + this.#offsetMs);
    if (nowMs >= replica.time) return nowMs;
    this.#offsetMs = replica.time - monotonicMs;
    return replica.time;
  }

  /** Returns the reading to send with a message. */
  read(): ClockReading {
    return { wallMs: this.#clock.now(), logMs: this.#clock.monotonicMs() + this.#offsetMs, term: this.#term };
  }

  /**
   * Must be called before the core handles the message. A delayed message makes the time late, never early.
   */
  receive(message: Pick<Message, 'from' | 'kind' | 'term'>, { logMs, term, wallMs }: ClockReading): void {
    const { isLeader } = this.#node;
    const { from, kind } = message;
    const monotonicMs = this.#clock.monotonicMs();
    this.#wallOffsetsMs.set(from, wallMs - monotonicMs);
    if (term === 0 || term < this.#term) return;
    const offsetMs = logMs - monotonicMs;
    const isFromLeader = (kind === 'heartbeat' || kind === 'append-request') && term === message.term;
    // A candidate that was suspended has an earlier time than its electors.
    const isLaterVote = kind === 'vote-response' && !isLeader && offsetMs > this.#offsetMs;
    if (term === this.#term && !isFromLeader && !isLaterVote) return;
    this.#term = term;
    this.#offsetMs = offsetMs;
  }

  /**
   * Corrects drift. Call it several times per second. @returns The jump of the wall clock since the last
   * call.
   */
  maintain(): ClockJump | undefined {
    const before = this.#checked;
    this.#checked = { atMs: this.#clock.monotonicMs(), wallOffsetMs: this.#wallOffsetMs };
    if (this.#node.isLeader) this.#slew(this.#checked.atMs - before.atMs);
    const byMs = Math.round(this.#checked.wallOffsetMs - before.wallOffsetMs);
    if (Math.abs(byMs) <= TOLERANCE_MS) return undefined;
    const message = `the wall clock jumped by ${byMs} ms, which log time ignores; check this host's clock`;
    this.#logger.log('warn', message, { byMs });
    return { byMs };
  }

  /** Returns `undefined` unless this node leads, because only a leader receives the clocks of all members. */
  compare(): ClockOffsets | undefined {
    if (!this.#node.isLeader) return undefined;
    const logOffsetMs = this.now() - this.#clock.monotonicMs();
    const majorityMs = this.#findMajorityOffset(logOffsetMs);
    if (majorityMs === undefined) return undefined;
    const known = [...this.#wallOffsetsMs].filter(([id]) => this.#node.members.get(id));
    const toDistance = (offsetMs: number): number => Math.round(offsetMs - majorityMs);
    return {
      logMs: toDistance(logOffsetMs),
      wallMs: new Map(known.map(([id, offsetMs]) => [id, toDistance(offsetMs)])),
    };
  }

  get #wallOffsetMs(): number {
    return this.#clock.now() - this.#clock.monotonicMs();
  }

  get #quorum(): number {
    return Math.floor(this.#node.voters.length / 2) + 1;
  }

  /** Returns the known wall clocks of the voters, latest first. */
  #getVoterOffsets(): readonly number[] {
    const { id, voters } = this.#node;
    this.#wallOffsetsMs.set(id, this.#wallOffsetMs);
    return voters
      .flatMap((voter) => this.#wallOffsetsMs.get(voter) ?? [])
      .toSorted((left, right) => right - left);
  }

  /**
   * Returns the time that is nearest to log time, among those that a majority has reached and no majority has passed.
   * So log time decides between two clocks that differ. Returns `undefined` if too few clocks are known.
   */
  #findMajorityOffset(logOffsetMs: number): number | undefined {
    const offsets = this.#getVoterOffsets();
    if (offsets.length < this.#quorum) return undefined;
    return Math.min(Math.max(logOffsetMs, offsets[this.#quorum - 1]!), offsets.at(-this.#quorum)!);
  }

  #beginTerm(): void {
    if (this.#term === 0) this.#offsetMs = this.#getStartOffset();
    this.#term = this.#node.state.term;
    const skewMs = Math.round(this.#clock.now() - this.now());
    if (Math.abs(skewMs) <= MAX_DRIFT_MS) return;
    const message =
      `the wall clock differs from log time by ${skewMs} ms; check this host's clock, ` +
      'and run `decoraft status`';
    this.#logger.log('warn', message, { skewMs });
  }

  #getStartOffset(): number {
    const appliedMs = this.#node.replica.time - this.#clock.monotonicMs();
    // A clock far before the last entry is wrong, and would hide the downtime.
    const plausible = this.#getVoterOffsets().filter((offsetMs) => offsetMs >= appliedMs - MAX_DRIFT_MS);
    const reachedMs = plausible.slice(0, this.#quorum).at(-1) ?? appliedMs;
    // Only this node's clock is read without a message delay.
    const ownMs = this.#wallOffsetMs;
    return Math.abs(ownMs - reachedMs) <= TOLERANCE_MS ? ownMs : reachedMs;
  }

  #slew(elapsedMs: number): void {
    // Begins the term, and follows the entry with which an operator has advanced the time.
    this.now();
    const lagMs = (this.#findMajorityOffset(this.#offsetMs) ?? this.#offsetMs) - this.#offsetMs;
    if (-lagMs > TOLERANCE_MS) this.#offsetMs -= Math.min(-lagMs, elapsedMs * MAX_SLOW_DOWN);
    if (lagMs > 0 && lagMs <= MAX_DRIFT_MS) this.#offsetMs += Math.min(lagMs, elapsedMs * MAX_SPEED_UP);
  }
}

/** Returns the log time after `entry`, given the time before it. Raft's own entries have no time. */
export function advanceLogTime(timeMs: number, { data, kind }: Entry): number {
  return kind === 'normal' && data.length > 0 ? Math.max(timeMs, Math.ceil(readEntryTime(data))) : timeMs;
}
