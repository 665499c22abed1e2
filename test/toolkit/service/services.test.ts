import { type CallOptions, type Cluster, connect, type Interceptor } from 'decoraft/client';
import { RpcServer } from 'decoraft/parts';
import { afterEach, describe, expect, it } from 'vitest';
import { GreeterClient } from './generated/greeter.client.js';
import './generated/operations.js';
import { Greeter } from './greeter.service.js';
import { closeAll, later } from '../../support/later.js';

afterEach(closeAll);

/** A server without any Raft group. */
async function serve(services: Readonly<Record<string, Greeter>>): Promise<RpcServer> {
  const server = later(new RpcServer({ address: '127.0.0.1:0' }));
  for (const [name, service] of Object.entries(services)) server.register(name, service);
  await server.listen();
  return server;
}

async function open(
  servers: readonly RpcServer[],
  interceptors: readonly Interceptor[] = [],
): Promise<Cluster> {
  return later(
    await connect(
      servers.map(({ address }) => address),
      { interceptors },
    ),
  );
}

/** A server with one service, and a client of it. */
async function greeting(options: CallOptions = {}) {
  const service = new Greeter();
  const server = await serve({ greeter: service });
  const cluster = await open([server]);
  return { service, server, cluster, greeter: new GreeterClient(cluster, 'greeter', options) };
}

async function* from<Item>(items: Iterable<Item>, onEnd?: () => void): AsyncGenerator<Item> {
  try {
    for (const item of items) {
      await Promise.resolve();
      yield item;
    }
  } finally {
    onEnd?.();
  }
}

async function until(isTrue: () => boolean): Promise<void> {
  await expect.poll(isTrue, { interval: 5 }).toBe(true);
}

async function catchMessage(work: Promise<unknown>): Promise<string> {
  try {
    return `gave ${String(await work)}`;
  } catch (error) {
    return (error as Error).message;
  }
}

/** The same client without type checks, for invalid arguments. */
const untyped = (client: GreeterClient) =>
  client as unknown as Record<string, (...args: readonly unknown[]) => Promise<unknown>>;

describe('a service', () => {
  it('is called with types by a generated client', async () => {
    const { greeter } = await greeting();
    expect(await greeter.greet('Ada')).toBe('hello Ada');
    const ada = { name: 'Ada', born: new Date(0), tags: new Set(['x']) };
    expect(await greeter.greetPerson(ada, true)).toEqual({ ...ada, greeting: 'HELLO ADA' });
    expect(await greeter.greetPerson({ name: 'Ada', tags: new Set() })).toMatchObject({
      greeting: 'hello Ada',
    });
  });

  it('returns a new stream for each loop', async () => {
    const { greeter } = await greeting();
    const numbers = greeter.count(3);
    expect(await Array.fromAsync(numbers)).toEqual([1, 2, 3]);
    expect(await Array.fromAsync(numbers)).toEqual([1, 2, 3]);
  });

  it('accepts a stream', async () => {
    const { greeter } = await greeting();
    expect(await greeter.sum(from([1, 2, 3]))).toBe(6);
    expect(await greeter.sum(from([]))).toBe(0);
    expect(await greeter.take(5, from(['a', 'b']), '!', '?')).toEqual(['a!?', 'b!?']);
  });

  it('accepts a stream and returns one, item by item', async () => {
    const { greeter } = await greeting();
    const seen: string[] = [];
    async function* requested(): AsyncGenerator<string> {
      yield 'one';
      await until(() => seen.length === 1);
      yield 'two';
    }
    for await (const item of greeter.echo(requested(), '> ')) seen.push(item);
    expect(seen).toEqual(['> one', '> two']);
  });

  it('can be called by method names and values', async () => {
    const { cluster } = await greeting();
    const greeter = cluster.service('greeter');
    expect(await greeter.call('greet', ['Ada'])).toBe('hello Ada');
    expect(await Array.fromAsync(greeter.stream('count', [2]))).toEqual([1, 2]);
  });

  it('has an instance on every node, and each can be called', async () => {
    const names = ['left', 'right'];
    const servers = await Promise.all(names.map((name) => serve({ greeter: new Greeter(name) })));
    const cluster = await open(servers);
    for (const [at, name] of names.entries()) {
      const node = cluster.node(servers[at]?.address ?? '');
      expect(await new GreeterClient(node, 'greeter').greet('you')).toBe(`${name} you`);
      expect(await node.service('greeter').call('greet', ['you'])).toBe(`${name} you`);
    }
  });

  it('can be registered under several names, as a class or an instance', async () => {
    const shared = new Greeter('shared');
    const cluster = await open([await serve({ one: new Greeter('one'), two: shared, three: shared })]);
    const greet = (name: string) => new GreeterClient(cluster, name).greet('you');
    expect(await Promise.all(['one', 'two', 'three'].map(greet))).toEqual([
      'one you',
      'shared you',
      'shared you',
    ]);
  });

  it('can have its own ID', async () => {
    const server = await serve({});
    server.register('greeter', new Greeter(), { id: 77 });
    const cluster = await open([server]);
    expect(await new GreeterClient(cluster, { name: 'greeter', id: 77 }).greet('Ada')).toBe('hello Ada');
    expect(await catchMessage(new GreeterClient(cluster, 'greeter').greet('Ada'))).toContain(
      "Unimplemented: greeter.greet: the server has no service 'greeter'",
    );
  });

  it('can be registered and removed at run time', async () => {
    const { cluster, greeter, server } = await greeting();
    server.unregister('greeter');
    expect(await catchMessage(greeter.greet('Ada'))).toBe(
      "Unavailable: service 'greeter' is no longer registered on this server",
    );
    server.register('greeter', new Greeter('again'));
    expect(await greeter.greet('Ada')).toBe('again Ada');
    server.register('late', new Greeter('late'));
    expect(await new GreeterClient(cluster, 'late').greet('Ada')).toBe('late Ada');
  });

  it('ends its streams when it is removed', async () => {
    const { greeter, server, service } = await greeting();
    const items = greeter.wait()[Symbol.asyncIterator]();
    expect(await items.next()).toEqual({ done: false, value: 'waiting' });
    server.unregister('greeter');
    expect(await catchMessage(items.next())).toContain('Unavailable: ');
    await until(() => service.seen.includes('waited'));
  });
});

