import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { ClusterAdmin, restoreBackup } from 'decoraft/server';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Counter } from '../../../../examples/counter/src/counter.machine.js';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { Bucket } from '../../../features/backup/bucket.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';
import { Caller } from '../../../rigs/swarm/feature.js';

const IDS = ['a', 'b', 'c'];

let cluster: VirtualCluster;
let bills: Bills;
/** The setting of a library in each process, which is not in the log. Tools have the default, 0. */
let fees: Record<string, number>;
let runCount: number;
let copyCount: number;

class Till extends StateMachine {
  amounts: number[] = [];

  @cmd charge(amount: number): void {
    const id = IDS.find((each) => cluster.nodes.get(each)?.raft.machines.get('till') === this);
    runCount += 1;
    this.amounts.push(amount + (fees[id ?? 'other'] ?? 0));
  }

  @qry list(): number[] {
    return this.amounts;
  }
}
defineOperations(Till, 'machine Till\ncmd charge(amount: number): void\nqry list(): unknown\n');

class Bills extends Caller {
  readLocally(): Promise<number[]> {
    return this.query('list', [], 'local');
  }
}

afterEach(() => cluster.close());

/** Starts three nodes, of which `a` leads. */
async function start(options: VirtualOptions = {}): Promise<void> {
  fees = {};
  runCount = 0;
  copyCount = 0;
  const log = (_: string, message: string): void =>
    void (copyCount += Number(message.includes('has copied')));
  cluster = await VirtualCluster.start(
    {},
    { ...options, machines: () => ({ till: new Till() }), logger: { log } },
  );
  await cluster.leadBy('a');
  bills = new Bills(await cluster.connect({ sessionTimeoutMs: 300_000 }), 'till', { timeoutMs: 20_000 });
  await cluster.pass(1_000);
}

const charge = (amount: number) => cluster.during(bills.run('charge', amount));
const getDivergence = (id: string) => cluster.node(id).groupStatus.node?.verification.divergence;
const listDiverged = (): string[] =>
  [...cluster.nodes.keys()].filter((id) => getDivergence(id)?.isResolved === false).toSorted();

async function expectEverywhere(amounts: readonly number[]): Promise<void> {
  const read = (id: string): string => String((cluster.node(id).machines.get('till') as Till).amounts);
  await cluster.until(
    `all nodes have ${String(amounts)}`,
    () => listDiverged().length === 0 && IDS.every((id) => read(id) === String(amounts)),
  );
  expect(await cluster.during(bills.read('list'))).toEqual(amounts);
}

/** Charges a fee that all nodes agree on, and that is gone when they start again. */
async function loseFee(stop: (id: string) => Promise<void>): Promise<void> {
  fees = { a: 1, b: 1, c: 1 };
  await charge(10);
  await cluster.pass(300);
  for (const id of IDS) await stop(id);
  fees = {};
  for (const id of IDS) await cluster.startNode(id);
}

describe('a call that differs', () => {
  it('on a follower is named, and the follower copies the state', async () => {
    await start();
    await charge(10);
    await cluster.pass(300);
    fees = { b: 1 };
    const index = cluster.node('a').lastIndex + 1;
    await charge(20);
    await expectEverywhere([10, 20]);
    const description = `till.charge in entry ${index} differed from its first run`;
    expect(IDS.map(getDivergence)).toEqual([
      undefined,
      { index, description, rightIndex: index - 1, isResolved: true },
      undefined,
    ]);
    await cluster.pass(300);
    expect(cluster.node('a').groupStatus.findProblems()).toMatchObject([
      { code: 'diverged-earlier', message: `node b had diverged: ${description}` },
    ]);
    expect(await cluster.during(cluster.assembled('b').monitor.collectMetrics())).toContain(description);
  });

  it('on the leader is right, although the majority differs, and survives a crash of all nodes', async () => {
    await start();
    fees = { a: 1 };
    await charge(10);
    await expectEverywhere([11]);
    fees = {};
    for (const id of IDS) await cluster.stopNode(id);
    for (const id of IDS) await cluster.startNode(id);
    await charge(20);
    await expectEverywhere([11, 20]);
  });

  it('makes the majority wait for the only node that has the acknowledged state', async () => {
    await start();
    fees = { a: 1, b: 1, c: 1 };
    await charge(10);
    await cluster.pass(300);
    for (const id of ['b', 'c']) await cluster.stopNode(id);
    await cluster.closeNode('a');
    fees = {};
    for (const id of ['b', 'c']) await cluster.startNode(id);
    await cluster.pass(8_000, 25);
    expect(listDiverged()).toEqual(['b', 'c']);
    await cluster.startNode('a');
    await charge(20);
    await expectEverywhere([11, 20]);
  });
});

