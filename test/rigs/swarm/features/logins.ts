import { authMachines } from '@decoraft/better-auth/server';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Logout } from '../../../../packages/better-auth/src/store/auth-logouts.machine.js';
import type { Fields, Model, Write } from '../../../../packages/better-auth/src/store/records.js';
import type { Page } from '../../../../packages/better-auth/src/store/search.js';
import { call, check, type Feature, isAboveLimit } from '../feature.js';

/** So few that many sign-ups collide. */
const EMAILS = ['ada@example.org', 'bob@example.org', 'cy@example.org'];

const USER: Model = { name: 'user', unique: [['email']], references: [] };
const ACCOUNT: Model = {
  name: 'account',
  unique: [],
  references: [{ field: 'userId', parentModel: 'user', parentField: 'id', onDelete: 'cascade' }],
};
const SESSION: Model = { ...ACCOUNT, name: 'session' };

/**
 * Users sign up and are deleted in the store of Better Auth. No address ever has two users. In the end, each user has
 * her account, and no account is left of a deleted user. Each login is either stored or listed as a logout, which a
 * deletion of its user causes too.
 */
export const logins: Feature = {
  name: 'logins',
  needs: ['entities'],
  create({ count, has, note }) {
    let lastCall = 0;
    return {
      machines: authMachines,
      use({ client, random }) {
        const loggedIn: string[] = [];
        async function act(id: string, email: string): Promise<string> {
          const draw = random();
          if (draw < 0.3) return deleteUser(client, email);
          if (draw < 0.5) return logOut(client, choose(random, [id, ...loggedIn]));
          const outcome = await signUp(client, id, email);
          if (outcome === 'signed-up') loggedIn.push(id);
          return outcome;
        }
        return {
          async round() {
            const id = String(++lastCall);
            try {
              count(await act(id, choose(random, EMAILS)), id);
              note();
            } catch (thrown) {
              const isFault = has('containment') && hasCode(thrown, 'ResourceExhausted');
              if (!isFault && !isAboveLimit(thrown)) throw thrown;
            }
          },
          verify: () => checkLogouts(client, loggedIn),
        };
      },
      async audit(client) {
        const users = joinField(await listUsers(client), 'id');
        const owners = joinField(await listRecords(client, ACCOUNT), 'userId');
        check(
          users === owners,
          'accounts-match-users',
          `the users are ${users}, but ${owners} have accounts`,
        );
      },
    };
  },
};

async function signUp(client: Cluster, id: string, email: string): Promise<'signed-up' | 'taken'> {
  const writes: Write[] = [
    { model: USER, id, change: { kind: 'create', set: { id, email } } },
    { model: ACCOUNT, id, change: { kind: 'create', set: { id, userId: id } } },
    { model: SESSION, id, change: { kind: 'create', set: { id, userId: id, expiresAt: new Date('2999') } } },
  ];
  try {
    await call(client, 'authStore').run('commit', [], writes);
    return 'signed-up';
  } catch (thrown) {
    if (!String(thrown).includes('has the same email')) throw thrown;
    return 'taken';
  }
}

async function deleteUser(client: Cluster, email: string): Promise<'deleted' | 'missing'> {
  const user = (await listUsers(client)).find((fields) => fields['email'] === email);
  if (!user) return 'missing';
  const write: Write = { model: USER, id: String(user['id']), change: { kind: 'delete', where: [] } };
  await call(client, 'authStore').run('write', [write]);
  return 'deleted';
}

async function logOut(client: Cluster, id: string): Promise<'logged-out' | 'missing'> {
  const write: Write = { model: SESSION, id, change: { kind: 'delete', where: [] } };
  const deleted = await call(client, 'authStore').run<Fields[]>('write', [write]);
  return deleted.length > 0 ? 'logged-out' : 'missing';
}

async function checkLogouts(client: Cluster, loggedIn: readonly string[]): Promise<void> {
  const stored = (await listRecords(client, SESSION)).map(({ id }) => id);
  const logouts = await call(client, 'authLogouts').read<Logout[]>('listLogouts', 0);
  for (const id of loggedIn) {
    const isLoggedOut = logouts.some(([session]) => session === id);
    const finding = `the login ${id} is ${isLoggedOut ? 'both stored and' : 'neither stored nor'} a logout`;
    check(stored.includes(id) !== isLoggedOut, 'ended-logins-are-logouts', finding);
  }
}

/** Also checks that their addresses differ. */
async function listUsers(client: Cluster): Promise<Fields[]> {
  const users = await listRecords(client, USER);
  const emails = new Set(users.map(({ email }) => email));
  check(emails.size === users.length, 'emails-are-unique', `the users have ${joinField(users, 'email')}`);
  return users;
}

async function listRecords(client: Cluster, { name }: Model): Promise<Fields[]> {
  const page = await call(client, 'authStore').read<Page>('find', { model: name, where: [] }, undefined);
  return page.records;
}

function joinField(records: readonly Fields[], field: string): string {
  const values = records.map((fields) => String(fields[field]));
  return values.toSorted().join();
}
