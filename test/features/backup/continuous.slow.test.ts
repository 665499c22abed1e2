import { openArchive } from 'decoraft/internal/features/backup';
import { type HostSettings, readNodeSnapshot } from 'decoraft/internal/host';
import { toIndex } from 'decoraft/internal/raft';
import { readSnapshotHead } from 'decoraft/internal/state-machine';
import { type BackupOptions, restoreBackup } from 'decoraft/server';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { parseMetrics } from '../monitoring/promtool.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Bucket } from './bucket.js';
import { readCatalogs, replayInto } from './read-archive.js';

const IDS = ['a', 'b', 'c'] as const;
/** Without a backup, the log would hold at most ten entries. */
const COMPACTING: Partial<HostSettings> = {
  snapshotEntries: 10,
  snapshotTailEntries: 0,
  stateCheckEntries: 0,
};
const KEY = 'k'.repeat(32);

/** Starts three nodes, each with its own connection to one bucket. */
async function start(options: BackupOptions = {}, settings = COMPACTING, groups?: readonly string[]) {
  const bucket = new Bucket();
  const links = {
    a: new Bucket(bucket.objects),
    b: new Bucket(bucket.objects),
    c: new Bucket(bucket.objects),
  };
  const logged: string[] = [];
  const cluster = await VirtualCluster.start(settings, {
    ...(groups && { groups }),
    backup: (id) => ({ ...options, to: links[id as 'a'] ?? bucket }),
    logger: {
      log: (level, message, fields) => logged.push(`${level} ${message} ${String(fields?.['reason'])}`),
    },
  });
  onTestFinished(() => cluster.close());
  await cluster.leadBy('a');
  const counter = new CounterClient(await cluster.connect(), 'counter');
  const world = {
    bucket,
    links,
    logged,
    cluster,
    counter,
    pass: (durationMs: number) => cluster.pass(durationMs, 50),
    async add(count: number) {
      for (let left = count; left > 0; left--) await cluster.during(counter.add(1));
    },
    setAll(faults: Partial<Pick<Bucket, 'isDown' | 'hangs'>>) {
      for (const link of Object.values(links)) Object.assign(link, faults);
    },
    catalogs: (group?: string, key = options.key) => readCatalogs({ to: bucket, ...(key && { key }) }, group),
    /** The last value of the counter in each history, and the number of its ranges. */
    async restored(group?: string, key?: BackupOptions['key']) {
      const read = (await world.catalogs(group, key)).map(async (catalog) => ({
        value: (await replayInto(catalog, 'counter', new Counter())).current(),
        ranges: catalog.ranges.length,
      }));
      return (await Promise.all(read)).toSorted((left, right) => left.value - right.value);
    },
    async ageSeconds(id: string) {
      const text = await cluster.during(cluster.assembled(id).monitor.collectMetrics());
      return parseMetrics(text).get('decoraft_backup_age_seconds{group="main"}');
    },
  };
  await world.pass(1_500);
  return world;
}

