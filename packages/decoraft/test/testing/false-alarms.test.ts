/** Situations in which the simulator must not blame a correct cluster. */
import { describe, expect, it } from 'vitest';
import { type ClusterOptions, SimulatedCluster } from '../../src/testing/cluster.js';
import { Maintenance } from '../../src/testing/maintenance.js';
import { Operator } from '../../src/testing/operator.js';
import { Progress } from '../../src/testing/progress.js';
import { Randomness } from '../../src/testing/scheduler.js';
import type { SimulatedClient } from '../../src/testing/simulated-client.js';
import { PLACED_GROUP, type SimulatedNode } from '../../src/testing/simulated-node.js';
import { World } from '../../src/testing/world.js';
import { Counter } from './support/machines.js';

describe('a flipped bit', () => {
  it('spares the latest write to the log, where it would look like a torn write', () =>
    runScript(1, async ({ node, pass }) => {
      const disk = node.disk.forProcess(node.process!);
      const write = async (): Promise<void> => {
        const file = await disk.open('/data/z.segment', 'create');
        for (const position of [0, 100]) await file.write(new Uint8Array(100).fill(1), position);
      };
      await Promise.all([write(), pass(10)]);
      // Selects the last file, and the last byte that may be damaged.
      expect(node.disk.damage(() => 0.999)).toMatchObject({ path: '/data/z.segment', byte: 99 });
    }));

  it('is not restored in a file that was deleted', () =>
    runScript(1, async ({ node }) => {
      const damage = node.disk.damage(() => 0)!;
      node.wipe();
      expect(() => damage.mend()).not.toThrow();
    }));

  it('is restored when a node reads it after the end of the fault', () =>
    runScript(1, async ({ cluster, node, pass }) => {
      cluster.excuse(node);
      cluster.hold(node, 'killed');
      node.disk.mendWhenNoticed(node.disk.damage(() => 0.2)!);
      cluster.release(node);
      await pass(4_000);
      expect([cluster.endedByDisk, cluster.leader?.id]).toEqual([1, node.id]);
    }));
});

it('a new node may stop because its disk is full, and joins when there is space', () =>
  runScript(1, async ({ cluster, pass }) => {
    const added = cluster.add({});
    added.disk.isFull = true;
    await pass(200);
    expect(added.isUp).toBe(false);
    added.disk.isFull = false;
    await pass(3_000);
    expect(added.hasStarted).toBe(true);
  }));

describe('the check of progress', () => {
  it('lets a client time out on two dead hosts in turn, however short the election timeout is', () =>
    runScript(1, async (script) => {
      await expect(checkClient(script, 6_000)).resolves.toBeUndefined();
      await expect(checkClient(script, Infinity)).rejects.toThrow('did not commit within 10000 ms');
    }));

  it('expects no command of a client whose only node is stopped', () =>
    runScript(3, async (script) => {
      script.cluster.hold(script.node, 'killed');
      await expect(checkClient(script, Infinity)).resolves.toBeUndefined();
    }));

  it('waits for the operator who mends the snapshot of the only voter', () =>
    runScript(1, async (script) => {
      const { cluster, node, world } = script;
      cluster.hold(node, 'killed');
      node.repairEndMs = world.nowMs + 3_000;
      world.after(2_900, 'look', () => undefined);
      world.after(3_000, 'mend', () => cluster.release(node));
      await expect(createProgress(script).checkMajority()).resolves.toBeUndefined();
      cluster.hold(node, 'killed');
      world.after(2_900, 'look', () => undefined);
      await expect(createProgress(script).checkMajority()).rejects.toThrow('there is no leader');
    }));

  it('does not wait for the repair of one voter among three', () =>
    runScript(3, async (script) => {
      const { cluster, world } = script;
      const broken = cluster.nodes.slice(0, 2);
      for (const node of broken) cluster.hold(node, 'killed');
      await world.run(() => cluster.leader === undefined);
      for (const node of broken.slice(0, 1)) node.repairEndMs = world.nowMs + 3_000;
      world.after(3_000, 'mend', () => cluster.startAll());
      await expect(createProgress(script).checkMajority()).rejects.toThrow('there is no leader');
    }));

  it('waits for the packets that a slow link has delayed before it healed', () =>
    runScript(3, async (script) => {
      const heal = script.world.network.links.slow(() => true, 5_000);
      await script.pass(1_500);
      heal();
      expect(script.cluster.leader).toBeUndefined();
      await expect(createProgress(script).checkMajority()).resolves.toBeUndefined();
    }));
});

