/** A group switches all classes of an application at one entry, or none. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  type RollbackRequest,
} from 'decoraft/internal/protocol';
import { defineOperations, getDefinition, planRollback } from 'decoraft/internal/state-machine';
import { ClusterAdmin } from 'decoraft/server';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { call } from '../../../rigs/swarm/feature.js';
import { createReplica, SharedLog, toCall } from '../nested/support.js';
import { MOVES, SplitCluster } from '../../../features/split/support.js';
import { createMachines, releaseShop, type Shop } from './shop-releases.js';

const FIRST = releaseShop();
const SECOND = releaseShop(FIRST);

const overflow = (): object => ({ ...overflow() });
function refuse(): never {
  throw new Error('the safe is locked');
}

describe('a switch', () => {
  it.for([
    [refuse, 'the safe is locked'],
    [overflow, 'stack'],
  ] as const)('changes no class if the last migration fails (%#)', ([safe, reason]) => {
    const next = releaseShop(FIRST, {
      addsCoupons: true,
      migrations: { till: () => ({ sales: 100 }), safe },
    });
    const { log, readPrices, replica } = start(next);
    log.call('till.sell');
    expect(log.append(propose(next)).effects?.at(-1)).toMatchObject({
      kind: 'migration-failed',
      machine: 'safe',
    });
    expect(readPrices()).toEqual([1, 1, 1]);
    expect(log.query('till.countSales')).toBe(1);
    expect(log.call('coupons.sell', 'a')).toBe('NotFound');
    expect(replica.upgrades.listReleases()).toMatchObject([
      {
        application: 'shop',
        release: 1,
        failure: { release: 2, machine: 'safe', reason: expect.stringContaining(reason) },
      },
    ]);
    expect(replica.upgrades.hasFailedForGood('shop')).toBe(safe === overflow);
  });

  it('is invisible while a migration is undecided', () => {
    const next = releaseShop(FIRST, { migrations: { till: () => ({ sales: 100 }), safe: () => ({}) } });
    const { log, readPrices, replica } = start(next);
    log.call('shelves.sell', 'top');
    const { supervisor } = replica.calls;
    replica.calls.supervisor = {
      begin: (userCall, position) =>
        position && userCall.machine.name === 'safe'
          ? { kind: 'wait' }
          : supervisor.begin(userCall, position),
      end: (failure) => supervisor.end(failure),
    };
    const data = encodeTimestampedProposal(1_000, encodeProposal(propose(next)));
    const entry = { index: replica.appliedIndex + 1, term: 1, data };
    expect(replica.apply(entry, () => false)).toBeUndefined();
    expect([...readPrices(), log.query('till.countSales')]).toEqual([1, 1, 1, 0]);
    replica.calls.supervisor = supervisor;
    replica.apply(entry);
    expect([...readPrices(), log.query('till.countSales')]).toEqual([2, 2, 2, 100]);
  });

  it('is ignored if its proposal lacks an active class', () => {
    const { log, readPrices } = start(SECOND);
    const proposal = propose(SECOND);
    log.append({ ...proposal, machines: proposal.machines.filter(({ name }) => name !== 'safe') });
    expect(readPrices()).toEqual([1, 1, 1]);
  });

  it('starts no work for unchanged classes, and adds no tables to snapshots', () => {
    const shops = [SECOND];
    while (shops.length < 8) shops.push(releaseShop(shops.at(-1)));
    const { log, replica } = start(shops.at(-1)!);
    log.call('shelves.sell', 'top');
    const bytes = replica.snapshot().length;
    for (const shop of shops) log.append(propose(shop));
    expect(replica.nextDueMs).toBe(Infinity);
    expect(replica.snapshot().length - bytes).toBeLessThan(500);
  });
});

describe('a build', () => {
  it('loads no release to search for code that it lacks', () => {
    const third = releaseShop(SECOND);
    const releases = Object.values(third.classes).flatMap((type) => getDefinition(type).releases!);
    const loads = releases.map((release) => vi.spyOn(release, 'load'));
    expect(() => start(third, releaseShop(third))).toThrow('the log contains release 4');
    for (const load of loads) expect(load).not.toHaveBeenCalled();
  });

  it('holds only the last few of the releases that runs have needed', async () => {
    const shops = [FIRST];
    while (shops.length < 9) shops.push(releaseShop(shops.at(-1)));
    const last = shops.at(-1)!;
    const { pins } = start(last, last).replica;
    const loaded = shops.slice(0, -1).map(({ classes, release }) => {
      const { table } = getDefinition(classes.till!);
      const { fingerprint, id } = table.code!;
      const stored = getDefinition(last.classes.till!).releases!.find((each) => each.id === id)!;
      // Like a real release, it does not hold its class.
      const load = () => defineOperations(class extends classes.till! {}, table, { code: table.code! });
      const original = { ...stored };
      onTestFinished(() => void Object.assign(stored, original));
      Object.assign(stored, { load });
      const pin = { code: fingerprint['bundle']!, release, releaseId: id };
      return new WeakRef(pins.load(machineId('till'), 'bundle', pin));
    });
    await nextTurn();
    globalThis.gc!();
    expect(loaded.flatMap((type, at) => (type.deref() ? at + 1 : []))).toEqual([5, 6, 7, 8]);
  });

  it('cannot mix two releases', () => {
    const machines = { ...createMachines(FIRST), safe: createMachines(SECOND)['safe']! };
    expect(() => createReplica(machines)).toThrow('till and safe have different releases of shop');
  });
});

describe('a rollback', () => {
  it('reaches a release that the group has never run, and can be undone', () => {
    const third = releaseShop(SECOND);
    const { log, readPrices, rollBack } = start(third, third);
    rollBack({ to: 1 });
    log.append(propose(third));
    expect(readPrices()).toEqual([1, 1, 1]);
    rollBack({ to: 2 });
    expect(readPrices()).toEqual([2, 2, 2]);
    rollBack({ to: 'newest' });
    expect(readPrices()).toEqual([3, 3, 3]);
  });

  it('does not lead to a release that the group has yet to switch to', () => {
    expect(() => start(SECOND).rollBack({ to: 2 })).toThrow('has an earlier release 2 of shop');
  });

  it('is refused for all classes if one has migrated', () => {
    const next = releaseShop(FIRST, { migrations: { safe: () => ({}) } });
    const { log, readPrices, rollBack } = start(next);
    log.append(propose(next));
    expect(rollBack({}).refusal).toContain('the data of safe has been migrated');
    expect(readPrices()).toEqual([2, 2, 2]);
  });

  it('keeps the data and the timers of an added class, and keeps its code from the others', () => {
    const bad = releaseShop(FIRST, { addsCoupons: true });
    const corrected = releaseShop(bad);
    const { log, replica, rollBack } = start(corrected);
    const admit = () => replica.checker.admit('cmd', toCall('coupons.sell', ['a']), undefined);
    log.append(propose(bad));
    log.call('coupons.sell', 'a');
    log.call('coupons.sellLater', 'a');
    expect(rollBack({}).notes[0]).toContain('coupons: Release 1 lacks this class');
    expect(replica.upgrades.listReleases()).toMatchObject([{ release: 1, leftOver: ['coupons'] }]);
    expect(admit).toThrow('has rolled back the release that added this machine');
    log.settle();
    expect(log.query('shelves.countSales', 'top')).toBe(0);

    log.append(propose(corrected));
    log.settle();
    expect(admit).not.toThrow();
    expect([log.query('coupons.countSales', 'a'), log.query('shelves.countSales', 'top')]).toEqual([1, 1]);
    expect(rollBack({})).toMatchObject({ from: 3, to: 1 });
  });
});

it(
  'the parts of a split group follow as a whole, and one unfit class stops all',
  { tags: 'slow' },
  async () => {
    const createBuild = (shop: Shop) => ({ groups: { chat: () => ({ machines: createMachines(shop) }) } });
    const cluster = await SplitCluster.create('abc', createBuild(FIRST));
    onTestFinished(() => cluster.close());
    const admin = new ClusterAdmin({
      addresses: [cluster.address('a')],
      group: 'chat',
      transport: cluster.network,
    });
    onTestFinished(() => admin.close());
    const chat = (await cluster.connect({ sessionTimeoutMs: 3_600_000 })).group('chat');
    async function sellAll(): Promise<unknown[]> {
      await cluster.pass(8_000, 50);
      const sellers = [call(chat, 'till'), call(chat, 'shelves', MOVES), call(chat, 'carts', MOVES)];
      return cluster.during(Promise.all(sellers.map((seller) => seller.run('sell'))));
    }
    async function deploy(shop: Shop): Promise<unknown[]> {
      for (const id of 'abc') {
        await cluster.closeNode(id);
        await cluster.startAll(id, createBuild(shop));
      }
      return sellAll();
    }
    const parts = await cluster.split();
    const bad = releaseShop(FIRST, { addsField: true, addsCoupons: true });
    expect(await deploy(bad)).toEqual([2, 2, 2]);
    await cluster.during(admin.rollBack());
    expect(await sellAll()).toEqual([1, 1, 1]);
    // Only the carts keep a mark from now on, for their field.
    const corrected = releaseShop(bad);
    expect(await deploy(corrected)).toEqual([3, 3, 3]);

    const fourth = releaseShop(corrected);
    expect(await deploy(fourth)).toEqual([4, 4, 4]);
    expect(await deploy(releaseShop(fourth, { addsLink: true }))).toEqual([4, 4, 4]);
    const { view } = await cluster.during(admin.survey());
    expect(view.applications).toMatchObject([
      { failure: { machine: 'carts', reason: expect.stringContaining('this group is split') } },
    ]);
    expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
  },
);

function propose(shop: Shop) {
  return { ...createReplica(createMachines(shop)).upgrades.createFirstProposal(), onlyFirst: false };
}

function start(build: Shop, active = FIRST) {
  const replica = createReplica(createMachines(build));
  const log = new SharedLog([replica], undefined, createReplica(createMachines(active)));
  const readPrices = () => [
    log.query('till.price'),
    log.query('shelves.price', 'top'),
    log.query('safe.price'),
  ];
  function rollBack(request: RollbackRequest) {
    const { definitions: machines, step } = planRollback(replica, request)[0]!;
    const replaces = machines.map(({ machine }) => replica.machines.activations.of(machine)!.release);
    log.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces });
    return step;
  }
  return { log, readPrices, replica, rollBack };
}
