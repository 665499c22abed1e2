/**
 * Shares the time of a web server among the callers of its login.
 *
 * A request costs Better Auth milliseconds of the main thread, and a password a tenth of a second of the thread pool. A
 * node in the same process needs both. Better Auth's rate limit does not protect them: it counts each address on its
 * own, and only after most of that work. So requests wait for their turn here, before Better Auth sees them.
 */
import { getIP } from '@better-auth/core/utils/ip';
import { parseCookies } from 'better-auth/cookies';
import { fromNodeHeaders } from 'better-auth/node';
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { withoutRound } from './adapter/login-reads.js';
import { FairQueue } from './fair-queue.js';
import { HashingPace, measureHashing } from './hashing-pace.js';
import { type AuthContext, findSessionUser } from './sessions.js';

/** The users whose requests run at the same time. */
const CONCURRENT_USERS = 8;
/** The user of a cookie only selects the queue, so it may be this old. The handler checks the session itself. */
const USER_CACHE_MS = 60_000;

/** A route of Node.js or Express. Its turn ends when the promise settles, or after ten seconds. */
type Handler<Request, Response> = (request: Request, response: Response) => Promise<unknown>;

/**
 * Limits the routes that need no login, such as those that check a password, with a fair queue by IP address. Runs
 * one request at a time, and the address with the fewest recent requests goes first. Each call of this function
 * makes a queue of its own, so a flood of sign-ups need not delay the logins.
 *
 * After two seconds of hashing in a burst, the queue hashes for a quarter of the time: about three passwords a second.
 * No other time counts, such as a wait for the cluster. For that, it wraps the password functions of `auth`.
 * A request receives the status 429 if it has waited for ten seconds, or if 20 others of its address are waiting.
 *
 * @param auth The result of `betterAuth()`. Its options say which header has the address.
 * @param handler Read the body before it, or a slow caller holds up the others.
 */
export function queueByAddress<Request extends IncomingMessage, Response extends ServerResponse>(
  auth: AuthContext,
  handler: Handler<Request, Response>,
): Handler<Request, Response> {
  const queue = new FairQueue(1);
  const pace = new HashingPace();
  return async (request, response) => {
    const { options, password } = await auth.$context;
    measureHashing(password);
    const address = getIP(fromNodeHeaders(request.headers), options) ?? request.socket.remoteAddress ?? '';
    if (!(await queue.run(address, () => pace.runAndRest(() => handler(request, response)))))
      refuseAsBusy(response);
  };
}

/**
 * Limits the routes that need a login, with a fair queue by user. Like {@link queueByAddress}, but it counts the
 * requests of each user, whatever the number of her logins and addresses. Up to eight users have one running request
 * each.
 *
 * A request without the cookie of a stored session receives the status 401 at once.
 */
export function queueByUser<Request extends IncomingMessage, Response extends ServerResponse>(
  auth: AuthContext,
  handler: Handler<Request, Response>,
): Handler<Request, Response> {
  const queue = new FairQueue(CONCURRENT_USERS);
  const findCachedUser = createUserFinder(auth);
  return async (request, response) => {
    const token = await readSessionToken(auth, request);
    const user = token && (await findCachedUser(token));
    if (!user) refuse(response, 401, 'Please log in.');
    else if (!(await queue.run(user, () => handler(request, response)))) refuseAsBusy(response);
  };
}

/** Checks the signature of the cookie, so that a forged one costs no query. */
async function readSessionToken(
  auth: AuthContext,
  { headers }: IncomingMessage,
): Promise<string | undefined> {
  const { authCookies, secret } = await auth.$context;
  const cookie = parseCookies(headers.cookie ?? '').get(authCookies.sessionToken.name) ?? '';
  const [token = '', signature = ''] = cookie.split('.');
  const expected = createHmac('sha256', secret).update(token).digest();
  const given = Buffer.from(signature, 'base64');
  return given.length === expected.length && timingSafeEqual(given, expected) ? token : undefined;
}

/** Returns a function that finds the user of a session's token, with one query in each period of the cache. */
function createUserFinder(auth: AuthContext): (token: string) => Promise<string | undefined> {
  const users = new Map<string, Promise<string | undefined>>();
  let clearAtMs = 0;
  return (token) => {
    if (performance.now() >= clearAtMs) {
      users.clear();
      clearAtMs = performance.now() + USER_CACHE_MS;
    }
    const known = users.get(token);
    if (known) return known;
    const user = findUser(auth, token);
    users.set(token, user);
    user.catch(() => users.delete(token));
    return user;
  };
}

/** A session that the nearest node lacks may be new, so only a linearizable read may refuse its cookie. */
async function findUser(auth: AuthContext, token: string): Promise<string | undefined> {
  const find = (): Promise<string | undefined> => findSessionUser(auth, 'token', token);
  return (await withoutRound(find)) ?? find();
}

function refuseAsBusy(response: ServerResponse): void {
  refuse(response.setHeader('retry-after', '10'), 429, 'Too many requests. Please try again later.');
}

/** Responds in the format of Better Auth's errors. */
function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify({ message }));
}
