import { cmd } from 'decoraft';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import type { Logger } from 'decoraft/internal/base';
import { BUNDLE_PART } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { ClusterAdmin, entities } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { MOVES, SplitCluster, STAYS } from '../../../features/split/support.js';
import { defineMigration, defineRelease, joinRelease } from '../../../support/releases.js';
import { call } from '../../../rigs/swarm/feature.js';
import { BadTill, CorrectedTill, MigratedTill, Till, TippedTill } from './tills.js';

it('switches back at once, stays there through restarts, and ends with a newer release', async () => {
  const { deploy, rollBack, runAll } = await start(BadTill);
  const steps = await rollBack({ isDryRun: true });
  expect(steps.map(({ application, from, to }) => `${application} ${from} ${to}`).toSorted()).toEqual([
    'till 2 1',
    'tills 2 1',
  ]);
  expect(steps[0]?.notes.join()).toMatch(/keep their values.*: tips,.*dead letters: (passTip|tip), /);
  expect(await runAll('sell')).toEqual([2, 2, 2]);

  await rollBack();
  expect(await runAll('sell')).toEqual([1, 1, 1]);
  await expect(runAll('tip')).rejects.toThrow('an operator has rolled it back');
  await deploy(BadTill);
  expect(await runAll('sell')).toEqual([1, 1, 1]);

  await deploy(CorrectedTill);
  expect(await runAll('sell')).toEqual([3, 3, 3]);
  // Release 2 is known to be bad.
  await rollBack();
  expect(await runAll('sell')).toEqual([1, 1, 1]);
});

it('goes no further back when it is repeated, ignores a hold, and can be undone', async () => {
  const { admin, cluster, deploy, rollBack, runAll } = await start(BadTill);
  await deploy(CorrectedTill);
  await cluster.during(admin.setUpgradesHeld(true));
  await rollBack();
  await rollBack();
  expect(await runAll('sell')).toEqual([2, 2, 2]);
  await rollBack({ application: 'till', to: 1 });
  expect(await runAll('sell')).toEqual([1, 2, 2]);
  await expect(rollBack({ application: 'till', to: 7 })).rejects.toThrow('has run last: 1, 2, 3');
  await rollBack({ to: 'newest' });
  expect(await runAll('sell')).toEqual([3, 3, 3]);
});

it.for([TippedTill, BadTill])(
  'keeps the new field of $name while both builds run, and through a split',
  async (type) => {
    const { cluster, deploy, rollBack, runAll } = await start(type);
    await runAll('tip');
    await rollBack();
    await deploy(Till, 'a');
    const parts = await cluster.split();
    expect(await runAll('sell')).toEqual([1, 1, 1]);
    expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
    await expect(rollBack({ to: 'newest' })).rejects.toThrow(/(node a|the leader) cannot run release 2/);

    await deploy(type, 'a');
    await rollBack({ to: 'newest' });
    expect(await runAll('tip')).toEqual([2, 2, 2]);
    expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
  },
);

it('refuses a build without the old release, whose class would reset the new field', async () => {
  class PrunedTill extends TippedTill {}
  const { table } = getDefinition(TippedTill);
  defineOperations(PrunedTill, table, { code: table.code! });
  const { cluster, deploy, readLog, rollBack, runAll } = await start(TippedTill);
  await runAll('tip');
  await rollBack();
  await cluster.pass(1_000);
  await deploy(PrunedTill, 'c');
  expect(cluster.replicas('chat')).toHaveLength(2);
  expect(readLog()).toContain('release --from Till');
});

it('refuses a build whose commands are the same, but whose other code differs', async () => {
  class BundledTill extends Till {}
  defineRelease(BundledTill, Till, { parts: { [BUNDLE_PART]: 'first' } });
  class RebundledTill extends Till {}
  defineRelease(RebundledTill, Till, { parts: { [BUNDLE_PART]: 'second', hooks: BundledTill.name } });
  const { cluster, deploy, runAll } = await start(BundledTill);
  await runAll('sell');
  await deploy(RebundledTill, 'c');
  expect(cluster.replicas('chat')).toHaveLength(2);
});

it('lets a node with an empty disk join with the previous build', async () => {
  const { cluster, deploy, rollBack, runAll } = await start(BadTill);
  await rollBack();
  await cluster.closeNode('c');
  cluster.loseDisk('c');
  await deploy(Till, 'c');
  // The majority now needs c.
  await cluster.closeNode('b');
  expect(await runAll('sell')).toEqual([1, 1, 1]);
});

class FailingTill extends BadTill {
  override migrate(): never {
    throw new Error('the till is locked');
  }
}
defineMigration(FailingTill, Till);
joinRelease('shop', 2, FailingTill);

it('is not needed for a split after a failed switch', async () => {
  const { cluster, deploy, runAll } = await start(FailingTill);
  const parts = await cluster.split();
  await deploy(FailingTill);
  expect(await runAll('sell')).toEqual([1, 1, 1]);
  expect(await cluster.findDiverged('chat', ...parts)).toEqual([]);
});

it('is not needed after a failed switch, also for a node with an empty disk', async () => {
  const { cluster, deploy, runAll } = await start(FailingTill);
  await cluster.closeNode('c');
  cluster.loseDisk('c');
  await deploy(Till, 'c');
  await cluster.closeNode('b');
  expect(await runAll('sell')).toEqual([1, 1, 1]);
});

it('reaches the parts of a split group while a member is down', async () => {
  const { cluster, deploy, rollBack, runAll } = await start(BadTill);
  await cluster.split();
  await cluster.closeNode('c');
  await runAll('sell');
  await rollBack();
  expect(await runAll('sell')).toEqual([1, 1, 1]);
  await deploy(CorrectedTill, 'cab');
  expect(await runAll('sell')).toEqual([3, 3, 3]);
});

