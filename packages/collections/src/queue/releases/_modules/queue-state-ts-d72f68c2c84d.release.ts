// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: f842235b5901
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
// queue-state.ts
function createQueueState(name) { $$enter(); try {
  return {
    settings: {
      maxItems: 1e5,
      maxAttempts: name.endsWith(".dead") ? 0 : 10,
      deadLetters: \`\${name}.dead\`,
      deduplicationMs: 0,
      onSessionEnd: "redeliver",
      isPaused: false,
      maxInFlight: 0,
      rateLimit: 0,
      rateWindowMs: 1e3,
      maxResults: 1e3
    },
    items: /* @__PURE__ */ new Map(),
    ready: createFifo(),
    prioritized: /* @__PURE__ */ new Map(),
    results: /* @__PURE__ */ new Map(),
    repetitions: /* @__PURE__ */ new Map(),
    rateWindow: void 0,
    delayed: /* @__PURE__ */ new Map(),
    inFlight: /* @__PURE__ */ new Map(),
    receivers: /* @__PURE__ */ new Map(),
    known: /* @__PURE__ */ new Map(),
    deduplicationExpiries: createFifo()
  };
} finally { $$guard.depth--; } }
;
function isUnused(name, queue) { $$enter(); try {
  const { items, known, receivers, repetitions, results, settings } = queue;
  if (items.size + receivers.size + known.size + repetitions.size + results.size > 0) return false;
  const byDefault = Object.entries(createQueueState(name).settings);
  return byDefault.every(([key, value]) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return settings[key] === value; });
} finally { $$guard.depth--; } }
;
function findDuplicate(queue, id, nowMs) { $$enter(); try {
  for (let oldest = peek(queue.deduplicationExpiries); oldest && oldest.untilMs <= nowMs; oldest = peek(queue.deduplicationExpiries)) { if ($$guard.signal[0] !== 0) $$guard.stop();
    shift(queue.deduplicationExpiries);
    if (queue.known.get(oldest.id) === oldest.item) queue.known.delete(oldest.id);
  }
  return queue.known.get(id);
} finally { $$guard.depth--; } }
;
function rememberDeduplicationId(queue, id, item, nowMs) { $$enter(); try {
  queue.known.set(id, item);
  const { deduplicationMs } = queue.settings;
  if (deduplicationMs > 0) push(queue.deduplicationExpiries, { id, item, untilMs: nowMs + deduplicationMs });
} finally { $$guard.depth--; } }
;
function releaseDeduplicationId(queue, { deduplication, id }, state) { $$enter(); try {
  if (!deduplication || queue.known.get(deduplication.id) !== id) return;
  if (state === "removed" || !deduplication.isTimed) queue.known.delete(deduplication.id);
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/queue/queue-state.ts'],
  lines: `
- 190 191 192 193 194 195 196 197 198 199 200 201 202 203 204 205 206 207 208 209 210 211 212 213 214
215 216 190 219 220 221 222 223 224 219 227 228+229@11+230@55+231@90+232@134 233 234 235 236 237 227
239 240 241 242 243 239 246+247@32+248@39+249@62+250@69 251 252 253 246 -`,
};
