import {
  CONFIGURATION_NAME,
  ConfigurationClient,
  deleteNamedSubscription,
  type EventBatchContext,
  listNamedSubscriptions,
  type NamedEvent,
  NamedSubscription,
  skipNamedEvent,
} from 'decoraft/client';
import { decodeSnapshotHead, hashSnapshot } from 'decoraft/internal/state-machine';
import { Readable } from 'node:stream';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { ClosingLedgerClient } from './generated/closing-ledger.client.js';
import { LedgerClient } from './generated/ledger.client.js';
import { ClosingLedger } from './generated/operations.js';
import { TextLedgerClient } from './generated/text-ledger.client.js';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import {
  consumeBookings,
  createMachines,
  getCode,
  QUIET,
  startLedgers,
  subscribeToBookings,
} from './support.js';
import { TextLedger } from './text-ledger.js';

const IDS = ['a', 'b', 'c'];

it('delivers the selected events of all entities in order, with their keys and types', async () => {
  const { client, cluster } = await startLedgers();
  const ledgers = LedgerClient.entities(client, 'ledgers');
  const all = new NamedSubscription(ledgers, {
    name: 'all',
    events: ['onBooked', 'onTagged'],
    whenFull: 'end',
  });
  await cluster.during(ledgers.get('ada').book('too early'));
  await cluster.during(all.create());
  const commands = [
    ledgers.get('ada').book('tea'),
    ledgers.get('eve').book('wrong'),
    ledgers.get('bob').tag('red'),
  ];
  await cluster.during(Promise.allSettled(commands));
  const received: NamedEvent<typeof ledgers, 'onBooked' | 'onTagged'>[] = [];
  void all.consume((events) => {
    for (const event of events) {
      expectTypeOf(event.key).toEqualTypeOf<string>();
      if (event.name === 'onBooked') expectTypeOf(event.value.number).toEqualTypeOf<number>();
      else expectTypeOf(event.parameters).toEqualTypeOf<[tag: string]>();
    }
    received.push(...events);
  });
  await cluster.until('the events arrive', () => received.length === 2);
  const common = { version: 1, timeMs: expect.closeTo(cluster.clock.now(), -4) };
  const [first, second] = [/^\d{16}-0{10}$/, /^\d{16}-0{9}1$/].map((pattern) =>
    expect.stringMatching(pattern),
  );
  expect(received).toEqual([
    {
      name: 'onBooked',
      key: 'ada',
      parameters: [],
      value: { number: 2, text: 'tea' },
      position: first,
      ...common,
    },
    { name: 'onTagged', key: 'bob', parameters: ['red'], value: new Date(7), position: second, ...common },
  ]);
});

it('delivers the backlog to a consumer whose session already receives other events', async () => {
  const { client, cluster, ledger } = await startLedgers();
  const bookings = subscribeToBookings(client);
  const texts: string[] = [];
  await cluster.during(bookings.create());
  await cluster.during(ledger.onBooked(({ text }) => void texts.push(text)));
  await cluster.during(ledger.book('tea'));
  await cluster.until('the stream of the session is open', () => texts.length === 1);
  void bookings.consume((events) => void texts.push(...events.map(({ value }) => value.text)));
  await cluster.until('the backlog arrives', () => texts.length === 2);
  expect(texts).toEqual(['tea', 'tea']);
});