it('keeps a message that only the bad release could run as a dead letter, also between parts', async () => {
  const { chat, cluster, rollBack } = await start(BadTill);
  await cluster.split();
  const sender = call(chat, 'tills', MOVES);
  await cluster.during(sender.run('sell'));
  async function sendUntilRefused(): Promise<never> {
    for (;;) await sender.run('passTip', STAYS);
  }
  const sending = sendUntilRefused().catch(() => undefined);
  await rollBack();
  await cluster.during(sending);
  await cluster.until('a message has failed', () => cluster.getReplica('chat').messages.status.failed > 0);
});

class LateTill extends Till {
  @cmd override sell(count = 1): number {
    return count;
  }

  @cmd remind(): void {}

  @cmd plan(): void {
    this.schedule(10_000, 'remind');
    this.schedule(10_000, 'sell');
    this.schedule(10_000, 'sell', 2);
  }

  @cmd nudge(): void {
    this.send(LateTill, 'till').remind();
  }
}
defineOperations(
  LateTill,
  `
machine Till
cmd sell(count?: number): number
qry countSales(): number
cmd remind(): void
cmd plan(): void
cmd nudge(): void
`,
);
defineRelease(LateTill, Till);

it('counts the timers and messages that will become dead letters, in all parts', async () => {
  const { admin, chat, cluster, rollBack, runAll } = await start(LateTill);
  const parts = await cluster.split();
  await runAll('plan');
  const keys = Array.from({ length: 250 }, (_, at) => `till-${at}`);
  await cluster.during(Promise.all(keys.map((key) => call(chat, 'tills', key).run('plan'))));
  await cluster.during(new PauseServiceClient(admin, PAUSE_SERVICE).pause('till'));
  await cluster.during(call(chat, 'tills', STAYS).run('nudge'));
  const preview = async (machine: string) => {
    const [step] = await rollBack({ application: machine, isDryRun: true });
    return step!.notes.filter((note) => /waiting/i.test(note));
  };
  expect(await preview('till')).toEqual([
    'till: Waiting messages that become dead letters: 1 of remind',
    expect.stringMatching(/timers .*: 1 of remind, the first at \S+$/),
    expect.stringMatching(/timers .*: 1 of sell, /),
  ]);
  expect(await preview('tills')).toEqual([
    expect.stringMatching(/timers .*: 252 of remind, .* keys such as "\S+", "\S+", "\S+"$/),
    expect.stringMatching(/timers .*: 252 of sell, /),
  ]);

  // Stands for more entities than a leader can read in time.
  for (const store of cluster.getReplica('chat').entities.stores.values()) {
    vi.spyOn(store, 'scanTimers').mockImplementation(function* () {
      for (;;) {
        cluster.clock.advance(5);
        yield [];
      }
    });
  }
  expect((await preview('tills')).at(-1)).toMatch(/^Not all .* of group chat .* time limit$/);

  await rollBack();
  await cluster.during(new PauseServiceClient(admin, PAUSE_SERVICE).resume('till'));
  await cluster.pass(10_000, 100);
  const failed = [...new Set(['chat', ...parts])].map(
    (part) => cluster.getReplica(part).messages.status.failed,
  );
  expect(failed.reduce((sum, count) => sum + count)).toBe(3 + 2 * 252);
});

it('refuses after a migration, and names the way out', async () => {
  const { rollBack, runAll } = await start(MigratedTill);
  await expect(rollBack()).rejects.toThrow(
    /has been migrated since.*decoraft release.*decoraft backup restore/,
  );
  expect(await runAll('sell')).toEqual([2, 2, 2]);
});

it('refuses while a member has pruned the release', async () => {
  class Pruned extends CorrectedTill {}
  defineRelease(Pruned, BadTill);
  const { releases = [], table } = getDefinition(Pruned);
  defineOperations(Pruned, table, { releases: releases.slice(1) });
  const { deploy, rollBack, runAll } = await start(BadTill);
  await deploy(Pruned, 'b');
  await expect(rollBack()).rejects.toThrow(/(node b|the leader) cannot run release 1/);
  expect(await runAll('sell')).toEqual([2, 2, 2]);
});

/** Starts three nodes with release 1, and deploys the next. */
async function start(next: typeof Till) {
  const log = vi.fn<Logger['log']>();
  const readLog = (): string => JSON.stringify(log.mock.calls);
  const createBuild = (type: typeof Till) => ({
    groups: { chat: () => ({ machines: { till: new type(), tills: entities(type) } }) },
  });
  const cluster = await SplitCluster.create('abc', createBuild(Till), { logger: { log } });
  onTestFinished(() => cluster.close());
  const admin = new ClusterAdmin({
    addresses: [cluster.address('a')],
    group: 'chat',
    transport: cluster.network,
  });
  onTestFinished(() => admin.close());
  const chat = (await cluster.connect({ sessionTimeoutMs: 3_600_000 })).group('chat');
  const tills = [call(chat, 'till'), call(chat, 'tills', STAYS), call(chat, 'tills', MOVES)];
  const runAll = (method: string) => cluster.during(Promise.all(tills.map((till) => till.run(method))));

  async function deploy(type: typeof Till, ids = 'abc'): Promise<void> {
    for (const id of ids) {
      if (cluster.nodes.has(id)) await cluster.closeNode(id);
      await cluster.startAll(id, createBuild(type));
    }
    await cluster.pass(8_000, 50);
  }

  async function rollBack(request?: Parameters<ClusterAdmin['rollBack']>[0]) {
    const steps = await cluster.during(admin.rollBack(request));
    await cluster.pass(700);
    return steps;
  }

  await runAll('sell');
  await deploy(next);
  return { admin, chat, cluster, deploy, readLog, rollBack, runAll };
}
