import { DecoraftError } from 'decoraft/client';
import { describeError } from '../support/calls.js';
import type { CronPlan, CronSchedule } from './cron-jobs.machine.js';
import { CronPattern, DAY_MS } from './cron-pattern.js';
import { TimeZone } from './time-zone.js';

/** Handling of runs that became due while no process was available, or the job was running or paused. */
export interface MissedRunOptions {
  /**
   * Handling of missed runs. `latest`, the default, runs once for all of them. `all` runs each, in order. `skip`
   * runs none.
   */
  readonly missed?: 'latest' | 'all' | 'skip';
  /**
   * With `missed: 'skip'`, the latest run still starts if it is at most this many milliseconds late; 10,000
   * by default.
   */
  readonly graceMs?: number;
}

/**
 * Returns the schedule in the form that is stored. A time zone that is missing or empty, like an environment
 * variable without a value, is UTC.
 *
 * @throws DecoraftError `InvalidArgument` unless both are strings.
 */
export function toSchedule(pattern: unknown, timeZone: unknown): CronSchedule {
  const zone = timeZone ?? '';
  if (typeof pattern === 'string' && typeof zone === 'string') {
    return { pattern: pattern.trim(), timeZone: zone.trim() || 'UTC' };
  }
  const message = `cron pattern and time zone must be strings, got ${typeof pattern} and ${typeof zone}`;
  throw new DecoraftError('InvalidArgument', message);
}

/**
 * Returns the first due time after `afterMs`; `undefined` if there is none.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid pattern or time zone, and for all zones but UTC without `Temporal`.
 */
export function getNextDueMs({ pattern, timeZone }: CronSchedule, afterMs: number): number | undefined {
  if (typeof Temporal === 'undefined' && (timeZone || 'UTC') !== 'UTC')
    throw new DecoraftError(
      'InvalidArgument',
      `time zone '${timeZone}': this JavaScript engine lacks Temporal; use UTC, or an official build of Node.js`,
    );
  try {
    const parsed = new CronPattern(pattern);
    const find = parsed.isEveryHour ? findNextInterval : findNextTimeOfDay;
    const dueMs = find(parsed, TimeZone.get(timeZone), Math.floor(afterMs));
    return dueMs === Infinity ? undefined : dueMs;
  } catch (cause) {
    const hint = pattern.includes('?')
      ? '. If it is from AWS EventBridge, remove its year and `cron(…)`'
      : '';
    const message = `cron pattern '${pattern}' or time zone '${timeZone}' is invalid: ${describeError(cause)}${hint}`;
    throw new DecoraftError('InvalidArgument', message, { cause });
  }
}

/** Due whenever the wall clock matches: twice in a repeated hour, and never in a skipped one. */
function findNextInterval(pattern: CronPattern, zone: TimeZone, afterMs: number): number {
  for (let fromMs = afterMs; ;) {
    const offsetMs = zone.getOffsetMs(fromMs + 1);
    const dueMs = pattern.findNext(fromMs + offsetMs) - offsetMs;
    const changeMs = zone.findChange(fromMs + 1, Math.min(dueMs, fromMs + 2 * DAY_MS));
    if (changeMs !== undefined) fromMs = changeMs - 1;
    else if (dueMs === Infinity || dueMs <= fromMs + 2 * DAY_MS) return dueMs;
    else fromMs = dueMs - 2 * DAY_MS;
  }
}

/** Due when the wall clock first reaches or passes a matching time, so each time of the day runs once. */
function findNextTimeOfDay(pattern: CronPattern, zone: TimeZone, afterMs: number): number {
  // After the clock was set back, it has already shown later times than the current one.
  const beforeChangeMs = (zone.findChange(afterMs - DAY_MS, afterMs) ?? afterMs) - 1;
  const wallMs = pattern.findNext(Math.max(zone.toWallMs(afterMs), zone.toWallMs(beforeChangeMs)));
  return wallMs === Infinity ? Infinity : zone.findFirstReaching(wallMs);
}

/** Selects the run to start among the due times from `dueMs` to `nowMs`. */
export function planRun(
  schedule: CronSchedule,
  dueMs: number,
  nowMs: number,
  options: MissedRunOptions,
): CronPlan {
  const { graceMs = 10_000, missed = 'latest' } = options;
  let runMs = dueMs;
  let nextDueMs = getNextDueMs(schedule, runMs);
  if (missed === 'all') return { schedule, dueMs, runMs, nextDueMs };
  // Binary search for the latest due time: there may be millions.
  for (let endMs = nowMs; nextDueMs !== undefined && nextDueMs <= nowMs;) {
    const middleMs = Math.max(nextDueMs, Math.floor((nextDueMs + endMs) / 2));
    const laterMs = getNextDueMs(schedule, middleMs) ?? Infinity;
    if (laterMs > nowMs) endMs = middleMs;
    runMs = laterMs > nowMs ? nextDueMs : laterMs;
    nextDueMs = getNextDueMs(schedule, runMs);
  }
  const isSkipped = missed === 'skip' && nowMs - runMs > graceMs;
  return { schedule, dueMs, runMs: isSkipped ? undefined : runMs, nextDueMs };
}
