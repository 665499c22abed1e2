import { fileURLToPath } from 'node:url';
import { connect, type Consistency } from 'decoraft/client';
import { type LanesResult, WARM_UP_FACTOR } from '../support/lanes.js';
import { findLeader, runClient, withNodes } from '../support/processes.js';
import { getMedianRow } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

const IN_FLIGHT = [64, 512] as const;

/** Consistency levels, and whether the client connects to all nodes or only to the leader. */
const KINDS = [
  { level: 'local', target: 'all' },
  { level: 'session', target: 'all' },
  { level: 'lease', target: 'leader' },
  { level: 'linearizable', target: 'all' },
  { level: 'linearizable', target: 'leader' },
] as const satisfies readonly { readonly level: Consistency; readonly target: 'all' | 'leader' }[];
type Kind = (typeof KINDS)[number];

/** Reads of one client process from three node processes, or from their leader alone. */
export interface ReadsRow {
  readonly level: Consistency;
  readonly target: 'all' | 'leader';
  readonly inFlight: number;
  readonly perSecond: number;
  /** Relative to `local` reads in the same round. */
  readonly relativeToLocal: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Heartbeat rounds per read. */
  readonly roundsPerRead: number;
}

type Measured = Omit<ReadsRow, 'relativeToLocal'>;

/** Runs all kinds in turn for several rounds and returns each kind's median round. */
export function benchReads({ reads = 20_000, rounds: count = 3 } = {}): Promise<readonly ReadsRow[]> {
  return withNodes({ more: { settings: { leaseReads: true } } }, async (addresses) => {
    const rounds: ReadsRow[] = [];
    for (let round = 0; round < count; round++) {
      for (const inFlight of IN_FLIGHT) rounds.push(...(await measureAll(addresses, { inFlight, reads })));
    }
    return IN_FLIGHT.flatMap((inFlight) =>
      KINDS.map(({ target, level }) =>
        getMedianRow(
          rounds.filter((row) => row.inFlight === inFlight && row.level === level && row.target === target),
          ({ relativeToLocal }) => relativeToLocal,
        ),
      ),
    );
  });
}

interface Load {
  readonly inFlight: number;
  readonly reads: number;
}

async function measureAll(addresses: readonly string[], load: Load): Promise<readonly ReadsRow[]> {
  const measured: Measured[] = [];
  for (const kind of KINDS) measured.push(await measure(addresses, kind, load));
  const local = measured[0]?.perSecond ?? 1;
  return measured.map((row) => ({ ...row, relativeToLocal: row.perSecond / local }));
}

async function measure(
  addresses: readonly string[],
  kind: Kind,
  { inFlight, reads }: Load,
): Promise<Measured> {
  const { target, level } = kind;
  const leader = await findLeader(addresses);
  const targets = target === 'leader' ? [leader] : addresses;
  const before = await countReadRounds(addresses);
  const args = [JSON.stringify(targets), level, `${inFlight}`, `${reads}`];
  const result = (await runClient('reads/client', args)) as LanesResult;
  const rounds = (await countReadRounds(addresses)) - before;
  const roundsPerRead = rounds / (reads * WARM_UP_FACTOR);
  return { level, target, inFlight, ...result, roundsPerRead };
}

/** Counts heartbeat rounds started for reads on all nodes. */
async function countReadRounds(addresses: readonly string[]): Promise<number> {
  let rounds = 0;
  for (const address of addresses) {
    await using cluster = await connect([address]);
    rounds += (await cluster.node(address).service('bench').call('readRounds')) as number;
  }
  return rounds;
}

/** `npm run bench -- reads [READS [ROUNDS]]` */
if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [reads = 20_000, rounds = 3] = process.argv.slice(2).map(Number);
  console.table((await benchReads({ reads, rounds })).map(rounded));
}