it('refuses a wrong definition, and names the mistake', async () => {
  const { client, cluster, ledger } = await startLedgers();
  const valid = { name: 'bookings', events: ['onBooked'], whenFull: 'end' } as const;
  // @ts-expect-error A command is not an event.
  expect(() => new NamedSubscription(ledger, { ...valid, events: ['book'] })).toThrow('book is not a @sub');
  expect(() => new NamedSubscription(ledger, { ...valid, name: 'a b' })).toThrow('got "a b"');
  expect(() => new NamedSubscription(ledger, { ...valid, whenFull: undefined! })).toThrow('whenFull must be');
  const one = LedgerClient.entities(client, 'ledgers').get('ada');
  expect(() => new NamedSubscription(one, valid)).toThrow('covers all entities');
  await expect(subscribeToBookings(client).consume(() => undefined, { batchSize: 0 })).rejects.toThrow(
    'got 0',
  );
  await expect(cluster.during(subscribeToBookings(client, 'end', 'nothing').create())).rejects.toThrow(
    'no machine nothing',
  );
  await cluster.during(subscribeToBookings(client).create());
  const other = new NamedSubscription(ledger, { ...valid, events: ['onTagged'] });
  for (const work of [() => other.create(), () => other.delete(), () => other.consume(() => undefined)])
    await expect(cluster.during<unknown>(work())).rejects.toThrow(
      'exists with another machine or other events',
    );
  const names = Array.from({ length: 64 }, (_, at) => `more-${at}`);
  const creating = names.map((name) => getCode(new NamedSubscription(ledger, { ...valid, name }).create()));
  expect((await cluster.during(Promise.all(creating))).slice(-2)).toEqual(['ok', 'Overloaded']);
});

it('keeps events and progress through snapshots and a restart of all nodes, and lists the lag', async () => {
  const { book, client, cluster } = await startLedgers();
  const stop = new AbortController();
  const first = consumeBookings(client, { signal: stop.signal, handle: () => stop.abort() });
  await cluster.pass(200);
  await book('handled');
  expect(await cluster.during(first.ended)).toBe('ok');
  const texts = Array.from({ length: 25 }, (_, at) => `kept ${at}`);
  for (const text of texts) await book(text);
  await cluster.closeNode(...IDS);
  for (const id of IDS) await cluster.startNode(id);
  expect(await cluster.during(listNamedSubscriptions(client))).toMatchObject([
    { name: 'bookings', events: [{ name: 'onBooked' }], consumers: 0, pendingEvents: 25, whenFull: 'refuse' },
  ]);
  const second = consumeBookings(await cluster.connect());
  await cluster.pass(500);
  expect(second.texts).toEqual(texts);
  expect(await cluster.during(listNamedSubscriptions(client))).toMatchObject([
    { consumers: 1, pendingEvents: 0, pendingBytes: 0, acknowledged: second.positions.at(-1) },
  ]);
});

it('repeats a batch with growing delays until the handler succeeds, and acknowledges it only then', async () => {
  const { book, client, cluster } = await startLedgers();
  const timesMs: number[] = [];
  const handle = ({ attempt }: EventBatchContext): void => {
    timesMs.push(cluster.clock.now());
    if (attempt < 12) throw new Error('the receiver is down');
  };
  const { texts } = consumeBookings(client, { handle, retryDelayMs: 1, maxRetryDelayMs: 2_000 });
  await cluster.pass(200);
  await book('tea');
  await cluster.until('it has failed often', () => timesMs.length >= 9);
  expect(await cluster.during(listNamedSubscriptions(client))).toMatchObject([{ pendingEvents: 1 }]);
  await cluster.until('it succeeds', () => texts.length > 0);
  expect([texts, timesMs.length]).toEqual([['tea'], 12]);
  expect(timesMs[11]! - timesMs[6]!).toBeGreaterThan(2 * (timesMs[5]! - timesMs[0]!));
});

it('repeats a batch whose handler does not return, and aborts its signal', async () => {
  const { book, client, cluster } = await startLedgers();
  const signals: AbortSignal[] = [];
  const handle = ({ signal }: EventBatchContext) =>
    signals.push(signal) === 1 && new Promise(() => undefined);
  const { texts } = consumeBookings(client, { handle, timeoutMs: 1_000 });
  await cluster.pass(200);
  await book('tea');
  await cluster.until('it succeeds', () => texts.length > 0);
  expect(signals.map(({ reason }) => reason)).toMatchObject([{ code: 'DeadlineExceeded' }, undefined]);
});

it('a drain waits for the running batch, and the standby continues without a repetition', async () => {
  const { book, cluster } = await startLedgers();
  const [one, other] = [await cluster.connect(), await cluster.connect()];
  const release = Promise.withResolvers<void>();
  const active = consumeBookings(one, { batchSize: 2, handle: () => release.promise });
  await cluster.pass(200);
  const standby = consumeBookings(other);
  await book('1', '2', '3');
  await cluster.pass(200);
  const draining = one.drain();
  await cluster.pass(2_000);
  expect([active.texts, standby.texts]).toEqual([[], []]);
  release.resolve();
  await cluster.during(draining);
  await cluster.pass(200);
  expect([await active.ended, active.texts, standby.texts]).toEqual(['ok', ['1', '2'], ['3']]);
});

