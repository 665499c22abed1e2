import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { seededRandom } from 'decoraft/internal/base';
import { expect, it } from 'vitest';
import { installsIn, findViolations } from './crash/crash-checks.js';
import { CrashLoad, Ledger } from './crash/crash-load.js';
import { type CrashPlan, planCrash } from './crash/crash-plan.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { scaled, SEED } from '../../support/seeds.js';

const ROUNDS = Number(process.env['DECORAFT_TEST_CRASH_ROUNDS'] ?? scaled(10));
const ROUNDS_PER_CHECK = 5;

const program = [fileURLToPath(new URL('crash/probed-node.mjs', import.meta.url))];
/**
 * Small enough that one round includes snapshots, compaction, reuse of segments, and followers that need a
 * snapshot.
 */
const more = {
  settings: { snapshotEntries: 60, snapshotBytes: 8_192, stateCheckEntries: 100 },
  storage: { segmentBytes: 16_384, cacheBytes: 8_192 },
};

// The seed determines only the plan. The timing of processes varies.
it(
  `${ROUNDS} times, one, two or all of three nodes are killed under load: every node has all acknowledged commands once, and states are equal`,
  { tags: 'long', timeout: 15 * 60_000 + ROUNDS * 10_000 },
  async () => {
    const random = seededRandom(SEED);
    const ledger = new Ledger();
    const cluster = await ProcessCluster.start({ program, more });
    const printSummary = (round: number): void => console.log(summary(cluster, ledger, round));
    let round = 0;
    try {
      while (round < ROUNDS) {
        const plan = planCrash(
          random,
          round,
          cluster.nodes.map(({ id }) => id),
        );
        await crash(cluster, plan, round, ledger);
        round += 1;
        if (round % ROUNDS_PER_CHECK > 0 && round < ROUNDS) continue;
        cluster.startAll();
        expect(await findViolations(cluster, ledger)).toEqual([]);
        await cluster.disconnect();
        printSummary(round);
      }
      expect(ledger.acknowledged.length).toBeGreaterThan(ROUNDS * 16);
      expect(installs(cluster)).toBeGreaterThan(ROUNDS / 20);
    } catch (error) {
      throw new Error(`round ${round} of seed ${SEED}: ${String(error)}\n${cluster.output}`, {
        cause: error,
      });
    } finally {
      await cluster.close();
    }
  },
);

/** Starts all stopped nodes, and kills those in the plan at the planned moment. */
async function crash(cluster: ProcessCluster, plan: CrashPlan, round: number, ledger: Ledger): Promise<void> {
  const { commandsBehind, moment, victims } = plan;
  cluster.startAll();
  if (moment.kind === 'starting') {
    await pause(moment.afterMs);
    return cluster.kill(victims);
  }
  const load = new CrashLoad(await cluster.users(), round, ledger);
  await load.more(moment.afterCommands);
  await pause(moment.afterMs);
  await cluster.kill(victims);
  const canGoOn = victims.length * 2 < cluster.nodes.length;
  if (canGoOn) await load.more(commandsBehind);
  load.stop();
  if (canGoOn) await load.ended();
  await cluster.disconnect();
  await load.ended();
}

function installs(cluster: ProcessCluster): number {
  return cluster.nodes.reduce((sum, { output }) => sum + installsIn(output), 0);
}

function summary(cluster: ProcessCluster, { acknowledged, attempted }: Ledger, round: number): string {
  const unknown = attempted - acknowledged.length;
  const counts = `${acknowledged.length} commands acknowledged, ${unknown} of unknown end, ${installs(cluster)} snapshots installed`;
  return `crash: seed ${SEED}, ${round} rounds, ${counts}, 0 violations`;
}
