/** Finds the IDs of users in the record of an entity. */
import type { LoggedPrincipal } from '../../../base/index.js';
import { listWriters } from './meter.js';
import { decodeRecord, type EntityRecord } from './record.js';

export function listIds(principal: LoggedPrincipal | undefined): readonly string[] {
  return [principal?.id, principal?.actor, principal?.owner].filter((id) => id !== undefined);
}

export function listHeaderPrincipals({
  header: { endedSessions, meter, owner, timers },
}: EntityRecord): readonly string[] {
  const callers = [...timers, ...endedSessions].flatMap(({ principal }) => listIds(principal));
  return [...(owner ? [owner] : []), ...(meter ? listWriters(meter) : []), ...callers];
}

/** Returns the IDs of the principals that the record of an entity names outside of its fields. */
export function listPrincipals(record: Uint8Array): readonly string[] {
  return listHeaderPrincipals(decodeRecord(record));
}
