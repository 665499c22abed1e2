import type { DecoraftError } from 'decoraft/client';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { until } from '../../support/node-process.js';
import { ProcessCluster } from '../../support/process-cluster.js';

let cluster: ProcessCluster;

beforeEach(async () => {
  cluster = await ProcessCluster.start();
});

afterEach(() => cluster.close());

describe('three processes', () => {
  it('lose no acknowledged command, and acknowledge none without a majority', { tags: 'long' }, async () => {
    const users = await cluster.users();
    const outcomes = new Map<string, string>();
    const write = async (key: string, timeoutMs: number): Promise<void> => {
      try {
        await users.with({ timeoutMs }).set(key, key);
        outcomes.set(key, 'acknowledged');
      } catch (error) {
        outcomes.set(key, (error as DecoraftError).code);
      }
    };
    for (let number = 0; number < 50; number++) await write(`all-${number}`, 30_000);
    await (await cluster.leader()).kill();
    for (let number = 0; number < 50; number++) await write(`two-${number}`, 30_000);
    await (await cluster.leader()).kill();
    await Promise.all(Array.from({ length: 20 }, (_, number) => write(`one-${number}`, 2_000)));

    const withoutMajority = [...outcomes].filter(([key]) => key.startsWith('one-'));
    expect(
      withoutMajority
        .map(([, outcome]) => outcome)
        .filter((outcome) => !/^(Indeterminate|Unavailable)$/.test(outcome)),
    ).toEqual([]);
    expect([...outcomes.values()].filter((outcome) => outcome === 'acknowledged')).toHaveLength(100);

    cluster.startAll();
    await users.set('together again', '1');
    const applied = new Map<string, boolean>();
    for (const key of outcomes.keys()) {
      applied.set(key, (await users.get(key)) === key);
    }
    const lost = [...outcomes].filter(([key, outcome]) => outcome === 'acknowledged' && !applied.get(key));
    const falselyFailed = [...outcomes].filter(
      ([key, outcome]) => outcome === 'Unavailable' && applied.get(key),
    );
    expect({ lost, falselyFailed }).toEqual({ lost: [], falselyFailed: [] });
  });

  it('deliver every event once and in order across leader changes', { tags: 'long' }, async () => {
    const users = await cluster.users();
    const seen: string[] = [];
    const stop = await users.onInserted(({ key }) => seen.push(key));
    const keys = Array.from({ length: 300 }, (_, number) => `key-${number}`);
    for (const [number, key] of keys.entries()) {
      await users.set(key, 'x');
      if (number === 100) await (await cluster.leader()).kill();
    }
    await until('all events', () => seen.length >= keys.length);
    await stop();
    await users.set('unheard', 'x');
    expect(seen).toEqual(keys);
  });

  it('serve a client that knows only a follower', { tags: 'long' }, async () => {
    const leader = await cluster.leader();
    const follower = cluster.nodes.find((node) => node !== leader);
    const alone = await cluster.connect([follower?.address ?? '']);
    await until('the follower names the leader', async () => {
      const { members } = await alone.info();
      const leaders = members.filter(({ role }) => role === 'leader');
      return leaders.length === 1 && leaders[0]?.id === (await cluster.leader()).id;
    });
    expect(
      await alone.command({ machine: 'users', operation: 2_594_095_023, name: 'set', args: ['k', 'v'] }),
    ).toBeUndefined();
    const users = await cluster.users();
    expect(await users.get('k')).toBe('v');
  });

  it('replace a paused leader, whose late responses have no effect', async () => {
    const users = await cluster.users();
    await users.set('k', '1');
    const paused = await cluster.leader();
    paused.signal('SIGSTOP');
    await users.set('k', '2');
    paused.signal('SIGCONT');
    await users.set('k', '3');
    expect(await users.get('k')).toBe('3');
  });
});
