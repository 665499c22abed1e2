import { Cluster } from 'decoraft/client';
import { noopLogger, seededRandom, sleep } from 'decoraft/internal/base';
import { DEFAULT_WINDOW } from 'decoraft/internal/client';
import { ChannelPool, type Dialer, type Frame, splitFrames } from 'decoraft/internal/rpc';
import { describe, expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { GreeterClient } from '../../service/generated/greeter.client.js';
import { Greeter } from '../../service/generated/operations.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

type Swallows = (kind: Frame['kind']) => boolean;

/** Assembles a client that grants credit after a few events. `connect` has a constant window of 256 KiB. */
function createClientWithSmallWindow(cluster: VirtualCluster, transport: Dialer): Cluster {
  const { clock, random } = cluster;
  const client = new Cluster({
    addresses: ['a', 'b', 'c'].map((id) => cluster.address(id)),
    pool: new ChannelPool({ clock, random, transport, limits: { streamWindowBytes: 256 } }),
    clock,
    random,
    logger: noopLogger,
    sessionTimeoutMs: 30_000,
    window: DEFAULT_WINDOW,
    interceptors: [],
    keepsStandbys: false,
  });
  onTestFinished(() => cluster.during(client.close()));
  return client;
}

/** Connects through a proxy that swallows the messages, in both directions, that have a selected frame. */
async function connectThrough(swallows: Swallows) {
  const cluster = await VirtualCluster.start();
  onTestFinished(() => cluster.close());
  const passes = (message: Uint8Array): boolean => !splitFrames(message).some(({ kind }) => swallows(kind));
  const transport: Dialer = {
    async dial(address, events, options) {
      const message = (bytes: Uint8Array): void => void (passes(bytes) && events.message(bytes));
      const connection = await cluster.network.dial(address, { ...events, message }, options);
      return {
        bufferedBytes: 0,
        send: (bytes) => void (passes(bytes) && connection.send(bytes)),
        close: (code, reason) => connection.close(code, reason),
      };
    },
  };
  const writer = new CounterClient(await cluster.connect(), 'counter');
  const proxied = createClientWithSmallWindow(cluster, transport);
  return { cluster, proxied, writer };
}

async function subscribeThrough(swallows: Swallows) {
  const { cluster, proxied, writer } = await connectThrough(swallows);
  const received: number[] = [];
  await cluster.during(new CounterClient(proxied, 'counter').onChanged((value) => void received.push(value)));
  await cluster.pass(200);
  const expected: number[] = [];
  const publishAndCheck = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at++) expected.push(await cluster.during(writer.add(1)));
    await cluster.until('the last event arrives', () => received.at(-1) === expected.at(-1));
    expect(received).toEqual(expected);
  };
  return { cluster, publishAndCheck };
}

describe('a subscription delivers every event once and in order', () => {
  it.each([
    { what: 'an event before others', kind: 'item', lost: [3], events: 5 },
    { what: 'the last event', kind: 'item', lost: [2], events: 1 },
    { what: 'the request for the stream', kind: 'open', lost: [1], events: 1 },
    { what: 'credit', kind: 'credit', lost: [1, 2], events: 20 },
  ])('if a proxy swallows $what', async ({ events, kind, lost }) => {
    let count = 0;
    const { publishAndCheck } = await subscribeThrough((frame) => frame === kind && lost.includes(++count));
    await publishAndCheck(events);
    expect(count).toBeGreaterThanOrEqual(Math.max(...lost));
  });

  it('if a proxy swallows the end of the stream, and the same node leads again', async () => {
    let isLossy = false;
    const { cluster, publishAndCheck } = await subscribeThrough((kind) => isLossy && kind === 'fail');
    const leader = await cluster.leader();
    isLossy = true;
    await cluster.during(cluster.node(leader).transferLeadership());
    await cluster.during(cluster.node(await cluster.leader()).transferLeadership(leader));
    isLossy = false;
    await publishAndCheck(1);
  });

  it('if a proxy swallows every tenth message', async () => {
    const random = seededRandom(1);
    let share = 0;
    const { publishAndCheck } = await subscribeThrough(() => random() < share);
    share = 0.1;
    await publishAndCheck(60);
    share = 0;
  });

  it('over one stream if nothing is lost', async () => {
    const kinds: string[] = [];
    const { cluster, publishAndCheck } = await subscribeThrough((kind) => kinds.push(kind) < 0);
    kinds.length = 0;
    await publishAndCheck(50);
    await cluster.pass(5_000);
    expect(kinds).not.toContain('open');
  });
});

it('a live query receives a last change that a proxy has swallowed', async () => {
  let lossesLeft = 0;
  const { cluster, proxied, writer } = await connectThrough((kind) => kind === 'item' && lossesLeft-- > 0);
  let value: number | undefined;
  new CounterClient(proxied, 'counter').live.current().subscribe((snapshot) => (value = snapshot.value));
  await cluster.until('the first value arrives', () => value === 0);
  lossesLeft = 1;
  await cluster.during(writer.add(1));
  await cluster.pass(500);
  expect(value).toBe(0);
  await cluster.pass(10_000);
  expect(value).toBe(1);
});

it.each([
  { sender: 'client', lost: 3 },
  { sender: 'server', lost: 4 },
])('a service stream fails at a swallowed item of the $sender', async ({ lost }) => {
  let count = 0;
  const { cluster, proxied } = await connectThrough((kind) => kind === 'item' && ++count === lost);
  for (const id of 'abc') cluster.assembled(id).server.register('greeter', new Greeter());
  async function* letters() {
    for (const letter of 'xyz') yield await sleep(cluster.clock, 100).then(() => letter);
  }
  const received: string[] = [];
  const read = async (): Promise<void> => {
    for await (const letter of new GreeterClient(proxied, 'greeter').echo(letters())) received.push(letter);
  };
  await expect(cluster.during(read())).rejects.toMatchObject({
    code: 'Indeterminate',
    cause: { code: 'Unavailable', message: expect.stringContaining('a proxy that loses messages') },
  });
  expect(received).toEqual(['x']);
});
