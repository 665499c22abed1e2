import {
  Barriers,
  CronJobs,
  Elections,
  Locks,
  Queues,
  ReplicatedMap,
  Semaphores,
} from '@decoraft/collections';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Booth, Seats, Usher } from './sessions/generated/operations.js';
import { createRequest, readReply } from './support.js';

let cluster: VirtualCluster;

const machines = () => ({
  barriers: new Barriers(),
  booths: entities(Booth),
  cron: new CronJobs(),
  elections: new Elections(),
  locks: new Locks(),
  map: new ReplicatedMap(),
  queues: new Queues(),
  seats: entities(Seats),
  semaphores: new Semaphores(),
  usher: new Usher(),
});

beforeAll(async () => {
  cluster = await VirtualCluster.start({}, { machines });
  await cluster.leadBy('a');
});

afterAll(() => cluster.close());

function send(path: string, body?: unknown, headers?: Record<string, string>) {
  const request = createRequest(`http://localhost/api/${path}`, body, headers);
  return cluster.during(readReply(cluster.assembled('b').http.fetch(request)));
}

const ENTRY = { key: 'owner', value: 'ada' };
const EPHEMERAL = { ...ENTRY, options: { ephemeral: true } };

it.each<[string, object]>([
  ['locks/register', {}],
  ['locks/acquire', { names: ['printer'], waiter: 1, requestId: 1, shouldWait: false }],
  ['semaphores/register', {}],
  ['elections/register', {}],
  ['barriers/register', {}],
  ['queues/register', {}],
  ['cron/advance', { name: 'nightly' }],
  ['map/setEphemeral', { ...ENTRY, options: {} }],
  ['map/set', EPHEMERAL],
  ['map/compareAndSet', EPHEMERAL],
  ['map/setIfVersion', { ...EPHEMERAL, version: 0 }],
  ['map/watch', { prefix: 'a' }],
  ['seats/1/takeDirectly', {}],
  ['seats/1/takeRenamed', {}],
  ['seats/1/takeThroughMethod', {}],
  ['seats/1/takeThroughFunction', {}],
  ['seats/1/takeThroughOwnType', {}],
  ['seats/1/takeThroughCast', {}],
  ['usher/seat', {}],
  ['usher/lead', {}],
  ['booths/1/take', {}],
])('HTTP refuses %s before it is logged, because it needs a session', async (path, args) => {
  for (const headers of [{}, { 'idempotency-key': 'k' }]) {
    const { body } = await send(path, args, headers);
    expect(body).toMatchObject({
      status: 400,
      mayHaveHappened: false,
      detail: expect.stringContaining('TypeScript client'),
    });
  }
});

it.each<[string, object]>([
  ['map/set', { key: 'plain', value: { ephemeral: true } }],
  ['map/compareAndSet', { ...ENTRY, options: { ttlMs: 60_000, ephemeral: false } }],
  ['map/setIfVersion', { ...ENTRY, version: 0 }],
  ['map/touch', { key: 'owner' }],
  ['map/deleteIfVersion', { key: 'owner', version: 0 }],
  ['map/delete', { key: 'owner' }],
  ['map/clear', {}],
  ['queues/put', { name: 'mail', item: 1 }],
  ['semaphores/setPermits', { name: 'pool', permits: 2 }],
  ['seats/1/isClient', {}],
  ['seats/1/assign', { booking: { session: 1 } }],
  ['usher/greet', {}],
])('HTTP serves %s', async (path, args) => {
  expect(await send(path, args)).toMatchObject({ status: 200 });
});

it('the OpenAPI document has only the commands that HTTP can serve', async () => {
  const paths = Object.keys(((await send('openapi.json')).body as { paths: object }).paths);
  expect(
    paths.filter((path) => /register|acquire|campaign|receive|advance|take|Ephemeral$/.test(path)),
  ).toEqual([]);
  expect(paths).toEqual(
    expect.arrayContaining(['/api/map/set', '/api/queues/enqueue', '/api/locks/holderOf']),
  );
});

it('the OpenAPI document offers no option that needs a session', async () => {
  const { components } = (await send('openapi.json')).body as { components: { schemas: object } };
  expect(components.schemas).toHaveProperty('MapSetOptions.properties', {
    ttlMs: { type: 'number', format: 'double' },
    ephemeral: { type: 'boolean', const: false },
  });
});
