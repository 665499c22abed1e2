// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 433b5bcdc034
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file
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
//|         "id": "16676af1748f",
//|         "release": 3,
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
//|           "hooks": "188a2062008d",
//|           "bundle": "9080f710af0a"
//|         },
//|         "queries": "04703eec490f",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: f10d74c643ec
// prettier-ignore
import $$shared0 from '../_modules/cron-dashboard-ts-10091e6d851e.release.js';
// prettier-ignore
import { callGuard as $$guard } from 'decoraft/generated/server';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from 'decoraft/generated/server';
// prettier-ignore
import { cmd, DecoraftError as DecoraftError4, event, qry, StateMachine, sub } from 'decoraft';
// prettier-ignore
import { canonicalKey, DecoraftError } from 'decoraft';
// prettier-ignore
import { DecoraftError as DecoraftError2 } from 'decoraft/client';
// prettier-ignore
import {
  createDashboard,
  DecoraftError as DecoraftError3
} from 'decoraft';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '16676af1748f', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, cmd, DecoraftError4, event, qry, StateMachine, sub, canonicalKey, DecoraftError, DecoraftError2, createDashboard, DecoraftError3 },
  realm: { version: 1 },
  shared: [[133, $$shared0, 1, 188]],
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
const $$nest = (run) => { $$enter(); try { return run(); } finally { $$guard.depth--; } };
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
function countBytes(data) { $$enter(); try {
  if (typeof data === "string") return HEAD_BYTES + MAX_BYTES_PER_CHARACTER * data.length;
  if (typeof data === "bigint") return HEAD_BYTES + data.toString(16).length;
  if (typeof data !== "object" || data === null) return NUMBER_BYTES;
  if (data instanceof Uint8Array) return HEAD_BYTES + data.length;
  if (data instanceof Date) return DATE_BYTES;
  let bytes = HEAD_BYTES;
  if (Array.isArray(data) || data instanceof Set) {
    for (const element of data) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(element); }
  } else {
    const entries = data instanceof Map ? data : Object.entries(data);
    for (const [key, value] of entries) { if ($$guard.signal[0] !== 0) $$guard.stop(); bytes += countBytes(key) + countBytes(value); }
  }
  return bytes;
} finally { $$guard.depth--; } }
;

