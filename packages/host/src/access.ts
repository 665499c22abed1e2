import type { Access } from '@decoraft/base';
import { GROUP_METHOD } from '@decoraft/protocol';
import type { Method } from '@decoraft/rpc';

const ADMIN = ['admin'];

/**
 * The callers of each method of a group. Methods for all principals check each call of a machine, and the owner of
 * the session, themselves.
 */
const GROUP_ACCESS: Readonly<Record<keyof typeof GROUP_METHOD, NonNullable<Access>>> = {
  propose: 'authenticated',
  query: 'authenticated',
  keepAlive: 'authenticated',
  events: 'authenticated',
  relayKeepAlive: 'authenticated',
  relayEvents: 'authenticated',
  info: 'authenticated',
  join: ADMIN,
  joinCheck: ADMIN,
  remove: ADMIN,
  transfer: ADMIN,
  configure: ADMIN,
  step: 'node',
  identify: 'node',
  stepInParts: 'node',
  forward: 'node',
  installSnapshot: 'node',
  stateHashes: 'node',
  machines: 'node',
  memberDisk: 'node',
  memberStatus: 'node',
  checkMembership: 'node',
};

const ACCESS_BY_NAME: ReadonlyMap<string, Access> = new Map(
  Object.entries(GROUP_METHOD).map(([key, name]) => [name, GROUP_ACCESS[key as keyof typeof GROUP_METHOD]]),
);

/** Adds the access of {@link GROUP_ACCESS} to a method of a group. Other methods need `admin` by default. */
export function addAccess(method: Method): Method {
  return { ...method, access: ACCESS_BY_NAME.get(method.name) ?? method.access ?? ADMIN };
}
