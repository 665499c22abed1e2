import { describe, expect, onTestFinished, test } from 'vitest';
import { DecoraftError, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  type Channel,
  methodId,
  openChannel,
  type Service,
  serviceId,
} from '../../../src/toolkit/rpc/index.js';
import {
  RpcServer,
  type ServerInterceptor,
  type ServiceOptions,
} from '../../../src/toolkit/rpc/server/index.js';
import {
  bidirectionalStream,
  bytes,
  clientStream,
  echo,
  echoService,
  oneWay,
  rejection,
  stream,
  unary,
  until,
} from './support/rig.js';

async function listening(
  services: Readonly<Record<string, readonly [Service, ServiceOptions]>>,
  options: { readonly interceptors?: readonly ServerInterceptor[]; readonly clock?: VirtualClock } = {},
): Promise<{ readonly server: RpcServer; connect(): Promise<Channel> }> {
  const server = new RpcServer({ address: '127.0.0.1:0', ...options });
  for (const [name, [service, serviceOptions]] of Object.entries(services)) {
    server.register(name, service, serviceOptions);
  }
  await server.listen();
  onTestFinished(() => server.close({ drainMs: 1 }));
  const connect = async () => {
    const channel = await openChannel(server.address);
    onTestFinished(() => channel.close());
    return channel;
  };
  return { server, connect };
}

function call(channel: Channel, service: string, method: string, payload = bytes()): Promise<Uint8Array> {
  return channel.call(serviceId(service), methodId(method), payload);
}

async function* items(...sizes: number[]): AsyncIterable<Uint8Array> {
  for (const size of sizes) yield new Uint8Array(size);
}

async function getCount(given: AsyncIterable<Uint8Array>): Promise<number> {
  let count = 0;
  for await (const item of given) count += item.length >= 0 ? 1 : 0;
  return count;
}

