import { type Cluster, NamedSubscription } from 'decoraft/client';
import { DecoraftError, sleep } from 'decoraft/internal/base';
import { encodeValue, methodId, readFrames } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { expect, test, vi } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { BoxClient } from '../../state-machine/messages/generated/box.client.js';
import { Box } from '../../state-machine/messages/generated/operations.js';
import { MOVES, STAYS } from '../../../features/split/support.js';
import type { FaultyLinks } from '../../../support/faulty-links.js';
import { startRig } from './rig.js';

const TARGET_MS = 1_500;

type Rig = Awaited<ReturnType<typeof startRig>>;

test.each([
  ['leader', 'a'],
  ['follower', 'c'],
])('every caller continues when the host of the %s vanishes', async (_, id) => {
  const rig = await startRig();
  const all = Object.values(rig.addresses);
  const clients: Record<string, Cluster> = { 'only b': await connectOnlyTo(rig, 'b') };
  for (const first of all) clients[first] = (await rig.connect({}, [first, ...all])).client;
  await expectToContinue(rig, clients, id);
});

test('the callers of a placed group continue, also behind a relay', async () => {
  const rig = await startRig({}, { groups: ['orders'] });
  const { cluster } = rig;
  const leader = await cluster.until(
    'orders runs',
    () => cluster.assembled('a').groups.get('orders')?.leader,
  );
  await cluster.joinNode('d');
  const clients = {
    direct: (await rig.connect()).client.group('orders'),
    relayed: (await connectOnlyTo(rig, 'd')).group('orders'),
  };
  await expectToContinue(rig, clients, leader);
  expect(cluster.assembled('d').groups.has('orders')).toBe(false);
});

test('no caller is blamed when the leader of a placed group stops, and its node lives on', async () => {
  const rig = await startRig({}, { groups: ['orders'] });
  const { cluster } = rig;
  await cluster.pass(3_000);
  const leader = cluster.node('a', 'orders').leader!;
  const client = await connectOnlyTo(rig, leader === 'b' ? 'c' : 'b');
  const counter = new CounterClient(client.group('orders'), 'counter');
  await cluster.during(counter.add(1));
  const { log } = cluster.node(leader, 'orders');
  vi.spyOn(log!, 'append').mockRejectedValue(new DecoraftError('DiskFailed', 'EIO'));
  for (let sum = 2; sum < 10; sum++) expect(await cluster.during(counter.add(1))).toBe(sum);
});

test('messages continue when the leader of the receiving part vanishes', async () => {
  const machines = () => ({ boxes: entities(Box) });
  const { cluster, connect, measure, vanish } = await startRig({}, { groups: [], machines });
  const parts = await cluster.during(cluster.assembled('a').splitGroup('main'));
  const child = parts.find((name) => name !== 'main')!;
  await cluster.pass(3_000);
  const receiver = cluster.node('a', child).leader!;
  await cluster.leadBy(receiver === 'a' ? 'b' : 'a', ['main']);
  const boxes = BoxClient.entities((await connect()).client, 'boxes');
  const deliver = async (text: string) => {
    await boxes.get(STAYS).tell(MOVES, text);
    while (!(await boxes.get(MOVES).read()).includes(text)) await sleep(cluster.clock, 20);
  };
  await cluster.during(deliver('before'));
  vanish(receiver);
  expect(await measure(deliver('after'))).toBeLessThan(TARGET_MS);
});

test('a command continues soon after the election', async () => {
  const { cluster, connect, measure, vanish } = await startRig();
  const counter = new CounterClient((await connect()).client, 'counter');
  await cluster.during(counter.add(1));
  await cluster.pass(3_000);
  vanish('a');
  const sum = counter.add(1);
  await cluster.until('another node leads', () => cluster.node('b').isLeader || cluster.node('c').isLeader);
  expect(await measure(sum)).toBeLessThan(300);
  expect(await sum).toBe(2);
});

test('a new client does not wait for its first address', async () => {
  const { addresses, cluster, connect, vanish } = await startRig();
  const { links } = await connect();
  vanish('a');
  const startMs = cluster.clock.monotonicMs();
  const client = await cluster.connect({ transport: links }, Object.values(addresses));
  await cluster.during(new CounterClient(client, 'counter').add(1));
  expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(TARGET_MS);
});

test('a slow link, a busy follower and a change of the leader cause no probe and no repeat', async () => {
  const { addresses, cluster, connect, heal, vanish } = await startRig();
  const { client, links } = await connect({}, [addresses.c, addresses.b, addresses.a]);
  const counter = new CounterClient(client, 'counter');
  await cluster.during(counter.add(1));
  const sent = countFrames(links);
  links.silence(addresses.a);
  const sum = counter.add(1);
  await cluster.pass(1_500);
  vanish('c');
  await cluster.pass(900);
  heal();
  await cluster.during(sum);
  await cluster.leadBy('b');
  await cluster.pass(2_000);
  expect(sent).toMatchObject({ propose: 1, ping: 0 });
});

