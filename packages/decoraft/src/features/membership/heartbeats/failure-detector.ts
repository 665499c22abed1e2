import { type Clock, getErrorMessage, type Logger, type Timer } from '../../../toolkit/base/index.js';
import type { MemberIncarnation, MemberRecord, SilentMember } from '../records.js';
import type { MemberRegistry } from '../registry/member-registry.machine.js';
import type { MembershipRaft } from './heartbeats.service.js';

/** How often the leader looks for silent members. */
const CHECK_INTERVAL_MS = 200;
/** Part of a longer gap between two checks that counts as active time: timers are late on a busy machine. */
const MAX_GAP_MS = 2 * CHECK_INTERVAL_MS;

export interface FailureDetectorOptions {
  readonly raft: MembershipRaft;
  readonly registry: Pick<MemberRegistry, 'online' | 'standing'>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Proposes to take silent members offline. Settles once the outcome of the proposal is known. */
  readonly report: (term: number, silent: readonly SilentMember[]) => Promise<void>;
}

/**
 * Records heartbeats on the leader and proposes to mark silent members offline; the machine decides. A new
 * leader starts without heartbeats and allows every member a full timeout.
 */
export class FailureDetector {
  readonly #options: FailureDetectorOptions;
  readonly #activeTime = new ActiveTime(MAX_GAP_MS);
  #term = 0;
  #lastSeen = new Map<string, LastSeen>();
  /** Reports in flight, by member ID. */
  readonly #pendingReports = new Map<string, Promise<void>>();
  #timer: Timer | undefined;

  constructor(options: FailureDetectorOptions) {
    this.#options = options;
  }

  start(): void {
    this.#timer = this.#options.clock.after(CHECK_INTERVAL_MS, () => {
      this.start();
      this.#check();
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  /**
   * Records a heartbeat. Ignores those of a process that was replaced or removed, so that its lease runs out.
   *
   * @returns The pending report about this member, if any. Wait for it before you read whether the member is
   *   online.
   */
  recordHeartbeat({ id, incarnation }: MemberIncarnation): Promise<void> | undefined {
    const nowMs = this.#updateActiveTime();
    const isCurrent = this.#options.registry.standing({ id, incarnation }) === 'current';
    if (isCurrent) this.#lastSeen.set(id, { incarnation, atMs: nowMs });
    return this.#pendingReports.get(id);
  }

  #check(): void {
    const nowMs = this.#updateActiveTime();
    const { raft, registry } = this.#options;
    if (!raft.isLeader) return;
    const members = registry.online();
    this.#lastSeen = updateLastSeen(members, this.#lastSeen, nowMs);
    const silent = findSilentMembers(members, this.#lastSeen, nowMs).filter(
      ({ id }) => !this.#pendingReports.has(id),
    );
    if (silent.length > 0) this.#report(silent, nowMs);
  }

  /** Returns the active time of this node. Discards the heartbeats of earlier terms. */
  #updateActiveTime(): number {
    const { clock, raft } = this.#options;
    if (raft.term !== this.#term) {
      this.#term = raft.term;
      this.#lastSeen.clear();
    }
    return this.#activeTime.update(clock.monotonicMs());
  }

  #report(members: readonly MemberRecord[], nowMs: number): void {
    const { logger, raft, report } = this.#options;
    const { logTimeMs } = raft;
    const silent = members.map(({ id, incarnation, onlineVersion }) => {
      const seenMs = this.#lastSeen.get(id)?.atMs ?? nowMs;
      return { id, incarnation, onlineVersion, lastSeenMs: logTimeMs - (nowMs - seenMs) };
    });
    const settled = report(this.#term, silent)
      .catch((thrown: unknown) => {
        const reason = getErrorMessage(thrown);
        logger.log('debug', 'failed to take silent members offline; the next check retries', { reason });
      })
      .finally(() => {
        for (const { id } of members) this.#pendingReports.delete(id);
      });
    for (const { id } of members) this.#pendingReports.set(id, settled);
  }
}

export interface MonitoredMember {
  readonly id: string;
  readonly incarnation: number;
  readonly timeoutMs: number;
}

/** Time of a member's last heartbeat. */
export interface LastSeen {
  readonly incarnation: number;
  readonly atMs: number;
}

/**
 * Returns the members whose last heartbeat is older than their timeout. Skips members without a heartbeat of
 * their current incarnation; call {@link updateLastSeen} first to start their timeout.
 */
export function findSilentMembers<Member extends MonitoredMember>(
  members: readonly Member[],
  lastSeen: ReadonlyMap<string, LastSeen>,
  nowMs: number,
): readonly Member[] {
  return members.filter(({ id, incarnation, timeoutMs }) => {
    const seen = lastSeen.get(id);
    return seen?.incarnation === incarnation && nowMs - seen.atMs > timeoutMs;
  });
}

/**
 * Returns when each member was last seen: now if there was no heartbeat of its incarnation. Drops all other
 * members.
 */
export function updateLastSeen(
  members: readonly MonitoredMember[],
  lastSeen: ReadonlyMap<string, LastSeen>,
  nowMs: number,
): Map<string, LastSeen> {
  return new Map(
    members.map(({ id, incarnation }) => {
      const seen = lastSeen.get(id);
      return [id, seen?.incarnation === incarnation ? seen : { incarnation, atMs: nowMs }];
    }),
  );
}

/**
 * Measures the time in which this process could receive heartbeats. A process that was paused received none,
 * which does not mean that members were silent: each gap between two updates counts for at most `maxGapMs`.
 */
export class ActiveTime {
  readonly #maxGapMs: number;
  #updatedMs: number | undefined;
  #activeMs = 0;

  constructor(maxGapMs: number) {
    this.#maxGapMs = maxGapMs;
  }

  /** Call at least every `maxGapMs`. Returns the active milliseconds since the first call. */
  update(monotonicMs: number): number {
    const gapMs = monotonicMs - (this.#updatedMs ?? monotonicMs);
    this.#updatedMs = monotonicMs;
    this.#activeMs += Math.min(gapMs, this.#maxGapMs);
    return this.#activeMs;
  }
}
