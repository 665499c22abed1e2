import { statSync } from 'node:fs';
import { join } from 'node:path';
import { LeaderElection, ReplicatedMapClient } from '@decoraft/collections/client';
import { TallyClient } from '../generated/tally.client.js';
import { CLI, collect, createRecorder, sleep, until } from '../observe.mjs';
export const pages = ['docs/coordination/etcd.md'];

export const setUp = {
  async theirs(world) {
    const [{ Etcd3 }, hosts] = [await import('etcd3'), await world.startEtcd()];
    const etcd = new Etcd3({ hosts });
    world.defer(() => etcd.close());
    return { etcd, etcdctl: (...args) => world.run('etcdctl', '--endpoints', hosts, ...args) };
  },
  async ours(world) {
    const cluster = await world.connect();
    return { cluster, keys: new ReplicatedMapClient(cluster, 'map') };
  },
};

const hasContent = (world, file) => statSync(join(world.directory, file)).size > 0;

export const scenarios = [
  {
    rows: ['put, get, del | set, get, delete', 'get --prefix | entries({ prefix })'],
    async theirs({ etcd }) {
      for (const key of ['api/2', 'api/10', 'api/3', 'apis']) await etcd.put(key).value(`at ${key}`);
      await etcd.delete().key('api/3');
      const listed = Object.keys(await etcd.getAll().prefix('api/').strings());
      return [await etcd.get('api/2').string(), (await etcd.get('api/3').string()) ?? 'none', listed];
    },
    async ours({ keys }) {
      for (const key of ['api/2', 'api/10', 'api/3', 'apis']) await keys.set(key, `at ${key}`);
      await keys.delete('api/3');
      const listed = await collect(keys.entries({ prefix: 'api/' }), ({ key }) => key);
      return [await keys.get('api/2'), (await keys.get('api/3')) ?? 'none', listed];
    },
    both: ['at api/2', 'none', ['api/10', 'api/2']],
  },
  {
    rows: ['txn that compares one key | compareAndSet, setIfVersion'],
    async theirs({ etcd }) {
      const setIf = async (column, expected, value) =>
        (await etcd.if('a', column, '==', expected).then(etcd.put('a').value(value)).commit()).succeeded;
      await etcd.put('a').value('1');
      const byValue = [await setIf('Value', '1', '2'), await setIf('Value', '1', '3')];
      const { version } = (await etcd.get('a').exec()).kvs[0];
      return [
        ...byValue,
        await setIf('Version', version, '4'),
        await setIf('Version', version, '5'),
        await etcd.get('a').string(),
      ];
    },
    async ours({ keys }) {
      await keys.set('a', '1');
      const byValue = [await keys.compareAndSet('a', '1', '2'), await keys.compareAndSet('a', '1', '3')];
      const { version } = await keys.getEntry('a');
      const setIf = async (value) => (await keys.setIfVersion('a', version, value)) !== undefined;
      return [...byValue, await setIf('4'), await setIf('5'), await keys.get('a')];
    },
    both: [true, false, true, false, '4'],
  },
  {
    rows: ['txn over several keys | a @cmd method of your own machine, which is a transaction'],
    async theirs({ etcd }) {
      const move = async (to) =>
        (await etcd.if('a', 'Value', '==', '1').then(etcd.put('a').value(0), etcd.put(to).value(1)).commit())
          .succeeded;
      await etcd.put('a').value(1);
      const moved = [await move('b'), await move('c')];
      return {
        moved,
        counts: await Promise.all(['a', 'b', 'c'].map(async (key) => (await etcd.get(key).number()) ?? 0)),
      };
    },
    async ours({ cluster }) {
      const tally = new TallyClient(cluster, 'tally');
      const move = (to) =>
        tally.move('a', to).then(
          () => true,
          () => false,
        );
      await tally.add('a');
      const moved = [await move('b'), await move('c')];
      return { moved, counts: await Promise.all(['a', 'b', 'c'].map((key) => tally.get(key))) };
    },
    both: { moved: [true, false], counts: [0, 1, 0] },
  },
  {
    rows: [
      "a lease with keep-alive | the client's session, and ephemeral: true",
      'a lease without keep-alive | ttlMs',
    ],
    async theirs({ etcd }) {
      const list = () => etcd.getAll().keys();
      const lease = etcd.lease(5);
      await lease.put('alive').value('');
      await etcd.lease(5, { autoKeepAlive: false }).put('timed').value('');
      const steps = [await list(), await sleep(7_000).then(list)];
      lease.release();
      return [...steps, await until(async () => (await list()).length === 0)];
    },
    async ours({ keys, world }) {
      const list = () => collect(keys.keys(), String);
      const { cluster, cut } = await world.connectThroughProxy();
      await new ReplicatedMapClient(cluster, 'map').set('alive', '', { ephemeral: true });
      await keys.set('timed', '', { ttlMs: 5_000 });
      const steps = [await list(), await sleep(7_000).then(list)];
      cut();
      return [...steps, await until(async () => (await list()).length === 0)];
    },
    both: [['alive', 'timed'], ['alive'], true],
  },
  {
    rows: ['elect | LeaderElection'],
    async theirs({ etcd, world }) {
      const order = createRecorder();
      const campaign = (name) =>
        etcd
          .election('boss')
          .campaign(name)
          .on('elected', () => order(name));
      const first = campaign('a');
      const second = await order.first(1).then(() => [campaign('b')]);
      world.defer(() => second[0].resign());
      await sleep(500, 'resigns')
        .then(order)
        .then(() => first.resign());
      return order.first(3);
    },
    async ours({ cluster }) {
      const order = createRecorder();
      const campaign = (value) =>
        new LeaderElection(cluster, 'elections', 'boss').campaign({ value }).finally(() => order(value));
      const first = await campaign('a');
      await Promise.all([
        campaign('b'),
        sleep(500, 'resigns')
          .then(order)
          .then(() => first.resign()),
      ]);
      return order.first(3);
    },
    both: ['a', 'resigns', 'b'],
  },
  {
    rows: ['etcdctl member | Nodes', 'etcdctl snapshot save | decoraft backup create'],
    async theirs({ etcdctl, world }) {
      await etcdctl('snapshot', 'save', 'backup');
      const members = await etcdctl('member', 'list');
      return {
        isListed: members.includes(await world.getAddress('etcd')),
        isSaved: hasContent(world, 'backup'),
      };
    },
    async ours({ world }) {
      await world.decoraft('backup', 'create', '--to', 'backup');
      const members = await world.decoraft('member', 'list');
      const verified = await world.run(process.execPath, CLI, 'backup', 'list', 'backup', '--verify');
      return {
        isListed: members.includes(await world.getAddress('node')),
        isSaved: verified.includes('Verified main'),
      };
    },
    both: { isListed: true, isSaved: true },
  },
];