it('a consumer that is cut off is fenced before the standby takes over, and then stands by', async () => {
  const { book, client, cluster } = await startLedgers();
  const { network } = cluster;
  let isCut = false;
  const transport: typeof network = Object.assign(Object.create(network), {
    dial: async (...[address, ...rest]: Parameters<typeof network.dial>) => {
      const socket = await network.dial(address, ...rest);
      const send = socket.send.bind(socket);
      return Object.assign(socket, {
        send: (...args: Parameters<typeof send>) => void (isCut || send(...args)),
      });
    },
  });
  const contexts: EventBatchContext[] = [];
  const release = Promise.withResolvers<void>();
  const deposed = consumeBookings(
    await cluster.connect({ transport, sessionTimeoutMs: 5_000, logger: QUIET }),
    {
      batchSize: 1,
      handle: (context) => contexts.push(context) && release.promise,
    },
  );
  await cluster.pass(200);
  const stop = new AbortController();
  let wasFenced = false;
  const standby = consumeBookings(await cluster.connect(), {
    signal: stop.signal,
    handle: (context) => contexts.push(context) && (wasFenced = contexts[0]!.signal.aborted),
  });
  await book('1', '2');
  await cluster.until('the first is handling a batch', () => contexts.length === 1);
  isCut = true;
  await cluster.until('the standby has taken over', () => standby.texts.length === 2);
  expect(wasFenced).toBe(true);
  expect(contexts[1]!.fencingToken).toBeGreaterThan(contexts[0]!.fencingToken);
  isCut = false;
  release.resolve();
  await cluster.pass(8_000, 50);
  expect(await cluster.during(listNamedSubscriptions(client))).toMatchObject([{ consumers: 2 }]);
  stop.abort();
  await cluster.during(standby.ended);
  await book('3');
  await cluster.until('it is active again', () => deposed.texts.length > 1);
  expect([deposed.texts, standby.texts]).toEqual([
    ['1', '3'],
    ['1', '2'],
  ]);
});

describe('a full subscription', () => {
  it('with `refuse` rolls back only the commands that would add to it, until it is consumed', async () => {
    const { book, client, cluster, ledger } = await startLedgers({ pendingEvents: 2 });
    await cluster.during(subscribeToBookings(client).create());
    expect(await book('1', '2', '3')).toEqual(['ok', 'ok', 'Overloaded']);
    await expect(cluster.during(ledger.book('3'))).rejects.toThrow('subscription bookings is full');
    await cluster.during(ledger.tag('another event'));
    await cluster.during(LedgerClient.entities(client, 'ledgers').get('ada').book('another machine'));
    await cluster.during(ledger.bookLater(10, 'timer'));
    await cluster.pass(200);
    expect(await cluster.during(ledger.getCount())).toBe(3);
    const { texts } = consumeBookings(client);
    await cluster.pass(300);
    expect(await book('4')).toEqual(['ok']);
    await cluster.pass(100);
    expect(texts).toEqual(['1', '2', 'timer', '4']);
  });

  it('counts bytes too, and lets timers wait in order at twice its limit', async () => {
    const { book, client, cluster, ledger } = await startLedgers({ pendingEventBytes: 1_000 });
    await cluster.during(subscribeToBookings(client).create());
    expect(await book('x'.repeat(600), 'x'.repeat(600), 'small')).toEqual(['ok', 'Overloaded', 'ok']);
    await cluster.during(ledger.bookLater(10, 'x'.repeat(1_500)));
    await cluster.during(Promise.all([ledger.bookLater(20, 'first'), ledger.bookLater(300, 'second')]));
    await cluster.pass(1_000);
    expect(await cluster.during(ledger.getCount())).toBe(3);
    const { texts } = consumeBookings(client);
    await cluster.until('all events have arrived', () => texts.length === 5);
    expect(texts.slice(3)).toEqual(['first', 'second']);
  });

  it('refuses a command that cannot be rolled back before it runs', async () => {
    const { client, cluster } = await startLedgers({ pendingEvents: 1 });
    const hasty = new LedgerClient(client, 'hasty');
    await cluster.during(subscribeToBookings(client, 'refuse', 'hasty').create());
    const codes = await cluster.during(Promise.all(['1', '2'].map((text) => getCode(hasty.book(text)))));
    expect([codes, await cluster.during(hasty.getCount())]).toEqual([['ok', 'Overloaded'], 1]);
  });

  it('with `end` fails its consumers, also later ones, until it is deleted', async () => {
    const { book, client, cluster, log } = await startLedgers({ pendingEvents: 2 });
    const failing = consumeBookings(client, {
      whenFull: 'end',
      handle: () => Promise.reject(new Error('down')),
    });
    await cluster.pass(200);
    expect(await book('1', '2', '3')).toEqual(['ok', 'ok', 'ok']);
    expect(await cluster.during(failing.ended)).toBe('SubscriptionOverflow');
    expect(log.filter((line) => /^error: .*bookings has exceeded/.test(line))).toHaveLength(1);
    for (let left = 12; left > 0; left--) await book('lost');
    await cluster.closeNode(...IDS);
    for (const id of IDS) await cluster.startNode(id);
    expect(await cluster.during(consumeBookings(client).ended)).toBe('SubscriptionOverflow');
    expect(await cluster.during(deleteNamedSubscription(client, 'bookings'))).toBe(true);
    const next = consumeBookings(client);
    await cluster.pass(200);
    await book('4');
    await cluster.until('the new subscription delivers', () => next.texts.length > 0);
    expect(next.texts).toEqual(['4']);
  });
});

