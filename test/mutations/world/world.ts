import { seededRandom } from 'decoraft/internal/base';
import { DEFAULT_SETTINGS } from 'decoraft/internal/host';
import type { SimulationOptions } from 'decoraft/internal/testing';
import { Ledger } from '../../swarm/ledger/ledger.js';
import { ledgerFacts } from '../../swarm/ledger/ledger-facts.js';
import { loyaltyFacts } from '../../swarm/raft/loyalty-facts.js';
import { quorumFacts } from '../../swarm/raft/quorum-facts.js';
import { readFacts } from '../../swarm/raft/read-facts.js';
import { storeFacts } from '../../swarm/raft/store-facts.js';
import { type Theme, THEMES } from './themes.js';
import { walletWorkload } from './wallet-workload.js';
import { ledgerWorkload } from '../../swarm/ledger/workload.js';

/**
 * Creates the world for a theme and seed. Worlds differ in node count, snapshot interval and client speed,
 * because uniform worlds hide bugs.
 */
export function createWorld(theme: Theme, seed: number): SimulationOptions {
  const {
    durationMs,
    faultEveryMs,
    faults,
    expectsAllEvents,
    nodes,
    placed,
    settings,
    snapshotEntries,
    splits,
    stress,
    tiedClients,
    thinkMs,
    ...work
  } = THEMES[theme];
  const random = seededRandom(seed * 7_919 + 17);
  const choose = <Choice>(choices: readonly Choice[]): Choice =>
    choices[Math.floor(random() * choices.length)] as Choice;
  const { tickMs = DEFAULT_SETTINGS.tickMs } = settings;
  const loyalForMs = (tickMs * DEFAULT_SETTINGS.electionTicks) / 2;
  let nowMs = 0;
  let splitPhaseMs = -Infinity;
  const { lastRound, workload } = ledgerWorkload({
    ...work,
    exact: settings.leaseReads === true ? 'lease' : 'linearizable',
  });
  return {
    seed,
    machines: { ledger: () => new Ledger() },
    workload,
    ...(expectsAllEvents && { lastRound }),
    checks: [quorumFacts, readFacts, storeFacts, () => loyaltyFacts(() => nowMs, loyalForMs), ledgerFacts],
    onEvent: ({ kind, timeMs }) => {
      nowMs = timeMs;
      if (kind === 'split-phase') splitPhaseMs = timeMs;
    },
    ...(splits > 0 && {
      splits,
      ...walletWorkload(choose([1_000, work.timeoutMs, work.timeoutMs]), () => nowMs - splitPhaseMs),
    }),
    nodes: choose(nodes),
    clients: choose([3, 5]),
    stress,
    placed,
    tiedClients,
    durationMs,
    thinkMs: choose(thinkMs),
    faultEveryMs: choose(faultEveryMs),
    settings: {
      snapshotEntries: choose(snapshotEntries),
      snapshotTailEntries: choose([0, 5, 40]),
      promotionLagEntries: choose([5, 50]),
      ...settings,
    },
    faults,
  };
}
