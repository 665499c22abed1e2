import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import { FAULT_KINDS, type FaultKind, type TunedSimulationOptions } from 'decoraft/internal/testing';
import type { Run } from './feature.js';
import { ATTACKERS } from './attacks.js';

export const drawLeaseReads = (draws: Run['draws']): boolean => draws.sometimes('leaseReads', 0.15) > 0;

/** The clients of a world with a hostile user. One has no role, and so has quotas like the hostile user. */
export const HONEST_USERS = {
  principals: [
    { id: 'ada', roles: [] },
    { id: 'backend', roles: ['decoraft:admin'] },
  ],
  access: {
    defaultRoles: ['*'],
    authorize: ({ id }) => ['ada', 'backend'].includes(id) || ATTACKERS.has(id),
    quotas: ({ id }) => ATTACKERS.get(id)?.quotas,
  },
} satisfies Partial<TunedSimulationOptions>;

/** Draws the size, the timing and the faults of a world. */
export function drawConditions({ draws, has }: Pick<Run, 'draws' | 'has'>) {
  const hasPlacement = has('splits') || has('drains');
  const hasRoom = !has('limits') && !has('full-nodes');
  const allowsHostile =
    hasRoom && !hasPlacement && !has('entities') && !has('members') && !has('containment');
  const tiedClients = draws.sometimes('tiedClients', 0.15, [2]);
  const leaseReads = drawLeaseReads(draws);
  // A tied client needs its node, and a lease needs reliable clocks.
  const isSpared = (kind: FaultKind): boolean =>
    kind === 'remove' || kind === 'replace' ? tiedClients > 0 : kind === 'clock-drift' && leaseReads;
  // Few kinds make each frequent. Some bugs need that, or the absence of another kind.
  const faultShare = draws.number('faultShare', [0.15, 0.3, 0.75]);
  const drawWeight = (kind: FaultKind) =>
    draws.sometimes(kind, isSpared(kind) ? 0 : faultShare, [1, 2, 4, 10]);
  return {
    nodes: hasPlacement ? draws.number('nodes', [4], [5, 6]) : draws.number('nodes', [3, 3, 3, 5], [1, 4, 4]),
    clients: draws.number('clients', [3, 5]),
    tiedClients,
    splits: has('splits') ? draws.number('maxSplits', [1, 3, 3]) : 0,
    placed: has('splits') ? draws.sometimes('placed', 0.5) > 0 : hasPlacement,
    stress: draws.sometimes('stress', hasRoom && !hasPlacement ? 0.1 : 0) > 0,
    hostile: draws.sometimes('hostile', allowsHostile ? 0.15 : 0) > 0,
    durationMs: draws.number(
      'durationMs',
      has('teams') ? [6_000, 6_000, 20_000] : [6_000],
      [2_000, 14_000, 20_000],
    ),
    healingMs: 120_000,
    thinkMs: draws.number('thinkMs', has('entities') ? [80, 200] : [15, 40, 80], [150, 1_000]),
    faultEveryMs: draws.number(
      'faultEveryMs',
      has('entities') || hasPlacement ? [700, 1_500, 3_000] : [250, 500, 1_000],
      [150, 300, 2_000],
    ),
    faults: Object.fromEntries(FAULT_KINDS.map((kind) => [kind, drawWeight(kind)])),
    settings: {
      leaseReads,
      tickMs: draws.sometimes('tickMs', hasPlacement ? 0 : 0.15, [10, 20]) || DEFAULT_SETTINGS.tickMs,
      snapshotEntries: draws.number('snapshotEntries', [20, 60, 200, 100_000], [5, 10, 400]),
      snapshotTailEntries: draws.number('snapshotTailEntries', [0, 5, 40]),
      promotionLagEntries: draws.number('promotionLagEntries', [5, 50]),
    },
  } satisfies Partial<TunedSimulationOptions>;
}
