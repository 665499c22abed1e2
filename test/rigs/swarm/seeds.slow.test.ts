import { simulate } from 'decoraft/testing';
import { expect, test } from 'vitest';
import { scaled, SEED, seeds } from '../../support/seeds.js';
import { ATTACKERS } from './attacks.js';
import { FEATURES } from './features/index.js';
import { Ledger } from './ledger/ledger.js';
import { Overlaps } from './overlaps.js';
import { Swarm } from './swarm.js';

const NAMES = FEATURES.map(({ name }) => name);

const NODE_FAULTS = 'kill=4 power-cut=4 transfer=4 pause=2 clock-jump slow-disk snapshot';
const NETWORK_FAULTS = 'kill=2 split=2 isolation=3 broken-connection=3 half-open drop-storm clock-drift';

function findCheapSeeds(count: number): readonly number[] {
  const found: number[] = [];
  for (let seed = SEED; found.length < count; seed++) if (new Swarm(seed).isCheap) found.push(seed);
  return found;
}

/**
 * Runs a small world with these features and faults. Each feature must have an effect in that world. The faults of
 * a few seeds leave no time for that, so up to two further worlds follow, except for the seed of CI.
 */
async function expectNoViolation(seed: number, features: string, faults: string): Promise<void> {
  const focus = `nodes=3 ${features} ${faults} clients=3 thinkMs=40 faultEveryMs=500`;
  const names = NAMES.filter((name) => features.split(' ').includes(name));
  const worldSeeds = seed === 1 ? [seed] : [seed, seed + 1_000, seed + 2_000];
  let withoutEffect = names;
  for (const worldSeed of worldSeeds) {
    const { pairs, violation } = await new Swarm(worldSeed, focus).run();
    expect(violation).toBeUndefined();
    withoutEffect = names.filter((name) => !pairs.includes(`${name} + ${name}`));
    if (withoutEffect.length === 0) break;
  }
  expect(withoutEffect).toEqual([]);
}

// These seeds guard no particular fix, and no mutation needs them: a few show that the swarm works, and
// `npm run swarm` searches. If one fails, write a scenario and a mutation for its bug.
test.each(findCheapSeeds(scaled(4)))('seed %i of the swarm has no violation', async (seed) => {
  expect((await new Swarm(seed).run()).violation).toBeUndefined();
});

test.each(seeds(1))(
  'the map and the coordination collections keep their promises: seed %i',
  { tags: 'long' },
  (seed) => expectNoViolation(seed, 'maps locks semaphores elections barriers', NETWORK_FAULTS),
);

test.each(seeds(1))('repairs lose no write, also during a split: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'repairs splits nodes=4 maxSplits=1 durationMs=3000', 'transfer snapshot'),
);

test.each(seeds(1))(
  'ranges end through rollbacks, a split and a restore: seed %i',
  { tags: 'long' },
  (seed) =>
    expectNoViolation(
      seed,
      'ranges late-messages rollbacks splits backups nodes=4 maxSplits=1 durationMs=3000',
      'transfer snapshot',
    ),
);

test('late messages are dropped or kept, and ranges skip newer entities', async () => {
  const focus = 'late-messages ranges nodes=1 clients=2 thinkMs=80 durationMs=1500';
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const situations = ['late-messages.dropped', 'late-messages.kept', 'ranges.newcomer'];
  expect(situations.filter((name) => !counts[name])).toEqual([]);
});

test('frozen clients continue, unless they have held something', async () => {
  const { counts, violation } = await new Swarm(
    1,
    'freezes nodes=1 clients=5 thinkMs=80 durationMs=6000',
  ).run();
  expect(violation).toBeUndefined();
  const situations = ['continued', 'refused-lock', 'refused-signature'];
  expect(situations.filter((name) => !counts[`freezes.${name}`])).toEqual([]);
});

