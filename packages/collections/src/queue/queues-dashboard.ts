import {
  createDashboard,
  type Dashboard,
  type DashboardAction,
  type DashboardChart,
  type DashboardField,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardRow,
  type DashboardSubject,
  DecoraftError,
} from 'decoraft';
import { describeAge, describeCount, listAll } from '../support/dashboard-support.js';
import type { Failed, Pending, QueueSummary } from './queue-state.js';
import type { Queues } from './queues.machine.js';

type Action = DashboardAction<Queues>;
type Page = DashboardPage<Queues>;
type Problem = NonNullable<DashboardSubject['problems']>[number];
type State = (typeof STATES)[number];

const STATES = ['ready', 'delivered', 'delayed', 'failed'] as const;
const MINUTE_MS = 60_000;
const CHART_MINUTES = 60;
/** A backlog grows if more items were enqueued than finished in this time. */
const TREND_MINUTES = 10;
/** A queue without a worker has a problem when its oldest ready item has waited this long. */
const UNATTENDED_MS = 30_000;
/** The same, for a queue that receives more items than its workers finish. */
const GROWING_MS = MINUTE_MS;
/** The same, for any queue. */
const STALLED_MS = 15 * MINUTE_MS;

const STATE: DashboardField = {
  title: 'State',
  type: 'state',
  tones: {
    active: 'good',
    delivered: 'good',
    paused: 'warn',
    'no worker': 'bad',
    full: 'bad',
    failed: 'bad',
  },
};

/** Pages: all queues; `[queue]` and `[queue, state]`; `[queue, id]`. */
export const queuesDashboard: Dashboard<Queues> = createDashboard<Queues>({
  title: 'Queues',
  description: 'Queues with items, workers or recent activity.',
  label: 'queue',
  metrics: {
    ready: { name: 'decoraft_queue_ready_items', help: 'Items that wait for a worker.', title: 'Ready' },
    delivered: {
      name: 'decoraft_queue_delivered_items',
      help: 'Items that workers hold.',
      title: 'Delivered',
    },
    delayed: {
      name: 'decoraft_queue_delayed_items',
      help: 'Items that become ready later.',
      title: 'Delayed',
    },
    failed: {
      name: 'decoraft_queue_failed_items',
      help: 'Stored items without attempts left.',
      title: 'Failed',
      tone: 'bad',
    },
    /** It excludes the delay of the item, and is 0 if no item is ready. */
    waitSeconds: { name: 'decoraft_queue_oldest_ready_seconds', help: 'Wait of the oldest ready item.' },
    paused: { name: 'decoraft_queue_paused', help: 'Whether deliveries are paused.' },
    /** The three counters cover the 1,000 queues that were last active. */
    enqueuedTotal: { name: 'decoraft_queue_enqueued_total', help: 'Enqueued items.' },
    completedTotal: { name: 'decoraft_queue_completed_total', help: 'Acknowledged items.' },
    failedTotal: { name: 'decoraft_queue_failed_total', help: 'Items that have used all their attempts.' },
  },
  housekeeping: {
    register: true,
    unregister: true,
    withdraw: true,
    extend: true,
    runDueTasks: true,
    receive: ({ kind }) => kind !== 'delivered',
  },
  async *survey(queues, nowMs) {
    for await (const queue of listAll(queues.listQueues)) {
      const { activity, delayed, delivered, failed, isPaused, name, oldestReadyMs = nowMs, ready } = queue;
      const values = {
        ready,
        delivered,
        delayed,
        failed,
        waitSeconds: Math.max(0, nowMs - oldestReadyMs) / 1_000,
        paused: Number(isPaused),
        enqueuedTotal: activity?.total.enqueued,
        completedTotal: activity?.total.completed,
        failedTotal: activity?.total.failed,
      };
      yield { name, values, problems: findProblems(queue, nowMs) };
    }
  },
  async page(queues, request) {
    const [name, part, rest] = request.path;
    if (name === undefined) return listQueues(queues, request);
    if (rest !== undefined) return undefined;
    if (part !== undefined && /^\d+$/.test(part)) return showItem(queues, name, Number(part));
    const state = STATES.find((each) => each === part);
    if (part === undefined || state) return showQueue(queues, name, state, request);
    throw new DecoraftError(
      'NotFound',
      `'${part}' is neither the ID of an item nor one of ${STATES.join(', ')}`,
    );
  },
});

