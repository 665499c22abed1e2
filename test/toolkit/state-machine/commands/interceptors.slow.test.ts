import { webSocketDialer } from 'decoraft/internal/rpc';
import { type Cluster, connect, type ConnectOptions, DecoraftError, type Interceptor } from 'decoraft/client';
import {
  type CallContext,
  createFunctionService,
  type DecoraftNode,
  type NodeOptions,
  type ServerInterceptor,
  type ServerRequest,
  startNode,
  withContext,
} from 'decoraft/server';
import { afterEach, describe, expect, it } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import '../../../../examples/counter/src/generated/operations.js';
import { freePeers, until } from '../../../support/node-process.js';
import { closeAll, later } from '../../../support/later.js';

afterEach(closeAll);

async function start(options: Partial<NodeOptions> = {}): Promise<DecoraftNode> {
  const peers = await freePeers(['a']);
  const machines = { visits: new Counter() };
  return later(await startNode({ id: 'a', dataDir: ':memory:', peers, machines, ...options }));
}

async function open({ address }: DecoraftNode, options: ConnectOptions = {}): Promise<Cluster> {
  return later(await connect([address], options));
}

const getErrorCode = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'answered',
    (error: unknown) => DecoraftError.from(error).code,
  );

/** Calls received by the services of a node. */
function recorder(): { readonly requests: ServerRequest[]; readonly interceptor: ServerInterceptor } {
  const requests: ServerRequest[] = [];
  return {
    requests,
    interceptor: (next) => (request) => {
      requests.push(request);
      return next(request);
    },
  };
}

describe('a client interceptor', () => {
  it('wraps every call once, however often it is retried, with the first interceptor outermost', async () => {
    const notifications: string[] = [];
    const teller =
      (name: string): Interceptor =>
      (next) =>
      async (request) => {
        notifications.push(
          `${name} ${request.kind} ${request.target}.${request.method}(${request.args.join()})`,
        );
        const result = await next(request);
        notifications.push(`${name} = ${String(result)}`);
        return result;
      };
    const node = await start({
      services: { greeter: createFunctionService({ greet: (name: string) => `hi ${name}` }) },
    });
    const cluster = await open(node, { interceptors: [teller('outer'), teller('inner')] });
    const visits = new CounterClient(cluster, 'visits');
    await visits.add(2);
    await visits.current();
    await (
      await visits.onChanged(() => undefined)
    )();
    await cluster.service('greeter').call('greet', ['Ada']);
    expect(notifications.filter((words) => words.startsWith('outer'))).toEqual([
      'outer command visits.add(2)',
      'outer = 2',
      'outer query visits.current()',
      'outer = 2',
      'outer subscription visits.onChanged()',
      'outer = undefined',
      'outer service greeter.greet(Ada)',
      'outer = hi Ada',
    ]);
    expect(notifications.slice(0, 4)).toEqual([
      'outer command visits.add(2)',
      'inner command visits.add(2)',
      'inner = 2',
      'outer = 2',
    ]);
  });

  it('can change arguments, options, results and errors, reject, and retry', async () => {
    const { interceptor, requests } = recorder();
    const node = await start({ interceptors: [interceptor] });
    const doubling: Interceptor = (next) => async (request) => {
      if (request.method === 'current') return -1;
      const [amount] = request.args;
      if (amount === 13) throw new DecoraftError('PermissionDenied', 'not on this floor');
      const options = { ...request.options, metadata: { changed: 'yes' } };
      await next({ ...request, args: [Number(amount) * 2], options });
      return next({ ...request, args: [Number(amount) * 2], options });
    };
    const visits = new CounterClient(await open(node, { interceptors: [doubling] }), 'visits');
    expect(await visits.add(3)).toBe(12);
    expect(await visits.current()).toBe(-1);
    expect(await getErrorCode(visits.add(13))).toBe('PermissionDenied');
    const marked = requests.filter(({ context }) => context.metadata['changed'] === 'yes');
    expect(marked).toHaveLength(2);
  });

  it('on a node can reject every call with its own error code, including the first command', async () => {
    const refusing: ServerInterceptor = () => () =>
      Promise.reject(new DecoraftError('PermissionDenied', 'access denied'));
    const visits = new CounterClient(await open(await start({ interceptors: [refusing] })), 'visits');
    expect(await getErrorCode(visits.current())).toBe('PermissionDenied');
    expect(await getErrorCode(visits.onChanged().ready)).toBe('PermissionDenied');
    await expect(visits.add(1)).rejects.toThrow('could not open a session: access denied');
    expect(await getErrorCode(visits.add(1))).toBe('PermissionDenied');
  });

  it('that rejects a subscription ends it, for loops and callbacks', async () => {
    const refusing: Interceptor = () => () => Promise.reject(new DecoraftError('PermissionDenied', 'no'));
    const visits = new CounterClient(await open(await start(), { interceptors: [refusing] }), 'visits');
    expect(await getErrorCode(visits.onChanged().ready)).toBe('PermissionDenied');
    expect(await getErrorCode(visits.onChanged(() => undefined))).toBe('PermissionDenied');
  });

  it('can set invalid options, which are reported', async () => {
    const breaking: Interceptor = (next) => (request) => next({ ...request, options: { timeoutMs: -1 } });
    const visits = new CounterClient(await open(await start(), { interceptors: [breaking] }), 'visits');
    expect(await getErrorCode(visits.add(1))).toBe('InvalidArgument');
  });
});

