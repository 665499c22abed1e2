/**
 * Better Auth reads a password's hash, takes a tenth of a second to verify it, and only then stores the new session. A
 * reset in between ends all sessions but that one. So a thief who logs in all the time would keep his access.
 *
 * Each request therefore remembers the passwords that it has read, and only stores a session if they are unchanged.
 */
import { tryGetCurrentAuthEndpointContext } from '@better-auth/core/context';
import type { Read } from '../store/auth-store.machine.js';
import type { Query, Write } from '../store/records.js';
import { type Cursor, type Page, toStamp } from '../store/search.js';

/** By the context of a request. Each has the latest page with a password. */
const latestReads = new WeakMap<object, Read>();

export function notePage(query: Query, cursor: Cursor | undefined, page: Page): void {
  const request = tryGetCurrentAuthEndpointContext()?.context;
  if (request && query.model === 'account' && page.records.some((fields) => 'password' in fields))
    latestReads.set(request, { kind: 'page', query, cursor, stamp: toStamp(page) });
}

/** Returns the reads that must still be current when these writes are applied. */
export function listPasswordReads(writes: readonly Write[]): Read[] {
  const request = tryGetCurrentAuthEndpointContext()?.context;
  if (!request) return [];
  // The request changes the account itself, as `changePassword` does.
  if (writes.some(({ model }) => model.name === 'account')) latestReads.delete(request);
  const read = latestReads.get(request);
  const logsIn = writes.some(({ change, model }) => change.kind === 'create' && model.name === 'session');
  return read && logsIn ? [read] : [];
}