/** In a group of four voters, a successor needs three votes, so it must also reach another follower. */
describe('a hand-over waits for a dial', () => {
  const listFollowers = ({ cluster }: Script) => cluster.nodes.filter((node) => node !== cluster.leader);

  async function restart({ cluster, pass }: Script, nodes: readonly SimulatedNode[]): Promise<void> {
    for (const node of nodes) {
      cluster.hold(node, 'killed');
      cluster.release(node);
      await pass(50);
    }
  }

  it.each([0, 1, 2])('that a power cut of follower %i has left without a response', (at) =>
    runScript(4, async (script) => {
      const { cluster, pass } = script;
      const followers = listFollowers(script);
      const target = followers.at(at)!;
      target.process!.pause();
      await restart(script, followers.toSpliced(at, 1));
      cluster.hold(target, 'power-cut');
      cluster.release(target);
      await pass(1_000);
      await expect(handOver(script)).resolves.toBeUndefined();
    }),
  );

  it('whose SYN a partition has swallowed', () =>
    runScript(4, async (script) => {
      const followers = listFollowers(script);
      const ids: readonly string[] = followers.map(({ id }) => id);
      const heal = script.world.network.links.cut((from, to) => ids.includes(from) && ids.includes(to));
      await restart(script, followers);
      await script.pass(1_000);
      heal();
      await expect(handOver(script)).resolves.toBeUndefined();
    }));
});

it('a node may delete the empty log of a learner that has crashed', { tags: 'slow' }, async () => {
  const deletedMembers: string[] = [];
  const placement = { root: PLACED_GROUP, onDeleting: (_: string, id: string) => deletedMembers.push(id) };
  const script = async ({ cluster, node, pass, world }: Script): Promise<void> => {
    const spare = cluster.nodes.find((each) => !each.findReplica(PLACED_GROUP))!;
    const operator = new Operator(world, cluster);
    operator.request(node, 'drain', (_, running) => running.setDraining(node.id, true));
    await world.run(() => spare.findReplica(PLACED_GROUP)?.status !== undefined);
    cluster.hold(spare, 'power-cut');
    operator.request(node, 'undrain', (_, running) => running.setDraining(node.id, false));
    await pass(6_000);
    expect(spare.storedGroups).toContain(PLACED_GROUP);
    cluster.release(spare);
    // A simulation looks at the replicas after each step.
    await world.run(() => spare.runningPlaced.length === 0 && spare.storedGroups.size === 0);
    expect(deletedMembers).toEqual([]);
  };
  await runScript(4, script, placement);
});

function handOver(script: Script): Promise<void> {
  const { cluster, world } = script;
  const maintenance = new Maintenance({
    world,
    cluster,
    operator: new Operator(world, cluster),
    clients: [],
    progress: createProgress(script),
    faults: new Set(['transfer']),
    random: () => 0.9,
    until: (isDone) => world.run(isDone),
  });
  return maintenance.run();
}

interface Script {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  /** The first node. */
  readonly node: SimulatedNode;
  readonly pass: (durationMs: number) => Promise<void>;
}

/** Starts a cluster without clients or faults, and runs the script when it has settled. */
async function runScript(
  nodes: number,
  run: (script: Script) => Promise<void>,
  placement?: ClusterOptions['placement'],
): Promise<void> {
  const randomness = new Randomness(1);
  const world = new World(randomness);
  const cluster = new SimulatedCluster({
    world,
    randomness,
    nodes,
    machines: { counter: () => new Counter() },
    membership: false,
    placement,
    access: undefined,
    settings: {},
    limits: {},
  });
  const pass = (durationMs: number): Promise<void> => {
    let hasPassed = false;
    world.after(durationMs, 'end', () => void (hasPassed = true));
    return world.run(() => hasPassed);
  };
  const restoreGlobals = world.enter();
  try {
    cluster.startAll();
    await pass(2_000);
    await run({ world, cluster, node: cluster.node('n1')!, pass });
  } finally {
    restoreGlobals();
  }
}

/** Checks the progress of a client that only reaches the first node, and commits after a delay. */
function checkClient(script: Script, delayMs: number): Promise<void> {
  const { node, world } = script;
  const commitMs = world.nowMs + delayMs;
  const monitor = {
    probe: () => undefined,
    get hasCommitted() {
      return world.nowMs >= commitMs;
    },
    hasReceived: true,
    hasLiveSubscriptions: true,
  };
  const client = { addresses: [node.address], monitor, describe: () => 'the client' };
  return createProgress(script, [client as unknown as SimulatedClient]).checkMajority();
}

function createProgress({ cluster, world }: Script, clients: readonly SimulatedClient[] = []): Progress {
  return new Progress({
    world,
    cluster,
    operator: new Operator(world, cluster),
    clients,
    settings: { electionTicks: 10, tickMs: 20 },
    until: (isDone) => world.run(isDone),
  });
}