describe('a continuous backup', () => {
  it(
    'restores the state after each command, and names the log time of each snapshot',
    { tags: 'slow' },
    async () => {
      const { catalogs, cluster, counter, pass } = await start({ snapshotIntervalMs: 2_000 }, {});
      const moments: { value: number; index: number }[] = [];
      for (let round = 0; round < 30; round++) {
        const value = await cluster.during(counter.add(1));
        moments.push({ value, index: cluster.node('a').appliedIndex });
        await pass(200);
      }
      await pass(1_000);
      const [catalog] = await catalogs();
      expect(catalog!.snapshots.length).toBeGreaterThan(2);
      for (const { index, value } of moments)
        expect((await replayInto(catalog!, 'counter', new Counter(), index)).current()).toBe(value);
      for (const snapshot of catalog!.snapshots) {
        const { replica } = await readNodeSnapshot((await catalog!.history.readSnapshot(snapshot)).chunks());
        expect(snapshot.timeMs).toBe((await readSnapshotHead(replica)).time);
      }
    },
  );

  it('makes no requests between audits while the group is idle', async () => {
    const { ageSeconds, links, pass } = await start({ snapshotIntervalMs: 3_000 }, {});
    // The last snapshot follows after the interval.
    await pass(3_000);
    const countRequests = () => Object.values(links).map((link) => link.requestCount);
    const before = countRequests();
    await pass(10_000);
    expect(countRequests()).toEqual(before);
    expect(await ageSeconds('b')).toBeLessThan(1.5);
  });

  it('has no gap after a leader that uploaded nothing, although all nodes took snapshots', async () => {
    const { add, cluster, links, pass, restored } = await start();
    links.a.isDown = true;
    await add(50);
    await cluster.stopNode('a');
    await add(1);
    await pass(1_500);
    expect(await restored()).toEqual([{ value: 51, ranges: 1 }]);
  });

  it('includes placed groups, and the last commands before all nodes close', async () => {
    const { add, cluster, restored } = await start({ intervalMs: 3_600_000 }, COMPACTING, ['late']);
    await cluster.during(new CounterClient(await cluster.connect({ group: 'late' }), 'counter').add(7));
    await cluster.pass(500);
    await add(3);
    await cluster.closeNode(...IDS);
    expect([await restored(), await restored('late')]).toEqual([
      [{ value: 3, ranges: 1 }],
      [{ value: 7, ranges: 1 }],
    ]);
  });

  it('continues while all members are replaced', async () => {
    const { add, cluster, pass, restored } = await start();
    for (const id of IDS) {
      await cluster.stopNode(id);
      cluster.loseDisk(id);
      await cluster.startNode(id);
      await cluster.until(
        'it votes',
        () => cluster.node(id).members.every(({ role }) => role === 'voter') && cluster.node(id).isServing,
      );
      await add(5);
      await pass(2_000);
    }
    expect(await restored()).toEqual([{ value: 15, ranges: 1 }]);
  });

  it(
    'is neither overwritten nor expired by a cluster that starts again with empty disks',
    { tags: 'slow' },
    async () => {
      const { add, bucket, catalogs, cluster, pass, restored } = await start({ retentionMs: 1_000 });
      await add(20);
      await cluster.closeNode(...IDS);
      const before = new Map(bucket.objects);
      for (const id of IDS) cluster.loseDisk(id);
      cluster.clock.advance(10_000);
      // The new log is longer than the archived one before its first upload, and has been compacted.
      const hidden = new Bucket(bucket.objects);
      hidden.isDown = true;
      for (const id of IDS)
        await cluster.startNode(id, { backup: { to: hidden, retentionMs: 1_000, maxBacklogBytes: 0 } });
      const counter = new CounterClient(await cluster.connect(), 'counter');
      for (let count = 0; count < 60; count++) await cluster.during(counter.add(2));
      hidden.isDown = false;
      await pass(8_000);
      expect(new Set((await catalogs()).map(({ history }) => history.clusterId)).size).toBe(2);
      expect(await restored()).toEqual([
        { value: 20, ranges: 1 },
        { value: 120, ranges: 1 },
      ]);
      expect([...before.keys()].filter((key) => !bucket.objects.has(key))).toEqual([]);
    },
  );

  it('is not continued by a cluster whose disks were reset to older copies', async () => {
    const { add, bucket, cluster, pass, restored } = await start({}, {});
    await cluster.closeNode(...IDS);
    // To the cluster, the archive is ahead of its log, as after a reset of its disks.
    const [history] = await openArchive(bucket).listHistories('main');
    const last = (await history!.listSegments()).at(-1)!;
    const { entries, ...origin } = await history!.readSegment(last);
    const empty = { ...entries.at(-1)!, kind: 'normal', data: new Uint8Array() } as const;
    await history!.writeSegment([{ ...empty, index: toIndex(last.lastIndex + 1) }], last.lastTimeMs, origin);
    for (const id of IDS) await cluster.startNode(id);
    await add(2).then(() => pass(1_500));
    expect((await restored()).map(({ value }) => value)).toEqual([0, 2]);
  });

  it('uploads entries while a snapshot hangs, and the next leader uploads the snapshot', async () => {
    const { add, bucket, cluster, links, pass, restored } = await start({ snapshotIntervalMs: 1_000 });
    links.a.hangs = /\.snapshot$/;
    for (let round = 0; round < 3; round++) await add(5).then(() => pass(1_100));
    expect(await restored()).toEqual([{ value: 15, ranges: 1 }]);
    const { length } = bucket.keys(/\.snapshot$/);
    await cluster.leadBy('b');
    await pass(1_500);
    expect(bucket.keys(/\.snapshot$/).length).toBeGreaterThan(length);
  });

  it('starts again if the bucket is emptied', async () => {
    const { add, bucket, pass, restored } = await start({ retentionMs: 3_000 });
    await add(2);
    bucket.objects.clear();
    await pass(5_000);
    expect(await restored()).toEqual([{ value: 2, ranges: 1 }]);
  });
});