test('imports overwrite only on request, and awaited messages have run', async () => {
  const focus = 'imports messages messageWaitShare=0.2 nodes=1 clients=2 thinkMs=80 durationMs=2000';
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const statuses = ['created', 'unchanged', 'kept', 'replaced'];
  const situations = statuses.flatMap((status) => [`imports.fields-${status}`, `imports.rows-${status}`]);
  const parts = ['first-replaced', 'first-kept', 'last-created', 'last-kept'].map(
    (name) => `imports.${name}`,
  );
  expect([...situations, ...parts, 'messages.wait'].filter((name) => !counts[name])).toEqual([]);
});

test.each(seeds(1))('imports stay exact in a split and a deployment: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(
    seed,
    'imports splits upgrades upgradeAtMs=1500 nodes=4 maxSplits=1 durationMs=3000',
    'kill transfer snapshot',
  ),
);

test.each(seeds(1))('erased entities stay erased, also in a split: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'erasures splits nodes=4 maxSplits=1 durationMs=3000', 'kill transfer snapshot'),
);

test.each(seeds(1))(
  'the export and the erasure of a user spare all others: seed %i',
  { tags: 'long' },
  (seed) => expectNoViolation(seed, 'owners pauses durationMs=3000', 'transfer snapshot'),
);

test.each(seeds(1))('the commands of pages run once and in order, in all kinds of session: seed %i', (seed) =>
  expectNoViolation(seed, 'brief-sessions endShare=0.2 durationMs=3000', NETWORK_FAULTS),
);

test.each(seeds(1))('no member considers itself online while others see it offline: seed %i', (seed) =>
  expectNoViolation(seed, 'members', NETWORK_FAULTS),
);

test.each(seeds(1))('no two processes lead a group, or hold leases under one ID: seed %i', (seed) =>
  expectNoViolation(seed, 'members rivals', NETWORK_FAULTS),
);

test.each(seeds(1))(
  'a leader change takes no member offline, and a migration loses nothing: seed %i',
  (seed) => expectNoViolation(seed, 'members versions newField=0', NODE_FAULTS),
);

test.each(seeds(1))(
  'a hostile user stops neither the others nor a deployment of a field: seed %i',
  { tags: 'long' },
  (seed) => expectNoViolation(seed, 'single-machine hostile versions newField', NETWORK_FAULTS),
);

test.each(seeds(1))('a call with faults on some nodes has one outcome: seed %i', (seed) =>
  expectNoViolation(seed, 'containment heavyShare=0.8 outageShare=0.5 durationMs=3000', 'transfer snapshot'),
);

test.each(seeds(1))('transactions are whole, and names stay unique: seed %i', (seed) =>
  expectNoViolation(seed, 'transactions unique-keys durationMs=1500 snapshotEntries=20', 'transfer snapshot'),
);

test.each(seeds(1))(
  'sign-ups and deletions keep users and accounts together: seed %i',
  { tags: 'long' },
  (seed) => expectNoViolation(seed, 'logins durationMs=2000 snapshotEntries=20', 'kill transfer snapshot'),
);

test.each([
  ['pause', 'nodes=1 clients=2 thinkMs=200'],
  ['cut', 'splits maxSplits=1 cutsPart clients=3 thinkMs=1000'],
])('a removal holds after ten seconds of a %s', { tags: 'long', timeout: 600_000 }, async (outage, focus) => {
  const { counts, violation } = await new Swarm(1, `teams durationMs=20000 ${focus}`).run();
  expect(violation).toBeUndefined();
  expect(counts[`teams.overdue-in-${outage}`]).toBeGreaterThan(0);
});

test.each(seeds(1))('confirmed changes of members hold during a split: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(
    seed,
    'teams logins splits nodes=4 maxSplits=1 durationMs=3000',
    'kill transfer snapshot',
  ),
);

test.each(seeds(1))('each live join equals a plain query of its user: seed %i', (seed) =>
  expectNoViolation(seed, 'live-joins durationMs=1500 snapshotEntries=20', 'transfer snapshot'),
);

test.each(seeds(1))('live joins follow repairs, releases and splits: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'live-joins repairs rollbacks splits nodes=4 maxSplits=1', 'transfer snapshot'),
);

