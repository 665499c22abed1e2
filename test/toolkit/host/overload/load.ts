/** Node processes with little memory, and client processes that overload them. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { RpcLimits } from 'decoraft/internal/rpc';
import { connect } from 'decoraft/client';
import type { InFlightLimits } from 'decoraft/internal/client';
import type { HostSettings } from 'decoraft/internal/host';
import { until } from '../../../support/node-process.js';
import { ProcessCluster } from '../../../support/process-cluster.js';

const program = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** Heap limit of each process in MiB. A process whose memory grows without limit crashes. */
const HEAP_MEBIBYTES = 128;
/** With the default young generation, garbage would add 100 MiB to the memory that the tests measure. */
const GC_FLAGS = ['--max-semi-space-size=2'];
/** Timeout for a client to start and to get its last results on a busy computer. */
const CLIENT_TIMEOUT_MS = 120_000;

export interface TallyNodeOptions {
  readonly settings?: Partial<HostSettings>;
  readonly limits?: Partial<RpcLimits>;
  /** Milliseconds added to each disk flush. */
  readonly flushMs?: number;
  /** Nodes exit after this time, so that a killed test leaves no processes. */
  readonly lifeMs?: number;
}

/** Options of all clients of one run. */
export interface ClientOptions {
  /** Command sizes, in powers of two from the smallest to the largest. */
  readonly minBytes: number;
  readonly maxBytes: number;
  /** Bytes of pending commands that each client may keep. */
  readonly window?: Partial<InFlightLimits>;
}

export interface Load {
  readonly name: string;
  readonly seconds: number;
  /** Starts commands at a fixed rate, however many are pending. */
  readonly perSecond?: number;
  /** Keeps this many commands in flight. */
  readonly inFlight?: number;
  readonly timeoutMs: number;
}

/** Result of a load. */
export interface Served {
  readonly name: string;
  readonly offered: number;
  /** Commands acknowledged during the load. */
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Number of failed commands by error code. */
  readonly ends: Readonly<Record<string, number>>;
  /** Numbers of the acknowledged commands. */
  readonly acknowledged: readonly number[];
}

/** State reported by a node. */
export interface NodeState {
  /** Resident memory in bytes. */
  readonly rss: number;
  /** Peak resident memory in bytes. */
  readonly peak: number;
  /** Number of queries received. */
  readonly requested: number;
  /** Number of rejected requests. */
  readonly refused: number;
}

/** Starts three processes of `tally-node.mjs`, and awaits a leader. */
export async function startTallyNodes({
  settings,
  ...options
}: TallyNodeOptions = {}): Promise<ProcessCluster> {
  const node = [`--max-old-space-size=${HEAP_MEBIBYTES}`, ...GC_FLAGS, program('tally-node.mjs')];
  // Long election timeout, because other load on the computer must not change the leader. Other tests cover
  // that.
  const more = { ...options, settings: { electionTicks: 60, ...settings } };
  const processes = await ProcessCluster.start({ program: node, more });
  await processes.leader();
  return processes;
}

/** Runs a process for each load. Resolves when all have finished. */
export function runLoads(
  { addresses }: ProcessCluster,
  clients: ClientOptions,
  loads: readonly Load[],
): Promise<readonly Served[]> {
  return Promise.all(
    loads.map(async (load) => {
      const options = JSON.stringify({ addresses, ...clients, ...load });
      const parts = [`--max-old-space-size=${HEAP_MEBIBYTES}`, program('load-client.mjs'), options];
      const timeout = load.seconds * 1_000 + load.timeoutMs + CLIENT_TIMEOUT_MS;
      const { stdout } = await promisify(execFile)(process.execPath, parts, {
        maxBuffer: 64 * 1024 * 1024,
        timeout,
        killSignal: 'SIGKILL',
      });
      return JSON.parse(stdout) as Served;
    }),
  );
}

export function readStates({ addresses }: ProcessCluster): Promise<readonly NodeState[]> {
  return Promise.all(
    addresses.map((address) =>
      until(`${address} answers`, async () => {
        await using cluster = await connect([address], { connectTimeoutMs: 30_000 });
        return (await cluster.node(address).service('probe').call('state')) as NodeState;
      }),
    ),
  );
}