/** Sums the throughput of the current minute, and of `minutes` before it. */
function sumRecent({ activity }: QueueSummary, nowMs: number, minutes: number) {
  const sum = { enqueued: 0, finished: 0 };
  for (const { completed, enqueued, failed, startMs } of activity?.minutes ?? []) {
    if (startMs <= nowMs - (minutes + 1) * MINUTE_MS) continue;
    sum.enqueued += enqueued;
    sum.finished += completed + failed;
  }
  return sum;
}

function getCondition(queue: QueueSummary, nowMs: number) {
  const { delayed, delivered, isPaused, maxItems, oldestReadyMs = nowMs, ready, receivers } = queue;
  if (ready + delivered + delayed >= maxItems) return 'full';
  if (isPaused) return 'paused';
  // A worker that polls is not among the receivers.
  const isWorking = delivered + sumRecent(queue, nowMs, 1).finished > 0;
  if (!isWorking && receivers === 0 && nowMs - oldestReadyMs >= UNATTENDED_MS) return 'no worker';
  if (isWorking) return 'active';
  return ready > 0 ? 'waiting' : 'idle';
}

function findProblems(queue: QueueSummary, nowMs: number): readonly Problem[] {
  const { failed, name } = queue;
  const backlog = findBacklog(queue, nowMs);
  const problems: Problem[] = backlog ? [{ ...backlog, code: 'queue-backlog', path: [name, 'ready'] }] : [];
  if (failed === 0) return problems;
  return [
    {
      code: 'queue-failed-items',
      tone: 'bad',
      message: describeCount(failed, 'failed item'),
      path: [name, 'failed'],
    },
    ...problems,
  ];
}

function findBacklog(queue: QueueSummary, nowMs: number): Problem | undefined {
  const { maxItems, oldestReadyMs = nowMs, ready } = queue;
  const condition = getCondition(queue, nowMs);
  if (condition === 'full')
    return { tone: 'bad', message: `Full at ${describeCount(maxItems, 'item')}: new items are refused` };
  const waitMs = nowMs - oldestReadyMs;
  if (waitMs < UNATTENDED_MS) return undefined;
  const waiting = `${describeCount(ready, 'item')} ready, the oldest for ${describeAge(waitMs)}`;
  if (condition === 'paused') return { tone: 'warn', message: `Paused: ${waiting}` };
  if (condition === 'no worker') return { tone: 'bad', message: `No worker: ${waiting}` };
  const { enqueued, finished } = sumRecent(queue, nowMs, TREND_MINUTES - 1);
  if (enqueued > finished && waitMs >= GROWING_MS)
    return { tone: 'warn', message: `Growing backlog: ${waiting}` };
  return waitMs >= STALLED_MS ? { tone: 'warn', message: `Backlog: ${waiting}` } : undefined;
}

function getPauseAction({ isPaused, name }: QueueSummary): Action {
  const command = ['configure', name, { isPaused: !isPaused }] as const;
  return isPaused ? { name: 'resume', title: 'Resume', command } : { name: 'pause', title: 'Pause', command };
}