describe('an invalid call is rejected before it reaches the handler', () => {
  it.each<[string, readonly unknown[], string]>([
    ['greet', [], 'Greeter.greet: argument 1 (name) must be a string, got nothing'],
    ['greet', [7], 'Greeter.greet: argument 1 (name) must be a string, got a number'],
    ['greet', ['Ada', 'Bob'], 'Greeter.greet takes 1 argument(s), got 2'],
    [
      'greetPerson',
      [{ name: 'Ada', tags: ['x'] }],
      'Greeter.greetPerson: argument 1 (person.tags) must be a Set, got an array of 1',
    ],
    [
      'greetPerson',
      [{ tags: new Set() }],
      'Greeter.greetPerson: argument 1 (person.name) must be a string, got nothing',
    ],
  ])('%s%j', async (method, args, message) => {
    const { cluster } = await greeting();
    const call = cluster.service('greeter').call(method, args);
    expect(await catchMessage(call)).toBe(`InvalidArgument: ${message}`);
  });

  it('with the position of an invalid item in a stream', async () => {
    const { greeter } = await greeting();
    const call = untyped(greeter)['sum']?.(from([1, 2, '3'])) ?? Promise.resolve();
    expect(await catchMessage(call)).toBe(
      'InvalidArgument: Greeter.sum: item 3 of values must be a number, got a string',
    );
    const items = greeter.echo(from(['a', 7 as unknown as string]))[Symbol.asyncIterator]();
    expect(await items.next()).toEqual({ done: false, value: 'a' });
    expect(await catchMessage(items.next())).toContain('item 2 of values must be a string');
  });

  it('on the client, if a value cannot be encoded', async () => {
    const { greeter } = await greeting();
    const call = (method: string, ...args: unknown[]) =>
      catchMessage(untyped(greeter)[method]?.(...args) ?? Promise.resolve());
    expect(await call('greet', () => 'a function')).toContain('InvalidArgument: ');
    expect(await call('sum', [1, 2])).toContain('InvalidArgument: greeter.sum takes a stream');
    expect(await call('sum')).toContain('InvalidArgument: greeter.sum takes a stream');
    expect(await call('sum', from([() => 'a function']))).toContain('InvalidArgument: ');
  });

  it.each([7, '', { name: 'greeter', id: -1 }, { name: 'greeter', id: NaN }, undefined])(
    'if the service name is invalid: %j',
    async (name) => {
      const { cluster } = await greeting();
      const client = new GreeterClient(cluster, name as string);
      expect(await catchMessage(client.greet('Ada'))).toMatch(/^InvalidArgument: invalid service /);
      expect(await catchMessage(Array.fromAsync(client.count(1)))).toMatch(
        /^InvalidArgument: invalid service /,
      );
    },
  );

  it("by the caller's names, if the method or service is unknown", async () => {
    const { cluster } = await greeting();
    const unknown =
      /^Unimplemented: greeter\.dance: the service 'greeter' of the server has no method dance;/;
    const missing = /^Unimplemented: missing\.(dance|sum): the server has no service 'missing';/;
    expect(await catchMessage(cluster.service('greeter').call('dance'))).toMatch(unknown);
    expect(await catchMessage(Array.fromAsync(cluster.service('greeter').stream('dance')))).toMatch(unknown);
    expect(await catchMessage(cluster.service('missing').call('dance'))).toMatch(missing);
    expect(await catchMessage(new GreeterClient(cluster, 'missing').sum(from([1])))).toMatch(missing);
    const stream = Array.fromAsync(cluster.service('greeter').stream('greet', ['Ada']));
    expect(await catchMessage(stream)).toMatch(/^(Unimplemented|InvalidArgument): /);
  });

  it('if a message is too large, and the connection stays open', async () => {
    const { greeter } = await greeting();
    const huge = new Uint8Array(20_000_000);
    expect(await catchMessage(greeter.size(huge))).toMatch(/^(InvalidArgument|Overloaded): /);
    expect(await catchMessage(greeter.bytes(huge.length))).toMatch(/^ResultTooLarge: .*the caller accepts/);
    expect(await greeter.size(new Uint8Array(1_000_000))).toBe(1_000_000);
  });
});

