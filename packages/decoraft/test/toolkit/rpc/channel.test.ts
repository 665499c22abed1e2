import { describe, expect, test, vi } from 'vitest';
import { DecoraftError, type Logger, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  type CallContext,
  defaultLimits,
  type Dialer,
  memoryNetwork,
  openChannel,
} from '../../../src/toolkit/rpc/index.js';
import { bytes, echo, oneWay, rejection, Rig, turn, unary, until } from './support/rig.js';
import { transports } from './support/transports.js';

/** A handler that replies when the test resolves it. */
function held(name: string) {
  const calls: { readonly context: CallContext; readonly answer: PromiseWithResolvers<Uint8Array> }[] = [];
  const method = unary(name, (_, context) => {
    const answer = Promise.withResolvers<Uint8Array>();
    calls.push({ context, answer });
    return answer.promise;
  });
  return { method, calls };
}

describe.each(transports)('a channel $name', ({ create }) => {
  test('returns the matching reply to each of a thousand calls', async () => {
    const rig = await Rig.start([echo], { transport: create() });
    const payloads = Array.from({ length: 1_000 }, (_, index) => bytes(index >> 8, index));
    const replies = await Promise.all(payloads.map((payload) => rig.call('echo', payload)));
    expect(replies.map((reply) => [...reply])).toEqual(payloads.map((payload) => [...payload]));
  });

  test('keeps large messages intact that wait for one socket while another is written', async () => {
    // A server refuses requests that have waited for a second, and a busy host needs longer for these 40 MB.
    const clock = new VirtualClock();
    const start = (): Promise<Rig> => Rig.start([echo], { transport: create(), clock });
    const [flooded, other] = [await start(), await start()];
    const isEchoed = async (rig: Rig, value: number): Promise<boolean> => {
      const payload = Buffer.alloc(100_000, value);
      return payload.equals(await rig.call('echo', payload));
    };
    // 20 MB in one turn: more than the kernel accepts.
    const calls = Array.from({ length: 200 }, (_, at) => [isEchoed(flooded, at), isEchoed(other, 255 - at)]);
    expect(new Set(await Promise.all(calls.flat()))).toEqual(new Set([true]));
  });

  test('does not let slow handlers delay fast ones, and accepts replies in any order', async () => {
    const { method, calls } = held('slow');
    const rig = await Rig.start([method, echo], { transport: create() });
    const order: string[] = [];
    const first = rig.call('slow').then(() => order.push('first slow'));
    const second = rig.call('slow').then(() => order.push('second slow'));
    await rig.call('echo').then(() => order.push('fast'));
    calls[1]?.answer.resolve(bytes());
    await second;
    calls[0]?.answer.resolve(bytes());
    await first;
    expect(order).toEqual(['fast', 'second slow', 'first slow']);
  });

  test('returns errors of handlers with code, message and data', async () => {
    const sold = new DecoraftError('NotFound', 'no seat is left', {
      data: { left: 0n },
      cause: new Error('hidden'),
    });
    const rig = await Rig.start(
      [
        unary('throws', () => {
          throw sold;
        }),
        unary('rejects', () => Promise.reject(sold)),
      ],
      { transport: create() },
    );
    for (const method of ['throws', 'rejects']) {
      const error = await rejection(rig.call(method));
      expect(error).toBeInstanceOf(DecoraftError);
      expect(error).toMatchObject({
        code: 'NotFound',
        message: 'NotFound: no seat is left',
        data: { left: 0n },
      });
      expect(error).not.toHaveProperty('cause');
    }
  });

  test('drops error data that cannot be encoded, but not the error', async () => {
    const rig = await Rig.start(
      [
        unary('throws', () =>
          Promise.reject(new DecoraftError('NotFound', 'see data \ud800', { data: () => 1 })),
        ),
      ],
      { transport: create() },
    );
    const error = await rejection(rig.call('throws'));
    expect(error).toMatchObject({ code: 'NotFound', message: 'NotFound: see data \ufffd', data: undefined });
  });

  test('drops error data that exceeds the limit of the caller', async () => {
    const large = new DecoraftError('NotFound', 'see data', { data: 'x'.repeat(5_000) });
    const rig = await Rig.start([unary('throws', () => Promise.reject(large)), echo], {
      transport: create(),
      clientLimits: { maxMessageBytes: 1_000 },
    });
    expect(await rejection(rig.call('throws'))).toMatchObject({
      message: 'NotFound: see data',
      data: undefined,
    });
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('returns other errors as Internal, and logs their details on the server only', async () => {
    const logger: Logger = { log: vi.fn() };
    const methods = [unary('throws', () => Promise.reject(new Error('password=secret')))];
    const rig = await Rig.start(methods, { transport: create(), logger });
    const error = await rejection(rig.call('throws'));
    expect(error).toMatchObject({ code: 'Internal' });
    expect(String(error)).not.toContain('secret');
    expect(logger.log).toHaveBeenCalledWith('error', expect.stringContaining('secret'), expect.anything());
  });

  test('fails only the call whose handler does not return bytes', async () => {
    const wrong: unknown = Promise.resolve('text');
    const rig = await Rig.start([unary('wrong', () => wrong as Promise<Uint8Array>), echo], {
      transport: create(),
    });
    expect(await rejection(rig.call('wrong'))).toMatchObject({ code: 'Internal' });
    expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
  });

  test('rejects unknown services, unknown methods and methods of another kind as Unimplemented, without running them', async () => {
    const rig = await Rig.start([echo], { transport: create() });
    const nobody = rejection(rig.channel.call(1, 1, bytes()));
    expect(await nobody).toMatchObject({ code: 'Unimplemented', mayHaveHappened: false });
    expect(await rejection(rig.call('nothing'))).toMatchObject({
      code: 'Unimplemented',
      mayHaveHappened: false,
    });
    const iterator = rig.stream('echo')[Symbol.asyncIterator]();
    expect(await rejection(iterator.next())).toMatchObject({ code: 'Unimplemented', mayHaveHappened: false });
  });

  test('transmits metadata, whose keys are only data', async () => {
    const seen: unknown[] = [];
    const methods = [
      unary('look', (payload, { metadata }) => {
        seen.push(Object.entries(metadata), Object.getPrototypeOf(metadata));
        return payload;
      }),
    ];
    const rig = await Rig.start(methods, { transport: create() });
    const metadata = { trace: 'ü1', ['__proto__']: 'x', constructor: '' };
    await rig.call('look', bytes(), { metadata });
    await rig.call('look');
    expect(seen).toEqual([Object.entries(metadata), null, [], null]);
    const large = rejection(rig.call('look', bytes(), { metadata: { a: 'x'.repeat(9_000) } }));
    expect(await large).toMatchObject({ code: 'InvalidArgument', mayHaveHappened: false });
  });

  test('lets handlers identify their connection', async () => {
    const seen: unknown[] = [];
    const methods = [unary('look', (payload, { connection }) => (seen.push(connection), payload))];
    const rig = await Rig.start(methods, { transport: create() });
    await rig.call('look');
    await rig.call('look');
    expect(seen[0]).toEqual({
      id: 1,
      remoteAddress: expect.stringMatching(/./),
      maxResultBytes: expect.any(Number),
    });
    expect(seen[0]).toBe(seen[1]);
  });

  describe('deadlines', () => {
    test('end the call on both sides; a late reply is dropped, and the channel stays open', async () => {
      const clock = new VirtualClock();
      const { method, calls } = held('slow');
      const rig = await Rig.start([method, echo], { transport: create(), clock });
      const call = rejection(rig.call('slow', bytes(), { timeoutMs: 100 }));
      await until(() => calls.length === 1);
      expect(calls[0]?.context.remainingMs).toBe(100);
      clock.advance(60);
      expect(calls[0]?.context.remainingMs).toBe(40);
      expect(calls[0]?.context.signal.aborted).toBe(false);
      clock.advance(40);
      expect(await call).toMatchObject({
        name: 'DecoraftError',
        code: 'DeadlineExceeded',
        mayHaveHappened: true,
      });
      expect(calls[0]?.context.signal.aborted).toBe(true);
      expect(calls[0]?.context.signal.reason).toMatchObject({ code: 'DeadlineExceeded' });
      expect(calls[0]?.context.remainingMs).toBe(0);
      calls[0]?.answer.resolve(bytes(1));
      expect(await rig.call('echo', bytes(2))).toEqual(bytes(2));
      expect(rig.channel.isOpen).toBe(true);
    });

    test('expire in time, whatever the order of the calls', async () => {
      const clock = new VirtualClock();
      const rig = await Rig.start([held('slow').method], { transport: create(), clock });
      const ended: number[] = [];
      const timeouts = [500, 100, 300, 2 ** 40];
      for (const timeoutMs of timeouts) {
        void rejection(rig.call('slow', bytes(), { timeoutMs })).then(() => ended.push(timeoutMs));
      }
      for (const expected of [[], [100], [100], [100, 300], [100, 300], [100, 300, 500]]) {
        await turn();
        expect(ended).toEqual(expected);
        clock.advance(100);
      }
    });

    test('that have passed reject the call before anything is sent', async () => {
      const handle = vi.fn((payload: Uint8Array) => payload);
      const rig = await Rig.start([unary('look', handle), echo], { transport: create() });
      for (const timeoutMs of [0, -1, NaN]) {
        const call = rejection(rig.call('look', bytes(), { timeoutMs }));
        expect(await call).toMatchObject({ code: 'DeadlineExceeded', mayHaveHappened: false });
      }
      await rig.call('echo');
      expect(handle).not.toHaveBeenCalled();
    });

    test('do not affect calls without one', async () => {
      const seen: unknown[] = [];
      const methods = [unary('look', (payload, { remainingMs }) => (seen.push(remainingMs), payload))];
      const rig = await Rig.start(methods, { transport: create() });
      await rig.call('look');
      await rig.call('look', bytes(), { timeoutMs: Infinity });
      expect(seen).toEqual([undefined, undefined]);
    });
  });

  describe('cancelling', () => {
    test("ends the call on both sides and removes the signal's listener", async () => {
      const { method, calls } = held('slow');
      const rig = await Rig.start([method, echo], { transport: create() });
      const controller = new AbortController();
      const call = rejection(rig.call('slow', bytes(), { signal: controller.signal }));
      await until(() => calls.length === 1);
      const { signal } = calls[0]?.context ?? {};
      controller.abort('no longer needed');
      expect(await call).toMatchObject({
        code: 'Cancelled',
        mayHaveHappened: true,
        cause: 'no longer needed',
      });
      await until(() => signal?.aborted);
      calls[0]?.answer.resolve(bytes(1));
      const listening = vi.spyOn(controller.signal, 'removeEventListener');
      expect(await rejection(rig.call('echo', bytes(), { signal: controller.signal }))).toMatchObject({
        mayHaveHappened: false,
      });
      expect(listening).not.toHaveBeenCalled();
      const other = new AbortController();
      const removed = vi.spyOn(other.signal, 'removeEventListener');
      await rig.call('echo', bytes(), { signal: other.signal });
      expect(removed).toHaveBeenCalledOnce();
    });

    test('is visible to a handler that reads its signal only afterwards', async () => {
      const { method, calls } = held('slow');
      const rig = await Rig.start([method, echo], { transport: create() });
      const controller = new AbortController();
      const call = rejection(rig.call('slow', bytes(), { signal: controller.signal }));
      await until(() => calls.length === 1);
      controller.abort();
      await call;
      await rig.call('echo');
      expect(calls[0]?.context.signal.aborted).toBe(true);
    });
  });

  describe('the end', () => {
    test('rejects all pending calls once, and reports whether they may have been received', async () => {
      const { method, calls } = held('slow');
      const rig = await Rig.start([method], { transport: create() });
      const left = [rejection(rig.call('slow')), rejection(rig.call('slow'))];
      await until(() => calls.length === 2);
      void rig.server.close({ drainMs: 1 });
      for (const error of await Promise.all(left)) {
        expect(error).toMatchObject({ code: 'Unavailable', mayHaveHappened: true });
      }
      expect(await rig.channel.closed).toMatchObject({ code: 'Unavailable' });
      expect(rig.channel.isOpen).toBe(false);
      expect(await rejection(rig.call('slow'))).toMatchObject({
        code: 'Unavailable',
        mayHaveHappened: false,
      });
      for (const { context } of calls) expect(context.signal.aborted).toBe(true);
    });

    test('reports an unsent call as not sent', async () => {
      const transport = create();
      const { dialer, sever } = severable(transport.dialer);
      const handle = vi.fn((payload: Uint8Array) => payload);
      const rig = await Rig.start([unary('look', handle)], { transport: { ...transport, dialer } });
      const call = rejection(rig.call('look'));
      sever();
      expect(await call).toMatchObject({ code: 'Unavailable', mayHaveHappened: false });
      await turn();
      expect(handle).not.toHaveBeenCalled();
    });

    test('by this side first sends earlier one-way messages', async () => {
      const handle = vi.fn();
      const rig = await Rig.start([oneWay('tell', handle)], { transport: create() });
      expect(rig.send('tell', bytes(1))).toBe(true);
      rig.channel.close('bye');
      expect(await rig.channel.closed).toMatchObject({ message: 'Unavailable: bye' });
      await until(() => handle.mock.calls.length === 1);
      expect(rig.send('tell')).toBe(false);
    });
  });

  test('delivers one-way messages in order; an error in one affects no other', async () => {
    const seen: number[] = [];
    const logger: Logger = { log: vi.fn() };
    const methods = [
      oneWay('tell', ([value = 0]) => {
        seen.push(value);
        if (value === 1) throw new Error('one is too many');
      }),
      echo,
    ];
    const rig = await Rig.start(methods, { transport: create(), logger });
    for (const value of [0, 1, 2]) expect(rig.send('tell', bytes(value))).toBe(true);
    rig.send('nothing');
    expect(await rig.call('echo', bytes(9))).toEqual(bytes(9));
    expect(seen).toEqual([0, 1, 2]);
    expect(logger.log).toHaveBeenCalledWith(
      'error',
      expect.stringContaining('one is too many'),
      expect.anything(),
    );
  });

  describe('limits', () => {
    test('reject calls above the number in flight as Overloaded at once', async () => {
      const { method, calls } = held('slow');
      const rig = await Rig.start([method], { transport: create(), serverLimits: { maxInFlightCalls: 2 } });
      const running = [rig.call('slow'), rig.call('slow')];
      expect(await rejection(rig.call('slow'))).toMatchObject({ code: 'Overloaded', mayHaveHappened: false });
      await until(() => calls.length === 2);
      for (const { answer } of calls) answer.resolve(bytes());
      await Promise.all(running);
      void rejection(rig.call('slow'));
      await until(() => calls.length === 3);
    });

    test("reject a payload above the server's limit before it is sent", async () => {
      const rig = await Rig.start([echo], { transport: create(), serverLimits: { maxMessageBytes: 1_000 } });
      expect(await rejection(rig.call('echo', new Uint8Array(1_000)))).toMatchObject({
        code: 'InvalidArgument',
        mayHaveHappened: false,
      });
      expect(await rig.call('echo', new Uint8Array(900))).toHaveLength(900);
    });

    test('fail only the call whose reply is too large', async () => {
      const rig = await Rig.start(
        [
          unary('large', () => new Uint8Array(2_000)),
          unary('later', () => Promise.resolve(new Uint8Array(2_000))),
          echo,
        ],
        { transport: create(), clientLimits: { maxMessageBytes: 1_000 } },
      );
      expect(await rejection(rig.call('large'))).toMatchObject({ code: 'ResultTooLarge' });
      expect(await rejection(rig.call('later'))).toMatchObject({ code: 'ResultTooLarge' });
      expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
    });

    test('apply to unsent messages', async () => {
      const rig = await Rig.start([oneWay('tell', () => undefined), echo], {
        transport: create(),
        clientLimits: { maxBufferedBytes: 10_000 },
      });
      while (rig.send('tell', new Uint8Array(1_000)));
      expect(rig.channel.bufferedBytes).toBeGreaterThan(10_000);
      expect(rig.channel.bufferedBytes).toBeLessThan(12_000);
      expect(await rejection(rig.call('echo'))).toMatchObject({ code: 'Overloaded', mayHaveHappened: false });
      await until(() => rig.channel.bufferedBytes === 0);
      expect(await rig.call('echo', bytes(1))).toEqual(bytes(1));
    });
  });

  test('sends the frames of one turn in one message, both ways', async () => {
    const transport = create();
    const { dialer, sizes } = counting(transport.dialer);
    // With a real clock, a pause of the process would end the server's slice of work, and so its message.
    const rig = await Rig.start([echo], { transport: { ...transport, dialer }, clock: new VirtualClock() });
    const before = { ...sizes };
    await Promise.all(Array.from({ length: 50 }, () => rig.call('echo', bytes(1, 2, 3))));
    expect(sizes.sent - before.sent).toBe(1);
    expect(sizes.received - before.received).toBe(1);
  });

  test('ends a turn after its microtasks, not at the first of them', async () => {
    const transport = create();
    const { dialer, sizes } = counting(transport.dialer);
    // With a real clock, a pause of the process would end the server's slice of work, and so its message.
    const rig = await Rig.start([echo], { transport: { ...transport, dialer }, clock: new VirtualClock() });
    const before = sizes.sent;
    const calls: Promise<unknown>[] = [];
    for (let index = 0; index < 20; index++) {
      calls.push(rig.call('echo'));
      await Promise.resolve();
    }
    await Promise.all(calls);
    expect(sizes.sent - before).toBe(1);
  });

  test('sends the first part of a large turn early, and the rest in few messages', async () => {
    const transport = create();
    const { dialer, sizes } = counting(transport.dialer);
    // With a real clock, a pause of the process would end the server's slice of work, and so its message.
    const rig = await Rig.start([echo], { transport: { ...transport, dialer }, clock: new VirtualClock() });
    const before = sizes.sent;
    const calls = Array.from({ length: 3_000 }, () => rig.call('echo', bytes(1, 2, 3)));
    const early = sizes.sent - before;
    await Promise.all(calls);
    expect(early).toBeGreaterThan(5);
    expect(sizes.sent - before).toBeLessThan(15);
  });
});

describe('openChannel', () => {
  test('fails with Unavailable if no server listens', async () => {
    const opening = openChannel('127.0.0.1:1', { transport: memoryNetwork() });
    expect(await rejection(opening)).toMatchObject({ code: 'Unavailable', mayHaveHappened: false });
  });

  test.each(['nonsense', '1.2.3.4', 'a:99999', 'http://a:1', '::1:2100', 'a b:1'])(
    'rejects the address %s',
    async (address) => {
      expect(await rejection(openChannel(address))).toMatchObject({ code: 'InvalidArgument' });
    },
  );

  test('times out if the server sends nothing', async () => {
    const network = memoryNetwork();
    const clock = new VirtualClock();
    const ends: number[] = [];
    const silent = { message: () => undefined, drained: () => undefined, closed: () => void ends.push(1) };
    const { address } = await network.listen('a:1', () => silent, defaultLimits);
    const opening = rejection(openChannel(address, { transport: network, clock, connectTimeoutMs: 700 }));
    await turn();
    clock.advance(700);
    expect(await opening).toMatchObject({ code: 'Unavailable', message: expect.stringContaining('700 ms') });
    await until(() => ends.length === 1);
  });

  test('is cancelled by its signal, before and while it waits', async () => {
    const network = memoryNetwork();
    const silent = { message: () => undefined, drained: () => undefined, closed: () => undefined };
    const { address } = await network.listen('a:1', () => silent, defaultLimits);
    const controller = new AbortController();
    const opening = rejection(openChannel(address, { transport: network, signal: controller.signal }));
    await turn();
    controller.abort();
    expect(await opening).toMatchObject({ code: 'Cancelled' });
    const again = openChannel(address, { transport: network, signal: controller.signal });
    expect(await rejection(again)).toMatchObject({ code: 'Cancelled' });
  });

  test('rejects invalid limits', async () => {
    const opening = openChannel('a:1', { limits: { maxStreams: 0 } });
    expect(await rejection(opening)).toMatchObject({ code: 'InvalidArgument' });
  });
});

describe('DecoraftError.from', () => {
  test('keeps a DecoraftError, and converts other values to Internal', () => {
    const own = new DecoraftError('NotFound', 'no such thing', { mayHaveHappened: true });
    expect(DecoraftError.from(own)).toBe(own);
    const cause = new TypeError('odd');
    expect(DecoraftError.from(cause)).toMatchObject({ code: 'Internal', message: 'Internal: odd', cause });
    expect(DecoraftError.from('text')).toMatchObject({ code: 'Internal', message: 'Internal: text' });
  });
});

/** A dialer whose connections can be cut at once, before pending messages are sent. */
function severable(dialer: Dialer): { readonly dialer: Dialer; sever(): void } {
  let sever: () => void = () => undefined;
  return {
    sever: () => sever(),
    dialer: {
      async dial(address, events, options) {
        sever = () => events.closed(1_006, 'severed');
        return dialer.dial(address, events, options);
      },
    },
  };
}

/** A dialer that counts messages. */
function counting(dialer: Dialer): {
  readonly dialer: Dialer;
  readonly sizes: { sent: number; received: number };
} {
  const sizes = { sent: 0, received: 0 };
  return {
    sizes,
    dialer: {
      async dial(address, events, options) {
        const connection = await dialer.dial(
          address,
          {
            message(message) {
              sizes.received += 1;
              events.message(message);
            },
            drained: () => events.drained(),
            closed: (code, reason) => events.closed(code, reason),
          },
          options,
        );
        return {
          get bufferedBytes() {
            return connection.bufferedBytes;
          },
          send(message) {
            sizes.sent += 1;
            connection.send(message);
          },
          close: (code, reason) => connection.close(code, reason),
        };
      },
    },
  };
}