describe('an audit', () => {
  const cut = ({ objects }: Bucket, key = '') => objects.set(key, objects.get(key)!.subarray(0, -1));
  const LOSSES: Record<string, (bucket: Bucket) => unknown> = {
    'an emptied bucket': ({ objects }) => objects.clear(),
    'an expired snapshot': (bucket) => bucket.keys(/snapshot$/).map((key) => bucket.objects.delete(key)),
    'deleted entries': (bucket) => bucket.objects.delete(bucket.keys(/entries$/).at(-2)!),
    'truncated entries': (bucket) => cut(bucket, bucket.keys(/entries$/).at(-2)),
    'a truncated end': (bucket) => cut(bucket, bucket.keys(/entries$/).at(-1)),
  };

  describe.for(['while idle', 'at close', 'after a crash'])('%s', (when) => {
    it.for(Object.keys(LOSSES))('repairs %s', async (loss) => {
      const { add, bucket, cluster, links, pass, restored } = await start({}, {});
      for (let round = 0; round < 3; round++) await add(1).then(() => pass(1_100));
      LOSSES[loss]!(bucket);
      links.a.requestCount = 0;
      links.a.isDown = when === 'after a crash';
      if (links.a.isDown) await cluster.stopNode('a');
      await (when === 'at close' ? cluster.closeNode(...IDS) : pass(16_000));
      expect(await restored()).toMatchObject([{ value: 3 }]);
      expect(links.a.requestCount).toBeLessThan(30);
    });
  });

  it('shows in the age on all nodes if the repair is damaged too', async () => {
    const { ageSeconds, bucket, links, pass } = await start();
    links.a.cuts = /snapshot$/;
    bucket.objects.clear();
    await pass(20_000);
    for (const id of IDS) expect(await ageSeconds(id)).toBeGreaterThan(20);
  });
});

