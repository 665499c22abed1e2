import { Lock, ReplicatedMapClient } from '@decoraft/collections/client';
import { isBriefSession, type SessionId } from 'decoraft/internal/protocol';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { withoutVersionsAfter } from '../../../semantics/next-version.js';
import { catchError } from '../site.js';
import { RoomClient } from './generated/room.client.js';
import { findKeys, getDesk, startSite } from './support.js';

const isLease = (session: number): boolean => !isBriefSession(session as SessionId);

describe('a page', () => {
  it('has a brief session, which costs no entry until the leader ends it', async () => {
    const { cluster, countSessions, open } = await startSite();
    const { desk, page } = await open();
    const ended: unknown[] = [];
    page.on('sessionExpired', (event) => ended.push(event));
    await cluster.during(desk.note('one'));
    await cluster.during(new ReplicatedMapClient(page, 'map').set('plain', 1));
    expect(countSessions()).toEqual({ brief: 1, leases: 0 });
    await cluster.pass(123_000, 500);
    expect(countSessions()).toEqual({ brief: 0, leases: 0 });
    expect(await cluster.during(desk.note('two'))).toBe(2);
    const { appliedIndex } = cluster.node('a');
    await cluster.during(page.close());
    expect(cluster.node('a').appliedIndex).toBe(appliedIndex);
    expect(ended).toEqual([]);
  });

  it.each([
    [12, 1],
    [95, 1],
    [105, 2],
  ])('that edits after a pause of %i s causes %i entries', async (seconds, entries) => {
    const { cluster, open } = await startSite();
    const { desk } = await open();
    await cluster.during(desk.note('one'));
    await cluster.pass(1_000 * seconds, 500);
    const { appliedIndex } = cluster.node('a');
    expect(await cluster.during(desk.note('two'))).toBe(2);
    expect(cluster.node('a').appliedIndex - appliedIndex).toBe(entries);
  });

  it.each(['first', 'later'])(
    'runs a %s command once if its reply is lost, also after a restart',
    async (which) => {
      const { cluster, open, restart } = await startSite();
      const { desk, link } = await open();
      if (which === 'later') await cluster.during(desk.echo(0));
      link.losesResponses = true;
      const noting = desk.note('once');
      await cluster.pass(100);
      await cluster.during(cluster.node('a').takeSnapshot());
      await restart();
      link.cut();
      expect(await cluster.during(noting)).toBe(1);
      expect(await cluster.during(desk.read())).toEqual(['once']);
    },
  );

  it('runs its first command once if the leader has predicted another ID for its session', async () => {
    const { cluster, open } = await startSite();
    const { desk } = await open();
    const getSessionId = vi.spyOn(cluster.node('a').replica.indexOffset, 'getSessionId');
    getSessionId.mockReturnValueOnce(7 as SessionId);
    expect(await cluster.during(desk.note('once'))).toBe(1);
    expect(getSessionId).toHaveBeenCalledTimes(2);
    expect(await cluster.during(desk.read())).toEqual(['once']);
  });

  it('gets no session until a new group has its machines, and with them its index offset', async () => {
    const { cluster, countSessions, open } = await startSite();
    const { desk } = await open();
    const { activations } = cluster.node('a').replica.machines;
    const isNew = vi.spyOn(activations, 'semanticsVersion', 'get').mockReturnValue(undefined);
    const noting = desk.note('late');
    await cluster.pass(200);
    expect(countSessions()).toEqual({ brief: 0, leases: 0 });
    isNew.mockRestore();
    expect(await cluster.during(noting)).toBe(1);
  });

  it('repeats the commands that an ended session has not run, in order', async () => {
    const { cluster, open } = await startSite();
    const { desk, link } = await open();
    await cluster.during(desk.note('0'));
    await cluster.during(cluster.node('a').groupStatus.service.sessions.endSessions('ada'));
    const delayed: (() => void)[] = (link.delayed = []);
    const calls = [];
    for (const text of '12') {
      calls.push(desk.note(text));
      await cluster.pass(20);
    }
    link.delayed = undefined;
    delayed.shift()!();
    link.delayed = delayed;
    await cluster.pass(100);
    calls.push(desk.note('3'));
    await cluster.pass(100);
    link.delayed = undefined;
    for (const send of delayed) send();
    expect(await cluster.during(Promise.all(calls))).toEqual([2, 3, 4]);
  });

  it('never repeats a command in doubt in another session', async () => {
    const { cluster, open } = await startSite();
    const { desk, link } = await open();
    await cluster.during(desk.echo(0));
    link.losesResponses = true;
    const noting = catchError(desk.note('once'));
    await cluster.pass(100);
    await cluster.during(cluster.node('a').groupStatus.service.sessions.endSessions('ada'));
    link.cut();
    expect(await cluster.during(noting)).toMatchObject({ code: 'SessionExpired', mayHaveHappened: true });
    expect(await cluster.during(desk.read())).toEqual(['once']);
  });

  it.each(['pauses', 'takes a lease'])(
    'that %s keeps a command that has timed out from running late',
    async (next) => {
      const { cluster, open } = await startSite();
      const { desk, link } = await open('ada', { sessionTimeoutMs: 5_000 });
      await cluster.during(desk.echo(0));
      link.delayed = [];
      const error = await cluster.during(catchError(desk.with({ timeoutMs: 1_000 }).note('late')));
      expect(error).toMatchObject({ code: 'Indeterminate' });
      const deliver = link.cut();
      // Without a deadline on the node, as after a pause in the network.
      if (next === 'pauses') await cluster.pass(16_000, 100);
      else await cluster.during(desk.onNoted().ready);
      await cluster.during(desk.note('next'));
      deliver();
      await cluster.pass(100);
      expect(await cluster.during(desk.read())).toEqual(['next']);
    },
  );
});

