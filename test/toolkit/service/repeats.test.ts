/** An error tells a caller to repeat the call of a service only if the method has not run. */
import { DecoraftError, type ErrorCode } from 'decoraft/client';
import type { ServerInterceptor } from 'decoraft/internal/rpc/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createRequest, EventReader, readReply, STREAM } from '../../features/http/support.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { FeedClient } from './generated/feed.client.js';
import { Feed } from './generated/operations.js';

const UNKNOWN = { code: 'Indeterminate', nextStep: 'may have happened', retryAfterMs: undefined };
const REFUSED = { code: 'Overloaded', nextStep: 'try later', mayHaveHappened: false };
const createOverloaded = () => new DecoraftError('Overloaded', 'busy', { data: { retryAfterMs: 5 } });
const forever = (): Promise<never> => new Promise(() => {});

async function start(interceptors: readonly ServerInterceptor[] = []) {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const feed = new Feed();
  const mailer = new Feed();
  const address = cluster.address('a');
  await cluster.startNode('a', {
    peers: { a: address },
    services: {
      feed: { service: feed, interceptors },
      mailer: { service: mailer, limits: { maxConcurrentCalls: 1 } },
    },
  });
  const links = new FaultyLinks(cluster.network, cluster.clock);
  const connection = await cluster.connect({ transport: links }, [address]);
  const catchError = (call: Promise<unknown>): Promise<unknown> =>
    cluster.during(call.catch((thrown: unknown) => thrown));
  const post = (method: string, headers = {}) =>
    cluster.assembled('a').http.fetch(createRequest(`http://localhost/api/feed/${method}`, {}, headers));
  return {
    cluster,
    connection,
    feed,
    mailer,
    links,
    client: new FeedClient(connection, 'feed'),
    catchError,
    post,
  };
}

const readFirst = (items: AsyncIterable<unknown>) => items[Symbol.asyncIterator]().next();

describe('a method that has run fails with Indeterminate', () => {
  it('if a service that it calls is overloaded, also over HTTP', async () => {
    const { catchError, client, cluster, connection, feed, mailer, post } = await start();
    const mails = new FeedClient(connection, 'mailer');
    mailer.onRun = forever;
    mails.run().catch(() => undefined);
    expect(await catchError(mails.run())).toMatchObject(REFUSED);
    feed.onRun = () => mails.run();
    expect(await catchError(client.run())).toMatchObject({ ...UNKNOWN, cause: { code: 'Overloaded' } });
    const { body, headers, status } = await cluster.during(readReply(post('run')));
    expect([status, headers.get('retry-after')]).toEqual([504, null]);
    expect(body).toMatchObject({ code: 'Indeterminate', mayHaveHappened: true });
  });

  it('for every error that invites a repetition, in every kind of method', async () => {
    const { catchError, client, feed } = await start();
    const codes: ErrorCode[] = ['Overloaded', 'Unavailable', 'NoLeader', 'DeadlineExceeded', 'NotLeader'];
    codes.push('Behind', 'NotMember', 'Moved', 'SchemaMismatch', 'SessionExpired', 'NoSpace', 'DiskFull');
    const errors = [
      ...codes.map((code) => new DecoraftError(code, 'inner')),
      new DecoraftError('ResourceExhausted', 'inner', { data: { retryAfterMs: 5 } }),
      new DecoraftError('Unauthenticated', 'inner', { data: { reset: 'userChanged' } }),
      new DecoraftError('Unauthenticated', 'inner', { data: { isTokenRefused: true } }),
    ];
    for (const error of errors) {
      feed.onRun = () => Promise.reject(error);
      feed.onFollow = () => ({ [Symbol.asyncIterator]: () => ({ next: () => Promise.reject(error) }) });
      const calls = [client.run(), readFirst(client.follow()), client.upload((async function* () {})())];
      for (const caught of await Promise.all(calls.map(catchError))) expect(caught).toMatchObject(UNKNOWN);
    }
    expect(feed.runCount).toBe(3 * errors.length);
  });

  it('after its deadline, and after a lost connection', async () => {
    const { catchError, client, cluster, feed, links } = await start();
    feed.onRun = forever;
    const late = await catchError(client.with({ timeoutMs: 100 }).run());
    expect(late).toMatchObject({ ...UNKNOWN, cause: { code: 'DeadlineExceeded' } });
    const lost = catchError(client.run());
    await cluster.until('the method runs', () => feed.runCount === 2);
    links.refuse(cluster.address('a'));
    expect(await lost).toMatchObject({ ...UNKNOWN, cause: { code: 'Unavailable' } });
    expect(await catchError(client.run())).toMatchObject({ code: 'Unavailable', mayHaveHappened: false });
  });

  it('if its node stops during a stream over HTTP', async () => {
    const { cluster, feed, post } = await start();
    feed.onFollow = async function* () {
      yield 1;
      await forever();
    };
    const reader = new EventReader(await cluster.during(post('follow', STREAM)));
    await cluster.closeNode('a');
    await cluster.until('the stream has ended', () => reader.hasEnded);
    expect(reader.events.at(-1)).toMatchObject({ event: 'problem', data: { code: 'Indeterminate' } });
  });
});

it('a bug in a method does not tell an end user to try again', async () => {
  const { catchError, client, feed } = await start();
  feed.onRun = () => Promise.reject(new TypeError('a bug'));
  expect(await catchError(client.run())).toMatchObject({
    code: 'Internal',
    plainMessage: expect.stringContaining('check its result'),
  });
});

describe('an error of an interceptor', () => {
  const refuse: ServerInterceptor = () => () => Promise.reject(createOverloaded());
  const failAfter: ServerInterceptor = (next) => (request) =>
    next(request).then(() => Promise.reject(createOverloaded()));
  const replaceContext: ServerInterceptor = (next) => (request) =>
    next({ ...request, context: Object.create(request.context) });

  it('is a refusal before the method', async () => {
    const { catchError, client } = await start([refuse]);
    expect(await catchError(client.run())).toMatchObject({ ...REFUSED, retryAfterMs: 5 });
    expect(await catchError(readFirst(client.follow()))).toMatchObject(REFUSED);
  });

  it.each([[[failAfter]], [[failAfter, replaceContext]]])(
    'is Indeterminate after the method (%#)',
    async (all) => {
      const { catchError, client, feed } = await start(all);
      expect([await catchError(client.run()), feed.runCount]).toMatchObject([UNKNOWN, 1]);
    },
  );

  it('keeps a method from starting that another interceptor has delayed', async () => {
    const resume = Promise.withResolvers<void>();
    const delay: ServerInterceptor = (next) => async (request) => {
      await resume.promise;
      return next(request);
    };
    const timeOut: ServerInterceptor = (next) => (request) =>
      Promise.race([next(request), Promise.reject(createOverloaded())]);
    const { catchError, client, cluster, feed } = await start([timeOut, delay]);
    expect(await catchError(client.run())).toMatchObject(REFUSED);
    resume.resolve();
    await cluster.pass(50);
    expect(feed.runCount).toBe(0);
  });
});
