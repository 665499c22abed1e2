// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 8d0ed3dcaf64
// @ts-nocheck
/* eslint-disable */
//| {
//|   "format": 2,
//|   "note": "Written by `decoraft generate`. Commit it: `decoraft check` compares it with the released version.",
//|   "classes": [
//|     {
//|       "machine": "CronJobs",
//|       "source": "packages/collections/src/cron/cron-jobs.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 2303576303, "kind": "sub", "signature": "onChanged(): string" },
//|         { "id": 284871433, "kind": "cmd", "signature": "readScheduleStart(name: string): number" },
//|         { "id": 3754049106, "kind": "cmd", "signature": "define(name: string, schedule: CronSchedule, nextDueMs: number | undefined): boolean" },
//|         { "id": 1293670044, "kind": "cmd", "signature": "advance(name: string, plan?: CronPlan): CronStep" },
//|         { "id": 4067452617, "kind": "cmd", "signature": "finish(name: string, token: number, error?: string): void" },
//|         { "id": 2469642049, "kind": "cmd", "signature": "release(name: string, token: number): void" },
//|         { "id": 4035009668, "kind": "cmd", "signature": "setPaused(name: string, isPaused: boolean): void" },
//|         { "id": 4262576769, "kind": "cmd", "signature": "trigger(name: string): void" },
//|         { "id": 2046884063, "kind": "cmd", "signature": "remove(name: string): boolean" },
//|         { "id": 2974565719, "kind": "qry", "signature": "getStatus(name: string): CronStatus | undefined" },
//|         { "id": 1414426360, "kind": "qry", "signature": "listNames(): string[]" },
//|         { "id": 3969834723, "kind": "qry", "signature": "listJobs(options?: ListOptions): `Listing<CronSummary>`" },
//|         { "id": 2937690573, "kind": "qry", "signature": "getSummary(name: string): CronSummary | undefined" }
//|       ],
//|       "state": {
//|         "jobs": "Map<string, Job>",
//|         "lastToken": "number",
//|         "totals": "Map<string, CronTotals>"
//|       },
//|       "types": {
//|         "CronAttempt": "{ dueMs: number; attempt: number; token: number; startedAtMs: number }",
//|         "CronPlan": "{ schedule: CronSchedule; dueMs: number; runMs: number | undefined; nextDueMs: number | undefined }",
//|         "CronRecord": "{ dueMs: number; attempt: number; startedAtMs: number; endedAtMs: number; outcome: 'succeeded' | 'failed' | 'interrupted' | 'skipped'; error?: string }",
//|         "CronSchedule": "{ pattern: string; timeZone: string }",
//|         "CronStatus": "{ pattern: string; timeZone: string; nextDueMs: number | undefined; isPaused: boolean; running: CronAttempt | undefined; history: CronRecord[] }",
//|         "CronStep": "{ kind: 'unknown'; nowMs: number } | { kind: 'wait'; nowMs: number; untilMs: number | undefined } | { kind: 'plan'; nowMs: number; dueMs: number; schedule: CronSchedule } | { kind: 'run'; nowMs: number; attempt: CronAttempt; nextDueMs: number | undefined }",
//|         "CronSummary": "{ pattern: string; timeZone: string; nextDueMs: number | undefined; isPaused: boolean; running: CronAttempt | undefined; name: string; last: CronRecord | undefined; lastSkippedAtMs: number | undefined; isTriggered: boolean; recent: { records: number; failed: number; skipped: number }; totals: CronTotals }",
//|         "CronTotals": "{ succeeded: number; failed: number; interrupted: number; skipped: number }",
//|         "Job": "{ schedule: CronSchedule; nextDueMs: number | undefined; lastDueMs: number; triggeredAtMs: number | undefined; isPaused: boolean; running: CronAttempt | undefined; owner: number | undefined; history: CronRecord[] }",
//|         "ListOptions": "{ search?: string | undefined; after?: string | undefined; limit?: number }",
//|         "Listing<CronSummary>": "{ summaries: CronSummary[]; hasMore: boolean }"
//|       },
//|       "code": {
//|         "id": "00cc1f1c39a4",
//|         "release": 1,
//|         "fingerprint": {
//|           "command advance": "6e6277ac5bcc",
//|           "command define": "dc7b440f3012",
//|           "command finish": "46ac5c846a07",
//|           "command readScheduleStart": "dd43953b0074",
//|           "command release": "754f95fdb80c",
//|           "command remove": "bde8d0084037",
//|           "command setPaused": "c47b9de26de1",
//|           "command trigger": "a39a941c8af1",
//|           "field jobs": "8dd1c3c9f35b",
//|           "field lastToken": "731e8a229f21",
//|           "field totals": "8dd1c3c9f35b",
//|           "hooks": "1e1f3ec91017"
//|         },
//|         "queries": "aaa5bb8c6356",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from 'decoraft';
import { cmd, DecoraftError as DecoraftError4, event, qry, StateMachine, sub } from 'decoraft';
import { canonicalKey, DecoraftError } from 'decoraft';
import { DecoraftError as DecoraftError2 } from 'decoraft/client';
import {
  createDashboard,
  DecoraftError as DecoraftError3
} from 'decoraft';