describe('many subscriptions', () => {
  const subscribe = (ledger: LedgerClient, name: string, event: 'onBooked' | 'onTagged' = 'onBooked') =>
    new NamedSubscription(ledger, { name, events: [event], whenFull: 'refuse' });

  it('have equal shares of a total, whatever the others hold', async () => {
    const { book, cluster, ledger } = await startLedgers({ pendingEvents: 4 });
    for (const name of 'abcdefg') await cluster.during(subscribe(ledger, name).create());
    await cluster.during(subscribe(ledger, 'tags', 'onTagged').create());
    expect(await book('1', '2', '3')).toEqual(['ok', 'ok', 'Overloaded']);
    const tags = ['1', '2', '3'].map((tag) => getCode(ledger.tag(tag)));
    expect(await cluster.during(Promise.all(tags))).toEqual(['ok', 'ok', 'Overloaded']);
  });

  it('admit no other that would push one over its share', async () => {
    const { book, cluster, ledger } = await startLedgers({ pendingEvents: 5 });
    await cluster.during(subscribe(ledger, 'full').create());
    await book('1', '2', '3', '4', '5');
    for (const name of 'abc') await cluster.during(subscribe(ledger, name).create());
    const fifth = subscribe(ledger, 'fifth');
    await expect(cluster.during(fifth.create())).rejects.toThrow('full would exceed its share among 5');
    await cluster.during(subscribe(ledger, 'a').delete());
    await cluster.during(fifth.create());
  });

  it('stream their events into a snapshot while commands continue', async () => {
    const { book, client, cluster, ledger } = await startLedgers();
    const texts = ['1', '2', '3', '4', '5'].map((text) => text.repeat(20_000));
    for (const name of ['audit', 'bookings']) await cluster.during(subscribe(ledger, name).create());
    await book(...texts);
    const { replica } = cluster.node(await cluster.leader());
    const [expected, view] = [replica.snapshot(), replica.view()];
    expect([...decodeSnapshotHead(expected.subarray(0, 10_000)).sections.keys()]).toEqual([
      'digest',
      'cursors',
      'index-offset',
      'export.subscriptions',
    ]);
    await cluster.during(subscribe(ledger, 'audit').delete());
    for (let left = 12; left > 0; left--) await book('later');
    expect(Buffer.concat([...view.chunksNow()]).equals(expected)).toBe(true);
    // As `decoraft history replay --check` compares them.
    expect(view.hashesNow()).toEqual(
      expect.arrayContaining([...(await hashSnapshot(Readable.from([expected])))]),
    );
    await cluster.closeNode(...IDS);
    for (const id of IDS) await cluster.startNode(id);
    const consumer = consumeBookings(client);
    await cluster.until('all arrive', () => consumer.texts.length === 17);
    expect(consumer.texts.slice(0, 5)).toEqual(texts);
  });
});

