import { testMachine } from 'decoraft/testing';
import { describe, expect, it } from 'vitest';
import { Office } from '../nested/generated/operations.js';
import { createEntities } from '../nested/support.js';
import { GuestList } from './generated/operations.js';

const taken = (index: string) =>
  expect.objectContaining({ code: 'AlreadyExists', data: { indexName: index } });

describe('an index over entities', () => {
  function openMembers() {
    const office = testMachine(new Office(), { name: 'office', receivers: createEntities() });
    const { members } = office.$receivers;
    members.get('secret key').rename('Ada');
    members.get('bob').rename('Bob');
    return { office, members };
  }

  it('refuses a unique key that another entity has, without naming that entity', () => {
    const { members } = openMembers();
    expect(() => members.get('bob').rename('Ada')).toThrow(taken('byName'));
    expect(() => members.get('new').rename('Ada')).toThrow(
      /^AlreadyExists: members.byName: this value is already taken; choose another one$/,
    );
    expect(() => members.get('new').rename('Ada')).toThrow(
      expect.objectContaining({ plainMessage: 'this value is already taken; choose another one' }),
    );
    expect([members.get('bob').card().name, members.keys()]).toEqual(['Bob', ['bob', 'secret key']]);
  });

  it('frees a unique key with its entity, or with its change', () => {
    const { members, office } = openMembers();
    members.get('secret key').leave();
    members.get('bob').rename('Ada');
    members.get('cy').rename('Bob');
    expect(['Ada', 'Bob'].map((name) => office.findByName(name))).toEqual(['bob', 'cy']);
  });

  it('checks unique keys at the end of a transaction', () => {
    const { members, office } = openMembers();
    members.get('bob').swapNames('secret key');
    expect(office.findByName('Ada')).toBe('bob');
    expect(() => office.renameAll(['x', 'y'], 'Twin')).toThrow(taken('byName'));
    expect(office.knows('x')).toBe(false);
  });

  it('lists an entity under each of its keys once, and counts them', () => {
    const { members } = openMembers();
    members.get('ada').learn(['raft', 'paxos', 'raft']);
    members.get('bob').learn(['paxos']);
    const { items } = members.bySkill({ limit: 10 });
    expect(items.map(({ key }) => key.join())).toEqual(['paxos,ada', 'paxos,bob', 'raft,ada']);
    members.get('bob').learn(['raft', 'zab']);
    members.get('ada').leave();
    const counts = ['paxos', 'raft', 'zab'].map((skill) => members.bySkill.count([skill]));
    expect([...counts, members.bySkill.count()]).toEqual([0, 1, 1, 2]);
  });

  it('refuses more than 1,000 keys, and the count of a prefix that it does not count', () => {
    const { members } = openMembers();
    const skills = Array.from({ length: 1_001 }, (_, at) => `skill ${at}`);
    expect(() => members.get('ada').learn(skills)).toThrow('the limit is 1000 keys');
    expect(() => members.bySkill.count(['raft', 'ada'])).toThrow('give it the option countPrefix: 2');
    expect(() => members.bySkill({ min: ['a'], limit: 1, count: true })).toThrow('only a prefix has a count');
    expect(() => members.byName.count()).toThrow('give it the option countPrefix');
  });
});

describe('an index of a table', () => {
  it('refuses a unique key that another row has, after the method has returned', () => {
    const list = testMachine(new GuestList());
    list.seat(1, 'ada@example.com', []);
    list.seat(1, 'ada@example.com', ['tea']);
    expect(() => list.seat(2, 'ada@example.com', [])).toThrow(taken('email'));
    expect(() => list.trySeat(2, 'ada@example.com')).toThrow(taken('email'));
    list.free(1);
    expect(list.trySeat(3, 'ada@example.com')).toBe(true);
  });

  it('lists a row under each of its keys, and counts them', () => {
    const list = testMachine(new GuestList());
    list.seat(1, 'a', ['tea', 'cake']);
    list.seat(2, 'b', ['cake']);
    expect([list.seats('cake'), list.seats('tea')]).toEqual([[1, 2], [1]]);
    list.seat(2, 'b', ['tea', 'soup']);
    list.free(1);
    expect([[], ['cake'], ['tea']].map((prefix) => list.count(prefix))).toEqual([2, 0, 1]);
    expect(() => list.count(['tea', 2])).toThrow('give it the option countPrefix: 2');
  });
});
