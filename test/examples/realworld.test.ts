import { connect, Secret } from 'decoraft/client';
import { ClusterAdmin, createSecret, startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { Eraser } from 'decoraft/features/erasure';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createApi } from '../../examples/realworld/src/api/index.js';
import { createAppClient } from '../../examples/realworld/src/generated/client.js';
import { machines } from '../../examples/realworld/src/generated/server.js';
import type { ArticleList } from '../../examples/realworld/src/views.js';
import { freePeers } from '../support/node-process.js';

// At its real cost, scrypt would take most of the time. `vi.mock` does not reach the built files.
beforeAll(() => {
  const { scrypt } = crypto;
  setScrypt((text: string, salt: string, bytes: number, done: () => void) =>
    scrypt(text, salt, bytes, { cost: 2 }, done),
  );
  return () => setScrypt(scrypt);
});

const DENIED = 'PermissionDenied';
const PAGE = { limit: 20, offset: 0 };
const DRAFT = { title: 'Raft', description: 'Notes', body: 'Logs', tagList: [] as string[] };
const password = 'correct horse';

describe('the machines', () => {
  it('refuse a hostile user', () => {
    const { articles, favorites, signIn, site, users } = openMachines(['ada', 'eve']);
    signIn('ada');
    const article = articles.get(site.publish(DRAFT).slug);
    const { id } = article.addComment({ body: 'First' });
    signIn('eve');
    for (const call of [
      () => article.edit({ title: 'Spam' }),
      () => article.remove(),
      () => users.get('ada').read(),
      () => users.get('ada').follow('eve'),
      () => users.get('eve').update({ username: '' }),
      () => users.get('eve').getPasswordHash(),
      () => users.byEmail({ limit: 1 }),
      () => favorites.byUser({ limit: 1 }),
    ])
      expect(call).toThrow(DENIED);
    expect(() => article.removeComment(id)).toThrow('another author');
    expect(() => articles.get('chosen').create(DRAFT)).toThrow(/internal|PermissionDenied/);
    expect(() => article.addComment({ body: 'x'.repeat(2_001) })).toThrow('InvalidArgument');
  });

  it('let a visitor only read', () => {
    const { articles, signIn, site } = openMachines(['ada']);
    signIn('ada');
    const published = site.publish(DRAFT);
    const article = articles.get(published.slug);
    signIn('visitor');
    expect(article.read()).toEqual(published);
    for (const call of [
      () => site.publish(DRAFT),
      () => article.favorite(),
      () => article.addComment({ body: 'Spam' }),
    ])
      expect(call).toThrow(DENIED);
  });

  it('merge the authors of a feed, the newest article first', () => {
    const { signIn, site, users } = openMachines(['ada', 'bob', 'eve']);
    for (const [at, author] of ['ada', 'bob', 'ada', 'eve', 'bob'].entries()) {
      signIn(author);
      site.publish({ ...DRAFT, title: `Part ${at}` });
      site.$advance(1);
    }
    signIn('eve');
    for (const author of ['ada', 'bob']) users.get('eve').follow(author);
    const articles = [{ title: 'Part 2' }, { title: 'Part 1' }];
    expect(site.feed({ limit: 2, offset: 1 })).toMatchObject({ articles, articlesCount: 4 });
  });

  it('remove more favourites than one command may change', { tags: 'slow' }, () => {
    const fans = Array.from({ length: 105 }, (_, count) => `fan-${count}`);
    const { articles, favorites, signIn, site } = openMachines(['ada', ...fans]);
    signIn('ada');
    const article = articles.get(site.publish(DRAFT).slug);
    for (const fan of fans) {
      signIn(fan);
      article.favorite();
    }
    expect(article.favorite()).toMatchObject({ favorited: true, favoritesCount: 105 });
    expect(article.unfavorite()).toMatchObject({ favorited: false, favoritesCount: 104 });
    expect(article.unfavorite().favoritesCount).toBe(104);
    signIn('ada');
    article.remove();
    expect(site.listFavorites(PAGE, 'fan-99')).toEqual({ articles: [], articlesCount: 0 });
    signIn('root', 'decoraft:admin');
    expect([favorites.byUser.count(), articles.byDate.count()]).toEqual([0, 0]);
  });
});

