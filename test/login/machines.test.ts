/** The machines without Better Auth, as users test their own. */
import { authMachines } from '@decoraft/better-auth/server';
import { testAuth } from '@decoraft/better-auth/testing';
import { Secret } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { Board, Handbook, MemberDirectory } from './generated/operations.js';

const HOUR_MS = 3_600_000;
const model = {
  name: 'session',
  unique: [],
  references: [],
  expiry: { field: 'expiresAt', keepMs: HOUR_MS },
};

function createDirectory() {
  const directory = testMachine(new MemberDirectory(), { receivers: authMachines });
  const { authStore } = directory.$receivers;
  const inHours = (hours: number) => new Date(directory.$time + hours * HOUR_MS);
  const addSession = (id: string, userId = 'ada') => {
    const set = { id, userId, token: new Secret('hush'), expiresAt: inHours(1) };
    authStore.write([{ model, id, change: { kind: 'create', set } }]);
  };
  return { addSession, authStore, directory, inHours };
}

it('admits members by their roles', () => {
  const handbooks = testMachine(entities(Handbook), { receivers: authMachines });
  const auth = testAuth(handbooks);
  auth.addMember('ada', 'acme', 'editor,owner');
  auth.addMember('bob', 'acme');
  auth.addMember('bob', 'other', 'owner');
  handbooks.$principal = { id: 'ada', roles: [] };
  handbooks.get('acme').write('Be kind');

  handbooks.$principal = { id: 'bob', roles: [] };
  expect(handbooks.get('acme').read()).toEqual({ text: 'Be kind', author: 'ada' });
  expect(() => handbooks.get('acme').write('')).toThrow('PermissionDenied');
  auth.removeMember('bob', 'acme');
  expect(() => handbooks.get('acme').read()).toThrow('PermissionDenied');
});

it('a class with partitions reads the copies of members, without a step of the clock', () => {
  const boards = testMachine(entities(Board), { receivers: authMachines });
  const auth = testAuth(boards);
  auth.addMember('ada', 'acme', 'editor, owner');
  auth.addMember('bob', 'acme');
  auth.addMember('x/eve', 'acme');
  auth.setRecord('user', 'ada', { name: 'Ada' });
  auth.removeMember('x/eve', 'acme');
  boards.$principal = { id: 'bob', roles: [] };
  expect(boards.get('acme').members()).toEqual([
    'Ada <ada@example.org> editor,owner',
    'bob <bob@example.org> member',
  ]);
  expect(() => boards.get('acme').clear()).toThrow('PermissionDenied');
  expect(() => boards.get('other').post()).toThrow('PermissionDenied');
});

it('copies a member whose name and roles are as long as a record allows', () => {
  const boards = testMachine(entities(Board), { receivers: authMachines });
  const [name, role] = ['漢'.repeat(60_000), Array(9_000).fill('member').join()];
  testAuth(boards).addMember('ada', 'acme', role);
  testAuth(boards).setRecord('user', 'ada', { name });
  expect(boards.get('acme').members()).toEqual([`${name} <ada@example.org> ${role}`]);
});

it('IDs with a slash cannot pass for those of another member', () => {
  const boards = testMachine(entities(Board), { receivers: authMachines });
  testAuth(boards).addMember('x/eve', 'acme');
  testAuth(boards).addMember('mal', 'acme/y');
  for (const [id, team] of [
    ['eve', 'acme/x'],
    ['y/mal', 'acme'],
  ] as const) {
    boards.$principal = { id, roles: [] };
    expect(() => boards.get(team).post()).toThrow('PermissionDenied');
  }
});

it('lists members in the order of joining', () => {
  const { directory } = createDirectory();
  for (const user of ['zoe', 'ada', 'max']) {
    testAuth(directory).addMember(user, 'acme');
    directory.$advance(1);
  }
  testAuth(directory).addMember('zoe', 'acme', 'admin');
  const { items, next } = directory.members('acme', { limit: 2 });
  expect(items).toMatchObject([{ userId: 'zoe', roles: ['admin'] }, { userId: 'ada' }]);
  expect(directory.members('acme', { limit: 2, after: next }).items).toMatchObject([{ userId: 'max' }]);
  expect(directory.organizations('max')).toEqual(['acme']);
});

it('shows no secret to other machines, or in its index', () => {
  const { addSession, directory } = createDirectory();
  addSession('s');
  expect(directory.fields('session', 's')).toEqual(['id', 'userId', 'expiresAt']);
  expect(JSON.stringify(directory.$receivers.authRecords.byValue({ limit: 10 }))).not.toContain('hush');
});

it('deletes a session an hour after its latest expiry', () => {
  const { addSession, authStore, directory, inHours } = createDirectory();
  addSession('s');
  const set = { expiresAt: inHours(5) };
  authStore.write([{ model, id: 's', change: { kind: 'update', where: [], set, increment: {} } }]);
  directory.$advance(6 * HOUR_MS - 1);
  expect(authStore.count('session', [])).toBe(1);
  directory.$advance(1);
  expect(authStore.count('session', [])).toBe(0);
});

it('keeps a logout for ten minutes', () => {
  const { addSession, authStore, directory } = createDirectory();
  for (const id of ['first', 'second', 'third']) {
    addSession(id);
    authStore.write([{ model, id, change: { kind: 'delete', where: [] } }]);
    directory.$advance(599_000);
  }
  const { authLogouts } = directory.$receivers;
  const [second, third] = authLogouts.listLogouts(0);
  expect([second![0], third![0]]).toEqual(['second', 'third']);
  expect(authLogouts.listLogouts(third![1])).toEqual([third]);
});

it('keeps the newest 20 logins of a user, and logs the others out', () => {
  const { addSession, authStore, directory } = createDirectory();
  addSession('other', 'bob');
  for (let count = 1; count <= 22; count++) {
    addSession(`s${count}`);
    directory.$advance(1);
  }
  expect(authStore.count('session', [])).toBe(21);
  expect(directory.$receivers.authLogouts.listLogouts(0).map(([id]) => id)).toEqual(['s1', 's2']);
});

it('checks the condition of a clean-up again for each record', () => {
  const { addSession, authStore, directory, inHours } = createDirectory();
  addSession('s');
  // The range of the index includes its bound, and the condition does not.
  authStore.removeOlder('session', { field: 'expiresAt', operator: 'lt', values: [inHours(1)] });
  directory.$advance(1);
  expect(authStore.count('session', [])).toBe(1);
});
