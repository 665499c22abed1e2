import { simulate } from 'decoraft/testing';
import { expect, test } from 'vitest';
import { SEED, seeds } from '../support/seeds.js';
import { FEATURES } from './features/index.js';
import { Ledger } from './ledger/ledger.js';
import { Overlaps } from './overlaps.js';
import { Swarm } from './swarm.js';

const NAMES = FEATURES.map(({ name }) => name);

// These seeds guard no particular fix. If one fails, write a scenario and a mutation for its bug.
test.each(seeds(8, SEED))('seed %i of the swarm has no violation', async (seed) => {
  expect((await new Swarm(seed).run()).violation).toBeUndefined();
});

test('a world with all features has no violation', async () => {
  const focus = `${NAMES.join(' ')} limits.timers=1 limits.messages=1 maxSplits=1
    upgradeAtMs=1500 restartShare=0.4 thinkMs=200 durationMs=4000 clients=3 transfer broken-connection`;
  const { pairs, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  // One seed may leave a few features without an effect. A long run demands all pairs.
  expect(NAMES.filter((name) => !pairs.includes(`${name} + ${name}`)).length).toBeLessThan(5);
});

test('a placed group splits and moves under faults, and clients behind one node lose nothing', async () => {
  const focus =
    'single-machine messages events splits placed drains tiedClients=2 kill isolation clients=3 durationMs=4000';
  const { report, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  expect(Math.min(report.moves, report.splits)).toBeGreaterThan(0);
});

test('a seed repeats its run, and the table names the pairs that it lacks', async () => {
  const run = () => new Swarm(1, 'messages backups idempotency-keys nodes=1 durationMs=2000').run();
  const first = await run();
  expect(await run()).toEqual(first);
  const overlaps = new Overlaps(NAMES);
  overlaps.add(first.pairs);
  expect(overlaps.missing).toContain('messages + timers');
  expect(overlaps.missing).not.toContain('entities + messages');
});

test('the simulator refuses to split a group without entities', async () => {
  const options = { machines: { ledger: () => new Ledger() }, workload: async () => {}, nodes: 4, splits: 1 };
  await expect(simulate(options)).rejects.toThrow('splits needs a machine that');
});
