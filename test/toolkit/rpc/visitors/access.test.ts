import { useConnection, useLive, useLiveList } from '@decoraft/react';
import { cmd, index, qry } from 'decoraft';
import { connect, type Dialer } from 'decoraft/client';
import { createSecret } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it } from 'vitest';
import { defineRelease } from '../../../support/releases.js';
import { renderHook } from '../../../support/render-hook.js';
import { collect } from '../../../support/streams.js';
import { DeskClient } from '../security/generated/desk.client.js';
import { BlogClient } from './generated/blog.client.js';
import { Blog } from './generated/operations.js';
import { machines } from './generated/server.js';
import { createCluster, startSite } from './site.js';

const REFUSED = 'Unauthenticated';

describe('a public query', () => {
  it('admits visitors and all users, whatever the rule of its class', async () => {
    const { attempt, logIn, visit } = await startSite();
    for (const { blog, posts } of [await visit(), await logIn('eve')]) {
      expect(await attempt(blog.getMotto())).toBe('hello');
      expect(await attempt(posts.get('ada').getTitle())).toBe('public title');
      expect(await attempt(posts.get('ada').listComments({ limit: 9 }))).toMatchObject({
        items: [{ value: 'first' }],
      });
      expect(await attempt(posts.byTitle({ limit: 9 }))).toMatchObject({ items: [{ key: 'public title' }] });
    }
    expect(await attempt((await logIn('eve')).posts.get('ada').getDraft())).toBe('PermissionDenied');
  });

  it('reaches only public queries with ref, even while users share the results of others', async () => {
    const { ada, attempt, cluster, visit } = await startSite();
    const sources = ['title', 'titles', 'asSystem', 'draft', 'drafts', 'wiki', 'forum'] as const;
    const ofUser = sources.map((source) => collect(ada.blog.live.quote(source)));
    await cluster.until('Ada has all values', () => ofUser.every((values) => values.length > 0));
    expect(ofUser.flat()).not.toContain('PermissionDenied');

    const { blog } = await visit();
    const expected = ['public title', 'public title', 'private draft', ...Array(4).fill('PermissionDenied')];
    const ofVisitor = sources.map((source) => collect(blog.live.quote(source)));
    await cluster.until('the visitor has all values', () => ofVisitor.every((values) => values.length > 0));
    expect(ofVisitor.flat()).toEqual(expected);
    expect(await Promise.all(sources.map((source) => attempt(blog.quote(source))))).toEqual(expected);
  });

  it('sees one ID for all visitors, so that they share a live result', async () => {
    const { cluster, node, visit } = await startSite();
    const visitors = [await visit('203.0.113.1'), await visit('203.0.113.2')];
    const values = visitors.map(({ blog }) => collect(blog.live.getCaller()));
    await cluster.until('both have a value', () => values.flat().length === 2);
    expect(values.flat()).toEqual(visitors.map(() => ({ id: 'decoraft:visitor', roles: [] })));
    expect(node.raft.groupStatus.replica.live.listMethods()).toMatchObject([{ viewers: 2, results: 1 }]);
  });

  it('can be closed by the options of the node, which see the address', async () => {
    const { attempt, visit } = await startSite({
      roles: { 'blog.getMotto': ['*'] },
      authorize: ({ id }) => id !== 'decoraft:visitor:203.0.113.2',
      isRevoked: ({ id }) => id === 'decoraft:visitor:203.0.113.3',
    });
    const { blog } = await visit('203.0.113.1');
    expect([await attempt(blog.print(1)), await attempt(blog.getMotto())]).toEqual(['x', REFUSED]);
    expect(await attempt((await visit('203.0.113.2')).blog.print(1))).toBe(REFUSED);
    await expect(visit('203.0.113.3')).rejects.toThrow('is revoked');
  });

  it('stays closed until the release that has opened it is active', async () => {
    class Closed extends Blog {
      @qry override getMotto(): string {
        return 'for users';
      }
    }
    class Opened extends Closed {
      @qry({ public: true }) override getMotto(): string {
        return 'for all';
      }
    }
    defineRelease(Closed);
    defineRelease(Opened, Closed);
    const cluster = createCluster();
    const start = async (blog: Blog) => {
      const options = { peers: { a: cluster.address('a') }, auth: () => undefined, visitors: {} };
      await cluster.startNode('a', { ...options, machines: { ...machines, blog } });
      await cluster.leader();
    };
    await start(new Closed());
    await cluster.during(cluster.node('a').holdUpgrades());
    await cluster.closeNode('a');
    await start(new Opened());
    const blog = new BlogClient(await cluster.connect({}, [cluster.address('a')]), 'blog');
    await expect(cluster.during(blog.getMotto())).rejects.toMatchObject({ code: REFUSED });
    await cluster.during(cluster.node('a').releaseUpgrades());
    await cluster.pass(6_000, 50);
    expect(await cluster.during(blog.getMotto())).toBe('for all');
  });

  it('cannot be a command, or have a restriction', () => {
    expect(() => cmd({ public: true } as never)).toThrow('visitors may only call a @qry or an @index');
    expect(() => qry({ public: true, roles: ['editor'] })).toThrow('and also roles; remove one of them');
    expect(() => index({ public: true, access: 'owner' })).toThrow('and also access; remove one of them');
    expect(() => qry({ roles: ['decoraft:visitor'] })).toThrow('the cluster has no role decoraft:visitor');
  });

  it('can be tested without a node', () => {
    const principal = { id: 'decoraft:visitor', roles: [] };
    const blog = testMachine(machines.blog(), { principal, receivers: machines });
    expect(blog.getMotto()).toBe('hello');
    expect(() => blog.quote('wiki')).toThrow('it is not public');
    expect(() => blog.getStatistics()).toThrow('may only call public queries');
    expect(() => blog.setMotto('mine')).toThrow('may only call public queries');
  });
});