it('a deletion ends all consumers', async () => {
  const { client, cluster } = await startLedgers();
  const ends = [consumeBookings(client).ended, consumeBookings(await cluster.connect()).ended];
  await cluster.pass(200);
  expect(await cluster.during(subscribeToBookings(client).delete())).toBe(true);
  expect(await cluster.during(Promise.all(ends))).toEqual(['NotFound', 'NotFound']);
  expect(await cluster.during(subscribeToBookings(client).delete())).toBe(false);
});

describe('versions', () => {
  it('the first use needs all members, and activates a new event', async () => {
    const { client, cluster } = await startLedgers();
    const machines = () => ({ ...createMachines(), counter: new Counter(), ledger: new ClosingLedger() });
    const ledger = new ClosingLedgerClient(client, 'ledger');
    const closings = new NamedSubscription(ledger, {
      name: 'closings',
      events: ['onClosed'],
      whenFull: 'end',
    });
    for (const id of IDS) {
      await cluster.closeNode(id);
      if (id === 'c') await expect(cluster.during(closings.create())).rejects.toThrow('c cannot run it');
      expect((await cluster.during(client.info())).versions).not.toHaveProperty(['decoraft.subscriptions']);
      await cluster.startNode(id, { machines: machines() });
    }
    await cluster.during(closings.create());
    await cluster.during(ledger.close());
    expect(await cluster.during(listNamedSubscriptions(client))).toMatchObject([{ pendingEvents: 1 }]);
  });

  it('an incompatible event ends the old consumers, and keeps its events for new ones', async () => {
    const { book, client, cluster } = await startLedgers();
    const old = consumeBookings(client, { handle: () => Promise.reject(new Error('down')) });
    await cluster.pass(200);
    await book('old');
    for (const id of IDS) {
      await cluster.closeNode(id);
      await cluster.startNode(id, {
        machines: { ...createMachines(), counter: new Counter(), ledger: new TextLedger() },
      });
    }
    expect(await cluster.during(old.ended)).toBe('SchemaMismatch');
    expect(await cluster.during(consumeBookings(client).ended)).toBe('SchemaMismatch');
    const ledger = new TextLedgerClient(client, 'ledger');
    await cluster.during(ledger.book('new'));
    const received: unknown[] = [];
    void new NamedSubscription(ledger, {
      name: 'bookings',
      events: ['onBooked'],
      whenFull: 'refuse',
    }).consume((events) => received.push(...events.map(({ value, version }) => [version, value])));
    await cluster.until('both arrive', () => received.length === 2);
    expect(received).toEqual([
      [1, { number: 1, text: 'old' }],
      [2, 'new'],
    ]);
  });
});

it('lets an operator skip exactly the event that blocks a batch', async () => {
  const { book, client, cluster, log } = await startLedgers();
  const bookings = subscribeToBookings(client);
  await cluster.during(bookings.create());
  await book('before', 'poison', 'after');
  const handled: string[] = [];
  void bookings.consume((events) => {
    const texts = events.map(({ value }) => value.text);
    if (texts.includes('poison')) throw new Error('refused');
    handled.push(...texts);
  });
  await cluster.pass(5_000);
  const oldest = await cluster.during(
    new ConfigurationClient(client, CONFIGURATION_NAME).oldestEvent('bookings'),
  );
  expect(oldest).toMatchObject({ name: 'onBooked', value: expect.stringContaining('poison') });
  const skip = () => skipNamedEvent(client, 'bookings', oldest!.position);
  expect(await cluster.during(Promise.all([skip(), skip()]))).toEqual([true, false]);
  await cluster.until('the consumer continues', () => handled.length > 1);
  expect(handled).toEqual(['before', 'after']);
  expect(log.join()).toContain(`has skipped the event ${oldest!.position}`);
});
