/** Nothing ends in silence: each object of a client recovers from each disturbance, or reports its end. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { DISTURBANCES, type Probe, ROWS, WITHOUT_STATE } from './rows.js';
import { World } from './world.js';

const PENDING_EVENTS = 10;
/** Long enough for the backoff of connections and workers. */
const RECOVERY_MS = 3_000;

type Probes = readonly (readonly [name: string, probe: Probe])[];

const DISTURB: Record<(typeof DISTURBANCES)[number], (world: World, probes: Probes) => Promise<void>> = {
  expiry: (world) => world.expire(),
  overflow: (world, probes) =>
    world.whileOffline(async () => {
      for (let count = 0; count <= PENDING_EVENTS; count++) await changeAll(world, probes, `missed-${count}`);
    }),
  'new leader': (world) => world.changeLeader(),
  restore: (world) => world.restore(),
  'new user': (world) => world.changeUser('bob'),
};

async function changeAll(world: World, probes: Probes, text: string): Promise<void> {
  await world.run(Promise.all(probes.map(async ([, { change }]) => change?.(text))));
}

/** Returns an `Outcome`, or a description of the fault. */
async function getOutcome(world: World, probe: Probe, text: string): Promise<string> {
  for (let attempt = 0; attempt < 20; attempt++) {
    if (probe.hasEnded?.()) return 'ends';
    if (await world.run(Promise.resolve(probe.works(text)))) {
      const gapCount = probe.countGaps?.() ?? 0;
      return ['works', 'gap'][gapCount] ?? `${gapCount} gaps`;
    }
    await world.pass(250);
  }
  return 'SILENT';
}

async function getOutcomes(world: World, probes: Probes, text: string): Promise<Record<string, string>> {
  await changeAll(world, probes, text);
  const outcomes: Record<string, string> = {};
  for (const [name, probe] of probes) outcomes[name] = await getOutcome(world, probe, text);
  return outcomes;
}

it.each(DISTURBANCES)(
  'each object recovers or reports its end: %s',
  { tags: 'slow' },
  async (disturbance) => {
    const world = await World.start({
      nodes: disturbance === 'new leader' ? ['a', 'b', 'c'] : ['a'],
      limits: disturbance === 'overflow' ? { pendingEvents: PENDING_EVENTS } : {},
      hasBackup: disturbance === 'restore',
    });
    const rows = Object.entries(ROWS);
    const probes: [string, Probe][] = [];
    for (const [name, { open }] of rows)
      probes.push([name, await world.run(Promise.resolve(open(await world.connect(), world)))]);
    await world.pass(500);
    const allWork = Object.fromEntries(rows.map(([name]) => [name, 'works']));
    expect(await getOutcomes(world, probes, 'before')).toEqual(allWork);
    // The clients acknowledge their events.
    await world.pass(1_500);

    await DISTURB[disturbance](world, probes);
    await world.pass(RECOVERY_MS);

    const column = DISTURBANCES.indexOf(disturbance);
    const expected = Object.fromEntries(rows.map(([name, { outcomes }]) => [name, outcomes[column]]));
    expect(await getOutcomes(world, probes, 'after')).toEqual(expected);
  },
);

it('each public object of a client has a row', () => {
  const api = readFileSync(new URL('../../../tooling/public-api.txt', import.meta.url), 'utf8');
  const ofClients = /^(decoraft\/(client|membership|sharding)|@decoraft\/(collections\/.+|react))\n/;
  const sections = api.split(/^## /m).filter((section) => ofClients.test(section));
  const declarations = sections.flatMap((section) => section.split(/^(?=\w)/m).slice(1));
  // All values, and the types of objects that last: they can be closed, or have a signal that reports their end.
  const lasts =
    /^(abstract class|class|function|const) |asyncDispose|Async(Iterable|Iterator)|\b(stop|subscribe)\b[:(]|\bsignal: AbortSignal/;
  const names = declarations
    .filter((declaration) => lasts.test(declaration))
    .map((declaration) => /^(?:abstract )?\w+ (\w+)/.exec(declaration)![1]!);
  const known = new Set([...Object.values(ROWS).flatMap(({ covers }) => covers), ...WITHOUT_STATE]);
  // It reads the cluster twice a second, on a real clock. `pages.slow.test.ts` lets that fail.
  known.add('servePage');
  expect(names).toEqual(expect.arrayContaining(['Lock', 'HeldLock', 'Unsubscribe', 'useEvent']));
  expect(names.filter((name) => !known.has(name))).toEqual([]);
});
