import type { StateMachine } from 'decoraft';
import { Split } from 'decoraft/internal/features/split';
import { type IndexRange, machineId, mergePages, type PartPage } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { createErasure } from '../../../rigs/swarm/features/erasures.js';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { count, findKeys, MOVES } from '../../../features/split/support.js';
import { Order } from './generated/operations.js';
import { Inverted, Ranked, type Score } from './scores.js';
import { listEntities, readAll } from './support.js';
import { defineMigration, defineRelease, toRollback } from '../../../support/releases.js';
import { FullReplica } from '../../../support/replicas.js';

function createLog(type: new () => StateMachine, parent?: GroupLog): GroupLog {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('rooms', entities(type));
  return new GroupLog(parent ? 'chat--2' : 'chat', parent, replica);
}

function deploy(log: GroupLog, type: typeof Score): void {
  log.append({ ...createLog(type).replica.upgrades.createFirstProposal(), onlyFirst: false });
}

function settle(log: GroupLog): void {
  while (log.replica.nextDueMs < Infinity) {
    log.clockMs = Math.max(log.clockMs, log.replica.nextDueMs);
    log.append({ kind: 'advance-time' });
  }
}

/** Delivers the settings or reports of one part, and lets the receiver act on them. */
function pass(from: GroupLog, to: GroupLog): void {
  from.deliver(to);
  to.append({ kind: 'advance-time' });
}

const describeRelease = ({ replica }: GroupLog) => replica.upgrades.listReleases()[0]!;

function readPage(logs: readonly GroupLog[], range: IndexRange) {
  const parts = logs.map(({ replica }) => decodeValue(replica.queries.run(createCall('ranking', [range]))));
  return mergePages(parts as PartPage[], range, decodeValue);
}

const fill = (log: GroupLog, keys: readonly string[]): void => {
  const session = log.open();
  for (const [at, key] of keys.entries()) log.command(session, createCall('add', [key, at]));
};

