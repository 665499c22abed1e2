// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: b2743478c660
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
//|       "machine": "Configuration",
//|       "source": "packages/decoraft/src/service/standard/configuration.machine.ts",
//|       "version": 1,
//|       "operations": [
//|         { "id": 3482379721, "kind": "qry", "signature": "members(): GroupMember[]" },
//|         { "id": 3728703864, "kind": "qry", "signature": "sessions(question?: SessionsQuestion): SessionsPage" },
//|         { "id": 4106632623, "kind": "qry", "signature": "subscriptions(question?: SubscriptionsQuestion): SubscriptionCounts" },
//|         { "id": 1954828163, "kind": "qry", "signature": "namedSubscriptions(): NamedSubscriptionRecord[]" },
//|         { "id": 815348111, "kind": "qry", "signature": "oldestEvent(subscription: string): OldestEventRecord | undefined" },
//|         { "id": 1684499264, "kind": "qry", "signature": "limits(): GroupLimits" },
//|         { "id": 997233313, "kind": "qry", "signature": "usage(principal?: string): UsageList" }
//|       ],
//|       "state": {},
//|       "types": {
//|         "EventSubscriptions": "{ machine: string; event: string; count: number }",
//|         "GroupLimits": "{ sessions: number; cachedReplies: number; cachedReplyBytes: number; subscriptions: number; pendingEvents: number; pendingEventBytes: number; timers: number; messages: number; messageBytes: number }",
//|         "GroupMember": "{ id: string; address: string; role: MemberRole }",
//|         "MemberRole": "'voter' | 'learner' | 'joining' | 'leaving'",
//|         "NamedSubscriptionRecord": "{ name: string; machine: string; events: { id: number; name: string }[]; whenFull: WhenFull; hasOverflowed: boolean; consumers: number; acknowledged?: string; pendingEvents: number; pendingBytes: number; oldestTimeMs?: number; usedFraction: number }",
//|         "OldestEventRecord": "{ position: string; name: string; timeMs: number; parameters: string; value: string }",
//|         "SessionRecord": "{ id: number; principal?: string; timeoutMs: number; keptReplies: number; keptReplyBytes: number; subscriptions: number; pendingEvents: number }",
//|         "SessionsPage": "{ count: number; sessions: SessionRecord[]; hasMore: boolean }",
//|         "SessionsQuestion": "{ after?: number; principal?: string; limit?: number }",
//|         "SubscriptionCounts": "{ count: number; events: EventSubscriptions[] }",
//|         "SubscriptionsQuestion": "{ session?: number }",
//|         "UsageList": "{ users: UsageRecord[]; isComplete: boolean }",
//|         "UsageRecord": "{ principal: string; entities: number; storedBytes: number; machineBytes: number; keyBytes: number; timers: number; messages: number }",
//|         "WhenFull": "'refuse' | 'end'"
//|       },
//|       "code": {
//|         "id": "27c223a593c0",
//|         "release": 3,
//|         "fingerprint": {
//|           "hooks": "e281717651d9",
//|           "bundle": "50ca85d7045a"
//|         },
//|         "queries": "5f3083af69f8",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

// Inputs: 73f337f56890
// prettier-ignore
import { callGuard as $$guard } from '../../../../base/index.js';
// prettier-ignore
import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from '../../../../state-machine/index.js';
// prettier-ignore
import { compareText, DecoraftError } from '../../../../base/index.js';
// prettier-ignore
import { qry, StateMachine } from '../../../../state-machine/index.js';
// prettier-ignore
let $$class;
// prettier-ignore
const $$release: $$Release = { id: '27c223a593c0', load: () => ($$class ??= $$load()) };
// prettier-ignore
export default $$release;

