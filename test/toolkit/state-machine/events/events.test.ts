import type { DecoraftError, Subscription, SubscriptionStatus } from 'decoraft/client';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

let cluster: VirtualCluster;

afterEach(() => cluster.close());

const upTo = (total: number): readonly number[] => Array.from({ length: total }, (_, at) => at + 1);

async function addMany(counter: CounterClient, times: number): Promise<void> {
  for (let sent = 0; sent < times; sent += 500) {
    const part = Math.min(500, times - sent);
    await cluster.during(Promise.all(Array.from({ length: part }, () => counter.add(1))));
  }
}

/** Collects `count` values of a loop, or all values. */
async function take(values: Subscription<number>, count: number): Promise<readonly number[]> {
  const taken: number[] = [];
  for await (const value of values) {
    taken.push(value);
    if (taken.length === count) break;
  }
  return taken;
}

describe('a subscription that is not consumed', () => {
  it(
    'does not delay others on the same connection, and receives all events when it is',
    { tags: 'slow' },
    async () => {
      cluster = await VirtualCluster.start();
      const client = await cluster.connect();
      const counter = new CounterClient(client, 'counter');
      const slow = counter.onChanged();
      await cluster.during(slow.ready);
      const received: number[] = [];
      await cluster.during(counter.onChanged((value) => received.push(value)));
      await addMany(counter, 10_000);
      await cluster.until('the other subscriber receives all events', () => received.length === 10_000);
      expect(slow.status.kind).toBe('live');
      expect(await cluster.during(take(slow, 10_000))).toEqual(upTo(10_000));
      expect(received).toEqual(upTo(10_000));
    },
  );

  it(
    "ends on all replicas with the same reason if the group's limit is exceeded; other subscriptions continue",
    { tags: 'slow' },
    async () => {
      cluster = await VirtualCluster.start({}, { limits: () => ({ pendingEvents: 1_000 }) });
      const counter = new CounterClient(await cluster.connect(), 'counter');
      const slow = counter.onChanged();
      await cluster.during(slow.ready);
      const received: number[] = [];
      const stop = await cluster.during(counter.onChanged((value) => received.push(value)));
      // Publishes many times the limit: a subscriber that keeps up stays subscribed between its
      // acknowledgements.
      await addMany(counter, 6_000);
      await cluster.until('the other subscriber receives all events', () => received.length === 6_000);
      await cluster.until('the slow one has ended', () => slow.status.kind === 'ended');
      const status = slow.status as SubscriptionStatus & { kind: 'ended' };
      expect(status.reason?.code).toBe('SubscriptionOverflow');
      const consumed: number[] = [];
      const reading = (async () => {
        for await (const value of slow) consumed.push(value);
      })();
      const error = await cluster.during(
        reading.then(
          () => undefined,
          (thrown: DecoraftError) => thrown,
        ),
      );
      expect(error?.code).toBe('SubscriptionOverflow');
      // Events before the end are delivered in order and without a gap.
      expect(consumed).toEqual(upTo(consumed.length));
      expect(stop.status.kind).toBe('live');
      expect(received).toEqual(upTo(6_000));
      const ids = ['a', 'b', 'c'];
      const applied = (): ReadonlySet<number> => new Set(ids.map((id) => cluster.node(id).appliedIndex));
      await cluster.until('all have applied all', () => applied().size === 1);
      expect(new Set(ids.map((id) => cluster.node(id).stateHash)).size).toBe(1);
    },
  );
});

