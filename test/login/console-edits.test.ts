/** The fields of a record may be strings, dates or secrets. An operator edits them as the console does. */
import { authMachines } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { toEditCall } from 'decoraft/internal/protocol';
import { startNode } from 'decoraft/server';
import { afterAll, expect, it } from 'vitest';
import { createAppClient } from '../../packages/better-auth/src/generated/client.js';
import { freePeers } from '../support/node-process.js';
import { createAuth, getCredentials, signUp } from './support.js';

const node = await startNode({
  id: 'a',
  peers: await freePeers(['a']),
  dataDir: ':memory:',
  machines: authMachines,
  logger: { log: () => undefined },
});
const cluster = await connect([node.address]);
const auth = createAuth(cluster);
const { authRecords } = createAppClient(cluster);
afterAll(() => cluster.close().then(() => node.close()));

async function edit(key: string, field: string, json: string): Promise<void> {
  const seen = node.raft.replica.operator.readValue(['authRecords', key, 'fields', field]);
  await cluster.command(toEditCall(seen!, json));
}

it('an operator makes the first admin', async () => {
  const { headers, id } = await signUp(auth, 'ada');
  const listAdmins = () =>
    auth.api.listUsers({ headers, query: { filterField: 'role', filterValue: 'admin' } });
  await expect(listAdmins()).rejects.toThrow('not allowed');
  await edit(`user/${id}`, 'role', '"admin"');
  expect((await authRecords.get(`user/${id}`).read())['role']).toBe('admin');
  expect((await listAdmins()).users).toMatchObject([{ id }]);
});

it('a date stays a date, and a secret cannot be edited', async () => {
  const { headers } = await signUp(auth, 'bob');
  const key = `session/${(await auth.api.getSession({ headers }))!.session.id}`;
  await edit(key, 'createdAt', '"2026-01-31"');
  expect((await authRecords.get(key).read())['createdAt']).toEqual(new Date('2026-01-31'));
  await expect(edit(key, 'token', '"guessed"')).rejects.toThrow('a secret cannot be edited');
});

it('refuses a value of another type, and a text that is not an address', async () => {
  const key = `user/${(await signUp(auth, 'eve')).id}`;
  for (const json of ['"yes"', '1', 'null'])
    await expect(edit(key, 'emailVerified', json)).rejects.toThrow(`must be a boolean, got ${json}`);
  await expect(edit(key, 'banned', '"no"')).rejects.toThrow('user.banned must be a boolean');
  await expect(edit(key, 'createdAt', '7')).rejects.toThrow('user.createdAt must be a date');
  for (const json of ['""', '"eve"'])
    await expect(edit(key, 'email', json)).rejects.toThrow('must be an address');
  await edit(key, 'emailVerified', 'true');
  await edit(key, 'banned', 'null');
  expect(await authRecords.get(key).read()).not.toHaveProperty('banned');
});

it('refuses an address that another user has, or that Better Auth would not find', async () => {
  await signUp(auth, 'cy');
  const key = `user/${(await signUp(auth, 'dan')).id}`;
  await expect(edit(key, 'email', '"cy@example.org"')).rejects.toThrow('another user has the same email');
  await expect(edit(key, 'email', '"Cy@example.org"')).rejects.toThrow('in lower case');
  await expect(edit(key, 'id', '"other"')).rejects.toThrow('the id of a user cannot change');
  await edit(key, 'email', '"daniel@example.org"');
  for (const name of ['cy', 'daniel']) await auth.api.signInEmail({ body: getCredentials(name) });
});
