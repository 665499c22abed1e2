import { beforeEach, describe, expect, it } from 'vitest';
import { DecoraftError } from '../../../src/toolkit/base/index.js';
import type { SubscriptionStatus } from '../../../src/toolkit/client/index.js';
import { ClientSubscription } from '../../../src/toolkit/client/events/subscription.js';
import type { EventPosition } from '../../../src/toolkit/protocol/index.js';

const at = (index: number, ordinal = 0): EventPosition => ({ index, ordinal });
const nextTurn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve));
const overflow = new DecoraftError('SubscriptionOverflow', 'too slow');

let subscription: ClientSubscription;
let received: unknown[];
let reported: unknown[];
let resumed: number;
let urgent: number;

beforeEach(() => {
  received = [];
  reported = [];
  resumed = 0;
  urgent = 0;
  subscription = new ClientSubscription({
    unsubscribe: () => Promise.resolve(),
    acknowledge: async () => undefined,
    resume: () => void resumed++,
    report: (thrown) => void reported.push(thrown),
    consumed: (consumer, isMuch) => {
      if (!isMuch) return;
      urgent++;
      consumer.markAcknowledged();
    },
  });
  subscription.markRegistered(7 as never);
});

const push = (position: EventPosition, value: unknown, bytes = 1): void =>
  subscription.push({ position, bytes, value: () => value });
async function read(): Promise<void> {
  for await (const value of subscription) received.push(value);
}
const listen = (): void => void read();

describe('a subscription (C41)', () => {
  it('delivers each event once, however often a new leader sends it', async () => {
    listen();
    for (const position of [at(3), at(3, 1), at(3), at(3, 1), at(5), at(4)]) {
      push(position, `${position.index}.${position.ordinal}`);
    }
    await nextTurn();
    expect(received).toEqual(['3.0', '3.1', '5.0']);
    expect([subscription.received, subscription.consumed]).toEqual([at(5), at(5)]);
  });

  it('leaves events on the cluster when its queue is full, and fetches them later without a gap', async () => {
    const total = 5_000;
    const sendFrom = (first: number): void => {
      for (let index = first; index <= total; index++) push(at(index), index);
    };
    sendFrom(1);
    const kept = subscription.received.index;
    expect(kept).toBeLessThan(total);
    listen();
    await nextTurn();
    expect(received).toHaveLength(kept);
    expect(resumed).toBe(1);
    sendFrom(kept + 1);
    await nextTurn();
    expect(received).toEqual(Array.from({ length: total }, (_, number) => number + 1));
  });

  it('that overflows delivers the events received before, then its error', async () => {
    push(at(1), 'a');
    push(at(2), 'b');
    subscription.end(overflow);
    push(at(3), 'after the end');
    await expect(read()).rejects.toBe(overflow);
    expect(received).toEqual(['a', 'b']);
    expect(await subscription.ended).toBe(overflow);
  });

  it('delivers one event at a time to a slow loop, and acknowledges it when the loop continues', async () => {
    for (let index = 1; index <= 3; index++) push(at(index), index);
    const loop = subscription[Symbol.asyncIterator]();
    expect((await loop.next()).value).toBe(1);
    expect([subscription.consumed.index, subscription.received.index]).toEqual([0, 3]);
    expect((await loop.next()).value).toBe(2);
    expect(subscription.consumed).toEqual(at(1));
    await loop.return();
    expect(subscription.consumed).toEqual(at(1));
    expect(subscription.status).toEqual({ kind: 'ended', reason: undefined });
  });

  it('acknowledges at once after many events or many bytes', async () => {
    listen();
    for (let index = 1; index <= 255; index++) push(at(index), index);
    await nextTurn();
    expect(urgent).toBe(0);
    push(at(256), 256);
    await nextTurn();
    expect(urgent).toBe(1);
    push(at(257), 'large', 256 * 1024);
    await nextTurn();
    expect(urgent).toBe(2);
  });
});

describe('the status of a subscription', () => {
  const kinds = (notifications: readonly SubscriptionStatus[]): readonly string[] =>
    notifications.map(({ kind }) => kind);

  it('shows whether a leader delivers and finally why it ended', () => {
    const notifications: SubscriptionStatus[] = [];
    subscription.onStatusChanged((status) => notifications.push(status));
    expect(subscription.status).toEqual({ kind: 'resuming' });
    for (const isLive of [true, true, false, false, true]) subscription.setLive(isLive);
    subscription.end(overflow);
    subscription.setLive(true);
    expect(kinds(notifications)).toEqual(['live', 'resuming', 'live', 'ended']);
    expect(subscription.status).toEqual({ kind: 'ended', reason: overflow });
  });

  it('reaches no removed listener; a listener that throws does not affect others', () => {
    const notifications: SubscriptionStatus[] = [];
    const failure = new Error('a listener');
    const leave = subscription.onStatusChanged((status) => notifications.push(status));
    subscription.onStatusChanged(() => {
      throw failure;
    });
    subscription.setLive(true);
    leave();
    subscription.setLive(false);
    expect(kinds(notifications)).toEqual(['live']);
    expect(reported).toEqual([failure, failure]);
  });

  it('is a loop that starts with the current status, skips to the latest and ends after ended', async () => {
    const notifications: SubscriptionStatus[] = [];
    const reading = (async () => {
      for await (const status of subscription.statusChanges()) notifications.push(status);
    })();
    await nextTurn();
    subscription.setLive(true);
    await nextTurn();
    subscription.setLive(false);
    subscription.setLive(true);
    await subscription.close();
    await reading;
    expect(kinds(notifications)).toEqual(['resuming', 'live', 'ended']);
  });

  it('is a loop that a signal can end', async () => {
    const controller = new AbortController();
    const reading = (async () => {
      for await (const _ of subscription.statusChanges({ signal: controller.signal })) void _;
    })();
    await nextTurn();
    controller.abort(new Error('enough'));
    await expect(reading).rejects.toThrow('enough');
  });
});

it('two loops over one subscription share its events, and both continue', async () => {
  const [one, two] = [subscription[Symbol.asyncIterator](), subscription[Symbol.asyncIterator]()];
  const nexts = [one.next(), two.next()];
  await nextTurn();
  push(at(1), 'a');
  push(at(2), 'b');
  const values = (await Promise.all(nexts)).map(({ value }) => String(value));
  expect(new Set(values)).toEqual(new Set(['a', 'b']));
});
