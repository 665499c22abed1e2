import { ref } from 'decoraft';
import { CacheBudget, findGrowth } from 'decoraft/internal/state-machine';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it } from 'vitest';
import { interruptAt, scriptCalls } from '../../../support/interrupt.js';
import { Office, Purse } from './generated/operations.js';
import { createEntities, createOffice, createReplica, SharedLog, toCall, toUser } from './support.js';

function openOffice() {
  const office = testMachine(new Office(), { name: 'office', receivers: createEntities() });
  const { members, purses, sheets, teams } = office.$receivers;
  purses.get('ada').book(100);
  const getBalances = (...keys: string[]) => keys.map((key) => purses.get(key).balance());
  return { office, members, purses, sheets, teams, getBalances };
}

const failure = (code: string, data?: object) => expect.objectContaining({ code, ...(data && { data }) });

describe('a command that calls other entities', () => {
  it('changes all of them, and creates those that are new', () => {
    const { getBalances, purses } = openOffice();
    purses.get('ada').pay('bob', 30);
    expect(getBalances('ada', 'bob')).toEqual([70, 30]);
    expect(purses.get('bob').booking(0)).toBe(30);
  });

  it('changes none of them if the receiver throws, and passes its error on', () => {
    const { getBalances, purses } = openOffice();
    purses.get('bob').book(990);
    const error = failure('CommandRejected', {
      code: 'Full',
      message: 'the purse is full',
      isFromApplication: true,
    });
    expect(() => purses.get('ada').pay('bob', 30)).toThrow(error);
    expect(getBalances('ada', 'bob')).toEqual([100, 990]);
    expect([purses.get('ada').booking(1), purses.get('bob').booking(1)]).toEqual([undefined, undefined]);
  });

  it('fails although it catches the error, with an error of its own if it throws one', () => {
    const { getBalances, purses } = openOffice();
    purses.get('bob').book(990);
    expect(() => purses.get('ada').payIfPossible('bob', 30)).toThrow('the purse is full');
    expect(() => purses.get('ada').payIfPossible('bob', 30, 'ask Bob')).toThrow('ask Bob');
    expect(getBalances('ada', 'bob')).toEqual([100, 990]);
  });

  it('cannot give a second command to an entity that is running one', () => {
    const { getBalances, purses } = openOffice();
    expect(() => purses.get('ada').pay('ada', 30)).toThrow('purses["ada"] is still running a command');
    expect(getBalances('ada')).toEqual([100]);
  });

  it('reads what it has written', () => {
    expect(openOffice().office.renameAll(['new'], 'New')).toEqual(['New']);
  });

  it('receives copies', () => {
    const { members, office } = openOffice();
    members.get('ada').learn(['raft']);
    expect(office.spoil('ada')).toEqual(['raft']);
  });

  it('may change 100 other entities, and nest 8 levels deep', () => {
    const ada = openOffice().purses.get('ada');
    ada.payAll(100);
    ada.relay(8);
    expect(() => ada.payAll(101)).toThrow('one command may change 100 other entities');
    expect(() => ada.relay(9)).toThrow('calls may nest 8 levels deep');
  });

  it('cannot store a ref', () => {
    expect(() => openOffice().office.keep('ada')).toThrow('a function');
  });

  it('names a wrong receiver', () => {
    const { office } = openOffice();
    expect(() => office.callWrongly('office', 'a')).toThrow('office is a single machine; send it a message');
    expect(() => office.callWrongly('teams', 'a')).toThrow('teams has no @cmd, @qry or @index leave');
    expect(() => office.callWrongly('membres', 'a')).toThrow(
      /the group runs no machine membres.*`receivers`/,
    );
    expect(() => office.callWrongly('members', '')).toThrow('the key of an entity must be a string');
  });

  it('finds the changes of its calls in an index', () => {
    const { members, office } = openOffice();
    for (const key of ['a', 'c', 'e', 'g']) members.get(key).learn(['raft']);
    expect(office.train(['b', 'c'], 'raft')).toEqual({ count: 5, experts: ['a', 'b', 'c'] });
    expect(office.train(['a', 'z'], 'paxos')).toEqual({ count: 2, experts: ['a', 'z'] });
    expect(office.headcount('raft')).toBe(4);
  });

  it('pays for all its entities together', () => {
    const quotas = { entities: 3, storedBytes: 1e6, timers: 9, messages: 9, subscriptions: 9, sessions: 9 };
    const log = new SharedLog([createReplica(createOffice())], { ...toUser('ada'), quotas });
    expect(log.call('purses.noteFor', 'ada', ['b', 'c', 'd'], 'hello')).not.toBeUndefined();
    expect(log.query('purses.$keys', '', '')).toEqual([]);
    expect(log.call('purses.noteFor', 'ada', ['b', 'c'], 'hello')).toBeUndefined();
  });

  it('adds data on a full node if any of its entities grows', () => {
    const log = new SharedLog([createReplica(createOffice())]);
    for (const key of ['ada', 'bob']) log.call('purses.note', key, 'hello');
    const before = log.replica.stateHash();
    const addsData = (target: string, ...args: unknown[]) =>
      findGrowth(log.replica, toCall(target, args), log.session, undefined) !== undefined;
    expect(addsData('purses.noteFor', 'ada', ['bob'], 'hello'.repeat(100))).toBe(true);
    expect(addsData('purses.noteFor', 'ada', ['new'], '')).toBe(true);
    expect(addsData('purses.noteFor', 'ada', ['bob'], '')).toBe(false);
    expect(addsData('purses.shift', 'ada', 'bob', 5)).toBe(false);
    expect(log.replica.stateHash()).toBe(before);
  });
});

