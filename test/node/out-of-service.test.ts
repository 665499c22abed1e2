import type { AppendBatch } from 'decoraft/internal/raft';
import { DecoraftError, type ErrorCode } from 'decoraft/client';
import { memoryStorage, type Storage } from 'decoraft/parts';
import { afterEach, describe, expect, it } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

/** Less than the timeout of one attempt, so a call that waits for a stopped node fails. */
const SOON_MS = 2_000;

let cluster: VirtualCluster;

afterEach(() => cluster.close());

/** Storage in memory whose appends fail on request. */
class FailingStorage implements Storage {
  failure: DecoraftError | undefined;

  async open(options: Parameters<Storage['open']>[0]): ReturnType<Storage['open']> {
    const log = await memoryStorage().open(options);
    const append = (batch: AppendBatch): Promise<void> =>
      this.failure ? Promise.reject(this.failure) : log.append(batch);
    return new Proxy(log, {
      get: (target, key) => {
        if (key === 'append') return append;
        const value: unknown = Reflect.get(target, key, target);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  }
}

describe.each<ErrorCode>(['Corrupted', 'DiskFailed'])('a node that stopped with %s', (code) => {
  it.each(['leader', 'follower'])(
    'whose process still runs does not block clients, which move on to other members; it was the %s',
    async (role) => {
      const storages = new Map<string, FailingStorage>();
      const getStorage = (id: string): Storage => {
        const storage = new FailingStorage();
        storages.set(id, storage);
        return storage;
      };
      cluster = await VirtualCluster.start({}, { getStorage });
      const leader = await cluster.leader();
      const stopped = role === 'leader' ? leader : leader === 'a' ? 'b' : 'a';
      const count = new CounterClient(await cluster.connect(), 'counter').with({ timeoutMs: 60_000 });
      expect(await cluster.during(count.add(1))).toBe(1);
      const ended = new Promise((resolve) => void cluster.node(stopped).once('failed', resolve));
      const storage = storages.get(stopped);
      if (storage) storage.failure = new DecoraftError(code, 'the disk is broken');
      expect(await cluster.during(count.add(1))).toBe(2);
      expect(await cluster.during(ended)).toMatchObject({ code });
      await cluster.until('another node leads', () =>
        ['a', 'b', 'c'].some((id) => id !== stopped && cluster.node(id).isLeader),
      );

      const soon = count.with({ timeoutMs: SOON_MS });
      for (let call = 3; call < 12; call++) {
        expect(await cluster.during(soon.add(1))).toBe(call);
        for (const consistency of ['local', 'session', 'lease', 'linearizable'] as const) {
          const value = await cluster.during(soon.with({ timeoutMs: SOON_MS, consistency }).current());
          if (consistency !== 'local') expect(value).toBe(call);
        }
      }
    },
  );

  it('is reported with its error if no other node is known', async () => {
    const storage = new FailingStorage();
    cluster = await VirtualCluster.start(
      {},
      { getStorage: (id) => (id === 'a' ? storage : memoryStorage()) },
    );
    const client = await cluster.connect({}, [cluster.address('a')]);
    const count = new CounterClient(client, 'counter').with({ timeoutMs: SOON_MS });
    const ended = new Promise((resolve) => void cluster.node('a').once('failed', resolve));
    storage.failure = new DecoraftError(code, 'the disk is broken');
    const other = new CounterClient(await cluster.connect({}, [cluster.address('b')]), 'counter');
    await cluster.during(Promise.all([ended, other.add(1).catch(() => undefined)]));
    await expect(cluster.during(count.current())).rejects.toMatchObject({ code });
  });
});
