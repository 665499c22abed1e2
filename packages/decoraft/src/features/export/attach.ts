import { type Finding, SUBSCRIPTIONS_NAME } from '../../toolkit/protocol/index.js';
import type { Feature, GroupStatus, Metrics } from '../../toolkit/server/index.js';
import { SubscriptionsMachine } from './named-calls.js';
import { NamedSubscriptions } from './named-subscriptions.js';

/** A subscription lags from either limit on. */
const HIGH_LAG = { ageMs: 300_000, usedFraction: 0.5 } as const;

/** Keeps the events of a `NamedSubscription` until its consumer has handled them. */
export const eventExport: Feature = {
  name: NamedSubscriptions.feature,
  state: NamedSubscriptions,
  machines: new Map([[SUBSCRIPTIONS_NAME, new SubscriptionsMachine()]]),
  attach: (group) => ({ findProblems: () => findProblems(group), measure: (out) => measure(out, group) }),
};

function findProblems({ node, replica }: GroupStatus): readonly Finding[] {
  const nowMs = node?.logClock.now() ?? replica.time;
  const named = replica.get(NamedSubscriptions);
  return named.list().flatMap((record): Finding | [] => {
    const {
      hasOverflowed,
      name: subject,
      oldestTimeMs = nowMs,
      pendingBytes,
      pendingEvents,
      usedFraction,
      whenFull,
    } = record;
    if (hasOverflowed)
      return { code: 'export-overflowed', subject, message: `subscription ${subject} has lost events` };
    // Events rarely fill the limit of bytes exactly, so commands fail when one of the average size no longer fits.
    const lacksBytes = pendingBytes + pendingBytes / pendingEvents > named.share.pendingEventBytes;
    if (whenFull === 'refuse' && (usedFraction >= 1 || lacksBytes))
      return { code: 'export-full', subject, message: `subscription ${subject} is full, so commands fail` };
    const isBehind = nowMs - oldestTimeMs > HIGH_LAG.ageMs || usedFraction > HIGH_LAG.usedFraction;
    const message = `subscription ${subject} lags by ${pendingEvents} events`;
    return isBehind ? { code: 'export-lags', subject, message } : [];
  });
}

function measure(out: Metrics, { node, replica }: GroupStatus): void {
  const nowMs = node?.logClock.now() ?? replica.time;
  for (const { name, oldestTimeMs = nowMs, ...lag } of replica.features.named.list()) {
    const own = out.with({ subscription: out.mask(name) });
    const ageSeconds = Math.max(0, nowMs - oldestTimeMs) / 1_000;
    own.gauge('decoraft_named_subscription_lag_events', 'Unacknowledged events.', lag.pendingEvents);
    own.gauge('decoraft_named_subscription_lag_bytes', 'Size of unacknowledged events.', lag.pendingBytes);
    own.gauge('decoraft_named_subscription_lag_seconds', 'Age of the oldest pending event.', ageSeconds);
    own.gauge('decoraft_named_subscription_used_ratio', 'Fill level; 1 is full.', lag.usedFraction);
    own.gauge('decoraft_named_subscription_consumers', 'Active and standby consumers.', lag.consumers);
    own.gauge('decoraft_named_subscription_overflowed', 'Whether events were lost.', lag.hasOverflowed);
  }
}
