/** Calls of a service whose servers have different builds, as during a deployment. */
import type { ConnectOptions } from 'decoraft/client';
import type { ServerInterceptor } from 'decoraft/internal/rpc/server';
import { expect, it, onTestFinished } from 'vitest';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createBuild, type Kind, toStream } from '../state-machine/upgrades/typed-builds.js';

const edit = { text: 'a' };
const conditional = { text: 'a', ifVersion: 3 };
const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Starts an old server a and a new server b. Their interceptor delays each call, so a refusal is not immediate. */
async function start(interceptor?: ServerInterceptor, options: ConnectOptions = {}) {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const older = createBuild('older', { parameters: ['{ text: string }'] });
  const newer = createBuild('newer', { parameters: ['{ text: string; ifVersion?: number }'] });
  const attempts: string[] = [];
  const peers = { a: cluster.address('a'), b: cluster.address('b') };
  for (const [id, { service }] of Object.entries({ a: older, b: newer })) {
    const delay: ServerInterceptor = (next) => async (request) => {
      attempts.push(id);
      await nextTurn();
      await nextTurn();
      return next(request);
    };
    const interceptors = interceptor ? [interceptor, delay] : [delay];
    await cluster.startNode(id, { peers, services: { documents: { service, interceptors } } });
  }
  const connection = await cluster.connect(options, Object.values(peers));
  return { attempts, cluster, connection, newer, older, peers };
}

it.for<Kind>(['unary', 'received stream', 'sent stream'])(
  'a call with a new property moves on to the server that has it: %s',
  async (kind) => {
    const { attempts, cluster, connection, newer, older } = await start();
    for (let count = 0; count < 4; count++)
      await cluster.during(newer.callService(connection, 'documents', kind, [conditional], toStream()));
    expect(attempts).toContain('a');
    expect(older.takeRuns().hasStarted).toBe(false);
    expect(newer.takeRuns().received).toEqual(Array.from({ length: 4 }, () => [conditional]));
  },
);

it.for<Kind>(['unary', 'sent items', 'exchanged items'])(
  'a client compares the contract of each server once: %s',
  async (kind) => {
    const { attempts, cluster, connection, newer, older, peers } = await start();
    for (const address of [peers.a, peers.b, peers.a, peers.b]) {
      const node = connection.node(address);
      await cluster.during(older.callService(node, 'documents', kind, [edit], toStream([edit])));
    }
    expect(attempts.join('')).toBe('abbab');
    for (const build of [older, newer]) expect(build.takeRuns().received).toEqual([[edit], [edit]]);
  },
);

it('a stream fails at the first item whose property the server lacks, and is closed', async () => {
  const { cluster, connection, newer, older, peers } = await start();
  let isClosed = false;
  async function* read(): AsyncGenerator {
    try {
      yield [edit];
      await nextTurn();
      await nextTurn();
      yield* [[conditional], [edit]];
    } finally {
      isClosed = true;
    }
  }
  const call = newer.callService(connection.node(peers.a), 'documents', 'sent items', [], read());
  await expect(cluster.during(call)).rejects.toThrow(
    'Indeterminate: documents.gather may have run, and ended with SchemaMismatch: documents.gather: item 2 of items ' +
      'has the property "ifVersion", which the node\'s version of the method lacks',
  );
  expect(older.takeRuns().received).toEqual([[edit]]);
  expect(isClosed).toBe(true);
});

it('a stream that was read before its refusal is not offered again, but the next call succeeds', async () => {
  const grantEarly: ServerInterceptor = (next) => (request) => {
    request.payloads?.[Symbol.asyncIterator]();
    return next(request);
  };
  const { cluster, connection, newer, older, peers } = await start(grantEarly);
  const send = () =>
    cluster.during(
      older.callService(connection.node(peers.b), 'documents', 'sent items', [], toStream([edit])),
    );
  await expect(send()).rejects.toMatchObject({ code: 'SchemaMismatch', mayHaveHappened: false });
  expect(newer.takeRuns().hasStarted).toBe(false);
  await send();
  expect(newer.takeRuns().received).toEqual([[edit]]);
});

it('the arguments keep their values while an interceptor of the client delays the call', async () => {
  const interceptors: ConnectOptions['interceptors'] = [
    (next) => async (request) => {
      await nextTurn();
      return next(request);
    },
  ];
  const { cluster, connection, older, peers } = await start(undefined, { interceptors });
  const reused = { ...edit };
  const call = older.callService(connection.node(peers.a), 'documents', 'unary', [reused], toStream());
  reused.text = 'b';
  await cluster.during(call);
  expect(older.takeRuns().received).toEqual([[edit]]);
});

it('the undeclared properties of a sent item do not leave the client', async () => {
  const { cluster, newer, peers } = await start();
  const links = new FaultyLinks(cluster.network, cluster.clock);
  let sent = '';
  links.onSend = (message) => (sent += Buffer.from(message).toString('latin1'));
  const connection = await cluster.connect({ transport: links }, [peers.b]);
  const items = toStream([{ text: 'public', passwordHash: 'hash' }]);
  await cluster.during(newer.callService(connection.node(peers.b), 'documents', 'sent items', [], items));
  expect([sent.includes('public'), sent.includes('passwordHash')]).toEqual([true, false]);
});
