import { connect } from 'decoraft/client';
import { diskSyncsPerSecond } from './disk.js';
import type { LanesResult } from './lanes.js';
import { findLeader, runClient, withNodes } from './processes.js';
import { getMedianRow } from './quantiles.js';

const LEVELS = [
  { inFlight: 1, commands: 2_000 },
  { inFlight: 64, commands: 40_000 },
  { inFlight: 512, commands: 80_000 },
] as const;
const ROUNDS = 3;

/** Durable commands of 256 bytes with three node processes and one client process. */
export interface DurableRow {
  readonly inFlight: number;
  readonly perSecond: number;
  /** Relative to one command in flight. */
  readonly speedUp: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Commands per fdatasync on the leader. */
  readonly commandsPerSync: number;
}

export interface DurableResult {
  readonly rows: readonly DurableRow[];
  /** Speed of the disk alone, measured in the same run. */
  readonly diskSyncsPerSecond: number;
}

interface Statistics {
  readonly fdatasyncs: number;
  readonly appendedEntries: number;
}

type Measured = Omit<DurableRow, 'speedUp'>;

/** Runs all levels in turn for `ROUNDS` rounds and returns each level's median round. */
export function benchDurable(): Promise<DurableResult> {
  return withNodes({}, async (addresses, directory) => {
    await findLeader(addresses);
    const syncs = await diskSyncsPerSecond(directory);
    const rounds: Measured[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      for (const level of LEVELS) rounds.push(await measure(addresses, level));
    }
    const medians = LEVELS.map(({ inFlight }) => {
      const level = rounds.filter((row) => row.inFlight === inFlight);
      return getMedianRow(level, ({ perSecond }) => perSecond);
    });
    const base = medians[0]?.perSecond ?? 1;
    return {
      rows: medians.map((row) => ({ ...row, speedUp: row.perSecond / base })),
      diskSyncsPerSecond: syncs,
    };
  });
}

async function measure(
  addresses: readonly string[],
  { commands, inFlight }: (typeof LEVELS)[number],
): Promise<Measured> {
  const before = await readLeaderStatistics(addresses);
  const args = [JSON.stringify(addresses), `${inFlight}`, `${commands}`];
  const measured = (await runClient('durable-client', args)) as LanesResult;
  const after = await readLeaderStatistics(addresses);
  const entries = after.appendedEntries - before.appendedEntries;
  return { inFlight, ...measured, commandsPerSync: entries / (after.fdatasyncs - before.fdatasyncs) };
}

async function readLeaderStatistics(addresses: readonly string[]): Promise<Statistics> {
  await using leader = await connect([await findLeader(addresses)]);
  return (await leader.service('bench').call('statistics')) as Statistics;
}
