import { expect, it } from 'vitest';
import {
  type Check,
  shrink,
  simulate,
  SimulationFailed,
  type SimulationOptions,
} from '../../src/testing/index.js';
import { counterRun } from './support/counter-run.js';

/** Fails as soon as a node starts for the second time, so one fault is enough. */
const noRestarts = (): Check => ({
  stepped: ({ id, life }) => {
    if (life > 1) throw new Error(`${id} has started again`);
  },
});

async function catchFailure(options: SimulationOptions): Promise<SimulationFailed> {
  const failure: unknown = await simulate(options).catch((error: unknown) => error);
  if (failure instanceof SimulationFailed) return failure;
  throw new Error('the run passed');
}

function countFaults({ report }: SimulationFailed): number {
  return Object.values(report.faults).reduce((sum, faults) => sum + faults, 0);
}

it('a failure is reduced to the faults that it needs', { tags: 'long' }, async () => {
  const options = counterRun({ seed: 2, durationMs: 8_000, checks: [noRestarts] });
  const failure = await catchFailure(options);
  const shorter = await shrink(options, failure, { limitMs: Infinity });
  expect(countFaults(failure)).toBeGreaterThan(1);
  expect(countFaults(shorter)).toBe(1);
  expect(shorter.broken).toBe(failure.broken);
  expect(shorter.command).toMatch(/seed: 2, .*withoutFaults: \[\d/);
});

it('the search ends in time', async () => {
  const options = counterRun({ seed: 2, durationMs: 8_000, checks: [noRestarts] });
  const failure = await catchFailure(options);
  expect(await shrink(options, failure, { maxRuns: 0 })).toBe(failure);
  expect(await shrink(options, failure, { limitMs: 0 })).toBe(failure);
});
