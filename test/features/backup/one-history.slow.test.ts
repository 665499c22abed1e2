import { GroupBackup } from 'decoraft/internal/features/backup';
import { openObjectStore } from 'decoraft/internal/storage';
import { pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { Workspace } from '../../../packages/cli/test/command.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Bucket } from './bucket.js';
import {
  COMPACTING,
  countRanges,
  GAP,
  KEY,
  LOST,
  replaceDuringOutage,
  testOneHistory,
} from './one-history.js';
import { readCatalogs } from './read-archive.js';
import { listKeys, restoreAll, Site } from './site.js';

/** Longer than the time between two audits. */
const AUDIT_MS = 17_000;
const SINGLE = { ids: ['a'] };

testOneHistory(async () => new Bucket());

describe('keys', () => {
  it('a key that is added continues the history, and its plain objects expire', async () => {
    const bucket = new Bucket();
    const site = await new Site(bucket, SINGLE).start();
    await site.add(1);
    site.backup = { key: KEY, retentionMs: 4_000 };
    await site.restart();
    expect(await restoreAll(bucket, KEY)).toEqual([1]);
    await site.pass(16_000);
    expect(site.problem).toBeUndefined();
    expect(Buffer.concat([...bucket.objects.values()]).includes('nodeId')).toBe(false);
  });

  it('a missing key uploads nothing to a location that has lost its objects', async () => {
    const store = new Bucket();
    const site = await new Site(store, { backup: { key: KEY } }).start();
    await site.stop();
    for (const key of await listKeys(store)) await store.delete(key);
    site.backup = {};
    await site.start();
    await site.add(1);
    expect(site.problem).toMatch(/^uploads fail with Unauthenticated/);
    expect(await listKeys(store)).toEqual([]);
  });

  it('a follower without the key is reported before it leads', async () => {
    const site = await new Site(new Bucket(), { backup: { key: KEY } }).start();
    await site.cluster.closeNode('c');
    site.backup = {};
    await site.cluster.startNode('c');
    await site.pass(AUDIT_MS);
    expect(site.problem).toMatch(/^its key is missing on c/);
  });

  it('a new cluster without a key uploads nothing next to an encrypted backup', async () => {
    const bucket = new Bucket();
    await (await new Site(bucket, { ...SINGLE, backup: { key: KEY } }).start()).stop();
    const before = bucket.keys(/./);
    const other = await new Site(bucket).start();
    expect(other.problem).toMatch(/^uploads fail with Unauthenticated/);
    expect(bucket.keys(/./)).toEqual(before);
  });

  it.for([{}, { key: 'x'.repeat(32) }])(
    'a new group or an erasure writes nothing with %j',
    async (backup) => {
      const to = new Bucket();
      const cluster = await VirtualCluster.start({}, { groups: ['late'], backup: () => ({ to, key: KEY }) });
      onTestFinished(() => cluster.close());
      await cluster.pass(1_500, 50);
      await cluster.closeNode('a', 'b', 'c');
      for (const key of to.keys(/^late/)) to.objects.delete(key);
      for (const id of ['a', 'b', 'c']) await cluster.startNode(id, { backup: { ...backup, to } });
      await cluster.until('late has a leader', () => cluster.assembled('a').groups.get('late')?.leader);
      await cluster.pass(1_500, 50);
      expect(to.keys(/^late/)).toEqual([]);
      const part = cluster.node('a', 'late').groupStatus.findPart(GroupBackup)!;
      await expect(part.assertWritable()).rejects.toThrow(
        'set DECORAFT_BACKUP_KEY to its key, or choose a new',
      );
    },
  );
});

it('objects of a newer format fail the uploads, although the location has a readable history', async () => {
  const bucket = new Bucket();
  await (await new Site(bucket).start()).stop();
  const readable = bucket.keys(/./);
  const site = await new Site(bucket, SINGLE).start();
  await site.stop();
  for (const key of bucket.keys(/./).filter((one) => !readable.includes(one))) {
    const object = Buffer.from(bucket.objects.get(key)!);
    object.writeUInt32LE(200, 8);
    object.writeUInt32LE(crc32(object.subarray(0, 52)), 52);
    bucket.objects.set(key, object);
  }
  const before = bucket.keys(/./);
  await site.start();
  expect(site.problem).toMatch(/^uploads fail with Unimplemented/);
  expect(bucket.keys(/./)).toEqual(before);
});

describe('forks', () => {
  async function startWithClone() {
    const bucket = new Bucket();
    const real = await new Site(bucket, SINGLE).start();
    await real.add(1);
    await real.pass(2_000);
    return { bucket, real, clone: new Site(bucket, { original: real }) };
  }

  it('an idle cluster leaves the history that its clone has continued', async () => {
    const { bucket, clone, real } = await startWithClone();
    await clone.start();
    await clone.add(100);
    await clone.stop();
    await real.pass(AUDIT_MS);
    expect(await restoreAll(bucket)).toEqual([1, 101]);
  });

  it('a disk that is rolled back leaves the later history alone', async () => {
    const { bucket, clone, real } = await startWithClone();
    await real.add(1);
    await real.stop();
    await clone.start();
    await clone.add(100);
    await clone.pass(1_500);
    expect(await restoreAll(bucket)).toEqual([2, 101]);
    expect(clone.problem).toBeUndefined();
  });

  it('a clone that makes no claim, like 1.0.0-rc.5, spoils only the entries until the next audit', async () => {
    const { bucket, clone, real } = await startWithClone();
    const [key = ''] = bucket.keys(/writer$/);
    const claim = bucket.objects.get(key)!;
    await clone.start();
    await clone.add(100);
    await clone.stop();
    bucket.objects.set(key, claim);
    await real.add(1, 20);
    await real.pass(1_500);
    await expect(restoreAll(bucket)).rejects.toThrow(
      /its copy have both written entry (\d+) .* --before \1$/,
    );

    const spoiled = bucket.keys(/./);
    await real.pass(AUDIT_MS);
    for (const one of spoiled) bucket.objects.delete(one);
    expect(await restoreAll(bucket)).toEqual([21]);
  });

  it('a leader with a new disk does not append to the entries of a clone', async () => {
    const bucket = new Bucket();
    const real = await new Site(bucket, { settings: COMPACTING }).start();
    const clone = await new Site(bucket, { original: real }).start();
    await clone.add(100);
    await clone.stop();
    await replaceDuringOutage(real);
    real.setDown(false);
    await real.pass(7_000);
    expect(await restoreAll(bucket)).toEqual([30, 100]);
  });

  it('changes of the leader are no fork, also in a history without a claim', async () => {
    const bucket = new Bucket();
    const site = await new Site(bucket).start();
    for (const id of ['b', 'c', 'a']) {
      await site.add(1);
      if (id === 'c') bucket.objects.delete(bucket.keys(/writer$/)[0]!);
      await site.lead(id);
      expect(site.problem).toBeUndefined();
    }
    expect(await restoreAll(bucket)).toEqual([3]);
    expect(await countRanges(bucket)).toEqual([1]);
  });
});

describe('a lost location', () => {
  it('is reported if the volume is missing after a restart, until it is mounted again', async () => {
    const volume = new Bucket();
    const site = await new Site(volume, SINGLE).start();
    for (const store of [new Bucket(), volume]) {
      await site.stop();
      site.mounts['a']!.store = store;
      await site.start();
      expect(site.problem).toEqual(store === volume ? undefined : expect.stringMatching(LOST));
    }
  });

  it('is reported by a leader that has never seen it, until the retention has passed', async () => {
    const bucket = new Bucket();
    const site = await new Site(bucket, { settings: COMPACTING, backup: { retentionMs: 8_000 } }).start();
    await replaceDuringOutage(site);
    bucket.objects.clear();
    site.setDown(false);
    await site.pass(6_000);
    expect(site.problem).toMatch(LOST);
    await site.pass(AUDIT_MS);
    expect(site.problem).toBeUndefined();
  });

  it('is not reported after a move to another URL', async () => {
    const site = await new Site(new Bucket(), SINGLE).start();
    await site.stop();
    await site.cluster.startNode('a', { peers: { a: 'host-a:1' }, backup: { to: new Bucket() } });
    await site.lead('a');
    expect(site.problem).toBeUndefined();
  });
});

describe('gaps', () => {
  it.for([true, false])(
    'the leader waits a minute for a member with the entries; returns: %s',
    async (returns) => {
      const bucket = new Bucket();
      const site = await new Site(bucket, { settings: COMPACTING }).start();
      await site.cluster.closeNode('b');
      site.backup = { maxBacklogBytes: 0 };
      await site.cluster.startNode('b');
      site.backup = {};
      await replaceDuringOutage(site);
      await site.cluster.stopNode('a');
      site.setDown(false);
      await site.pass(12_000);
      expect(site.problem).toMatch(/^uploads fail with Unavailable/);
      if (returns) await site.cluster.startNode('a');
      await site.pass(returns ? 12_000 : 75_000);
      expect(await countRanges(bucket)).toEqual([returns ? 1 : 2]);
      expect(site.problem).toEqual(returns ? undefined : expect.stringMatching(GAP));
    },
  );

  it.for(['entries', 'snapshot'])('deleted old %s are reported until they are put back', async (kind) => {
    const bucket = new Bucket();
    const site = await new Site(bucket, { ...SINGLE, backup: { snapshotIntervalMs: 5_000 } }).start();
    await site.add(1);
    await site.pass(6_000);
    const [key = ''] = bucket.keys(new RegExp(`${kind}$`));
    const object = bucket.objects.get(key)!;
    bucket.objects.delete(key);
    await site.pass(AUDIT_MS);
    expect(site.problem).toMatch(GAP);
    bucket.objects.set(key, object);
    await site.pass(AUDIT_MS);
    expect(site.problem).toBeUndefined();
  });

  it('a gap fails `backup list --verify`, and expires with the retention', async () => {
    vi.stubGlobal('createMachines', () => ({ counter: new Counter() }));
    onTestFinished(() => void vi.unstubAllGlobals());
    const workspace = new Workspace({
      'app.mjs': 'export const machines = globalThis.createMachines();',
    }).install();
    const to = openObjectStore(pathToFileURL(workspace.path('backup')).href);
    const backup = { maxBacklogBytes: 0, retentionMs: 10_000 };
    const site = await new Site(to, { ...SINGLE, settings: COMPACTING, backup }).start();
    site.setDown(true);
    await site.add(1, 30);
    site.setDown(false);
    await site.pass(4_000);
    const [before, after] = (await readCatalogs({ to }))[0]!.ranges;
    const times = [before!.lastTimeMs, after!.firstTimeMs].map((timeMs) => new Date(timeMs).toISOString());
    const gap = `a gap from ${times.join(' to ')}`;
    expect(site.problem).toContain(gap);
    expect(await workspace.run('backup', 'list', 'backup')).toMatchObject({ code: 0 });
    const verified = await workspace.run('backup', 'list', 'backup', '--verify', '--app', 'app.mjs');
    expect(verified).toMatchObject({ code: 1, errors: expect.stringContaining(gap) });
    await site.pass(10_000);
    expect(site.problem).toBeUndefined();
  });
});