describe('a query that calls other entities', () => {
  it('joins an index with its entities', () => {
    const { members, office } = openOffice();
    for (const key of ['ada', 'bob', 'cy']) members.get(key).rename(key.toUpperCase());
    members.get('ada').learn(['raft', 'paxos']);
    members.get('cy').learn(['paxos']);
    expect([office.experts('raft'), office.experts('paxos')]).toEqual([['ADA'], ['ADA', 'CY']]);
  });

  it('can tell whether an entity exists, and creates none', () => {
    const { members, office } = openOffice();
    members.get('ada').rename('Ada');
    office.spoil('bob');
    expect([office.knows('ada'), office.knows('bob')]).toEqual([true, false]);
    members.get('ada').leave();
    expect(office.knows('ada')).toBe(false);
  });

  it('cannot call a command', () => {
    expect(() => openOffice().purses.get('ada').cheat()).toThrow('is a command, which no query may call');
  });

  it('may read 1,000 other entities', () => {
    const ada = openOffice().purses.get('ada');
    const keys = Array.from({ length: 1_001 }, (_, at) => `key ${at}`);
    expect(ada.sum(['ada', ...keys.slice(1)])).toBe(100);
    expect(() => ada.sum(keys)).toThrow('one call may read 1000 other entities');
  });
});

describe('the access of a receiver', () => {
  it('applies unless the caller uses asSystem', () => {
    const { office, purses } = openOffice();
    office.$principal = toUser('ada');
    expect(() => purses.get('ada').payChecked('bob', 1)).toThrow(failure('PermissionDenied'));
    expect(() => purses.get('ada').sum(['bob'])).toThrow(failure('PermissionDenied'));
    purses.get('ada').pay('bob', 1);
    expect([office.peek('ada'), office.peek('bob')]).toEqual([99, 'private']);
  });

  it('applies to an index', () => {
    const { office } = openOffice();
    office.$principal = toUser('ada');
    expect(office.experts('raft')).toEqual([]);
    expect(() => office.findByName('Bob')).toThrow('may not list members.byName');
  });

  it('may read another entity, so that a removal takes effect at once', () => {
    const { office, sheets, teams } = openOffice();
    teams.get('red').setMember('ada', true);
    office.$principal = toUser('ada');
    sheets.get('red/1').write('hello');
    office.$principal = undefined;
    teams.get('red').setMember('ada', false);
    office.$principal = toUser('ada');
    expect(() => sheets.get('red/1').write('bye')).toThrow(failure('PermissionDenied'));
    expect(() => sheets.get('red/1').read()).toThrow(failure('PermissionDenied'));
  });
});

it('the second try of an interrupted command is stored, although its receiver has filled the cache', () => {
  const log = new SharedLog([createReplica(createEntities(), { cache: new CacheBudget(0) })]);
  log.call('purses.book', 'bob', 1);
  log.call('purses.book', 'ada', 100);
  const { calls } = log.replica;
  const { supervisor } = calls;
  calls.supervisor = scriptCalls(function* () {
    expect(yield interruptAt(2)).toMatchObject({ kind: 'fault' });
    yield interruptAt(Infinity);
    return { kind: 'done' } as const;
  });
  log.call('purses.pay', 'ada', 'bob', 30);
  calls.supervisor = supervisor;
  expect(['ada', 'bob'].map((key) => log.query('purses.balance', key))).toEqual([70, 31]);
});

it('ref() names the places in which it works', () => {
  expect(() => ref(Purse, 'purses', 'ada').balance()).toThrow(
    'only works in a command, a query or an access rule',
  );
});
