import type { Cluster, DecoraftError } from 'decoraft/client';
import type { OnSessionExpired } from 'decoraft/internal/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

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
async function connect(
  onSessionExpired?: OnSessionExpired,
): Promise<{ client: Cluster; counter: CounterClient; notifications: number[] }> {
  const dial: typeof cluster.network.dial = (address, events, options) =>
    isCut ? Promise.reject(new Error('cut off')) : cluster.network.dial(address, events, options);
  const client = await cluster.connect({
    sessionTimeoutMs: 5_000,
    transport: { dial },
    ...(onSessionExpired && { onSessionExpired }),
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
  it('ends, is reported once, and fails every call until a new one is requested', async () => {
    const { client, counter, notifications } = await connect();
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.during(counter.add(1));
    await silence();
    const [ended, added] = await cluster.during(Promise.all([stop.ended, getOutcome(counter.add(1))]));
    expect(ended?.code).toBe('SessionExpired');
    expect(added).toEqual(EXPIRED);
    expect(await cluster.during(getOutcome(counter.add(1)))).toEqual(EXPIRED);
    expect(await cluster.during(getOutcome(counter.onChanged(() => undefined)))).toEqual(EXPIRED);
    expect(await cluster.during(counter.current())).toBe(1);
    await cluster.during(client.renewSession());
    const seen: number[] = [];
    await cluster.during(counter.onChanged((value) => seen.push(value)));
    expect(await cluster.during(counter.add(1))).toBe(2);
    await cluster.until('the event of the new session', () => seen.length > 0);
    expect(seen).toEqual([2]);
    expect(notifications).toHaveLength(1);
  });

  it('is replaced by the next call if configured, and is still reported', async () => {
    const { counter, notifications } = await connect('renew');
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.during(counter.add(1));
    for (let round = 2; round < 5; round++) {
      await silence();
      const [first, second] = await cluster.during(
        Promise.all([getOutcome(counter.add(1)), getOutcome(counter.add(1))]),
      );
      // The client may or may not learn of the end before its next call.
      expect([EXPIRED, round]).toContainEqual(first);
      expect([EXPIRED, round, round + 1]).toContainEqual(second);
      const now = (await cluster.during(counter.with({ consistency: 'linearizable' }).current())) - round + 1;
      await cluster.during(counter.add(1 - now));
    }
    expect((await stop.ended)?.code).toBe('SessionExpired');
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
    const value = await cluster.during(counter.with({ consistency: 'linearizable' }).current());
    expect(value).toBeLessThanOrEqual(1 + mayHaveHappened.length);
  });
});

describe('an active session', () => {
  it('is not reported as expired, and is unchanged by renewSession()', async () => {
    const { client, counter, notifications } = await connect();
    expect(await cluster.during(counter.add(1))).toBe(1);
    const stop = await cluster.during(counter.onChanged(() => undefined));
    await cluster.during(client.renewSession());
    await cluster.pass(30_000);
    expect(await cluster.during(counter.add(1))).toBe(2);
    expect(await Promise.race([stop.ended, Promise.resolve('goes on')])).toBe('goes on');
    expect(notifications).toEqual([]);
  });
});

it('the option for expired sessions accepts only two values', async () => {
  const connecting = cluster.connect({ onSessionExpired: 'retry' as OnSessionExpired });
  await expect(connecting).rejects.toThrow("onSessionExpired must be 'fail' or 'renew', got 'retry'");
});