async function listQueues(queues: DashboardQueries<Queues>, request: DashboardRequest): Promise<Page> {
  const { after, limit, nowMs, search } = request;
  const { hasMore, summaries } = await queues.listQueues({ after, limit, search });
  const toRow = (queue: QueueSummary): DashboardRow<Queues> => ({
    key: queue.name,
    path: queue.failed > 0 ? [queue.name, 'failed'] : [queue.name],
    values: {
      ...queue,
      state: getCondition(queue, nowMs),
      waitMs: getWaitMs(queue, nowMs),
      completed: queue.activity?.total.completed ?? 0,
    },
    actions: [getPauseAction(queue)],
  });
  return {
    table: {
      columns: {
        name: { title: 'Queue' },
        state: STATE,
        ready: { title: 'Ready', type: 'count' },
        delivered: { title: 'Delivered', type: 'count' },
        delayed: { title: 'Delayed', type: 'count' },
        failed: { title: 'Failed', type: 'count', tone: 'bad' },
        completed: { title: 'Completed', type: 'count' },
        waitMs: { title: 'Longest wait', type: 'duration' },
      },
      rows: summaries.map(toRow),
      hasMore,
      isSearchable: true,
      empty: 'No queue has items or workers.',
    },
  };
}

function getWaitMs({ oldestReadyMs }: QueueSummary, nowMs: number): number | undefined {
  return oldestReadyMs === undefined ? undefined : Math.max(0, nowMs - oldestReadyMs);
}

/** @param selected `undefined` for the failed items or, if there are none, the ready ones. */
async function showQueue(
  queues: DashboardQueries<Queues>,
  name: string,
  selected: State | undefined,
  request: DashboardRequest,
): Promise<Page> {
  const { nowMs } = request;
  const queue = await queues.getSummary(name);
  if (!queue.isKnown) throw new DecoraftError('NotFound', `queue ${name} has no items, workers or settings`);
  const state = selected ?? (queue.failed > 0 ? 'failed' : 'ready');
  const failed = describeCount(queue.failed, 'failed item');
  const actions: Action[] = [getPauseAction(queue)];
  // The time spares items that fail again meanwhile.
  if (queue.failed > 0 && state === 'failed')
    actions.push({
      name: 'retry',
      title: 'Retry all',
      command: ['retryFailedUntil', name, nowMs],
      repeats: true,
    });
  // `decoraft work queues mail --remove` must not delete items that it does not name.
  if (queue.failed > 0 && selected === 'failed') {
    const warning = `This deletes ${failed} of queue ${name}.`;
    actions.push({
      name: 'remove',
      title: 'Remove all',
      command: ['removeFailedUntil', name, nowMs],
      repeats: true,
      warning,
    });
  }
  return {
    actions,
    facts: [
      { ...STATE, value: getCondition(queue, nowMs) },
      { title: 'Completed', type: 'count', value: queue.activity?.total.completed ?? 0 },
      { title: 'Idle workers', type: 'count', value: queue.receivers },
      { title: 'Longest wait', type: 'duration', value: getWaitMs(queue, nowMs) },
    ],
    chart: toChart(queue, nowMs),
    tabs: STATES.map((each) => ({
      title: `${each[0]?.toUpperCase()}${each.slice(1)}`,
      path: [name, each],
      count: queue[each],
      tone: each === 'failed' ? 'bad' : undefined,
      isCurrent: each === state,
    })),
    table: await listItems(queues, name, state, request),
  };
}

function toChart({ activity }: QueueSummary, nowMs: number): DashboardChart {
  const startMs = (Math.floor(nowMs / MINUTE_MS) - CHART_MINUTES + 1) * MINUTE_MS;
  const byStart = new Map(activity?.minutes.map((minute) => [minute.startMs, minute]));
  const toValues = (outcome: 'completed' | 'failed'): readonly number[] =>
    Array.from({ length: CHART_MINUTES }, (_, at) => byStart.get(startMs + at * MINUTE_MS)?.[outcome] ?? 0);
  return {
    title: 'Items per minute',
    startMs,
    stepMs: MINUTE_MS,
    series: [
      { title: 'completed', tone: 'good', values: toValues('completed') },
      { title: 'failed', tone: 'bad', values: toValues('failed') },
    ],
  };
}

const ITEM_FIELDS = {
  id: { title: 'Item' },
  body: { title: 'Data', type: 'data' },
  error: { title: 'Error', type: 'error' },
  attempts: { title: 'Attempts', type: 'count' },
} as const;

