import { simulate, type WorkloadContext } from 'decoraft/testing';
import {
  Barriers,
  CronJobs,
  Elections,
  ReplicatedMap,
  Locks,
  Queues,
  RateLimits,
  ResultStore,
  Semaphores,
} from '../../src/index.js';

/** Options of `spawn` for a process whose death is noticed soon, and whose warnings are expected. */
export const MORTAL = { sessionTimeoutMs: 5_000, logger: { log: (): void => undefined } } as const;

/** Runs `steps` once, in virtual time, against one node without faults. */
export async function runScenario(steps: (context: WorkloadContext) => Promise<void>): Promise<void> {
  let result: Promise<void> | undefined;
  await simulate({
    machines: {
      cron: () => new CronJobs(),
      barriers: () => new Barriers(),
      elections: () => new Elections(),
      locks: () => new Locks(),
      map: () => new ReplicatedMap(),
      queues: () => new Queues(),
      limits: () => new RateLimits(),
      semaphores: () => new Semaphores(),
      store: () => new ResultStore(),
    },
    workload: (context) => (result ??= steps(context)).catch(() => undefined),
    nodes: 1,
    clients: 1,
    faults: 'none',
    durationMs: 3_000,
    healingMs: 300_000,
  });
  // The simulator tolerates errors such as `Overloaded`; a scenario must not.
  await (result ?? Promise.reject(new Error('the scenario did not start')));
}
