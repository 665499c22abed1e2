import { describe, expect, onTestFinished, test } from 'vitest';
import { DecoraftError, VirtualClock } from '../../../src/toolkit/base/index.js';
import {
  type CallContext,
  callFunction,
  type Channel,
  memoryNetwork,
  methodId,
  openChannel,
  type Service,
  serviceId,
  createFunctionService,
  withContext,
} from '../../../src/toolkit/rpc/index.js';
import { RpcServer, type ServerInterceptor } from '../../../src/toolkit/rpc/server/index.js';
import { bytes, oneWay, rejection, Rig, stream, turn, unary } from './support/rig.js';

interface World {
  readonly channel: Channel;
  readonly clock: VirtualClock;
}

/** A server with one service and these interceptors, in memory. */
async function serve(service: Service, interceptors: readonly ServerInterceptor[]): Promise<World> {
  const [network, clock] = [memoryNetwork(), new VirtualClock()];
  const server = new RpcServer({ address: '127.0.0.1:0', listener: network, clock, interceptors });
  server.register('greeter', service);
  await server.listen();
  const channel = await openChannel(server.address, { transport: network, clock });
  onTestFinished(async () => {
    channel.close();
    await server.close({ drainMs: 0 });
  });
  return { channel, clock };
}

const getIds = (method: string): [service: number, method: number] => [
  serviceId('greeter'),
  methodId(method),
];
const greet = createFunctionService({ greet: (name: string) => `hello ${name}` });
const call = ({ channel }: World, metadata: Record<string, string> = {}): Promise<unknown> =>
  callFunction(channel, 'greeter', 'greet', ['Ada'], { metadata });

describe('a server interceptor', () => {
  test('runs around handlers; the first in the list is the outermost', async () => {
    const notifications: string[] = [];
    const teller =
      (name: string): ServerInterceptor =>
      (next) =>
      async (request) => {
        notifications.push(`${name} before ${request.service}.${request.method}`);
        const response = await next(request);
        notifications.push(`${name} after`);
        return response;
      };
    const world = await serve(greet, [teller('outer'), teller('inner')]);
    expect(await call(world)).toBe('hello Ada');
    expect(notifications).toEqual([
      'outer before greeter.greet',
      'inner before greeter.greet',
      'inner after',
      'outer after',
    ]);
  });

  test('can reject calls by their metadata, with a code that reaches the caller', async () => {
    const signedIn: ServerInterceptor = (next) => (request) => {
      if (request.context.metadata['token'] === 'right') return next(request);
      throw new DecoraftError('Unauthenticated', 'the token is not valid');
    };
    const world = await serve(greet, [signedIn]);
    expect(await call(world, { token: 'right' })).toBe('hello Ada');
    expect(await rejection(call(world, { token: 'wrong' }))).toMatchObject({ code: 'Unauthenticated' });
  });

  test('can reply itself, and change arguments and results', async () => {
    let isCalled = false;
    const service: Service = {
      methods: [unary('greet', (payload) => ((isCalled = true), bytes(...payload, 3)))],
    };
    const changing: ServerInterceptor = (next) => async (request) => {
      const response = await next({ ...request, payload: bytes(1, 2) });
      return response.kind === 'unary' ? { kind: 'unary', payload: bytes(...response.payload, 4) } : response;
    };
    const answering: ServerInterceptor = () => () => Promise.resolve({ kind: 'unary', payload: bytes(9) });
    const greetRaw = ({ channel }: World): Promise<Uint8Array> => channel.call(...getIds('greet'), bytes());
    expect(await greetRaw(await serve(service, [changing]))).toEqual(bytes(1, 2, 3, 4));
    isCalled = false;
    expect(await greetRaw(await serve(service, [answering]))).toEqual(bytes(9));
    expect(isCalled).toBe(false);
  });

  test('sees streams, and may change each item', async () => {
    const service: Service = {
      methods: [
        stream('count', async function* () {
          yield bytes(1);
          yield bytes(2);
        }),
      ],
    };
    const doubling: ServerInterceptor = (next) => async (request) => {
      const response = await next(request);
      if (response.kind !== 'stream') return response;
      return {
        kind: 'stream',
        items: (async function* () {
          for await (const item of response.items) yield item.map((byte) => byte * 2);
        })(),
      };
    };
    const { channel } = await serve(service, [doubling]);
    const items = await Array.fromAsync(channel.stream(...getIds('count'), bytes()));
    expect(items).toEqual([bytes(2), bytes(4)]);
  });

  test('runs for one-way messages', async () => {
    const received: Uint8Array[] = [];
    const refusing: ServerInterceptor = () => () =>
      Promise.reject(new DecoraftError('PermissionDenied', 'no'));
    const service: Service = {
      methods: [oneWay('greet', (payload) => void received.push(Uint8Array.from(payload)))],
    };
    const { channel } = await serve(service, [refusing]);
    channel.send(...getIds('greet'), bytes(7));
    await turn();
    await turn();
    expect(received).toEqual([bytes(7)]);
  });

  test('that throws, or returns the wrong kind of result, causes an Internal error', async () => {
    const failing: ServerInterceptor = () => () => Promise.reject(new Error('a secret'));
    const confused: ServerInterceptor = () => () =>
      Promise.resolve({ kind: 'stream', items: (async function* () {})() });
    for (const interceptor of [failing, confused]) {
      const error = await rejection(call(await serve(greet, [interceptor])));
      expect(error).toMatchObject({ code: 'Internal' });
      expect(String(error)).not.toContain('secret');
    }
  });

  test.each([
    ['a function', () => undefined],
    ['a list with something else', [1]],
  ])('%s instead of a list of interceptors is rejected with the name of the option', (_, interceptors) => {
    const create = (): RpcServer =>
      new RpcServer({ address: '127.0.0.1:0', interceptors: interceptors as never });
    expect(create).toThrow(/^InvalidArgument: RpcServer: interceptors\b/);
  });
});