test.each(seeds(1))('faults and erasures tear no transaction: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(
    seed,
    'transactions unique-keys erasures containment heavyShare=0.3 outageShare=0.1 durationMs=4000',
    'transfer snapshot',
  ),
);

test('a deployment with a failing migration switches no class', async () => {
  const { counts, violation } = await new Swarm(
    1,
    'linked-rollbacks nodes=1 clients=1 thinkMs=150 durationMs=6000',
  ).run();
  expect(violation).toBeUndefined();
  expect(counts['linked-rollbacks.failed-migration']).toBe(1);
});

test('indexes stay complete while their builds are blocked, cancelled and rolled back', async () => {
  const focus =
    'builds buildAtMs=1000 migrateAtMs=5000 cancelShare=0.3 nodes=1 clients=3 thinkMs=80 durationMs=5000';
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const situations = ['staged', 'blocked', 'cancelled', 'staged-rollback'];
  expect(situations.filter((name) => !counts[`builds.${name}`])).toEqual([]);
});

test.each(seeds(1))('builds of indexes survive splits and restores: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(
    seed,
    'builds backups splits nodes=4 maxSplits=1 durationMs=6000',
    'kill transfer snapshot',
  ),
);

test('repairs, erasures and rollbacks keep linked entities together', async () => {
  const focus = 'transactions repairs erasures linked-rollbacks nodes=1 clients=2 thinkMs=80 durationMs=2000';
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const situations = ['transactions.repair-repaired', 'transactions.erased', 'linked-rollbacks.together'];
  expect(situations.filter((name) => !counts[name])).toEqual([]);
});

test.each(seeds(1))('faults tear no linked repair or rollback: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(
    seed,
    'transactions unique-keys repairs linked-rollbacks durationMs=6000',
    'kill transfer snapshot',
  ),
);

test.each(seeds(1))('nested calls migrate their receivers: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'transactions unique-keys upgrades upgradeAtMs=1500 restartShare=1', NODE_FAULTS),
);

test('a group with nested calls moves, but refuses each split', { tags: 'long' }, async () => {
  const { counts, violation } = await new Swarm(1, 'transactions drains transfer clients=3').run();
  expect(violation).toBeUndefined();
  expect(counts['transactions.refused-split']).toBeGreaterThan(0);
});

test.each(['oddLeader=0 oddResult=1', 'oddLeader=1 oddResult=0'])(
  'a call that differs is reported and healed: %s',
  (kind) => expectNoViolation(SEED, `divergence ${kind} oddAtMs=1500 durationMs=3000`, 'transfer snapshot'),
);

test.each(seeds(1))('no hand-over chooses a node that is catching up: seed %i', (seed) =>
  expectNoViolation(seed, 'single-machine hand-overs durationMs=6000', 'snapshot'),
);

test.each(seeds(1))('no library remembers a call: seed %i', (seed) =>
  expectNoViolation(seed, 'libraries durationMs=1500 snapshotEntries=20', 'kill snapshot'),
);

test.each([0, 1])('a damaged leader is healed: readsDamage=%i', (reads) =>
  expectNoViolation(
    SEED,
    `damage damagedLeader=1 readsDamage=${reads} damageAtMs=1500 durationMs=3000`,
    'transfer snapshot',
  ),
);

test.each(seeds(1))('no node ends for a lack of file descriptors: seed %i', (seed) =>
  expectNoViolation(
    seed,
    'single-machine durationMs=3000 snapshotEntries=20',
    'no-descriptors=4 kill snapshot',
  ),
);

test.each(seeds(1))('purges remove deleted data and nothing else: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'history maxHistoryMs=2000 durationMs=4000', NODE_FAULTS),
);

test.each(seeds(1))('workflows and sagas keep their books: seed %i', { tags: 'long' }, (seed) =>
  expectNoViolation(seed, 'workflows sagas durationMs=2000', 'transfer snapshot'),
);

