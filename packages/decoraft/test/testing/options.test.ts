import { describe, expect, it } from 'vitest';
import { simulate, SimulationFailed, type SimulationOptions } from '../../src/testing/index.js';
import { counterRun } from './support/counter-run.js';
import { Counter } from './support/machines.js';

/** Returns the error of a run that was rejected before it started. */
async function getOptionError(changes: Readonly<Record<string, unknown>>): Promise<string> {
  const options: unknown = { ...counterRun(), ...changes };
  const error = await simulate(options as SimulationOptions).then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(Error);
  expect(error).not.toBeInstanceOf(SimulationFailed);
  return (error as Error).message;
}

describe('invalid options are rejected before the run starts', () => {
  const numbers = ['seed', 'nodes', 'clients', 'durationMs', 'steps', 'healingMs', 'thinkMs', 'faultEveryMs'];

  it.each(numbers)('%s', async (name) => {
    for (const value of [NaN, -1, Infinity, '3', null, {}, 1e300]) {
      expect(await getOptionError({ [name]: value })).toContain(`simulate: ${name} must be a`);
    }
  });

  it.each([
    [{ nodes: 0 }, 'nodes must be an integer from 1 to 9, got 0'],
    [{ nodes: 1.5 }, 'nodes must be an integer from 1 to 9, got 1.5'],
    [{ nodes: 10 }, 'nodes must be an integer from 1 to 9, got 10'],
    [{ durationMs: 1e10, faultEveryMs: 1 }, 'faultEveryMs must be at least durationMs / 1000000, got 1'],
    [{ workload: undefined }, 'workload must be a function, got undefined'],
    [{ checks: 'all' }, "checks must be an array of functions, got 'all'"],
    [{ checks: [{}] }, 'checks.0 must be a function, got an object'],
    [{ onEvent: 1 }, 'onEvent must be a function, got 1'],
    [{ settings: [] }, 'settings must be an object, got an array'],
    [{ settings: { ticks: 1 } }, 'settings: unknown option ticks; use electionTicks'],
    [{ settings: { tickMs: 10 } }, 'settings: unknown option tickMs'],
    [{ limits: { maxStreams: 10 } }, 'limits: unknown option maxStreams'],
    [
      { settings: { snapshotEntries: NaN } },
      'settings: snapshotEntries must be an integer of at least 1, got NaN',
    ],
    [{ settings: { leaseReads: 'yes' } }, "settings: leaseReads must be true or false, got 'yes'"],
    [{ withoutFaults: ['a'] }, "withoutFaults.0 must be an integer of at least 0, got 'a'"],
    [{ faults: 'all' }, "faults must be an object of weights, or 'none', got 'all'"],
    [{ faults: { meteor: 1 } }, 'unknown option faults.meteor; use kill'],
    [{ faults: { kill: -1 } }, 'faults.kill must be a number of at least 0, got -1'],
    [{ machines: undefined }, 'machines must be an object of functions'],
    [{ machines: {} }, 'machines must be an object with at least one machine'],
    [{ machines: { counter: new Counter() } }, 'machines.counter must be a function'],
    [{ machines: { counter: () => undefined } }, 'machines.counter() must be a new state machine'],
  ])('%j', async (changes, message) => {
    expect(await getOptionError(changes)).toContain(message);
  });

  it('a machine that cannot be registered', async () => {
    class Unknown extends Counter {
      override add(amount: number): number {
        return super.add(amount);
      }
    }
    expect(await getOptionError({ machines: { counter: () => new Unknown() } })).toContain('Unknown');
  });

  it('a machine whose factory throws', async () => {
    const failing = (): never => {
      throw new RangeError('no counter today');
    };
    expect(await getOptionError({ machines: { counter: failing } })).toContain(
      'machines.counter() threw: no counter today',
    );
  });

  it('combinations of settings are checked before the run starts', async () => {
    const run = simulate(counterRun({ faults: 'none', settings: { electionTicks: 2 } }));
    await expect(run).rejects.toThrow('settings: electionTicks must be an integer of at least 3');
  });

  it('a run after a rejected one works', async () => {
    await getOptionError({ nodes: 0 });
    const { events } = await simulate(counterRun({ durationMs: 500, faults: 'none' }));
    expect(events).toBeGreaterThan(0);
  });
});