describe.each(['the root', 'a part'])('the change to a lease in %s', (place) => {
  async function start() {
    const site = await startSite();
    if (place === 'a part') await site.split();
    return { ...site, ...(await site.open()) };
  }

  it.each(['first', 'later'])('keeps the order of a %s batch', async (which) => {
    const { cluster, countSessions, desk } = await start();
    if (which === 'later') await cluster.during(desk.echo(0));
    const [, session] = await cluster.during(Promise.all([desk.note('1'), desk.hold('2'), desk.note('3')]));
    expect(isLease(session)).toBe(true);
    expect(await cluster.during(desk.read())).toEqual(['1', '2', '3']);
    await cluster.pass(125_000, 500);
    expect(countSessions()).toEqual({ brief: 0, leases: 1 });
    expect(await cluster.during(desk.hold('4'))).toBe(session);
  });

  it('follows a read of the session that the generator has missed, although the replies are lost', async () => {
    const { cluster, desk, link, restart } = await start();
    await cluster.during(desk.echo(0));
    link.losesResponses = true;
    const calls = Promise.all([desk.note('1'), desk.holdInSecret('2', 'session'), desk.note('3')]);
    await cluster.pass(100);
    for (const raft of cluster.listReplicas()) await cluster.during(raft.takeSnapshot());
    await restart();
    link.cut();
    const [, session] = await cluster.during(calls);
    expect(session).toBeGreaterThan(0);
    expect(isLease(session)).toBe(true);
    expect(await cluster.during(desk.read())).toEqual(['1', '2', '3']);
  });

  it.each(['itself', 'through ref'])(
    'follows a command that reaches a class with sessionEnded() %s',
    async (how) => {
      const { cluster, desk, open, page } = await start();
      const getRoom = (client: typeof page) => RoomClient.entities(client, 'rooms').get('team/room');
      await cluster.during(how === 'itself' ? getRoom(page).wave() : desk.greet('team/room'));
      const room = getRoom((await open('bob')).page);
      await cluster.pass(40_000, 100);
      expect(await cluster.during(room.list())).toEqual(['ada']);
      await cluster.during(page.close());
      await cluster.pass(500);
      expect(await cluster.during(room.list())).toEqual([]);
    },
  );

  it('follows a subscription, which receives the events of later commands', async () => {
    const { cluster, desk } = await start();
    await cluster.during(desk.echo(0));
    const events: string[] = [];
    const calls = [desk.note('before'), desk.onNoted((text) => events.push(text)), desk.note('after')];
    await cluster.during(Promise.all(calls));
    await cluster.until('an event has arrived', () => events.length > 0);
    expect(events).toEqual(['after']);
  });

  it('sends nothing more in the brief session, although a command of the same turn was queued for it', async () => {
    const { cluster, desk, page } = await start();
    await cluster.during(desk.echo(0));
    const getSession = (group: string) => cluster.node('a', group).replica.sessions.ofPrincipal('ada')[0];
    const brief = cluster
      .listReplicas()
      .map(({ group }) => getSession(group))
      .find(Boolean)!;
    await cluster.during(Promise.all([desk.note('1'), desk.onNoted().ready, page.confirmSession()]));
    expect(brief.lastApplied).toBe(1);
  });

  it('follows confirmSession, a lock and an ephemeral entry', async () => {
    const { cluster, countSessions, open } = await start();
    const uses = [
      (page: Page) => page.confirmSession(),
      (page: Page) => new Lock(page, 'locks', 'door').acquire(),
      (page: Page) => new ReplicatedMapClient(page, 'map').set('key', 1, { ephemeral: true }),
    ];
    type Page = Awaited<ReturnType<typeof open>>['page'];
    for (const [at, use] of uses.entries()) {
      const { desk, page } = await open();
      await cluster.during(Promise.all([desk.echo(0), new ReplicatedMapClient(page, 'map').set('plain', 1)]));
      await cluster.during<unknown>(use(page));
      expect(countSessions().leases).toBe(at + 1);
    }
  });

  it('is for good: the end of the lease fails the commands that wait', async () => {
    const { cluster, desk, link } = await start();
    await cluster.during(desk.note('brief'));
    await cluster.during(desk.hold('lease'));
    link.delayed = [];
    await cluster.during(cluster.node('a').groupStatus.service.sessions.endSessions('ada'));
    await cluster.pass(500);
    link.delayed = undefined;
    link.cut();
    expect(await cluster.during(catchError(desk.note('lost')))).toMatchObject({ code: 'SessionExpired' });
  });
});