describe('a bucket that is down', () => {
  it('shows in the age on all nodes and in one log line, and leaves no gap', async () => {
    const { add, ageSeconds, logged, pass, restored, setAll } = await start();
    setAll({ isDown: true });
    await add(50);
    await pass(20_000);
    for (const id of IDS) expect(await ageSeconds(id)).toBeGreaterThan(20);
    expect(logged.filter((line) => line.startsWith('error'))).toEqual([
      'error could not upload the backup; retrying Unavailable: test://bucket is down',
    ]);
    setAll({ isDown: false });
    await pass(6_000);
    for (const id of IDS) expect(await ageSeconds(id)).toBeLessThan(1.5);
    expect(await restored()).toEqual([{ value: 50, ranges: 1 }]);
  });

  it('lets no log grow beyond the limit; the backup then continues after a gap', async () => {
    const { add, catalogs, cluster, logged, pass, restored, setAll } = await start({
      maxBacklogBytes: 2_000,
    });
    setAll({ isDown: true });
    await add(200);
    for (const id of IDS)
      expect(cluster.node(id).log!.lastIndex() - cluster.node(id).log!.firstIndex()).toBeLessThan(60);
    setAll({ isDown: false });
    await pass(6_000);
    expect(await restored()).toEqual([{ value: 200, ranges: 2 }]);
    expect(logged.join('\n')).toMatch(/^error the backup has a gap: .* raise maxBacklogBytes/m);
    await expect((await catalogs())[0]!.readEntries(50, 51).next()).rejects.toThrow(
      /NotFound.*lacks entry 51/,
    );
  });

  it('does not keep a node from closing if it hangs', async () => {
    const { add, cluster, setAll } = await start();
    setAll({ hangs: /./ });
    await add(20);
    const startedMs = cluster.clock.now();
    await cluster.closeNode(...IDS);
    expect(cluster.clock.now() - startedMs).toBeLessThan(5_000);
  });
});

it('the age grows while a node without the option leads', async () => {
  const { ageSeconds, cluster, pass } = await start();
  await cluster.closeNode('c');
  await cluster.startNode('c', { backup: undefined });
  await cluster.leadBy('c');
  await pass(10_000);
  expect(await ageSeconds('b')).toBeGreaterThan(9);
});

describe('retention', () => {
  const EXPIRING = { retentionMs: 4_000, snapshotIntervalMs: 2_000 };

  it('deletes old chains, keeps every moment of the period, and never the last chain', async () => {
    const { add, bucket, catalogs, cluster, pass, restored } = await start(EXPIRING);
    const [oldest] = bucket.keys(/\.snapshot$/);
    for (let round = 0; round < 20; round++) {
      await add(1).then(() => pass(1_000));
      const { ranges } = (await catalogs())[0]!;
      expect(ranges).toHaveLength(1);
      if (round > 4) expect(ranges[0]!.firstTimeMs).toBeLessThan(cluster.clock.now() - 3_900);
    }
    expect(bucket.objects.has(oldest!)).toBe(false);
    await pass(20_000);
    expect(bucket.keys(/\.snapshot$/)).toHaveLength(1);
    expect(bucket.objects.size).toBeLessThan(4);
    expect(await restored()).toEqual([{ value: 20, ranges: 1 }]);
  });

  it('deletes nothing before a damaged snapshot', async () => {
    const { add, bucket, links, logged, pass } = await start({ ...EXPIRING, retentionMs: 8_000 });
    links.a.cuts = /\.snapshot$/;
    for (let round = 0; round < 2; round++) await add(1).then(() => pass(2_000));
    const keys = bucket.keys(/./);
    await pass(20_000);
    expect(bucket.keys(/./)).toEqual(expect.arrayContaining(keys));
    expect(logged.join('\n')).toMatch(/could not delete expired backups.*\.snapshot is damaged/);
  });
});

