import { describe, expect, it } from 'vitest';
import { stableHash } from '../../../src/toolkit/base/index.js';
import type { ServiceMethodKind } from '../../../src/toolkit/protocol/index.js';
import { type CallContext, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { defineService, rpc, RpcService } from '../../../src/toolkit/service/index.js';
import { cmd, event, qry, sub } from '../../../src/toolkit/state-machine/index.js';

type ServiceClass = Parameters<typeof defineService>[0];

/** Registers a table of parameterless methods for a class, in place of the generator. */
function define(service: ServiceClass, methods: Readonly<Record<string, ServiceMethodKind>>): void {
  defineService(service, {
    format: 1,
    service: service.name,
    methods: Object.entries(methods).map(([name, kind]) => ({
      id: stableHash(name),
      name,
      kind,
      parameters: [],
      result: { kind: 'void' },
    })),
    types: {},
  });
}

class Sound extends RpcService {
  @rpc act(): void {}
  @rpc() async wait(): Promise<void> {}
  @rpc async *stream(): AsyncGenerator<void> {}
}
define(Sound, { act: 'unary', wait: 'unary', stream: 'stream' });

describe('a service', () => {
  it('that is valid has the methods of its generated table', () => {
    const methods = new Sound().methods.map(({ id, kind, name }) => ({ id, kind, name }));
    expect(methods).toEqual([
      { id: stableHash('act'), kind: 'unary', name: 'act' },
      { id: stableHash('wait'), kind: 'unary', name: 'wait' },
      { id: stableHash('stream'), kind: 'stream', name: 'stream' },
    ]);
  });

  it('whose stream fails to open leaves no unhandled rejection while the first item is not requested', async () => {
    class Feed extends RpcService {
      @rpc async watch(): Promise<AsyncIterable<void>> {
        throw new Error('no such topic');
      }
    }
    define(Feed, { watch: 'stream' });
    const [method] = new Feed().methods;
    if (method?.kind !== 'stream') throw new Error('watch is not a stream');
    const items = method.handle(encodeValue([]), {} as CallContext)[Symbol.asyncIterator]();
    // Node reports unhandled rejections before the next turn, and they fail the test run.
    await new Promise(setImmediate);
    await expect(items.next()).rejects.toThrow('no such topic');
  });

  it('whose subclass overrides one method and adds another is valid', () => {
    class Derived extends Sound {
      @rpc override act(): void {}
      @rpc more(): void {}
    }
    define(Derived, { act: 'unary', more: 'unary', wait: 'unary', stream: 'stream' });
    expect(new Derived().methods).toHaveLength(4);
  });

  it('whose subclass overrides a method without a decorator runs the override', () => {
    class Quiet extends Sound {
      override act(): void {}
    }
    define(Quiet, { act: 'unary', wait: 'unary', stream: 'stream' });
    expect(new Quiet().methods).toHaveLength(3);
  });
});

describe('a mistake is named by class and member when the service is registered', () => {
  it('a class whose generated table is not imported', () => {
    class Forgotten extends RpcService {
      @rpc act(): void {}
    }
    expect(() => new Forgotten().methods).toThrow(
      'Forgotten has no table of methods; run `decoraft generate`',
    );
  });

  it('an event with an option that only machines have, or that is misspelt', () => {
    class Internal extends RpcService {
      @sub({ internal: true }) onThing = event<() => void>();
    }
    class Misspelt extends RpcService {
      @sub onThing = event<() => void>({ admits: () => false } as never);
    }
    expect(() => new Internal().methods).toThrow('Internal.onThing has the option internal');
    expect(() => new Misspelt().methods).toThrow(/Misspelt\.onThing.*admits/);
  });

  it('a method that the table does not have', () => {
    class Newer extends RpcService {
      @rpc act(): void {}
      @rpc more(): void {}
    }
    define(Newer, { act: 'unary' });
    expect(() => new Newer().methods).toThrow('Newer.more is decorated but missing in the generated table');
  });

  it('a method that the class no longer has', () => {
    class Older extends RpcService {
      @rpc act(): void {}
    }
    define(Older, { act: 'unary', more: 'unary' });
    expect(() => new Older().methods).toThrow('Older.more is in the generated table but not decorated');
  });

  it.each([
    ['cmd', cmd],
    ['qry', qry],
  ] as const)('@%s, which is for machines', (name, decorator) => {
    class Mixed extends RpcService {
      @rpc act(): void {}
      @decorator add(): void {}
    }
    expect(() => new Mixed().methods).toThrow(`Mixed.add is decorated with @${name}, which is for machines`);
  });

  it('a decorated member that is not a method', () => {
    class Taken extends RpcService {
      @rpc act(): void {}
    }
    define(Taken, { act: 'unary' });
    const taken = new Taken();
    Reflect.set(taken, 'act', 7);
    expect(() => taken.methods).toThrow('Taken.act is decorated with @rpc but is not a method');
  });

  it('a synchronous generator', () => {
    class Synchronous extends RpcService {
      @rpc *count(): Generator<number> {
        yield 1;
      }
    }
    define(Synchronous, { count: 'stream' });
    expect(() => new Synchronous().methods).toThrow('Synchronous.count is a synchronous generator');
  });
});
