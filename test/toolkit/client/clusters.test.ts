import type { Dialer } from 'decoraft/client';
import { expect, it, onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { catchError, startSite } from './site.js';

it('a live query starts again in a new cluster without failing, even with a read token', async () => {
  const { cluster, notes, page, recreate, resets } = await startSite();
  await cluster.during(notes.add('piano'));
  const mine = notes.with({ readToken: page.readToken() }).live.mine();
  const statuses: string[] = [];
  mine.subscribe(({ status }) => statuses.push(status));
  await cluster.until('the query is live', () => mine.current);
  await recreate();
  await cluster.until('the query shows the new state', () => mine.current?.length === 0);
  expect([statuses, resets]).toEqual([['live', 'stale', 'loading', 'live'], ['clusterChanged']]);
  expect(await cluster.during(notes.add('flute'))).toBe('ada');
});

it.each(['with', 'without'])(
  'a pending command %s a session does not run in a new cluster',
  async (which) => {
    const { cluster, link, notes, page, readNotes, recreate, resets } = await startSite();
    await cluster.during<unknown>(which === 'with' ? notes.add('piano') : notes.mine());
    link.cut({ staysDown: true });
    await recreate();
    const adding = catchError(notes.add('flute'));
    link.isUp = true;
    const error = await cluster.during(adding);
    expect(error).toMatchObject({ code: 'SessionExpired', data: { reset: 'clusterChanged' } });
    if (which === 'with') expect(error?.mayHaveHappened).toBe(false);
    await cluster.during(notes.add('harp'));
    expect([await readNotes('ada'), resets, page.status]).toEqual([
      ['harp'],
      ['clusterChanged'],
      'connected',
    ]);
  },
);

it('a command without a reply from the former cluster may have run', async () => {
  const { cluster, link, notes, recreate } = await startSite();
  await cluster.during(notes.add('piano'));
  link.losesResponses = true;
  const adding = catchError(notes.add('flute'));
  await cluster.pass(200);
  await recreate();
  link.cut();
  expect(await cluster.during(adding)).toMatchObject({ code: 'SessionExpired', mayHaveHappened: true });
});

it('one node of another cluster does not reset a client that still reaches its own', async () => {
  const cluster = await VirtualCluster.start();
  onTestFinished(() => cluster.close());
  const client = await cluster.connect({}, [cluster.address('z'), cluster.address('a')]);
  const resets: unknown[] = [];
  client.on('reset', (reset) => resets.push(reset));
  await cluster.during(new CounterClient(client, 'counter').add(1));
  await cluster.startNode('z', { peers: { z: cluster.address('z') } });
  await cluster.until('z leads itself', () => cluster.node('z').isLeader);
  await expect(cluster.during(client.info(cluster.address('z')))).rejects.toThrow('ClusterMismatch');
  expect(resets).toEqual([]);
});

it.each([
  ['a proxy dials nothing else', 'wss://example.org/db', false],
  ['a member also dials the leader', 'ws://host-b:1', true],
])('a client with the URL of %s', async (_, url, dialsOthers) => {
  const cluster = await VirtualCluster.start();
  onTestFinished(() => cluster.close());
  await cluster.leadBy('a');
  const dialled = new Set<string>();
  let upstream = 'b';
  const dial: Dialer['dial'] = (address, ...others) => {
    dialled.add(address);
    return cluster.network.dial(address === url ? cluster.address(upstream) : address, ...others);
  };
  const counter = new CounterClient(await cluster.connect({ transport: { dial } }, [url]), 'counter');
  const events: number[] = [];
  await cluster.during(counter.onChanged((value) => events.push(value)));
  await cluster.pass(8_000, 50);
  await cluster.during(counter.add(1));
  await cluster.stopNode('b');
  await cluster.pass(2_000);
  upstream = 'c';
  await cluster.during(counter.add(1));
  await cluster.until('both events have arrived', () => events.length === 2);
  expect(dialled.size > 1).toBe(dialsOthers);
});
