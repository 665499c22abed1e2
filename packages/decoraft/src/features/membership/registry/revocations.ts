import type { MemberIncarnation, Standing } from '../records.js';
import type { MembershipState } from './membership-state.js';

/** Revocations of IDs that have left the membership are forgotten above this number, the oldest first. */
const MAX_REVOCATIONS = 20_000;

/** Ends the earlier processes of one ID for good: they get no further lease, and cannot join again. */
export interface Revocation {
  /** Applies to all incarnations below this one. */
  readonly below: number;
  /** With `removed`, the record is deleted as soon as it is offline. */
  readonly reason: 'replaced' | 'removed';
}

/** By ID, the oldest first. */
export type Revocations = Map<string, Revocation>;

/** Adds a revocation. Incarnations that were revoked before stay revoked. */
export function revoke(
  { members }: MembershipState,
  revocations: Revocations,
  id: string,
  { below, reason }: Revocation,
): void {
  const earlierBelow = revocations.get(id)?.below ?? below;
  revocations.delete(id);
  revocations.set(id, { below: Math.max(below, earlierBelow), reason });
  for (const oldest of revocations.keys()) {
    if (revocations.size <= MAX_REVOCATIONS) return;
    if (!members.has(oldest)) revocations.delete(oldest);
  }
}

/** @param revocations `undefined` while a release of the registry is active that has none. */
export function getStanding(
  { members }: MembershipState,
  revocations: Revocations | undefined,
  { id, incarnation }: MemberIncarnation,
): Standing {
  const revocation = revocations?.get(id);
  if (revocation && incarnation < revocation.below) return revocation.reason;
  const holder = members.get(id);
  if (!holder || holder.incarnation < incarnation) return 'unknown';
  return holder.incarnation === incarnation ? 'current' : 'replaced';
}