it('a command with an idempotency key goes straight to its part, and the key keeps no demand for a lease', async () => {
  const { cluster, countSessions, split } = await startSite({ http: true });
  await split();
  const post = async () => {
    const request = new Request('http://localhost/api/desks/team%2Fdesk/holdInSecret', {
      method: 'POST',
      headers: { authorization: 'Bearer ada', 'content-type': 'application/json', 'idempotency-key': 'once' },
      body: JSON.stringify({ text: 'keyed', name: 'session' }),
    });
    return (await cluster.during(cluster.assembled('a').http.fetch(request))).json() as Promise<number>;
  };
  const session = await post();
  expect(session).toEqual(expect.toSatisfy((id) => id > 0 && isLease(id)));
  expect(await post()).toBe(session);
  expect(countSessions()).toEqual({ brief: 0, leases: 1 });
});

it('a command with an idempotency key outlasts the session of its caller', async () => {
  const { cluster } = await startSite({ http: true });
  const post = (key: string) =>
    cluster.assembled('a').http.fetch(
      new Request('http://localhost/api/desks/team%2Fdesk/holdInSecret', {
        method: 'POST',
        headers: { authorization: 'Bearer ada', 'content-type': 'application/json', 'idempotency-key': key },
        body: JSON.stringify({ text: 'keyed', name: 'session' }),
      }),
    );
  await cluster.during(post('first'));
  const ending = cluster.node('a').groupStatus.service.sessions.endSessions('ada');
  const [response] = await cluster.during(Promise.all([post('second'), ending]));
  expect(response.status).toBe(200);
});

it('a group without brief sessions serves pages with leases, until it has switched', async () => {
  const old = withoutVersionsAfter(2);
  onTestFinished(() => old[Symbol.dispose]());
  const { cluster, countSessions, open, restart, split } = await startSite();
  await split();
  const [inRoot, inPart] = [await open(), await open()];
  await cluster.during(new ReplicatedMapClient(inRoot.page, 'map').set('plain', 1));
  expect(await cluster.during(Promise.all([inPart.desk.note('1'), inPart.desk.note('2')]))).toEqual([1, 2]);
  await cluster.pass(40_000, 100);
  expect(countSessions()).toEqual({ brief: 0, leases: 2 });

  old[Symbol.dispose]();
  await restart();
  const hasSwitched = () =>
    cluster.listReplicas().filter(({ replica }) => replica.semantics.sessions.mayBeBrief);
  await cluster.until('all groups have switched', () => hasSwitched().length === 3);
  expect(await cluster.during(inPart.desk.note('3'))).toBe(3);
  await cluster.during(getDesk((await open()).page, findKeys(2)[1]).note('new'));
  expect(countSessions('main--2')).toEqual({ brief: 1, leases: 2 });
});

it.each(['used', 'unused'])(
  'no command for a %s part runs in a cluster that has replaced its own',
  async (which) => {
    const { cluster, open, replace, split } = await startSite();
    await split();
    const { link, page } = await open();
    const [used, unused] = findKeys(2).map((key) => getDesk(page, key).with({ timeoutMs: 120_000 }));
    await cluster.during(used!.note('old'));
    link.isDown = true;
    link.cut();
    const desk = which === 'used' ? used! : unused!;
    const noting = catchError(desk.note('late'));
    await replace();
    await split();
    link.isDown = false;
    const error = { code: 'SessionExpired', data: { reset: 'clusterChanged' }, mayHaveHappened: false };
    expect(await cluster.during(noting)).toMatchObject(error);
    expect(await cluster.during(desk.note('new'))).toBe(1);
  },
);