describe('the limits of a service', () => {
  test('for concurrent calls apply to all connections together, and to no other service', async () => {
    const answers: (() => void)[] = [];
    const busy: Service = {
      methods: [
        unary('wait', () => new Promise((resolve) => void answers.push(() => resolve(bytes(1))))),
        stream('list', async function* (_, { signal }) {
          yield bytes(1);
          await new Promise((resolve) => signal.addEventListener('abort', resolve));
        }),
        clientStream('gather', async (_, payloads) => bytes(await getCount(payloads))),
        echo,
      ],
    };
    const { connect } = await listening({
      busy: [busy, { limits: { maxConcurrentCalls: 2 } }],
      other: [busy, {}],
    });
    const [first, second] = [await connect(), await connect()];
    const list = (channel: Channel) =>
      channel.stream(serviceId('busy'), methodId('list'), bytes())[Symbol.asyncIterator]();
    const running = call(first, 'busy', 'wait');
    const open = list(second);
    await Promise.all([open.next(), until(() => answers.length === 1)]);
    const gather = (channel: Channel, service: string) =>
      channel.clientStream(serviceId(service), methodId('gather'), bytes(), items(1, 1));
    for (const channel of [first, second]) {
      for (const refused of [call(channel, 'busy', 'echo'), list(channel).next(), gather(channel, 'busy')]) {
        expect(await rejection(refused)).toMatchObject({
          code: 'Overloaded',
          message: "Overloaded: 2 calls of service 'busy' are running, which is its limit; retry later",
          mayHaveHappened: false,
          retryAfterMs: 10,
        });
      }
      expect(await call(channel, 'other', 'echo', bytes(5))).toEqual(bytes(5));
      expect(await gather(channel, 'other')).toEqual(bytes(2));
    }
    answers.pop()?.();
    await running;
    expect(await call(second, 'busy', 'echo', bytes(5))).toEqual(bytes(5));
    expect(await gather(first, 'busy')).toEqual(bytes(2));
    await open.return?.();
  });

  test('for concurrent calls count a handler until it settles, and include recent durations in the error', async () => {
    const clock = new VirtualClock();
    const answers: (() => void)[] = [];
    const busy: Service = {
      methods: [unary('wait', () => new Promise((resolve) => void answers.push(() => resolve(bytes(1)))))],
    };
    const options = { limits: { maxConcurrentCalls: 1 } };
    const { connect } = await listening({ busy: [busy, options] }, { clock });
    const channel = await connect();
    for (let round = 0; round < 40; round++) {
      const running = call(channel, 'busy', 'wait');
      await until(() => answers.length === 1);
      clock.advance(400);
      answers.pop()?.();
      await running;
    }
    const controller = new AbortController();
    const { signal } = controller;
    const abandoned = rejection(channel.call(serviceId('busy'), methodId('wait'), bytes(), { signal }));
    await until(() => answers.length === 1);
    controller.abort();
    await abandoned;
    const refusal = await rejection(call(channel, 'busy', 'wait'));
    expect(refusal).toMatchObject({ code: 'Overloaded', retryAfterMs: expect.any(Number) });
    const { retryAfterMs } = refusal as { readonly retryAfterMs: number };
    expect(retryAfterMs).toBeGreaterThan(380);
    expect(retryAfterMs).toBeLessThanOrEqual(400);
    answers.pop()?.();
    // The caller is gone, but its place is only free when the handler has finished.
    const last = call(channel, 'busy', 'wait');
    await until(() => answers.length === 1);
    answers.pop()?.();
    expect(await last).toEqual(bytes(1));
  });

  test('for bytes reject larger payloads and items', async () => {
    const sent: number[] = [];
    const small: Service = {
      methods: [
        unary('echo', (payload) => payload),
        oneWay('note', (payload) => void sent.push(payload.length)),
        clientStream('gather', async (_, payloads) => bytes(await getCount(payloads))),
        bidirectionalStream('talk', async function* (_, payloads) {
          yield* payloads;
        }),
      ],
    };
    const { connect } = await listening({ small: [small, { limits: { maxPayloadBytes: 100 } }] });
    const channel = await connect();
    const id = serviceId('small');
    const largest = new Uint8Array(100);
    const tooMany = new Uint8Array(101);
    const gather = (payload: Uint8Array, ...sizes: number[]) =>
      channel.clientStream(id, methodId('gather'), payload, items(...sizes));
    const talk = (...sizes: number[]) =>
      getCount(channel.bidirectionalStream(id, methodId('talk'), largest, items(...sizes)));
    expect(await call(channel, 'small', 'echo', largest)).toEqual(largest);
    expect(await gather(largest, 100, 100)).toEqual(bytes(2));
    expect(await talk(100, 100, 0)).toBe(3);
    for (const refused of [call(channel, 'small', 'echo', tooMany), gather(tooMany)]) {
      expect(await rejection(refused)).toMatchObject({ code: 'InvalidArgument', mayHaveHappened: false });
    }
    for (const refused of [gather(largest, 100, 101), talk(100, 101)]) {
      expect(await rejection(refused)).toMatchObject({
        code: 'InvalidArgument',
        message: "InvalidArgument: the payload has 101 bytes, but service 'small' accepts 100",
      });
    }
    channel.send(id, methodId('note'), tooMany);
    channel.send(id, methodId('note'), largest);
    await until(() => sent.length > 0);
    expect(sent).toEqual([100]);
  });

  test.each([
    [
      { maxCalls: 1 },
      "limits of service 'a': unknown option maxCalls; use maxConcurrentCalls, maxPayloadBytes",
    ],
    [
      { maxConcurrentCalls: 0 },
      "limits of service 'a': maxConcurrentCalls must be an integer from 1 to 2147483647, got 0",
    ],
    [{ maxPayloadBytes: 1.5 }, "limits of service 'a': maxPayloadBytes must be an integer"],
    [{ maxPayloadBytes: '7' }, "limits of service 'a': maxPayloadBytes must be an integer"],
    [5, "limits of service 'a': the options must be an object"],
  ])('must be valid: %j', (limits, message) => {
    const server = new RpcServer({ address: '127.0.0.1:0' });
    const options = { limits } as unknown as ServiceOptions;
    expect(() => server.register('a', echoService, options)).toThrow(message);
    server.register('a', echoService, { limits: { maxConcurrentCalls: undefined } });
  });
});

