// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.
// Checksum: 3afbbe48b042
// @ts-nocheck
/* eslint-disable */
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
//|         { "id": 1684499264, "kind": "qry", "signature": "limits(): GroupLimits" }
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
//|         "WhenFull": "'refuse' | 'end'"
//|       },
//|       "code": {
//|         "id": "82b4c92d0f71",
//|         "release": 1,
//|         "fingerprint": {
//|           "hooks": "de08eab205a7"
//|         },
//|         "queries": "7e330322a090",
//|         "defers": []
//|       }
//|     }
//|   ]
//| }

import { defineOperations as $$define, type Release as $$Release } from '../../../../state-machine/index.js';
import { compareText, DecoraftError } from '../../../../base/index.js';
import { derived, qry, StateMachine } from '../../../../state-machine/index.js';

let $$class;
const $$release: $$Release = { id: '82b4c92d0f71', load: () => ($$class ??= $$load()) };
export default $$release;

// prettier-ignore
function $$load() {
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
var Configuration = class extends StateMachine {
  static {
    __name(this, "Configuration");
  }
  static roles = ["admin"];
  group;
  constructor(group) {
    super();
    this.group = group;
  }
  /** Nothing to compute: the group is passed to the constructor. */
  restored() {
  }
  members() {
    return this.group.members();
  }
  sessions(question = {}) {
    const { after = 0, limit = PAGE_LIMIT, principal } = question;
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_LIMIT) {
      throw new DecoraftError(
        "InvalidArgument",
        `limit must be an integer from 1 to ${PAGE_LIMIT}, got ${limit}`
      );
    }
    const { sessions } = this.group.replica;
    const alive = principal === void 0 ? [...sessions.alive()] : sessions.ofPrincipal(principal);
    const following = alive.filter(({ id }) => id > after).toSorted((left, right) => left.id - right.id);
    return {
      count: alive.length,
      sessions: following.slice(0, limit).map((session) => this.toRecord(session)),
      hasMore: following.length > limit
    };
  }
  subscriptions(question = {}) {
    const { machines, subscriptions } = this.group.replica;
    const known = new Map(Array.from(machines.registered(), (machine) => [machine.id, machine]));
    const counts = subscriptions.counts(question.session);
    return {
      count: counts.reduce((sum, { count }) => sum + count, 0),
      events: counts.map((one) => toEvent(one, known.get(one.machine))).toSorted(
        (left, right) => compareText(left.machine, right.machine) || compareText(left.event, right.event)
      )
    };
  }
  namedSubscriptions() {
    return this.group.replica.named.list();
  }
  oldestEvent(subscription) {
    return this.group.replica.named.describeOldest(subscription);
  }
  limits() {
    return this.group.replica.limits.current;
  }
  toRecord({ id, principal, replies, replyBytes, timeoutMs }) {
    const subscriptions = [...this.group.replica.subscriptions.ofSession(id)];
    return {
      id,
      ...principal && { principal: principal.id },
      timeoutMs,
      keptReplies: replies.size,
      keptReplyBytes: replyBytes,
      subscriptions: subscriptions.length,
      pendingEvents: subscriptions.reduce((sum, { pendingCount }) => sum + pendingCount, 0)
    };
  }
};
__decorateClass([
  derived
], Configuration.prototype, "group", 2);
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
  qry({ roles: ["backend"] })
], Configuration.prototype, "namedSubscriptions", 1);
__decorateClass([
  qry
], Configuration.prototype, "oldestEvent", 1);
__decorateClass([
  qry
], Configuration.prototype, "limits", 1);
function toEvent({ count, machine, operation }, known) {
  const event = known?.operations.get(operation)?.name ?? `#${operation}`;
  return { machine: known?.name ?? `#${machine}`, event, count };
}
__name(toEvent, "toEvent");

return $$define(Configuration, `
machine Configuration
qry members(): GroupMember[]
qry sessions(question?: SessionsQuestion): SessionsPage
qry subscriptions(question?: SubscriptionsQuestion): SubscriptionCounts
qry namedSubscriptions(): NamedSubscriptionRecord[]
qry oldestEvent(subscription: string): OldestEventRecord | undefined
qry limits(): GroupLimits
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
type WhenFull = "refuse" | "end"
`, {
  code: {
    id: '82b4c92d0f71',
    release: 1,
    fingerprint: {
      hooks: 'de08eab205a7',
    },
  },
  takesArguments: true,
});
}
