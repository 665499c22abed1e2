/** The behaviour that the official suites leave out: races, constraints, and more records than fit into a page. */
import { authMachines, decoraftAdapter } from '@decoraft/better-auth/server';
import type { BetterAuthOptions, Where } from 'better-auth';
import type { DBFieldAttribute } from 'better-auth/db';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { AuthStoreClient } from '../../packages/better-auth/src/store/generated/auth-store.client.js';
import { freePeers } from '../support/node-process.js';

const peers = await freePeers(['a']);
const logger = { log: () => undefined };
const node = await startNode({ id: 'a', peers, dataDir: ':memory:', machines: authMachines, logger });
const cluster = await connect([node.address]);
afterAll(() => cluster.close().then(() => node.close()));

interface Item {
  id: string;
  text: string | null;
  rank: number;
}

/** Opens the model of a plug-in. Each test has a model of its own. */
function open(model: string, text: Partial<DBFieldAttribute> = {}, isPairUnique = false) {
  const fields = { text: { type: 'string', ...text }, rank: { type: 'number' } } as const;
  const indexes = isPairUnique ? [{ fields: ['text', 'rank'] as const, unique: true }] : [];
  const db = decoraftAdapter(cluster, { timeoutMs: 60_000 })({
    plugins: [{ id: 'test', schema: { [model]: { fields, indexes } } }],
  });
  const add = (data: Partial<Item>) => db.create({ model, data: { rank: 0, ...data }, forceAllowId: true });
  const select = (id: string) => ({ model, where: [{ field: 'id', value: id }] });
  return { add, db, model, select };
}

const race = <Result>(count: number, work: (at: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: count }, (_, at) => work(at)));

describe('races', () => {
  it('loses no update of a transaction', async () => {
    const { add, db, select } = open('counted');
    await add({ id: 'a' });
    await race(5, () =>
      db.transaction(async (inner) => {
        const { rank } = (await inner.findOne<Item>(select('a')))!;
        await inner.update({ ...select('a'), update: { rank: rank + 1 } });
      }),
    );
    expect(await db.findOne(select('a'))).toMatchObject({ rank: 5 });
  });

  it('repeats a transaction that only reads, if its record was deleted and created again', async () => {
    const { add, db, select } = open('replaced');
    await add({ id: 'a', text: 'old' });
    const found = await db.transaction(async (inner) => {
      const item = await inner.findOne<Item>(select('a'));
      if (item?.text === 'old') await db.delete(select('a')).then(() => add({ id: 'a', text: 'new' }));
      return item;
    });
    expect(found?.text).toBe('new');
  });

  it('repeats a transaction whose count has changed', async () => {
    const { db, model } = open('capped');
    await race(5, () =>
      db.transaction(async (inner) => {
        if ((await inner.count({ model })) < 2) await inner.create({ model, data: { rank: 0 } });
      }),
    );
    expect(await db.count({ model })).toBe(2);
  });

  it('checks the condition of a write when it applies', async () => {
    const { add, db, model, select } = open('limited');
    await add({ id: 'a' });
    const where: Where[] = [{ field: 'rank', operator: 'lt', value: 3 }];
    const admitted = await race(10, () => db.incrementOne({ model, where, increment: { rank: 1 } }));
    expect(admitted.filter(Boolean)).toHaveLength(3);
    expect((await race(10, () => db.consumeOne(select('a')))).filter(Boolean)).toHaveLength(1);
  });
});

describe('constraints', () => {
  const DUPLICATE = { code: '23505' };

  it('compares with the records from before a field became unique and secret', async () => {
    await open('named').add({ id: 'a', text: 'taken' });
    const { add } = open('named', { unique: true, returned: false });
    await expect(add({ text: 'taken' })).rejects.toMatchObject(DUPLICATE);
    await expect(add({ id: 'a' })).rejects.toMatchObject(DUPLICATE);
    await race(2, () => add({ text: null }));
  });

  it('commits nothing of a transaction with a duplicate pair', async () => {
    const { add, db, model } = open('paired', {}, true);
    await add({ text: 'x', rank: 1 });
    await add({ text: 'y', rank: 2 });
    const both = db.transaction(async (inner) => {
      for (const rank of [2, 1]) await inner.create({ model, data: { text: 'x', rank } });
    });
    await expect(both).rejects.toMatchObject(DUPLICATE);
    await add({ text: 'x', rank: 2 });
  });

  it('refuses a huge record, and a write after its transaction', async () => {
    const { add, db, model } = open('refused');
    await expect(add({ text: 'x'.repeat(70_000) })).rejects.toThrow('may have 65536');
    const ended = await db.transaction(async (inner) => inner);
    await expect(ended.create({ model, data: { rank: 1 } })).rejects.toThrow('after the end');
  });

  it.each([
    { onDelete: 'cascade', remaining: [] },
    { onDelete: 'set null', remaining: [null, 'b'] },
    { onDelete: 'restrict', remaining: [null, 'a', 'b'] },
  ] as const)('follows a foreign key with $onDelete', async ({ onDelete, remaining }) => {
    const model = onDelete.replace(' ', '');
    const { add, db, select } = open(model, { references: { model, field: 'id', onDelete } });
    await expect(add({ text: 'a' })).rejects.toThrow('refers to a missing');
    for (const item of [{ id: 'a' }, { id: 'b', text: 'a' }, { id: 'c', text: 'b' }]) await add(item);
    const error = await db.delete(select('a')).catch(String);
    expect(error !== undefined).toBe(onDelete === 'restrict');
    const listTexts = async () => (await db.findMany<Item>({ model })).map(({ text }) => text);
    await expect.poll(listTexts, { timeout: 10_000 }).toEqual(remaining);
  });
});

