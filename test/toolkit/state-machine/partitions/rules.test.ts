/** Mistakes with partitions fail before any split. */
import { findSplitObstacle, machineId } from 'decoraft/internal/protocol';
import { decodeValue } from 'decoraft/internal/rpc';
import { planRollback } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { createReplica, SharedLog, toCall } from '../nested/support.js';
import { GroupLog } from '../../../features/split/group-log.js';
import { count, MOVES, STAYS } from '../../../features/split/support.js';
import { defineRelease } from '../../../support/releases.js';
import { Firm, Memo, Till } from './generated/operations.js';
import { createMachines, findTills } from './support.js';

const start = () => new SharedLog([createReplica(createMachines())]);

describe('a partitioned class', () => {
  it('calls entities of its partition, and no others', () => {
    const log = start();
    expect(log.call('tills.pay', 'acme/1', 'acme/2/a', 5)).toBeUndefined();
    expect(log.call('tills.pay', 'acme/1', 'acme2/1', 5)).toBe('InvalidArgument');
    expect(log.query('firms.balances', 'acme')).toEqual([-5, 5]);
    expect(log.query('firms.hasMemo', 'acme', 'acme')).toBe(false);
  });

  it.for([
    ['balances', ['other'], 'this range of tills.byName; begin its prefix with the partition'],
    ['findRichest', [], 'the global index tills.byCents'],
    ['hasMemo', ['other'], 'memos["other"]; send it a message'],
    ['hasMemo', ['acme/1'], 'memos["acme/1"]; declare `static readonly partitioned = true` in Memo'],
  ] as const)('is refused with a remedy in %s(%s)', ([method, args, problem]) => {
    const query = () => start().replica.queries.run(toCall(`firms.${method}`, ['acme', ...args]));
    expect(query).toThrow(`firms only reaches its partition "acme", and not ${problem}`);
  });

  it.for(['acme', 'é'.repeat(200)])(
    'has unique keys within a partition, and takes no key of another (%#)',
    (firm) => {
      const log = start();
      expect(log.call('tills.rename', `${firm}/1`, firm, 'front')).toBeUndefined();
      expect(log.call('tills.rename', `${firm}/2`, firm, 'front')).toBe('AlreadyExists');
      expect(log.call('tills.rename', 'other/1', 'other', 'front')).toBeUndefined();
      expect(log.call('tills.rename', `${firm}/2`, `${firm}2`, 'back')).toBe('CommandRejected');
    },
  );

  it('prevents a split with a global unique index', () => {
    const declarations = {
      isPartitioned: true,
      indexes: { byMail: { isUnique: true, isGlobal: true } },
    } as const;
    expect(findSplitObstacle({ code: { id: '', release: 1, fingerprint: {}, declarations } })).toContain(
      'unique index byMail',
    );
  });

  it('cannot be a single machine', () => {
    expect(() => createReplica({ firm: new Firm() })).toThrow('register the class with entities(Firm)');
  });
});

describe('a class with data', () => {
  class OldMemo extends Memo {}
  class NewMemo extends OldMemo {}
  defineRelease(OldMemo);
  defineRelease(NewMemo, OldMemo, { declarations: { isPartitioned: true } });
  const createBuild = (type = NewMemo) => createReplica({ memos: entities(type) });
  const deploy = (log: GroupLog, type: typeof Memo) =>
    log.append({ ...createBuild(type).upgrades.createFirstProposal(), onlyFirst: false });
  const countRows = (log: GroupLog, key: string) =>
    decodeValue(log.replica.queries.run(toCall('memos.countRows', [key])));

  function fill(keys: readonly string[], rows: number) {
    const parent = new GroupLog('main', undefined, createBuild());
    deploy(parent, OldMemo);
    const session = parent.open();
    const write = (key: string, added: number) =>
      parent.command(session, toCall('memos.write', [key, added]));
    for (const key of keys) write(key, rows);
    return { parent, write, child: new GroupLog('main--2', parent, createBuild()) };
  }

  it('declares partitions, and keeps all its rows in a later split', () => {
    const staying = count(20).map((id) => `${STAYS}/${id}`);
    const moving = findTills(MOVES);
    const { child, parent, write } = fill([...staying, ...moving], 500);
    deploy(parent, NewMemo);
    // With another release, the child receives everything, but not the hand-over.
    deploy(parent.startSplit(child), OldMemo);
    for (let step = 0; step < 8; step++) parent.deliver(child);
    for (const key of [...staying, ...moving]) write(key, 1);
    deploy(child, NewMemo);
    parent.finishSplit(child);
    for (let step = 0; step < 30; step++) {
      parent.clockMs += 100;
      parent.append({ kind: 'advance-time' });
    }
    expect(staying.map((key) => countRows(parent, key))).toEqual(staying.map(() => 501));
    expect(moving.map((key) => countRows(child, key))).toEqual([501, 501]);
    const listStored = ({ replica }: GroupLog) =>
      replica.tables.getStore(machineId('memos')).rows.list({ from: '', to: '\xff' }, Infinity);
    expect(listStored(parent).filter(([key]) => key.includes(`${MOVES}/`))).toHaveLength(0);
    expect(listStored(child).filter(([key]) => key.includes(`${STAYS}/`))).toHaveLength(0);
    expect(planRollback(parent.replica, {})[0]!.step.refusal).toContain('would move its keys');
  });

  it('cannot declare them after a split', () => {
    const [key] = findTills(MOVES);
    const { child, parent } = fill([key], 3);
    deploy(parent.startSplit(child), OldMemo);
    parent.finishSplit(child);
    const message = expect.stringContaining('memos changes `partitioned`, which would move its keys');
    expect(deploy(parent, NewMemo).effects).toContainEqual(expect.objectContaining({ message }));
    expect(countRows(parent, key)).toBe(3);
    expect(parent.replica.upgrades.findSplitObstacle()).toContain(
      'memos has a release that changes `partitioned`',
    );
  });

  it('prevents a split while its index has keys of other partitions', () => {
    class OldTill extends Till {}
    class NewTill extends OldTill {}
    defineRelease(OldTill);
    defineRelease(NewTill, OldTill, { declarations: { isPartitioned: true } });
    const replica = createReplica({ tills: entities(NewTill) });
    const log = new SharedLog([replica], undefined, createReplica({ tills: entities(OldTill) }));
    log.call('tills.book', 'acme/1', 5);
    log.append({ ...replica.upgrades.createFirstProposal(), onlyFirst: false });
    log.settle();
    expect(replica.upgrades.findSplitObstacle()).toContain('waits for its indexes');
    expect(replica.upgrades.listReleases()[0]!.staged?.indexes).toContainEqual({
      name: 'tills.byCents',
      pending: 0,
      problems: ['the new code throws for "acme/1"'],
    });
  });
});
