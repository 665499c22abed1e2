import { cmd, DecoraftError, event, qry, StateMachine, sub } from 'decoraft';
import { checkInteger, checkKey } from '../support/checks.js';
import { truncateReason } from '../support/data.js';
import { listByName, type Listing, type ListOptions } from '../support/listing.js';
import { cronDashboard } from './cron-dashboard.js';

const MAX_JOBS = 10_000;
const MAX_HISTORY = 50;
const RECENT_RECORDS = 10;
/** A job that crashes its process must not crash all processes forever. */
const MAX_ATTEMPTS = 10;

/** The times at which a job is due. The machine stores them as text; only clients interpret them. */
export interface CronSchedule {
  readonly pattern: string;
  readonly timeZone: string;
}

/** One start of a job. Times are log time, in milliseconds since 1970. */
export interface CronAttempt {
  /** The scheduled time. Equal in all attempts of a run, so it serves as an idempotency key. */
  readonly dueMs: number;
  /** 1, or more if earlier processes died during this run. */
  readonly attempt: number;
  /** Fencing token, greater than all earlier ones of this machine. */
  readonly token: number;
  readonly startedAtMs: number;
}

/** An attempt that has ended, or a series of skipped runs from `dueMs` on, with `attempt` 0. */
export interface CronRecord {
  readonly dueMs: number;
  readonly attempt: number;
  readonly startedAtMs: number;
  readonly endedAtMs: number;
  readonly outcome: 'succeeded' | 'failed' | 'interrupted' | 'skipped';
  readonly error?: string;
}

interface CronState extends CronSchedule {
  /** `undefined` if the pattern has no further time. In the past while a run is overdue. */
  readonly nextDueMs: number | undefined;
  readonly isPaused: boolean;
  readonly running: CronAttempt | undefined;
}

/** The state of a job in the cluster. */
export interface CronStatus extends CronState {
  /** The latest 50 records, the oldest first. */
  readonly history: readonly CronRecord[];
}

/** A job without its history. */
export interface CronSummary extends CronState {
  readonly name: string;
  /** The latest record of an attempt; `undefined` if the history has none. */
  readonly last: CronRecord | undefined;
  /** When due times were last skipped; `undefined` if the history has no such record. */
  readonly lastSkippedAtMs: number | undefined;
  /** Whether an additional run was requested, and has not started. */
  readonly isTriggered: boolean;
  /** The numbers of failed attempts and of skipped series among the latest 10 records. */
  readonly recent: { readonly records: number; readonly failed: number; readonly skipped: number };
  /** The number of records so far, by outcome. A series of skipped runs counts once. */
  readonly totals: CronTotals;
}

interface CronTotals {
  succeeded: number;
  failed: number;
  interrupted: number;
  skipped: number;
}

/** The next step of a process that runs a job. */
export type CronStep =
  | { readonly kind: 'unknown'; readonly nowMs: number }
  | { readonly kind: 'wait'; readonly nowMs: number; readonly untilMs: number | undefined }
  | { readonly kind: 'plan'; readonly nowMs: number; readonly dueMs: number; readonly schedule: CronSchedule }
  | {
      readonly kind: 'run';
      readonly nowMs: number;
      readonly attempt: CronAttempt;
      readonly nextDueMs: number | undefined;
    };

/** A client's response to the step `plan`. The first one in the log counts. */
export interface CronPlan {
  /** `schedule` and `dueMs` of the step. The plan is ignored if they have changed. */
  readonly schedule: CronSchedule;
  readonly dueMs: number;
  /** The due time to run; `undefined` to skip all overdue runs. */
  readonly runMs: number | undefined;
  readonly nextDueMs: number | undefined;
}

interface Job {
  schedule: CronSchedule;
  nextDueMs: number | undefined;
  /** Due time of the latest scheduled run that has started; 0 before the first. */
  lastDueMs: number;
  triggeredAtMs: number | undefined;
  isPaused: boolean;
  running: CronAttempt | undefined;
  /** The session that executes `running`; `undefined` after it has ended. */
  owner: number | undefined;
  readonly history: CronRecord[];
}

/**
 * Decides which process runs a scheduled job. Clients compute due times, because time zone data differs
 * between nodes. The machine compares them with log time, and grants each run to one session at a time.
 *
 * On the nodes: `machines: { cron: new CronJobs() }`. In a client: `new Cron(cluster, 'cron')`.
 */
export class CronJobs extends StateMachine {
  /** Callers can redefine every job and take its runs, so the token of a user is not enough. */
  static override readonly roles: readonly string[] = ['decoraft:backend'];

  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = ['define'];

  static readonly dashboard = cronDashboard;

  private readonly jobs = new Map<string, Job>();
  private lastToken = 0;
  /** By job name. */
  private readonly totals = new Map<string, CronTotals>();

