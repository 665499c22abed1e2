import { assertReceivedInOrder, type PositionedEvent } from 'decoraft/internal/testing';
import type { Change } from '../processes/journal.machine.js';
import { isCommand, isRead, type Recorded } from '../processes/calls.js';
import type { ChangeLog } from './change-log.js';

/** History of one subscription. */
interface SubscriptionHistory {
  readonly client: string;
  readonly key: string;
  readonly name: string;
  readonly requestedAt: number;
  /** Time at which the group confirmed the subscription. */
  confirmedAt: number | undefined;
  stoppedAt: number | undefined;
  hasEnded: boolean;
  readonly receivedEvents: { readonly change: Change; readonly at: number }[];
}

/**
 * Checks that every subscription received each change of its key once, in order and without a gap. The first
 * version must lie between what the client had seen before it subscribed and what it saw after the
 * confirmation. If neither side ended the subscription, it must include the last change.
 */
export function eventFaults(history: readonly Recorded[], changeLog: ChangeLog): readonly string[] {
  const calls = callsByClientAndKey(history);
  return subscriptionsIn(history).flatMap((subscription): readonly string[] => {
    const { client, receivedEvents, key, name, stoppedAt } = subscription;
    const { min, max } = getBounds(calls.get(formatLocation(client, key)) ?? [], subscription);
    const first = receivedEvents[0]?.change.version ?? Infinity;
    if (first <= min) return [`${name} received version ${first} of ${key}, which predates its subscription`];
    const late = receivedEvents.filter(({ at }) => stoppedAt !== undefined && at > stoppedAt);
    if (late.length > 0) return [`${name} received ${late.length} events of ${key} after it was stopped`];
    try {
      assertReceivedInOrder(
        {
          name,
          after: { index: Math.min(first - 1, max), ordinal: Infinity },
          received: receivedEvents.map(({ change }) => asEvent(change)),
          ...(isLive(subscription) && { through: { index: Infinity, ordinal: 0 } }),
        },
        changeLog.of(key).map(asEvent),
      );
      return [];
    } catch (broken) {
      return [`${String(broken)}, counted in versions of ${key}`];
    }
  });
}

/** Number of subscriptions, and of those that lasted to the end. */
export function countSubscriptions(history: readonly Recorded[]): {
  readonly all: number;
  readonly live: number;
} {
  const all = subscriptionsIn(history);
  return { all: all.length, live: all.filter(isLive).length };
}

function isLive({ hasEnded, confirmedAt, stoppedAt }: SubscriptionHistory): boolean {
  return !hasEnded && stoppedAt === undefined && confirmedAt !== undefined;
}

function subscriptionsIn(history: readonly Recorded[]): readonly SubscriptionHistory[] {
  const recorded = new Map<string, SubscriptionHistory>();
  for (const { input, invoked, outcome, process } of history) {
    if (input.kind === 'listen') {
      const confirmedAt = outcome.kind === 'returned' ? outcome.at.sequence : undefined;
      const { key, subscription: name } = input;
      const requestedAt = invoked.sequence;
      const fresh = {
        client: process,
        key,
        name,
        requestedAt,
        confirmedAt,
        stoppedAt: undefined,
        hasEnded: false,
      };
      recorded.set(name, { ...fresh, receivedEvents: [] });
      continue;
    }
    if (!('subscription' in input)) continue;
    const subscription = recorded.get(input.subscription);
    if (!subscription) continue;
    if (input.kind === 'received')
      subscription.receivedEvents.push({ change: input.change, at: invoked.sequence });
    if (input.kind === 'stop') subscription.stoppedAt = invoked.sequence;
    if (input.kind === 'ended') subscription.hasEnded = true;
  }
  return [...recorded.values()];
}

/**
 * The version that the client had certainly seen before it subscribed, and the one it saw after the
 * confirmation. The subscription started in between.
 */
function getBounds(
  calls: readonly Recorded[],
  { requestedAt, confirmedAt = Infinity }: SubscriptionHistory,
): { readonly min: number; readonly max: number } {
  let min = 0;
  let max = Infinity;
  for (const { input, invoked, outcome } of calls) {
    if (outcome.kind !== 'returned' || !outcome.output) continue;
    const { version } = outcome.output;
    if (outcome.at.sequence < requestedAt) min = Math.max(min, version);
    // Local reads may be stale, so they cannot serve as the upper bound here.
    const isLocal = input.kind === 'read' && input.level === 'local';
    if (invoked.sequence < confirmedAt || isLocal) continue;
    const isOwnChange = 'isDone' in outcome.output && outcome.output.isDone;
    max = Math.min(max, isOwnChange ? version - 1 : version);
  }
  return { min, max };
}

function callsByClientAndKey(history: readonly Recorded[]): ReadonlyMap<string, readonly Recorded[]> {
  const calls = new Map<string, Recorded[]>();
  for (const operation of history) {
    if (!isCommand(operation) && !isRead(operation)) continue;
    const place = formatLocation(operation.process, operation.input.key);
    const known = calls.get(place);
    if (known) known.push(operation);
    else calls.set(place, [operation]);
  }
  return calls;
}

function formatLocation(client: string, key: string): string {
  return `${client} ${key}`;
}

function asEvent(change: Change): PositionedEvent {
  return { position: { index: change.version, ordinal: 0 }, value: change };
}
