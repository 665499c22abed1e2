/** The copies of members in the partitions of their organisations, through the routes of Better Auth. */
import { createLoginToken, Logouts } from '@decoraft/better-auth/server';
import { connect } from 'decoraft/client';
import { Eraser } from 'decoraft/features/erasure';
import { RepairClient } from 'decoraft/internal/features/repair';
import { machineId, toEditCall } from 'decoraft/internal/protocol';
import { ClusterAdmin, entities } from 'decoraft/server';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { createAppClient } from '../../packages/better-auth/src/generated/client.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from '../features/dump/support.js';
import { BoardClient } from './generated/board.client.js';
import { Board } from './generated/operations.js';
import { createAuth, createAuthMachines, signUp } from './support.js';

const POLL = { timeout: 30_000 };

useWorkspace();

async function operate(line: string): Promise<void> {
  expect(await workspace.run(...line.split(' '))).toMatchObject({ code: 0, errors: '' });
}

async function start() {
  let skippedMs = 0;
  const logouts = new Logouts({
    monotonicMs: () => performance.now() + skippedMs,
    sleep: () => sleep(20, undefined, { ref: false }),
  });
  const { client, node } = await startCluster(() => ({
    machines: { ...createAuthMachines(), boards: entities(Board) },
    placement: {},
    isRevoked: logouts.isRevoked,
  }));
  await logouts.follow(client);
  const auth = createAuth(client);

  async function addUser(name: string) {
    const user = await signUp(auth, name);
    const token = () => createLoginToken(auth, { headers: user.headers, secret });
    const page = await connect([node.address], { token });
    onTestFinished(() => page.close());
    return { ...user, page, boards: BoardClient.entities(page, 'boards') };
  }

  const [ada, bob] = [await addUser('ada'), await addUser('bob')];
  const { headers } = ada;

  async function addTeam() {
    const body = { name: 'Team', slug: crypto.randomUUID() };
    const { id: organizationId } = await auth.api.createOrganization({ headers, body });
    const member = await auth.api.addMember({ body: { organizationId, userId: bob.id, role: 'member' } });
    const remove = () =>
      auth.api.removeMember({ headers, body: { organizationId, memberIdOrEmail: member.id } });
    return { id: organizationId, memberId: member.id, remove };
  }

  const { authChanges } = createAppClient(client);
  return {
    ada,
    addTeam,
    auth,
    authChanges,
    bob,
    node,
    listMembers: (team: string) => BoardClient.entities(client, 'boards').get(team).members(),
    skip: (durationMs: number) => void (skippedMs += durationMs),
    async edit(path: string[], json: string) {
      await client.command(toEditCall(node.raft.replica.operator.readValue(path)!, json));
    },
  };
}

const ADA = 'ada <ada@example.org> owner';
const BOB = 'bob <bob@example.org> member';

it('each change of a member holds when its request returns, before and after a split', async () => {
  const { ada, addTeam, auth, bob, listMembers, node } = await start();
  const teams = [await addTeam(), await addTeam()];
  for (const { id } of teams) expect(await bob.boards.get(id).post()).toBe(1);
  await node.splitGroup('boards');
  teams.push(await addTeam(), await addTeam());

  for (const { id, memberId, remove } of teams) {
    expect(await listMembers(id)).toEqual([ADA, BOB]);
    await expect(bob.boards.get(id).clear()).rejects.toThrow('PermissionDenied');
    const body = { organizationId: id, memberId, role: 'owner' };
    await auth.api.updateMemberRole({ headers: ada.headers, body });
    await bob.boards.get(id).clear();
    await remove();
    await expect(bob.boards.get(id).post()).rejects.toThrow('PermissionDenied');
  }

  await auth.api.updateUser({ headers: ada.headers, body: { name: 'Ada L.' } });
  for (const { id } of teams)
    await expect.poll(() => listMembers(id), POLL).toEqual(['Ada L. <ada@example.org> owner']);
});

it('while the copies are paused, the nodes refuse a removed member, and no other', async () => {
  const { ada, addTeam, authChanges, bob, skip } = await start();
  const [team, other] = [await addTeam(), await addTeam()];
  const resets: unknown[] = [];
  bob.page.on('reset', (reset) => resets.push(reset));
  await operate('machine pause --all');

  const removal = team.remove().catch((error: { status: string }) => error.status);
  await expect
    .poll(() => authChanges.byRevocation({ limit: 9 }), POLL)
    .toMatchObject({ items: [{ key: true }] });
  skip(5_000);
  await expect.poll(() => bob.page.status, POLL).toBe('reconnecting');
  await expect(bob.boards.get(team.id).with({ timeoutMs: 300 }).post()).rejects.toThrow();
  expect(await ada.boards.get(team.id).post()).toBe(1);
  expect(await removal).toBe('SERVICE_UNAVAILABLE');

  await operate('machine resume --all');
  expect(await bob.boards.get(other.id).with({ timeoutMs: 60_000 }).post()).toBe(1);
  await expect(bob.boards.get(team.id).post()).rejects.toThrow('PermissionDenied');
  expect(resets).toEqual([]);
});

