/** A user can neither read nor forge a cursor, and every copy of a group creates and accepts the same ones. */
import type { PageRequest } from 'decoraft';
import { encodeProposal, encodeTimestampedProposal } from 'decoraft/internal/protocol';
import { removeSessions } from 'decoraft/internal/state-machine';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createReplica, SharedLog } from '../nested/support.js';
import { findDifferences } from '../../../features/repair/find-differences.js';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { TrackedIssueClient } from './generated/tracked-issue.client.js';
import { TrackerClient } from './generated/tracker.client.js';
import { createFacts, createMachines } from './support.js';
import type { View } from './tracker.machine.js';

const REFUSAL = 'is not the `next` of a page of this list';

describe.each(['entities', 'rows'] as const)('the cursor of a page of %s', (source) => {
  const { issues, trackers } = createMachines();
  const tested = testMachine(trackers, { name: 'trackers', receivers: { issues } });
  for (const org of ['acme', 'evil'])
    for (const number of [1, 2, 3])
      tested.get(org).put(createFacts(number, { isOpen: number === 3, words: ['layoffs'] }));
  const view: View = { source, by: ['layoffs'], isOpen: true };
  const list = (page: Partial<PageRequest>, others?: Partial<View>, org = 'acme') =>
    tested.get(org).list({ ...view, ...others }, { limit: 9, ...page });
  const hidden = list({}, { maxScanned: 1 }).next!;

  it('does not show the key of an entry that `where` has hidden', () => {
    expect(atob(hidden)).not.toMatch(/acme|layoffs/);
    expect(list({ after: hidden }).items).toEqual([3]);
  });

  it('is refused after any change', () => {
    const bytes = atob(hidden);
    const flipped = Array.from(bytes, (byte, at) =>
      btoa(bytes.slice(0, at) + String.fromCharCode(byte.charCodeAt(0) ^ 1) + bytes.slice(at + 1)),
    );
    const others = [btoa(bytes.slice(0, -32)), btoa(`${bytes}\0`), `${hidden} `, '', '?', 'A'.repeat(6_000)];
    for (const cursor of [...flipped, ...others]) {
      expect(() => list({ after: cursor })).toThrow(REFUSAL);
      expect(() => list({ through: cursor })).toThrow(REFUSAL);
    }
  });

  it('is refused by another list', () => {
    expect(() => list({ after: hidden }, { by: 'newest' })).toThrow(REFUSAL);
    expect(() => list({ after: hidden }, { source: source === 'rows' ? 'entities' : 'rows' })).toThrow(
      REFUSAL,
    );
  });

  it(source === 'rows' ? 'is refused by another entity' : 'does not lead out of another prefix', () => {
    const readOther = () => list({ after: hidden }, { isOpen: undefined }, 'evil').items;
    if (source === 'rows') expect(readOther).toThrow(REFUSAL);
    else expect(readOther()).toEqual([1, 2, 3]);
  });
});

describe('a command that stores a cursor', () => {
  const view: View = { source: 'rows', by: 'newest' };

  /** Returns a group whose first entry has a seed that follows from `random`. */
  function start(random: number) {
    const replica = createReplica(createMachines());
    const apply = vi.spyOn(replica, 'apply');
    const data = encodeTimestampedProposal(
      1,
      encodeProposal({ kind: 'advance-time' }),
      undefined,
      () => random,
    );
    replica.apply({ index: 1, term: 1, data });
    const log = new SharedLog([replica]);
    for (const number of [1, 2, 3]) log.call('trackers.put', 'acme', createFacts(number));
    const { next } = log.query('trackers.list', 'acme', view, { limit: 1 }) as { next: string };
    return { log, next, listEntries: () => apply.mock.calls.map(([entry]) => entry) };
  }

  // Commands store cursors, so old logs depend on these bytes.
  it('gets one that only depends on the seed of the first entry', () => {
    expect(start(0.5).next).toMatchInlineSnapshot(
      `"aNGe27P3ju8YqZNr4RssWcPTQMl+IfmAAM4CwjE1djLxuRB9wJv73P9cGcgxp040lwQXFNg+Kzq77pVRJQstO4wC30cSOHIqzPGYMY55f6w="`,
    );
    expect(start(0.25).next).not.toBe(start(0.5).next);
  });

  it('continues after a restore', async () => {
    const { log } = start(0.5);
    log.call('trackers.advance', 'acme', view);
    const restored = createReplica(createMachines());
    const backup = (async function* () {
      yield log.replica.snapshot();
    })();
    await restored.restoreFrom(removeSessions(backup, 100, restored.sections));
    expect(new SharedLog([restored]).call('trackers.advance', 'acme', view)).toEqual([2]);
  });

  it('does the same in the replay of a repair', async () => {
    const { listEntries, log } = start(0.5);
    log.call('trackers.advance', 'acme', view);
    const after = log.replica.appliedIndex;
    log.call('trackers.advance', 'acme', view);
    const releases = new Map(['trackers', 'issues'].map((name) => [name, undefined]));
    expect(await findDifferences(listEntries(), { machines: createMachines(), after, releases })).toEqual([]);
  });
});

it('a split changes no cursor', { tags: 'slow' }, async () => {
  const cluster = await SplitCluster.create('abc', {
    groups: { chat: () => ({ machines: createMachines() }) },
  });
  onTestFinished(() => cluster.close());
  const group = (await cluster.connect()).group('chat');
  const trackers = TrackerClient.entities(group, 'trackers');
  const issues = TrackedIssueClient.entities(group, 'issues');
  for (const [number, org] of [MOVES, STAYS, MOVES, STAYS, MOVES].entries())
    await cluster.during(trackers.get(org).put(createFacts(number, { words: [`word ${number}`] })));
  const readers = [
    (page: PageRequest) => trackers.get(MOVES).list({ source: 'rows', by: 'newest' }, page),
    (page: PageRequest) => trackers.get(MOVES).list({ source: 'entities', by: 'newest' }, page),
    (page: PageRequest) => issues.byOrder({ ...page, prefix: [MOVES] }),
    (page: PageRequest) => issues.everywhere(page),
  ];
  const readTwoPages = async (read: (typeof readers)[number]) => {
    const first = await read({ limit: 2 });
    expect(first.next).toBeDefined();
    return [first, await read({ after: first.next, limit: 2 })];
  };
  const before = await cluster.during(Promise.all(readers.map(readTwoPages)));
  await cluster.split();
  expect(await cluster.during(Promise.all(readers.map(readTwoPages)))).toEqual(before);
  expect(await cluster.findDiverged('chat', 'chat--2')).toEqual([]);
});
