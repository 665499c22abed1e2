/** The parts that the console and the command line share. */
import type { Cluster } from '../client/index.js';
import { decodeValue } from '../rpc/index.js';
import type { ActionRecord } from './records.js';

const UNITS = [
  [86_400_000, 'days'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
] as const;

/** `350 ms`, `90 s`, `12 min`, `3 days` */
export function formatDuration(durationMs: number): string {
  const [unitMs, unit] = UNITS.find(([ms]) => durationMs >= (ms > 1_000 ? 2 * ms : ms)) ?? [1, 'ms'];
  return `${Math.round(durationMs / unitMs).toLocaleString('en')} ${unit}`;
}

/** `12 min ago`, `now`, `in 3 h` */
export function formatRelativeTime(timeMs: number, nowMs: number): string {
  if (Math.abs(timeMs - nowMs) < 1_000) return 'now';
  return timeMs < nowMs ? `${formatDuration(nowMs - timeMs)} ago` : `in ${formatDuration(timeMs - nowMs)}`;
}

/**
 * Runs the command of an action in the caller's own session.
 *
 * @returns The result of the command; for an action that repeats, the sum of its results.
 */
export async function runAction(cluster: Cluster, action: ActionRecord, timeoutMs: number): Promise<unknown> {
  const call = { ...action.call, args: decodeValue(action.call.args) as readonly unknown[] };
  if (!action.repeats) return cluster.command(call, { timeoutMs });
  let sum = 0;
  for (;;) {
    const count = await cluster.command(call, { timeoutMs });
    if (typeof count !== 'number' || !(count > 0)) return sum;
    sum += count;
  }
}