test.each(['hung-disk', 'slow-disk', 'silent-host'])(
  'the healthy majority serves despite a %s',
  async (fault) => {
    const tasks: unknown[] = [];
    const focus = `single-machine ${fault} nodes=3 clients=3 thinkMs=150 durationMs=2000`;
    const swarm = new Swarm(SEED, focus, ({ detail, kind }) => kind === 'maintenance' && tasks.push(detail));
    expect((await swarm.run()).violation).toBeUndefined();
    expect(tasks).toEqual([expect.stringContaining('serve despite')]);
  },
);

test('the books of sagas balance through bugs, repairs, limits and expiry', { tags: 'long' }, async () => {
  const focus = `sagas overrun runExpiry upgrades history=1 upgradeAtMs=3000 restartShare=1
    nodes=3 clients=5 thinkMs=40 durationMs=3500 snapshotEntries=200 transfer`;
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const situations =
    'paid child race undo continue-as-new bug upgrade pause resume abort cancel limit expiry';
  expect(situations.split(' ').filter((name) => !counts[`sagas.${name}`])).toEqual([]);
});

test('each attack of the hostile user reaches its limit', { tags: 'long' }, async () => {
  const focus = 'single-machine hostile snapshot nodes=3 clients=3 thinkMs=150 durationMs=10000';
  const { counts, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  const limits = Array.from(ATTACKERS.values(), ({ limit }) => limit);
  expect(limits.filter((limit) => !counts[`greed.${limit}`])).toEqual([]);
});

test('pauses during a split lose no timer or message', { tags: 'long' }, async () => {
  const focus = 'pauses timers messages splits placed transfer snapshot clients=3 thinkMs=40 durationMs=4000';
  const { pairs, violation } = await new Swarm(1, focus).run();
  expect(violation).toBeUndefined();
  expect(pairs).toContain('pauses + splits');
});

test('a world with all features has no violation', { tags: 'long', timeout: 600_000 }, async () => {
  // An outage during a faulty call stalls the group for half of this short run.
  const focus = `${NAMES.join(' ')} limits.timers=1 limits.messages=2 maxSplits=1 outageShare=0
    upgradeAtMs=1500 restartShare=0.4 thinkMs=100 durationMs=7000 clients=3 transfer broken-connection`;
  const { pairs, violation } = await new Swarm(4, focus).run();
  expect(violation).toBeUndefined();
  // One seed may leave a few features without an effect. A long run demands all pairs.
  const drawn = FEATURES.filter(({ excludes = [] }) => !['divergence', 'splits'].includes(excludes.join()));
  const idle = drawn.map(({ name }) => name).filter((name) => !pairs.includes(`${name} + ${name}`));
  expect(idle.length, `without an effect: ${idle.join()}`).toBeLessThan(5);
});

test(
  'a placed group splits and moves under faults, and clients behind one node lose nothing',
  { tags: 'long' },
  async () => {
    const focus =
      'single-machine messages events splits placed drains tiedClients=2 kill isolation clients=3 durationMs=4000';
    const { report, violation } = await new Swarm(1, focus).run();
    expect(violation).toBeUndefined();
    expect(Math.min(report.moves, report.splits)).toBeGreaterThan(0);
  },
);

test('a seed repeats its run, and the table names the pairs that it lacks', async () => {
  const run = () => new Swarm(1, 'messages backups idempotency-keys nodes=1 durationMs=2000').run();
  const first = await run();
  expect(await run()).toEqual(first);
  const overlaps = new Overlaps(FEATURES);
  overlaps.add(first.pairs);
  expect(overlaps.missing).toContain('messages + timers');
  expect(overlaps.missing).not.toContain('entities + messages');
  expect(overlaps.missing).not.toContain('members + splits');
});

test('the simulator refuses to split a group without entities', async () => {
  const options = { machines: { ledger: () => new Ledger() }, workload: async () => {}, nodes: 4, splits: 1 };
  await expect(simulate(options)).rejects.toThrow('splits needs a machine that');
});
