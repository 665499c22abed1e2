import { type LiveListState, useCommand, useLiveList } from '@decoraft/react';
import type { StateMachine } from 'decoraft';
import { type Cluster, createLiveList, findCluster, type LiveQuery, Secret } from 'decoraft/client';
import type { ListPage } from 'decoraft/generated/client';
import { entities } from 'decoraft/server';
import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { Order } from '../toolkit/state-machine/indexes/generated/operations.js';
import { OrderClient } from '../toolkit/state-machine/indexes/generated/order.client.js';
import type { Status } from '../toolkit/state-machine/indexes/order.machine.js';
import { type RenderedHook, renderHook } from '../support/render-hook.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { BoardClient } from '../toolkit/state-machine/tables/generated/board.client.js';
import { Board } from '../toolkit/state-machine/tables/generated/operations.js';
import { Ladder, LadderClient, ReversedLadder } from './ladder.js';

type List<Props = never> = RenderedHook<Props, LiveListState<{ readonly key: unknown }>>;
type KeyQuery = LiveQuery<ListPage<{ readonly key: unknown }>>;

const range = (from: number, to: number, step = 1): number[] =>
  Array.from({ length: (to - from) / step + 1 }, (_, at) => from + at * step);
const listKeys = ({ items }: Pick<List['current'], 'items'>): unknown[] =>
  items.map(({ key }) => [key].flat().at(-1));
/** Returns the distinct lists that were rendered since the last call, in order. */
function takeChanges({ results }: List): string[] {
  const texts = results.map((result) => listKeys(result).join());
  results.splice(0, results.length - 1);
  return texts.filter((text, at) => at > 0 && text !== texts[at - 1]);
}

async function start(machines: () => Record<string, StateMachine>) {
  const cluster = await VirtualCluster.start({}, { machines });
  onTestFinished(() => cluster.close());
  const connection = await cluster.connect();
  async function expectShown(list: List, keys: readonly number[]): Promise<void> {
    const isShown = ({ current } = list): boolean =>
      current.status === 'live' && !current.isLoadingMore && listKeys(current).join() === keys.join();
    await cluster.until(`the list shows ${keys.join()}`, isShown);
  }
  return { cluster, connection, expectShown };
}

async function startBoard(places: number[]) {
  const started = await start(() => ({ board: new Board() }));
  const board = new BoardClient(started.connection, 'board');
  await started.cluster.during(board.put(places, 'a', null));
  return { ...started, board };
}

/** Returns a function that counts the live queries of the connection that run. */
function watchQueries(connection: Cluster): () => number {
  const { results } = vi.spyOn(connection, 'live').mock;
  const listRunning = () => results.filter(({ value }) => value.getSnapshot().status === 'live');
  return () => new Set(listRunning().map(({ value }) => value.subscribe)).size;
}

/** The same list over a table and over entities. */
const SOURCES = {
  'a table': (connection: Cluster) => {
    const board = new BoardClient(connection, 'board');
    return {
      put: (keys: number[]) => board.put(keys, 'a', null),
      remove: (keys: number[]) => board.remove(keys),
      useList: (reverse: boolean): List['current'] => useLiveList(board.list, reverse, { limit: 3 }),
      query: board.live.list(false, { limit: 3 }) as KeyQuery,
    };
  },
  'an index over entities': (connection: Cluster) => {
    const orders = OrderClient.entities(connection, 'orders');
    return {
      put: (keys: number[]) => Promise.all(keys.map((key) => orders.get(`${key}`).place('ann', key))),
      remove: (keys: number[]) => Promise.all(keys.map((key) => orders.get(`${key}`).remove())),
      useList: (reverse: boolean): List['current'] =>
        useLiveList(orders.byStatus, { prefix: ['open'], reverse, limit: 3 }),
      // The order of the properties does not matter.
      query: orders.live.byStatus({ limit: 3, reverse: false, prefix: ['open'] }) as KeyQuery,
    };
  },
};