  /** Notifies of the name of a job whose next step may have changed. */
  @sub onChanged = event<() => string>();

  /** Returns the log time after which a new schedule applies: now, or just before the first missed run. */
  @cmd readScheduleStart(name: string): number {
    const { lastDueMs = 0, nextDueMs = Infinity } = this.jobs.get(name) ?? {};
    return Math.max(lastDueMs, Math.min(this.context.time, nextDueMs - 1));
  }

  /**
   * Creates a job or changes its schedule. Missed runs of the previous schedule are recorded as skipped.
   *
   * @param nextDueMs The first due time after {@link readScheduleStart}.
   * @returns `false`, without a change, if a run for that time or a later one has started meanwhile.
   * @throws DecoraftError `Overloaded` if there are 10,000 jobs; `InvalidArgument`
   */
  @cmd define(name: string, schedule: CronSchedule, nextDueMs: number | undefined): boolean {
    checkKey(name);
    checkInteger('nextDueMs', nextDueMs ?? 0);
    const job = this.jobs.get(name);
    if (!job) {
      if (this.jobs.size >= MAX_JOBS) {
        throw new DecoraftError('Overloaded', `there are ${MAX_JOBS} cron jobs already; remove unused ones`);
      }
      const idle = { lastDueMs: 0, triggeredAtMs: undefined, running: undefined, owner: undefined };
      this.jobs.set(name, { ...idle, schedule, nextDueMs, isPaused: false, history: [] });
    } else if (isSameSchedule(job.schedule, schedule)) {
      return true;
    } else {
      if ((nextDueMs ?? Infinity) <= job.lastDueMs) return false;
      const previousMs = job.nextDueMs ?? Infinity;
      if (previousMs <= this.context.time && previousMs !== nextDueMs)
        this.recordSkipped(name, job, previousMs);
      job.schedule = schedule;
      job.nextDueMs = nextDueMs;
    }
    this.onChanged().notify(name);
    return true;
  }

  /**
   * Returns the caller's next step. Repeats the step `run` until `finish`, so a lost response loses no run.
   */
  @cmd advance(name: string, plan?: CronPlan): CronStep {
    const { session, time: nowMs } = this.context;
    const job = this.jobs.get(name);
    if (!job) return { kind: 'unknown', nowMs };
    if (plan?.nextDueMs !== undefined) checkInteger('nextDueMs', plan.nextDueMs, plan.dueMs + 1);
    if (job.running && job.owner === undefined && !job.isPaused) this.takeOver(name, job, job.running);
    if (!job.running && job.triggeredAtMs !== undefined) {
      this.start(job, job.triggeredAtMs, 1);
      job.triggeredAtMs = undefined;
    }
    if (!job.running && !job.isPaused && plan) this.applyPlan(name, job, plan);

    const { isPaused, nextDueMs, owner, running, schedule } = job;
    if (running && owner === session) return { kind: 'run', nowMs, attempt: running, nextDueMs };
    if (running || isPaused || nextDueMs === undefined) return { kind: 'wait', nowMs, untilMs: undefined };
    if (nextDueMs > nowMs) return { kind: 'wait', nowMs, untilMs: nextDueMs };
    return { kind: 'plan', nowMs, dueMs: nextDueMs, schedule };
  }

  /** Records the end of an attempt, even after its session has ended, unless another attempt has started. */
  @cmd finish(name: string, token: number, error?: string): void {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    this.record(name, job, job.running, error === undefined ? 'succeeded' : 'failed', error);
    job.running = undefined;
    job.owner = undefined;
    this.onChanged().notify(name);
  }

  /** Returns a run that the caller has not finished, so that any process can repeat it. Idempotent. */
  @cmd release(name: string, token: number): void {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    job.owner = undefined;
    this.onChanged().notify(name);
  }

  /** Pauses or resumes a job. @throws DecoraftError `NotFound` */
  @cmd setPaused(name: string, isPaused: boolean): void {
    this.getJob(name).isPaused = isPaused;
    this.onChanged().notify(name);
  }

  /** Requests one additional run. @throws DecoraftError `NotFound` */
  @cmd trigger(name: string): void {
    this.getJob(name).triggeredAtMs ??= this.context.time;
    this.onChanged().notify(name);
  }

  /** Deletes a job and its history. @returns Whether it existed. */
  @cmd remove(name: string): boolean {
    this.onChanged().notify(name);
    this.totals.delete(name);
    return this.jobs.delete(name);
  }

  /** Returns the state of a job; `undefined` if it is unknown. */
  @qry({ consistency: 'linearizable' }) getStatus(name: string): CronStatus | undefined {
    const job = this.jobs.get(name);
    if (!job) return undefined;
    const { history, isPaused, nextDueMs, running, schedule } = job;
    return { ...schedule, nextDueMs, isPaused, running, history };
  }

