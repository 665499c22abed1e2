import { expect, onTestFinished, test } from 'vitest';
import { contextVariable, CALL_METADATA } from '../../../src/toolkit/base/index.js';
import {
  callFunction,
  memoryNetwork,
  methodId,
  openChannel,
  serviceId,
  createFunctionService,
} from '../../../src/toolkit/rpc/index.js';
import { RpcServer, type ServerInterceptor } from '../../../src/toolkit/rpc/server/index.js';
import { bytes, oneWay, Rig, stream, turn, unary, until } from './support/rig.js';
import { runPure } from '../../../src/toolkit/state-machine/index.js';

const tenant = (): string | undefined => CALL_METADATA.get()['tenant'];

async function createRig(...methods: Parameters<typeof Rig.start>[0]): Promise<Rig> {
  const network = memoryNetwork();
  return Rig.start(methods, { transport: { dialer: network, listener: network } });
}

test("a handler, and everything it awaits, can read the caller's metadata", async () => {
  const seen: (string | undefined)[] = [];
  const rig = await createRig(
    unary('look', async (payload) => {
      seen.push(tenant());
      await turn();
      seen.push(tenant());
      return payload;
    }),
  );
  await rig.call('look', bytes(), { metadata: { tenant: 'mine' } });
  await rig.call('look');
  expect(seen).toEqual(['mine', 'mine', undefined, undefined]);
  expect(Object.keys(CALL_METADATA.get())).toEqual([]);
});

test('concurrent handlers each read their own metadata', async () => {
  const rig = await createRig(
    unary('look', async () => {
      for (let turns = 0; turns < 3; turns++) await turn();
      return bytes(Number(tenant()));
    }),
  );
  const calls = Array.from({ length: 50 }, (_, at) =>
    rig.call('look', bytes(), { metadata: { tenant: `${at}` } }),
  );
  expect(await Promise.all(calls)).toEqual(calls.map((_, at) => bytes(at)));
});

test('a stream can read it from its first item to its end, even if the reader leaves', async () => {
  const seen: (string | undefined)[] = [];
  const rig = await createRig(
    stream('count', async function* () {
      try {
        for (let item = 0; ; item++) {
          seen.push(tenant());
          yield bytes(item);
          await turn();
        }
      } finally {
        seen.push(`end of ${tenant()}`);
      }
    }),
  );
  let items = 0;
  for await (const _ of rig.stream('count', bytes(), { metadata: { tenant: 'mine' } }))
    if (++items === 5) break;
  await until(() => seen.at(-1)?.startsWith('end'));
  expect(new Set(seen.slice(0, -1))).toEqual(new Set(['mine']));
  expect(seen.at(-1)).toBe('end of mine');
});

test('a one-way message has no metadata', async () => {
  const seen: (string | undefined)[] = [];
  const rig = await createRig(oneWay('look', () => void seen.push(tenant())));
  CALL_METADATA.run({ tenant: 'outer' }, () => rig.send('look'));
  await until(() => seen.length === 1);
  expect(seen).toEqual([undefined]);
});

test("interceptors can read it; a caller in the same process does not change the handler's", async () => {
  const mine = contextVariable('none');
  const seen: unknown[] = [];
  const looking: ServerInterceptor = (next) => (request) => {
    seen.push(tenant());
    return next(request);
  };
  const network = memoryNetwork();
  const server = new RpcServer({ address: '127.0.0.1:0', listener: network, interceptors: [looking] });
  server.register('greeter', createFunctionService({ look: () => [tenant(), mine.get()] }));
  await server.listen();
  onTestFinished(() => server.close({ drainMs: 0 }));
  const channel = await openChannel(server.address, { transport: network });
  onTestFinished(() => channel.close());
  const call = (metadata?: Record<string, string>): Promise<unknown> =>
    mine.run('of the caller', () =>
      CALL_METADATA.run({ tenant: 'of the caller' }, () =>
        callFunction(channel, 'greeter', 'look', [], { metadata }),
      ),
    );
  expect(await call({ tenant: 'sent' })).toEqual(['sent', 'none']);
  expect(await call()).toEqual([undefined, 'none']);
  expect(seen).toEqual(['sent', undefined]);
});

test('bindings of a server apply to handlers and interceptors, but not to services that read none', async () => {
  const where = contextVariable('outside');
  const network = memoryNetwork();
  const server = new RpcServer({ address: '127.0.0.1:0', listener: network });
  server.wrapHandlers((handle) => where.run('inside', handle));
  server.wrapHandlers((handle) => where.run(`further ${where.get()}`, handle));
  const look = unary('look', () => new TextEncoder().encode(where.get()));
  server.register('bound', { methods: [look] });
  server.register('bare', { methods: [look], ignoresContext: true });
  await server.listen();
  onTestFinished(() => server.close({ drainMs: 0 }));
  const channel = await openChannel(server.address, { transport: network });
  onTestFinished(() => channel.close());
  const runQuery = async (name: string): Promise<string> =>
    new TextDecoder().decode(await channel.call(serviceId(name), methodId('look'), bytes()));
  expect([await runQuery('bound'), await runQuery('bare')]).toEqual(['further inside', 'outside']);
});

test('cannot be read in code that must be deterministic', () => {
  expect(() => runPure(undefined, tenant, 'users.set')).toThrow(/CALL_METADATA cannot be read in users.set/);
});
