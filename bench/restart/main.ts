/**
 * Measures start time and memory of a node with a million entries, compared with reading the same files:
 * `npm run bench -- restart`. The files are in the page cache in both cases.
 */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { freePeers } from '../../test/support/node-process.js';
import { compact, writeHistory } from '../support/history.js';
import { median } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

const ENTRIES = 1_000_000;
const SNAPSHOT_AT = 900_000;
/** Entries that a node keeps before a snapshot. */
const RETAINED_ENTRIES = 10_000;
const ROUNDS = 3;
const PROGRAM = fileURLToPath(new URL('node.mjs', import.meta.url));

/** Each figure is the median of all rounds. */
export interface RestartRow {
  /** `whole`: the complete log; `compacted`: only the entries that a node keeps around its snapshot. */
  readonly log: 'whole' | 'compacted';
  /** All files, including preallocated space and segments kept for reuse. */
  readonly megabytes: number;
  /** Until the snapshot is restored and the log is open. */
  readonly openSeconds: number;
  /** Until the entries after the snapshot are applied, too. */
  readonly seconds: number;
  readonly bareSeconds: number;
  /** CPU time of all threads. The rest of `seconds` was spent waiting for the disk or other processes. */
  readonly cpuSeconds: number;
  /** Resident memory after loading all modules and before opening the log. */
  readonly beforeMiB: number;
  readonly peakMiB: number;
  readonly barePeakMiB: number;
}

interface StartResult {
  readonly megabytes: number;
  readonly openSeconds: number;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly beforeMiB: number;
  readonly peakMiB: number;
}

export async function benchRestart(): Promise<readonly RestartRow[]> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-restart-'));
  try {
    const peers = await freePeers(['a']);
    const [whole, compacted] = [join(directory, 'whole'), join(directory, 'compacted')];
    await writeHistory({ peers, directories: { a: whole }, entries: ENTRIES, snapshotAt: SNAPSHOT_AT });
    await cp(whole, compacted, { recursive: true });
    await compact(compacted, 'a', SNAPSHOT_AT - RETAINED_ENTRIES);
    return [await measure('whole', whole, peers), await measure('compacted', compacted, peers)];
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function measure(
  log: RestartRow['log'],
  directory: string,
  peers: Readonly<Record<string, string>>,
): Promise<RestartRow> {
  const bare: StartResult[] = [];
  const node: StartResult[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    bare.push(await run('bare', directory));
    node.push(await run('node', directory, `${ENTRIES}`, JSON.stringify(peers)));
  }
  const getMedian = (starts: readonly StartResult[], name: keyof StartResult): number =>
    median(starts.map((start) => start[name]));
  return {
    log,
    megabytes: getMedian(bare, 'megabytes'),
    openSeconds: getMedian(node, 'openSeconds'),
    seconds: getMedian(node, 'seconds'),
    bareSeconds: getMedian(bare, 'seconds'),
    cpuSeconds: getMedian(node, 'cpuSeconds'),
    beforeMiB: getMedian(node, 'beforeMiB'),
    peakMiB: getMedian(node, 'peakMiB'),
    barePeakMiB: getMedian(bare, 'peakMiB'),
  };
}

async function run(...args: readonly string[]): Promise<StartResult> {
  const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, ...args]);
  return JSON.parse(stdout) as StartResult;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.table((await benchRestart()).map(rounded));