describe('the API', { tags: 'slow' }, () => {
  const secret = createSecret();
  let address: string;
  let routes: ReturnType<typeof createApi>;
  let close: (() => Promise<void>) | undefined;

  beforeAll(async () => {
    const peers = await freePeers(['a']);
    const node = await startNode({ id: 'a', peers, secret, dataDir: ':memory:', machines });
    address = node.address;
    const cluster = await connect([address], { secret });
    routes = createApi(cluster, secret);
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

  it('lists and counts articles, and forgets a deleted one', async () => {
    const [author, fan] = await Promise.all([signUp('author'), signUp('fan')]);
    const publish = async (article: object) =>
      (await author('POST /articles', { article: { ...DRAFT, ...article } })).article.slug;
    const first = await publish({ tagList: ['logs', 'votes'] });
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
    const paths = ['/articles?tag=logs', '/articles?favorited=fan'];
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

  it('finds the articles that have all words and a tag', async () => {
    const poet = await signUp('poet');
    for (const article of [
      { title: 'One', body: 'Replicated machines', tagList: ['verse'] },
      { title: 'Two', body: 'A machine for replication' },
      { title: 'Three', body: 'Machines', tagList: ['verse'] },
    ])
      await poet('POST /articles', { article: { ...DRAFT, ...article } });
    const search = async (query: string) => (await send(`GET /search?${query}`)).articles;
    expect(await search('text=machine+replicates')).toMatchObject([{ title: 'Two' }, { title: 'One' }]);
    expect(await search('text=machine+replicates&tag=verse')).toMatchObject([{ title: 'One' }]);
    expect(await search('text=!')).toEqual([]);
  });

  it('sorts the tags of an article, and keeps them unless an edit has tags', async () => {
    const tagger = await signUp('tagger');
    const { article } = await tagger('POST /articles', { article: { ...DRAFT, tagList: ['z', 'a', 'z'] } });
    const edit = async (edits: object) =>
      (await tagger(`PUT /articles/${article.slug}`, { article: edits })).article.tagList;
    expect(article.tagList).toEqual(['a', 'z']);
    expect(await edit({ body: 'Terms' })).toEqual(['a', 'z']);
    expect(await edit({ tagList: ['c', 'b'] })).toEqual(['b', 'c']);
    expect(await edit({ tagList: [] })).toEqual([]);
  });

  it('stores an empty biography or image as null', async () => {
    const shy = await signUp('shy');
    await shy('PUT /user', { user: { bio: 'Hides', image: 'shy.png' } });
    expect((await shy('PUT /user', { user: { bio: '' } })).user).toMatchObject({
      bio: null,
      image: 'shy.png',
    });
    await shy('PUT /user', { user: { image: '' } });
    expect((await send('GET /profiles/shy')).profile).toMatchObject({ bio: null, image: null });
  });

  it('responds with 404 to each request for an unknown article', async () => {
    const lost = await signUp('lost');
    const responses = await Promise.all([
      lost('GET /articles/none'),
      lost('PUT /articles/none', { article: DRAFT }),
      lost('DELETE /articles/none'),
      lost('POST /articles/none/favorite'),
      lost('DELETE /articles/none/favorite'),
      lost('GET /articles/none/comments'),
      lost('POST /articles/none/comments', { comment: { body: 'Hello' } }),
      lost('DELETE /articles/none/comments/1'),
    ]);
    expect(responses).toEqual(responses.map(() => ({ status: 404, errors: { article: ['not found'] } })));
  });

  it('names the field of each error, and shows no internals', async () => {
    const [owner, eve] = await Promise.all([signUp('owner'), signUp('eve')]);
    const path = `/articles/${(await owner('POST /articles', { article: DRAFT })).article.slug}`;
    await owner(`POST ${path}/comments`, { comment: { body: 'Mine' } });
    const cases = [
      [send('GET /articles/feed'), 401, 'token', 'is missing'],
      [send('GET /tags', undefined, 'forged'), 401, 'token', 'is invalid'],
      [
        send('POST /users/login', { user: { email: 'no@example.org', password } }),
        401,
        'credentials',
        'invalid',
      ],
      [eve(`PUT ${path}`, { article: DRAFT }), 403, 'article', 'forbidden'],
      [eve(`DELETE ${path}/comments/1`), 403, 'comment', 'forbidden'],
      [eve(`DELETE ${path}/comments/2`), 404, 'comment', 'not found'],
      [send('GET /profiles/none'), 404, 'profile', 'not found'],
      [eve('POST /profiles/none/follow'), 404, 'profile', 'not found'],
      [eve('PUT /user', { user: { bio: 'x'.repeat(100_000) } }), 413, 'request', 'is too large'],
      [eve('PUT /user'), 422, 'user', 'is invalid'],
      [eve('PUT /user', { user: { email: '' } }), 422, 'email', "can't be blank"],
      [eve('PUT /user', { user: { email: 'eve@' } }), 422, 'email', 'is invalid'],
      [eve('PUT /user', { user: { password: 'short' } }), 422, 'password', 'is too short'],
      [owner(`PUT ${path}`, { article: { title: ' ' } }), 422, 'title', "can't be blank"],
      [owner(`PUT ${path}`, { article: { tagList: null } }), 422, 'tagList', 'is invalid'],
      [eve(`POST ${path}/comments`, { comment: {} }), 422, 'body', "can't be blank"],
      [send(`GET /articles/${'x'.repeat(300)}`), 422, 'request', 'is invalid'],
    ] as const;
    for (const [response, status, field, message] of cases)
      expect(await response).toEqual({ status, errors: { [field]: [message] } });
  });

  it('erases a user with her articles and favourites', async () => {
    const [leaver, stayer] = await Promise.all([signUp('leaver'), signUp('stayer')]);
    const erased = `/articles/${(await leaver('POST /articles', { article: DRAFT })).article.slug}`;
    const kept = `/articles/${(await stayer('POST /articles', { article: DRAFT })).article.slug}`;
    await stayer(`POST ${erased}/favorite`);
    await leaver(`POST ${kept}/favorite`);
    await leaver(`POST ${kept}/comments`, { comment: { body: 'Bye' } });
    const cluster = await connect([address], { secret });
    onTestFinished(() => cluster.close());
    const { items } = await createAppClient(cluster).users.byUsername({ prefix: 'leaver', limit: 1 });
    const admin = new ClusterAdmin({ addresses: [address], secret });
    await new Eraser(admin, { principal: items[0]!.entity }).erase().finally(() => admin.close());

    expect(await leaver('GET /user')).toMatchObject({ status: 401 });
    expect(await send(`GET ${erased}`)).toMatchObject({ status: 404 });
    expect((await send(`GET ${kept}`)).article.favoritesCount).toBe(0);
    expect((await send(`GET ${kept}/comments`)).comments).toMatchObject([{ author: { username: '' } }]);
    // The total of a later page would include a favourite that has stayed.
    const readLaterPage = () => send('GET /articles?favorited=stayer&offset=1');
    await expect.poll(readLaterPage, { timeout: 10_000 }).toMatchObject({ articlesCount: 0 });
  });

  it('keeps a feed current with one live query', async () => {
    const [reader, writer] = await Promise.all([signUp('reader'), signUp('writer')]);
    const { token } = await reader('POST /token');
    const cluster = await connect([address], { token });
    onTestFinished(() => cluster.close());
    const feed = createAppClient(cluster).site.live.feed(PAGE);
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

function setScrypt(scrypt: unknown): void {
  Object.assign(crypto, { scrypt });
  syncBuiltinESMExports();
}

function openMachines(names: readonly string[]) {
  const site = testMachine(machines.site(), { receivers: machines });
  const { users } = site.$receivers;
  for (const name of names) users.get(name).register(name, `${name}@example.org`, new Secret('hash'));
  const signIn = (id: string, ...roles: string[]) => void (site.$principal = { id, roles });
  return { ...site.$receivers, signIn, site };
}