describe('metadata', () => {
  it('of a call reaches interceptors and handlers, and overrides that of the connection', async () => {
    const { interceptor, requests } = recorder();
    const look = withContext(({ metadata }) => ({ ...metadata }));
    const node = await start({
      interceptors: [interceptor],
      services: { mirror: createFunctionService({ look }) },
    });
    const cluster = await open(node, { metadata: { tenant: 'mine', token: 'one' } });
    const visits = new CounterClient(cluster, 'visits').with({ metadata: { token: 'two', 'trace-id': 'ü' } });
    await visits.add(1);
    await visits.current();
    const expected = { tenant: 'mine', token: 'two', 'trace-id': 'ü' };
    const calls = requests.filter(({ context }) => context.metadata['token'] === 'two');
    expect(calls.map(({ context, method }) => [method, { ...context.metadata }])).toEqual([
      ['propose', { ...expected, 'decoraft-cluster': expect.any(String) }],
      ['query', expected],
    ]);
    const mirrored = await cluster.service('mirror').call('look', [], { metadata: { a: 'b' } });
    expect(mirrored).toEqual({ tenant: 'mine', token: 'one', a: 'b' });
  });

  it("of a connection is sent with the client's own requests, and functions are evaluated for each", async () => {
    const { interceptor, requests } = recorder();
    const node = await start({ interceptors: [interceptor] });
    let count = 0;
    const cluster = await open(node, { metadata: () => ({ count: String(++count) }) });
    const visits = new CounterClient(cluster, 'visits');
    const stop = await visits.onChanged(() => undefined);
    await visits.add(1);
    await until('its beats and its stream', () =>
      ['keep-alive', 'events'].every((name) => requests.some(({ method }) => method === name)),
    );
    await cluster.info();
    const counts = requests.map(({ context }) => context.metadata['count']);
    expect(counts.every((text) => text !== undefined)).toBe(true);
    expect(new Set(counts).size).toBe(counts.length);
    await stop();
  });

  it('is forwarded to the leader by other nodes', async () => {
    const peers = await freePeers();
    const seen = new Map(Object.keys(peers).map((id) => [id, recorder()]));
    for (const [id, { interceptor }] of seen) {
      // A long election timeout, so that the leader stays on a busy computer.
      await start({ id, peers, interceptors: [interceptor], settings: { electionTicks: 60 } });
    }
    const cluster = later(await connect(Object.values(peers)));
    const leader = await until('a leader', async () => (await cluster.info()).leader);
    const [other = ''] = Object.keys(peers).filter((id) => id !== leader);
    const behind = peers[other] ?? '';
    // Connects through a single address, like a page or a load balancer.
    const { dial } = webSocketDialer();
    const transport: NonNullable<ConnectOptions['transport']> = {
      dial: (address, ...rest) =>
        address === behind ? dial(address, ...rest) : Promise.reject(new Error('no way')),
    };
    const alone = later(await connect([behind], { transport }));
    const visits = new CounterClient(alone, 'visits').with({ metadata: { who: 'ada' } });
    await visits.add(1);
    const marked = (id: string): readonly string[] =>
      (seen.get(id)?.requests ?? [])
        .filter(({ context }) => context.metadata['who'] === 'ada')
        .map(({ method }) => method);
    expect(new Set(marked(other))).toEqual(new Set(['propose']));
    expect(new Set(marked(leader))).toEqual(new Set(['forward']));
  });

  it('can make a node reject calls with an error code', async () => {
    const signedIn: ServerInterceptor = (next) => (request) => {
      if (request.context.metadata['token'] === 'right') return next(request);
      throw new DecoraftError('Unauthenticated', 'the token is not valid');
    };
    const node = await start({ interceptors: [signedIn] });
    const [wrong, right] = [await open(node), await open(node, { metadata: { token: 'right' } })];
    expect(await getErrorCode(wrong.info())).toBe('Unauthenticated');
    expect(await getErrorCode(new CounterClient(wrong, 'visits').current())).toBe('Unauthenticated');
    expect(await new CounterClient(right, 'visits').add(1)).toBe(1);
  });
});

