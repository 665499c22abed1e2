import { describe, expect, test } from 'vitest';
import { DecoraftError, VirtualClock } from '../../../src/toolkit/base/index.js';
import type { CallContext } from '../../../src/toolkit/rpc/index.js';
import { bytes, echo, rejection, Rig, stream, turn, until } from './support/rig.js';
import { transports } from './support/transports.js';

/** Counts up forever, and records how many items were read and how it ended. */
function counter(itemBytes = 1) {
  const seen = { produced: 0, hasCleanedUp: false, context: undefined as CallContext | undefined };
  const method = stream('count', async function* (_, context) {
    seen.context = context;
    try {
      for (;;) yield new Uint8Array(itemBytes).fill(seen.produced++);
    } finally {
      seen.hasCleanedUp = true;
    }
  });
  return { method, seen };
}

/** Yields nothing until it is stopped. */
function silent() {
  const seen = { contexts: [] as CallContext[] };
  const method = stream('wait', async function* (_, context) {
    seen.contexts.push(context);
    const stopped = Promise.withResolvers<void>();
    context.signal.addEventListener('abort', () => stopped.resolve());
    await stopped.promise;
    yield bytes(99);
  });
  return { method, seen };
}

async function collect(items: AsyncIterable<Uint8Array>): Promise<number[]> {
  const values: number[] = [];
  for await (const [value = -1] of items) values.push(value);
  return values;
}

