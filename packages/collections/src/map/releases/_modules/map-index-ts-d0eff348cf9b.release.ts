// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 826304f81e98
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
// map-index.ts
function describeEntry(key, { expiry, owner, value, version }) { $$enter(); try {
  const isEphemeral = owner !== void 0;
  return { key, value, version, ...expiry && { expiresAtMs: expiry.expiresAtMs }, isEphemeral };
} finally { $$guard.depth--; } }
;
var MAX_ENTRIES = 1e6;
function checkTtl(ttlMs) { $$enter(); try {
  if (ttlMs === void 0 || Number.isFinite(ttlMs) && ttlMs > 0) return;
  throw new DecoraftError2("InvalidArgument", \`ttlMs must be a number above 0, got \${ttlMs}\`);
} finally { $$guard.depth--; } }
;
function assertEntryLimit(count) { $$enter(); try {
  if (count < MAX_ENTRIES) return;
  throw new DecoraftError2("Overloaded", \`the map is full (\${MAX_ENTRIES} entries)\`);
} finally { $$guard.depth--; } }
;
var MAX_WATCHES = 1e4;
var WatchedPrefixes = class {
  static {
    __name(this, "WatchedPrefixes");
  }
  /** Number of watches by prefix. */
  #counts = /* @__PURE__ */ $$nest(() => (new Map()));
  reset(watches) { $$enter(); try {
    this.#counts.clear();
    for (const { prefix } of watches) { if ($$guard.signal[0] !== 0) $$guard.stop(); this.added(prefix); }
  } finally { $$guard.depth--; } }
  added(prefix) { $$enter(); try {
    this.#counts.set(prefix, (this.#counts.get(prefix) ?? 0) + 1);
  } finally { $$guard.depth--; } }
  removed(prefix) { $$enter(); try {
    const left = (this.#counts.get(prefix) ?? 0) - 1;
    if (left > 0) this.#counts.set(prefix, left);
    else this.#counts.delete(prefix);
  } finally { $$guard.depth--; } }
  /**
   * Returns the watched prefixes of \`key\`, shortest first. Checks all watched prefixes or all prefixes of the
   * key, whichever are fewer.
   */
  of(key) { $$enter(); try {
    if (this.#counts.size === 0) return [];
    if (this.#counts.size > key.length) {
      const all = Array.from({ length: key.length + 1 }, (_, length) => { $$enter(); try { return key.slice(0, length); } finally { $$guard.depth--; } });
      return all.filter((prefix) => { $$enter(); try { return this.#counts.has(prefix); } finally { $$guard.depth--; } });
    }
    const found = [...this.#counts.keys()].filter((prefix) => { $$enter(); try { return key.startsWith(prefix); } finally { $$guard.depth--; } });
    return found.toSorted((left, right) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return left.length - right.length; });
  } finally { $$guard.depth--; } }
};
var RESERVED_WATCHES = 100;
function assertWatchLimit(watches, session) { $$enter(); try {
  if (watches.size < MAX_WATCHES) return;
  let count = 0;
  for (const watch of watches.values()) { if ($$guard.signal[0] !== 0) $$guard.stop(); if (watch.session === session) count++; }
  if (count < RESERVED_WATCHES) return;
  throw new DecoraftError2("Overloaded", \`too many prefix subscriptions: the map allows \${MAX_WATCHES}\`);
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/map/map-index.ts'],
  lines: `
- 78 79 80 81 78 84 87 88 89 90 87 93 94 95 96 93 106 112 112 112 112 112 114 116 117 118 119 121 122
123 125 126 127 127+128@9 129 129 129 129 129 135 136 137 138 139 140 141 144 145 146 149 152 153 154
155 156 157 158 152 -`,
};
