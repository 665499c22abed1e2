import { Lock } from '@decoraft/collections/client';
import {
  type CallOptions,
  type Cluster,
  type Dialer,
  NamedSubscription,
  webSocketDialer,
} from 'decoraft/client';
import { Eraser } from 'decoraft/features/erasure';
import { KEYS_NAME, machineId, ONCE, operationId } from 'decoraft/internal/protocol';
import { encodeValue } from 'decoraft/internal/rpc';
import { ClusterAdmin, entities } from 'decoraft/server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { DeskClient } from '../../rpc/security/generated/desk.client.js';
import { PATIENT, POLL, SecureCluster } from '../../rpc/security/secure-cluster.js';
import { GreetingClient } from './generated/greeting.client.js';
import { InvitationsClient } from './generated/invitations.client.js';
import { MemoClient } from './generated/memo.client.js';
import { Greeting, Invitations, Memo, Pouch } from './generated/operations.js';
import { PouchClient } from './generated/pouch.client.js';

const DENIED = { code: 'PermissionDenied' };
const cluster = new SecureCluster();
const revoked = new Set<string>();
const backends = {} as Record<'all nodes' | 'one follower', Cluster>;

const as = (id: string, ...roles: string[]): CallOptions => ({ ...PATIENT, actAs: { id, roles } });
const getPouch = (id: string, key = id, backend = backends['all nodes']) =>
  PouchClient.entities(backend, 'pouches', as(id)).get(key);
const takeFirst = async <Value>(values: AsyncIterable<Value>): Promise<Value | undefined> => {
  const iterator = values[Symbol.asyncIterator]();
  return (await iterator.next().finally(() => void iterator.return?.())).value as Value | undefined;
};

beforeAll(async () => {
  await cluster.startAll({
    get machines() {
      return {
        pouches: entities(Pouch),
        memos: entities(Memo),
        greetings: entities(Greeting),
        invitations: new Invitations(),
      };
    },
    placement: {},
    isRevoked: ({ id }) => revoked.has(id),
    quotas: ({ id }) => (id === 'hoarder' ? { entities: 1 } : undefined),
    authorize: ({ id }, { method }) => id !== 'mailer' || method !== 'actAs',
  });
  await (await cluster.findLeader()).splitGroup('main');
  const token = await cluster.createToken('web', 'decoraft:backend', 'editor');
  const { address } = [...cluster.nodes.values()].find(({ raft }) => !raft.isLeader)!;
  const sockets = webSocketDialer({ shortcut: false });
  const transport: Dialer = {
    dial: (to, ...rest) => sockets.dial(to === address ? to : '127.0.0.1:1', ...rest),
  };
  backends['all nodes'] = (await cluster.connect({ token })).client;
  backends['one follower'] = (await cluster.connect({ token, transport }, [address])).client;
});
afterAll(() => cluster.close());

describe.each(['all nodes', 'one follower'] as const)(
  'a backend that reaches %s of a split group',
  (path) => {
    // Enough keys for both parts of the group.
    const users = Array.from({ length: 6 }, (_, at) => `${path} ${at}`);
    const forAllUsers = (test: (id: string) => Promise<void>) => Promise.all(users.map(test));

    it('has the access of its user in commands, queries, live queries and events', async () => {
      await forAllUsers(async (id) => {
        const own = getPouch(id, id, backends[path]);
        const credits = own.onCredit();
        await credits.ready;
        await own.pay(id);
        expect([await takeFirst(credits), await own.get(), await takeFirst(own.live.get())]).toEqual([
          1, 10, 10,
        ]);
        const stopLive = own.live.get().subscribe(() => undefined);
        const stolen = own.with(as('eve'));
        await expect(stolen.pay('eve')).rejects.toMatchObject(DENIED);
        await expect(stolen.get()).rejects.toMatchObject(DENIED);
        await expect(stolen.onCredit().ready).rejects.toMatchObject(DENIED);
        await expect(takeFirst(stolen.live.get())).rejects.toMatchObject(DENIED);
        stopLive();
      });
    });

    it('is its user in indexes, workflows and services', async () => {
      await forAllUsers(async (id) => {
        const memos = MemoClient.entities(backends[path], 'memos', as(id));
        await memos.get(id).sign();
        const range = { prefix: id, limit: 9 };
        expect((await memos.byAuthor(range)).items).toMatchObject([{ entity: id }]);
        expect((await takeFirst(memos.live.byAuthor(range)))?.items).toHaveLength(1);
        await expect(memos.byAuthor({ limit: 9 })).rejects.toMatchObject(DENIED);
        await expect(takeFirst(memos.keys())).rejects.toMatchObject(DENIED);

        const greeting = GreetingClient.entities(backends[path], 'greetings', as(id)).get(id);
        expect(await greeting.run()).toBe(`hello ${id}`);
        await expect(greeting.with(as('eve')).result()).rejects.toMatchObject(DENIED);

        const desk = new DeskClient(backends[path], 'desk');
        expect(await desk.with(as(id, 'editor')).open('top')).toBe(`${id} opens top`);
        await expect(desk.with(as(id)).open('top')).rejects.toMatchObject(DENIED);
      });
    });
  },
);

