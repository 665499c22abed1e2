import { ReplicatedMapClient } from '@decoraft/collections/client';
import { Eraser } from 'decoraft/features/erasure';
import { ClusterAdmin } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { findKeys, getDesk, startSite } from './support.js';

const [, IN_SECOND] = findKeys(2);

async function start(more: Parameters<typeof startSite>[0] = {}) {
  const site = await startSite(more);
  await site.split();
  async function visit(user: string, length = 0, options = {}): Promise<void> {
    const { page } = await site.open(user, options);
    await site.cluster.during(getDesk(page, IN_SECOND).echo(length));
    await site.cluster.during(page.close());
  }
  return { ...site, visit, countInPart: () => site.countSessions('main--2').brief };
}

it('visits use neither the limit nor the quota of sessions', async () => {
  const { cluster, countSessions, open } = await startSite({
    groupLimits: { sessions: 4 },
    quotas: { sessions: 2 },
  });
  for (let left = 10; left > 0; left--) {
    const { page } = await open();
    await cluster.during(new ReplicatedMapClient(page, 'map').set('plain', left));
    await cluster.during(page.close());
  }
  await cluster.during((await open()).desk.hold('lease'));
  expect(countSessions()).toEqual({ brief: 10, leases: 1 });
});

it.each(['the root', 'a part'])('a page whose lease is refused keeps editing in %s', async (place) => {
  const { cluster, open, split } = await startSite({ quotas: { sessions: 1 } });
  if (place === 'a part') await split();
  const holder = await open();
  await cluster.during(holder.desk.hold('first'));
  const { desk, page } = await open();
  const refusal = { code: 'Overloaded', data: { quota: 'sessions' }, mayHaveHappened: false };
  for (const use of [() => desk.hold('refused'), () => desk.onNoted().ready, () => page.confirmSession()]) {
    await expect(cluster.during<unknown>(use())).rejects.toMatchObject(refusal);
    await cluster.during(desk.note('plain'));
  }
  await cluster.during(holder.page.close());
  await cluster.during(desk.hold('second'));
  expect(await cluster.during(desk.read())).toEqual(['first', 'plain', 'plain', 'plain', 'second']);
});

it('a user above her quota loses the sessions that she has used least recently, once they are idle', async () => {
  const { cluster, countInPart, open, visit } = await start({ quotas: { sessions: 3 } });
  const busy = getDesk((await open()).page, IN_SECOND);
  await cluster.during(busy.echo(0));
  const listOwn = () => cluster.node('a', 'main--2').replica.sessions.ofPrincipal('ada');
  const [first] = listOwn();
  for (let left = 6; left > 0; left--) await visit('ada');
  await visit('bob');
  await cluster.pass(3_000);
  await cluster.during(busy.echo(0));
  expect(countInPart()).toBe(8);
  await cluster.pass(5_000);
  expect(countInPart()).toBe(4);
  expect(listOwn()).toContain(first);
});

it('the replies of earlier visits do not fill keptBytes', async () => {
  const { visit } = await start({ quotas: { keptBytes: 100_000 } });
  for (let left = 12; left > 0; left--) await expect(visit('ada', 30_000)).resolves.toBeUndefined();
});

it.each(['the root', 'a part'])('idle sessions in %s keep at most 16 MiB of replies', async (place) => {
  const { cluster, open, split } = await startSite({
    auth: ({ token = '' }) => ({ id: token, roles: token === 'job' ? ['decoraft:backend'] : [] }),
  });
  if (place === 'a part') await split();
  const { sessions } = cluster.node('a', place === 'a part' ? 'main--2' : 'main').replica;
  const desk = getDesk((await open()).page, IN_SECOND);
  await cluster.during(desk.echo(10));
  const [ofPage] = sessions.ofPrincipal('ada');
  for (let left = 12; left > 0; left--) {
    const { page } = await open('job');
    await cluster.during(getDesk(page, IN_SECOND).echo(2_000_000));
    await cluster.during(page.close());
  }
  await cluster.pass(3_000, 100);
  expect(sessions.ofPrincipal('job')).toHaveLength(12);
  await cluster.pass(4_000, 100);
  expect(sessions.ofPrincipal('job')).toHaveLength(8);
  expect(sessions.ofPrincipal('ada')).toEqual([ofPage]);
});

it('a revocation ends the sessions in a part, whatever their timeout', async () => {
  const revoked = new Set<string>();
  const { cluster, countInPart, visit } = await start({ isRevoked: ({ id }) => revoked.has(id) });
  for (const user of ['ada', 'bob']) await visit(user, 0, { sessionTimeoutMs: 300_000 });
  revoked.add('ada');
  await cluster.pass(33_000, 100);
  expect(countInPart()).toBe(1);
});

it('an erasure ends the sessions in a part', async () => {
  const { cluster, countInPart, visit } = await start();
  for (const user of ['ada', 'bob']) await visit(user, 10, { sessionTimeoutMs: 300_000 });
  const { clock, network: transport } = cluster;
  const admin = new ClusterAdmin({
    addresses: [cluster.address('a')],
    token: 'admin',
    clock,
    transport,
  });
  onTestFinished(() => admin.close());
  await cluster.during(new Eraser(admin, { principal: 'ada' }).erase());
  expect(countInPart()).toBe(1);
});