describe.each(Object.entries(SOURCES))('a live list of %s', (_name, createSource) => {
  it.each([false, true])('neither loses nor repeats rows at its borders (reverse: %s)', async (reverse) => {
    const { cluster, connection, expectShown } = await start(() => ({
      board: new Board(),
      orders: entities(Order),
    }));
    const source = createSource(connection);
    // Negative keys in reverse have the same course.
    const sign = (keys: number[]): number[] => keys.map((key) => (reverse ? -key : key));
    const put = (keys: number[]) => cluster.during<unknown>(source.put(sign(keys)));
    await put(range(100, 800, 100));
    const list = renderHook(source.useList, reverse);
    expect(list.current).toMatchObject({ status: 'loading', items: [], hasMore: false });
    await expectShown(list, sign([100, 200, 300]));
    list.current.loadMore();
    list.current.loadMore();
    await expectShown(list, sign(range(100, 600, 100)));
    expect(list.results.some(({ isLoadingMore }) => isLoadingMore)).toBe(true);

    list.results.splice(0, list.results.length - 1);
    await put([50]);
    await expectShown(list, sign([50, ...range(100, 600, 100)]));
    await cluster.during<unknown>(source.remove(sign([50, 100, 300])));
    await expectShown(list, sign([200, 400, 500, 600]));
    // The first page outgrows its limit several times.
    await put(range(1, 20));
    await expectShown(list, sign([...range(1, 20), 200, 400, 500, 600]));
    list.current.loadMore();
    await expectShown(list, sign([...range(1, 20), 200, ...range(400, 800, 100)]));
    expect(list.current.hasMore).toBe(false);

    for (const result of list.results) {
      const keys = listKeys(result);
      expect([result.status, new Set(keys).size]).toEqual(['live', keys.length]);
      expect(keys).toEqual(expect.arrayContaining(sign([200, 400, 500, 600])));
    }
  });
});

describe.each(Object.entries(SOURCES))('an optimistic update of a list of %s', (_name, createSource) => {
  /** Shows 10 to 60 on two pages. */
  async function open() {
    const { cluster, connection, expectShown } = await start(() => ({
      board: new Board(),
      orders: entities(Order),
    }));
    const source = createSource(connection);
    await cluster.during<unknown>(source.put(range(10, 90, 10)));
    const change = (added: number[], removed: number[], reply?: Promise<void>) =>
      reply ?? source.put(added).then(async () => void (await source.remove(removed)));
    const list = renderHook(
      () => ({
        ...source.useList(false),
        ...useCommand<Parameters<typeof change>, unknown>(change, {
          optimistic: (update, added, removed) =>
            update(source.query, (page) => {
              const kept = (listKeys(page) as number[]).filter((key) => !removed.includes(key));
              return {
                ...page,
                items: [...kept, ...added].toSorted((a, b) => a - b).map((key) => ({ key })),
              };
            }),
        }),
      }),
      undefined,
    );
    await expectShown(list, [10, 20, 30]);
    list.current.loadMore();
    await expectShown(list, range(10, 60, 10));
    takeChanges(list);
    const awaitResult = () =>
      cluster.until('the guess is replaced', () => list.current.items.every((item) => 'value' in item));
    return { awaitResult, cluster, expectShown, list, source };
  }

  it('inserts, moves and removes rows on all pages, and its result changes nothing', async () => {
    const { awaitResult, cluster, list } = await open();
    for (const [added, removed, expected] of [
      [[55], [20], '10,30,40,50,55,60'],
      [[], [10], '30,40,50,55,60'],
      [range(1, 7), [], '1,2,3,4,5,6,7,30,40,50,55,60'],
      [[61], [], '1,2,3,4,5,6,7,30,40,50,55,60,61'],
    ] as [number[], number[], string][]) {
      await cluster.during(list.current.run(added, removed));
      await awaitResult();
      expect(takeChanges(list)).toEqual([expected]);
    }
  });

  it('is undone when its command fails, while another one is pending', async () => {
    const { awaitResult, cluster, expectShown, list, source } = await open();
    const refused = Promise.withResolvers<void>();
    const accepted = Promise.withResolvers<void>();
    void list.current.run([], [50], refused.promise);
    void list.current.run([15], [], accepted.promise);
    await expectShown(list, [10, 15, 20, 30, 40, 60]);
    takeChanges(list);
    // The page with the new row arrives before the reply to the command.
    await cluster.during<unknown>(source.put([15]));
    await cluster.pass(500);
    refused.reject(new Error('refused'));
    await expectShown(list, [10, 15, 20, 30, 40, 50, 60]);
    accepted.resolve();
    await awaitResult();
    expect(takeChanges(list)).toEqual(['10,15,20,30,40,50,60']);
  });
});

it('a list without React takes only its own optimistic updates, and undoes them offline', async () => {
  const { board, cluster } = await startBoard([1, 2]);
  const list = createLiveList(board.about, 'a', { limit: 5 });
  const shown: string[] = [];
  onTestFinished(list.subscribe((state) => shown.push(`${state.status} ${listKeys(state).join()}`)));
  await cluster.until('the list is live', () => shown.length === 1);
  await cluster.closeNode('a', 'b', 'c');
  await cluster.until('the list is stale', () => shown.at(-1) === 'stale 1,2');
  shown.length = 0;
  const command = board.with({ timeoutMs: 100 }).remove([1]);
  for (const topic of ['a', 'b'])
    board.live.about(topic, { limit: 5 }).optimistic(command, ({ items }) => ({ items: items.slice(1) }));
  await cluster.until('the update is undone', () => shown.length >= 2);
  expect(shown).toEqual(['stale 2', 'stale 1,2']);
});