let $$class;
const $$release: $$Release = { id: '00cc1f1c39a4', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __name = (target, value) => __defProp(target, "name", { value, configurable: true });
var __decorateClass = (decorators, target, key, kind) => {
  var result = kind > 1 ? void 0 : kind ? __getOwnPropDesc(target, key) : target;
  for (var i = decorators.length - 1, decorator; i >= 0; i--)
    if (decorator = decorators[i])
      result = (kind ? decorator(target, key, result) : decorator(result)) || result;
  if (kind && result) __defProp(target, key, result);
  return result;
};

// cron-jobs.machine.ts

// ../support/checks.ts

// ../support/count-bytes.ts
var MAX_PAGE_BYTES = 524288;
var HEAD_BYTES = 5;
var NUMBER_BYTES = 9;
var DATE_BYTES = 15;
var MAX_BYTES_PER_CHARACTER = 3;
function countBytes(data) {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) bytes += countBytes(element);
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) bytes += countBytes(key) + countBytes(value);
  }
  return bytes;
}
__name(countBytes, "countBytes");

// ../support/checks.ts
function checkInteger(name, value, min = 0) {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", `${name} must be an integer of at least ${min}, got ${value}`);
}
__name(checkInteger, "checkInteger");
var MAX_KEY_LENGTH = 1024;
function checkKey(key) {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    `key must have at most ${MAX_KEY_LENGTH} characters, got ${key.length}`
  );
}
__name(checkKey, "checkKey");
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) {
  const page = [];
  let bytes = 0;
  for (const element of elements) {
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
}
__name(takePage, "takePage");
function getPageLimit({ limit = DEFAULT_LIMIT }) {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    `limit must be an integer from 1 to ${MAX_PAGE_LIMIT}, got ${limit}`
  );
}
__name(getPageLimit, "getPageLimit");

// ../support/data.ts
function truncateReason(reason) {
  return reason.slice(0, 1e3).replaceAll(/\p{Surrogate}/gu, "\uFFFD");
}
__name(truncateReason, "truncateReason");

