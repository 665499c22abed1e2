import type { StateMachine } from 'decoraft';
import { type IndexRange, machineId, mergePages, type PartPage } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, vi } from 'vitest';
import { createCall, GroupLog } from '../split/group-log.js';
import { count, findKeys } from '../split/support.js';
import { Order } from './generated/operations.js';
import { Inverted, Ranked, Score } from './scores.js';
import { listEntities, readAll } from './support.js';

function createLog(type: new () => StateMachine, parent?: GroupLog): GroupLog {
  const replica = new Replica({ encode: encodeValue, decode: decodeValue });
  replica.register('rooms', entities(type));
  return new GroupLog(parent ? 'chat--2' : 'chat', parent, replica);
}

/** Activates a release, and does the first step of its sweep. */
function deploy(log: GroupLog, type: typeof Score): void {
  log.append({ ...createLog(type).replica.upgrades.createFirstProposal(), onlyFirst: false });
  log.append({ kind: 'advance-time' });
}

function readPage(logs: readonly GroupLog[], range: IndexRange) {
  const parts = logs.map(({ replica }) => decodeValue(replica.queries.run(createCall('ranking', [range]))));
  return mergePages(parts as PartPage[], range, decodeValue);
}

const fill = (log: GroupLog, keys: readonly string[]): void => {
  const session = log.open();
  for (const [at, key] of keys.entries()) log.command(session, createCall('add', [key, at]));
};

describe('the parts of a split', () => {
  it('finish a build that began before it, and never mix two releases', () => {
    const [parent, keys] = [createLog(Inverted), count(130)];
    const child = createLog(Inverted, parent);
    const read = (...logs: GroupLog[]) => listEntities(readPage(logs, { limit: 200 }));
    deploy(parent, Score);
    fill(parent, keys);
    for (const log of [parent, child]) deploy(log, Ranked);
    parent.finishSplit(parent.startSplit(child));
    for (const log of [parent, child]) {
      expect(() => read(log)).toThrow('is being built');
      log.replica.advanceTime(log.replica.time + 20);
      log.append({ kind: 'advance-time' });
    }
    expect(read(parent, child)).toEqual(keys);
    deploy(parent, Inverted);
    expect(() => read(parent, child)).toThrow('has not reached all parts');
  });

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
  return { id: '', items, end, isIncomplete: false, children: [] };
}
