import { connect } from 'decoraft/client';
import { until } from '../../../support/node-process.js';
import type { Ledger } from './crash-load.js';
import type { ProcessCluster } from '../../../support/process-cluster.js';

const CATCH_UP_MS = 60_000;
const KEYS_PER_CALL = 5_000;

interface Probe {
  readonly applied: number;
  readonly hash: string;
  readonly size: number;
  readonly snapshot: number;
}

/**
 * Waits until all nodes have applied the same entries. Compares them with each other and with the results
 * that clients received.
 *
 * @returns Descriptions of all violations.
 */
export async function findViolations(cluster: ProcessCluster, ledger: Ledger): Promise<readonly string[]> {
  // Check for failed or diverged nodes first: they may never reach the same state, and waiting would time
  // out.
  const problems = cluster.nodes.flatMap(({ id, output }) =>
    findErrorLines(output).map((line) => `${id}: ${line}`),
  );
  if (problems.length > 0) return problems;
  const users = await cluster.users(CATCH_UP_MS);
  // The node that serves this read has applied all acknowledged commands; the others follow.
  const size = await users.size();
  const nodes = await Promise.all(
    cluster.nodes.map(async ({ id, address }) => {
      const door = await connect([address], { connectTimeoutMs: CATCH_UP_MS });
      return { id, door, service: door.node(address).service('probe') };
    }),
  );
  try {
    const hashes = new Map<number, Set<string>>();
    const probes = await until(
      'all nodes have applied the same',
      async () => {
        const found = await Promise.all(
          nodes.map(async ({ id, service }) => ({ id, ...((await service.call('probe')) as Probe) })),
        );
        for (const { applied, hash } of found) {
          hashes.getOrInsertComputed(applied, () => new Set()).add(hash);
        }
        const isEqual = found.every((probe) => probe.applied === found[0]?.applied && probe.size >= size);
        return isEqual ? found : undefined;
      },
      CATCH_UP_MS,
    );
    const lost = await Promise.all(
      nodes.map(async ({ id, service }) => {
        const keys = await missing((some) => service.call('missing', [some]), ledger.acknowledged);
        return keys.map((key) => `${id} has lost ${key}`);
      }),
    );
    const bounds = { min: ledger.acknowledged.length, max: ledger.attempted };
    return [
      ...lost.flat(),
      ...ledger.twice.map((key) => `${key} was applied twice`),
      ...probes
        .filter((probe) => probe.size < bounds.min || probe.size > bounds.max)
        .map(({ id, size: has }) => `${id} has ${has} keys, not ${bounds.min} to ${bounds.max}`),
      ...[...hashes]
        .filter(([, different]) => different.size > 1)
        .map(([index, different]) => `states differ at ${index}: ${[...different].join(' ')}`),
    ];
  } finally {
    await Promise.all(nodes.map(({ door }) => door.close()));
  }
}

/** Counts the snapshots that a node installed. */
export function installsIn(output: string): number {
  return output.split('replacing the log with a snapshot').length - 1;
}

/** Output lines of a process that failed or diverged. */
function findErrorLines(output: string): readonly string[] {
  return output.split('\n').filter((line) => /^(FAILED|DIVERGED)/.test(line));
}

async function missing(
  runQuery: (keys: readonly string[]) => Promise<unknown>,
  keys: readonly string[],
): Promise<readonly string[]> {
  const lost: string[] = [];
  for (let at = 0; at < keys.length; at += KEYS_PER_CALL) {
    lost.push(...((await runQuery(keys.slice(at, at + KEYS_PER_CALL))) as string[]));
  }
  return lost;
}