describe.each(transports)('a stream $name', ({ create }) => {
  test('delivers its items in order, then ends', async () => {
    const method = stream('list', async function* ([count = 0]) {
      for (let index = 0; index < count; index++) yield bytes(index);
    });
    const rig = await Rig.start([method], { transport: create() });
    expect(await collect(rig.stream('list', bytes(200)))).toEqual(
      Array.from({ length: 200 }, (_, index) => index),
    );
    expect(await collect(rig.stream('list', bytes(0)))).toEqual([]);
  });

  test('starts a new call for each loop, and none before', async () => {
    let calls = 0;
    const method = stream('list', async function* () {
      calls += 1;
      yield bytes(calls);
    });
    const rig = await Rig.start([method, echo], { transport: create() });
    const items = rig.stream('list');
    await rig.call('echo');
    expect(calls).toBe(0);
    expect([await collect(items), await collect(items)]).toEqual([[1], [2]]);
  });

  test('delivers the items before its error first', async () => {
    const method = stream('list', async function* () {
      yield bytes(1);
      yield bytes(2);
      throw new DecoraftError('NotFound', 'that was the last', { data: 3 });
    });
    const rig = await Rig.start([method], { transport: create() });
    const values: number[] = [];
    const failing = (async () => {
      for await (const [value = -1] of rig.stream('list')) {
        values.push(value);
        await turn();
      }
    })();
    const error = await rejection(failing);
    expect(error).toBeInstanceOf(DecoraftError);
    expect(error).toMatchObject({ code: 'NotFound', data: 3 });
    expect(values).toEqual([1, 2]);
  });

  test('is cancelled by leaving the loop: the handler cleans up and the channel stays open', async () => {
    const { method, seen } = counter();
    const rig = await Rig.start([method, echo], { transport: create() });
    for await (const [value] of rig.stream('count')) if (value === 10) break;
    await until(() => seen.hasCleanedUp, 'the clean-up');
    expect(seen.context?.signal.aborted).toBe(true);
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('is cancelled even while its handler waits for something else', async () => {
    const { method, seen } = silent();
    const rig = await Rig.start([method, echo], { transport: create() });
    const iterator = rig.stream('wait')[Symbol.asyncIterator]();
    const waiting = iterator.next();
    await until(() => seen.contexts.length === 1);
    await iterator.return?.();
    expect(await waiting).toEqual({ done: true, value: undefined });
    await until(() => seen.contexts[0]?.signal.aborted);
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('never sends a slow reader more than its window and one item', async () => {
    const itemBytes = 1_000;
    const { method, seen } = counter(itemBytes);
    const rig = await Rig.start([method, echo], {
      transport: create(),
      clientLimits: { streamWindowBytes: 20_000 },
    });
    const windowItems = Math.ceil(20_000 / (itemBytes + 16));
    const iterator = rig.stream('count')[Symbol.asyncIterator]();
    let read = 0;
    for (; read < 100; read++) {
      expect((await iterator.next()).value?.[0]).toBe(read);
      await rig.call('echo');
      await turn();
      expect(seen.produced - (read + 1)).toBeLessThanOrEqual(windowItems);
    }
    await iterator.return?.();
  });

  test('whose reader has stopped does not slow down other streams or calls', async () => {
    const { method } = counter(1_000);
    const rig = await Rig.start([method, echo], {
      transport: create(),
      clientLimits: { streamWindowBytes: 10_000 },
    });
    const stopped = rig.stream('count')[Symbol.asyncIterator]();
    await stopped.next();
    let read = 0;
    for await (const _ of rig.stream('count')) if (++read === 500) break;
    expect(read).toBe(500);
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('counts empty items against the window', async () => {
    const { method, seen } = counter(0);
    const rig = await Rig.start([method, echo], {
      transport: create(),
      clientLimits: { streamWindowBytes: 1_600 },
    });
    const iterator = rig.stream('count')[Symbol.asyncIterator]();
    await iterator.next();
    for (let index = 0; index < 10; index++) await rig.call('echo');
    expect(seen.produced).toBeLessThanOrEqual(101);
  });

  test('can send an item larger than the window', async () => {
    const { method } = counter(100_000);
    const rig = await Rig.start([method], { transport: create(), clientLimits: { streamWindowBytes: 100 } });
    let read = 0;
    for await (const item of rig.stream('count')) {
      expect(item).toHaveLength(100_000);
      if (++read === 5) break;
    }
  });

  test('fails alone if an item exceeds the limit of the client', async () => {
    const { method, seen } = counter(2_000);
    const rig = await Rig.start([method, echo], {
      transport: create(),
      clientLimits: { maxMessageBytes: 1_000 },
    });
    expect(await rejection(collect(rig.stream('count')))).toMatchObject({ code: 'ResultTooLarge' });
    await until(() => seen.hasCleanedUp, 'the clean-up');
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('ends on both sides at its deadline', async () => {
    const clock = new VirtualClock();
    const { method, seen } = silent();
    const rig = await Rig.start([method], { transport: create(), clock });
    const failing = rejection(collect(rig.stream('wait', bytes(), { timeoutMs: 50 })));
    await until(() => seen.contexts.length === 1);
    clock.advance(50);
    expect(await failing).toMatchObject({ code: 'DeadlineExceeded', mayHaveHappened: true });
    expect(seen.contexts[0]?.signal.aborted).toBe(true);
  });

  test('ends on both sides when its signal aborts', async () => {
    const { method, seen } = silent();
    const rig = await Rig.start([method], { transport: create() });
    const controller = new AbortController();
    const failing = rejection(collect(rig.stream('wait', bytes(), { signal: controller.signal })));
    await until(() => seen.contexts.length === 1);
    controller.abort();
    expect(await failing).toMatchObject({ code: 'Cancelled', mayHaveHappened: true });
    await until(() => seen.contexts[0]?.signal.aborted);
  });

  test('ends with Unavailable if the connection closes', async () => {
    const { method, seen } = silent();
    const rig = await Rig.start([method], { transport: create() });
    const failing = rejection(collect(rig.stream('wait')));
    await until(() => seen.contexts.length === 1);
    rig.channel.close();
    expect(await failing).toMatchObject({ code: 'Unavailable', mayHaveHappened: true });
    await until(() => seen.contexts[0]?.signal.aborted);
  });

  test('above the limit is Overloaded at once, and ended streams free their place', async () => {
    const { method } = counter();
    const rig = await Rig.start([method], { transport: create(), serverLimits: { maxStreams: 2 } });
    const first = rig.stream('count')[Symbol.asyncIterator]();
    const second = rig.stream('count')[Symbol.asyncIterator]();
    await Promise.all([first.next(), second.next()]);
    expect(await rejection(collect(rig.stream('count')))).toMatchObject({
      code: 'Overloaded',
      mayHaveHappened: false,
    });
    await first.return?.();
    const third = rig.stream('count')[Symbol.asyncIterator]();
    expect(await third.next()).toMatchObject({ done: false });
  });

  test('delivers each item to one of several readers of an iterator', async () => {
    const { method } = counter();
    const rig = await Rig.start([method], { transport: create() });
    const iterator = rig.stream('count')[Symbol.asyncIterator]();
    const results = await Promise.all([iterator.next(), iterator.next(), iterator.next()]);
    expect(results.map(({ value }) => [...(value ?? [])])).toEqual([[0], [1], [2]]);
    await iterator.return?.();
  });
});