describe('during a build, the parts of a split', () => {
  const keys = count(130);
  const read = (...logs: GroupLog[]) => listEntities(readPage(logs, { limit: 200 }));

  function startSplit(newest: typeof Score = Inverted, first: typeof Score = Ranked) {
    const parent = createLog(newest);
    const child = createLog(newest, parent);
    for (const log of [parent, child]) deploy(log, first);
    fill(parent, keys);
    return { child: parent.startSplit(child), parent };
  }

  function stageInBoth(type: typeof Score = Inverted, first: typeof Score = Ranked) {
    const { child, parent } = startSplit(type, first);
    parent.finishSplit(child);
    deploy(parent, type);
    settle(parent);
    parent.deliver(child);
    deploy(child, type);
    settle(child);
    for (const { replica } of [parent, child]) replica.restore(replica.snapshot());
    return { child, parent };
  }

  it('switch when all have built the index, and never mix two releases', () => {
    const { child, parent } = stageInBoth();
    expect([parent, child].map((log) => describeRelease(log).staged?.waitsFor)).toEqual([
      ['chat--2'],
      ['chat'],
    ]);
    expect(read(parent, child)).toEqual(keys);
    pass(child, parent);
    pass(parent, child);
    expect(read(parent, child)).toEqual(keys);
    pass(child, parent);
    expect(() => read(parent, child)).toThrow('has not reached all parts');
    pass(parent, child);
    expect(read(parent, child)).toEqual(keys.toReversed());
  });

  describe('with a new unique index', () => {
    class ByTenant extends Ranked {
      override ranking() {
        return { key: [this.key.split('/')[0], this.total()] as never };
      }
    }
    class Unique extends ByTenant {}
    defineRelease(ByTenant, undefined, { declarations: { isPartitioned: true } });
    defineRelease(Unique, ByTenant, {
      declarations: { isPartitioned: true, indexes: { ranking: { isUnique: true } } },
    });
    const [twin, other] = [`${MOVES}/twin`, `${MOVES}/other`];
    const listReleases = (...logs: GroupLog[]) => logs.map((log) => describeRelease(log).release);

    /** Returns parts that are ready, before the root has received that report. */
    function prepare() {
      const { child, parent } = stageInBoth(Unique, ByTenant);
      const session = parent.open();
      pass(parent, child);
      const run = (name: string, ...args: unknown[]) => child.command(session, createCall(name, args));
      run('add', other, 1_000);
      return { child, parent, run };
    }

    it('all keep the old release after a late duplicate, until it is corrected', () => {
      const { child, parent, run } = prepare();
      run('add', twin, 1_000);
      pass(child, parent);
      pass(parent, child);
      pass(child, parent);
      settle(parent);
      pass(parent, child);
      expect(listReleases(parent, child)).toEqual([1, 1]);
      run('add', twin, 1);
      settle(child);
      for (let round = 0; round < 2; round++) {
        pass(child, parent);
        pass(parent, child);
      }
      expect(listReleases(parent, child)).toEqual([2, 2]);
    });

    it('change no data between their last report and their switch', () => {
      const { child, parent, run } = prepare();
      pass(child, parent);
      pass(parent, child);
      for (const { replica } of [parent, child]) replica.restore(replica.snapshot());
      const call = { ...createCall('add', [twin, 1_000]), key: twin, principal: undefined, reply: undefined };
      child.replica.messages.send([call], call);
      expect(() => run('add', twin, 1_000)).toThrow('changes no data until chat has switched');
      expect(() => child.append(createErasure('rooms', other))).toThrow('changes no data');
      pass(child, parent);
      parent.deliver(child);
      expect(() => run('add', twin, 1_000)).toThrow('changes no data');
      settle(child);
      expect(listReleases(parent, child)).toEqual([2, 2]);
      expect(child.replica.messages.list({ state: 'failed' }).records).toMatchObject([
        { error: { code: 'AlreadyExists' } },
      ]);
    });

    it('count no report of an earlier freeze, and do not freeze again for a part that is down', () => {
      const { child, parent, run } = prepare();
      pass(child, parent);
      pass(parent, child);
      settle(parent);
      pass(child, parent);
      settle(parent);
      parent.deliver(child);
      run('add', twin, 1);
      expect(listReleases(parent, child)).toEqual([1, 1]);
    });
  });

  it('drop a release that the root has cancelled', () => {
    const { child, parent } = stageInBoth();
    parent.append(toRollback(parent.replica));
    parent.deliver(child);
    settle(child);
    expect(describeRelease(child)).toMatchObject({ release: 2, staged: undefined });
    expect(read(parent, child)).toEqual(keys);
  });

  it('return from a migration that the root has cancelled, if they are new', () => {
    class Migrated extends Inverted {}
    defineMigration(Migrated, Ranked);
    const parent = createLog(Migrated);
    const child = createLog(Migrated, parent);
    deploy(parent, Ranked);
    fill(parent, keys);
    for (const log of [parent, child]) deploy(log, Migrated);
    parent.append(toRollback(parent.replica));
    parent.startSplit(child);
    for (let round = 0; round < 5; round++) parent.deliver(child);

    const machines = child.replica.get(Split).listDefinitionsToCopy();
    child.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: machines.map(() => 3) });
    expect(describeRelease(child)).toMatchObject({ release: 2, rolledBackFrom: 3 });
    parent.finishSplit(child);
    for (const log of [parent, child]) settle(log);
    expect(read(parent, child)).toEqual(keys);
  });

  it('return from an index whose build has failed in the root, if they are new', () => {
    class Endless extends Inverted {
      override ranking(): { key: number } {
        return this.ranking();
      }
    }
    defineRelease(Endless, Ranked);
    const parent = createLog(Endless);
    const child = createLog(Endless, parent);
    deploy(parent, Ranked);
    fill(parent, keys);
    for (const log of [parent, child]) deploy(log, Endless);
    settle(parent);
    parent.startSplit(child);
    for (let round = 0; round < 5; round++) parent.deliver(child);
    expect([parent, child].map((log) => describeRelease(log).release)).toEqual([2, 3]);

    const machines = child.replica.get(Split).listDefinitionsToCopy();
    child.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: machines.map(() => 3) });
    expect(describeRelease(child).release).toBe(2);
    parent.finishSplit(child);
    for (const log of [parent, child]) settle(log);
    expect(read(parent, child)).toEqual(keys);
  });

  it('do not repeat a build that has had a fault, if it follows a rollback', () => {
    const [moved] = findKeys(1, 1);
    class Endless extends Inverted {
      override ranking(): { key: number } {
        return { key: this.key === moved ? this.ranking().key : 0 };
      }
    }
    defineRelease(Endless, Inverted);
    const { child, parent } = startSplit(Endless);
    function followRoot(): number {
      parent.deliver(child);
      const machines = child.replica.get(Split).listDefinitionsToCopy();
      child.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: machines.map(() => 2) });
      settle(child);
      return machines.length;
    }
    fill(parent, [moved!]);
    parent.finishSplit(child);
    deploy(parent, Inverted);
    parent.append(toRollback(parent.replica));
    followRoot();
    deploy(parent, Endless);
    expect([followRoot(), followRoot()]).toEqual([1, 0]);
    expect(describeRelease(child)).toMatchObject({ release: 2, failure: { release: 4 } });
    parent.append(toRollback(parent.replica));
    expect(followRoot()).toBe(1);
  });

  it('hand over only after a build', () => {
    const { child, parent } = startSplit();
    deploy(parent, Inverted);
    expect(() => parent.finishSplit(child)).toThrow('does not finish');
    settle(parent);
    parent.deliver(child);
    deploy(child, Inverted);
    parent.finishSplit(child);
    expect(read(parent, child)).toEqual(keys.toReversed());
  });

  it('keep the release for which a hand-over is in flight', () => {
    const { child, parent } = startSplit();
    while (!parent.replica.get(Split).hasHandedOver) parent.deliver(child);
    deploy(child, Inverted);
    parent.finishSplit(child);
    expect(read(parent, child)).toEqual(keys);
  });
});

