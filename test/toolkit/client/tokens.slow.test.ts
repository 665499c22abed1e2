import { Queue } from '@decoraft/collections/client';
import { noopLogger } from 'decoraft/internal/base';
import { expect, it } from 'vitest';
import { catchError, startSite, TOKEN_LIFE_MS } from './site.js';

const refuse = (): Promise<string> => Promise.reject(new Error('please log in'));

it.each([
  ['throws', refuse, 'please log in'],
  ['has no token', () => undefined, 'no token'],
  ['returns an invalid token', () => 'Unauthorized', 'another secret or issuer'],
  ['never returns', () => new Promise<string>(() => undefined), 'has not returned'],
])(
  'a token function that %s is called at most ten times a minute, until the user is back',
  async (_, respond, text) => {
    const { cluster, link, login, notes, page, resets, setUser } = await startSite();
    const mine = notes.live.mine();
    mine.subscribe(() => undefined);
    await cluster.during(notes.add('piano'));
    Object.assign(login, { calls: 0, respond });
    link.cut();
    await cluster.pass(60_000, 100);
    expect(login.calls).toBeLessThanOrEqual(10);
    expect([page.status, mine.current]).toEqual(['unauthenticated', undefined]);
    const error = { code: 'Unauthenticated', message: expect.stringContaining(text) };
    expect(await catchError(notes.add('flute'))).toMatchObject(error);
    setUser('ada');
    await cluster.pass(25_000, 100);
    expect([page.status, mine.current, resets]).toEqual(['connected', ['piano'], ['loggedOut', 'loggedIn']]);
  },
);

it('an offline page keeps its values, although its token function throws and its token expires', async () => {
  const { cluster, link, login, notes, page, resets, setUser } = await startSite();
  await cluster.during(notes.add('piano'));
  const mine = notes.live.mine();
  const statuses = new Set<string>();
  mine.subscribe(({ status }) => statuses.add(status));
  await cluster.until('the query is live', () => mine.current);
  Object.assign(login, { calls: 0, respond: refuse });
  link.cut({ staysDown: true });
  await cluster.pass(TOKEN_LIFE_MS + 1_000, 100);
  expect([page.status, mine.current]).toEqual(['reconnecting', ['piano']]);
  expect(login.calls).toBeLessThanOrEqual(10);
  setUser('ada');
  link.isUp = true;
  await cluster.until('the query is live again', () => mine.getSnapshot().status === 'live');
  expect([resets, [...statuses]]).toEqual([[], ['live', 'stale']]);
});

it('a command outlasts two failures of the token function', async () => {
  const { cluster, issue, link, login, notes, resets } = await startSite();
  login.calls = 0;
  login.respond = () => (login.calls <= 2 ? refuse() : issue('ada'));
  link.cut();
  expect([await cluster.during(notes.add('piano')), resets]).toEqual(['ada', []]);
});

it('refreshToken() logs out at the first failure, and logs in despite the backoff', async () => {
  const { cluster, login, page, resets, setUser } = await startSite();
  for (const respond of [refuse, () => 'Unauthorized']) {
    login.respond = respond;
    await cluster.during(page.refreshToken());
    expect(page.status).toBe('unauthenticated');
    setUser('bob');
    await cluster.during(page.refreshToken());
    expect(page.status).toBe('connected');
  }
  expect(resets).toEqual(['loggedOut', 'userChanged', 'loggedOut', 'loggedIn']);
});

it('a queue worker continues after the server of its tokens was down', async () => {
  const { cluster, link, login, page, setUser } = await startSite('opaque', { logger: { ...noopLogger } });
  const queue = new Queue<string>(page, 'queues', 'mail');
  const handled: string[] = [];
  const working = catchError(queue.consume(({ item }) => void handled.push(item)));
  await cluster.pass(500);
  login.respond = refuse;
  link.cut();
  await cluster.until('the worker is logged out', () => page.status === 'unauthenticated');
  setUser('ada');
  await cluster.during(page.refreshToken());
  await cluster.during(queue.enqueue('hello'));
  // A worker waits in real time.
  await expect.poll(() => cluster.pass(2_000).then(() => handled)).toEqual(['hello']);
  await cluster.during(page.drain());
  expect(await working).toBeUndefined();
});

it.each([
  ['all addresses refuse the token before the client is logged out', undefined],
  ['the client is logged out while it still dials one address', 'ws://two'],
])('a subscription of a revoked user ends with the error of the logout if %s', async (_, slowAddress) => {
  const { cluster, link, notes, page, revoked } = await startSite();
  const events = notes.onAdded();
  await cluster.during(events.ready);
  const logout = new Promise((resolve) => page.on('reset', ({ error }) => resolve(error)));
  link.slowAddress = slowAddress;
  revoked.add('ada');
  const error = await cluster.during(catchError(events[Symbol.asyncIterator]().next()));
  expect(error?.message).toMatch(/^Unauthenticated: "ada" or its token is revoked/);
  expect(error).toBe(await cluster.during(logout));
});

it('subscriptions, live queries and workers outlast two refused tokens', async () => {
  const { cluster, issue, link, login, notes, page, resets } = await startSite('opaque', {
    logger: { ...noopLogger },
  });
  const received: string[] = [];
  await cluster.during(notes.onAdded(() => received.push('event')));
  const statuses = new Set<string>();
  notes.live.mine().subscribe(({ status }) => statuses.add(status));
  await cluster.until('the query is live', () => statuses.has('live'));
  login.calls = 0;
  login.respond = () => (login.calls <= 2 ? 'Unauthorized' : issue('ada'));
  link.cut();
  await cluster.until('the page is offline', () => page.status === 'reconnecting');
  const queue = new Queue<string>(page, 'queues', 'mail');
  const working = catchError(queue.consume(({ item }) => void received.push(item)));
  await cluster.until('the page is back', () => page.status === 'connected');
  await cluster.during(Promise.all([notes.add('piano'), queue.enqueue('job')]));
  // A worker waits in real time.
  await expect.poll(() => cluster.pass(100).then(() => received.toSorted())).toEqual(['event', 'job']);
  expect([resets, [...statuses]]).toEqual([[], ['live', 'stale']]);
  await cluster.during(page.drain());
  expect(await working).toBeUndefined();
});
