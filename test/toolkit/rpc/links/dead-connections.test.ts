/** A connection to a host that has lost power looks open until the keep-alive ends it, after 15 s. */
import type { Dialer } from 'decoraft/internal/rpc';
import { expect, onTestFinished, test } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { startRig } from './rig.js';

/** Well below the 3 s after which a call or a heartbeat times out. */
const AT_ONCE_MS = 500;

/** Starts a client with a session, and with a connection to each node. */
async function startCounter() {
  const rig = await startRig();
  const { client, links } = await rig.connect();
  const counter = new CounterClient(client, 'counter');
  /** Local queries take turns among the nodes, and the reply of a follower names the leader. */
  const queryAllNodes = async (): Promise<void> => {
    for (let turn = 0; turn < 3; turn++) {
      counter
        .with({ consistency: 'local' })
        .current()
        .catch(() => undefined);
      await rig.cluster.pass(20);
    }
  };
  await rig.cluster.during(counter.add(0));
  await queryAllNodes();
  return { ...rig, counter, links, queryAllNodes };
}

test('an event stream that was requested from a dead node moves to the leader that answers a command', async () => {
  const { addresses, cluster, counter, links, measure, queryAllNodes } = await startCounter();
  const received: number[] = [];
  await cluster.during(counter.onChanged((value) => received.push(value)));
  links.silence(addresses.b);
  await cluster.leadBy('b');
  // The stream and the next heartbeat go to b.
  await cluster.pass(1_100);
  await cluster.leadBy('c');
  await queryAllNodes();

  expect(await measure(counter.add(1))).toBeLessThan(AT_ONCE_MS);
  await cluster.pass(AT_ONCE_MS);
  expect(received).toEqual([1]);
});

test('a command that was sent over a dead connection does not block the next one', async () => {
  const { addresses, cluster, counter, links, measure, queryAllNodes } = await startCounter();
  links.silence(addresses.a);
  const first = counter.add(1);
  await cluster.leadBy('c');
  await queryAllNodes();

  const both = Promise.all([first, counter.add(1)]);
  expect(await measure(both)).toBeLessThan(AT_ONCE_MS);
  expect(await both).toEqual([1, 2]);
});

test('a client replaces its only connection after one timeout', async () => {
  const { addresses, cluster, measure } = await startRig();
  const createLinks = (): FaultyLinks => {
    const created = new FaultyLinks(cluster.network, cluster.clock);
    for (const address of [addresses.b, addresses.c]) created.refuse(address);
    onTestFinished(() => created.heal());
    return created;
  };
  let links = createLinks();
  const transport: Dialer = { dial: (...args) => links.dial(...args) };
  const counter = new CounterClient(await cluster.connect({ transport }, [addresses.a]), 'counter');
  await cluster.during(counter.add(1));

  links.silence(addresses.a);
  links = createLinks();
  expect(await measure(counter.add(1))).toBeLessThan(5_000);
});
