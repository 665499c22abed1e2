/** The limits of `where` and `intersect`. `tracker.slow.test.ts` compares their results with a model. */
import type { PageRequest, TablePage } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, vi } from 'vitest';
import { createReplica, SharedLog, toCall } from '../nested/support.js';
import { TrackedIssue } from './generated/operations.js';
import { createFacts, createMachines, SOURCES } from './support.js';
import type { Facts, View } from './tracker.machine.js';

function start(count: number, describeIssue: (number: number) => Partial<Facts> = () => ({})) {
  const log = new SharedLog([createReplica(createMachines())]);
  const put = (number: number, facts?: Partial<Facts>) =>
    log.call('trackers.put', 'acme', createFacts(number, facts));
  const list = (view: View, page?: Partial<PageRequest>) =>
    log.query('trackers.list', 'acme', view, { limit: 50, ...page }) as TablePage<number>;
  function listPages(view: View, after?: string): number[][] {
    const { items, next } = list(view, { after });
    return [items, ...(next ? listPages(view, next) : [])];
  }
  for (let number = 1; number <= count; number++) put(number, describeIssue(number));
  return { list, listPages, log, put };
}

describe.each(['entities', 'rows'] as const)('a page of %s', (source) => {
  it('ends at its bound, with a cursor that continues', () => {
    const { listPages } = start(30, (number) => ({ isOpen: number % 25 === 3 }));
    expect(listPages({ source, by: 'newest', isOpen: true, maxScanned: 10 })).toEqual([[3], [], [28]]);
  });

  it('has room to grow before `through`, and ends in its middle beyond that', () => {
    const { list } = start(9);
    const upTo = (limit: number) => list({ source, by: 'newest' }, { limit }).next;
    const view: View = { source, by: 'newest', maxScanned: 3 };
    expect(list(view, { through: upTo(6) })).toEqual({ items: [1, 2, 3, 4, 5, 6] });
    expect(list(view, { through: upTo(7) })).toEqual({ items: [1, 2, 3], next: upTo(3) });
  });

  it('jumps over the entries of a common word, and bounds a search that cannot jump', () => {
    const { listPages } = start(150, (number) => ({
      words: ['all', number % 70 === 0 ? 'rare' : `w${number % 2}`],
    }));
    const search = (text: string, reverse = false) =>
      listPages({ source, by: text.split(' '), reverse, maxScanned: 50 });
    for (const text of ['all rare', 'rare all'])
      expect([...search(text), ...search(text, true)].join(' ')).toBe('70,140 140,70');
    expect(search('all unknown')).toEqual([[]]);
    expect(search('w0 w1').length).toBeGreaterThan(2);
  });

  it('sees the changes of its own command', () => {
    const { log } = start(3, () => ({ words: ['a', 'b'] }));
    const put = (number: number, words: string[]) =>
      log.call('trackers.putAndList', 'acme', createFacts(number, { words }), { source, by: ['a', 'b'] });
    expect(put(2, ['a'])).toEqual([1, 3]);
    expect(put(0, ['a', 'b'])).toEqual([0, 1, 3]);
  });
});

it('a predicate that reads entities ends its page long before the limit of nested calls', () => {
  expect(start(200).listPages({ source: 'joins', by: 'newest', isOpen: false })).toEqual([[], []]);
});

it.each(SOURCES)('a live page of %s depends on skipped entries, but not on distant ones', (source) => {
  const { log, put } = start(30, (number) => ({ isOpen: number > 1 }));
  const onChange = vi.fn<() => void>();
  log.replica.watch(
    toCall('trackers.list', ['acme', { source, by: 'newest', isOpen: true }, { limit: 3 }]),
    onChange,
  );
  put(30, { isOpen: false });
  expect(onChange).not.toHaveBeenCalled();
  put(1);
  expect(onChange).toHaveBeenCalledOnce();
});

it.each([
  ['delete', 'CommandRejected'],
  ['clear', 'CommandRejected'],
  ['command', 'CommandRejected'],
  ['throw', 'CommandRejected'],
  ['undefined', 'InvalidArgument'],
  ['count', 'InvalidArgument'],
])('a command fails for a mistake in `where`: %s', (mistake, code) => {
  const { list, log } = start(1);
  expect(log.call('trackers.misuse', 'acme', mistake)).toBe(code);
  for (const source of SOURCES) expect(list({ source, by: 'newest' }).items).toEqual([1]);
});

it('a filtered page needs access to its index, also if another user already watches it', () => {
  const { replica } = start(1).log;
  const call = toCall('trackers.list', ['acme', { source: 'entities', by: 'due' }, { limit: 3 }]);
  const watch = (id: string) =>
    replica.watch(
      call,
      () => {},
      () => ({ id, roles: [] }),
    ).outcome;
  expect([watch('acme'), watch('eve')]).toMatchObject([{ kind: 'value' }, { code: 'PermissionDenied' }]);
  expect(() => replica.queries.run(call, () => ({ id: 'eve', roles: [] }))).toThrow('PermissionDenied');
});

const OWN = ['eve', 'word'];

it.each([
  [{ prefix: [], intersect: [OWN] }, 'PermissionDenied'],
  [{ intersect: [OWN, ['acme', 'word']] }, 'intersect[1] lies outside of the prefix'],
  [{ intersect: [['evelyn'], OWN] }, 'intersect[0] lies outside of the prefix'],
  [{ intersect: [[]] }, 'intersect[0] lies outside of the prefix'],
  [{ intersect: Array.from({ length: 17 }, () => OWN) }, 'up to 16 prefixes'],
  [{ intersect: undefined }, 'intersect is undefined'],
  [{ intersect: [OWN], count: true }, 'only a prefix has a count'],
  [{ intersect: [OWN], startsWith: 'w' }, 'omit startsWith'],
  [{ maxScanned: 2_001 }, 'from 1 to 2000'],
  [{ where: () => true }, 'write a @qry'],
])('a user is refused with %j', (options: object, message) => {
  const issues = testMachine(entities(TrackedIssue));
  issues.$principal = { id: 'eve', roles: [] };
  expect(() => issues.byWord({ prefix: ['eve'], limit: 9, ...options })).toThrow(message);
});
