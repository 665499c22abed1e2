import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import os from 'node:os';
import { afterEach, expect, it, vi } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { Counter } from '../../examples/counter/src/generated/operations.js';
import { freePeers } from '../support/node-process.js';

const HOUR_MS = 3_600_000;

afterEach(() => void vi.restoreAllMocks());

it.runIf(process.platform === 'linux').each([
  { cause: 'a sleep of the host', sleptMs: 8 * HOUR_MS },
  { cause: 'a wrong wall clock', sleptMs: 0 },
])('after $cause, log time has advanced by $sleptMs ms', async ({ sleptMs }) => {
  const options = { id: 'a', peers: await freePeers(['a']), dataDir: ':memory:', logger: noopLogger };
  await using node = await startNode({ ...options, machines: { counter: new Counter() } });
  const readLogTime = async (): Promise<number> => {
    await using cluster = await connect([node.address]);
    await new CounterClient(cluster, 'counter', { timeoutMs: 60_000 }).add(1);
    return node.raft.groupStatus.replica.time;
  };
  const beforeMs = await readLogTime();
  const { now } = Date;
  const { uptime } = os;
  vi.spyOn(Date, 'now').mockImplementation(() => now() + 8 * HOUR_MS);
  vi.spyOn(os, 'uptime').mockImplementation(() => uptime() + sleptMs / 1_000);
  expect(Math.round(((await readLogTime()) - beforeMs) / HOUR_MS)).toBe(sleptMs / HOUR_MS);
});
