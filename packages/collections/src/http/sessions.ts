import type { Cluster } from 'decoraft/client';
import { ReplicatedMapClient } from '../map/replicated-map.js';
import { callInSession, checkPositive, describeFailedCall, refuseActAs, warn } from '../support/calls.js';
import { toHttpError } from './exchange.js';

/** Options of `createSessionStore`. */
export interface SessionStoreOptions {
  /** Time to live of a session whose cookie has no expiry, in milliseconds; 24 hours by default. */
  readonly ttlMs?: number;
}

interface WebSession {
  readonly cookie: { readonly expires?: Date | string | null | undefined };
  /** `regenerate` of `@fastify/session` keeps the key of a session, and changes this generation. */
  readonly __fastifySessionMetadata?: { readonly generation: string };
}

/** Replaces a destroyed session for a while, so that a request in flight cannot store it again. */
const DESTROYED = 'null';
const DESTROYED_TTL_MS = 600_000;

/** `never` fits the session type of every application. */
type Callback = (error: Error | null, session?: never) => void;

/** The store interface of `express-session` and `@fastify/session`. */
export interface SessionStore {
  get(id: string, callback: Callback): void;
  set(id: string, session: WebSession, callback?: Callback): void;
  /** For `@fastify/session`. Fails with the code `ENOENT` unless the stored session has that generation. */
  compareAndSet(id: string, generation: string, session: WebSession, callback?: Callback): void;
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
  options: SessionStoreOptions = {},
): SessionStore {
  const { ttlMs = 86_400_000 } = options;
  refuseActAs(machine, options);
  checkPositive({ ttlMs });
  const map = new ReplicatedMapClient<string>(cluster, machine);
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
  const replace = async (id: string, session: WebSession): Promise<void> => {
    const text = JSON.stringify(session);
    const { value, version = 0 } = (await map.getEntry(id)) ?? {};
    // If the version has changed, the concurrent write counts as the later one.
    if (value !== DESTROYED) await map.setIfVersion(id, version, text, { ttlMs: getTtlMs(session) });
  };
  const replaceGeneration = async (id: string, generation: string, session: WebSession): Promise<void> => {
    const text = JSON.stringify(session);
    for (;;) {
      const { value = DESTROYED, version = 0 } = (await map.getEntry(id)) ?? {};
      if (value === DESTROYED || getGeneration(id, JSON.parse(value) as WebSession) !== generation)
        throw Object.assign(new Error('The session has ended, or was regenerated'), { code: 'ENOENT' });
      const isSet = (await map.setIfVersion(id, version, text, { ttlMs: getTtlMs(session) })) !== undefined;
      // A concurrent write may count as the later one, but must not bring back the cookie from before a login.
      if (isSet || getGeneration(id, session) === generation) return;
    }
  };
  return {
    get: (id, callback) =>
      settle(
        map.get(id).then((text = DESTROYED): unknown => JSON.parse(text)),
        callback,
      ),
    set: (id, session, callback) => write(() => replace(id, session), callback),
    compareAndSet: (id, generation, session, callback) =>
      write(() => replaceGeneration(id, generation, session), callback),
    touch: (id, session, callback) => write(() => map.touch(id, getTtlMs(session)), callback),
    destroy: (id, callback) => write(() => map.set(id, DESTROYED, { ttlMs: DESTROYED_TTL_MS }), callback),
  };
}

function getGeneration(id: string, session: WebSession): string {
  return session['__fastifySessionMetadata']?.generation ?? id;
}

function settle(work: Promise<unknown>, callback: Callback): void {
  work.then(
    (value) => callback(null, value as never),
    (error: unknown) => callback(toHttpError(error)),
  );
}