describe('a deadline', () => {
  it('reaches the handler and ends the call on both sides', async () => {
    const begun = Promise.withResolvers<CallContext>();
    const wait = withContext((call) => {
      begun.resolve(call);
      return new Promise((resolve) => call.signal.addEventListener('abort', resolve));
    });
    const cluster = await open(await start({ services: { slow: createFunctionService({ wait }) } }));
    const answer = getErrorCode(cluster.service('slow').call('wait', [], { timeoutMs: 1_500 }));
    const context = await begun.promise;
    expect(context.remainingMs).toBeGreaterThan(0);
    expect(context.remainingMs).toBeLessThanOrEqual(1_500);
    expect(await answer).toBe('Indeterminate');
    await until('the signal aborts', () => context.signal.aborted);
    expect(context.isAwaited).toBe(false);
  });

  it('of commands and queries is sent with every attempt', async () => {
    const { interceptor, requests } = recorder();
    const node = await start({ interceptors: [interceptor] });
    const left: (number | undefined)[] = [];
    const visits = new CounterClient(await open(node), 'visits');
    await visits.add(1);
    requests.length = 0;
    await visits.with({ timeoutMs: 2_900 }).add(1);
    await visits.with({ timeoutMs: 2_900 }).current();
    for (const { context, method } of requests)
      if (/propose|query/.test(method)) left.push(context.remainingMs);
    expect(left).toHaveLength(2);
    for (const remainingMs of left) expect(remainingMs).toBeLessThanOrEqual(2_900);
  });
});

it('info() rejects an invalid node address', async () => {
  const cluster = await open(await start());
  expect(await getErrorCode(cluster.info('nonsense'))).toBe('InvalidArgument');
});

describe('drain()', () => {
  it('acknowledges consumed events before the session ends', async () => {
    const { interceptor, requests } = recorder();
    const node = await start({ interceptors: [interceptor] });
    const cluster = await open(node);
    const visits = new CounterClient(cluster, 'visits');
    const seen: number[] = [];
    await visits.onChanged((value) => seen.push(value));
    await visits.add(1);
    await until('the event arrives', () => seen.length === 1);
    requests.length = 0;
    await cluster.drain();
    const methods = requests.map(({ method }) => method);
    expect(methods.indexOf('keep-alive')).toBeGreaterThanOrEqual(0);
    expect(methods.lastIndexOf('propose')).toBeGreaterThan(methods.indexOf('keep-alive'));
  });
});
