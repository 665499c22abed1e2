import { type Cluster, DecoraftError, onAbort, type Unsubscribe } from 'decoraft/client';
import {
  checkOptionNames,
  checkPositive,
  describeFailure,
  MAX_TIMER_MS,
  OUTLIVE_STREAM,
  type Pin,
  rethrow,
  warn,
} from '../support/calls.js';
import { truncateReason } from '../support/data.js';
import { checkTimeouts, type JobOptions, runJob, WorkerCalls } from '../support/worker.js';
import type { CronAttempt, CronPlan, CronSchedule, CronStatus, CronStep } from './cron-jobs.machine.js';
import { getNextDueMs, type MissedRunOptions, planRun, toSchedule } from './cron-times.js';
import { describeForeignSyntax } from './foreign-patterns.js';
import { CronJobsClient } from './generated/cron-jobs.client.js';

/** Options of {@link Cron.schedule}. */
export interface CronOptions extends MissedRunOptions, JobOptions {
  /**
   * An IANA name such as `Europe/Berlin`. `UTC` by default, because the local zone may differ between
   * processes.
   */
  readonly timeZone?: string | undefined;
}

/** The argument of a job. */
export interface CronRun extends CronAttempt {
  /** Aborts when the client's session is in doubt, before another process may repeat the run, and at `timeoutMs`. */
  readonly signal: AbortSignal;
}

/** A job. If it throws, the error is logged and recorded, and the run is not repeated. */
export type CronHandler = (run: CronRun) => unknown;

/** A job that this process is ready to run. */
export interface CronTask {
  /**
   * Resolves when the cluster has stored the schedule. Rejects, and logs, if the cluster refuses it, or with
   * `InvalidArgument` for a pattern of another scheduler, such as Quartz, unless the stored job has it already.
   */
  readonly ready: Promise<void>;
  /**
   * Stops running the job in this process. Resolves when a current run has finished and is recorded. Waits at
   * most 10 s for the cluster. A job that awaits its own `stop` waits for itself, until `timeoutMs`.
   */
  stop(): Promise<void>;
}

/** Limits the drift between a local timer and log time. */
const MAX_SLEEP_MS = 600_000;

/**
 * Runs scheduled jobs once in the cluster. Every process schedules the same jobs, and one of them gets each
 * run. If that process dies, another one repeats the run. Nodes need `machines: { cron: new CronJobs() }`.
 *
 * @example
 * ```ts
 * const cron = new Cron(cluster, 'cron');
 * cron.schedule('invoices', '0 8 * * 1-5', { timeZone: 'Europe/Berlin' }, () => sendInvoices());
 * ```
 */
export class Cron {
  readonly #connection: CronConnection;