describe('code that differs at every call', () => {
  it(
    'causes few copies, while the followers still store entries and return no wrong result',
    { tags: 'slow' },
    async () => {
      await start();
      fees = { b: 1, c: 2 };
      const viaFollower = new Bills(await cluster.connect({}, [cluster.address('b')]), 'till');
      const amounts = Array.from({ length: 60 }, (_, at) => 10 * at);
      for (const [at, amount] of amounts.entries()) {
        await charge(amount);
        await cluster.pass(300, 25);
        expect(await cluster.during(viaFollower.readLocally())).toEqual(amounts.slice(0, at + 1));
      }
      expect(copyCount).toBe(2 * 4);
      expect(listDiverged()).toEqual(['b', 'c']);
      expect(await cluster.during(cluster.assembled('b').monitor.checkReadiness())).toEqual([
        expect.stringContaining('4 copies have differed again'),
      ]);
      expect(cluster.node('a').groupStatus.node!.snapshots.hasUnsavedCalls).toBe(false);
      await cluster.closeNode('a');
      expect(await cluster.during(bills.read('list'))).toEqual(amounts);
      await cluster.startNode('a');
      await expectEverywhere(amounts);
    },
  );
});

describe('after all nodes have lost an input of a call', () => {
  it('a clean stop has kept the result, because no call runs again', async () => {
    await start();
    await loseFee((id) => cluster.closeNode(id));
    await expectEverywhere([11]);
    expect(runCount).toBe(3);
  });

  it('the group answers nothing, until an operator accepts the new state', async () => {
    await start();
    await loseFee((id) => cluster.stopNode(id));
    await cluster.pass(8_000, 25);
    expect(listDiverged()).toEqual(IDS);
    expect(IDS.filter((id) => cluster.node(id).isLeader)).toEqual([]);
    const impatient = bills.with({ timeoutMs: 1_000 });
    await expect(cluster.during(impatient.readLocally())).rejects.toThrow('till.charge in entry');
    await expect(cluster.during(impatient.run('charge', 5))).rejects.toThrow('till.charge in entry');

    const addresses = IDS.map((id) => cluster.address(id));
    const admin = new ClusterAdmin({ addresses, clock: cluster.clock, transport: cluster.network });
    const { index } = getDivergence('a')!;
    await expect(cluster.during(admin.acceptState(index + 1))).rejects.toMatchObject({ code: 'NotFound' });
    await cluster.during(admin.acceptState(index));
    admin.close();
    await charge(20);
    await expectEverywhere([10, 20]);
    for (const id of IDS) await cluster.stopNode(id);
    for (const id of IDS) await cluster.startNode(id);
    await expectEverywhere([10, 20]);
  });
});

describe('accepting a state', () => {
  it.each([
    ['takes the node that was right for longest, although another is elected', undefined, [11, 20]],
    ['takes the node that the operator names', 'c', [10, 20]],
  ])('%s', async (_, keep, amounts) => {
    await start();
    fees = { a: 1, b: 1, c: 1 };
    await charge(10);
    await cluster.during(cluster.node('a').takeSnapshot());
    await charge(20);
    await cluster.pass(300);
    for (const id of IDS) await cluster.stopNode(id);
    fees = {};
    for (const id of IDS) await cluster.startNode(id);
    // Otherwise the others may copy the state of a, in the moment before it diverges too.
    const offer = vi
      .spyOn(cluster.node('a').groupStatus.node!.snapshots, 'offer')
      .mockRejectedValue(new Error());
    await cluster.pass(8_000, 25);
    offer.mockRestore();
    expect(listDiverged()).toEqual(IDS);
    const elected = IDS.map((id) => cluster.node(id).groupStatus.node!).find(({ isElected }) => isElected)!;
    await cluster.during(elected.leadership.transfer('b', { force: true }));

    const addresses = IDS.map((id) => cluster.address(id));
    const admin = new ClusterAdmin({ addresses, clock: cluster.clock, transport: cluster.network });
    await cluster.during(admin.acceptState(getDivergence('b')!.index, keep));
    admin.close();
    await expectEverywhere(amounts);
  });
});

describe('a restore', () => {
  async function backUp(feesOfNodes: typeof fees) {
    const from = new Bucket();
    await start({ backup: () => ({ to: from, intervalMs: 200 }) });
    await cluster.until('the backup has begun', () => from.keys(/snapshot$/).length > 0);
    fees = feesOfNodes;
    await charge(10);
    await cluster.pass(5_000);
    return (ignoresHashes = false) => {
      const machines = { till: new Till(), counter: new Counter() };
      const directory = new Workspace().path('restored');
      return restoreBackup({
        from,
        directory,
        machines,
        ignoresHashes,
        id: 'a',
        address: 'host:1',
        erasures: 'none',
      });
    };
  }

  it('refuses a call that differs, even the last one', async () => {
    const restore = await backUp({ other: 1 });
    await expect(restore()).rejects.toThrow(/till.charge in entry \d+ differed from its first run/);
    await restore(true);
  });

  it('need not repeat a call that only the leader could, because the backup has a later snapshot', async () => {
    const restore = await backUp({ a: 1 });
    await restore();
    expect(runCount).toBe(3);
  });
});