describe('the interceptors of a service', () => {
  const marking =
    (mark: string, seen: string[]): ServerInterceptor =>
    (next) =>
    async (request) => {
      seen.push(`${mark}>${request.service}.${request.method}:${request.kind}`);
      const response = await next(request);
      seen.push(`<${mark}`);
      return response;
    };

  test('run inside those of the server, and for no other service', async () => {
    const seen: string[] = [];
    const methods = [
      echo,
      clientStream('gather', async (_, payloads) => bytes(await getCount(payloads))),
      bidirectionalStream('talk', async function* (_, payloads) {
        yield* payloads;
      }),
    ];
    const { connect } = await listening(
      {
        marked: [{ methods }, { interceptors: [marking('c', seen), marking('d', seen)] }],
        bare: [{ methods }, {}],
      },
      { interceptors: [marking('a', seen), marking('b', seen)] },
    );
    const channel = await connect();
    const take = () => seen.splice(0).join(' ');
    await call(channel, 'marked', 'echo');
    const around = (name: string) =>
      ['a', 'b', 'c', 'd'].map((mark) => `${mark}>marked.${name} `).join('') + '<d <c <b <a';
    expect(take()).toBe(around('echo:unary'));
    const id = serviceId('marked');
    expect(await channel.clientStream(id, methodId('gather'), bytes(), items(1, 2, 3))).toEqual(bytes(3));
    expect(take()).toBe(around('gather:client-stream'));
    expect(await getCount(channel.bidirectionalStream(id, methodId('talk'), bytes(), items(1, 2)))).toBe(2);
    expect(take()).toBe(around('talk:bidirectional-stream'));
    await call(channel, 'bare', 'echo');
    expect(take()).toBe('a>bare.echo:unary b>bare.echo:unary <b <a');
  });

  test('can change request items', async () => {
    const doubling: ServerInterceptor = (next) => (request) => {
      const { payloads } = request;
      if (!payloads) return next(request);
      const twice = async function* () {
        for await (const item of payloads) {
          yield item;
          yield item;
        }
      };
      return next({ ...request, payloads: twice() });
    };
    const methods = [clientStream('gather', async (_, payloads) => bytes(await getCount(payloads)))];
    const { connect } = await listening({ doubled: [{ methods }, { interceptors: [doubling] }] });
    const channel = await connect();
    const id = serviceId('doubled');
    expect(await channel.clientStream(id, methodId('gather'), bytes(), items(1, 2, 3))).toEqual(bytes(6));
  });

  test('must be functions', () => {
    const server = new RpcServer({ address: '127.0.0.1:0' });
    const options = { interceptors: [5] } as unknown as ServiceOptions;
    expect(() => server.register('a', echoService, options)).toThrow(
      "interceptors of service 'a' must be an array of functions",
    );
  });
});

describe('names and IDs', () => {
  test('names with equal hashes are rejected at registration', () => {
    const server = new RpcServer({ address: '127.0.0.1:0' });
    // A search has found these two.
    const [first, second] = ['service 208998', 'service 1244524'];
    server.register(first, echoService);
    expect(() => server.register(second, echoService)).toThrow(
      `services '${first}' and '${second}' share the ID ${serviceId(first)}`,
    );
    server.register(second, echoService, { id: 77 });
    server.unregister(first);
    server.unregister(second);
    server.register(second, echoService);
  });

  test.each([0, 1])('the ID %d is reserved', (id) => {
    const server = new RpcServer({ address: '127.0.0.1:0' });
    expect(() => server.register('a', echoService, { id })).toThrow(
      `ID ${id} of service 'a' is reserved; use 2 or higher`,
    );
    server.register('a', echoService, { id: 2 });
  });

  test('one service can have several names', async () => {
    const { connect } = await listening({ a: [echoService, {}], b: [echoService, {}] });
    const channel = await connect();
    for (const name of ['a', 'b']) expect(await call(channel, name, 'echo', bytes(3))).toEqual(bytes(3));
  });
});

