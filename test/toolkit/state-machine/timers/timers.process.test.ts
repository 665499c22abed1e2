import { fileURLToPath } from 'node:url';
import { connect } from 'decoraft/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { until } from '../../../support/node-process.js';
import { LeasesClient } from './generated/leases.client.js';
import { ProcessCluster } from '../../../support/process-cluster.js';

const program = ['--import', 'tsx', fileURLToPath(new URL('lease-node.mjs', import.meta.url))];
/**
 * Small enough that a few leases cause a snapshot. The log stays: a node that installs a snapshot misses
 * events.
 */
const more = { settings: { snapshotEntries: 20 } };

let cluster: ProcessCluster;

beforeEach(async () => {
  cluster = await ProcessCluster.start({ program, more });
});

afterEach(() => cluster.close());

interface Expired {
  readonly node: string;
  readonly name: string;
  readonly fence: number;
  readonly index: number;
  readonly ordinal: number;
}

/** All expiries that the nodes reported, including those before restarts. */
function expired(): readonly Expired[] {
  return cluster.nodes.flatMap(({ id, output }) =>
    [...output.matchAll(/^EXPIRED (.*)$/gm)].map(
      ([, json = '']) => ({ node: id, ...(JSON.parse(json) as object) }) as Expired,
    ),
  );
}

async function leases(): Promise<LeasesClient> {
  return new LeasesClient(await cluster.connect(), 'leases', { timeoutMs: 60_000 });
}

/** Acquires several leases and disconnects. Returns their fencing tokens. */
async function acquire(count: number, ttlMs: number): Promise<readonly number[]> {
  const client = await leases();
  const fences: number[] = [];
  for (let number = 0; number < count; number++) {
    fences.push((await client.acquire(`lease-${number}`, 'Ada', ttlMs + number))?.fence ?? 0);
  }
  await cluster.disconnect();
  return fences;
}

/**
 * Waits until these nodes have seen these leases expire, each at a single log index that is equal on all
 * nodes.
 */
async function untilExpired(fences: readonly number[], nodes: readonly string[]): Promise<void> {
  const seen = (node: string, fence: number): boolean =>
    expired().some((one) => one.node === node && one.fence === fence);
  try {
    await until(
      'all leases have expired',
      () => nodes.every((node) => fences.every((fence) => seen(node, fence))),
      90_000,
    );
  } catch (error) {
    throw new Error(`${String(error)}\n${cluster.output}`, { cause: error });
  }
  const places = new Set(expired().map(({ fence, index, ordinal }) => `${fence} at ${index}.${ordinal}`));
  expect(places.size).toBe(new Set(expired().map(({ fence }) => fence)).size);
  expect(cluster.output).not.toMatch(/FAILED|DIVERGED|a timer's command failed/);
}

interface Probe {
  readonly applied: number;
  readonly hash: string;
  readonly snapshot: number;
}

async function probes(): Promise<readonly Probe[]> {
  return Promise.all(
    cluster.nodes.map(async ({ address }) => {
      const door = await connect([address], { connectTimeoutMs: 30_000 });
      try {
        return (await door.node(address).service('probe').call('probe')) as Probe;
      } finally {
        await door.close();
      }
    }),
  );
}

async function untilEqual(): Promise<void> {
  const found = await until('all nodes have applied the same', async () => {
    const probed = await probes();
    return probed.every(({ applied }) => applied === probed[0]?.applied) && probed;
  });
  expect(new Set(found.map(({ hash }) => hash)).size).toBe(1);
}

const ids = (): readonly string[] => cluster.nodes.map(({ id }) => id);

it('fires without any clients, once and at a single log index', { tags: 'long' }, async () => {
  const fences = await acquire(3, 500);
  await untilExpired(fences, ids());
  await untilEqual();
  expect(await (await leases()).holderOf('lease-1')).toBeUndefined();
});

it('fires after the leader that accepted the command was killed', { tags: 'long' }, async () => {
  const leader = await cluster.leader();
  const fences = await acquire(3, 1_000);
  await leader.kill();
  const others = ids().filter((id) => id !== leader.id);
  await untilExpired(fences, others);
  // The restarted node reaches the same result.
  cluster.startAll();
  await untilExpired(fences, ids());
  await untilEqual();
});

it('survives a snapshot and a restart of all nodes from it, and fires once', { tags: 'long' }, async () => {
  const first = await acquire(30, 6_000);
  await until('all nodes have taken a snapshot with leases in it', async () =>
    (await probes()).every(({ snapshot }) => snapshot > 5),
  );
  await cluster.killAll();
  cluster.startAll();
  const client = await leases();
  for (let number = 30; number < 40; number++) await client.acquire(`lease-${number}`, 'Grace', 500);
  await cluster.disconnect();
  const last = Array.from({ length: 10 }, (_, at) => Math.max(...first) + 1 + at);
  // Timers that fired before the kill may be in a snapshot by now. All others fire now, on every node.
  await until(
    'all leases have expired somewhere',
    () => {
      const seen = new Set(expired().map(({ fence }) => fence));
      return [...first, ...last].every((fence) => seen.has(fence));
    },
    90_000,
  );
  await untilExpired(last, ids());
  await untilEqual();
  const after = await leases();
  for (let number = 0; number < 40; number++) expect(await after.holderOf(`lease-${number}`)).toBeUndefined();
});