  /**
   * @param cluster From `connect`. All `Cron` objects of a connection and machine share their tasks.
   * @param machine The name under which `CronJobs` is registered on the nodes.
   */
  constructor(cluster: Cluster, machine: string) {
    const byMachine = connections.get(cluster) ?? new Map<string, CronConnection>();
    this.#connection = byMachine.get(machine) ?? new CronConnection(cluster, machine);
    connections.set(cluster, byMachine.set(machine, this.#connection));
  }

  /**
   * Stores a schedule, and runs the job whenever this process gets a run. The latest call in the cluster sets
   * the pattern and time zone for all processes.
   *
   * @param name Identifies the job in the cluster; at most 1,024 characters.
   * @param pattern Five fields, or six with seconds first, in the syntax of node-cron. Also see {@link CronTask.ready}.
   * @throws DecoraftError `InvalidArgument` for an invalid pattern or option, or a name that this connection
   *   has scheduled already.
   */
  schedule(name: string, pattern: string, handler: CronHandler): CronTask;
  schedule(name: string, pattern: string, options: CronOptions, handler: CronHandler): CronTask;
  schedule(name: string, pattern: string, ...rest: [CronHandler] | [CronOptions, CronHandler]): CronTask {
    if (typeof pattern === 'function') {
      throw new DecoraftError(
        'InvalidArgument',
        `a cron job needs a name first: schedule('report', '${name}', handler)`,
      );
    }
    const [options, handler]: [CronOptions, CronHandler] = rest.length === 1 ? [{}, rest[0]] : rest;
    const { graceMs = 1, missed = 'latest' } = options;
    const refuse = (problem: string): never => {
      throw new DecoraftError('InvalidArgument', `cron job ${name}: ${problem}`);
    };
    if (typeof handler !== 'function') refuse(`handler must be a function, got ${typeof handler}`);
    checkOptionNames(`cron job ${name}`, options, ['timeZone', 'missed', 'graceMs', 'timeoutMs']);
    if (!['latest', 'all', 'skip'].includes(missed))
      refuse(`missed must be latest, all or skip, got ${missed}`);
    checkPositive({ graceMs });
    checkTimeouts({ timeoutMs: options.timeoutMs });
    const schedule = toSchedule(pattern, options.timeZone);
    if (getNextDueMs(schedule, 0) === undefined) refuse(`the pattern '${pattern}' matches no date`);
    const { cluster, tasks } = this.#connection;
    if (tasks.has(name)) refuse('scheduled already on this connection; await stop() of that task first');
    const task = cluster.leaveFences(() => new Task(this.#connection, { name, schedule, options, handler }));
    tasks.set(name, task);
    return task;
  }

  /**
   * Returns the next run, the current run and the history; `undefined` for an unknown
   * job.
   */
  status(name: string): Promise<CronStatus | undefined> {
    return this.#connection.jobs.getStatus(name);
  }

  /** Returns the names of all jobs in the cluster. */
  names(): Promise<readonly string[]> {
    return this.#connection.jobs.listNames();
  }

  /**
   * Requests an additional run, after the current one. Does not wait for it. @throws DecoraftError `NotFound`
   */
  trigger(name: string): Promise<void> {
    return this.#connection.jobs.trigger(name).catch(rethrow);
  }

  /** Starts no scheduled run in any process until {@link resume}. @throws DecoraftError `NotFound` */
  pause(name: string): Promise<void> {
    return this.#connection.jobs.setPaused(name, true).catch(rethrow);
  }

  /** Ends a pause. Runs that were due meanwhile count as missed. @throws DecoraftError `NotFound` */
  resume(name: string): Promise<void> {
    return this.#connection.jobs.setPaused(name, false).catch(rethrow);
  }

  /** Deletes a job and its history, and ends its tasks in all processes. @returns Whether the job existed. */
  remove(name: string): Promise<boolean> {
    return this.#connection.jobs.remove(name);
  }

  /**
   * Stops all tasks of this connection, like {@link CronTask.stop}. `cluster.drain()` does so too, and so does
   * SIGTERM in the process of a node. After `cluster.close()`, current runs are repeated elsewhere.
   */
  async stop(): Promise<void> {
    await Promise.all([...this.#connection.tasks.values()].map((task) => task.stop()));
  }
}

/** Runs are granted to sessions, so a connection must have only one task for each job. */
const connections = new WeakMap<Cluster, Map<string, CronConnection>>();

/** The tasks of one connection, and the subscription that wakes them. */
class CronConnection {
  readonly cluster: Cluster;
  readonly jobs: CronJobsClient;
  readonly tasks = new Map<string, Task>();
  #subscription: Promise<Unsubscribe> | undefined;

  constructor(cluster: Cluster, machine: string) {
    this.cluster = cluster;
    this.jobs = new CronJobsClient(cluster, machine);
  }

  /** Subscribes, unless the subscription exists. */
  subscribe(): Promise<unknown> {
    if (this.#subscription) return this.#subscription;
    this.#subscription = this.jobs
      .with({ signal: OUTLIVE_STREAM })
      .onChanged((name) => this.tasks.get(name)?.wake());
    void this.#follow(this.#subscription);
    return this.#subscription;
  }

  /** Wakes all tasks when they may have missed a change. */
  async #follow(subscription: Promise<Unsubscribe>): Promise<void> {
    const wakeAll = (): void => this.tasks.forEach((task) => task.wake());
    const active = await subscription.catch(() => undefined);
    active?.onGap(wakeAll);
    await active?.ended;
    this.#subscription = undefined;
    if (active) wakeAll();
  }
}

interface JobDefinition {
  readonly name: string;
  readonly schedule: CronSchedule;
  readonly options: CronOptions;
  readonly handler: CronHandler;
}

/** Follows the steps that the machine returns for one job. Never reads the local wall clock. */
class Task implements CronTask {
  readonly ready: Promise<void>;
  readonly #connection: CronConnection;
  readonly #job: JobDefinition;
  readonly #stopping = new AbortController();
  readonly #calls: WorkerCalls;
  readonly #ended: Promise<void>;
  /** Aborts when the session of the latest step is in doubt or has ended. */
  #session = AbortSignal.abort();
  /** The user and the cluster of the latest step. */
  #pin: Pin;
  #endSleep: (() => void) | undefined;
  #isWoken = false;

  constructor(connection: CronConnection, job: JobDefinition) {
    const { cluster } = connection;
    this.#connection = connection;
    this.#job = job;
    this.#pin = cluster.pin();
    this.#calls = new WorkerCalls(cluster, `cron job ${job.name}`, this.#stopping.signal);
    this.ready = this.#define();
    this.#ended = cluster.workers
      .run(`cron job ${job.name}`, ({ stopping }) => this.#loop(stopping))
      .catch((error: unknown) => {
        if (!['closed', 'draining'].includes(cluster.status))
          this.#warn('no longer runs in this process', error);
      })
      .finally(() => this.#freeName());
  }

  stop(): Promise<void> {
    this.#stopping.abort();
    this.wake();
    return this.#ended;
  }

  wake(): void {
    this.#isWoken = true;
    this.#endSleep?.();
  }

  async #define(): Promise<void> {
    const { jobs } = this.#connection;
    const { name, schedule } = this.#job;
    const problem = describeForeignSyntax(schedule.pattern);
    if (problem !== undefined) await this.#assertStored(`the pattern '${schedule.pattern}' ${problem}`);
    const define = async (): Promise<boolean> => {
      const startMs = await jobs.readScheduleStart(name);
      return jobs.define(name, schedule, getNextDueMs(schedule, startMs));
    };
    while (!(await this.#calls.retry(define)));
  }

  /** A job only runs in the processes that schedule it. So each start must be able to repeat a stored pattern. */
  async #assertStored(problem: string): Promise<void> {
    const { name, schedule } = this.#job;
    const stored = await this.#calls.retry(() => this.#connection.jobs.getStatus(name));
    if (stored?.pattern === schedule.pattern) return this.#warn(`keeps its stored schedule, but ${problem}`);
    // The caller may schedule a corrected pattern as soon as `ready` rejects.
    this.#freeName();
    throw new DecoraftError('InvalidArgument', `cron job ${name}: ${problem}`);
  }

  #freeName(): void {
    const { tasks } = this.#connection;
    if (tasks.get(this.#job.name) === this) tasks.delete(this.#job.name);
  }

  async #loop(stopping: AbortSignal): Promise<void> {
    const { options } = this.#job;
    const { signal } = this.#stopping;
    onAbort(stopping, () => void this.stop());
    await this.#calls.limit(this.ready);
    let plan: CronPlan | undefined;
    while (!signal.aborted) {
      const step = await this.#advance(plan);
      if (!step) return;
      plan = step.kind === 'plan' ? planRun(step.schedule, step.dueMs, step.nowMs, options) : undefined;
      if (step.kind === 'unknown') return this.#warn('was removed, and no longer runs in this process');
      if (step.kind === 'run') await this.#run(step.attempt, (step.nextDueMs ?? Infinity) - step.nowMs);
      if (step.kind === 'wait' && !this.#isWoken && !signal.aborted) {
        await this.#sleep(Math.min(MAX_SLEEP_MS, (step.untilMs ?? Infinity) - step.nowMs));
      }
    }
  }

  /** Returns the next step; `undefined` if the task has stopped without it. */
  async #advance(plan: CronPlan | undefined): Promise<CronStep | undefined> {
    // Retries even after `stop`: a call without a response may have granted a run.
    const advancing = this.#retry(async () => {
      this.#isWoken = false;
      this.#pin = this.#connection.cluster.pin();
      await this.#connection.subscribe();
      this.#session = await this.#connection.cluster.confirmSession();
      return this.#pin.run(() => this.#connection.jobs.advance(this.#job.name, plan));
    });
    const step = await this.#calls.limit(advancing);
    if (!step) void this.#releaseLate(advancing);
    return step;
  }

  /** Returns a run that arrives after the task has stopped, unless a new task of this connection takes it. */
  async #releaseLate(advancing: Promise<CronStep>): Promise<void> {
    const step = await advancing.catch(() => undefined);
    if (step?.kind === 'run' && !this.#connection.tasks.has(this.#job.name))
      await this.#release(step.attempt);
  }

  /** Lets any process repeat the run. If that fails, the run stays with the session. */
  async #release({ token }: CronAttempt): Promise<void> {
    const releasing = this.#calls.retry(() => this.#endRun((jobs) => jobs.release(this.#job.name, token)));
    await this.#calls.limit(releasing).catch(() => undefined);
  }

  async #run(attempt: CronAttempt, untilNextMs: number): Promise<void> {
    const { handler, name, options } = this.#job;
    const session = this.#session;
    if (session.aborted) return this.#release(attempt);
    const run = new AbortController();
    const removeListener = onAbort(session, () => run.abort(session.reason));
    const overdue = setTimeout(
      () => this.#warn('is still running and delays its next run'),
      Math.min(MAX_TIMER_MS, Math.max(5_000, untilNextMs)),
    );
    let error: string | undefined;
    try {
      await runJob(() => handler({ ...attempt, signal: run.signal }), run, options);
    } catch (thrown) {
      this.#warn(session.aborted ? 'was interrupted' : 'failed', thrown);
      error = truncateReason(describeFailure(thrown));
    } finally {
      clearTimeout(overdue);
      removeListener();
    }
    // A job that obeys its signal has not failed: the run must be repeated.
    if (error !== undefined && session.aborted) return this.#release(attempt);
    await this.#calls.limit(
      this.#retry(() => this.#endRun((jobs) => jobs.finish(name, attempt.token, error))),
    );
  }

  /** Sends nothing to a new cluster, in which the token may belong to another run. */
  async #endRun(call: (jobs: CronJobsClient) => Promise<unknown>): Promise<void> {
    if (!this.#pin.signal.aborted) await call(this.#connection.jobs);
  }

  /** Once the job is defined, every error is retried: a schedule must not end while its process runs. */
  #retry<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.#calls.retry(call, () => true);
  }

  async #sleep(durationMs: number): Promise<void> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    await new Promise<void>((resolve) => {
      this.#endSleep = resolve;
      timer = setTimeout(resolve, durationMs);
    });
    clearTimeout(timer);
  }

  #warn(what: string, error?: unknown): void {
    warn(this.#connection.cluster, `cron job ${this.#job.name} ${what}`, error);
  }
}
