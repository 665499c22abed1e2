import { onTestFinished, vi } from 'vitest';

/**
 * Makes the nodes that this test starts run each command once. In development they repeat it on a copy of the
 * state, which takes seconds for thousands of commands. Machines without a release run from their sources.
 */
export function useProductionMode(): void {
  vi.stubEnv('NODE_ENV', 'production');
  onTestFinished(() => void vi.unstubAllEnvs());
}
