import { authMachines } from '@decoraft/better-auth/server';
import { testAuth } from '@decoraft/better-auth/testing';
import { testMachine } from 'decoraft/testing';
import { expect, test } from 'vitest';
import type { Filter } from './filter.js';
import { machines } from './generated/server.js';

/** Ada is a member of the team `red`, and has created one task there. */
function setUp() {
  const tasks = testMachine(machines.tasks(), { receivers: { ...machines, ...authMachines } });
  const auth = testAuth(tasks);
  auth.addMember('ada', 'red');
  tasks.$principal = { id: 'ada', roles: [] };
  tasks.get('red/1').create('Ship it');
  function listTitles(teamId: string, filter: Filter = 'all') {
    const { items } = tasks.$receivers.teams.get(teamId).tasks(filter, { limit: 10 });
    return items.map(({ title }) => title);
  }
  return { auth, listTitles, tasks };
}

test('the list starts with the newest task, and has a filter', () => {
  const { listTitles, tasks } = setUp();
  tasks.$advance(1_000);
  tasks.get('red/0').create('Celebrate');
  tasks.get('red/1').setDone(true);
  expect(listTitles('red')).toEqual(['Celebrate', 'Ship it']);
  expect(listTitles('red', 'open')).toEqual(['Celebrate']);
  expect(listTitles('red', 'done')).toEqual(['Ship it']);
});

test('a member of another team can neither read nor change the tasks', () => {
  const { auth, listTitles, tasks } = setUp();
  auth.addMember('eve', 'blue');
  tasks.$principal = { id: 'eve', roles: [] };
  expect(listTitles('blue')).toEqual([]);
  expect(() => listTitles('red')).toThrow('PermissionDenied');
  expect(() => tasks.get('red/1').remove()).toThrow('PermissionDenied');
  expect(() => tasks.get('red/2').create('Spam')).toThrow('PermissionDenied');
});

test('a removed member loses access, also to her own tasks', () => {
  const { auth, tasks } = setUp();
  auth.removeMember('ada', 'red');
  expect(() => tasks.get('red/1').setDone(true)).toThrow('PermissionDenied');
});

test('a task needs a short title', () => {
  const { tasks } = setUp();
  expect(() => tasks.get('red/2').create(' ')).toThrow('Enter a title first.');
  expect(() => tasks.get('red/1').rename('x'.repeat(201), 'Ship it')).toThrow('200 characters');
});

test('a repeated creation changes nothing', () => {
  const { listTitles, tasks } = setUp();
  tasks.get('red/1').rename('Ship it today', 'Ship it');
  tasks.get('red/1').create('Ship it');
  expect(listTitles('red')).toEqual(['Ship it today']);
});

test('a late edit does not bring a removed task back', () => {
  const { tasks } = setUp();
  tasks.get('red/1').remove();
  expect(() => tasks.get('red/1').setDone(true)).toThrow('NotFound');
});