describe('expiry', () => {
  const HOUR_MS = 3_600_000;
  const options: BetterAuthOptions = {
    rateLimit: { storage: 'database', customRules: { '/slow': { window: 7_200, max: 1 } } },
    plugins: [{ id: 'test', schema: { invitation: { fields: { expiresAt: { type: 'date' } } } } }],
  };

  it.each([
    { model: 'invitation', data: { expiresAt: new Date() }, expiry: { field: 'expiresAt', keepMs: HOUR_MS } },
    {
      model: 'rateLimit',
      data: { key: 'k', count: 1 },
      expiry: { field: 'lastRequest', keepMs: 3 * HOUR_MS },
    },
  ])('lets a record of $model expire', async ({ data, expiry, model }) => {
    const write = vi.spyOn(AuthStoreClient.prototype, 'write');
    onTestFinished(() => write.mockRestore());
    const db = decoraftAdapter(cluster)(options);
    const { id } = await db.create<object, Item>({ model, data });
    expect(write.mock.calls[0]![0]).toMatchObject([{ model: { expiry } }]);
    await db.delete({ model, where: [{ field: 'id', value: id }] });
  });
});

describe('many records', () => {
  const { add, db, model } = open('many');
  const LONG = `${'x'.repeat(500)}end`;
  const RARE = [null, LONG, 'Rare', 'rather'];
  const items = Array.from({ length: 260 }, (_, rank) => ({
    id: `i${rank}`,
    rank,
    text: rank < RARE.length ? RARE[rank]! : 'common',
  }));
  beforeAll(() => race(items.length, (at) => add(items[at]!)).then(() => undefined));

  /** Returns a function that counts the records that the node has read since. */
  function watchLoads(): () => number {
    const find = vi.spyOn(AuthStoreClient.prototype, 'find');
    onTestFinished(() => find.mockRestore());
    return () => find.mock.settledResults.reduce((sum, { value }) => sum + value.loaded, 0);
  }

  it.each<[string, Where[], number[], number]>([
    ['the newest, as in listUsers', [], [259, 258, 257], 3],
    ['a frequent value', [{ field: 'text', value: 'common' }], [259, 258, 257], 3],
    [
      'the rarer value',
      [
        { field: 'text', value: 'common' },
        { field: 'rank', value: 9 },
      ],
      [9],
      1,
    ],
    ['a range, as in a clean-up', [{ field: 'rank', operator: 'lt', value: 2 }], [1, 0], 2],
    ['the start of a text', [{ field: 'text', operator: 'starts_with', value: 'ra' }], [3], 1],
    ['any case', [{ field: 'text', value: 'RARE', mode: 'insensitive' }], [2], 2],
    ['the end of a long text', [{ field: 'text', operator: 'ends_with', value: 'end' }], [1], 1],
    [
      'alternatives',
      [
        { field: 'text', value: LONG, connector: 'OR' },
        { field: 'rank', operator: 'in', value: [1, 7], connector: 'OR' },
      ],
      [7, 1],
      3,
    ],
    ['null', [{ field: 'text', value: null }], [0], 260],
    ['an undefined value', [{ field: 'text', value: undefined as never }], [], 0],
  ])('reads only the records that it needs for %s', async (_name, where, ranks, loads) => {
    const countLoads = watchLoads();
    const watched = open(model).db;
    const found = await watched.findMany<Item>({
      model,
      where,
      limit: 3,
      sortBy: { field: 'rank', direction: 'desc' },
    });
    expect(found.map(({ rank }) => rank)).toEqual(ranks);
    expect(countLoads()).toBe(loads);
  });

  it('counts and sorts across pages, also records without the field', async () => {
    expect(await db.count({ model, where: [{ field: 'text', value: 'common' }] })).toBe(256);
    expect(await db.count({ model, where: [{ field: 'rank', operator: 'gte', value: 10 }] })).toBe(250);
    const last = await db.findMany<Item>({ model, offset: 257, sortBy: { field: 'text', direction: 'asc' } });
    expect(last.map(({ text }) => text)).toEqual(['rather', LONG, null]);
  });

  it('refuses a transaction that reads more records than its commit can check', async () => {
    const readTwice = db.transaction(async (inner) => {
      for (const field of ['rank', 'id'])
        await inner.findMany({ model, limit: 300, sortBy: { field, direction: 'asc' } });
    });
    await expect(readTwice).rejects.toThrow(
      'a transaction may read 500 records, but its search of many needs more',
    );
  });

  it('leaves a large clean-up to the background', async () => {
    const countLoads = watchLoads();
    const limits = decoraftAdapter(cluster, { timeoutMs: 60_000 })({ rateLimit: { storage: 'database' } });
    const nowMs = Date.now();
    const addRow = (at: number) =>
      limits.create({ model: 'rateLimit', data: { key: `k${at}`, count: 1, lastRequest: nowMs - at } });
    await race(121, addRow);
    await limits.deleteMany({
      model: 'rateLimit',
      where: [{ field: 'lastRequest', operator: 'lt', value: nowMs }],
    });
    expect(countLoads()).toBe(51);
    await expect.poll(() => limits.count({ model: 'rateLimit' }), { timeout: 10_000 }).toBe(1);
  });

  it('deletes more records than one command may change', async () => {
    expect(await db.deleteMany({ model, where: [{ field: 'rank', operator: 'lt', value: 130 }] })).toBe(130);
    await db.transaction(async (inner) => {
      expect(await inner.deleteMany({ model, where: [] })).toBe(130);
      await inner.create({ model, data: { rank: -1 } });
      expect(await inner.findOne({ model, where: [] })).toMatchObject({ rank: -1 });
    });
    await expect.poll(() => db.count({ model })).toBe(1);
  });
});