describe('the context of a call', () => {
  test('is the first argument of value handlers that request it, and callers cannot replace it', async () => {
    const world = await serve(
      createFunctionService({
        greet: withContext((context, name: string) => `hello ${name} of ${context.metadata['tenant']}`),
        plain: (...all: unknown[]) => all.length,
      }),
      [],
    );
    const forged = { metadata: { tenant: 'another' } };
    const { channel } = world;
    const metadata = { tenant: 'mine' };
    expect(await callFunction(channel, 'greeter', 'greet', ['Ada', forged], { metadata })).toBe(
      'hello Ada of mine',
    );
    expect(await callFunction(channel, 'greeter', 'greet', [], { metadata })).toBe('hello undefined of mine');
    expect(await callFunction(channel, 'greeter', 'plain', [forged], { metadata })).toBe(1);
  });

  test('contains the remaining time and whether the caller still waits', async () => {
    const seen: (number | boolean | undefined)[] = [];
    const done = Promise.withResolvers<void>();
    let context: CallContext | undefined;
    const service = createFunctionService({
      greet: withContext((given) => {
        context = given;
        seen.push(given.remainingMs, given.isAwaited);
        return done.promise;
      }),
    });
    const { channel, clock } = await serve(service, []);
    const answer = rejection(callFunction(channel, 'greeter', 'greet', [], { timeoutMs: 5_000 }));
    await turn();
    await turn();
    clock.advance(2_000);
    seen.push(context?.remainingMs, context?.isAwaited);
    clock.advance(3_000);
    seen.push(context?.remainingMs, context?.isAwaited);
    expect(await answer).toMatchObject({ code: 'DeadlineExceeded' });
    expect(seen).toEqual([5_000, true, 3_000, true, 0, false]);
    done.resolve();
  });

  test('reports when the caller has cancelled', async () => {
    let context: CallContext | undefined;
    const service = createFunctionService({
      greet: withContext((given) => {
        context = given;
        return new Promise(() => undefined);
      }),
    });
    const { channel } = await serve(service, []);
    const cancelling = new AbortController();
    const answer = rejection(callFunction(channel, 'greeter', 'greet', [], { signal: cancelling.signal }));
    await turn();
    await turn();
    expect(context?.isAwaited).toBe(true);
    cancelling.abort();
    await answer;
    await turn();
    await turn();
    expect(context?.isAwaited).toBe(false);
  });
});

test('metadata of a call overrides the metadata of its channel', async () => {
  const seen: unknown[] = [];
  let token = 'first';
  const network = memoryNetwork();
  const rig = await Rig.start(
    [unary('look', (payload, { metadata }) => (seen.push({ ...metadata }), payload))],
    { transport: { dialer: network, listener: network }, metadata: () => ({ token, tenant: 'mine' }) },
  );
  await rig.call('look');
  token = 'second';
  await rig.call('look', bytes(), { metadata: { tenant: 'yours' } });
  expect(seen).toEqual([
    { token: 'first', tenant: 'mine' },
    { token: 'second', tenant: 'yours' },
  ]);
});