it('an erasure reaches the copies in all parts', async () => {
  const { ada, addTeam, authChanges, bob, listMembers, node } = await start();
  const teams = [await addTeam(), await addTeam(), await addTeam()];
  await node.splitGroup('boards');
  const admin = new ClusterAdmin({ addresses: [node.address], secret });
  onTestFinished(() => admin.close());

  const { failedCleanups } = await new Eraser(admin, { principal: bob.id }).erase();
  expect(failedCleanups).toEqual([]);
  for (const { id } of teams) expect(await listMembers(id)).toEqual([ADA]);
  await expect.poll(() => authChanges.byRevocation({ limit: 9 }), POLL).toMatchObject({ items: [] });
  for (const { id } of teams) expect(await listMembers(id)).toEqual([ADA]);

  const { id } = teams[0]!;
  for (const machine of ['authMembers', 'authChanges'])
    await expect(new Eraser(admin, { machine, key: `${id}/${ada.id}` }).erase()).rejects.toThrow('is a copy');
  expect(await listMembers(id)).toEqual([ADA]);
});

it('an edit of a record reaches its copy, and an operator cannot change a copy', async () => {
  const { addTeam, bob, edit, listMembers } = await start();
  const { id, memberId } = await addTeam();
  await edit(['authRecords', `member/${memberId}`, 'fields', 'role'], '"admin"');
  await edit(['authRecords', `user/${bob.id}`, 'fields', 'email'], '"rob@example.org"');
  const members = [ADA, 'bob <rob@example.org> admin'];
  await expect.poll(() => listMembers(id), POLL).toEqual(members);

  await expect(edit(['authRecords', `member/${memberId}`, 'fields', 'userId'], '"eve"')).rejects.toThrow(
    'the userId of a member cannot change',
  );
  await expect(edit(['authMembers', `${id}/${bob.id}`, 'member', 'name'], '"Eve"')).rejects.toThrow(
    'its entities are copies',
  );
  await operate(`call --internal authMembers.replace ${id}/${bob.id} null x`);
  await expect.poll(() => listMembers(id), POLL).toEqual(members);
});

it('a repair refuses the records and the copies', async () => {
  const { addTeam, bob, node } = await start();
  const { id, memberId } = await addTeam();
  const { members, replica } = node.raft.groupStatus.node!;
  const repairs = await RepairClient.connect({ addresses: [node.address], secret }, members.clusterId);
  onTestFinished(() => repairs.close());
  for (const [name, key] of [
    ['authRecords', `member/${memberId}`],
    ['authMembers', `${id}/${bob.id}`],
  ] as const) {
    const machine = machineId(name);
    const { changedAt } = replica.entities.stores.get(machine)!.load(key).header;
    const deletion = { machine, key, changedAt, record: new Uint8Array(), clearsTables: false, rows: [] };
    expect(
      await repairs.repair('main', { kind: 'repair.entity', operator: '', sinceMs: 0, ...deletion }),
    ).toEqual({
      kind: 'refused',
      reason: expect.stringContaining('would leave copies that differ'),
    });
  }
});

it('an import creates the copies from the records, whatever copies the dump has', async () => {
  const { addTeam, node } = await start();
  const [kept, left] = [await addTeam(), await addTeam()];
  await node.splitGroup('boards');
  await decoraft('dump --to before --reveal-secrets');
  await left.remove();
  await decoraft('dump authRecords --to records --reveal-secrets');

  const { listMembers } = await start();
  expect(await decoraft('import records --run-pending')).not.toMatch(/^\d+:/);
  expect(await decoraft('import before/authMembers.jsonl')).not.toMatch(/^\d+:/);
  await expect.poll(() => listMembers(kept.id), POLL).toEqual([ADA, BOB]);
  await expect.poll(() => listMembers(left.id), POLL).toEqual([ADA]);

  workspace.write('members.jsonl', workspace.read('before/authMembers.jsonl'));
  expect(await decoraft('import members.jsonl --into authMembers')).toContain('its entities are copies');
});