it('a list searches a limited number of empty pages by itself', async () => {
  const { board, cluster, expectShown } = await startBoard(range(1, 40));
  await cluster.during(board.put([30, 35], 'b', null));
  const list = renderHook(() => useLiveList(board.without, 'a', { limit: 1 }), undefined);
  await expectShown(list, []);
  expect(list.results.filter(({ isLoadingMore, status }) => isLoadingMore && status !== 'loading')).toEqual(
    [],
  );
  list.current.loadMore();
  await expectShown(list, [30]);
});

it('a list has few queries while rows come and go, and none after its unmount', async () => {
  const { board, cluster, connection, expectShown } = await startBoard(range(1, 8));
  const countQueries = watchQueries(connection);
  const list = renderHook(() => useLiveList(board.list, true, { limit: 4 }), undefined);
  await expectShown(list, [8, 7, 6, 5]);
  list.current.loadMore();
  await expectShown(list, range(1, 8).toReversed());
  for (const newest of range(9, 24)) {
    await cluster.during(board.put([newest], 'a', null));
    await expectShown(list, range(1, newest).toReversed());
  }
  expect(countQueries()).toBe(5);
  await cluster.during(board.remove(range(3, 24)));
  await expectShown(list, [2, 1]);
  await cluster.until(
    'the empty pages are joined into one, before the last page',
    () => countQueries() === 2,
  );
  list.unmount();
  expect(countQueries()).toBe(0);
});

it('a list continues after a page whose rows its query hides', async () => {
  const { board, cluster, expectShown } = await startBoard(range(1, 12));
  await cluster.during(board.put([4, 5, 6], 'hidden', null));
  const list = renderHook(() => useLiveList(board.without, 'hidden', { limit: 3 }), undefined);
  await expectShown(list, [1, 2, 3]);
  for (const keys of [
    [1, 2, 3, 7, 8, 9],
    [1, 2, 3, ...range(7, 12)],
  ]) {
    const renders = list.results.length;
    list.current.loadMore();
    await cluster.until('the list has reacted', () => list.results.length > renders);
    await expectShown(list, keys);
  }
  await cluster.during(board.put([7, 8, 9], 'hidden', null));
  await expectShown(list, [1, 2, 3, 10, 11, 12]);
});

it('a list refuses to load more from a query that ignores `through`', async () => {
  const { board, cluster, connection, expectShown } = await startBoard(range(1, 30));
  const countQueries = watchQueries(connection);
  const list = renderHook(() => useLiveList(board.unbounded, { limit: 3 }), undefined);
  await expectShown(list, [1, 2, 3]);
  list.current.loadMore();
  await cluster.until('the list fails', () => list.current.status === 'failed');
  expect(list.current.error?.message).toContain('ignores the option `through`');
  expect([listKeys(list.current), countQueries()]).toEqual([[1, 2, 3], 1]);
});

it('a subscriber that changes the items of a list changes them for no other reader', async () => {
  const { board, cluster } = await startBoard([1, 2, 3]);
  const [list, other] = [1, 2].map(() => createLiveList(board.list, false, { limit: 3 }));
  onTestFinished(
    list!.subscribe(({ items }) => {
      for (const item of (items as unknown as object[]).splice(0)) Object.assign(item, { key: 0 });
    }),
  );
  onTestFinished(other!.subscribe(() => undefined));
  await cluster.until('the lists are live', () => other!.getSnapshot().status === 'live');
  expect([list, other].map((each) => listKeys(each!.getSnapshot()).join())).toEqual(['1,2,3', '1,2,3']);
});

it('equal arguments keep a list, and other ones start a new one', async () => {
  const { board, cluster, expectShown } = await startBoard([1, 2, 3]);
  await cluster.during(board.put([7], 'b', null));
  const useTopic = (topic: string): List['current'] => useLiveList(board.about, topic, { limit: 2 });
  const list: List<string> = renderHook(useTopic, 'a');
  await expectShown(list, [1, 2]);
  list.current.loadMore();
  await expectShown(list, [1, 2, 3]);
  const before = list.current;
  list.render('a');
  expect(list.current).toBe(before);
  list.render('b');
  expect(list.current).toMatchObject({ status: 'loading', items: [] });
  await expectShown(list, [7]);
  list.render('none');
  await expectShown(list, []);
});

