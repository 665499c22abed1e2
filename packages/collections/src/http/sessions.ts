import type { Cluster } from 'decoraft/client';
import { callInSession, checkPositive, describeFailedCall, warn } from '../calls.js';
import { ReplicatedMapClient } from '../replicated-map.js';
import { toHttpError } from './policies.js';

export interface SessionStoreOptions {
  /** Time to live of a session whose cookie has no expiry, in milliseconds; 24 hours by default. */
  readonly ttlMs?: number;
}

interface WebSession {
  readonly cookie: { readonly expires?: Date | string | null | undefined };
}

/** `never` fits the session type of every application. */
type Callback = (error: Error | null, session?: never) => void;

/** The store interface of `express-session` and `@fastify/session`. */
export interface SessionStore {
  get(id: string, callback: Callback): void;
  set(id: string, session: WebSession, callback?: Callback): void;
  touch(id: string, session: WebSession, callback?: Callback): void;
  destroy(id: string, callback?: Callback): void;
}

/**
 * Stores web sessions as JSON. Reads are linearizable, so a login or logout counts in all processes at once.
 *
 * @param machine The name of a `ReplicatedMap` that holds only sessions.
 */
export function createSessionStore(
  cluster: Cluster,
  machine: string,
  { ttlMs = 86_400_000 }: SessionStoreOptions = {},
): SessionStore {
  checkPositive({ ttlMs });
  const map = new ReplicatedMapClient<string>(cluster, machine, { consistency: 'linearizable' });
  const getTtlMs = ({ cookie: { expires } }: WebSession): number =>
    expires ? Math.max(1, new Date(expires).getTime() - Date.now()) : ttlMs;
  const logError: Callback = (error) => {
    if (!error) return;
    warn(cluster, `a web session in ${machine} may be outdated: ${describeFailedCall(error.cause ?? error)}`);
  };
  const write = (command: () => Promise<unknown>, callback = logError): void =>
    settle(
      callInSession(cluster, command).then(() => undefined),
      callback,
    );
  return {
    get: (id, callback) =>
      settle(
        map.get(id).then((text = 'null'): unknown => JSON.parse(text)),
        callback,
      ),
    set: (id, session, callback) =>
      write(() => map.set(id, JSON.stringify(session), { ttlMs: getTtlMs(session) }), callback),
    touch: (id, session, callback) => write(() => map.touch(id, getTtlMs(session)), callback),
    destroy: (id, callback) => write(() => map.delete(id), callback),
  };
}

function settle(work: Promise<unknown>, callback: Callback): void {
  work.then(
    (value) => callback(null, value as never),
    (error: unknown) => callback(toHttpError(error)),
  );
}
