/** Combines the counters of several nodes into the rows of the view Methods. */
import type { MethodRecord, MethodSample } from '../src/features/console/records.js';

const WINDOW_MS = 60_000;
/** The rate is the mean of this many intervals. */
const RATE_INTERVALS = 3;

/** The samples of one node in the last minute, the oldest first. */
export type History = readonly MethodSample[];

export type Period = 'since start' | 'last minute';

interface RatedMethod extends MethodRecord {
  /** Runs per second between the samples, the newest first. */
  readonly rates: readonly number[];
}

export interface MethodRow extends RatedMethod {
  readonly rate: number | undefined;
  readonly meanMs: number | undefined;
  /** The fraction of the time of all rows. A service has none, because its time includes waiting. */
  readonly share: number | undefined;
}

export const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
export const getKey = ({ kind, name }: MethodRecord): string => `${kind} ${name}`;

const max = (values: readonly number[]): number => Math.max(...values);
const divide = (total: number, count = 0): number | undefined => (count > 0 ? total / count : undefined);

export function addSample(history: History, sample: MethodSample): History {
  // The time and the counters of a restarted node begin at 0.
  const isSameRun = history.every(({ atMs }) => atMs < sample.atMs);
  return [...history.filter(({ atMs }) => isSameRun && atMs > sample.atMs - WINDOW_MS), sample];
}

/** Returns the methods that have runs or viewers, the largest share first. */
export function listRows(histories: readonly History[], period: Period): readonly MethodRow[] {
  const byKey = new Map<string, RatedMethod[]>();
  for (const method of histories.flatMap((history) => listMethods(history, period)))
    byKey.set(getKey(method), [...(byKey.get(getKey(method)) ?? []), method]);
  const methods = Array.from(byKey.values(), combineNodes).filter(({ count, live }) => count > 0 || live);
  const allMs = sum(methods.map(({ kind, totalMs }) => (kind === 'rpc' ? 0 : totalMs)));
  return methods
    .map((method) => toRow(method, allMs))
    .toSorted((one, other) => (other.share ?? -1) - (one.share ?? -1) || other.totalMs - one.totalMs);
}

function listMethods(history: History, period: Period): readonly RatedMethod[] {
  const samples = history.map(({ methods }) => new Map(methods.map((method) => [getKey(method), method])));
  return Array.from(samples.at(-1) ?? [], ([key, method]) => {
    const past = samples.map((sample) => sample.get(key));
    const rates = history.slice(1).map(({ atMs }, at) => {
      const runs = (past[at + 1]?.count ?? 0) - (past[at]?.count ?? 0);
      return Math.max(0, (1_000 * runs) / (atMs - history[at]!.atMs));
    });
    const first = period === 'last minute' ? past[0] : undefined;
    return { ...(first ? subtract(method, first) : method), rates: rates.toReversed() };
  });
}

function subtract(last: MethodRecord, first: MethodRecord): MethodRecord {
  return {
    ...last,
    count: last.count - first.count,
    failures: last.failures && last.failures - (first.failures ?? 0),
    totalMs: last.totalMs - first.totalMs,
    buckets: last.buckets.map(({ boundMs, count }, at) => ({
      boundMs,
      count: count - first.buckets[at]!.count,
    })),
  };
}

function combineNodes(nodes: readonly RatedMethod[]): RatedMethod {
  const { buckets, kind, name } = nodes[0]!;
  // Every node runs every command.
  const combineCounts = kind === 'cmd' ? max : sum;
  const intervals = max(nodes.map(({ rates }) => rates.length));
  const viewers = sum(nodes.map(({ live }) => live?.viewers ?? 0));
  const results = sum(nodes.map(({ live }) => live?.results ?? 0));
  return {
    name,
    kind,
    count: combineCounts(nodes.map(({ count }) => count)),
    failures: kind === 'rpc' ? undefined : combineCounts(nodes.map(({ failures = 0 }) => failures)),
    rates: Array.from({ length: intervals }, (_, age) =>
      combineCounts(nodes.map(({ rates }) => rates[age] ?? 0)),
    ),
    totalMs: sum(nodes.map(({ totalMs }) => totalMs)),
    maxMs: max(nodes.map(({ maxMs }) => maxMs)),
    live: viewers > 0 ? { viewers, results } : undefined,
    buckets: buckets.map(({ boundMs }, at) => ({
      boundMs,
      count: sum(nodes.map((node) => node.buckets[at]!.count)),
    })),
  };
}

function toRow(method: RatedMethod, allMs: number): MethodRow {
  const { buckets, kind, rates, totalMs } = method;
  const latest = rates.slice(0, RATE_INTERVALS);
  return {
    ...method,
    rate: divide(sum(latest), latest.length),
    meanMs: divide(totalMs, buckets.at(-1)?.count),
    share: kind === 'rpc' ? undefined : divide(totalMs, allMs),
  };
}