describe('an error in a handler', () => {
  it('reaches the caller with its code and data if it has a code', async () => {
    const { greeter } = await greeting();
    await expect(greeter.fail('coded')).rejects.toMatchObject({
      code: 'NotFound',
      message: 'NotFound: unknown name',
      data: { tried: 2 },
    });
    await expect(greeter.fail('unknown code')).rejects.toMatchObject({
      code: 'Internal',
      message: 'Internal: TooLate: it is',
    });
  });

  it('is hidden from the caller if it has no code, because it may be confidential', async () => {
    const { greeter } = await greeting();
    expect(await catchMessage(greeter.fail('secret'))).toBe(
      "Internal: the handler of greeter.fail failed; see the server's log for the reason",
    );
  });

  it('is Internal if the handler returned a value that cannot be encoded', async () => {
    const { greeter } = await greeting();
    expect(await catchMessage(greeter.fail('unsendable'))).toMatch(
      /^Internal: Greeter.fail returned a value that cannot be encoded/,
    );
  });

  it('ends a stream after the items that came before', async () => {
    const { greeter } = await greeting();
    const seen: number[] = [];
    const loop = async () => {
      for await (const n of greeter.failLater(2)) seen.push(n);
    };
    expect(await catchMessage(loop())).toBe('NotFound: no items after 2');
    expect(seen).toEqual([1, 2]);
  });
});

describe('an abandoned stream', () => {
  it('ends in the handler when the reader leaves the loop', async () => {
    const { greeter, service } = await greeting();
    for await (const n of greeter.count(1_000_000)) if (n === 3) break;
    await until(() => service.seen.includes('count ended'));
    expect(service.seen).not.toContain('counted to 1000000');
  });

  it("ends in the handler when the signal aborts, and throws the signal's reason", async () => {
    const abort = new AbortController();
    const { greeter, service } = await greeting({ signal: abort.signal });
    const items = greeter.wait()[Symbol.asyncIterator]();
    await items.next();
    const next = catchMessage(items.next());
    abort.abort(new Error('enough'));
    expect(await next).toBe('enough');
    await until(() => service.seen.includes('waited'));
  });

  it('ends in the handler at its deadline, if it has one', async () => {
    const { greeter, service } = await greeting();
    expect(await catchMessage(Array.fromAsync(greeter.with({ timeoutMs: 1_000 }).wait()))).toContain(
      'DeadlineExceeded',
    );
    await until(() => service.seen.includes('waited'));
  });

  it('ends with an error when the connection closes', async () => {
    const { cluster, greeter, service } = await greeting();
    const items = greeter.wait()[Symbol.asyncIterator]();
    await items.next();
    const next = catchMessage(items.next());
    await cluster.close();
    expect(await next).toContain('Cancelled: the connection to the cluster was closed');
    await until(() => service.seen.includes('waited'));
  });

  it('ends while it waits for the next item', async () => {
    const { greeter, service } = await greeting();
    const items = greeter.wait()[Symbol.asyncIterator]();
    await items.next();
    const next = items.next();
    await items.return?.();
    expect(await next).toEqual({ done: true, value: undefined });
    await until(() => service.seen.includes('waited'));
  });

  it('never starts if it was not read', async () => {
    const { greeter, service } = await greeting();
    greeter.count(3);
    await greeter.count(3)[Symbol.asyncIterator]().return?.();
    expect(await greeter.greet('Ada')).toBe('hello Ada');
    expect(service.seen).toEqual([]);
  });

  it('from the caller ends when the handler stops reading', async () => {
    const { greeter } = await greeting();
    let ended = 0;
    const endless = function* () {
      for (let n = 0; ; n++) yield String(n);
    };
    expect(
      await greeter.take(
        2,
        from(endless(), () => (ended += 1)),
      ),
    ).toEqual(['0', '1']);
    expect(
      await greeter.take(
        0,
        from(endless(), () => (ended += 1)),
      ),
    ).toEqual([]);
    await until(() => ended > 0);
  });

  it("from the caller that throws rejects with the caller's own error", async () => {
    const { greeter } = await greeting();
    async function* broken(): AsyncGenerator<number> {
      yield 1;
      await Promise.resolve();
      throw new TypeError('my own');
    }
    await expect(greeter.sum(broken())).rejects.toThrow(new TypeError('my own'));
    await expect(Array.fromAsync(greeter.tenants(broken()))).rejects.toThrow(new TypeError('my own'));
  });
});