it('a cancelled release does not hide the deployment of another application from a rollback', () => {
  function createReplica(type: typeof Score, ...names: string[]): Replica {
    const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
    for (const name of names) replica.register(name, entities(type));
    return replica;
  }
  const log = new GroupLog('chat', undefined, createReplica(Inverted, 'rooms', 'halls'));
  function deployLater(type: typeof Score, name: string): void {
    log.clockMs += 1;
    log.append({ ...createReplica(type, name).upgrades.createFirstProposal(), onlyFirst: false });
  }
  for (const name of ['halls', 'rooms']) deployLater(Ranked, name);
  fill(log, count(101));
  deployLater(Inverted, 'rooms');
  log.append(toRollback(log.replica));
  expect(toRollback(log.replica)).toMatchObject({ machines: [] });
  deployLater(Inverted, 'halls');
  expect(() => toRollback(log.replica)).toThrow('halls may have been deployed since; name the application');
});

describe('the parts of a split', () => {
  it('skip a limited number of moved entities in one call, and miss none', { tags: 'slow' }, async () => {
    const [parent, keys] = [createLog(Ranked), findKeys(4_100, 1)];
    keys.splice(4_050, 0, ...findKeys(2, 0));
    fill(parent, keys);
    const child = parent.startSplit(createLog(Ranked, parent));
    parent.finishSplit(child);
    expect(readPage([parent], { limit: 1 })).toEqual({ items: [], next: expect.any(String) });
    for (const reverse of [false, true]) {
      const items = await readAll(async (after) =>
        readPage([parent, child], { after, reverse, limit: 1_000 }),
      );
      expect(listEntities({ items })).toEqual(reverse ? keys.toReversed() : keys);
    }
  });

  it('end a page where one of them has stopped reading', () => {
    const parts = [createPart('a', 'c'), createPart('bd', null)];
    expect(listEntities(mergePages(parts, { limit: 9 }, decodeValue))).toEqual(['a', 'b']);
  });
});

describe('a live page', () => {
  it('runs again only for a change within it', () => {
    const [log, onChange] = [createLog(Ranked), vi.fn<() => void>()];
    fill(log, count(9));
    log.replica.watch(createCall('ranking', [{ limit: 3 }]), onChange);
    log.command(log.open(), createCall('add', ['7', -2]), createCall('add', ['1', 0]));
    expect(onChange).not.toHaveBeenCalled();
    log.command(log.open(), createCall('add', ['7', -4]));
    expect(onChange).toHaveBeenCalledOnce();
  });

  it('is not shared with another user', () => {
    const { replica } = createLog(Order);
    const call = createCall('byCustomer', [{ prefix: ['ann'], limit: 1 }]);
    const watch = (id: string) =>
      replica.watch(
        call,
        () => {},
        () => ({ id, roles: [] }),
      ).outcome;
    expect([watch('ann'), watch('eve')]).toMatchObject([{ kind: 'value' }, { code: 'PermissionDenied' }]);
  });
});

it('entries count for storedBytes', () => {
  const [log, eve] = [
    createLog(Order),
    { id: 'eve', roles: [], quotas: { ...DEFAULT_QUOTAS, storedBytes: 1_200 } },
  ];
  const place = (customer: string) => {
    const origin = { session: log.open(eve), sequence: 1, acknowledged: 0 };
    log.append({ kind: 'command', origin, calls: [createCall('place', ['a', customer, 1])] }, eve);
  };
  expect(() => place('x'.repeat(300))).toThrow('quota of 1200 storedBytes');
  place('x'.repeat(100));
  const read = () => log.replica.entities.stores.get(machineId('rooms'))!.load('a').header.entries;
  const before = read();
  expect(() => place('x'.repeat(300))).toThrow('quota of 1200 storedBytes');
  expect(read()).toEqual(before);
});

function createPart(keys: string, end: string | null): PartPage {
  const items = Array.from(keys, (key) => [key, key, key, encodeValue(0)] as const);
  return { id: '', items, end: end === null ? null : { position: end, cursor: end }, children: [] };
}
