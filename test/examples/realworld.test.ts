import { connect } from 'decoraft/client';
import { createSecret, entities, startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import type * as Crypto from 'node:crypto';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Article, Fan, Site, User } from '../../examples/realworld/src/generated/operations.js';
import { UserClient } from '../../examples/realworld/src/generated/user.client.js';
import { createMachines } from '../../examples/realworld/src/machines.js';
import { createRoutes } from '../../examples/realworld/src/routes.js';
import type { ArticleList } from '../../examples/realworld/src/types.js';
import { freePeers } from '../support/node-process.js';

// At its real cost, scrypt would take most of the time of these tests.
vi.mock('node:crypto', async (importOriginal) => {
  const crypto = await importOriginal<typeof Crypto>();
  const scrypt = (text: string, salt: string, bytes: number, done: () => void) =>
    crypto.scrypt(text, salt, bytes, { cost: 2 }, done);
  return { ...crypto, scrypt };
});

const DENIED = 'PermissionDenied';
const PAGE = { limit: 20, offset: 0 };
const DRAFT = { title: 'Raft', description: 'Notes', body: 'Logs', tagList: [] as string[] };
const password = 'correct horse';

it('without the search, the machines have at most the 156 lines of a store on PostgreSQL', () => {
  const text = readFileSync(
    new URL('../../examples/realworld/src/conduit.machine.ts', import.meta.url),
    'utf8',
  );
  const search = /^import .*words.*\n|^ {2}@.* (words|search)\([^]*?^ {2}}\n/gm;
  expect(text.replaceAll(search, '').trimEnd().split('\n').length).toBeLessThanOrEqual(156);
});

describe('the machines', () => {
  it('refuse a hostile user', () => {
    const { articles, fans, signIn, users } = openMachines(['ada', 'eve']);
    signIn('ada');
    const article = articles.get('raft');
    article.publish(DRAFT);
    const { id } = article.comment('First');
    signIn('eve');
    for (const call of [
      () => article.publish(DRAFT),
      () => article.edit({ title: 'Spam' }),
      () => article.remove(),
      () => users.get('ada').read(),
      () => users.get('ada').feed(PAGE),
      () => users.get('ada').follow('eve', true),
      () => users.get('eve').save({ username: '' }),
      () => users.email({ limit: 1 }),
      () => fans.lists({ limit: 1 }),
    ])
      expect(call).toThrow(DENIED);
    // With this slug, the key of her Fan would name Ada.
    expect(() => articles.get('raft ada').publish(DRAFT)).toThrow('bad slug');
    expect(() => article.uncomment(id)).toThrow('not yours');
    expect(() => fans.get('raft ada').mark(true)).toThrow(/internal|PermissionDenied/);
    expect(() => article.comment('x'.repeat(10_001))).toThrow('InvalidArgument');
  });

  it('remove more fans than one command may change', { tags: 'slow' }, () => {
    const { articles, fans, signIn, site } = openMachines(['ada', 'fan-0', 'fan-99']);
    signIn('ada');
    articles.get('raft').publish(DRAFT);
    for (let count = 0; count < 105; count++) {
      signIn(`fan-${count}`);
      articles.get('raft').favorite(true);
    }
    expect(articles.get('raft').read()).toMatchObject({ favorited: true, favoritesCount: 105 });
    signIn('ada');
    articles.get('raft').remove();
    for (const fan of ['fan-0', 'fan-99'])
      expect(site.list(PAGE, 'favorited', fan)).toEqual({ articles: [], articlesCount: 0 });
    signIn('root', 'decoraft:admin');
    expect([fans.lists.count(), articles.lists.count()]).toEqual([0, 0]);
  });
});

