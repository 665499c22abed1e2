import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, vi } from 'vitest';
import { readFrames } from '../../src/toolkit/rpc/index.js';
import {
  InvariantViolated,
  FAULT_KINDS,
  simulate,
  SimulationFailed,
  type TraceEvent,
  type Workload,
} from '../../src/testing/index.js';
import { countAndRead, counterRun } from './support/counter-run.js';
import { ClockCounter, CounterClient, ForgetfulCounter } from './support/machines.js';

// Simulates whole clusters on shared cores.
vi.setConfig({ testTimeout: 300_000 });

async function catchFailure(options: Parameters<typeof simulate>[0]): Promise<SimulationFailed> {
  try {
    await simulate(options);
  } catch (error) {
    if (error instanceof SimulationFailed) return error;
    throw error;
  }
  throw new Error('the run passed');
}

describe('a seed determines the run', () => {
  it('when repeated in one process, and another seed gives another run', { tags: 'long' }, async () => {
    const first = await simulate(counterRun({ seed: 7, durationMs: 5_000 }));
    const second = await simulate(counterRun({ seed: 7, durationMs: 5_000 }));
    const other = await simulate(counterRun({ seed: 1, durationMs: 5_000 }));
    expect(second).toEqual(first);
    expect(other.traceHash).not.toBe(first.traceHash);
  });

  it('in another process', { tags: 'long' }, async () => {
    const here = await simulate(counterRun({ seed: 8, durationMs: 5_000 }));
    const script = fileURLToPath(new URL('support/trace-hash-process.ts', import.meta.url));
    const there = execFileSync(process.execPath, ['--import', 'tsx', script, '8'], { encoding: 'utf8' });
    expect(JSON.parse(there)).toEqual(here);
  });
});

describe('a simulated cluster', () => {
  it('survives all kinds of faults over several seeds, and every kind occurs', { tags: 'long' }, async () => {
    const happened = new Map<string, number>();
    for (let seed = 1; happened.size < FAULT_KINDS.length && seed <= 40; seed++) {
      const { faults } = await simulate(counterRun({ seed, faultEveryMs: 300, thinkMs: 60 }));
      for (const [kind, count] of Object.entries(faults))
        happened.set(kind, (happened.get(kind) ?? 0) + count);
    }
    expect([...happened.keys()].toSorted()).toEqual([...FAULT_KINDS].toSorted());
  });

  it('loses no message without faults', { tags: 'slow' }, async () => {
    const report = await simulate(counterRun({ faults: 'none', durationMs: 5_000 }));
    expect(report.operations).toMatchObject({ unknown: 0, failed: 0 });
    expect(report.operations.returned).toBeGreaterThan(100);
    expect(report.lives).toBe(3);
  });

  it('makes progress with commands and events at the size limits', async () => {
    const receivers = new Set<string>();
    const onEvent = ({ detail, process }: TraceEvent): void => {
      if (typeof detail !== 'object') return;
      readFrames(detail, (frame) => {
        const bytes = frame.kind === 'part' ? frame.totalBytes : detail.length;
        if (bytes > 200_000) receivers.add(process.replace(/-?\d+$/, ''));
        return false;
      });
    };
    const workload: Workload = async (context) => (context.round === 0 ? countAndRead(context) : undefined);
    for (let seed = 2; receivers.size < 2 && seed < 20; seed++) {
      await simulate(
        counterRun({
          seed,
          stress: true,
          nodes: 2,
          durationMs: 1_200,
          thinkMs: 2,
          faults: 'none',
          workload,
          onEvent,
        }),
      );
    }
    expect([...receivers].toSorted()).toEqual(['client', 'n']);
  });

  it('can have any number of nodes', { tags: 'slow' }, async () => {
    for (const nodes of [1, 5]) {
      const report = await simulate(counterRun({ nodes, seed: 3, durationMs: 5_000 }));
      expect(report.lives).toBeGreaterThanOrEqual(nodes);
    }
  });

  it('loses, duplicates and reorders only Raft messages in storms', { tags: 'slow' }, async () => {
    const storms = { 'drop-storm': 1, 'duplicate-storm': 1, 'reorder-storm': 1 };
    const others = Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0]));
    const report = await simulate(counterRun({ seed: 4, faults: { ...others, ...storms } }));
    expect(Math.min(...Object.values(report.messages))).toBeGreaterThan(10);
    expect(Object.keys(report.faults).toSorted()).toEqual(Object.keys(storms).toSorted());
  });
});

