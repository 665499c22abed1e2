// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 860e43db1971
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
// ../support/checks.ts

// ../support/checks.ts
var MAX_KEY_LENGTH = 1024;
function checkKey(key) { $$enter(); try {
  if (key.length <= MAX_KEY_LENGTH) return;
  throw new DecoraftError(
    "InvalidArgument",
    \`key must have at most \${MAX_KEY_LENGTH} characters, got \${key.length}\`
  );
} finally { $$guard.depth--; } }
;
function isSameData(left, right) { $$enter(); try {
  if (left === right) return true;
  if (typeof left !== typeof right) return false;
  return canonicalKey(left) === canonicalKey(right);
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
function getPageKeys(sorted, options) { $$enter(); try {
  const { after, prefix = "" } = options;
  const count = getPageLimit(options) + 1;
  const begin = after !== void 0 && after > prefix ? after : prefix;
  const keys = [];
  for (const key of sorted.from(begin)) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (keys.length === count || !key.startsWith(prefix)) break;
    if (after === void 0 || key > after) keys.push(key);
  }
  return keys;
} finally { $$guard.depth--; } }
;
`,
  sources: ['packages/collections/src/support/checks.ts'],
  lines: `
- - - 18 21 22 23 24 25 26 27 21 33 34 36 37 38 33 50 51 54+55@18+56@28+57@37+58@55 59 60 61 62 63 64
65 66 67 54 70 71 72 73 74 75 76 70 79+80@21+81@29+82@38 83 84 85 86 87 89 90 91 92 93 79 -`,
};
