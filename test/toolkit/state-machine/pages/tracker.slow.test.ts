/** The lists of a tracker equal a plain filter and sort, while issues change and their group splits. */
import { createLiveList } from 'decoraft/client';
import type { LiveList } from 'decoraft/internal/client';
import { type Random, seededRandom } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { seeds } from '../../../support/seeds.js';
import { listEntities, readAll } from '../indexes/support.js';
import { count, MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { TrackedIssueClient } from './generated/tracked-issue.client.js';
import { TrackerClient } from './generated/tracker.client.js';
import { createFacts, createMachines, SOURCES } from './support.js';
import { type Facts, getRank, matches, ORDERS, type View } from './tracker.machine.js';

const NUMBERS = count(40).map(Number);
const WORDS = ['raft', 'log', 'vote'];

function drawFacts(random: Random, number: number): Facts {
  return {
    number,
    due: random() < 0.2 ? null : new Date(choose(random, NUMBERS) - 30),
    priority: BigInt(choose(random, [-300, -1, 0, 7, 2 ** 70])),
    isOpen: random() < 0.6,
    assignee: choose(random, ['ann', 'bob']),
    labels: ['bug', 'docs'].filter(() => random() < 0.5),
    words: WORDS.filter(() => random() < 0.6),
  };
}

/** Returns a view for each source and order, and a search for each source. */
function drawViews(random: Random): View[] {
  const maybe = <Value>(...values: Value[]) => (random() < 0.5 ? choose(random, values) : undefined);
  return SOURCES.flatMap((source) =>
    [...ORDERS, WORDS.map(() => choose(random, WORDS))].map((by) => ({
      source,
      by,
      reverse: random() < 0.5,
      isOpen: maybe(true, false),
      assignee: maybe('ann', 'bob'),
      label: maybe('bug', 'docs'),
      maxScanned: choose(random, source === 'joins' || Array.isArray(by) ? [30, 60, 2_000] : [3, 8, 2_000]),
    })),
  );
}

function filterAndSort(model: ReadonlyMap<number, Facts>, view: View): number[] {
  const words = Array.isArray(view.by) ? view.by : [];
  const order = Array.isArray(view.by) ? 'newest' : view.by;
  const rank = (facts: Facts): number => Number(getRank(facts, order) ?? Number.MAX_VALUE);
  const numbers = [...model.values()]
    .filter((facts) => matches(facts, view) && words.every((word) => facts.words.includes(word)))
    .toSorted((one, other) => rank(one) - rank(other) || one.number - other.number)
    .map(({ number }) => number);
  return view.reverse ? numbers.toReversed() : numbers;
}

function watch<Item>(list: LiveList<Item>) {
  const watched = { current: list.getSnapshot(), results: [list.getSnapshot()] };
  const stop = list.subscribe((state) => {
    watched.current = state;
    watched.results.push(state);
  });
  onTestFinished(stop);
  return watched;
}

async function start() {
  const cluster = await SplitCluster.create('abc', {
    groups: { chat: () => ({ machines: createMachines() }) },
  });
  onTestFinished(() => cluster.close());
  const group = (await cluster.connect()).group('chat');
  const trackers = TrackerClient.entities(group, 'trackers');
  return { cluster, group, trackers, issues: TrackedIssueClient.entities(group, 'issues') };
}

it.each(seeds(1))('three filters and three orders need one entry for each order (seed %i)', async (seed) => {
  const { cluster, issues, trackers } = await start();
  const random = seededRandom(seed);
  const tracker = trackers.get(MOVES);
  const model = new Map<number, Facts>();
  function edit(number: number): Promise<void> {
    if (random() < 0.2 && model.delete(number)) return tracker.remove(number);
    model.set(number, drawFacts(random, number));
    return tracker.put(model.get(number)!);
  }
  async function readPages(view: View, after?: string): Promise<number[]> {
    const { items, next } = await tracker.list(view, { after, limit: 4 });
    return next ? [...items, ...(await readPages(view, next))] : items;
  }
  await cluster.during(Promise.all(NUMBERS.map(edit)));
  const lists = drawViews(random).map((view) => ({
    view,
    list: watch(createLiveList(tracker.list, view, { limit: 4 })),
  }));
  const isCorrect = ({ list: { current }, view }: (typeof lists)[number]): boolean => {
    const expected = filterAndSort(model, view).slice(0, current.hasMore ? current.items.length : undefined);
    return current.status === 'live' && !current.isLoadingMore && current.items.join() === expected.join();
  };

  for (let round = 0; round < 3 || lists.some(({ list }) => list.current.hasMore); round++) {
    const views = round < 3 ? drawViews(random) : [];
    const readViews = () => Promise.all(views.map((view) => readPages(view)));
    const edited = NUMBERS.filter(() => random() < 0.15);
    const editAll = async () => {
      for (const number of edited) await edit(number);
    };
    for (const { list } of lists) list.current.loadMore();
    const racing = Promise.all([readViews(), editAll()]);
    if (round === 1) await cluster.split();
    const [raced] = await cluster.during(racing);
    const expected = views.map((view) => filterAndSort(model, view));
    // An issue that changes between two pages may be on both, or on neither.
    const withoutEdited = (numbers: number[]) => numbers.filter((number) => !edited.includes(number));
    expect(raced.map(withoutEdited)).toEqual(expected.map(withoutEdited));
    expect(await cluster.during(readViews())).toEqual(expected);
    await cluster.until(`the live lists are correct in round ${round}`, () => lists.every(isCorrect));
  }
  expect(lists.flatMap(({ list }) => list.results.filter(({ error }) => error))).toEqual([]);
  expect(await cluster.during(issues.byOrder.count([MOVES]))).toBe(ORDERS.length * model.size);
});

it('a client searches all parts of a split group, also live', async () => {
  const { cluster, issues, trackers } = await start();
  const random = seededRandom(1);
  const search = { intersect: ['raft', 'log'], maxScanned: 20 };
  const list = watch(createLiveList(issues.everywhere, { ...search, limit: 100 }));
  for (const splits of [true, false]) {
    const all = [STAYS, MOVES].flatMap((org) =>
      NUMBERS.slice(0, 30).map((number) => ({ org, facts: drawFacts(random, number) })),
    );
    await cluster.during(Promise.all(all.map(({ facts, org }) => trackers.get(org).put(facts))));
    if (splits) await cluster.split();
    const expected = all
      .filter(({ facts }) => search.intersect.every((word) => facts.words.includes(word)))
      .map(({ facts, org }) => `${org}/${String(facts.number).padStart(5, '0')}`)
      .toSorted();
    const items = await cluster.during(readAll((after) => issues.everywhere({ ...search, after, limit: 3 })));
    expect(listEntities({ items })).toEqual(expected);
    await cluster.until('the list is correct', () => listEntities(list.current)!.join() === expected.join());
  }
  expect(await cluster.during(issues.everywhere({ intersect: [], limit: 3 }))).toEqual({ items: [] });
});

it('a live list passes empty pages by itself, and keeps few queries while skipped entries move', async () => {
  const { cluster, group, trackers } = await start();
  const tracker = trackers.get(STAYS);
  const { results } = vi.spyOn(group, 'live').mock;
  const countQueries = () =>
    new Set(results.map(({ value }) => value).filter((query) => query.getSnapshot().status === 'live')).size;
  const put = (number: number, timeMs: number) =>
    tracker.put(createFacts(number, { due: new Date(timeMs), isOpen: number === 0 }));
  await cluster.during(Promise.all(NUMBERS.slice(0, 13).map((number) => put(number, number))));
  const view: View = { source: 'entities', by: 'due', reverse: true, isOpen: true, maxScanned: 3 };
  const list = watch(createLiveList(tracker.list, view, { limit: 2 }));
  await cluster.until('the list has loaded', () => list.current.items.length > 0);
  expect(list.results.slice(0, -1).every((each) => each.status === 'loading' || each.isLoadingMore)).toBe(
    true,
  );
  list.results.splice(0, list.results.length - 1);
  for (let timeMs = 24; timeMs < 72; timeMs++) {
    await cluster.during(put(1 + (timeMs % 12), timeMs));
    await cluster.pass(200);
  }
  const shown = list.results.map(({ items }) => items.join());
  expect(new Set(shown)).toEqual(new Set(['0']));
  expect(countQueries()).toSatisfy((queries: number) => queries > 1 && queries < 12);
});

it('a live list keeps an item that skipped entries push out of its last page', async () => {
  const { cluster, trackers } = await start();
  const tracker = trackers.get(STAYS);
  await cluster.during(tracker.put(createFacts(9)));
  const view: View = { source: 'rows', by: 'newest', isOpen: true, maxScanned: 3 };
  const list = watch(createLiveList(tracker.list, view, { limit: 2 }));
  await cluster.until('the list has loaded', () => list.current.items.length > 0);
  for (const number of NUMBERS.slice(0, 9))
    await cluster.during(tracker.put(createFacts(number, { isOpen: false })));
  await cluster.pass(1_000);
  expect(list.current).toMatchObject({ items: [9], hasMore: false, isLoadingMore: false });
});
