/** The number of queues with an {@link Activity}. Queue names may be used only once. */
const MAX_QUEUES = 1_000;
const MAX_MINUTES = 60;
const MINUTE_MS = 60_000;

/** Numbers of items. */
export interface Throughput {
  enqueued: number;
  completed: number;
  /** Items that have used all their attempts. */
  failed: number;
}

/** The throughput of a queue. It outlives the queue's items. */
export interface Activity {
  readonly total: Throughput;
  /** The latest 60 minutes with any activity, the oldest first. `startMs` is log time. */
  readonly minutes: (Throughput & { readonly startMs: number })[];
}

/** Counts one item. Forgets the queue that has been inactive longest, to the minute, if there are too many. */
export function countActivity(
  byQueue: Map<string, Activity>,
  name: string,
  what: keyof Throughput,
  nowMs: number,
): void {
  const activity = byQueue.get(name) ?? { total: createThroughput(), minutes: [] };
  const startMs = nowMs - (nowMs % MINUTE_MS);
  let minute = activity.minutes.at(-1);
  if (minute?.startMs !== startMs) {
    minute = { ...createThroughput(), startMs };
    if (activity.minutes.push(minute) > MAX_MINUTES) activity.minutes.shift();
    byQueue.delete(name);
    byQueue.set(name, activity);
    const [oldest] = byQueue.keys();
    if (byQueue.size > MAX_QUEUES && oldest !== undefined) byQueue.delete(oldest);
  }
  minute[what] += 1;
  activity.total[what] += 1;
}

function createThroughput(): Throughput {
  return { enqueued: 0, completed: 0, failed: 0 };
}
