// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: fef9241d7891
// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file

// prettier-ignore
export default {
  code: `\
// cron-dashboard.ts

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
  async *survey(cron, nowMs) { if ($$guard.signal[0] !== 0) $$guard.stop();
    for await (const job of listAll(cron.listJobs)) { if ($$guard.signal[0] !== 0) $$guard.stop();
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
  async page(cron, request) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const [name, rest] = request.path;
    if (name === void 0) return listSchedules(cron, request);
    return rest === void 0 ? showSchedule(cron, name, request) : void 0;
  }
});
function getLateMs({ isPaused, nextDueMs = Infinity }, nowMs) { $$enter(); try {
  return isPaused ? 0 : Math.max(0, nowMs - nextDueMs);
} finally { $$guard.depth--; } }
;
function findProblems(job, nowMs) { $$enter(); try {
  const { last, lastSkippedAtMs = -Infinity, recent, running } = job;
  const problems = [];
  const failures = \`\${recent.failed} of the last \${recent.records} runs failed\`;
  if (last?.outcome === "failed")
    problems.push({
      tone: "bad",
      message: \`\${recent.failed > 1 ? failures : "The last run failed"}: \${last.error}\`
    });
  else if (recent.failed > 1) problems.push({ tone: "warn", message: failures });
  const lateMs = getLateMs(job, nowMs);
  if (lateMs >= LATE_MS) {
    const reason = running ? \`the previous run started \${describeAge(nowMs - running.startedAtMs)} ago, and has not ended\` : "no process runs this schedule";
    problems.push({ tone: running ? "warn" : "bad", message: \`\${describeAge(lateMs)} late: \${reason}\` });
  } else if (nowMs - lastSkippedAtMs < MISSED_MS) {
    problems.push({
      tone: "warn",
      message: \`Skipped missed runs \${describeAge(Math.max(0, nowMs - lastSkippedAtMs))} ago\`
    });
  }
  return problems;
} finally { $$guard.depth--; } }
;
function getState(job, nowMs) { $$enter(); try {
  if (job.running) return "running";
  if (getLateMs(job, nowMs) >= LATE_MS) return "late";
  if (job.isTriggered) return "requested";
  if (job.isPaused) return "paused";
  return job.nextDueMs === void 0 ? "ended" : "scheduled";
} finally { $$guard.depth--; } }
;
function getActions({ isPaused, name }) { $$enter(); try {
  const command = ["setPaused", name, !isPaused];
  return [
    { name: "run", title: "Run now", command: ["trigger", name] },
    isPaused ? { name: "resume", title: "Resume", command } : { name: "pause", title: "Pause", command }
  ];
} finally { $$guard.depth--; } }
;
async function listSchedules(cron, { after, limit, nowMs, search }) { if ($$guard.signal[0] !== 0) $$guard.stop();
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
      rows: summaries.map((job) => { $$enter(); try {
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
      } finally { $$guard.depth--; } }),
      hasMore,
      isSearchable: true,
      empty: "No process has scheduled a job."
    }
  };
}
;
async function showSchedule(cron, name, { nowMs }) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const job = await cron.getSummary(name);
  const { history = [] } = await cron.getStatus(name) ?? {};
  if (!job) throw new DecoraftError3("NotFound", \`there is no schedule \${name}\`);
  const { isPaused, last, nextDueMs, pattern, running, timeZone, totals } = job;
  const warning = \`This deletes schedule \${name} and its history. It returns when a process schedules it again.\`;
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
;
function toHistoryRow({ attempt, dueMs, endedAtMs, error, outcome, startedAtMs }, at) { $$enter(); try {
  const run = outcome !== "skipped" && { attempt, durationMs: endedAtMs - startedAtMs };
  return { key: String(at), values: { dueMs, outcome, error, ...run } };
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/cron/cron-dashboard.ts'],
  lines: `
- - - 19 21 23 24 25 26 27 28 29 30 31 32 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54
55 56 57 58 59 60 61 62 63 64 65 66 67 68 69 70 71 72 73 74 75 76 77 78 79 80 81 82 83 84 85 86 87 88
89 90 92 93 94 92 96 97 98 99 100 101 102 103 104 104+105@11 106 107 108+109@29+110@125 111 112 113 114
115 116 117 118 119 96 121 122 123 124 125 126 127 121 129 130 131 132 133 134 135 129 137+138@29+139@35+140@68
141 142 143 144 145 146 147 148 149 150 151 152 153 154 155 156 157 158 159 160 161 162 163 164 165 166
167 168 169 170 171 172 173 137 175+176@28+177@34+178@40+179@51 180 181 182 183 184 185 186 187 188 189
190 191 192 193 194 195 196 197 198 199 200 201 202 203 204 205 206 207 208 209 210 175 212 213 214 215
212 -`,
};