it('tells secrets apart by their texts, although their JSON is the same', async () => {
  const { board, connection } = await startBoard([1]);
  const live = vi.spyOn(connection, 'live');
  // Only the hook's comparison matters here, not whether the node accepts the argument.
  const useTopic = (text: string) => useLiveList(board.about, new Secret(text) as never, { limit: 2 });
  const list: List<string> = renderHook(useTopic, 'one');
  live.mockClear();
  list.render('one');
  expect(live).not.toHaveBeenCalled();
  list.render('two');
  expect(live).toHaveBeenCalled();
});

it('a list is stale without a node, and then loads what was requested meanwhile', async () => {
  const { board, cluster, expectShown } = await startBoard(range(1, 9));
  const list = renderHook(() => useLiveList(board.list, false, { limit: 2 }), undefined);
  await expectShown(list, [1, 2]);
  list.current.loadMore();
  await expectShown(list, range(1, 4));
  await cluster.closeNode('a', 'b', 'c');
  await cluster.until('the list is stale', () => list.current.status === 'stale');
  list.current.loadMore();
  await cluster.until('the list waits', () => list.current.isLoadingMore);
  expect(listKeys(list.current)).toEqual(range(1, 4));
  for (const id of 'abc') await cluster.startNode(id);
  await expectShown(list, range(1, 6));
});

it('a list fails with its query, and recovers with all its pages', async () => {
  const { board, cluster, expectShown } = await startBoard([1, 2, 3]);
  const list = renderHook(() => useLiveList(board.list, false, { limit: 2 }), undefined);
  await expectShown(list, [1, 2]);
  list.current.loadMore();
  await expectShown(list, [1, 2, 3]);
  await cluster.during(board.lock(true));
  await cluster.until('the list fails', () => list.current.status === 'failed');
  expect(list.current).toMatchObject({ items: [], error: { plainMessage: 'the board is locked' } });
  await cluster.during(board.lock(false));
  await expectShown(list, [1, 2, 3]);
});

it('an index has its connection, so that the hooks notice another user', async () => {
  const { connection } = await start(() => ({ orders: entities(Order) }));
  expect(findCluster(OrderClient.entities(connection, 'orders').byStatus)).toBe(connection);
});

it('a list fails when a filter becomes undefined', async () => {
  const { cluster, connection, expectShown } = await start(() => ({ orders: entities(Order) }));
  const orders = OrderClient.entities(connection, 'orders');
  const list = renderHook((filter: object) => useLiveList(orders.byStatus, { ...filter, limit: 2 }), {});
  await expectShown(list, []);
  expectTypeOf(list.current.items).items.toHaveProperty('key').toEqualTypeOf<[Status, number]>();
  list.render({ prefix: undefined });
  await cluster.until('the list fails', () => list.current.status === 'failed');
  expect(list.current.error?.message).toContain('orders.byStatus: prefix is undefined');
});

async function startLadders(getType: () => typeof Ladder) {
  const started = await start(() => ({ ladders: entities(getType()) }));
  const ladders = LadderClient.entities(started.connection, 'ladders');
  for (const rank of range(1, 9)) {
    await started.cluster.during(ladders.get(`${rank}`).place(rank));
    await started.cluster.during(ladders.get('1').addRow(rank));
  }
  return { ...started, ladders };
}

it.each(['byRank', 'joined', 'ownRows', 'otherRows'] as const)(
  'a list of %s reloads all its rows when a release has replaced its index',
  async (name) => {
    let type = Ladder;
    const { cluster, expectShown, ladders } = await startLadders(() => type);
    const query = name === 'byRank' ? ladders.byRank : ladders.get('1')[name];
    const list = renderHook(() => useLiveList(query, { limit: 2 }), undefined);
    for (const count of [2, 4]) {
      await expectShown(list, range(1, count));
      list.current.loadMore();
    }
    await expectShown(list, range(1, 6));
    takeChanges(list);
    type = ReversedLadder;
    for (const id of 'abc') {
      await cluster.closeNode(id);
      await cluster.startNode(id);
    }
    await expectShown(list, range(-9, -4));
    expect(list.results.filter(({ error }) => error)).toEqual([]);
    expect(takeChanges(list)).toEqual([range(-9, -4).join()]);
  },
);

it('a list fails if its query always refuses its own cursors', async () => {
  const { cluster, expectShown, ladders } = await startLadders(() => Ladder);
  const list = renderHook(() => useLiveList(ladders.get('1').mixed, { limit: 2 }), undefined);
  await expectShown(list, [1, 2]);
  list.current.loadMore();
  await cluster.until('the list fails', () => list.current.error?.message.includes('is not the `next`'));
});
