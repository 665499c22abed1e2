import { Lock } from '@decoraft/collections/client';
import { DecoraftError, type Interceptor } from 'decoraft/client';
import { describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { GreeterClient } from '../service/generated/greeter.client.js';
import { catchError, startSite, TOKEN_LIFE_MS } from './site.js';

const REFUSED = { code: 'Unauthenticated', data: { reset: 'userChanged' } };

describe.each(['opaque', 'JWT'] as const)('with %s tokens', (kind) => {
  it('no call that waits for a connection runs as the next user', async () => {
    const { cluster, link, notes, page, readNotes, resets, setUser } = await startSite(kind);
    const counter = new CounterClient(page.group('other'), 'counter');
    link.cut({ staysDown: true });
    await cluster.until('the page is offline', () => page.status === 'reconnecting');
    const calls = [
      notes.add('piano'),
      counter.add(1),
      notes.page({ limit: 1, after: 'piano' }),
      notes.onAdded().ready,
    ];
    const errors = Promise.all(calls.map(catchError));
    await cluster.pass(500);
    const greeting = catchError(new GreeterClient(page, 'greeter').greet('piano'));
    setUser('bob');
    link.isUp = true;
    for (const error of await cluster.during(errors))
      expect(error).toMatchObject({ ...REFUSED, mayHaveHappened: false });
    expect(await cluster.during(greeting)).toMatchObject(REFUSED);
    expect(await cluster.during(notes.add('drums'))).toBe('bob');
    expect(await cluster.during(counter.add(10))).toBe(10);
    expect(await readNotes('bob')).toEqual(['drums']);
    expect(resets).toEqual(['userChanged']);
    expect(link.sentText).not.toContain('piano');
  });

  it.each(['first', 'later'])(
    'a %s command whose reply is lost may have run, and is not repeated',
    async (which) => {
      const { cluster, link, notes, readNotes, setUser } = await startSite(kind);
      if (which === 'later') await cluster.during(notes.add('flute'));
      link.losesResponses = true;
      const adding = catchError(notes.add('piano'));
      await cluster.pass(200);
      setUser('bob');
      link.cut();
      expect(await cluster.during(adding)).toMatchObject({ code: 'Indeterminate', mayHaveHappened: true });
      expect(await readNotes('ada')).toContain('piano');
      expect(await readNotes('bob')).toEqual([]);
    },
  );

  it('live queries lose their values and optimistic updates, and start again', async () => {
    const { cluster, notes, page, setUser } = await startSite(kind);
    await cluster.during(notes.add('piano'));
    const running = notes.live.mine();
    const idle = notes.live.page({ limit: 1 });
    const shown: unknown[] = [];
    running.subscribe(({ value }) => shown.push(value));
    const stop = idle.subscribe(() => undefined);
    await cluster.until('both have a value', () => running.current && idle.current);
    stop();
    running.optimistic(new Promise(() => undefined), () => ['harp']);
    setUser('bob');
    await cluster.during(page.refreshToken());
    expect(page.status).toBe('connected');
    expect(idle.getSnapshot()).toEqual({ status: 'loading' });
    await cluster.until('the query is live', () => running.current);
    expect(shown.slice(-2)).toEqual([undefined, []]);
  });

  it('calls during refreshToken() run as the new user, in order, unless they have ended', async () => {
    const { cluster, issue, login, notes, page, readNotes } = await startSite(kind);
    const token = Promise.withResolvers<string>();
    login.respond = () => token.promise;
    const calls = Promise.all([page.refreshToken(), notes.add('one'), notes.add('two')]);
    const late = await cluster.during(catchError(notes.with({ timeoutMs: 100 }).add('late')));
    expect(late).toMatchObject({ code: 'Unavailable', mayHaveHappened: false });
    token.resolve(issue('bob'));
    await cluster.during(calls);
    expect(await readNotes('bob')).toEqual(['one', 'two']);
  });

  it('new tokens of the same user disturb nothing, and one serves all addresses', async () => {
    const { cluster, login, notes, page, resets } = await startSite(kind);
    const held = await cluster.during(new Lock(page, 'locks', 'door').acquire());
    const statuses = new Set<string>();
    notes.live.mine().subscribe(({ status }) => statuses.add(status));
    page.on('statusChanged', ({ status }) => statuses.add(status));
    await cluster.during(Promise.all([notes.add('piano'), page.refreshToken()]));
    await cluster.pass(1.2 * TOKEN_LIFE_MS, 100);
    expect([resets, [...statuses], held.signal.aborted, login.calls]).toEqual([[], ['live'], false, 4]);
  });

  it('a renewal notices another user', async () => {
    const { cluster, notes, resets, setUser } = await startSite(kind);
    setUser('bob');
    await cluster.pass(0.6 * TOKEN_LIFE_MS, 100);
    expect([resets, await cluster.during(notes.add('drums'))]).toEqual([['userChanged'], 'bob']);
  });
});

it('a logout frees the locks at once, and drops unread events and items', async () => {
  const { cluster, connectAs, notes, page, resets, setUser } = await startSite();
  const held = await cluster.during(new Lock(page, 'locks', 'door').acquire());
  const events = notes.onAdded();
  const items = new GreeterClient(page, 'greeter').count(5)[Symbol.asyncIterator]();
  await cluster.during(Promise.all([events.ready, notes.add('piano'), items.next()]));
  await cluster.pass(200);
  setUser(undefined);
  await page.refreshToken();
  expect([page.status, resets, held.signal.aborted]).toEqual(['unauthenticated', ['loggedOut'], true]);
  for (const call of [events[Symbol.asyncIterator]().next(), items.next(), notes.mine()].map(catchError))
    expect(await call).toMatchObject({ data: { reset: 'loggedOut' } });
  expect(await cluster.during(new Lock(await connectAs('bob'), 'locks', 'door').tryAcquire())).toBeDefined();
});

it('a query is not sent over the connection that reveals the next user', async () => {
  const { cluster, link, notes, page, setUser } = await startSite('opaque');
  setUser('bob');
  const offline = new Promise((resolve) => page.on('statusChanged', resolve));
  const reading = offline.then(() => catchError(notes.page({ limit: 1, after: 'piano' })));
  link.cut();
  expect(await cluster.during(reading)).toMatchObject(REFUSED);
  expect(await cluster.during(notes.add('drums'))).toBe('bob');
  expect(link.sentText).not.toContain('piano');
});

it('an interceptor cannot carry a command over to the next user', async () => {
  const gate = Promise.withResolvers<void>();
  const delay: Interceptor = (next) => async (request) => {
    await gate.promise;
    return next(request);
  };
  const { cluster, notes, page, setUser } = await startSite('opaque', { interceptors: [delay] });
  const adding = catchError(notes.add('piano'));
  setUser('bob');
  await cluster.during(page.refreshToken());
  gate.resolve();
  expect(await cluster.during(adding)).toMatchObject(REFUSED);
});

it('a lock that waits between two attempts is not taken for the next user', async () => {
  let isRefusing = true;
  const refuse: Interceptor = (next) => async (request) => {
    if (isRefusing) throw new DecoraftError('Overloaded', 'retry');
    return next(request);
  };
  const { cluster, page, setUser } = await startSite('JWT', { interceptors: [refuse] });
  const acquiring = catchError(new Lock(page, 'locks', 'door').acquire());
  await cluster.pass(10);
  setUser('bob');
  page.on('reset', () => (isRefusing = false));
  await cluster.during(page.refreshToken());
  expect(await cluster.during(acquiring)).toMatchObject({ data: { reset: 'userChanged' } });
});

it("the next user's first command opens a session", async () => {
  const { cluster, notes, page, setUser } = await startSite();
  await cluster.during(notes.add('piano'));
  setUser('bob');
  await cluster.during(page.refreshToken());
  expect(await cluster.during(notes.add('drums'))).toBe('bob');
});

it('a late token of the former user is ignored', async () => {
  const { cluster, issue, login, notes, page, resets, setUser } = await startSite();
  const late = Promise.withResolvers<string>();
  login.respond = () => late.promise;
  const first = page.refreshToken();
  const adding = catchError(notes.add('piano'));
  setUser('bob');
  await cluster.during(Promise.all([first, page.refreshToken()]));
  late.resolve(issue('ada'));
  await cluster.pass(2_000);
  expect(await adding).toMatchObject({ code: 'Cancelled', mayHaveHappened: false });
  expect([resets, await cluster.during(notes.add('drums'))]).toEqual([['userChanged'], 'bob']);
});
