import { createSecret, createToken, type NodeOptions, startNode } from 'decoraft/server';
import { once } from 'node:events';
import { connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../../support/node-process.js';
import { defineUncompiled } from '../../support/releases.js';
import { Shop } from './generated/operations.js';
import { reservations } from './shop.machine.js';
import { createRequest, EventReader, readReply, STREAM } from './support.js';

const secret = createSecret();

async function start(options: Partial<NodeOptions>) {
  const common = { id: 'a', dataDir: ':memory:', handleSignals: false, logger: { log: () => undefined } };
  const peers = await freePeers(['a']);
  const node = await startNode({ ...common, peers, http: true, machines: { shop: new Shop() }, ...options });
  onTestFinished(() => node.close());
  const user = { authorization: `Bearer ${await createToken({ secret, id: 'ada', roles: ['user'] })}` };
  const send = (path: string, body?: unknown, headers = {}) =>
    fetch(createRequest(`http://${node.address}/api/shop/${path}`, body, { ...user, ...headers }));
  return { node, send };
}

it('tokens that are never verified cannot take all connections', { tags: 'slow' }, async () => {
  const auth = ({ token }: { token?: string | undefined }) =>
    token === 'good' ? { id: 'ada', roles: ['user'] } : new Promise<never>(() => undefined);
  const { node } = await start({ secret, auth, limits: { maxConnections: 8 } });
  const get = (token: string) =>
    readReply(
      node.http.fetch(
        createRequest('http://a/api/shop/sold', undefined, { authorization: `Bearer ${token}` }),
      ),
    );
  const replies = Array.from({ length: 20 }, (_, at) => get(`bad-${at}`));
  expect(await replies[11]).toMatchObject({ status: 503 });
  expect(await get('good')).toMatchObject({ status: 200 });
});

it('anonymous sockets do not displace a stream', async () => {
  const { node, send } = await start({ secret, limits: { maxConnections: 12 } });
  const events = new EventReader(await send('onSold?item=tea', undefined, STREAM));
  const sockets = Array.from({ length: 24 }, () => connect(Number(node.address.split(':')[1]), '127.0.0.1'));
  for (const socket of sockets) socket.on('error', () => undefined).resume();
  await once(sockets[12]!, 'close');
  await send('sell', { item: 'tea' });
  await expect.poll(() => events.values, { timeout: 30_000 }).toEqual([1]);
  for (const socket of sockets) socket.destroy();
});

it('closed streams do not use up the sessions of their user', async () => {
  const { send } = await start({ secret, quotas: { sessions: 8 } });
  for (let count = 0; count < 16; count++) {
    const response = await send('onSold?item=tea', undefined, STREAM);
    expect(response.status).toBe(200);
    await response.body?.cancel();
  }
  expect((await send('sell', { item: 'tea' })).status).toBe(200);
});

it('a repeated key receives its first result, also if the schema would refuse it now', async () => {
  // A release would have its own copy of `reservations`.
  class ObservedShop extends Shop {}
  defineUncompiled(ObservedShop);
  const { send } = await start({ machines: { shop: new ObservedShop() } });
  const reserve = (key: string) => readReply(send('reserve', { item: 'tea' }, { 'idempotency-key': key }));
  expect(await reserve('first')).toMatchObject({ status: 200, body: 1 });
  reservations.isOpen = false;
  expect(await reserve('first')).toMatchObject({ status: 200, body: 1 });
  expect(await reserve('second')).toMatchObject({ status: 400 });
});