describe('a visitor', () => {
  it('passes no role and no rule, and writes nothing to the log', async () => {
    const { ada, attempt, cluster, node, visit } = await startSite({
      defaultRoles: ['*'],
      roles: { 'desk.open': ['*'] },
    });
    const { blog, client, forums, posts, wikis } = await visit();
    // An open session causes entries too, and so does the leader's check of the last command.
    await cluster.during(ada.client.close());
    await cluster.pass(2_000, 100);
    const { lastIndex } = await cluster.during(client.info());
    const calls = [
      blog.getStatistics(),
      blog.setMotto('mine'),
      blog.onChanged(() => undefined),
      wikis.get('home').read(),
      forums.get('home').read(),
      posts.get('decoraft:visitor').getDraft(),
      posts.get('decoraft:visitor:203.0.113.1').getDraft(),
      posts.byDraft({ limit: 1 }),
      new DeskClient(client, 'desk').open('top'),
      blog.with({ actAs: { id: 'ada' } }).getMotto(),
    ];
    expect(await Promise.all(calls.map(attempt))).toEqual(calls.map(() => REFUSED));
    const live = collect(wikis.get('home').live.read());
    await cluster.until('the live query has failed', () => live.length > 0);
    expect(live).toEqual([REFUSED]);
    expect(await attempt(blog.getMotto())).toBe('hello');
    await cluster.during(client.close());
    expect(node.raft.groupStatus.node!.status().lastIndex).toBe(lastIndex);
  });

  it('needs the option of the node, and is never a caller with an invalid token', async () => {
    await expect((await startSite({ visitors: undefined })).visit()).rejects.toThrow('option `visitors`');
    const { logIn } = await startSite();
    await expect(logIn('expired')).rejects.toMatchObject({ code: REFUSED });
    await expect(logIn('decoraft:visitor:203.0.113.1')).rejects.toThrow('are reserved');
  });

  it('keeps its rights when a node passes its queries on to the node of a group', async () => {
    const cluster = createCluster();
    const options = { auth: () => undefined, visitors: {}, groups: { site: () => ({ machines }) } };
    for (const id of 'abc') await cluster.startNode(id, options);
    await cluster.until('the group has a leader', () => cluster.assembled('a').groups.get('site')?.leader);
    await cluster.startNode('d', { ...options, join: [cluster.address('a')] });
    await cluster.pass(1_000, 50);
    const relay = cluster.address('d');
    const transport = { dial: (_: string, ...rest) => cluster.network.dial(relay, ...rest) } satisfies Dialer;
    const blog = new BlogClient(await cluster.connect({ transport, group: 'site' }, ['ws://site']), 'blog');
    expect(await cluster.during(blog.getCaller())).toEqual({ id: 'decoraft:visitor', roles: [] });
    await expect(cluster.during(blog.quote('wiki'))).rejects.toThrow('it is not public');
    await expect(cluster.during(blog.getStatistics())).rejects.toMatchObject({ code: REFUSED });
    const live = collect(blog.live.getMotto());
    await cluster.until('the live query has a value', () => live.length > 0);
    expect(live).toEqual(['hello']);
    expect(cluster.assembled('d').groups.has('site')).toBe(false);
  });
});