test('registered services are listed with their methods until they are removed', async () => {
  const description = { arguments: ['string'] };
  const { server } = await listening({ a: [{ methods: [{ ...echo, description }] }, {}] });
  server.register(
    'b',
    {
      methods: [
        stream('list', async function* () {}),
        oneWay('note', () => undefined),
        { ...clientStream('gather', () => bytes()), id: 9 },
        bidirectionalStream('talk', async function* () {}),
      ],
    },
    { id: 7 },
  );
  const b = {
    name: 'b',
    id: 7,
    methods: [
      { name: 'list', id: methodId('list'), kind: 'stream', description: undefined },
      { name: 'note', id: methodId('note'), kind: 'one-way', description: undefined },
      { name: 'gather', id: 9, kind: 'client-stream', description: undefined },
      { name: 'talk', id: methodId('talk'), kind: 'bidirectional-stream', description: undefined },
    ],
  };
  expect(server.services()).toEqual([
    {
      name: 'a',
      id: serviceId('a'),
      methods: [{ name: 'echo', id: methodId('echo'), kind: 'unary', description }],
    },
    b,
  ]);
  server.unregister('a');
  expect(server.services()).toEqual([b]);
});

test('a handler that takes five seconds delays nothing, and its late reply is ignored', async () => {
  const clock = new VirtualClock();
  const answer = Promise.withResolvers<Uint8Array>();
  let isRunning = false;
  const server = new RpcServer({ address: '127.0.0.1:0', clock });
  server.register('test', { methods: [unary('slow', () => ((isRunning = true), answer.promise)), echo] });
  await server.listen();
  onTestFinished(() => server.close({ drainMs: 1 }));
  const channel = await openChannel(server.address, { clock });
  onTestFinished(() => channel.close());
  const slow = rejection(channel.call(serviceId('test'), methodId('slow'), bytes(), { timeoutMs: 4_000 }));
  await until(() => isRunning);
  const hundred = async (): Promise<void> => {
    const replies = await Promise.all(
      Array.from({ length: 100 }, (_, index) => call(channel, 'test', 'echo', bytes(index))),
    );
    replies.forEach((reply, index) => expect(reply).toEqual(bytes(index)));
  };
  await hundred();
  clock.advance(4_000);
  expect(await slow).toMatchObject({ code: 'DeadlineExceeded', mayHaveHappened: true });
  clock.advance(1_000);
  answer.resolve(bytes(99));
  await hundred();
  expect(channel.isOpen).toBe(true);
});

describe('a service that is not ready', () => {
  test('delays its calls, and afterwards replies without a promise', async () => {
    const ready = Promise.withResolvers<void>();
    const order: string[] = [];
    const record = unary('record', (payload) => (order.push('delayed'), payload));
    const { connect } = await listening({
      late: [{ methods: [record, echo] }, { ready: ready.promise }],
      early: [echoService, {}],
    });
    const channel = await connect();
    const delayed = call(channel, 'late', 'record');
    await call(channel, 'early', 'echo');
    expect(order).toEqual([]);

    ready.resolve();
    await delayed;
    // A reply that passes an interceptor would leave after the second one.
    await Promise.all(
      ['late', 'early'].map((name) => call(channel, name, 'echo').then(() => order.push(name))),
    );

    expect(order).toEqual(['delayed', 'late', 'early']);
  });

  test('fails its calls with the reason why it never will be', async () => {
    const ready = Promise.reject(new DecoraftError('Unavailable', 'did not start'));
    const { connect } = await listening({ late: [echoService, { ready }] });
    expect(await rejection(call(await connect(), 'late', 'echo'))).toMatchObject({ code: 'Unavailable' });
  });
});
