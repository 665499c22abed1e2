/**
 * Applies ten times the load that a cluster can serve, from processes that start commands at a fixed rate, to
 * nodes with little memory. Slow disks and small limits keep the required load low, because this test shares
 * the computer with others. `OVERLOAD_SECONDS` makes it longer than 5 s.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { encodeProposal } from 'decoraft/internal/protocol';
import { type Cluster, connect } from 'decoraft/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../../../support/node-process.js';
import type { ProcessCluster } from '../../../support/process-cluster.js';
import {
  type ClientOptions,
  type NodeState,
  readStates,
  runLoads,
  type Served,
  startTallyNodes,
  type TallyNodeOptions,
} from './load.js';
import { RawConnection } from './slow-reader.js';
import { createCall } from './tally.mjs';

const SECONDS = Number(process.env['OVERLOAD_SECONDS'] ?? 5);
const KIBIBYTE = 1024;
const MEBIBYTE = 1024 * KIBIBYTE;
/** Peak memory of a node: about 90 MiB at the start, 16 MiB of unread data, and garbage of a few turns. */
const MAX_BYTES = 220 * MEBIBYTE;
const NODES: TallyNodeOptions = {
  flushMs: 40,
  lifeMs: 600_000 + SECONDS * 2_000,
  settings: {
    maxPendingProposals: 64,
    maxPendingProposalBytes: 256 * KIBIBYTE,
    maxClientProposals: 32,
    maxClientProposalBytes: 128 * KIBIBYTE,
    maxPendingReads: 1_024,
    maxPendingReadBytes: MEBIBYTE,
  },
  limits: {
    maxBufferedBytes: 4 * MEBIBYTE,
    maxServerBufferedBytes: 16 * MEBIBYTE,
    maxServerCalls: 4_096,
    maxServerCallBytes: 16 * MEBIBYTE,
  },
};
const CLIENTS: ClientOptions = {
  minBytes: 256,
  maxBytes: 4 * KIBIBYTE,
  window: { maxOpen: 4_096, maxOpenBytes: 8 * MEBIBYTE },
};
/** Long enough for a busy computer. */
const PATIENT = { timeoutMs: 90_000 };

let processes: ProcessCluster;
let cluster: Cluster;

beforeAll(async () => {
  processes = await startTallyNodes(NODES);
  cluster = await connect(processes.addresses, { connectTimeoutMs: 30_000 });
});

afterAll(async () => {
  await cluster.close();
  await processes.close();
});

/** Checks that all acknowledged commands were applied, and none twice. */
async function expectExactlyOnce(served: readonly Served[]): Promise<void> {
  for (const { acknowledged, name } of served) {
    const found = await cluster.query(createCall('missing', name, acknowledged), {
      ...PATIENT,
      consistency: 'linearizable',
    });
    expect(found).toEqual({ missing: [], twice: 0 });
  }
}

function expectBounded(states: readonly NodeState[]): void {
  for (const { peak } of states) expect(peak).toBeLessThan(MAX_BYTES);
  expect(processes.output).not.toContain('FAILED');
  expect(processes.nodes.every(({ isRunning }) => isRunning)).toBe(true);
}

/** Waits until the nodes have read all requests that they will read. */
async function allIsRead(): Promise<void> {
  let before = -1;
  await until('they read nothing more', async () => {
    await pause(100);
    const states = await readStates(processes);
    const requested = states.reduce((sum, state) => sum + state.requested, 0);
    const isSame = requested === before;
    before = requested;
    return isSame;
  });
}

const shown = (states: readonly NodeState[]): string =>
  states
    .map(({ peak, rss }) => `${Math.round(rss / MEBIBYTE)} (at most ${Math.round(peak / MEBIBYTE)})`)
    .join(', ');

describe('a cluster of nodes with little memory', () => {
  it(
    'stays up under ten times its load, serves a client with a low rate, and applies acknowledged commands once',
    { tags: 'long', timeout: 240_000 + SECONDS * 2_000 },
    async () => {
      const before = await runLoads(processes, CLIENTS, [
        { name: 'before', seconds: 2, inFlight: 64, timeoutMs: 60_000 },
      ]);
      const capacity = Math.max(50, before[0]?.perSecond ?? 0);
      const names = ['greedy-1', 'greedy-2', 'greedy-3'];
      const during = await runLoads(processes, CLIENTS, [
        ...names.map((name) => ({
          name,
          seconds: SECONDS,
          perSecond: (10 * capacity) / 3,
          timeoutMs: 3_000,
        })),
        { name: 'polite', seconds: SECONDS, inFlight: 1, timeoutMs: 60_000 },
      ]);
      const after = await runLoads(processes, CLIENTS, [
        { name: 'after', seconds: 2, inFlight: 64, timeoutMs: 60_000 },
      ]);
      const served = [...before, ...during, ...after];
      const states = await readStates(processes);
      for (const { acknowledged, ends, name, offered, p99Ms, perSecond } of served) {
        console.log(name, { offered, acknowledged: acknowledged.length, perSecond, p99Ms, ends });
      }
      console.log(`resident MiB of the nodes: ${shown(states)}`);
      expectBounded(states);
      for (const { acknowledged, ends, name } of served) {
        if (names.includes(name)) continue;
        expect([name, ends]).toEqual([name, {}]);
        expect(acknowledged.length).toBeGreaterThan(0);
      }
      expect(during.some(({ ends }) => (ends['Overloaded'] ?? 0) > 0)).toBe(true);
      expect(states.some(({ refused }) => refused > 0)).toBe(true);
      await expectExactlyOnce(served);
    },
  );

  it('drops clients that send requests and never read', async () => {
    const readers = await Promise.all(
      Array.from({ length: 12 }, (_, at) => RawConnection.open(processes.addresses[at % 3] ?? '')),
    );
    for (const reader of readers) reader.stopReading();
    for (let number = 1; number <= 10; number++) {
      for (const reader of readers) {
        reader.ask(150, 32_768, 'local');
        reader.ask(20, 32_768, 'linearizable');
      }
      await cluster.command(createCall('add', 'beside readers', number, ''), PATIENT);
    }
    await allIsRead();
    for (const reader of readers) reader.close();
    const states = await readStates(processes);
    console.log(`resident MiB of the nodes: ${shown(states)}`);
    expectBounded(states);
  }, 180_000);

  it('drops clients that send 2,000 requests and disconnect', async () => {
    const proposal = encodeProposal({ kind: 'open-session', timeoutMs: 5_000 });
    for (const [round, address] of processes.addresses.entries()) {
      for (let left = 2; left > 0; left--) {
        const connection = await RawConnection.open(address);
        connection.propose(1_000, proposal);
        connection.ask(1_000, 10, 'linearizable');
        await pause(20);
        connection.close();
      }
      await cluster.command(createCall('add', 'beside those', round, ''), PATIENT);
    }
    expectBounded(await readStates(processes));
  }, 180_000);
});
