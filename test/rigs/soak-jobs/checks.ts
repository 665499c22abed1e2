import type { Entry } from './journal.js';
import type { Job } from './workload.js';

/** An item, run or lock that waits longer is stuck, even if a later fault frees it. */
export const STUCK_MS = 90_000;
/** Time for a resumed process to run its overdue timers. */
export const WAKE_UP_MS = 1_000;

export interface Evidence {
  /** In order of time. */
  readonly entries: readonly Entry[];
  readonly jobs: readonly Job[];
  /** Wall-clock times between which every due time must run. */
  readonly dueFromMs: number;
  readonly dueToMs: number;
  /** Monotonic times: the end of the last fault, and the moment at which the journal was read. */
  readonly calmMs: number;
  readonly nowMs: number;
}

/** Returns work from before `calmMs` that has not finished. At the end of a run, these are violations. */
export function findUnfinished(evidence: Evidence): readonly string[] {
  return [...findLostItems(evidence), ...findMissingRuns(evidence), ...findIdleWorkers(evidence)];
}

/** Returns the violations that further waiting cannot fix. */
export function findViolations(evidence: Evidence): readonly string[] {
  const beliefs = Map.groupBy(getBeliefs(evidence), ({ lock }) => lock);
  return [
    ...select(evidence, 'bug').map((bug) => `${bug.worker} at ${formatTime(bug.atMs)}: ${bug.message}`),
    ...checkItems(evidence),
    ...checkRuns(evidence),
    ...[...beliefs.values()].flatMap((ofLock) => [...checkLock(ofLock, evidence.nowMs)]),
  ];
}

export function select<Kind extends Entry['kind']>({ entries }: Pick<Evidence, 'entries'>, kind: Kind) {
  return entries.filter((entry): entry is Entry & { kind: Kind } => entry.kind === kind);
}

/** Formats a monotonic time so that it can be found in the journal and the list of faults. */
export function formatTime(atMs: number): string {
  return `${(atMs / 1_000).toFixed(3)} s`;
}

function* findLostItems(evidence: Evidence): Iterable<string> {
  const forwarded = new Set(select(evidence, 'forwarded').map(({ key }) => key));
  for (const { atMs, key } of select(evidence, 'enqueued')) {
    if (atMs <= evidence.calmMs && !forwarded.has(key)) yield `item ${key} is lost or stuck`;
  }
}

function* findMissingRuns(evidence: Evidence): Iterable<string> {
  const ended = new Set(select(evidence, 'runEnded').map(({ dueMs, job }) => `${job} ${dueMs}`));
  for (const { everySeconds, name } of evidence.jobs) {
    const stepMs = everySeconds * 1_000;
    for (let ms = Math.ceil(evidence.dueFromMs / stepMs) * stepMs; ms <= evidence.dueToMs; ms += stepMs) {
      if (!ended.has(`${name} ${ms}`)) yield `job ${name} has not run for ${ms}`;
    }
  }
}

function* findIdleWorkers({ calmMs, entries }: Evidence): Iterable<string> {
  for (const [worker, own] of Map.groupBy(entries, (entry) => entry.worker)) {
    for (const kind of ['enqueued', 'delivered', 'forwarded', 'runEnded', 'granted']) {
      if (own.some((entry) => entry.kind === kind && entry.atMs > calmMs)) continue;
      yield `${worker} has recorded no '${kind}' since the last fault`;
    }
  }
}

function* checkItems(evidence: Evidence): Iterable<string> {
  const forwarded = Map.groupBy(select(evidence, 'forwarded'), ({ key }) => key);
  for (const [key, arrivals] of forwarded) {
    if (new Set(arrivals.map(({ id }) => id)).size > 1) yield `item ${key} was forwarded more than once`;
  }
  for (const { atMs, key } of select(evidence, 'enqueued')) {
    const waitMs = (forwarded.get(key)?.[0]?.atMs ?? atMs) - atMs;
    if (waitMs > STUCK_MS) yield `item ${key} was stuck for ${formatTime(waitMs)}`;
  }
  for (const [key, deliveries] of Map.groupBy(select(evidence, 'delivered'), (entry) => entry.key)) {
    for (const [before, after] of toPairs(deliveries.toSorted((a, b) => a.attempt - b.attempt))) {
      if (after.attempt === before.attempt) yield `attempt ${after.attempt} of item ${key} started twice`;
      else if (after.token <= before.token) yield `the receipts of item ${key} do not rise`;
    }
  }
}