describe('clients', () => {
  const findContactedNodes = async (tiedClients: number): Promise<Map<string, Set<string>>> => {
    const requested = new Map<string, Set<string>>();
    await simulate(
      counterRun({
        tiedClients,
        faults: 'none',
        durationMs: 3_000,
        workload: async (context) => {
          await countAndRead(context);
          const { node } = await context.client.info();
          requested.getOrInsertComputed(context.name, () => new Set()).add(node);
        },
      }),
    );
    return requested;
  };

  it('that are tied reach one node each; others reach several', { tags: 'slow' }, async () => {
    expect(await findContactedNodes(1)).toEqual(
      new Map([
        ['client-1', new Set(['n1'])],
        ['client-2', new Set(['n1', 'n2', 'n3'])],
      ]),
    );
    expect(await findContactedNodes(2)).toEqual(
      new Map([
        ['client-1', new Set(['n1'])],
        ['client-2', new Set(['n2'])],
      ]),
    );
  });

  it('run a last round after all faults are healed, and its errors count', { tags: 'slow' }, async () => {
    const last: string[] = [];
    let rounds = 0;
    await simulate(
      counterRun({
        durationMs: 3_000,
        workload: async (context) => {
          expect(last).not.toContain(context.name);
          rounds += 1;
          await countAndRead(context);
        },
        lastRound: async ({ client, name }) => {
          last.push(name);
          expect(await CounterClient.of(client).current()).toBeGreaterThan(0);
        },
      }),
    );
    expect(rounds).toBeGreaterThan(10);
    expect(last.toSorted()).toEqual(['client-1', 'client-2']);
    const lastRound = async (): Promise<void> => Promise.reject(new RangeError('not what was promised'));
    const failure = await catchFailure(counterRun({ durationMs: 1_000, lastRound }));
    expect(failure.message).toContain('not what was promised');
  });
});

describe('bugs are found', () => {
  it('a machine that reads the clock in a command, with a helpful message', async () => {
    const failure = await catchFailure({
      machines: { counter: () => new ClockCounter() },
      workload: countAndRead,
      durationMs: 3_000,
    });
    expect(failure.broken).toBe('state-hashes');
    expect(failure.message).toContain('a command is not deterministic');
    expect(failure.message).toContain('reproduce with: simulate({ ...options, seed: 1');
  });

  it('at the very entry at which states diverge', async () => {
    const machines = { counter: () => new ClockCounter() };
    const failure = await catchFailure({ machines, workload: countAndRead, faults: 'none' });
    const first = failure.cause instanceof InvariantViolated ? failure.cause.indexes : [];
    // After the leader's own entry and the clients' sessions.
    expect(first).toEqual([expect.any(Number)]);
    expect(first[0]).toBeLessThan(16);
  });

  it('with the same result in every run', async () => {
    const options = { machines: { counter: () => new ClockCounter() }, workload: countAndRead, seed: 5 };
    const [first, second] = [await catchFailure(options), await catchFailure(options)];
    expect(second.report).toEqual(first.report);
    expect(second.message).toBe(first.message);
  });

  it('results that no order of the calls explains', async () => {
    const machines = { counter: () => new ForgetfulCounter() };
    const failure = await catchFailure(counterRun({ machines, faults: 'none', durationMs: 3_000 }));
    expect(failure.broken).toBe('linearizability');
  });

  it('an error thrown by the workload', async () => {
    const failure = await catchFailure(
      counterRun({
        durationMs: 2_000,
        faults: 'none',
        workload: async ({ client, round }) => {
          const value = await CounterClient.of(client).add(1);
          if (round === 3) throw new RangeError(`${value} is more than I can bear`);
        },
      }),
    );
    expect(failure.message).toContain('more than I can bear');
  });

  it('a failed check of the user', async () => {
    const failure = await catchFailure(
      counterRun({
        faults: 'none',
        checks: [
          () => ({
            stepped: ({ raft }) => {
              if (raft.appliedIndex > 20) throw new Error('index 21 is too much');
            },
          }),
        ],
      }),
    );
    expect(failure.message).toContain('index 21 is too much');
    expect(failure.trace.length).toBeGreaterThan(20);
  });

  it('a client that waits forever, with the pending operation of the client and of each node', async () => {
    const failure = await catchFailure(
      counterRun({
        faults: 'none',
        durationMs: 1_000,
        healingMs: 2_000,
        workload: async (context) => {
          await countAndRead(context);
          if (context.name === 'client-2') await context.sleep(1e9);
        },
      }),
    );
    expect(failure.broken).toBe('NoProgress');
    expect(failure.message).toMatch(
      /n1 \(life 1\) is \w+ in term \d+, leader n\d, voters n1 n2 n3, applied \d+, committed \d+, last \d+, waits for \w+/,
    );
    expect(failure.message).toMatch(/client-2 has ended 0 rounds/);
  });

  it('a workload without calls', async () => {
    const workload: Workload = async ({ client }) => void (await client.info());
    const failure = await catchFailure(counterRun({ faults: 'none', durationMs: 1_000, workload }));
    expect(failure.broken).toBe('IdleWorkload');
    expect(failure.message).toContain('call a generated client in `workload`');
  });
});