describe('the API', { tags: 'slow' }, () => {
  let address: string;
  let routes: ReturnType<typeof createRoutes>;
  let close: (() => Promise<void>) | undefined;

  beforeAll(async () => {
    const secret = createSecret();
    const peers = await freePeers(['a']);
    const node = await startNode({ id: 'a', peers, secret, dataDir: ':memory:', machines: createMachines() });
    address = node.address;
    const cluster = await connect([address], { secret });
    routes = createRoutes(cluster, secret);
    close = () => cluster.close().then(() => node.close());
  });

  afterAll(() => close?.());

  it('signs up, logs in, and changes the settings', async () => {
    const ada = await signUp('ada');
    const logIn = (user: object) =>
      send('POST /users/login', { user: { email: 'Ada@example.org', ...user } });
    expect(await logIn({ password })).toMatchObject({ status: 200, user: { username: 'ada' } });
    await ada('PUT /user', { user: { bio: 'Counts', password: 'another one' } });
    expect(await logIn({ password })).toMatchObject({ status: 401 });
    const { user } = await ada('GET /user');
    const account = { username: 'ada', email: 'ada@example.org', bio: 'Counts', image: null };
    expect(user).toEqual({ ...account, token: expect.any(String) });
    expect(await send('GET /user', undefined, 'forged')).toMatchObject({ status: 401 });
    expect(await send('POST /users', { user: { username: 'bob' } })).toMatchObject({ status: 422 });
  });

  it('gives a name to exactly one of 30 concurrent sign-ups', async () => {
    const users = Array.from({ length: 30 }, (_, n) => ({
      username: 'one',
      email: `${n}@example.org`,
      password,
    }));
    const responses = await Promise.all(users.map((user) => send('POST /users', { user })));
    const refusal = { status: 409, errors: { username: ['has already been taken'] } };
    expect(responses.filter(({ status }) => status !== 201)).toEqual(users.slice(1).map(() => refusal));
  });

  it('frees a name with a rename, and keeps an address that a rename fails to take', async () => {
    const [grace] = await Promise.all([signUp('grace'), signUp('alan')]);
    const { slug } = (await grace('POST /articles', { article: DRAFT })).article;
    const refusal = await grace('PUT /user', { user: { email: 'alan@example.org' } });
    expect(refusal).toEqual({ status: 409, errors: { email: ['has already been taken'] } });
    expect((await grace('PUT /user', { user: { username: 'hopper' } })).user.email).toBe('grace@example.org');
    expect((await send(`GET /articles/${slug}`)).article.author.username).toBe('hopper');
    const user = { username: 'grace', email: 'other@example.org', password };
    expect(await send('POST /users', { user })).toMatchObject({ status: 201 });
  });

  it('lists, counts and searches articles, and forgets a deleted one', async () => {
    const [author, fan] = await Promise.all([signUp('author'), signUp('fan')]);
    const publish = async (article: object) =>
      (await author('POST /articles', { article: { ...DRAFT, ...article } })).article.slug;
    const first = await publish({ tagList: ['logs', 'votes'], body: 'Replicated machines' });
    const second = await publish({ tagList: ['votes'] });
    const list = async (path: string) => {
      const { articles, articlesCount } = (await send(`GET ${path}`)) as unknown as ArticleList;
      return [articlesCount, ...articles.map(({ slug }) => slug)];
    };
    const { article } = await fan(`POST /articles/${first}/favorite`);
    expect(article).toMatchObject({ favorited: true, favoritesCount: 1 });
    expect(await list('/articles?tag=votes')).toEqual([2, second, first]);
    expect(await list('/articles?author=author&limit=1&offset=1')).toEqual([2, first]);
    expect(await list('/articles?author=unknown')).toEqual([0]);
    expect(await list('/articles?author=author&tag=logs')).toEqual([1, first]);
    expect(await list('/articles?author=fan&tag=logs')).toEqual([0]);
    expect((await list('/articles?limit=2')).slice(1)).toEqual([second, first]);
    expect(await send('GET /articles?favorited=fan&tag=logs')).toMatchObject({ status: 422 });
    expect(await send('GET /tags')).toMatchObject({ tags: ['votes', 'logs'] });
    const paths = ['/articles?tag=logs', '/articles?favorited=fan', '/search?word=replication'];
    for (const path of paths) expect(await list(path)).toEqual([1, first]);

    expect(await fan(`DELETE /articles/${first}`)).toMatchObject({ status: 403 });
    expect(await send(`DELETE /articles/${first}`)).toMatchObject({ status: 401 });
    expect(await author(`DELETE /articles/${first}`)).toEqual({ status: 204 });
    for (const path of paths) expect(await list(path)).toEqual([0]);
    expect(await send(`GET /articles/${first}`)).toMatchObject({ status: 404 });
    expect(await fan(`POST /articles/${first}/favorite`)).toMatchObject({ status: 404 });
  });

  it('adds, lists and deletes a comment', async () => {
    const critic = await signUp('critic');
    const path = `/articles/${(await critic('POST /articles', { article: DRAFT })).article.slug}/comments`;
    const { comment } = await critic(`POST ${path}`, { comment: { body: 'Nice' } });
    expect(comment).toMatchObject({ body: 'Nice', author: { username: 'critic' } });
    expect((await send(`GET ${path}`)).comments).toEqual([comment]);
    await critic(`DELETE ${path}/${comment.id}`);
    expect((await send(`GET ${path}`)).comments).toEqual([]);
  });

  it('keeps a feed current with one live query', async () => {
    const [reader, writer] = await Promise.all([signUp('reader'), signUp('writer')]);
    const { id, token } = await reader('POST /token');
    const cluster = await connect([address], { token });
    onTestFinished(() => cluster.close());
    const feed = UserClient.entities(cluster, 'users').get(id).live.feed(PAGE);
    onTestFinished(feed.subscribe(() => undefined));
    const expectFeed = (articles: object[]) =>
      vi.waitFor(() => expect(feed.current?.articles).toMatchObject(articles), 10_000);

    await reader('POST /profiles/writer/follow');
    await expectFeed([]);
    const { slug } = (await writer('POST /articles', { article: DRAFT })).article;
    await expectFeed([{ slug, author: { following: true } }]);
    await writer(`PUT /articles/${slug}`, { article: { title: 'Paxos' } });
    await expectFeed([{ title: 'Paxos' }]);
    await writer('PUT /user', { user: { bio: 'Writes' } });
    await expectFeed([{ author: { bio: 'Writes' } }]);
    await writer(`POST /articles/${slug}/favorite`);
    await expectFeed([{ favorited: false, favoritesCount: 1 }]);
    await reader('DELETE /profiles/writer/follow');
    await expectFeed([]);
  });

  // oxlint-disable-next-line typescript/no-explicit-any -- The tests check the shape of each response.
  async function send(line: string, body?: object, token?: string): Promise<Record<string, any>> {
    const [method = '', path] = line.split(' ');
    const headers = token ? { authorization: `Token ${token}` } : {};
    const response = await routes.request(`/api${path}`, {
      method,
      headers,
      body: body ? JSON.stringify(body) : null,
    });
    return { status: response.status, ...JSON.parse((await response.text()) || '{}') };
  }

  /** Returns a function that sends requests as the new user. */
  async function signUp(username: string) {
    const { user } = await send('POST /users', {
      user: { username, email: `${username}@example.org`, password },
    });
    return (line: string, body?: object) => send(line, body, user.token);
  }
});

function openMachines(names: readonly string[]) {
  const receivers = { users: entities(User), articles: entities(Article), fans: entities(Fan) };
  const site = testMachine(new Site(), { receivers });
  const { users } = site.$receivers;
  for (const username of names) users.get(username).save({ username, email: `${username}@example.org` });
  const signIn = (id: string, ...roles: string[]) => void (site.$principal = { id, roles });
  return { ...site.$receivers, signIn, site };
}
