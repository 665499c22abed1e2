import { queueByAddress, queueByUser } from '@decoraft/better-auth/server';
import { betterAuth } from 'better-auth';
import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { getCredentials, toRequestHeaders } from './support.js';

const auth = betterAuth({
  baseURL: 'http://127.0.0.1',
  secret: 'a2c7e1f04b9d4e6fa8b35c0d7e19f246-only-for-tests',
  emailAndPassword: { enabled: true, password: { hash: async (text) => text, verify: async () => true } },
  logger: { disabled: true },
  telemetry: { enabled: false },
});

/** A route whose requests run until the test ends them. */
function createRoute(queue: typeof queueByAddress) {
  const started: string[] = [];
  const running: (() => void)[] = [];
  const handle = queue(auth, ({ url }) => {
    started.push(url!);
    return new Promise<void>((resolve) => running.push(resolve));
  });
  /** Resolves to the status. */
  async function send(url: string, headers: Record<string, string>): Promise<number> {
    const request = Object.assign(new IncomingMessage(new Socket()), { url, headers });
    const response = new ServerResponse(request);
    await handle(request, response);
    return response.statusCode;
  }
  async function finish(count: number): Promise<void> {
    for (let at = 0; at < count; at++) (await vi.waitUntil(() => running.shift(), { interval: 1 }))();
  }
  return { finish, send, started };
}

const from = (address: string) => ({ 'x-forwarded-for': address });

async function logIn(name: string, method: 'signUpEmail' | 'signInEmail') {
  const { headers } = await auth.api[method]({ body: getCredentials(name), asResponse: true });
  return { cookie: toRequestHeaders(headers).get('cookie')! };
}

it('lets an occasional address pass a flood, and counts an IPv6 network as one', async () => {
  const { finish, send, started } = createRoute(queueByAddress);
  const flood = Array.from({ length: 22 }, (_, at) => send('eve', from(`2001:db8::${at + 1}`)));
  expect(await flood.at(-1)).toBe(429);
  const honest = send('ada', from('192.0.2.1'));
  await vi.waitUntil(() => started.length === 1);
  await finish(22);
  expect(await honest).toBe(200);
  expect(started.indexOf('ada')).toBe(1);
});

it('continues after a request that never ends, and refuses those that have waited too long', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { send, started } = createRoute(queueByAddress);
  void send('first', from('192.0.2.1'));
  await vi.advanceTimersByTimeAsync(1_000);
  void send('second', from('192.0.2.2'));
  const third = send('third', from('192.0.2.3'));
  await vi.advanceTimersByTimeAsync(10_000);
  expect(started).toEqual(['first', 'second']);
  expect(await third).toBe(429);
});

/** Returns a function that makes a queue. Its result sends a login, and resolves to whether the queue rests after it. */
function createPacedRoute({ hashMs, waitMs }: { hashMs: number; waitMs: number }) {
  let nowMs = performance.now();
  const now = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => now.mockRestore());
  const hash = async (text: string): Promise<string> => {
    nowMs += hashMs;
    return text;
  };
  const paced = betterAuth({
    ...auth.options,
    emailAndPassword: { enabled: true, password: { hash, verify: async () => true } },
  });
  return () => {
    let onHandled = (): void => undefined;
    const handle = queueByAddress(paced, async () => {
      nowMs += waitMs;
      // Better Auth also hashes the password of an unknown user.
      await paced.api.signInEmail({ body: getCredentials('nobody') }).catch(() => undefined);
      setImmediate(onHandled);
    });
    return async (): Promise<boolean> => {
      const request = Object.assign(new IncomingMessage(new Socket()), { headers: from('192.0.2.1') });
      const stillResting = new Promise<boolean>((resolve) => (onHandled = () => resolve(true)));
      return Promise.race([handle(request, new ServerResponse(request)).then(() => false), stillResting]);
    };
  };
}

it('does not rest after logins that have waited for the cluster', async () => {
  const send = createPacedRoute({ hashMs: 100, waitMs: 15_000 })();
  expect([await send(), await send(), await send()]).toEqual([false, false, false]);
});

it('rests after a burst of hashes, and only in the queue that has caused them', async () => {
  const createQueue = createPacedRoute({ hashMs: 1_000, waitMs: 0 });
  const [send, sendToOther] = [createQueue(), createQueue()];
  expect([await send(), await send(), await send()]).toEqual([false, false, true]);
  expect(await sendToOther()).toBe(false);
});

it('counts a hash during which the process was suspended as one second', async () => {
  expect(await createPacedRoute({ hashMs: 600_000, waitMs: 0 })()()).toBe(false);
});

it('runs one request of a user at a time, whatever her logins and addresses', async () => {
  const { finish, send, started } = createRoute(queueByUser);
  const logins = [await logIn('eve', 'signUpEmail'), await logIn('eve', 'signInEmail')];
  for (const [at, login] of logins.entries()) void send('eve', { ...login, ...from(`192.0.2.${at}`) });
  void send('ada', await logIn('ada', 'signUpEmail'));
  await vi.waitUntil(() => started.includes('ada'));
  expect(started).toEqual(['eve', 'ada']);
  await finish(3);
});

it('refuses a missing, forged or ended login, and reads the store only for the last', async () => {
  const { send, started } = createRoute(queueByUser);
  const ended = await logIn('cleo', 'signUpEmail');
  await auth.api.signOut({ headers: ended });
  const findOne = vi.spyOn((await auth.$context).adapter, 'findOne');
  onTestFinished(() => findOne.mockRestore());
  const forged = { cookie: ended.cookie.replace('session_token=', '$&x') };
  for (const headers of [{}, forged, ended, ended]) expect(await send('cleo', headers)).toBe(401);
  // The nearest node and then the leader are read, for the first of the two ended requests.
  expect(findOne).toHaveBeenCalledTimes(2);
  expect(started).toEqual([]);
});
