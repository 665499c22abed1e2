import { memoryStorage, type Storage } from 'decoraft/parts';
import { afterEach, expect, it } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { SourceCounter } from '../../support/source-counter.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

let cluster: VirtualCluster;

afterEach(() => cluster.close());

/** Reports the start and end of each snapshot. */
function observeSnapshots(storage: Storage, report: (step: string) => void): Storage {
  const open: Storage['open'] = async (options) => {
    const log = await storage.open(options);
    const save = log.saveSnapshot.bind(log);
    log.saveSnapshot = async (metadata, chunks) => {
      report('starts');
      await save(metadata, chunks);
      report('ends');
    };
    return log;
  };
  return { open };
}

/** Starts nodes that know their state to be large, with the leader `b`. Returns their later snapshots. */
async function startLarge(): Promise<readonly string[]> {
  const steps: string[] = [];
  cluster = await VirtualCluster.start(undefined, {
    machine: () => Object.assign(new SourceCounter(), { ballast: new Uint8Array(9 * 2 ** 20) }),
    getStorage: (id) => observeSnapshots(memoryStorage(), (step) => steps.push(`${id} ${step}`)),
  });
  const counter = new CounterClient(await cluster.connect(), 'counter');
  await cluster.during(counter.add(1));
  await cluster.leadBy('b');
  for (const id of 'acb') await cluster.during(cluster.node(id).takeSnapshot());
  await cluster.pass(1_000);
  steps.length = 0;
  return steps;
}

it(
  'members with a large state take their snapshots in turn, the leader first',
  { tags: 'long' },
  async () => {
    const steps = await startLarge();
    await cluster.during(cluster.node('b').takeSnapshot());
    await cluster.pass(1_000);
    expect(steps).toEqual(['b starts', 'b ends', 'a starts', 'a ends', 'c starts', 'c ends']);
  },
);

it('a member that is down only delays the snapshots after its own', { tags: 'long' }, async () => {
  const steps = await startLarge();
  await cluster.stopNode('a');
  await cluster.during(cluster.node('b').takeSnapshot());
  await cluster.pass(1_000);
  expect(steps).not.toContain('c starts');
  await cluster.until('c has taken its snapshot', () => steps.includes('c ends'));
});

it(
  'takeSnapshot() covers all applied commands, also while an earlier snapshot waits for its turn',
  { tags: 'long' },
  async () => {
    await startLarge();
    await cluster.stopNode('a');
    await cluster.during(cluster.node('b').takeSnapshot());
    await cluster.during(new CounterClient(await cluster.connect(), 'counter').add(1));
    await cluster.pass(200);
    const { appliedIndex } = cluster.node('c');
    expect(await cluster.during(cluster.node('c').takeSnapshot())).toBe(appliedIndex);
  },
);