const TIME_FIELDS: Readonly<Record<State, Readonly<Record<string, DashboardField>>>> = {
  ready: { enqueuedAtMs: { title: 'Enqueued', type: 'time' } },
  delivered: { enqueuedAtMs: { title: 'Enqueued', type: 'time' } },
  delayed: { dueMs: { title: 'Due', type: 'time' } },
  failed: { failedAtMs: { title: 'Failed', type: 'time' } },
};

/** An item in any state. */
interface Item extends Omit<Pending, 'enqueuedAtMs' | 'state'> {
  readonly state: State;
  /** Orders the items of a state. */
  readonly position: number;
  readonly enqueuedAtMs?: number;
  readonly failedAtMs?: number;
}

const fromPending = (item: Pending): Item => ({ ...item, position: item.id });
const fromFailed = (item: Failed): Item => ({ ...item, state: 'failed', error: item.reason });

async function listItems(
  queues: DashboardQueries<Queues>,
  name: string,
  state: State,
  { after, limit }: DashboardRequest,
): Promise<NonNullable<Page['table']>> {
  const read = async (position: number, count: number): Promise<readonly Item[]> =>
    state === 'failed'
      ? (await queues.listFailed(name, position, count)).map(fromFailed)
      : (await queues.list(name, position, state, count)).map(fromPending);
  const start = Number(after ?? -1);
  if (!Number.isSafeInteger(start))
    throw new DecoraftError('InvalidArgument', `after must be an integer, got '${after}'`);
  const items = await read(start, limit);
  const last = items.at(-1);
  return {
    columns: { ...ITEM_FIELDS, ...TIME_FIELDS[state] },
    rows: items.map((item) => ({
      key: String(item.position),
      path: [name, String(item.id)],
      values: { ...item },
      actions: getItemActions(name, item),
    })),
    // A page of large items is shorter than the limit.
    hasMore: last !== undefined && (await read(last.position, 1)).length > 0,
    empty: `No ${state} items.`,
  };
}

function getItemActions(name: string, { id, state }: Item): readonly Action[] {
  const remove = { name: 'remove', title: 'Remove', warning: `This deletes item ${id} of queue ${name}.` };
  if (state === 'delivered') return [];
  if (state === 'failed') {
    return [
      { name: 'retry', title: 'Retry', command: ['retryFailed', name, [id]] },
      { ...remove, command: ['removeFailed', name, [id]] },
    ];
  }
  const promote: Action = { name: 'promote', title: 'Run now', command: ['promote', name, id] };
  return [...(state === 'delayed' ? [promote] : []), { ...remove, command: ['remove', name, id] }];
}

async function showItem(queues: DashboardQueries<Queues>, name: string, id: number): Promise<Page> {
  const [pending] = await queues.list(name, id - 1, undefined, 1);
  const failed = await queues.getFailed(name, id);
  const status = await queues.getStatus(name, id);
  if (status?.state === 'completed') {
    const result = { title: 'Result', type: 'data', value: status.result } as const;
    return { facts: [{ ...STATE, tone: 'good', value: 'completed' }, result] };
  }
  const item = pending?.id === id ? fromPending(pending) : failed && fromFailed(failed);
  if (!item) {
    const message = `queue ${name} has no item ${id}; it has completed, was removed, or never existed`;
    throw new DecoraftError('NotFound', message);
  }
  return {
    actions: getItemActions(name, item),
    facts: [
      { ...STATE, value: item.state },
      { ...ITEM_FIELDS.attempts, value: item.attempts },
      { title: 'Enqueued', type: 'time', value: item.enqueuedAtMs },
      { title: 'Due', type: 'time', value: item.dueMs },
      { title: 'Failed', type: 'time', value: item.failedAtMs },
      { ...ITEM_FIELDS.error, value: item.error },
      { title: 'Progress', type: 'data', value: status?.progress },
      { ...ITEM_FIELDS.body, value: item.body },
    ],
  };
}
