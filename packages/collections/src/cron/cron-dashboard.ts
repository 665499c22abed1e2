import {
  createDashboard,
  type Dashboard,
  type DashboardAction,
  type DashboardField,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardSubject,
  DecoraftError,
} from 'decoraft';
import { describeAge, listAll } from '../support/dashboard-support.js';
import type { CronJobs, CronRecord, CronSummary } from './cron-jobs.machine.js';

type Action = DashboardAction<CronJobs>;
type Problem = NonNullable<DashboardSubject['problems']>[number];

/** As long as the default session timeout, after which another process takes over. */
const LATE_MS = 30_000;
/** Missed runs are a problem for this time. */
const MISSED_MS = 86_400_000;

const STATE: DashboardField = {
  title: 'State',
  type: 'state',
  tones: { running: 'good', paused: 'warn', late: 'bad' },
};
const OUTCOME: DashboardField = {
  title: 'Outcome',
  type: 'state',
  tones: { succeeded: 'good', failed: 'bad', interrupted: 'warn', skipped: 'warn' },
};

/** Pages: all schedules; `[name]`. */
export const cronDashboard: Dashboard<CronJobs> = createDashboard<CronJobs>({
  title: 'Schedules',
  description: 'Cron jobs, with their next and their latest runs.',
  label: 'schedule',
  metrics: {
    active: {
      name: 'decoraft_cron_active',
      help: 'Whether the schedule has a next run, and is not paused.',
      title: 'Active',
    },
    running: { name: 'decoraft_cron_running', help: 'Whether a run is in progress.', title: 'Running' },
    /** It is 0 while the schedule is paused. */
    failing: {
      name: 'decoraft_cron_failing',
      help: 'Whether the latest run has failed, or two of the last ten.',
      title: 'Failing',
      tone: 'bad',
    },
    late: {
      name: 'decoraft_cron_late',
      help: 'Whether the next run is 30 s overdue.',
      title: 'Late',
      tone: 'bad',
    },
    lateSeconds: { name: 'decoraft_cron_late_seconds', help: 'Time for which the next run is overdue.' },
    sinceMissedSeconds: {
      name: 'decoraft_cron_since_missed_seconds',
      help: 'Time since runs were last skipped.',
    },
    succeeded: { name: 'decoraft_cron_succeeded_runs_total', help: 'Runs that have succeeded.' },
    failed: { name: 'decoraft_cron_failed_runs_total', help: 'Runs that have failed.' },
    skipped: { name: 'decoraft_cron_missed_runs_total', help: 'Series of due times that did not run.' },
  },
  housekeeping: { advance: true, readScheduleStart: true },
  async *survey(cron, nowMs) {
    for await (const job of listAll(cron.listJobs)) {
      const { isPaused, last, lastSkippedAtMs, name, nextDueMs, recent, running, totals } = job;
      const values = {
        succeeded: totals.succeeded,
        failed: totals.failed,
        skipped: totals.skipped,
        active: Number(!isPaused && nextDueMs !== undefined),
        running: Number(running !== undefined),
        failing: Number(!isPaused && (last?.outcome === 'failed' || recent.failed > 1)),
        late: Number(getLateMs(job, nowMs) >= LATE_MS),
        lateSeconds: getLateMs(job, nowMs) / 1_000,
        sinceMissedSeconds: lastSkippedAtMs && Math.max(0, nowMs - lastSkippedAtMs) / 1_000,
      };
      yield { name, values, problems: isPaused ? [] : findProblems(job, nowMs) };
    }
  },
  async page(cron, request) {
    const [name, rest] = request.path;
    if (name === undefined) return listSchedules(cron, request);
    return rest === undefined ? showSchedule(cron, name, request) : undefined;
  },
});

function getLateMs({ isPaused, nextDueMs = Infinity }: CronSummary, nowMs: number): number {
  return isPaused ? 0 : Math.max(0, nowMs - nextDueMs);
}

function findProblems(job: CronSummary, nowMs: number): readonly Problem[] {
  const { last, lastSkippedAtMs = -Infinity, recent, running } = job;
  const problems: Problem[] = [];
  const failures = `${recent.failed} of the last ${recent.records} runs failed`;
  if (last?.outcome === 'failed')
    problems.push({
      code: 'cron-fails',
      tone: 'bad',
      message: `${recent.failed > 1 ? failures : 'The last run failed'}: ${last.error}`,
    });
  else if (recent.failed > 1) problems.push({ code: 'cron-fails', tone: 'warn', message: failures });
  const lateMs = getLateMs(job, nowMs);
  if (lateMs >= LATE_MS) {
    const reason = running
      ? `the previous run started ${describeAge(nowMs - running.startedAtMs)} ago, and has not ended`
      : 'no process runs this schedule';
    problems.push({
      code: 'cron-late',
      tone: running ? 'warn' : 'bad',
      message: `${describeAge(lateMs)} late: ${reason}`,
    });
  } else if (nowMs - lastSkippedAtMs < MISSED_MS) {
    problems.push({
      code: 'cron-late',
      tone: 'warn',
      message: `Skipped missed runs ${describeAge(Math.max(0, nowMs - lastSkippedAtMs))} ago`,
    });
  }
  return problems;
}

