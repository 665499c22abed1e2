// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 33c9c2500cb9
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
// queues-dashboard.ts

// queues-dashboard.ts
var STATES = ["ready", "delivered", "delayed", "failed"];
var MINUTE_MS2 = 6e4;
var CHART_MINUTES = 60;
var TREND_MINUTES = 10;
var UNATTENDED_MS = 3e4;
var GROWING_MS = MINUTE_MS2;
var STALLED_MS = 15 * MINUTE_MS2;
var STATE = {
  title: "State",
  type: "state",
  tones: {
    active: "good",
    delivered: "good",
    paused: "warn",
    "no worker": "bad",
    full: "bad",
    failed: "bad"
  }
};
var queuesDashboard = createDashboard({
  title: "Queues",
  description: "Queues with items, workers or recent activity.",
  label: "queue",
  metrics: {
    ready: { name: "decoraft_queue_ready_items", help: "Items that wait for a worker.", title: "Ready" },
    delivered: {
      name: "decoraft_queue_delivered_items",
      help: "Items that workers hold.",
      title: "Delivered"
    },
    delayed: {
      name: "decoraft_queue_delayed_items",
      help: "Items that become ready later.",
      title: "Delayed"
    },
    failed: {
      name: "decoraft_queue_failed_items",
      help: "Stored items without attempts left.",
      title: "Failed",
      tone: "bad"
    },
    waitSeconds: { name: "decoraft_queue_oldest_ready_seconds", help: "Wait of the oldest ready item." },
    paused: { name: "decoraft_queue_paused", help: "Whether deliveries are paused." },
    enqueuedTotal: { name: "decoraft_queue_enqueued_total", help: "Enqueued items." },
    completedTotal: { name: "decoraft_queue_completed_total", help: "Acknowledged items." },
    failedTotal: { name: "decoraft_queue_failed_total", help: "Items that have used all their attempts." }
  },
  housekeeping: {
    register: true,
    unregister: true,
    withdraw: true,
    extend: true,
    runDueTasks: true,
    receive: /* @__PURE__ */ (({ kind }) => { $$enter(); try { return kind !== "delivered"; } finally { $$guard.depth--; } })
  },
  async *survey(queues, nowMs) { if ($$guard.signal[0] !== 0) $$guard.stop();
    for await (const queue of listAll(queues.listQueues)) { if ($$guard.signal[0] !== 0) $$guard.stop();
      const { activity, delayed, delivered, failed, isPaused, name, oldestReadyMs = nowMs, ready } = queue;
      const values = {
        ready,
        delivered,
        delayed,
        failed,
        waitSeconds: Math.max(0, nowMs - oldestReadyMs) / 1e3,
        paused: Number(isPaused),
        enqueuedTotal: activity?.total.enqueued,
        completedTotal: activity?.total.completed,
        failedTotal: activity?.total.failed
      };
      yield { name, values, problems: findProblems(queue, nowMs) };
    }
  },
  async page(queues, request) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const [name, part, rest] = request.path;
    if (name === void 0) return listQueues(queues, request);
    if (rest !== void 0) return void 0;
    if (part !== void 0 && /^\\d+$/.test(part)) return showItem(queues, name, Number(part));
    const state = STATES.find((each) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return each === part; });
    if (part === void 0 || state) return showQueue(queues, name, state, request);
    throw new DecoraftError6(
      "NotFound",
      \`'\${part}' is neither the ID of an item nor one of \${STATES.join(", ")}\`
    );
  }
});
function sumRecent({ activity }, nowMs, minutes) { $$enter(); try {
  const sum = { enqueued: 0, finished: 0 };
  for (const { completed, enqueued, failed, startMs } of activity?.minutes ?? []) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (startMs <= nowMs - (minutes + 1) * MINUTE_MS2) continue;
    sum.enqueued += enqueued;
    sum.finished += completed + failed;
  }
  return sum;
} finally { $$guard.depth--; } }
;
function getCondition(queue, nowMs) { $$enter(); try {
  const { delayed, delivered, isPaused, maxItems, oldestReadyMs = nowMs, ready, receivers } = queue;
  if (ready + delivered + delayed >= maxItems) return "full";
  if (isPaused) return "paused";
  const isWorking = delivered + sumRecent(queue, nowMs, 1).finished > 0;
  if (!isWorking && receivers === 0 && nowMs - oldestReadyMs >= UNATTENDED_MS) return "no worker";
  if (isWorking) return "active";
  return ready > 0 ? "waiting" : "idle";
} finally { $$guard.depth--; } }
;
function findProblems(queue, nowMs) { $$enter(); try {
  const { failed, name } = queue;
  const backlog = findBacklog(queue, nowMs);
  const problems = backlog ? [{ ...backlog, path: [name, "ready"] }] : [];
  if (failed === 0) return problems;
  return [
    { tone: "bad", message: describeCount(failed, "failed item"), path: [name, "failed"] },
    ...problems
  ];
} finally { $$guard.depth--; } }
;
function findBacklog(queue, nowMs) { $$enter(); try {
  const { maxItems, oldestReadyMs = nowMs, ready } = queue;
  const condition = getCondition(queue, nowMs);
  if (condition === "full")
    return { tone: "bad", message: \`Full at \${describeCount(maxItems, "item")}: new items are refused\` };
  const waitMs = nowMs - oldestReadyMs;
  if (waitMs < UNATTENDED_MS) return void 0;
  const waiting = \`\${describeCount(ready, "item")} ready, the oldest for \${describeAge(waitMs)}\`;
  if (condition === "paused") return { tone: "warn", message: \`Paused: \${waiting}\` };
  if (condition === "no worker") return { tone: "bad", message: \`No worker: \${waiting}\` };
  const { enqueued, finished } = sumRecent(queue, nowMs, TREND_MINUTES - 1);
  if (enqueued > finished && waitMs >= GROWING_MS)
    return { tone: "warn", message: \`Growing backlog: \${waiting}\` };
  return waitMs >= STALLED_MS ? { tone: "warn", message: \`Backlog: \${waiting}\` } : void 0;
} finally { $$guard.depth--; } }
;
function getPauseAction({ isPaused, name }) { $$enter(); try {
  const command = ["configure", name, { isPaused: !isPaused }];
  return isPaused ? { name: "resume", title: "Resume", command } : { name: "pause", title: "Pause", command };
} finally { $$guard.depth--; } }
;
async function listQueues(queues, request) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const { after, limit, nowMs, search } = request;
  const { hasMore, summaries } = await queues.listQueues({ after, limit, search });
  const toRow = /* @__PURE__ */ ((queue) => { $$enter(); try { return ({
    key: queue.name,
    path: queue.failed > 0 ? [queue.name, "failed"] : [queue.name],
    values: {
      ...queue,
      state: getCondition(queue, nowMs),
      waitMs: getWaitMs(queue, nowMs),
      completed: queue.activity?.total.completed ?? 0
    },
    actions: [getPauseAction(queue)]
  }); } finally { $$guard.depth--; } });
  return {
    table: {
      columns: {
        name: { title: "Queue" },
        state: STATE,
        ready: { title: "Ready", type: "count" },
        delivered: { title: "Delivered", type: "count" },
        delayed: { title: "Delayed", type: "count" },
        failed: { title: "Failed", type: "count", tone: "bad" },
        completed: { title: "Completed", type: "count" },
        waitMs: { title: "Longest wait", type: "duration" }
      },
      rows: summaries.map(toRow),
      hasMore,
      isSearchable: true,
      empty: "No queue has items or workers."
    }
  };
}
;
function getWaitMs({ oldestReadyMs }, nowMs) { $$enter(); try {
  return oldestReadyMs === void 0 ? void 0 : Math.max(0, nowMs - oldestReadyMs);
} finally { $$guard.depth--; } }
;
async function showQueue(queues, name, selected, request) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const { nowMs } = request;
  const queue = await queues.getSummary(name);
  if (!queue.isKnown) throw new DecoraftError6("NotFound", \`queue \${name} has no items, workers or settings\`);
  const state = selected ?? (queue.failed > 0 ? "failed" : "ready");
  const failed = describeCount(queue.failed, "failed item");
  const actions = [getPauseAction(queue)];
  if (queue.failed > 0 && state === "failed")
    actions.push({
      name: "retry",
      title: "Retry all",
      command: ["retryFailedUntil", name, nowMs],
      repeats: true
    });
  if (queue.failed > 0 && selected === "failed") {
    const warning = \`This deletes \${failed} of queue \${name}.\`;
    actions.push({
      name: "remove",
      title: "Remove all",
      command: ["removeFailedUntil", name, nowMs],
      repeats: true,
      warning
    });
  }
  return {
    actions,
    facts: [
      { ...STATE, value: getCondition(queue, nowMs) },
      { title: "Completed", type: "count", value: queue.activity?.total.completed ?? 0 },
      { title: "Idle workers", type: "count", value: queue.receivers },
      { title: "Longest wait", type: "duration", value: getWaitMs(queue, nowMs) }
    ],
    chart: toChart(queue, nowMs),
    tabs: STATES.map((each) => { $$enter(); try { return ({
      title: \`\${each[0]?.toUpperCase()}\${each.slice(1)}\`,
      path: [name, each],
      count: queue[each],
      tone: each === "failed" ? "bad" : void 0,
      isCurrent: each === state
    }); } finally { $$guard.depth--; } }),
    table: await listItems(queues, name, state, request)
  };
}
;
function toChart({ activity }, nowMs) { $$enter(); try {
  const startMs = (Math.floor(nowMs / MINUTE_MS2) - CHART_MINUTES + 1) * MINUTE_MS2;
  const byStart = new Map(activity?.minutes.map((minute) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return [minute.startMs, minute]; }));
  const toValues = /* @__PURE__ */ ((outcome) => { $$enter(); try { return Array.from({ length: CHART_MINUTES }, (_, at) => { $$enter(); try { return byStart.get(startMs + at * MINUTE_MS2)?.[outcome] ?? 0; } finally { $$guard.depth--; } }); } finally { $$guard.depth--; } });
  return {
    title: "Items per minute",
    startMs,
    stepMs: MINUTE_MS2,
    series: [
      { title: "completed", tone: "good", values: toValues("completed") },
      { title: "failed", tone: "bad", values: toValues("failed") }
    ]
  };
} finally { $$guard.depth--; } }
;
var ITEM_FIELDS = {
  id: { title: "Item" },
  body: { title: "Data", type: "data" },
  error: { title: "Error", type: "error" },
  attempts: { title: "Attempts", type: "count" }
};
var TIME_FIELDS = {
  ready: { enqueuedAtMs: { title: "Enqueued", type: "time" } },
  delivered: { enqueuedAtMs: { title: "Enqueued", type: "time" } },
  delayed: { dueMs: { title: "Due", type: "time" } },
  failed: { failedAtMs: { title: "Failed", type: "time" } }
};
var fromPending = /* @__PURE__ */ ((item) => { $$enter(); try { return ({ ...item, position: item.id }); } finally { $$guard.depth--; } });
var fromFailed = /* @__PURE__ */ ((item) => { $$enter(); try { return ({ ...item, state: "failed", error: item.reason }); } finally { $$guard.depth--; } });
async function listItems(queues, name, state, { after, limit }) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const read = /* @__PURE__ */ (async (position, count) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return state === "failed" ? (await queues.listFailed(name, position, count)).map(fromFailed) : (await queues.list(name, position, state, count)).map(fromPending); });
  const start = Number(after ?? -1);
  if (!Number.isSafeInteger(start))
    throw new DecoraftError6("InvalidArgument", \`after must be an integer, got '\${after}'\`);
  const items = await read(start, limit);
  const last = items.at(-1);
  return {
    columns: { ...ITEM_FIELDS, ...TIME_FIELDS[state] },
    rows: items.map((item) => { $$enter(); try { return ({
      key: String(item.position),
      path: [name, String(item.id)],
      values: { ...item },
      actions: getItemActions(name, item)
    }); } finally { $$guard.depth--; } }),
    // A page of large items is shorter than the limit.
    hasMore: last !== void 0 && (await read(last.position, 1)).length > 0,
    empty: \`No \${state} items.\`
  };
}
;
function getItemActions(name, { id, state }) { $$enter(); try {
  const remove = { name: "remove", title: "Remove", warning: \`This deletes item \${id} of queue \${name}.\` };
  if (state === "delivered") return [];
  if (state === "failed") {
    return [
      { name: "retry", title: "Retry", command: ["retryFailed", name, [id]] },
      { ...remove, command: ["removeFailed", name, [id]] }
    ];
  }
  const promote = { name: "promote", title: "Run now", command: ["promote", name, id] };
  return [...state === "delayed" ? [promote] : [], { ...remove, command: ["remove", name, id] }];
} finally { $$guard.depth--; } }
;
async function showItem(queues, name, id) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const [pending] = await queues.list(name, id - 1, void 0, 1);
  const failed = await queues.getFailed(name, id);
  const status = await queues.getStatus(name, id);
  if (status?.state === "completed") {
    const result = { title: "Result", type: "data", value: status.result };
    return { facts: [{ ...STATE, tone: "good", value: "completed" }, result] };
  }
  const item = pending?.id === id ? fromPending(pending) : failed && fromFailed(failed);
  if (!item) {
    const message = \`queue \${name} has no item \${id}; it has completed, was removed, or never existed\`;
    throw new DecoraftError6("NotFound", message);
  }
  return {
    actions: getItemActions(name, item),
    facts: [
      { ...STATE, value: item.state },
      { ...ITEM_FIELDS.attempts, value: item.attempts },
      { title: "Enqueued", type: "time", value: item.enqueuedAtMs },
      { title: "Due", type: "time", value: item.dueMs },
      { title: "Failed", type: "time", value: item.failedAtMs },
      { ...ITEM_FIELDS.error, value: item.error },
      { title: "Progress", type: "data", value: status?.progress },
      { ...ITEM_FIELDS.body, value: item.body }
    ]
  };
}
;
`,
  sources: ['packages/collections/src/queue/queues-dashboard.ts'],
  lines: `
- - - 23 24 25 27 29 31 33 35 36 37 38 39 40 41 42 43 44 45 46 49 50 51 52 53 54 55 56 57 58 59 60 61
62 63 64 65 66 67 68 69 70 71 72 73 74 75 76 77 78 79 80 81 82 83 84 85 86 87 88 89 90 91 92 93 94 95
96 97 98 99 100 101 102 103 104 105 106 107 108 109 110 111 112 113 114 117 118 119 120 121 122 123 124
125 117 127 128 129 130 132 133 134 135 136 127 138 139 140 141 142 143 144 145 146 147 138 149 150 151
152 153 154 155 156 157 158 159 160 161 162 163 149 165 166 167 168 165 170 171 172 173 174 175 176 177
178 179 180 181 182 183+173@38 184 185 186 187 188 189 190 191 192 193 194 195 196 197 198 199 200 201
202 170 204 205 206 204 209+210@25+211@33+212@39+213@49+214@58 215 216 217 218 219 220 222 223 224 225
226 227 228 230 231 232 233 234 235 236 237 238 239 240 241 242 243 244 245 246 247 248 249 250 251 252
253 254 255 256 257 258 209 260 261 262 263+264@75+263@273 265 266 267 268 269 270 271 272 273 274 260
276 277 278 279 280 281 283 284 285 286 287 288 299 300 302+303@25+304@33+305@39+306@46+307@64 308+309@113+310@135+311@202+308@270
312 313 314 315 316 317 318 319 320 321 322 323 324 324 326 327 328 329 302 331 332 333 334 335 336 337
338 339 340 341 342 331 344 345 346 347 348 349 350 351 352 353 354 355 356 357 358 359 360 361 362 363
364 365 366 367 368 369 370 344 -`,
};