// prettier-ignore
function $$load() {
const $$script = {
  release: 3,
  variables: { $$guard, compareText, DecoraftError, qry, StateMachine },
  realm: { version: 1 },
  code: `\
const $$enter = () => {
  if (++$$guard.depth > $$guard.maxDepth || $$guard.signal[0] !== 0)
    try { $$guard.stop(); } finally { $$guard.depth--; }
};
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

// configuration.machine.ts
var PAGE_LIMIT = 1e3;
var HOLDINGS = ["storedBytes", "machineBytes", "keyBytes", "entities", "timers", "messages"];
var USERS_PER_HOLDING = 20;
var Configuration = class extends StateMachine {
  static {
    __name(this, "Configuration");
  }
  /** It has no commands. */
  static $withoutRollback = true;
  static roles = ["decoraft:admin"];
  #group;
  constructor(group) { $$enter(); try {
    super();
    this.#group = group;
  } finally { $$guard.depth--; } }
  members() { $$enter(); try {
    return this.#group.members();
  } finally { $$guard.depth--; } }
  sessions(question = {}) { $$enter(); try {
    const { after = 0, limit = PAGE_LIMIT, principal } = question;
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_LIMIT) {
      throw new DecoraftError(
        "InvalidArgument",
        \`limit must be an integer from 1 to \${PAGE_LIMIT}, got \${limit}\`
      );
    }
    const { sessions } = this.#group.replica;
    const alive = principal === void 0 ? [...sessions.alive()] : sessions.ofPrincipal(principal);
    const following = alive.filter(({ id }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return id > after; }).toSorted((left, right) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return left.id - right.id; });
    return {
      count: alive.length,
      sessions: following.slice(0, limit).map((session) => { $$enter(); try { return this.toRecord(session); } finally { $$guard.depth--; } }),
      hasMore: following.length > limit
    };
  } finally { $$guard.depth--; } }
  subscriptions(question = {}) { $$enter(); try {
    const { machines, subscriptions } = this.#group.replica;
    const known = new Map(Array.from(machines.registered(), (machine) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return [machine.id, machine]; }));
    const counts = subscriptions.counts(question.session);
    return {
      count: counts.reduce((sum, { count }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return sum + count; }, 0),
      events: counts.map((one) => { $$enter(); try { return toEvent(one, known.get(one.machine)); } finally { $$guard.depth--; } }).toSorted(
        (left, right) => { $$enter(); try { return compareText(left.machine, right.machine) || compareText(left.event, right.event); } finally { $$guard.depth--; } }
      )
    };
  } finally { $$guard.depth--; } }
  namedSubscriptions() { $$enter(); try {
    return this.#group.replica.named.list();
  } finally { $$guard.depth--; } }
  oldestEvent(subscription) { $$enter(); try {
    return this.#group.replica.named.describeOldest(subscription);
  } finally { $$guard.depth--; } }
  limits() { $$enter(); try {
    return this.#group.replica.limits.current;
  } finally { $$guard.depth--; } }
  usage(principal) { $$enter(); try {
    if (principal !== void 0) return { users: [this.toUsage(principal)], isComplete: true };
    const { isComplete, users } = this.#group.replica.quotas.listUsers();
    const records = Array.from(users, (user) => { $$enter(); try { return this.toUsage(user); } finally { $$guard.depth--; } });
    const largest = HOLDINGS.flatMap(
      (holding) => { $$enter(); try { return records.filter((record) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return record[holding] > 0; }).toSorted((left, right) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return right[holding] - left[holding]; }).slice(0, USERS_PER_HOLDING); } finally { $$guard.depth--; } }
    );
    return { users: [...new Set(largest)], isComplete };
  } finally { $$guard.depth--; } }
  toUsage(principal) { $$enter(); try {
    const { quotas } = this.#group.replica;
    const amounts = HOLDINGS.map((holding) => { $$enter(); try { return [holding, quotas.getUsed(principal, holding)]; } finally { $$guard.depth--; } });
    return { principal, ...Object.fromEntries(amounts) };
  } finally { $$guard.depth--; } }
  toRecord({ id, principal, replies, replyBytes, timeoutMs }) { $$enter(); try {
    const subscriptions = [...this.#group.replica.subscriptions.ofSession(id)];
    return {
      id,
      ...principal && { principal: principal.id },
      timeoutMs,
      keptReplies: replies.size,
      keptReplyBytes: replyBytes,
      subscriptions: subscriptions.length,
      pendingEvents: subscriptions.reduce((sum, { pendingCount }) => { if ($$guard.signal[0] !== 0) $$guard.stop(); return sum + pendingCount; }, 0)
    };
  } finally { $$guard.depth--; } }
};
__decorateClass([
  qry
], Configuration.prototype, "members", 1);
__decorateClass([
  qry
], Configuration.prototype, "sessions", 1);
__decorateClass([
  qry
], Configuration.prototype, "subscriptions", 1);
__decorateClass([
  qry({ roles: ["decoraft:backend"] })
], Configuration.prototype, "namedSubscriptions", 1);
__decorateClass([
  qry
], Configuration.prototype, "oldestEvent", 1);
__decorateClass([
  qry
], Configuration.prototype, "limits", 1);
__decorateClass([
  qry
], Configuration.prototype, "usage", 1);
function toEvent({ count, machine, operation }, known) { $$enter(); try {
  const event = known?.operations.get(operation)?.name ?? \`#\${operation}\`;
  return { machine: known?.name ?? \`#\${machine}\`, event, count };
} finally { $$guard.depth--; } }
;
return Configuration;`,
  sources: ['packages/decoraft/src/service/standard/configuration.machine.ts'],
  lines: `
- - - - - - - - - - - - - - - - - 24 25 26 71 71 71 71 71 73 74 76 78 79 80 81 87 88 89 96 97 98 99 100
101 102 103 104 105 106 107 108 109 110 111 112 115 116 117 118 119 120 121+122@20+123@131 124 125 126
127 130 131 132 135 136 137 140 141 142 145 146 147 148 149 149+150@45+151@52+152@149+153@264 154 155
156 158 159 160 161 162 164 165 166 167 168 169 170 171 172 173 174 175 176 87 87 87+71@3+87@16 96 96
96+71@3+96@16 115 115 115+71@3+115@16 130 130 130+71@3+130@16 135 135 135+71@3+135@16 140 140 140+71@3+140@16
145 145 145+71@3+145@16 178+179@17+180@48+181@55 182 183 184 178 -`,
};

return $$define($$run($$script), `
machine Configuration
qry members(): GroupMember[]
qry sessions(question?: SessionsQuestion): SessionsPage
qry subscriptions(question?: SubscriptionsQuestion): SubscriptionCounts
qry namedSubscriptions(): NamedSubscriptionRecord[]
qry oldestEvent(subscription: string): OldestEventRecord | undefined
qry limits(): GroupLimits
qry usage(principal?: string): UsageList
type EventSubscriptions = { machine: string; event: string; count: number }
type GroupLimits = { sessions: number; cachedReplies: number; cachedReplyBytes: number; subscriptions: number;
  pendingEvents: number; pendingEventBytes: number; timers: number; messages: number; messageBytes: number }
type GroupMember = { id: string; address: string; role: MemberRole }
type MemberRole = "voter" | "learner" | "joining" | "leaving"
type NamedSubscriptionRecord = { name: string; machine: string; events: { id: number; name: string }[];
  whenFull: WhenFull; hasOverflowed: boolean; consumers: number; acknowledged?: string; pendingEvents: number;
  pendingBytes: number; oldestTimeMs?: number; usedFraction: number }
type OldestEventRecord = { position: string; name: string; timeMs: number; parameters: string; value: string }
type SessionRecord = { id: number; principal?: string; timeoutMs: number; keptReplies: number;
  keptReplyBytes: number; subscriptions: number; pendingEvents: number }
type SessionsPage = { count: number; sessions: SessionRecord[]; hasMore: boolean }
type SessionsQuestion = { after?: number; principal?: string; limit?: number }
type SubscriptionCounts = { count: number; events: EventSubscriptions[] }
type SubscriptionsQuestion = { session?: number }
type UsageList = { users: UsageRecord[]; isComplete: boolean }
type UsageRecord = { principal: string; entities: number; storedBytes: number; machineBytes: number;
  keyBytes: number; timers: number; messages: number }
type WhenFull = "refuse" | "end"
`, {
  code: {
    id: '27c223a593c0',
    release: 3,
    fingerprint: {
      hooks: 'e281717651d9',
      bundle: '50ca85d7045a',
    },
  },
  takesArguments: true,
});
}