  /** Returns the names of all jobs. */
  @qry({ consistency: 'linearizable' }) listNames(): readonly string[] {
    return [...this.jobs.keys()];
  }

  /**
   * Returns a page of the jobs, sorted by name. @throws DecoraftError `InvalidArgument` for an invalid limit.
   */
  @qry listJobs(options: ListOptions = {}): Listing<CronSummary> {
    return listByName<CronSummary>(
      {
        names: this.jobs.keys(),
        summarize: (name) => this.summarize(name),
        getTexts: ({ last, name, pattern, timeZone }) => [name, pattern, timeZone, last?.error ?? ''],
      },
      options,
    );
  }

  /** Returns the summary of a job; `undefined` if it is unknown. */
  @qry getSummary(name: string): CronSummary | undefined {
    return this.jobs.has(name) ? this.summarize(name) : undefined;
  }

  protected $shallowCollections(): Iterable<object> {
    return Array.from(this.jobs.values(), ({ history }) => history);
  }

  override sessionEnded(session: number, limit: number): 'more' | undefined {
    let left = limit;
    for (const [name, job] of this.jobs) {
      if (job.owner !== session) continue;
      if (left-- === 0) return 'more';
      job.owner = undefined;
      this.onChanged().notify(name);
    }
    return undefined;
  }

  private getJob(name: string): Job {
    const job = this.jobs.get(name);
    if (job) return job;
    throw new DecoraftError('NotFound', `cron job ${name} does not exist; schedule it and await its ready`);
  }

  private summarize(name: string): CronSummary {
    const { history, isPaused, nextDueMs, running, schedule, triggeredAtMs } = this.getJob(name);
    const outcomes = history.slice(-RECENT_RECORDS).map(({ outcome }) => outcome);
    const count = (wanted: CronRecord['outcome']): number =>
      outcomes.filter((outcome) => outcome === wanted).length;
    return {
      pattern: schedule.pattern,
      timeZone: schedule.timeZone,
      name,
      nextDueMs,
      isPaused,
      running,
      last: history.findLast(({ outcome }) => outcome !== 'skipped'),
      lastSkippedAtMs: history.findLast(({ outcome }) => outcome === 'skipped')?.endedAtMs,
      isTriggered: triggeredAtMs !== undefined,
      recent: { records: outcomes.length, failed: count('failed'), skipped: count('skipped') },
      totals: this.totals.get(name) ?? createTotals(),
    };
  }

  private takeOver(name: string, job: Job, lost: CronAttempt): void {
    if (lost.attempt < MAX_ATTEMPTS) {
      this.record(name, job, lost, 'interrupted');
      this.start(job, lost.dueMs, lost.attempt + 1);
    } else {
      this.record(
        name,
        job,
        lost,
        'failed',
        `interrupted ${MAX_ATTEMPTS} times; the job may crash its process`,
      );
      job.running = undefined;
    }
  }

  private applyPlan(name: string, job: Job, { dueMs, nextDueMs, runMs, schedule }: CronPlan): void {
    if (dueMs !== job.nextDueMs || !isSameSchedule(schedule, job.schedule)) return;
    job.nextDueMs = nextDueMs;
    if (runMs !== dueMs) this.recordSkipped(name, job, dueMs);
    if (runMs === undefined) return;
    job.lastDueMs = runMs;
    this.start(job, runMs, 1);
  }

  private start(job: Job, dueMs: number, attempt: number): void {
    const { index, session, time } = this.context;
    this.lastToken = Math.max(this.lastToken + 1, index);
    job.running = { dueMs, attempt, token: this.lastToken, startedAtMs: time };
    job.owner = session;
  }

  private recordSkipped(name: string, job: Job, dueMs: number): void {
    this.record(name, job, { dueMs, attempt: 0, startedAtMs: this.context.time }, 'skipped');
  }

  private record(
    name: string,
    job: Job,
    ended: Omit<CronAttempt, 'token'>,
    outcome: CronRecord['outcome'],
    error?: string,
  ): void {
    const { attempt, dueMs, startedAtMs } = ended;
    const record = { dueMs, attempt, startedAtMs, endedAtMs: this.context.time, outcome };
    job.history.push(error === undefined ? record : { ...record, error: truncateReason(error) });
    if (job.history.length > MAX_HISTORY) job.history.shift();
    const totals = this.totals.get(name) ?? createTotals();
    totals[outcome] += 1;
    this.totals.set(name, totals);
  }
}

function isSameSchedule(left: CronSchedule, right: CronSchedule): boolean {
  return left.pattern === right.pattern && left.timeZone === right.timeZone;
}

function createTotals(): CronTotals {
  return { succeeded: 0, failed: 0, interrupted: 0, skipped: 0 };
}