function getState(job: CronSummary, nowMs: number): string {
  if (job.running) return 'running';
  if (getLateMs(job, nowMs) >= LATE_MS) return 'late';
  if (job.isTriggered) return 'requested';
  if (job.isPaused) return 'paused';
  return job.nextDueMs === undefined ? 'ended' : 'scheduled';
}

function getActions({ isPaused, name }: CronSummary): readonly Action[] {
  const command = ['setPaused', name, !isPaused] as const;
  return [
    { name: 'run', title: 'Run now', command: ['trigger', name] },
    isPaused ? { name: 'resume', title: 'Resume', command } : { name: 'pause', title: 'Pause', command },
  ];
}

async function listSchedules(
  cron: DashboardQueries<CronJobs>,
  { after, limit, nowMs, search }: DashboardRequest,
): Promise<DashboardPage<CronJobs>> {
  const { hasMore, summaries } = await cron.listJobs({ after, limit, search });
  return {
    table: {
      columns: {
        name: { title: 'Schedule' },
        state: STATE,
        pattern: { title: 'Pattern' },
        nextDueMs: { title: 'Next run', type: 'time' },
        lastRunMs: { title: 'Last run', type: 'time' },
        outcome: OUTCOME,
        failures: { title: 'Failures', type: 'count', tone: 'bad' },
        error: { title: 'Error', type: 'error' },
      },
      rows: summaries.map((job) => {
        const { isPaused, last, name, nextDueMs, pattern } = job;
        const values = {
          name,
          state: getState(job, nowMs),
          pattern,
          nextDueMs: isPaused ? undefined : nextDueMs,
          lastRunMs: last?.startedAtMs,
          outcome: last?.outcome,
          failures: job.totals.failed,
          error: last?.error,
        };
        return { key: name, path: [name], values, actions: getActions(job) };
      }),
      hasMore,
      isSearchable: true,
      empty: 'No process has scheduled a job.',
    },
  };
}

async function showSchedule(
  cron: DashboardQueries<CronJobs>,
  name: string,
  { nowMs }: DashboardRequest,
): Promise<DashboardPage<CronJobs>> {
  const job = await cron.getSummary(name);
  const { history = [] } = (await cron.getStatus(name)) ?? {};
  if (!job) throw new DecoraftError('NotFound', `there is no schedule ${name}`);
  const { isPaused, last, nextDueMs, pattern, running, timeZone, totals } = job;
  const warning = `This deletes schedule ${name} and its history. It returns when a process schedules it again.`;
  return {
    actions: [...getActions(job), { name: 'remove', title: 'Remove', command: ['remove', name], warning }],
    facts: [
      { ...STATE, value: getState(job, nowMs) },
      { title: 'Pattern', value: pattern },
      { title: 'Time zone', value: timeZone },
      { title: 'Next run', type: 'time', value: isPaused ? undefined : nextDueMs },
      { title: 'Started', type: 'time', value: running?.startedAtMs },
      { title: 'Succeeded', type: 'count', value: totals.succeeded },
      { title: 'Failed', type: 'count', tone: 'bad', value: totals.failed },
      { title: 'Missed', type: 'count', tone: 'warn', value: totals.skipped },
      { title: 'Error of the last run', type: 'error', value: last?.error },
    ],
    table: {
      columns: {
        dueMs: { title: 'Due', type: 'date' },
        outcome: OUTCOME,
        durationMs: { title: 'Duration', type: 'duration' },
        attempt: { title: 'Attempt', type: 'count' },
        error: { title: 'Error', type: 'error' },
      },
      rows: history.map(toHistoryRow).toReversed(),
      empty: 'No run has ended yet.',
    },
  };
}

function toHistoryRow({ attempt, dueMs, endedAtMs, error, outcome, startedAtMs }: CronRecord, at: number) {
  const run = outcome !== 'skipped' && { attempt, durationMs: endedAtMs - startedAtMs };
  return { key: String(at), values: { dueMs, outcome, error, ...run } };
}