// ../support/checks.ts
function checkInteger(name, value, min = 0) { $$enter(); try {
  if (Number.isSafeInteger(value) && value >= min) return;
  throw new DecoraftError("InvalidArgument", \`\${name} must be an integer of at least \${min}, got \${value}\`);
} finally { $$guard.depth--; } }
;
var MAX_KEY_LENGTH = 1024;
function checkKey(key) { $$enter(); try {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    \`key must have at most \${MAX_KEY_LENGTH} characters, got \${key.length}\`
  );
} finally { $$guard.depth--; } }
;
var DEFAULT_LIMIT = 100;
var MAX_PAGE_LIMIT = 1e3;
function takePage(elements, getData, limit = Infinity) { $$enter(); try {
  const page = [];
  let bytes = 0;
  for (const element of elements) { if ($$guard.signal[0] !== 0) $$guard.stop();
    bytes += countBytes(getData(element));
    if (page.length > 0 && bytes > MAX_PAGE_BYTES) break;
    if (page.push(element) === limit) break;
  }
  return page;
} finally { $$guard.depth--; } }
;
function getPageLimit({ limit = DEFAULT_LIMIT }) { $$enter(); try {
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_PAGE_LIMIT) return limit;
  throw new DecoraftError(
    "InvalidArgument",
    \`limit must be an integer from 1 to \${MAX_PAGE_LIMIT}, got \${limit}\`
  );
} finally { $$guard.depth--; } }
;

// ../support/data.ts
function truncateReason(reason) { $$enter(); try {
  return reason.slice(0, 1e3).replaceAll(/\\p{Surrogate}/gu, "\\uFFFD");
} finally { $$guard.depth--; } }
;

// ../support/listing.ts
function listByName(source, options) { $$enter(); try {
  const { getTexts, includes = /* @__PURE__ */ __name(() => { $$enter(); try { return true; } finally { $$guard.depth--; } }, "includes"), names, summarize } = source;
  const { after, search = "" } = options;
  const limit = getPageLimit(options);
  const wanted = toLowerCase(search);
  let first = [];
  let end;
  for (const name of names) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (after !== void 0 && name <= after || end !== void 0 && name > end) continue;
    if (wanted !== "" && !toLowerCase(name).includes(wanted) || !includes(name)) continue;
    if (first.push(name) < 4 * limit) continue;
    first = first.toSorted().slice(0, limit + 1);
    end = first.at(-1);
  }
  const summaries = takePage(first.toSorted().slice(0, limit).map(summarize), getTexts);
  return { summaries, hasMore: summaries.length < first.length };
} finally { $$guard.depth--; } }
;
function toLowerCase(text) { $$enter(); try {
  return text.replaceAll(/[A-Z]+/g, (letters) => { $$enter(); try { return letters.toLowerCase(); } finally { $$guard.depth--; } });
} finally { $$guard.depth--; } }
;

// cron-dashboard.ts

// ../support/dashboard-support.ts
var UNITS = [
  [864e5, "days"],
  [36e5, "h"],
  [6e4, "min"]
];
function describeAge(ageMs) { $$enter(); try {
  const [unitMs, unit] = UNITS.find(([ms]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return ageMs >= 2 * ms; }) ?? [1e3, "s"];
  return \`\${Math.round(ageMs / unitMs)} \${unit}\`;
} finally { $$guard.depth--; } }
;
async function* listAll(list) { if ($$guard.signal[0] !== 0) $$guard.stop();
  for (let after, hasMore = true; hasMore; ) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const page = await list({ after, limit: 500 });
    yield* page.summaries;
    after = page.summaries.at(-1)?.name;
    ({ hasMore } = page);
  }
}
;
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
  static roles = ["decoraft:backend"];
  /** Every command checks its conditions before its first change. */
  static $withoutRollback = true;
  static commandsThatAddData = ["define"];
  static dashboard = cronDashboard;
  jobs = /* @__PURE__ */ $$nest(() => (new Map()));
  lastToken = 0;
  /** By job name. */
  totals = /* @__PURE__ */ $$nest(() => (new Map()));
  onChanged = $$nest(() => (event()));
  readScheduleStart(name) { $$enter(); try {
    const { lastDueMs = 0, nextDueMs = Infinity } = this.jobs.get(name) ?? {};
    return Math.max(lastDueMs, Math.min(this.context.time, nextDueMs - 1));
  } finally { $$guard.depth--; } }
  define(name, schedule, nextDueMs) { $$enter(); try {
    checkKey(name);
    checkInteger("nextDueMs", nextDueMs ?? 0);
    const job = this.jobs.get(name);
    if (!job) {
      if (this.jobs.size >= MAX_JOBS) {
        throw new DecoraftError4("Overloaded", \`there are \${MAX_JOBS} cron jobs already; remove unused ones\`);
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
  } finally { $$guard.depth--; } }
  advance(name, plan) { $$enter(); try {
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
  } finally { $$guard.depth--; } }
  finish(name, token, error) { $$enter(); try {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    this.record(name, job, job.running, error === void 0 ? "succeeded" : "failed", error);
    job.running = void 0;
    job.owner = void 0;
    this.onChanged().notify(name);
  } finally { $$guard.depth--; } }
  release(name, token) { $$enter(); try {
    const job = this.jobs.get(name);
    if (job?.running?.token !== token) return;
    job.owner = void 0;
    this.onChanged().notify(name);
  } finally { $$guard.depth--; } }
  setPaused(name, isPaused) { $$enter(); try {
    this.getJob(name).isPaused = isPaused;
    this.onChanged().notify(name);
  } finally { $$guard.depth--; } }
  trigger(name) { $$enter(); try {
    this.getJob(name).triggeredAtMs ??= this.context.time;
    this.onChanged().notify(name);
  } finally { $$guard.depth--; } }
  remove(name) { $$enter(); try {
    this.onChanged().notify(name);
    this.totals.delete(name);
    return this.jobs.delete(name);
  } finally { $$guard.depth--; } }
  getStatus(name) { $$enter(); try {
    const job = this.jobs.get(name);
    if (!job) return void 0;
    const { history, isPaused, nextDueMs, running, schedule } = job;
    return { ...schedule, nextDueMs, isPaused, running, history };
  } finally { $$guard.depth--; } }
  listNames() { $$enter(); try {
    return [...this.jobs.keys()];
  } finally { $$guard.depth--; } }
  listJobs(options = {}) { $$enter(); try {
    return listByName(
      {
        names: this.jobs.keys(),
        summarize: /* @__PURE__ */ ((name) => { $$enter(); try { return this.summarize(name); } finally { $$guard.depth--; } }),
        getTexts: /* @__PURE__ */ (({ last, name, pattern, timeZone }) => { $$enter(); try { return [name, pattern, timeZone, last?.error ?? ""]; } finally { $$guard.depth--; } })
      },
      options
    );
  } finally { $$guard.depth--; } }
  getSummary(name) { $$enter(); try {
    return this.jobs.has(name) ? this.summarize(name) : void 0;
  } finally { $$guard.depth--; } }
  $shallowCollections() { $$enter(); try {
    return Array.from(this.jobs.values(), ({ history }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return history; });
  } finally { $$guard.depth--; } }
  sessionEnded(session, limit) { $$enter(); try {
    let left = limit;
    for (const [name, job] of this.jobs) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (job.owner !== session) continue;
      if (left-- === 0) return "more";
      job.owner = void 0;
      this.onChanged().notify(name);
    }
    return void 0;
  } finally { $$guard.depth--; } }
  getJob(name) { $$enter(); try {
    const job = this.jobs.get(name);
    if (job) return job;
    throw new DecoraftError4("NotFound", \`cron job \${name} does not exist; schedule it and await its ready\`);
  } finally { $$guard.depth--; } }
  summarize(name) { $$enter(); try {
    const { history, isPaused, nextDueMs, running, schedule, triggeredAtMs } = this.getJob(name);
    const outcomes = history.slice(-RECENT_RECORDS).map(({ outcome }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return outcome; });
    const count = /* @__PURE__ */ ((wanted) => { $$enter(); try { return outcomes.filter((outcome) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return outcome === wanted; }).length; } finally { $$guard.depth--; } });
    return {
      pattern: schedule.pattern,
      timeZone: schedule.timeZone,
      name,
      nextDueMs,
      isPaused,
      running,
      last: history.findLast(({ outcome }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return outcome !== "skipped"; }),
      lastSkippedAtMs: history.findLast(({ outcome }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return outcome === "skipped"; })?.endedAtMs,
      isTriggered: triggeredAtMs !== void 0,
      recent: { records: outcomes.length, failed: count("failed"), skipped: count("skipped") },
      totals: this.totals.get(name) ?? createTotals()
    };
  } finally { $$guard.depth--; } }
  takeOver(name, job, lost) { $$enter(); try {
    if (lost.attempt < MAX_ATTEMPTS) {
      this.record(name, job, lost, "interrupted");
      this.start(job, lost.dueMs, lost.attempt + 1);
    } else {
      this.record(
        name,
        job,
        lost,
        "failed",
        \`interrupted \${MAX_ATTEMPTS} times; the job may crash its process\`
      );
      job.running = void 0;
    }
  } finally { $$guard.depth--; } }
  applyPlan(name, job, { dueMs, nextDueMs, runMs, schedule }) { $$enter(); try {
    if (dueMs !== job.nextDueMs || !isSameSchedule(schedule, job.schedule)) return;
    job.nextDueMs = nextDueMs;
    if (runMs !== dueMs) this.recordSkipped(name, job, dueMs);
    if (runMs === void 0) return;
    job.lastDueMs = runMs;
    this.start(job, runMs, 1);
  } finally { $$guard.depth--; } }
  start(job, dueMs, attempt) { $$enter(); try {
    const { index, session, time } = this.context;
    this.lastToken = Math.max(this.lastToken + 1, index);
    job.running = { dueMs, attempt, token: this.lastToken, startedAtMs: time };
    job.owner = session;
  } finally { $$guard.depth--; } }
  recordSkipped(name, job, dueMs) { $$enter(); try {
    this.record(name, job, { dueMs, attempt: 0, startedAtMs: this.context.time }, "skipped");
  } finally { $$guard.depth--; } }
  record(name, job, ended, outcome, error) { $$enter(); try {
    const { attempt, dueMs, startedAtMs } = ended;
    const record = { dueMs, attempt, startedAtMs, endedAtMs: this.context.time, outcome };
    job.history.push(error === void 0 ? record : { ...record, error: truncateReason(error) });
    if (job.history.length > MAX_HISTORY) job.history.shift();
    const totals = this.totals.get(name) ?? createTotals();
    totals[outcome] += 1;
    this.totals.set(name, totals);
  } finally { $$guard.depth--; } }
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
;
function createTotals() { $$enter(); try {
  return { succeeded: 0, failed: 0, interrupted: 0, skipped: 0 };
} finally { $$guard.depth--; } }
;
return CronJobs;`,
  sources: ['packages/collections/src/support/count-bytes.ts', 'packages/collections/src/support/checks.ts', 'packages/collections/src/support/data.ts', 'packages/collections/src/support/listing.ts', 'packages/collections/src/support/dashboard-support.ts', 'packages/collections/src/cron/cron-jobs.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - - - - - - 7 9 10 11 12 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29
15 - - 1:6 7 8 9 6 18 21 22 23 24 25 26 27 21 50 51 54+55@18+56@28+57@37+58@55 59 60 61 62 63 64 65 66
67 54 70 71 72 73 74 75 76 70 - - 2:63 64 65 63 - - 3:36 37 38 39 40 41 43 44 45 46 47 48 49 50 51 52
53 36 56 57 58 56 - - - - 4:3 4 5 6 7 10 11 12 13 10 21+22@24+23@30 24 25 26 27 28 29 30 21 - 5:7 8 9
11 116 116 116 116 116 118 118 121 122 124 126 127 127 129 132 135 136 137 138 147 148 149 150 151 152
153 154 155 156 157 158 159 160 161 162 163 164 165 166 167 168 169 174 175 176 177 178 179 180 181 182
183 184 186 187 188 189 190 191 194 195 196 197 198 199 200 201 204 205 206 207 208 209 212 213 214 215
218 219 220 221 224 225 226 227 228 231 232 233 234 235 236 239 240 241 246 247 248 249 250 251 252 253
254 255 258 259 260 262 263 264 266 267 268 269 270 271 272 273 274 275 277 278 279 280 281 283 284 285
286+287@73+286@219 288 289 290 291 292 293 294 295 296 297 298 299 300 301 303 304 305 306 307 308 309
310 311 312 313 314 315 316 317 319 320 321 322 323 324 325 326 328 329 330 331 332 333 335 336 337 339+340@9+341@15+342@20+343@27+344@36+345@43
346 347 348 349 350 351 352 353 354 132 132 132+116@3+132@11 135 135 135+116@3+135@11 147 147 147+116@3+147@11
174 174 174+116@3+174@11 194 194 194+116@3+194@11 204 204 204+116@3+204@11 212 212 212+116@3+212@11 218
218 218+116@3+218@11 224 224 224+116@3+224@11 231 231 231+116@3+231@11 239 239 239+116@3+239@11 246 246
246+116@3+246@11 258 258 258+116@3+258@11 356 357 358 356 360 361 362 360 -`,
};

return $$define($$run($$script), `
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
    id: '16676af1748f',
    release: 3,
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
      hooks: '188a2062008d',
      bundle: '9080f710af0a',
    },
  },
});
}
