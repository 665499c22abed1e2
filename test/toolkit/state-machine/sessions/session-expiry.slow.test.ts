import type { Cluster, DecoraftError } from 'decoraft/client';
import { DEFAULT_WINDOW } from 'decoraft/internal/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

let cluster: VirtualCluster;
let isCut: boolean;

beforeEach(async () => {
  isCut = false;
  cluster = await VirtualCluster.start();
});

afterEach(() => cluster.close());

interface Ended {
  readonly code: string;
  readonly data: unknown;
}

/** Outcome of `work`: its value, or code and data of its error. */
const getOutcome = (work: Promise<unknown>): Promise<unknown> =>
  work.catch((error: unknown): Ended => {
    const { code, data } = error as DecoraftError;
    return { code, data };
  });

const EXPIRED = { code: 'SessionExpired', data: { mayHaveHappened: false } };

/** A client whose connections can be broken, and all its session events. */
async function connect(): Promise<{ client: Cluster; counter: CounterClient; notifications: number[] }> {
  const dial: typeof cluster.network.dial = (address, events, options) =>
    isCut ? Promise.reject(new Error('cut off')) : cluster.network.dial(address, events, options);
  const client = await cluster.connect({
    sessionTimeoutMs: 5_000,
    transport: { dial },
  });
  const notifications: number[] = [];
  client.on('sessionExpired', ({ session }) => notifications.push(session));
  return { client, counter: new CounterClient(client, 'counter'), notifications };
}

function cut(): void {
  isCut = true;
  for (const id of ['a', 'b', 'c']) cluster.network.sever(cluster.address(id));
}

async function silence(): Promise<void> {
  cut();
  await cluster.pass(15_000);
  isCut = false;
}

describe('an expired session', () => {
  it('that has held nothing is replaced before the next command, and is reported once', async () => {
    const { counter, notifications } = await connect();
    await cluster.during(counter.add(1));
    await silence();
    expect(await cluster.during(counter.add(1))).toBe(2);
    expect(notifications).toHaveLength(1);
  });

  it('is replaced each time, with one gap for a callback', async () => {
    const { counter, notifications } = await connect();
    const stop = await cluster.during(counter.onChanged(() => undefined));
    const gaps: string[] = [];
    stop.onGap(({ code }) => gaps.push(code));
    await cluster.during(counter.add(1));
    for (let round = 2; round < 5; round++) {
      await silence();
      expect(await cluster.during(counter.add(1))).toBe(round);
    }
    expect(gaps).toEqual(['SessionExpired', 'SessionExpired', 'SessionExpired']);
    expect(new Set(notifications).size).toBe(3);
    expect(notifications).toHaveLength(3);
  });

  it('reports for each pending command whether it may have been applied, and repeats none', async () => {
    const { counter } = await connect();
    const patient = counter.with({ timeoutMs: 60_000 });
    await cluster.during(counter.add(1));
    // Sent before the connection breaks: some may be applied, none is acknowledged.
    const sent = Array.from({ length: 5 }, () => getOutcome(patient.add(1)));
    await new Promise((resolve) => setImmediate(resolve));
    cut();
    await cluster.pass(1_000);
    const unsent = Array.from({ length: 5 }, () => getOutcome(patient.add(1)));
    await cluster.pass(15_000);
    isCut = false;
    const ends = (await cluster.during(Promise.all([...sent, ...unsent]))) as Ended[];
    expect(ends.map(({ code }) => code)).toEqual(Array.from({ length: 10 }, () => 'SessionExpired'));
    const mayHaveHappened = ends.filter(({ data }) => (data as { mayHaveHappened: boolean }).mayHaveHappened);
    expect(ends.slice(5)).toEqual(Array.from({ length: 5 }, () => EXPIRED));
    const value = await cluster.during(counter.current());
    expect(value).toBeLessThanOrEqual(1 + mayHaveHappened.length);
  });

  it('fails the commands that still wait for room in the window', async () => {
    const { counter } = await connect();
    await cluster.during(counter.add(1));
    cut();
    const count = DEFAULT_WINDOW.maxInFlight + 5;
    const patient = counter.with({ timeoutMs: 60_000 });
    const outcomes = Array.from({ length: count }, () => getOutcome(patient.add(1)));
    await silence();
    const queued = (await cluster.during(Promise.all(outcomes))).slice(-5);
    expect(queued).toEqual(Array.from({ length: 5 }, () => EXPIRED));
    expect(await cluster.during(counter.add(1))).toBe(2);
  });
});

describe('an active session', () => {
  it('is not reported as expired', async () => {
    const { counter, notifications } = await connect();
    expect(await cluster.during(counter.add(1))).toBe(1);
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.pass(30_000);
    expect(await cluster.during(counter.add(1))).toBe(2);
    expect(await Promise.race([stop.ended, Promise.resolve('goes on')])).toBe('goes on');
    expect(notifications).toEqual([]);
  });
});