describe('a page with allowVisitor', () => {
  it('follows a public list before, during and after a login', async () => {
    const { ada, attempt, cluster, visit } = await startSite();
    let user: string | undefined;
    const { blog, client, posts } = await visit('203.0.113.1', { token: () => user, allowVisitor: true });
    const resets: string[] = [];
    client.on('reset', ({ reason }) => resets.push(reason));
    const hook = renderHook(
      () => ({
        status: useConnection(client),
        titles: useLiveList(posts.byTitle, { limit: 9 }).items.map(({ key }) => key),
        draft: useLive(posts.get('ada').getDraft),
      }),
      undefined,
    );
    for (const [step, next] of [undefined, 'ada', undefined, undefined, 'ada'].entries()) {
      user = next;
      await cluster.during(client.refreshToken());
      await cluster.during(ada.posts.get('ada').write(`title ${step}`, 'private draft'));
      await cluster.until('the list has changed', () => hook.current.titles[0] === `title ${step}`);
      await cluster.until('the draft has a result', () => hook.current.draft.status !== 'loading');
      const { error, value } = hook.current.draft;
      expect([hook.current.status, value ?? error?.code]).toEqual([
        'connected',
        user ? 'private draft' : REFUSED,
      ]);
      expect(await attempt(blog.setMotto('mine'))).toBe(user ? undefined : REFUSED);
    }
    expect(resets).toEqual(['userChanged', 'userChanged', 'userChanged']);
  });

  it('becomes a visitor when its login is revoked', async () => {
    let user: string | undefined = 'bob';
    const { cluster, visit } = await startSite({ isRevoked: ({ id }) => id === 'bob' && !user });
    const { blog, client } = await visit('203.0.113.1', { token: () => user, allowVisitor: true });
    const hook = renderHook(() => useLive(blog.getCaller).value?.id, undefined);
    await cluster.until('Bob is the caller', () => hook.current === 'bob');
    user = undefined;
    await cluster.until('a visitor is the caller', () => hook.current === 'decoraft:visitor');
    expect(client.status).toBe('connected');
  });

  it('cannot also have the secret', async () => {
    const options = { secret: createSecret(), token: () => undefined, allowVisitor: true };
    await expect(connect(['ws://site'], options)).rejects.toThrow('would get the rights of `secret`');
  });

  it('does not get the rights of the secret if its token is missing', async () => {
    const options = { secret: createSecret(), token: undefined };
    await expect(connect(['ws://site'], options)).rejects.toThrow('`token` is undefined');
  });
});