describe('the context of a call', () => {
  it("contains the metadata of the handler's caller, also after an await", async () => {
    const { greeter } = await greeting();
    const users = Array.from({ length: 20 }, (_, at) => `user ${at}`);
    const answers = await Promise.all(users.map((user) => greeter.with({ metadata: { user } }).whoAsks()));
    expect(answers).toEqual(users.map((user) => [user, user]));
    const streams = users.map((user) =>
      Array.fromAsync(greeter.with({ metadata: { user } }).tenants(from([1, 2]))),
    );
    expect(await Promise.all(streams)).toEqual(users.map((user) => [`1 ${user}`, `2 ${user}`]));
  });

  it('contains the remaining time', async () => {
    const { greeter } = await greeting();
    const left = (await greeter.with({ timeoutMs: 5_000 }).remaining()) ?? NaN;
    expect(left).toBeGreaterThan(0);
    expect(left).toBeLessThanOrEqual(5_000);
  });

  it('exists only within a call', async () => {
    const { service } = await greeting();
    expect(await catchMessage(service.whoAsks())).toBe(
      'InvalidArgument: Greeter.context is only available during a call',
    );
  });

  it('is missing in a service with ignoresContext, and the error names that property', async () => {
    const service = Object.defineProperty(new Greeter(), 'ignoresContext', { value: true });
    const greeter = new GreeterClient(await open([await serve({ greeter: service })]), 'greeter');
    expect(await greeter.greet('Ada')).toBe('hello Ada');
    expect(await catchMessage(greeter.whoAsks())).toContain(
      'Greeter.context is not available because ignoresContext is true; remove that override',
    );
  });
});

describe('a client interceptor', () => {
  it('wraps calls of services and the items of their streams', async () => {
    const notifications: string[] = [];
    const louder: Interceptor = (next) => async (request) => {
      notifications.push(`${request.kind} ${request.target}.${request.method}(${request.args.join()})`);
      const result = await next(request);
      if (request.kind !== 'stream') return result;
      return (async function* () {
        for await (const item of result as AsyncIterable<unknown>) yield `${String(item)}!`;
      })();
    };
    const cluster = await open([await serve({ greeter: new Greeter() })], [louder]);
    const greeter = new GreeterClient(cluster, 'greeter');
    expect(await greeter.greet('Ada')).toBe('hello Ada');
    expect(await Array.fromAsync(greeter.count(2))).toEqual(['1!', '2!']);
    expect(await greeter.sum(from([1, 2]))).toBe(3);
    expect(notifications).toEqual([
      'service greeter.greet(Ada)',
      'stream greeter.count(2)',
      'service greeter.sum()',
    ]);
  });
});

describe('a server refuses to register', () => {
  it('a service with an empty name', async () => {
    const server = await serve({});
    for (const name of ['', undefined, 5]) {
      const refused = () => server.register(name as string, new Greeter());
      expect(refused).toThrow(
        `the name of a service must be a non-empty string, got ${JSON.stringify(name)}`,
      );
    }
  });

  it('a service with a name that is taken', async () => {
    const server = await serve({ greeter: new Greeter() });
    expect(() => server.register('greeter', new Greeter())).toThrow("'greeter' is already registered");
  });

  it.each<[unknown, string]>([
    [Greeter, "service 'odd' is a class or function; register an instance"],
    [{}, "service 'odd' must have an array `methods`"],
    [undefined, "service 'odd' must have an array `methods`"],
  ])('an invalid service', async (odd, words) => {
    const server = await serve({});
    expect(() => server.register('odd', odd as Greeter)).toThrow(`InvalidArgument: ${words}`);
  });

  it('a service whose ID is taken', async () => {
    const server = await serve({ greeter: new Greeter() });
    server.register('first', new Greeter(), { id: 77 });
    expect(() => server.register('second', new Greeter(), { id: 77 })).toThrow('share the ID 77');
  });
});
