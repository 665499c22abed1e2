import { connect } from 'decoraft/client';
import { ClusterAdmin } from 'decoraft/server';
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { createAppClient } from '../generated/client.js';
import { TillClient } from '../generated/till.client.js';

/**
 * One kind of stored data. It is written in several rounds, and the name of a round is part of its keys. The
 * results of `write` and `read` are kept as JSON.
 */
export interface Topic<Note = void> {
  /** Stores data, and may leave work pending. Returns what a client would remember, such as a token. */
  write(round: string): Promise<Note>;
  /** Changes nothing. Every later build must return the same, however much later it runs. */
  read?(round: string, note: Note): Promise<unknown>;
  /** Checks that the pending work runs once, and that the data can still be changed. */
  finish?(round: string, note: Note): Promise<void>;
}

/** A recording is opened by the real clock, so nothing in it may expire earlier. */
export const DECADES_MS = 30 * 365 * 86_400_000;
export const PATIENT = { timeoutMs: 60_000, consistency: 'linearizable' } as const;

export const secret = process.env['DECORAFT_SECRET']!;
export const addresses = process.env['DECORAFT_ADDRESSES']!.split(',');
export const connectWith = (options: { secret?: string; token?: string; sessionTimeoutMs?: number }) =>
  connect(addresses, { connectTimeoutMs: PATIENT.timeoutMs, sessionTimeoutMs: 600_000, ...options });

export const cluster = await connectWith({ secret });
export const admin = new ClusterAdmin({ addresses, secret, timeoutMs: PATIENT.timeoutMs });
export const app = createAppClient(cluster, PATIENT);
export const tills = TillClient.entities(cluster.group('branches'), 'tills', PATIENT);

export const getBalance = async (key: string) => (await app.accounts.get(key).read()).balance;

/** Repeats `attempt` until it succeeds. After a minute, throws its last error. */
export async function retry<Result>(attempt: () => Promise<Result>): Promise<Result> {
  const deadline = performance.now() + PATIENT.timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await pause(50);
  }
}

export function untilEqual<Value>(read: () => Promise<Value>, expected: Value): Promise<void> {
  return retry(async () => assert.deepEqual(await read(), expected));
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const collected = [];
  for await (const item of items) collected.push(item);
  return collected;
}
