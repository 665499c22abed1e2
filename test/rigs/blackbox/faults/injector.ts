import { setTimeout as pause } from 'node:timers/promises';
import { seededRandom } from 'decoraft/internal/base';
import type { FaultLog } from './fault-log.js';
import type { NetworkFaultInjector } from './network-injector.js';
import { planNetworkFault, planProcessFault, type ProcessFault } from './plan.js';
import type { ProcessFaultInjector } from './process-injector.js';

/** Number of clients that have separate faults at a time; sometimes all clients do. */
const MAX_CLIENT_FAULTS = 3;
/** Probability that a node's fault affects its process instead of its links. */
const PROCESS_FAULTS = 0.65;
/** Probability that both occur at once. Three nodes then rarely have a majority. */
const DOUBLE_FAULTS = 0.15;

/**
 * Faults that come first, so that even short runs include them. A fault of links between nodes always
 * follows.
 */
const CERTAIN: readonly ProcessFault[] = [
  { kind: 'kill', victim: 'leader', forMs: 500 },
  { kind: 'pause', victim: 'leader', forMs: 2_000 },
];
/** After each fault of a node, waits up to this long for a successful command of any client. */
const RECOVERY_MS = 15_000;
const POLL_MS = 50;

export interface InjectorOptions {
  /** Seed of the faults. Their timing depends on the speed of the computer. */
  readonly seed: number;
  readonly forMs: number;
  readonly processes: ProcessFaultInjector;
  readonly network: NetworkFaultInjector;
  readonly faultLog: FaultLog;
  /** Number of changes observed so far. */
  readonly progress: () => number;
}

/**
 * Injects faults and resolves when all have ended. Faults of nodes affect processes or links, one after
 * another, and usually leave a working majority. Faults between clients and nodes occur at the same time.
 */
export async function injectFaults(options: InjectorOptions): Promise<void> {
  const endMs = performance.now() + options.forMs;
  const mayGoOn = (): boolean => performance.now() < endMs;
  await Promise.all([breakNodes(options, mayGoOn), breakClients(options, mayGoOn)]);
}

async function breakNodes(
  { faultLog, network, processes, progress, seed }: InjectorOptions,
  mayGoOn: () => boolean,
): Promise<void> {
  const random = seededRandom(seed);
  for (let round = 0; round <= CERTAIN.length || mayGoOn(); round++) {
    await pause(500 + random() * 2_500);
    const first = CERTAIN[round];
    const [kind, isDouble] =
      round <= CERTAIN.length ? [first ? 0 : 1, false] : [random(), random() < DOUBLE_FAULTS];
    const [ofProcess, ofLinks] = [first ?? planProcessFault(random), planNetworkFault(random, 'nodes')];
    if (round > CERTAIN.length && !mayGoOn()) return;
    await Promise.all([
      ...(kind < PROCESS_FAULTS || isDouble ? [processes.perform(ofProcess)] : []),
      ...(kind >= PROCESS_FAULTS || isDouble ? [network.perform(ofLinks)] : []),
    ]);
    if (!(await goesOn(progress))) {
      faultLog.note(`nothing was applied for ${RECOVERY_MS} ms after that`, 'slow recovery');
    }
  }
}

async function breakClients({ network, seed }: InjectorOptions, mayGoOn: () => boolean): Promise<void> {
  const random = seededRandom(seed + 1);
  const open = new Set<Promise<void>>();
  while (mayGoOn()) {
    await pause(200 + random() * 1_300);
    const fault = planNetworkFault(random, 'clients');
    if (open.size >= MAX_CLIENT_FAULTS || !mayGoOn()) continue;
    const over = network.perform(fault).finally(() => open.delete(over));
    open.add(over);
  }
  await Promise.all(open);
}

/**
 * Each fault starts after the previous one has ended: on a busy computer, nodes take long to start and elect
 * a leader.
 */
async function goesOn(progress: () => number): Promise<boolean> {
  const before = progress();
  const endMs = performance.now() + RECOVERY_MS;
  while (progress() === before && performance.now() < endMs) await pause(POLL_MS);
  return progress() > before;
}