describe('acknowledgements', () => {
  it('of many sessions share a log entry, and are written rarely', async () => {
    cluster = await VirtualCluster.start();
    const users = await Promise.all(
      upTo(20).map(async () => new CounterClient(await cluster.connect(), 'counter')),
    );
    const received = new Map<CounterClient, number>();
    for (const user of users) {
      await cluster.during(user.onChanged((value) => received.set(user, value)));
    }
    const [writer] = users;
    if (!writer) throw new Error('nobody');
    await cluster.pass(3_000);
    const before = cluster.node('a').lastIndex;
    for (let second = 1; second <= 5; second++) {
      await cluster.during(writer.add(1));
      await cluster.pass(1_000);
    }
    expect([...received.values()]).toEqual(users.map(() => 5));
    // Five commands, and at most one entry per 250 ms, instead of one for every session and heartbeat, which
    // would be a hundred.
    expect(cluster.node('a').lastIndex - before - 5).toBeLessThanOrEqual(25);
  });

  it('let replicas delete consumed events, and an idle cluster writes nothing to its log', async () => {
    cluster = await VirtualCluster.start();
    const counter = new CounterClient(await cluster.connect(), 'counter');
    await cluster.during(counter.onChanged(() => undefined));
    await addMany(counter, 1_000);
    await cluster.pass(3_000);
    const before = cluster.node('a').lastIndex;
    await cluster.pass(20_000);
    expect(cluster.node('a').lastIndex).toBe(before);
  });

  it('are forwarded by a follower for a client that reaches only this node', { tags: 'slow' }, async () => {
    cluster = await VirtualCluster.start({}, { limits: () => ({ pendingEvents: 600 }) });
    const leader = await cluster.leader();
    const door = ['a', 'b', 'c'].find((id) => id !== leader) ?? '';
    const { network } = cluster;
    const dial: typeof network.dial = (to, events, options) =>
      to === cluster.address(door)
        ? network.dial(to, events, options)
        : Promise.reject(new Error('no way there'));
    const counter = new CounterClient(await cluster.connect({ transport: { dial } }), 'counter');
    const received: number[] = [];
    const stop = await cluster.during(counter.onChanged((value) => received.push(value)));
    for (let round = 1; round <= 10; round++) {
      await addMany(counter, 300);
      await cluster.until('the events arrive', () => received.length === round * 300);
      // Acknowledgements travel to the leader through a slow route, while only half of the limit remains.
      await cluster.pass(500);
    }
    expect(stop.status.kind).toBe('live');
    expect(received).toEqual(upTo(3_000));
  });

  it('are repeated to the next leader if they were lost', { tags: 'slow' }, async () => {
    cluster = await VirtualCluster.start({}, { limits: () => ({ pendingEvents: 600 }) });
    const counter = new CounterClient(await cluster.connect(), 'counter');
    const received: number[] = [];
    const stop = await cluster.during(counter.onChanged((value) => received.push(value)));
    for (let round = 1; round <= 10; round++) {
      await addMany(counter, 500);
      await cluster.until('all events arrive', () => received.length === round * 500);
      const leader = await cluster.leader();
      await cluster.stopNode(leader);
      await cluster.leader();
      await cluster.startNode(leader);
      await cluster.until('it is served again', () => stop.status.kind === 'live');
      // There are no further events to acknowledge, so a heartbeat must repeat the lost acknowledgement.
      await cluster.pass(3_000);
    }
    expect(received).toEqual(upTo(5_000));
  });
});

describe('the status of a subscription', () => {
  it('is `resuming` without a leader, then `live`, and `ended` with the session', async () => {
    cluster = await VirtualCluster.start();
    const client = await cluster.connect();
    const counter = new CounterClient(client, 'counter');
    const notifications: SubscriptionStatus['kind'][] = [];
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.until('it is live', () => stop.status.kind === 'live');
    stop.onStatusChanged(({ kind }) => notifications.push(kind));
    const leader = await cluster.leader();
    await cluster.stopNode(leader);
    await cluster.until('it is resuming', () => notifications.length >= 1);
    await cluster.leader();
    await cluster.until('it is live again', () => notifications.length >= 2);
    await cluster.startNode(leader);
    await cluster.during(client.close());
    // The leader may change again when the first one restarts.
    expect([...notifications.slice(0, 2), notifications.at(-1)]).toEqual(['resuming', 'live', 'ended']);
    expect(stop.status).toEqual({ kind: 'ended', reason: undefined });
  });

  it('recovers from a leader that hangs if another node responds', async () => {
    cluster = await VirtualCluster.start();
    const counter = new CounterClient(await cluster.connect(), 'counter');
    const received: number[] = [];
    await cluster.during(counter.onChanged((value) => received.push(value)));
    await cluster.during(counter.add(1));
    const leader = await cluster.leader();
    const other = ['a', 'b', 'c'].find((id) => id !== leader) ?? 'a';
    await cluster.during(cluster.node(leader).transferLeadership(other));
    await cluster.during(counter.add(1));
    await cluster.until('the event arrived', () => received.length === 2);
    expect(received).toEqual([1, 2]);
  });
});

describe('the end of a session', () => {
  it('ends its own subscriptions on every node, and no others', async () => {
    cluster = await VirtualCluster.start();
    const leaving = await cluster.connect();
    const staying = new CounterClient(await cluster.connect(), 'counter');
    const left: number[] = [];
    const stayed: number[] = [];
    const gone = new CounterClient(leaving, 'counter');
    await cluster.during(gone.onChanged((value) => left.push(value)));
    await cluster.during(gone.onChanged((value) => left.push(value)));
    await cluster.during(staying.onChanged((value) => stayed.push(value)));
    await cluster.during(staying.add(1));
    await cluster.until('all subscribers receive the events', () => left.length === 2 && stayed.length === 1);
    await cluster.during(leaving.close());
    await cluster.during(staying.add(1));
    await cluster.until('the other subscriber receives the event', () => stayed.length === 2);
    expect(left).toEqual([1, 1]);
  });
});
