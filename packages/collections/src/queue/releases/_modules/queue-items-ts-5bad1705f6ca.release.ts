// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 10d188d31f8c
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
// queue-items.ts

// queue-items.ts
var MAX_BATCH = 1e3;
var MAX_PRIORITY = 1e3;
var MAX_RESULT_BYTES = 65536;
var MAX_LEVELS = 60;
var MAX_ELEMENTS = 9e5;
function checkItemOptions({ maxAttempts = 0, priority = 0 }) { $$enter(); try {
  checkInteger("maxAttempts", maxAttempts);
  checkInteger("priority", priority);
  if (priority <= MAX_PRIORITY) return;
  throw new DecoraftError3("InvalidArgument", \`priority must be at most \${MAX_PRIORITY}, got \${priority}\`);
} finally { $$guard.depth--; } }
;
function checkSmall(name, value) { $$enter(); try {
  const bytes = countBytes(value);
  if (bytes <= MAX_RESULT_BYTES) return;
  const message = \`\${name} counts \${bytes} bytes, above the limit of \${MAX_RESULT_BYTES}; store it elsewhere\`;
  throw new DecoraftError3("InvalidArgument", message);
} finally { $$guard.depth--; } }
;
function checkDeliverable(body) { $$enter(); try {
  let elements = 0;
  const visit = /* @__PURE__ */ ((data, levels) => { $$enter(); try {
    const isNested = typeof data === "object" && data !== null && !(data instanceof Uint8Array || data instanceof Date);
    if (++elements > MAX_ELEMENTS || isNested && levels === MAX_LEVELS) {
      const message = \`an item may have \${MAX_LEVELS} levels and \${MAX_ELEMENTS} elements; store larger data elsewhere\`;
      throw new DecoraftError3("InvalidArgument", message);
    }
    if (isNested) for (const child of getChildren(data)) { if ($$guard.signal[0] !== 0) $$guard.stop(); visit(child, levels + 1); }
  } finally { $$guard.depth--; } });
  visit(body, 0);
} finally { $$guard.depth--; } }
;
function getChildren(data) { $$enter(); try {
  if (Array.isArray(data) || data instanceof Set) return data;
  return data instanceof Map ? [...data].flat() : Object.entries(data).flat();
} finally { $$guard.depth--; } }
;
function getDeadName(queues, name) { $$enter(); try {
  return queues.get(name)?.settings.deadLetters ?? \`\${name}.dead\`;
} finally { $$guard.depth--; } }
;
function describeFull(queues, name) { $$enter(); try {
  const queue = queues.get(name);
  if (queue && queue.items.size >= queue.settings.maxItems) {
    return \`queue \${name} is full (\${queue.settings.maxItems} items); retry later or raise maxItems\`;
  }
  const dead = queues.get(getDeadName(queues, name));
  if (!dead || dead.items.size < Math.max(1, dead.settings.maxItems)) return void 0;
  return \`queue \${name} has \${dead.items.size} failed items; call retryFailed or removeFailed\`;
} finally { $$guard.depth--; } }
;
function checkRoom(queues, name) { $$enter(); try {
  const message = describeFull(queues, name);
  if (message) throw new DecoraftError3("Overloaded", message);
} finally { $$guard.depth--; } }
;
function getOptions({ items }, id) { $$enter(); try {
  const item = items.get(id);
  return item?.failure ? void 0 : item?.options;
} finally { $$guard.depth--; } }
;
function updateItem({ items }, id, changes) { $$enter(); try {
  const item = items.get(id);
  if (item) items.set(id, copyWith(item, changes));
} finally { $$guard.depth--; } }
;
function addReady(queue, { positions }, id) { $$enter(); try {
  const priority = getOptions(queue, id)?.priority ?? 0;
  if (priority > 0 && !queue.prioritized.has(priority)) queue.prioritized.set(priority, createFifo());
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.set(id, list.next);
  push(list, id);
} finally { $$guard.depth--; } }
;
function removeReady(queue, { positions }, id) { $$enter(); try {
  const position = positions.get(id);
  if (position === void 0 || !queue.items.has(id)) return false;
  const priority = getOptions(queue, id)?.priority ?? 0;
  const list = queue.prioritized.get(priority) ?? queue.ready;
  positions.delete(id);
  removeAt(list, position);
  if (list.values.size === 0) queue.prioritized.delete(priority);
  return true;
} finally { $$guard.depth--; } }
;
function peekDeliverable(queue) { $$enter(); try {
  const { inFlight, items, prioritized, rateWindow, ready, settings } = queue;
  if (settings.isPaused || rateWindow && rateWindow.count >= settings.rateLimit) return void 0;
  if (settings.maxInFlight > 0 && inFlight.size >= settings.maxInFlight) return void 0;
  const list = ready.values.size > 0 ? ready : prioritized.get(Math.min(...$$spread([...prioritized.keys()])));
  return list && items.get(peek(list) ?? 0);
} finally { $$guard.depth--; } }
;
function getDelivery(queue, receipt) { $$enter(); try {
  const delivery = queue.inFlight.get(receipt);
  if (delivery) return delivery;
  throw new DecoraftError3("NotFound", \`receipt \${receipt} is no longer valid\`, { data: { receipt } });
} finally { $$guard.depth--; } }
;
function isDead(name, queue, id) { $$enter(); try {
  const { items, settings } = queue;
  const maxAttempts = getOptions(queue, id)?.maxAttempts ?? settings.maxAttempts;
  return settings.deadLetters !== name && maxAttempts > 0 && (items.get(id)?.attempts ?? 0) >= maxAttempts;
} finally { $$guard.depth--; } }
;
function keepResult({ results, settings }, id, result) { $$enter(); try {
  results.set(id, result);
  for (const oldest of results.keys()) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (results.size <= settings.maxResults) return;
    results.delete(oldest);
  }
} finally { $$guard.depth--; } }
;
function countItems({ delayed, inFlight, prioritized, ready, receivers }) { $$enter(); try {
  return {
    ready: [ready, ...prioritized.values()].reduce((sum, { values }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return sum + values.size; }, 0),
    delayed: delayed.size,
    delivered: inFlight.size,
    receivers: receivers.size
  };
} finally { $$guard.depth--; } }
;
function getOldestReadyMs({ items, prioritized, ready }) { $$enter(); try {
  const first = [ready, ...prioritized.values()].flatMap((list) => { $$enter(); try { return items.get(peek(list) ?? 0) ?? []; } finally { $$guard.depth--; } });
  if (first.length === 0) return void 0;
  return Math.min(...$$spread([...first.map(({ enqueuedAtMs, readyAtMs = enqueuedAtMs }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return readyAtMs; })]));
} finally { $$guard.depth--; } }
;
function getPendingState(queue, { delivered }, id) { $$enter(); try {
  if (delivered.has(id)) return "delivered";
  return queue.delayed.has(id) ? "delayed" : "ready";
} finally { $$guard.depth--; } }
;
function getStatus(queues, index, name, id) { $$enter(); try {
  const queue = queues.get(name);
  if (queue?.results.has(id)) return { id, state: "completed", result: queue.results.get(id) };
  if (queue?.items.has(id)) {
    return { id, state: getPendingState(queue, index, id), progress: queue.items.get(id)?.progress };
  }
  const dead = queues.get(getDeadName(queues, name))?.items.get(id);
  return dead?.failure && dead.from === name ? { id, state: "failed", reason: dead.failure.reason } : void 0;
} finally { $$guard.depth--; } }
;
function findDrainable(queue, includeDelayed, throughId) { $$enter(); try {
  const lists = [queue.ready, ...queue.prioritized.values()].map(({ values }) => { $$enter(); try { return values.values(); } finally { $$guard.depth--; } });
  if (includeDelayed) lists.push(queue.delayed.keys());
  const ids = [];
  for (const list of lists) { if ($$guard.signal[0] !== 0) $$guard.stop();
    for (const id of list) { if ($$guard.signal[0] !== 0) $$guard.stop();
      if (id <= throughId) ids.push(id);
      if (ids.length === MAX_BATCH) return ids;
    }
  }
  return ids;
} finally { $$guard.depth--; } }
;
function* findFailed(queues, name, after) { $$enter(); const $$frame = { depth: 1 }; try {
  const dead = queues.get(getDeadName(queues, name));
  if (!dead) return;
  for (const [position, id] of dead.ready.values) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const item = position > after ? dead.items.get(id) : void 0;
    if (item?.failure && item.from === name) $$resume($$frame, yield $$suspend($$frame, { id, body: item.body, position, ...item.failure }));
  }
} finally { $$guard.depth -= $$frame.depth; } }
;
`,
  sources: ['packages/collections/src/queue/queue-items.ts'],
  lines: `
- - - 20 21 22 24 25 29 30 31 32 33 34 29 36 37 38 39 40 41 36 44 45 46 47+48@21 49 50 51 52 53 54+46@34
55 56 44 58 59 60 61 58 63 64 65 63 68 69 70 71 72 73 74 75 76 68 78 79 80 81 78 84 85 86 87 84 89 90
91 92 89 94 95 96 97 98 99 100 94 103 104 105 106 107 108 109 110 111 112 103 115 116 117 118 119 120
121 115 123 124 125 126 127 123 130 131 132 133 134 130 136 137 138 139 140 141 142 136 144 145 146 147
148 149 150 151 144 154 155 156 157 158 154 160 161 162 163 160 165+166@19+167@27+168@34+169@40+170@44
171 172 173 174 175 176 177+178@47+179@102 180 165 183+184@23+185@30+186@46+187@57 188 189 190 191 192
193 194 195 196 197 198 183 201 202 203 204 205 206 207 208 201 -`,
};
