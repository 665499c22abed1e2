import { expect, it } from 'vitest';
import { decoraft, startCluster, useWorkspace, workspace } from '../features/dump/support.js';
import { createAuth, createAuthMachines, getCredentials, signUp } from './support.js';

useWorkspace();

async function start() {
  const { client } = await startCluster(() => ({ machines: createAuthMachines() }));
  return createAuth(client);
}

it('masks the secrets in a dump, and moves the logins to another cluster', async () => {
  const { headers, id, sessionToken } = await signUp(await start(), 'ada');
  await decoraft('dump --to masked');
  const masked = workspace.read('masked/authRecords.jsonl');
  expect(masked.split(`"_owner":"${id}"`)).toHaveLength(4);
  expect(masked).not.toMatch(new RegExp(`hashed|${sessionToken}`));
  expect(workspace.read('masked/_timers.jsonl')).toContain('session/');
  const select = "select fields['email'] as email from authRecords where model = 'user'";
  expect(await decoraft('sql --dump masked --csv', select)).toContain('ada@example.org');

  await decoraft('dump --to whole --reveal-secrets');
  const { api } = await start();
  expect(await decoraft('import whole')).toContain('authRecords: 3 created');
  await decoraft('dump --to again');
  expect(workspace.read('again/authRecords.jsonl')).toBe(masked);
  expect((await api.getSession({ headers, query: { disableCookieCache: true } }))?.user.id).toBe(id);
  expect((await api.signInEmail({ body: getCredentials('ada') })).user.id).toBe(id);
});
