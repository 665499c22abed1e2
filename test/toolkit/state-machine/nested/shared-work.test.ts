import { machineId } from 'decoraft/internal/protocol';
import { CacheBudget } from 'decoraft/internal/rows';
import { entities } from 'decoraft/server';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { defineUncompiled } from '../../../support/releases.js';
import * as generated from './generated/operations.js';
import { createReplica, SharedLog, view } from './support.js';

// The tests count the runs of their methods with spies.
class Crew extends generated.Crew {}
class Ticket extends generated.Ticket {}
defineUncompiled(Crew);
defineUncompiled(Ticket);

const USERS = ['ada', 'bob', 'cy'];
const TITLES = ['a', 'b', 'c', 'd'];

/** The crew `red`, with its members and tickets. */
class Tracker extends SharedLog {
  constructor(cache = new CacheBudget()) {
    super([createReplica({ crews: entities(Crew), tickets: entities(Ticket) }, { cache })]);
    for (const user of USERS) this.call('crews.admit', 'red', user);
    for (const [at, title] of TITLES.entries()) this.call('tickets.edit', `red/${at}`, title);
  }

  view(user: string, method: string, ...args: readonly unknown[]) {
    return view(this.replica, user, `crews.${method}`, ['red', ...args]);
  }

  /** Returns a function that reads the results of all members. */
  viewAll(method: string): () => unknown[] {
    const viewers = USERS.map((user) => this.view(user, method));
    return () => viewers.map(({ read }) => read());
  }
}

/** Returns a function that counts the runs from now on. */
function countRuns() {
  const lists = vi.spyOn(Crew.prototype, 'titles');
  const reads = vi.spyOn(Ticket.prototype, 'read');
  const rules = vi.spyOn(Ticket.prototype, 'admits');
  return () => ({
    lists: lists.mock.calls.length,
    reads: reads.mock.calls.length,
    rules: rules.mock.calls.length,
  });
}

const forAll = (value: unknown): unknown[] => USERS.map(() => value);

afterEach(() => void vi.restoreAllMocks());

describe('a list under access rules', () => {
  it.each([
    ['an edit', ['tickets.edit', 'red/1', 'x'], ['a', 'x', 'c', 'd'], { lists: 1, reads: 1, rules: 0 }],
    ['a new item', ['tickets.edit', 'red/4', 'e'], [...TITLES, 'e'], { lists: 1, reads: 1, rules: 3 }],
    [
      'an edit with an equal result',
      ['tickets.edit', 'red/1', ' b'],
      TITLES,
      { lists: 0, reads: 1, rules: 0 },
    ],
    ['a new member', ['crews.admit', 'red', 'dan'], TITLES, { lists: 0, reads: 0, rules: 0 }],
  ] as const)('only repeats what %s has changed', (_, [target, ...args], titles, runs) => {
    const tracker = new Tracker();
    const readAll = tracker.viewAll('titles');
    tracker.call(target, ...args);
    const getRuns = countRuns();
    expect(readAll()).toEqual(forAll(titles));
    expect(getRuns()).toEqual(runs);
    expect(tracker.replica.live.listMethods()).toEqual([{ where: 'crews.titles', viewers: 3, results: 1 }]);
  });

  it.each(USERS)('ends for %s alone when the rule of one item refuses her, and returns', (refused) => {
    const tracker = new Tracker();
    const readAll = tracker.viewAll('titles');
    tracker.call('tickets.hideFrom', 'red/2', refused);
    expect(readAll()).toEqual(USERS.map((user) => (user === refused ? 'PermissionDenied' : TITLES)));
    expect(tracker.view(refused, 'titles').read()).toBe('PermissionDenied');
    tracker.call('tickets.hideFrom', 'red/2', '');
    expect(readAll()).toEqual(forAll(TITLES));
  });

  it('counts as shared while some viewers still have its last value', () => {
    const tracker = new Tracker();
    tracker.view('ada', 'titles');
    tracker.call('tickets.edit', 'red/0', 'x');
    tracker.view('bob', 'titles');
    expect(tracker.replica.live.listMethods()).toMatchObject([{ viewers: 2, results: 1 }]);
  });

  it('remembers a refusal that it has caught', () => {
    const tracker = new Tracker();
    tracker.call('tickets.hideFrom', 'red/2', 'ada');
    const readAll = tracker.viewAll('visibleTitles');
    tracker.call('tickets.edit', 'red/0', 'x');
    const getRuns = countRuns();
    expect(readAll().map(String)).toEqual(['x,b,d', 'x,b,c,d', 'x,b,c,d']);
    expect(getRuns()).toMatchObject({ reads: 1, rules: 0 });
  });

  it('shares its items although it reads its caller, and gives each run its own copies', () => {
    const tracker = new Tracker();
    const getRuns = countRuns();
    expect(tracker.viewAll('labelsWithCaller')()).toEqual(
      USERS.map((user) => TITLES.map(() => `open,${user}`)),
    );
    expect(getRuns().reads).toBe(TITLES.length);
  });

  it('follows edits and removals without room in the cache, and stays within its budget', () => {
    const cache = new CacheBudget(1);
    const tracker = new Tracker(cache);
    const readAll = tracker.viewAll('titles');
    tracker.call('tickets.edit', 'red/0', 'x');
    tracker.call('tickets.hideFrom', 'red/2', 'bob');
    expect(readAll().map(String)).toEqual(['x,b,c,d', 'PermissionDenied', 'x,b,c,d']);
    const getRuns = countRuns();
    tracker.view('ada', 'visibleTitles');
    expect(getRuns()).toMatchObject({ reads: TITLES.length, rules: TITLES.length });
  });

  it('leaves nothing behind after its last viewer', () => {
    const cache = new CacheBudget();
    const tracker = new Tracker(cache);
    // Fills the caches of rows and entities.
    for (let round = 0; round < 3; round++) tracker.query('crews.titles', 'red');
    tracker.view('ada', 'has', 'ada');
    const { bytes } = cache;
    const viewers = USERS.map((user) => tracker.view(user, 'titles'));
    expect(cache.bytes).toBeGreaterThan(bytes);
    for (const { leave } of viewers) leave();
    expect(cache.bytes).toBe(bytes);
    expect(tracker.replica.live.find(machineId('tickets'))).toBeUndefined();
  });
});

describe('a remembered part', () => {
  it('counts towards the depth of its next caller', () => {
    const tracker = new Tracker();
    const results = [5, 8, 9, 8].map((levels) => tracker.view('ada', 'descend', levels).read());
    expect(results).toEqual([5, 8, 'InvalidArgument', 8]);
  });

  it('counts towards the entities of its next caller', { tags: 'slow' }, () => {
    const tracker = new Tracker();
    const results = [600, 1_001, 1_000].map((count) => tracker.view('ada', 'readTickets', count).read());
    expect(results).toEqual([600, 'InvalidArgument', 1_000]);
  });
});
