// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 41f125b6d1ba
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
// queue-index.ts
var QueueIndex = class {
  static {
    __name(this, "QueueIndex");
  }
  /** The position of each ready item in its list, by item ID. */
  positions = /* @__PURE__ */ $$nest(() => (new Map()));
  /** The IDs of the delivered items. */
  delivered = /* @__PURE__ */ $$nest(() => (new Set()));
  #ids = /* @__PURE__ */ $$nest(() => (new Map()));
  #failedByOrigin = /* @__PURE__ */ $$nest(() => (new Map()));
  #failedByQueue = /* @__PURE__ */ $$nest(() => (new Map()));
  /** The names of the queues that have dead letters. */
  get failing() { $$enter(); try {
    return this.#failedByOrigin.keys();
  } finally { $$guard.depth--; } }
  reset(queues) { $$enter(); try {
    const parts = [this.positions, this.delivered, this.#ids, this.#failedByOrigin, this.#failedByQueue];
    for (const part of parts) { if ($$guard.signal[0] !== 0) $$guard.stop(); part.clear(); }
    for (const [name, { inFlight, items, prioritized, ready }] of queues) { if ($$guard.signal[0] !== 0) $$guard.stop();
      for (const item of items.values()) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.add(name, item); }
      for (const { item } of inFlight.values()) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.delivered.add(item); }
      for (const { values } of [ready, ...prioritized.values()]) { if ($$guard.signal[0] !== 0) $$guard.stop();
        for (const [position, id] of values) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.positions.set(id, position); }
      }
    }
  } finally { $$guard.depth--; } }
  add(name, item) { $$enter(); try {
    const ids = this.#ids.get(name) ?? new SortedKeys();
    this.#ids.set(name, ids);
    ids.add(item.id);
    this.#countFailed(name, item, 1);
  } finally { $$guard.depth--; } }
  delete(name, item) { $$enter(); try {
    const ids = this.#ids.get(name);
    ids?.delete(item.id);
    if (ids?.isEmpty) this.#ids.delete(name);
    this.#countFailed(name, item, -1);
  } finally { $$guard.depth--; } }
  /** Iterates over the IDs of a queue's items above \`after\`, in order. */
  getIds(name, after) { $$enter(); try {
    return this.#ids.get(name)?.from(after + 1) ?? [];
  } finally { $$guard.depth--; } }
  /** Returns the numbers of dead letters that come from this queue, and that are in it. */
  getFailedCounts(name) { $$enter(); try {
    return { failed: this.#failedByOrigin.get(name) ?? 0, deadLetters: this.#failedByQueue.get(name) ?? 0 };
  } finally { $$guard.depth--; } }
  #countFailed(name, { from }, change) { $$enter(); try {
    if (from === void 0) return;
    addTo(this.#failedByOrigin, from, change);
    addTo(this.#failedByQueue, name, change);
  } finally { $$guard.depth--; } }
};
function addTo(counts, name, change) { $$enter(); try {
  const count = (counts.get(name) ?? 0) + change;
  if (count > 0) counts.set(name, count);
  else counts.delete(name);
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/queue/queue-index.ts'],
  lines: `
- 8 8 8 8 8 10 10 12 13 14 15 15 18 19 20 22 23 24 25 26 27 28 29 30 31 32 34 35 36 37 38 39 41 42 43
44 45 46 46 49 50 51 51 54 55 56 58 59 60 61 62 63 65 66 67 67+68@7 69 65 -`,
};
