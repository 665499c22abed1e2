import { SUBSCRIPTIONS_NAME } from '../../toolkit/protocol/index.js';
import type { Feature, GroupStatus, Metrics } from '../../toolkit/server/index.js';
import { SubscriptionsMachine } from './named-calls.js';
import { NamedSubscriptions } from './named-subscriptions.js';

/** The thresholds of the shipped alert for named subscriptions. */
const HIGH_LAG = { ageMs: 300_000, usedFraction: 0.5 } as const;

/** Keeps the events of a `NamedSubscription` until its consumer has handled them. */
export const eventExport: Feature = {
  name: NamedSubscriptions.feature,
  state: NamedSubscriptions,
  machines: new Map([[SUBSCRIPTIONS_NAME, new SubscriptionsMachine()]]),
  attach: (group) => ({ findProblems: () => findLagging(group), measure: (out) => measure(out, group) }),
};

function findLagging({ node, replica }: GroupStatus): readonly string[] {
  const nowMs = node?.logClock.now() ?? replica.time;
  return replica.features.named.list().flatMap((record) => {
    const { hasOverflowed, name, oldestTimeMs = nowMs, pendingEvents, usedFraction } = record;
    if (hasOverflowed) return `subscription ${name} has lost events; see Sessions`;
    const isBehind = nowMs - oldestTimeMs > HIGH_LAG.ageMs || usedFraction > HIGH_LAG.usedFraction;
    return isBehind ? `subscription ${name} lags by ${pendingEvents} events; see Sessions` : [];
  });
}

function measure(out: Metrics, { node, replica }: GroupStatus): void {
  const nowMs = node?.logClock.now() ?? replica.time;
  for (const { name, oldestTimeMs = nowMs, ...lag } of replica.features.named.list()) {
    const own = out.with({ subscription: out.mask(name) });
    const ageSeconds = Math.max(0, nowMs - oldestTimeMs) / 1_000;
    own.gauge('decoraft_named_subscription_lag_events', 'Unacknowledged events.', lag.pendingEvents);
    own.gauge('decoraft_named_subscription_lag_bytes', 'Size of unacknowledged events.', lag.pendingBytes);
    own.gauge('decoraft_named_subscription_lag_seconds', 'Age of the oldest of them.', ageSeconds);
    own.gauge('decoraft_named_subscription_used_ratio', 'Used part of the nearer limit.', lag.usedFraction);
    own.gauge('decoraft_named_subscription_consumers', 'Active and waiting consumers.', lag.consumers);
    own.gauge('decoraft_named_subscription_overflowed', 'Whether it has lost events.', lag.hasOverflowed);
  }
}