describe('the option actAs', () => {
  it.each([
    ['a user', ['eve', 'editor'], as('ada'), 'needs the secret or the role decoraft:backend'],
    [
      'a role that the backend lacks',
      ['web', 'decoraft:backend'],
      as('ada', 'editor'),
      'with the role editor',
    ],
    [
      'a role of the cluster',
      ['root', 'decoraft:admin'],
      as('ada', 'decoraft:admin'),
      'belongs to the cluster',
    ],
    ['the ID of a node', ['web', 'decoraft:backend'], as('decoraft:node:a'), 'belongs to the cluster'],
    ['a backend that authorize refuses', ['mailer', 'decoraft:backend'], as('ada'), 'authorize() refused'],
    ['an empty ID', ['web', 'decoraft:backend'], as(''), 'non-empty string'],
    ['a missing user', ['web', 'decoraft:backend'], { actAs: undefined as never }, 'actAs must be'],
  ])('is refused for %s', async (_, [id, ...roles], options, message) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id!, ...roles) });
    const invitations = new InvitationsClient(client, 'invitations').with(options);
    await expect(invitations.create()).rejects.toThrow(message);
    await expect(invitations.mine()).rejects.toThrow(message);
  });

  it.each(['all nodes', 'one follower'] as const)(
    'only charges the shared account of the user if it names the role of a backend: %s',
    async (path) => {
      const pouches = PouchClient.entities(backends[path], 'pouches', as('hoarder', 'decoraft:backend'));
      // Each part of the group admits one entity, also that of another user.
      const deposits = ['a', 'b', 'c'].map((key) => pouches.get(key).pay(key));
      await expect(Promise.all(deposits)).rejects.toThrow(
        '"decoraft:shared:hoarder" would exceed its quota of 1',
      );
      expect((await Promise.allSettled(deposits)).map(({ status }) => status)).toContain('fulfilled');
    },
  );

  it('is refused by all that uses the session of the connection', async () => {
    const backend = backends['all nodes'];
    const pouches = PouchClient.entities(backend, 'pouches', as('ada'));
    expect(
      () => new NamedSubscription(pouches, { name: 'all', events: ['onCredit'], whenFull: 'end' }),
    ).toThrow('actAs');
    expect(() => new Lock(backend, 'locks', 'printer', as('ada'))).toThrow('actAs');
    await expect(backend.confirmSession(as('ada'))).rejects.toThrow('actAs');
  });

  it('is not lost or ignored because of an interceptor', async () => {
    let options: CallOptions = { metadata: { 'decoraft-principal': '{"id":"eve","roles":[]}' } };
    const { client } = await cluster.connect({
      secret: cluster.secret,
      interceptors: [(next) => (request) => next({ ...request, options })],
    });
    const desk = new DeskClient(client, 'desk');
    expect(await desk.with(as('ada', 'editor')).open('top')).toBe('ada opens top');
    options = as('ada', 'editor');
    await expect(desk.open('top')).rejects.toThrow('an interceptor cannot set actAs');
  });

  it('keeps the idempotency keys of users apart', async () => {
    const args = ['key', 'same', machineId('invitations'), operationId('create'), encodeValue([])];
    const createOnce = (id: string) =>
      backends['all nodes'].command(
        { machine: KEYS_NAME, operation: ONCE.id, name: ONCE.name, args },
        as(id),
      );
    const first = await createOnce('ada');
    expect(await createOnce('ada')).toEqual(first);
    expect(await createOnce('eve')).not.toEqual(first);
  });

  it("applies the user's quotas", async () => {
    const signThree = (id: string) =>
      Promise.all(
        [1, 2, 3].map((at) =>
          MemoClient.entities(backends['all nodes'], 'memos', as(id)).get(`${id} ${at}`).sign(),
        ),
      );
    await expect(signThree('hoarder')).rejects.toThrow('entities');
    await signThree('grace');
  });

  it('locks out a revoked user, and no other', async () => {
    const [mallory, bob] = [getPouch('mallory'), getPouch('bob')];
    const [lost, kept] = [mallory.onCredit(), bob.onCredit()];
    const live = mallory.live.get();
    onTestFinished(live.subscribe(() => undefined));
    await Promise.all([lost.ready, kept.ready, takeFirst(live)]);
    revoked.add('mallory');
    await expect(mallory.pay('bob')).rejects.toThrow('is revoked');
    await expect.poll(() => live.getSnapshot().error?.code, POLL).toBe('Unauthenticated');
    await expect(takeFirst(lost)).rejects.toThrow('is revoked');
    await bob.pay('bob');
    expect(await takeFirst(kept)).toBe(1);
  });

  it('runs the first commands after an erasure once, in a new session', async () => {
    const pouch = getPouch('returner');
    await pouch.pay('bob');
    const admin = new ClusterAdmin({ addresses: Object.values(cluster.peers), secret: cluster.secret });
    onTestFinished(() => admin.close());
    await new Eraser(admin, { principal: 'returner' }).erase();
    await Promise.all([pouch.pay('bob'), pouch.pay('bob')]);
    expect(await pouch.get()).toBe(8);
  });

  it('makes the user the owner, whose erasure leaves the connection usable', async () => {
    const greeting = GreetingClient.entities(backends['all nodes'], 'greetings', as('leaver')).get('run 17');
    await greeting.run();
    const credits = getPouch('leaver').onCredit();
    await credits.ready;
    const admin = new ClusterAdmin({ addresses: Object.values(cluster.peers), secret: cluster.secret });
    onTestFinished(() => admin.close());
    await new Eraser(admin, { principal: 'leaver' }).erase();
    await expect(takeFirst(credits)).rejects.toThrow();
    expect(await greeting.with(as('bob')).run()).toBe('hello bob');
    await expect.poll(() => getPouch('leaver').pay('bob'), POLL).toBeUndefined();
  });
});
