import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import { nodeId, toIndex, toTerm } from '../../../src/toolkit/raft/index.js';
import { durableReplicaStore } from '../../../src/toolkit/storage/replica-store.js';
import { SimulatedDisk, systemError } from '../../../src/toolkit/storage/simulated.js';

const OWNER = { nodeId: nodeId('a') };
const ENTRIES = 5;

describe('a replica store', () => {
  it('keeps a whole log or forgets its disk ID, wherever a power cut interrupts the removal', async () => {
    const outcomes = new Set<string>();
    for (let operations = 0; operations < 16; operations++) {
      const disk = new SimulatedDisk(operations);
      const random = seededRandom(operations);
      const createStore = () =>
        durableReplicaStore('/placed', { disk: disk.forProcess(), random, segmentBytes: 4_096 });
      const log = await createStore().get('g', {}).open(OWNER);
      for (let index = 1; index <= ENTRIES; index++) {
        const data = new Uint8Array(2_000).fill(1);
        await log.append({ entries: [{ index: toIndex(index), term: toTerm(1), kind: 'normal', data }] });
      }
      await log.close();
      let left = operations;
      disk.fault = (_, path) => (left-- > 0 ? undefined : systemError('EIO', path));
      await createStore()
        .remove('g')
        .catch(() => undefined);
      disk.fault = undefined;
      disk.crash();
      const reopened = await createStore().get('g', {}).open(OWNER);
      outcomes.add(
        `${reopened.lastIndex()} entries, ${reopened.diskId === log.diskId ? 'same' : 'new'} disk`,
      );
      await reopened.close();
      await createStore().remove('g');
      expect(await createStore().list()).toEqual([]);
    }
    expect([...outcomes]).toEqual([`${ENTRIES} entries, same disk`, '0 entries, new disk']);
  });

  it('leaves no file of a checkpoint that was being written when the log closed', async () => {
    const disk = new SimulatedDisk(1);
    const store = durableReplicaStore('/placed', { disk: disk.forProcess(), random: seededRandom(1) });
    const log = await store.get('g', {}).open(OWNER);
    const database = (await log.loadRowEngine!())();
    database.write([['key', Uint8Array.of(1)]]);
    disk.beforeOperation = async (_, path) => {
      if (path.includes('/rows/')) await new Promise(setImmediate);
    };
    const checkpoint = database.checkpoint!(0, () => undefined);
    await log.close();
    await store.remove('g');
    await checkpoint;
    expect(await store.list()).toEqual([]);
  });
});