describe('the newest snapshot', () => {
  it.for([60, -1])('is replaced if it was cut at byte %i', async (end) => {
    const { add, bucket, logged, pass, restored } = await start({ retentionMs: 4_000 });
    // Until the group has uploaded its last snapshot, which would replace the damaged one unnoticed.
    await add(2).then(() => pass(5_000));
    const key = bucket
      .keys(/\.snapshot$/)
      .toSorted()
      .at(-1)!;
    bucket.objects.set(key, bucket.objects.get(key)!.subarray(0, end));
    await pass(5_000);
    expect(await restored()).toEqual([{ value: 2, ranges: 1 }]);
    expect(logged.join('\n')).toMatch(/^error the backup cannot be restored.*ends too early/m);
  });

  it('lets the age grow while it is damaged', async () => {
    const { add, ageSeconds, bucket, cluster, links, pass } = await start();
    await add(2).then(() => pass(1_100));
    const [key = ''] = bucket.keys(/\.snapshot$/);
    bucket.objects.set(key, bucket.objects.get(key)!.subarray(0, -1));
    // Otherwise it would repair the snapshot when it steps down.
    links.a.isDown = true;
    const put = links.b.put.bind(links.b);
    links.b.put = (name, ...rest) =>
      name.endsWith('.snapshot') ? Promise.reject(new Error('refused')) : put(name, ...rest);
    await cluster.leadBy('b');
    await pass(8_000);
    expect(await ageSeconds('b')).toBeGreaterThan(6);
  });

  it.for([false, true])(
    'is replaced once after a change of the key; old key dropped: %s',
    async (isDropped) => {
      const { add, bucket, cluster, pass, restored } = await start({ key: KEY });
      const newKey = 'n'.repeat(32);
      const lead = async (id: string, to: Bucket, key: string[]) => {
        await cluster.closeNode(id);
        await cluster.startNode(id, { backup: { to, key } });
        await cluster.leadBy(id);
        await pass(2_000);
      };
      await add(3).then(() => pass(1_100));
      // If the key is dropped too early, only the entries have the new one.
      const link = new Bucket(bucket.objects);
      const put = link.put.bind(link);
      link.put = (name, ...rest) =>
        isDropped && name.endsWith('.snapshot') ? Promise.reject(new Error('refused')) : put(name, ...rest);
      await lead('b', link, [newKey, KEY]);
      await lead('c', bucket, isDropped ? [newKey] : [newKey, KEY]);
      expect(await restored('main', newKey)).toEqual([{ value: 3, ranges: 1 }]);
      expect(bucket.keys(/\.snapshot$/)).toHaveLength(2);
    },
  );
});