test('a report does not end the streams of a node that the client reaches', async () => {
  // A node without a leader would soon end its live queries by itself.
  const { addresses, cluster, connect, from } = await startRig({ maxLeaderlessMs: 60_000 });
  const { client, links } = await connect({}, [addresses.c, addresses.a]);
  await cluster.pass(100);
  const sent = countFrames(links);
  new CounterClient(client, 'counter').live.current().subscribe(() => undefined);
  from('c').silence(addresses.a);
  from('a').silence(addresses.c);
  await cluster.pass(3_000);
  expect(sent.ping).toBeGreaterThan(0);
  expect(sent.live).toBe(1);
});

test('a query leaves only the first node that it blocks', async () => {
  const { addresses, cluster, connect, heal, vanish } = await startRig();
  const { client, links } = await connect({}, [addresses.b, addresses.c, addresses.a]);
  await cluster.pass(100);
  const sent = countFrames(links);
  vanish('b');
  const value = new CounterClient(client, 'counter').current();
  await cluster.pass(1_150);
  links.silence(addresses.c);
  await cluster.until('the query is repeated', () => sent.query === 2);
  links.refuse(addresses.b);
  await cluster.assembled('a').server.reportSilence([]);
  await cluster.pass(1_000);
  heal();
  await cluster.during(value);
  expect(sent.query).toBe(2);
});

test('a call of a service outlasts the silence of its node, and runs once', async () => {
  const { cluster, connect, heal, vanish } = await startRig();
  const runs: string[] = [];
  for (const id of 'abc') {
    const handle = async () => {
      runs.push(id);
      await sleep(cluster.clock, 100);
      return encodeValue('sent');
    };
    cluster.assembled(id).server.register('mail', { methods: [{ kind: 'unary', name: 'send', handle }] });
  }
  const { client } = await connect();
  const result = client.service('mail').call('send', []).catch(String);
  vanish(await cluster.until('the call runs', () => runs[0]));
  await cluster.pass(2_500);
  heal();
  expect(await cluster.during(result)).toBe('sent');
  expect(runs).toHaveLength(1);
});

/** Like a client behind a proxy, and like the client through which a node serves HTTP. */
async function connectOnlyTo({ addresses, cluster, connect }: Rig, id: string): Promise<Cluster> {
  const { client, links } = await connect({}, [cluster.address(id)]);
  for (const other of Object.values(addresses)) if (other !== cluster.address(id)) links.refuse(other);
  return client;
}

/** Runs each kind of caller on each client, lets a node vanish, and checks the longest pauses. */
async function expectToContinue({ cluster, vanish }: Rig, clients: Record<string, Cluster>, id: string) {
  const { clock } = cluster;
  const callers: { readonly name: string; readonly timesMs: number[] }[] = [];
  const loops: Promise<void>[] = [];
  const ending = new AbortController();
  const sums: number[] = [];
  for (const [name, client] of Object.entries(clients)) {
    const track = (kind: string) => {
      const timesMs: number[] = [];
      callers.push({ name: `${name}: ${kind}`, timesMs });
      return () => void timesMs.push(clock.monotonicMs());
    };
    const repeat = async (note: () => void, call: () => Promise<unknown>) => {
      for (; !ending.signal.aborted; await sleep(clock, 50)) await call().then(note);
    };
    const counter = new CounterClient(client, 'counter');
    counter.live.current().subscribe(track('live query'));
    await cluster.during(counter.onChanged(track('subscriber')));
    const options = { name: `export-${callers.length}`, events: ['onChanged'], whenFull: 'refuse' } as const;
    const named = new NamedSubscription(counter, options);
    loops.push(named.consume(track('named subscription'), { signal: ending.signal }));
    loops.push(repeat(track('command'), async () => sums.push(await counter.add(1))));
    for (const consistency of ['local', 'session', 'lease', 'linearizable'] as const)
      loops.push(repeat(track(consistency), () => counter.with({ consistency }).current()));
  }
  const ended = Promise.all(loops);
  await cluster.pass(500);
  vanish(id);
  await cluster.pass(2_000);
  const endMs = clock.monotonicMs();
  const pauses = callers.map(({ name, timesMs }) => ({
    name,
    pauseMs: Math.max(...timesMs.map((atMs, at) => (timesMs[at + 1] ?? endMs) - atMs)),
  }));
  ending.abort();
  await cluster.during(ended);
  expect(pauses.filter(({ pauseMs }) => !(pauseMs > 0 && pauseMs <= TARGET_MS))).toEqual([]);
  expect(Math.max(...sums)).toBe(sums.length);
}

/** Counts the pings and the requests that a process sends from now on. */
function countFrames(links: FaultyLinks) {
  const counts = { ping: 0, propose: 0, query: 0, live: 0 };
  links.onSend = (message) => {
    readFrames(message, (frame) => {
      if (frame.kind === 'ping') counts.ping++;
      for (const name of ['propose', 'query', 'live'] as const)
        if ('method' in frame && frame.method === methodId(name)) counts[name]++;
      return true;
    });
  };
  return counts;
}
