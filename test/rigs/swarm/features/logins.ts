import { authMachines } from '@decoraft/better-auth/server';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose } from 'decoraft/internal/testing';
import type { Fields, Model, Write } from '../../../../packages/better-auth/src/store/records.js';
import type { Page } from '../../../../packages/better-auth/src/store/search.js';
import { call, check, type Feature, isAboveLimit } from '../feature.js';

/** So few that many sign-ups collide. */
const EMAILS = ['ada@example.org', 'bob@example.org', 'cy@example.org'];

const USER: Model = { name: 'user', unique: [['email']], references: [], expires: false };
const ACCOUNT: Model = {
  name: 'account',
  unique: [],
  references: [{ field: 'userId', parentModel: 'user', parentField: 'id', onDelete: 'cascade' }],
  expires: false,
};

/**
 * Users sign up and are deleted in the store of Better Auth. No address ever has two users. In the end, each user has
 * her account, and no account is left of a deleted user.
 */
export const logins: Feature = {
  name: 'logins',
  needs: ['entities'],
  excludes: ['splits'],
  create({ count, has, note }) {
    let lastCall = 0;
    return {
      machines: authMachines,
      use: ({ client, random }) => ({
        async round() {
          const id = String(++lastCall);
          const email = choose(random, EMAILS);
          try {
            count(await (random() < 0.6 ? signUp(client, id, email) : deleteUser(client, email)), id);
            note();
          } catch (thrown) {
            const isFault = has('containment') && hasCode(thrown, 'ResourceExhausted');
            if (!isFault && !isAboveLimit(thrown)) throw thrown;
          }
        },
      }),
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