describe('a store of your own', () => {
  it.for(['put', 'get', 'list'] as const)('is retried if %s hangs and ignores its signal', async (method) => {
    const { add, cluster, links, logged, pass, restored } = await start();
    const never = new Promise<never>(() => undefined);
    const chunks = { [Symbol.asyncIterator]: () => ({ next: () => never, return: () => never }) };
    vi.spyOn(links.b, method).mockReturnValueOnce(method === 'get' ? (chunks as never) : never);
    await cluster.leadBy('b');
    await add(1).then(() => pass(33_000));
    expect(logged.join('\n')).toMatch(/could not upload.*no progress within 30000 ms/);
    expect(await restored()).toEqual([{ value: 1, ranges: 1 }]);
  });

  it('can be restored, unlike any other object', async () => {
    const { add, bucket, catalogs, pass } = await start();
    await add(3).then(() => pass(1_100));
    const directory = mkdtempSync(join(tmpdir(), 'decoraft-store-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const restore = (from: unknown) =>
      restoreBackup({
        from: from as string,
        directory,
        id: 'a',
        address: 'host:1',
        machines: { counter: new Counter() },
      });
    for (const from of [undefined, '', 7, { url: bucket.url }])
      await expect(restore(from)).rejects.toThrow('InvalidArgument: from must be');
    const { lastIndex } = (await catalogs())[0]!.ranges[0]!;
    expect((await restore(bucket)).groups).toMatchObject([{ group: 'main', sourceIndex: lastIndex }]);
  });
});

describe('encryption', () => {
  it.for([`${KEY}\n`, ` ${KEY}, ${'n'.repeat(32)}`])(
    'reads %j alike in the option and the variable',
    async (key) => {
      const { bucket } = await start({ key });
      const [history] = await openArchive(bucket, { variables: { DECORAFT_BACKUP_KEY: key } }).listHistories(
        'main',
      );
      expect(await history!.readSnapshot((await history!.listSnapshots())[0]!)).toMatchObject({
        nodeId: expect.any(String),
      });
    },
  );

  it.for([`${KEY} kkk`, `${KEY},kkk`, `${KEY}\0`, '\n'])('refuses %j without showing it', (key) => {
    expect(() => openArchive(new Bucket(), { key })).toThrow(/^InvalidArgument: a backup key(?!.*kkk)/);
  });

  it('hides the content, and needs the key', async () => {
    const { add, bucket, pass, restored } = await start({ key: KEY });
    await add(3).then(() => pass(1_100));
    expect(Buffer.concat([...bucket.objects.values()]).includes('host-a')).toBe(false);
    expect(await restored()).toEqual([{ value: 3, ranges: 1 }]);
    await expect(restored('main', [])).rejects.toThrow(
      /Unauthenticated.*is encrypted; set DECORAFT_BACKUP_KEY/,
    );
    await expect(restored('main', 'x'.repeat(32))).rejects.toThrow('is encrypted with another key');
  });

  it('continues the history with a new key, if the old one is still listed', async () => {
    const { add, bucket, cluster, pass, restored } = await start({ key: KEY });
    const key = ['n'.repeat(32), KEY];
    await cluster.closeNode('b');
    await cluster.startNode('b', { backup: { to: bucket, key } });
    await cluster.leadBy('b');
    await add(3).then(() => pass(1_100));
    expect(await restored('main', key)).toEqual([{ value: 3, ranges: 1 }]);
    await expect(restored('main', KEY)).rejects.toThrow('another key');
  });

  it('refuses plain objects if a key is given', async () => {
    await expect((await start()).restored('main', KEY)).rejects.toThrow(
      'is not encrypted, but a key was given',
    );
  });
});

it.for([{}, { key: KEY }])(
  'a reader detects every flipped bit, cut and swap with %o',
  { tags: 'slow' },
  async (options) => {
    const { add, bucket, catalogs, pass } = await start(options);
    for (let round = 0; round < 2; round++) await add(1).then(() => pass(1_100));
    const [{ history, segments }] = (await catalogs()) as [Awaited<ReturnType<typeof catalogs>>[0]];
    const [other = '', key = ''] = bucket.keys(/\.entries$/).slice(-2);
    const intact = bucket.objects.get(key)!;
    const damaged = [...intact.keys()].flatMap((at) => [
      intact.with(at, intact[at]! ^ 1),
      intact.subarray(0, at),
    ]);
    for (const object of [...damaged, bucket.objects.get(other)!]) {
      bucket.objects.set(key, object);
      await expect(history.readSegment(segments.at(-1)!)).rejects.toThrow(
        `Corrupted: test://bucket/${key} is damaged`,
      );
    }
  },
);

it('a late first upload makes no second history, although the next leader has other members', async () => {
  const { bucket, catalogs, cluster, pass, setAll } = await start();
  const getDisk = (id: string): number => cluster.node(id).log!.diskId;
  // The name of a history once came from the smallest disk ID.
  const [first] = IDS.toSorted((one, other) => getDisk(one) - getDisk(other));
  await cluster.leadBy(first!);
  setAll({ isDown: true });
  const late = [...bucket.objects];
  bucket.objects.clear();
  await cluster.during(cluster.node(first!).leave());
  await cluster.closeNode(first!);
  setAll({ isDown: false });
  await cluster.until('the next leader has uploaded', () => bucket.keys(/snapshot$/).length > 0);
  await pass(1_500);
  for (const [key, object] of late) bucket.objects.set(key, object);
  expect(await catalogs()).toHaveLength(1);
});

it('a new leader continues in the folder of a first upload that has not arrived yet', async () => {
  const { bucket, catalogs, cluster, pass } = await start();
  const [first] = bucket.keys(/snapshot$/);
  bucket.objects.clear();
  bucket.objects.set(`${first}.partial`, new Uint8Array());
  await cluster.leadBy('b');
  await pass(1_500);
  expect((await catalogs()).map(({ ranges }) => ranges.length)).toEqual([1]);
});