function* checkRuns(evidence: Evidence): Iterable<string> {
  for (const { dueMs, job, lateMs } of select(evidence, 'runEnded')) {
    if (lateMs > STUCK_MS) yield `job ${job} for ${dueMs} was stuck for ${formatTime(lateMs)}`;
  }
  for (const [job, starts] of Map.groupBy(select(evidence, 'runStarted'), (entry) => entry.job)) {
    for (const [before, after] of toPairs(
      starts.toSorted((a, b) => a.dueMs - b.dueMs || a.attempt - b.attempt),
    )) {
      const isSame = after.dueMs === before.dueMs && after.attempt === before.attempt;
      if (isSame) yield `attempt ${after.attempt} of job ${job} for ${after.dueMs} started twice`;
      else if (after.token <= before.token) yield `the tokens of job ${job} do not rise at ${after.dueMs}`;
    }
  }
}

interface Period {
  readonly fromMs: number;
  toMs: number;
}

/** The time from a grant until its release, the abort of its signal, or the death of its worker. */
interface Belief extends Period {
  readonly lock: string;
  readonly worker: string;
  readonly token: number;
  /** All pauses of the worker, with the time to wake up. */
  readonly pauses: readonly Period[];
}

function getBeliefs({ entries, nowMs }: Evidence): readonly Belief[] {
  const beliefs: Belief[] = [];
  for (const [worker, own] of Map.groupBy(entries, (entry) => entry.worker)) {
    const pauses: Period[] = [];
    const open = new Set<Belief>();
    for (const entry of own) {
      const { atMs, kind } = entry;
      if (kind === 'paused') pauses.push({ fromMs: atMs, toMs: nowMs });
      const pause = pauses.at(-1);
      if (kind === 'resumed' && pause) pause.toMs = atMs + WAKE_UP_MS;
      for (const belief of open) {
        const isEnded = (kind === 'released' || kind === 'aborted') && entry.token === belief.token;
        if (!isEnded && kind !== 'killed') continue;
        belief.toMs = atMs;
        open.delete(belief);
      }
      if (kind !== 'granted') continue;
      for (const lock of entry.locks) {
        const belief = { lock, worker, token: entry.token, pauses, fromMs: atMs, toMs: nowMs };
        beliefs.push(belief);
        open.add(belief);
      }
    }
  }
  return beliefs.toSorted((left, right) => left.fromMs - right.fromMs);
}

/** @param beliefs All beliefs in one lock, in order of their start. */
function* checkLock(beliefs: readonly Belief[], nowMs: number): Iterable<string> {
  const tokens = new Set<number>();
  let greatest = -Infinity;
  let open: Belief[] = [];
  for (const [index, belief] of beliefs.entries()) {
    const { fromMs, lock, pauses, token, worker } = belief;
    const subject = `lock ${lock} at ${formatTime(fromMs)}: ${worker} (token ${token})`;
    // A paused worker can receive its grant after later ones.
    const isLate = pauses.some((pause) => pause.fromMs <= fromMs && fromMs <= pause.toMs);
    if (tokens.has(token) || (token < greatest && !isLate)) yield `${subject} follows token ${greatest}`;
    tokens.add(token);
    greatest = Math.max(greatest, token);

    open = open.filter(({ toMs }) => toMs > fromMs);
    for (const other of open) {
      const shared = { fromMs, toMs: Math.min(belief.toMs, other.toMs) };
      const awakeMs = measureOutside(shared, [...pauses, ...other.pauses]);
      if (awakeMs === 0) continue;
      yield `${subject} and ${other.worker} (token ${other.token}) both believe in it for ${formatTime(awakeMs)}`;
    }
    open.push(belief);

    const waitMs = (beliefs[index + 1]?.fromMs ?? nowMs) - fromMs;
    if (waitMs > STUCK_MS) yield `${subject} has no successor for ${formatTime(waitMs)}`;
  }
}

/** Returns the milliseconds of `period` that lie in none of `holes`. */
function measureOutside(period: Period, holes: readonly Period[]): number {
  let totalMs = 0;
  let cursorMs = period.fromMs;
  for (const { fromMs, toMs } of holes.toSorted((left, right) => left.fromMs - right.fromMs)) {
    totalMs += Math.max(0, Math.min(fromMs, period.toMs) - cursorMs);
    cursorMs = Math.max(cursorMs, toMs);
  }
  return totalMs + Math.max(0, period.toMs - cursorMs);
}

function toPairs<Value>(values: readonly Value[]): (readonly [Value, Value])[] {
  return values.slice(1).map((value, index) => [values[index] as Value, value]);
}
