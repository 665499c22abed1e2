// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: a166ff629c20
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
// locks-dashboard.ts
var AWAITED = "w";
var OTHER = "x";
var locksDashboard = createDashboard({
  title: "Locks",
  description: "Locks that are held or awaited, those with waiters first.",
  metrics: {
    granted: { name: "decoraft_lock_holders", help: "Requests that hold their locks.", title: "Held" },
    waiting: { name: "decoraft_lock_waiters", help: "Requests that wait for a lock.", title: "Waiting" }
  },
  housekeeping: { register: true, unregister: true },
  async *survey(locks) { if ($$guard.signal[0] !== 0) $$guard.stop();
    yield { name: "", values: await locks.countRequests() };
  },
  async page(locks, request) { if ($$guard.signal[0] !== 0) $$guard.stop();
    const [name, rest] = request.path;
    if (name === void 0) return listLocks(locks, request);
    return rest === void 0 ? showLock(locks, name, request) : void 0;
  }
});
async function listLocks(locks, { after, limit, search }) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const rows = [];
  let hasMore = false;
  for (const part of after?.startsWith(OTHER) ? [OTHER] : [AWAITED, OTHER]) { if ($$guard.signal[0] !== 0) $$guard.stop();
    if (hasMore) break;
    const start = after?.startsWith(part) ? after.slice(1) : void 0;
    const page = await locks.listLocks(part === AWAITED, { after: start, limit, search });
    rows.push(...$$spread([...page.summaries.map((lock) => { $$enter(); try { return toRow(lock, part); } finally { $$guard.depth--; } })]));
    ({ hasMore } = page);
  }
  return {
    table: {
      columns: {
        name: { title: "Lock" },
        holder: { title: "Holder", type: "session" },
        sinceMs: { title: "Acquired", type: "time" },
        token: { title: "Token", type: "count" },
        waiting: { title: "Waiting", type: "count", tone: "warn" }
      },
      rows,
      hasMore,
      isSearchable: true,
      empty: "No lock is held."
    }
  };
}
;
function toRow({ holder, name, waiting }, part) { $$enter(); try {
  const values = { name, holder: holder?.session, sinceMs: holder?.sinceMs, token: holder?.token, waiting };
  return { key: \`\${part}\${name}\`, path: [name], values };
} finally { $$guard.depth--; } }
;
async function showLock(locks, name, { after, limit }) { if ($$guard.signal[0] !== 0) $$guard.stop();
  const skip = Number(after) || 0;
  const { holder, waiting } = await locks.getLock(name);
  const rows = (await locks.listWaiting(name, skip, limit)).map(({ names, session }, at) => { $$enter(); try {
    const place = skip + at + 1;
    const others = names.filter((other) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return other !== name; });
    return { key: String(place), values: { session, place, others: others.join(", ") || void 0 } };
  } finally { $$guard.depth--; } });
  return {
    facts: [
      {
        title: "State",
        type: "state",
        tones: { held: "good" },
        value: holder ? "held" : waiting > 0 ? "reserved" : "free"
      },
      { title: "Holder", type: "session", value: holder?.session },
      { title: "Acquired", type: "time", value: holder?.sinceMs },
      { title: "Fencing token", type: "count", value: holder?.token },
      { title: "Waiting", type: "count", value: waiting }
    ],
    table: {
      columns: {
        session: { title: "Waiter", type: "session" },
        others: { title: "Also waits for" },
        place: { title: "Place", type: "count" }
      },
      rows,
      hasMore: skip + rows.length < waiting,
      empty: "No client waits for this lock."
    }
  };
}
;
`,
  sources: ['packages/collections/src/locks/locks-dashboard.ts'],
  lines: `
- 12 13 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 34+35@25+36@32+37@58 38 39 40 41 42 43 44
45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 34 64 65 66 67 64 69+70@24+71@31+72@37+73@55 74
75 76 77 78 79 80 81 82 83 84 85 86 87 88 89 90 91 92 93 94 95 96 97 98 99 100 101 102 103 104 105 69
-`,
};