// ../support/listing.ts
function listByName(source, options) {
  const { getTexts, includes = /* @__PURE__ */ __name(() => true, "includes"), names, summarize } = source;
  const { after, search = "" } = options;
  const limit = getPageLimit(options);
  const wanted = toLowerCase(search);
  let first = [];
  let end;
  for (const name of names) {
    if (after !== void 0 && name <= after || end !== void 0 && name > end) continue;
    if (wanted !== "" && !toLowerCase(name).includes(wanted) || !includes(name)) continue;
    if (first.push(name) < 4 * limit) continue;
    first = first.toSorted().slice(0, limit + 1);
    end = first.at(-1);
  }
  const summaries = takePage(first.toSorted().slice(0, limit).map(summarize), getTexts);
  return { summaries, hasMore: summaries.length < first.length };
}
__name(listByName, "listByName");
function toLowerCase(text) {
  return text.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
__name(toLowerCase, "toLowerCase");

// cron-dashboard.ts

// ../support/dashboard-support.ts
var UNITS = [
  [864e5, "days"],
  [36e5, "h"],
  [6e4, "min"]
];
function describeAge(ageMs) {
  const [unitMs, unit] = UNITS.find(([ms]) => ageMs >= 2 * ms) ?? [1e3, "s"];
  return `${Math.round(ageMs / unitMs)} ${unit}`;
}
__name(describeAge, "describeAge");
async function* listAll(list) {
  for (let after, hasMore = true; hasMore; ) {
    const page = await list({ after, limit: 500 });
    yield* page.summaries;
    after = page.summaries.at(-1)?.name;
    ({ hasMore } = page);
  }
}
__name(listAll, "listAll");

// cron-dashboard.ts
var LATE_MS = 3e4;
var MISSED_MS = 864e5;
var STATE = {
  title: "State",
  type: "state",
  tones: { running: "good", paused: "warn", late: "bad" }
};
var OUTCOME = {
  title: "Outcome",
  type: "state",
  tones: { succeeded: "good", failed: "bad", interrupted: "warn", skipped: "warn" }
};
var cronDashboard = createDashboard({
  title: "Schedules",
  description: "Cron jobs, with their next and their latest runs.",
  label: "schedule",
  metrics: {
    active: {
      name: "decoraft_cron_active",
      help: "Whether the schedule has a next run, and is not paused.",
      title: "Active"
    },
    running: { name: "decoraft_cron_running", help: "Whether a run is in progress.", title: "Running" },
    failing: {
      name: "decoraft_cron_failing",
      help: "Whether the latest run has failed, or two of the last ten.",
      title: "Failing",
      tone: "bad"
    },
    late: {
      name: "decoraft_cron_late",
      help: "Whether the next run is 30 s overdue.",
      title: "Late",
      tone: "bad"
    },
    lateSeconds: { name: "decoraft_cron_late_seconds", help: "Time for which the next run is overdue." },
    sinceMissedSeconds: {
      name: "decoraft_cron_since_missed_seconds",
      help: "Time since runs were last skipped."
    },
    succeeded: { name: "decoraft_cron_succeeded_runs_total", help: "Runs that have succeeded." },
    failed: { name: "decoraft_cron_failed_runs_total", help: "Runs that have failed." },
    skipped: { name: "decoraft_cron_missed_runs_total", help: "Series of due times that did not run." }
  },
  housekeeping: { advance: true, readScheduleStart: true },
  async *survey(cron, nowMs) {
    for await (const job of listAll(cron.listJobs)) {
      const { isPaused, last, lastSkippedAtMs, name, nextDueMs, recent, running, totals } = job;
      const values = {
        succeeded: totals.succeeded,
        failed: totals.failed,
        skipped: totals.skipped,
        active: Number(!isPaused && nextDueMs !== void 0),
        running: Number(running !== void 0),
        failing: Number(!isPaused && (last?.outcome === "failed" || recent.failed > 1)),
        late: Number(getLateMs(job, nowMs) >= LATE_MS),
        lateSeconds: getLateMs(job, nowMs) / 1e3,
        sinceMissedSeconds: lastSkippedAtMs && Math.max(0, nowMs - lastSkippedAtMs) / 1e3
      };
      yield { name, values, problems: isPaused ? [] : findProblems(job, nowMs) };
    }
  },
  async page(cron, request) {
    const [name, rest] = request.path;
    if (name === void 0) return listSchedules(cron, request);
    return rest === void 0 ? showSchedule(cron, name, request) : void 0;
  }
});
function getLateMs({ isPaused, nextDueMs = Infinity }, nowMs) {
  return isPaused ? 0 : Math.max(0, nowMs - nextDueMs);
}
__name(getLateMs, "getLateMs");
function findProblems(job, nowMs) {
  const { last, lastSkippedAtMs = -Infinity, recent, running } = job;
  const problems = [];
  const failures = `${recent.failed} of the last ${recent.records} runs failed`;
  if (last?.outcome === "failed")
    problems.push({
      tone: "bad",
      message: `${recent.failed > 1 ? failures : "The last run failed"}: ${last.error}`
    });
  else if (recent.failed > 1) problems.push({ tone: "warn", message: failures });
  const lateMs = getLateMs(job, nowMs);
  if (lateMs >= LATE_MS) {
    const reason = running ? `the previous run started ${describeAge(nowMs - running.startedAtMs)} ago, and has not ended` : "no process runs this schedule";
    problems.push({ tone: running ? "warn" : "bad", message: `${describeAge(lateMs)} late: ${reason}` });
  } else if (nowMs - lastSkippedAtMs < MISSED_MS) {
    problems.push({
      tone: "warn",
      message: `Skipped missed runs ${describeAge(Math.max(0, nowMs - lastSkippedAtMs))} ago`
    });
  }
  return problems;
}
__name(findProblems, "findProblems");
function getState(job, nowMs) {
  if (job.running) return "running";
  if (getLateMs(job, nowMs) >= LATE_MS) return "late";
  if (job.isTriggered) return "requested";
  if (job.isPaused) return "paused";
  return job.nextDueMs === void 0 ? "ended" : "scheduled";
}
__name(getState, "getState");
function getActions({ isPaused, name }) {
  const command = ["setPaused", name, !isPaused];
  return [
    { name: "run", title: "Run now", command: ["trigger", name] },
    isPaused ? { name: "resume", title: "Resume", command } : { name: "pause", title: "Pause", command }
  ];
}
__name(getActions, "getActions");
async function listSchedules(cron, { after, limit, nowMs, search }) {
  const { hasMore, summaries } = await cron.listJobs({ after, limit, search });
  return {
    table: {
      columns: {
        name: { title: "Schedule" },
        state: STATE,
        pattern: { title: "Pattern" },
        nextDueMs: { title: "Next run", type: "time" },
        lastRunMs: { title: "Last run", type: "time" },
        outcome: OUTCOME,
        failures: { title: "Failures", type: "count", tone: "bad" },
        error: { title: "Error", type: "error" }
      },
      rows: summaries.map((job) => {
        const { isPaused, last, name, nextDueMs, pattern } = job;
        const values = {
          name,
          state: getState(job, nowMs),
          pattern,
          nextDueMs: isPaused ? void 0 : nextDueMs,
          lastRunMs: last?.startedAtMs,
          outcome: last?.outcome,
          failures: job.totals.failed,
          error: last?.error
        };
        return { key: name, path: [name], values, actions: getActions(job) };
      }),
      hasMore,
      isSearchable: true,
      empty: "No process has scheduled a job."
    }
  };
}
__name(listSchedules, "listSchedules");
async function showSchedule(cron, name, { nowMs }) {
  const job = await cron.getSummary(name);
  const { history = [] } = await cron.getStatus(name) ?? {};
  if (!job) throw new DecoraftError3("NotFound", `there is no schedule ${name}`);
  const { isPaused, last, nextDueMs, pattern, running, timeZone, totals } = job;
  const warning = `This deletes schedule ${name} and its history. It returns when a process schedules it again.`;
  return {
    actions: [...getActions(job), { name: "remove", title: "Remove", command: ["remove", name], warning }],
    facts: [
      { ...STATE, value: getState(job, nowMs) },
      { title: "Pattern", value: pattern },
      { title: "Time zone", value: timeZone },
      { title: "Next run", type: "time", value: isPaused ? void 0 : nextDueMs },
      { title: "Started", type: "time", value: running?.startedAtMs },
      { title: "Succeeded", type: "count", value: totals.succeeded },
      { title: "Failed", type: "count", tone: "bad", value: totals.failed },
      { title: "Missed", type: "count", tone: "warn", value: totals.skipped },
      { title: "Error of the last run", type: "error", value: last?.error }
    ],
    table: {
      columns: {
        dueMs: { title: "Due", type: "date" },
        outcome: OUTCOME,
        durationMs: { title: "Duration", type: "duration" },
        attempt: { title: "Attempt", type: "count" },
        error: { title: "Error", type: "error" }
      },
      rows: history.map(toHistoryRow).toReversed(),
      empty: "No run has ended yet."
    }
  };
}
__name(showSchedule, "showSchedule");
function toHistoryRow({ attempt, dueMs, endedAtMs, error, outcome, startedAtMs }, at) {
  const run = outcome !== "skipped" && { attempt, durationMs: endedAtMs - startedAtMs };
  return { key: String(at), values: { dueMs, outcome, error, ...run } };
}
__name(toHistoryRow, "toHistoryRow");

// cron-jobs.machine.ts
var MAX_JOBS = 1e4;
var MAX_HISTORY = 50;
var RECENT_RECORDS = 10;
var MAX_ATTEMPTS = 10;
var CronJobs = class extends StateMachine {
  static {
    __name(this, "CronJobs");
  }
  /** Callers can redefine every job and take its runs, so the token of a user is not enough. */
  static roles = ["backend"];
  /** Every command checks its conditions before its first change. */
  static transactional = false;
  static commandsThatAddData = ["define"];
  static dashboard = cronDashboard;
  jobs = /* @__PURE__ */ new Map();
  lastToken = 0;
  /** By job name. */
  totals = /* @__PURE__ */ new Map();
  onChanged = event();
  readScheduleStart(name) {
    const { lastDueMs = 0, nextDueMs = Infinity } = this.jobs.get(name) ?? {};
    return Math.max(lastDueMs, Math.min(this.context.time, nextDueMs - 1));
  }
  define(name, schedule, nextDueMs) {
    checkKey(name);
    checkInteger("nextDueMs", nextDueMs ?? 0);
    const job = this.jobs.get(name);
    if (!job) {
      if (this.jobs.size >= MAX_JOBS) {
        throw new DecoraftError4("Overloaded", `there are ${MAX_JOBS} cron jobs already; remove unused ones`);
      }
      const idle = { lastDueMs: 0, triggeredAtMs: void 0, running: void 0, owner: void 0 };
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
  advance(name, plan) {
    const { session, time: nowMs } = this.context;
    const job = this.jobs.get(name);
    if (!job) return { kind: "unknown", nowMs };
    if (plan?.nextDueMs !== void 0) checkInteger("nextDueMs", plan.nextDueMs, plan.dueMs + 1);
    if (job.running && job.owner === void 0 && !job.isPaused) this.takeOver(name, job, job.running);
    if (!job.running && job.triggeredAtMs !== void 0) {
      this.start(job, job.triggeredAtMs, 1);
      job.triggeredAtMs = void 0;
    }
    if (!job.running && !job.isPaused && plan) this.applyPlan(name, job, plan);
    const { isPaused, nextDueMs, owner, running, schedule } = job;
    if (running && owner === session) return { kind: "run", nowMs, attempt: running, nextDueMs };
    if (running || isPaused || nextDueMs === void 0) return { kind: "wait", nowMs, untilMs: void 0 };
    if (nextDueMs > nowMs) return { kind: "wait", nowMs, untilMs: nextDueMs };
    return { kind: "plan", nowMs, dueMs: nextDueMs, schedule };
  }
  finish(name, token, error) {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    this.record(name, job, job.running, error === void 0 ? "succeeded" : "failed", error);
    job.running = void 0;
    job.owner = void 0;
    this.onChanged().notify(name);
  }
  release(name, token) {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    job.owner = void 0;
    this.onChanged().notify(name);
  }
  setPaused(name, isPaused) {
    this.getJob(name).isPaused = isPaused;
    this.onChanged().notify(name);
  }
  trigger(name) {
    this.getJob(name).triggeredAtMs ??= this.context.time;
    this.onChanged().notify(name);
  }
  remove(name) {
    this.onChanged().notify(name);
    this.totals.delete(name);
    return this.jobs.delete(name);
  }
  getStatus(name) {
    const job = this.jobs.get(name);
    if (!job) return void 0;
    const { history, isPaused, nextDueMs, running, schedule } = job;
    return { ...schedule, nextDueMs, isPaused, running, history };
  }
  listNames() {
    return [...this.jobs.keys()];
  }
  listJobs(options = {}) {
    return listByName(
      {
        names: this.jobs.keys(),
        summarize: /* @__PURE__ */ __name((name) => this.summarize(name), "summarize"),
        getTexts: /* @__PURE__ */ __name(({ last, name, pattern, timeZone }) => [name, pattern, timeZone, last?.error ?? ""], "getTexts")
      },
      options
    );
  }
  getSummary(name) {
    return this.jobs.has(name) ? this.summarize(name) : void 0;
  }
  shallowCollections() {
    return Array.from(this.jobs.values(), ({ history }) => history);
  }
  sessionEnded(session, limit) {
    let left = limit;
    for (const [name, job] of this.jobs) {
      if (job.owner !== session) continue;
      if (left-- === 0) return "more";
      job.owner = void 0;
      this.onChanged().notify(name);
    }
    return void 0;
  }
  getJob(name) {
    const job = this.jobs.get(name);
    if (job) return job;
    throw new DecoraftError4("NotFound", `cron job ${name} does not exist; schedule it and await its ready`);
  }
  summarize(name) {
    const { history, isPaused, nextDueMs, running, schedule, triggeredAtMs } = this.getJob(name);
    const outcomes = history.slice(-RECENT_RECORDS).map(({ outcome }) => outcome);
    const count = /* @__PURE__ */ __name((wanted) => outcomes.filter((outcome) => outcome === wanted).length, "count");
    return {
      pattern: schedule.pattern,
      timeZone: schedule.timeZone,
      name,
      nextDueMs,
      isPaused,
      running,
      last: history.findLast(({ outcome }) => outcome !== "skipped"),
      lastSkippedAtMs: history.findLast(({ outcome }) => outcome === "skipped")?.endedAtMs,
      isTriggered: triggeredAtMs !== void 0,
      recent: { records: outcomes.length, failed: count("failed"), skipped: count("skipped") },
      totals: this.totals.get(name) ?? createTotals()
    };
  }
  takeOver(name, job, lost) {
    if (lost.attempt < MAX_ATTEMPTS) {
      this.record(name, job, lost, "interrupted");
      this.start(job, lost.dueMs, lost.attempt + 1);
    } else {
      this.record(
        name,
        job,
        lost,
        "failed",
        `interrupted ${MAX_ATTEMPTS} times; the job may crash its process`
      );
      job.running = void 0;
    }
  }
  applyPlan(name, job, { dueMs, nextDueMs, runMs, schedule }) {
    if (dueMs !== job.nextDueMs || !isSameSchedule(schedule, job.schedule)) return;
    job.nextDueMs = nextDueMs;
    if (runMs !== dueMs) this.recordSkipped(name, job, dueMs);
    if (runMs === void 0) return;
    job.lastDueMs = runMs;
    this.start(job, runMs, 1);
  }
  start(job, dueMs, attempt) {
    const { index, session, time } = this.context;
    this.lastToken = Math.max(this.lastToken + 1, index);
    job.running = { dueMs, attempt, token: this.lastToken, startedAtMs: time };
    job.owner = session;
  }
  recordSkipped(name, job, dueMs) {
    this.record(name, job, { dueMs, attempt: 0, startedAtMs: this.context.time }, "skipped");
  }
  record(name, job, ended, outcome, error) {
    const { attempt, dueMs, startedAtMs } = ended;
    const record = { dueMs, attempt, startedAtMs, endedAtMs: this.context.time, outcome };
    job.history.push(error === void 0 ? record : { ...record, error: truncateReason(error) });
    if (job.history.length > MAX_HISTORY) job.history.shift();
    const totals = this.totals.get(name) ?? createTotals();
    totals[outcome] += 1;
    this.totals.set(name, totals);
  }
};
__decorateClass([
  sub
], CronJobs.prototype, "onChanged", 2);
__decorateClass([
  cmd
], CronJobs.prototype, "readScheduleStart", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "define", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "advance", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "finish", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "release", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "setPaused", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "trigger", 1);
__decorateClass([
  cmd
], CronJobs.prototype, "remove", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], CronJobs.prototype, "getStatus", 1);
__decorateClass([
  qry({ consistency: "linearizable" })
], CronJobs.prototype, "listNames", 1);
__decorateClass([
  qry
], CronJobs.prototype, "listJobs", 1);
__decorateClass([
  qry
], CronJobs.prototype, "getSummary", 1);
function isSameSchedule(left, right) {
  return left.pattern === right.pattern && left.timeZone === right.timeZone;
}
__name(isSameSchedule, "isSameSchedule");
function createTotals() {
  return { succeeded: 0, failed: 0, interrupted: 0, skipped: 0 };
}
__name(createTotals, "createTotals");

return $$define(CronJobs, `
machine CronJobs
sub onChanged(): string
cmd readScheduleStart(name: string): number
cmd define(name: string, schedule: CronSchedule, nextDueMs: number | undefined): boolean
cmd advance(name: string, plan?: CronPlan): CronStep
cmd finish(name: string, token: number, error?: string): void
cmd release(name: string, token: number): void
cmd setPaused(name: string, isPaused: boolean): void
cmd trigger(name: string): void
cmd remove(name: string): boolean
qry getStatus(name: string): CronStatus | undefined
qry listNames(): string[]
qry listJobs(options?: ListOptions): Listing<CronSummary>
qry getSummary(name: string): CronSummary | undefined
type CronAttempt = { dueMs: number; attempt: number; token: number; startedAtMs: number }
type CronPlan = { schedule: CronSchedule; dueMs: number; runMs: number | undefined; nextDueMs: number |
  undefined }
type CronRecord = { dueMs: number; attempt: number; startedAtMs: number; endedAtMs: number;
  outcome: "succeeded" | "failed" | "interrupted" | "skipped"; error?: string }
type CronSchedule = { pattern: string; timeZone: string }
type CronStatus = { pattern: string; timeZone: string; nextDueMs: number | undefined; isPaused: boolean;
  running: CronAttempt | undefined; history: CronRecord[] }
type CronStep = { kind: "unknown"; nowMs: number } | { kind: "wait"; nowMs: number; untilMs: number |
  undefined } | { kind: "plan"; nowMs: number; dueMs: number; schedule: CronSchedule } | { kind: "run";
  nowMs: number; attempt: CronAttempt; nextDueMs: number | undefined }
type CronSummary = { pattern: string; timeZone: string; nextDueMs: number | undefined; isPaused: boolean;
  running: CronAttempt | undefined; name: string; last: CronRecord | undefined; lastSkippedAtMs: number |
  undefined; isTriggered: boolean; recent: { records: number; failed: number; skipped: number };
  totals: CronTotals }
type CronTotals = { succeeded: number; failed: number; interrupted: number; skipped: number }
type ListOptions = { search?: string | undefined; after?: string | undefined; limit?: number }
type Listing<CronSummary> = { summaries: CronSummary[]; hasMore: boolean }
`, {
  state: {
    fields: {
      jobs: 'Map<string, Job>',
      lastToken: 'number',
      totals: 'Map<string, CronTotals>',
    },
    types: {
      CronAttempt: '{ dueMs: number; attempt: number; token: number; startedAtMs: number }',
      CronRecord: "{ dueMs: number; attempt: number; startedAtMs: number; endedAtMs: number; outcome: 'succeeded' | 'failed' | 'interrupted' | 'skipped'; error?: string }",
      CronSchedule: '{ pattern: string; timeZone: string }',
      CronTotals: '{ succeeded: number; failed: number; interrupted: number; skipped: number }',
      Job: '{ schedule: CronSchedule; nextDueMs: number | undefined; lastDueMs: number; triggeredAtMs: number | undefined; isPaused: boolean; running: CronAttempt | undefined; owner: number | undefined; history: CronRecord[] }',
    },
  },
  code: {
    id: '00cc1f1c39a4',
    release: 1,
    fingerprint: {
      'command advance': '6e6277ac5bcc',
      'command define': 'dc7b440f3012',
      'command finish': '46ac5c846a07',
      'command readScheduleStart': 'dd43953b0074',
      'command release': '754f95fdb80c',
      'command remove': 'bde8d0084037',
      'command setPaused': 'c47b9de26de1',
      'command trigger': 'a39a941c8af1',
      'field jobs': '8dd1c3c9f35b',
      'field lastToken': '731e8a229f21',
      'field totals': '8dd1c3c9f35b',
      hooks: '1e1f3ec91017',
    },
  },
});
}
