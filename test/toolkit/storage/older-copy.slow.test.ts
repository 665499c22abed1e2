import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noopLogger } from 'decoraft/internal/base';
import { connect, HEALTH_SERVICE, HealthClient } from 'decoraft/client';
import { type DecoraftNode, type NodeOptions, startNode } from 'decoraft/server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Counter } from '../../../examples/counter/src/counter.machine.js';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import '../../../examples/counter/src/generated/operations.js';
import { freePeers, until } from '../../support/node-process.js';

let root: string;
let peers: Record<string, string>;
const nodes = new Map<string, DecoraftNode>();
const failures = new Map<string, Error>();

beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'decoraft-older-copy-'));
  peers = await freePeers(['a', 'b', 'c', 'd']);
});

afterEach(async () => {
  for (const id of nodes.keys()) await close(id);
  failures.clear();
  await rm(root, { recursive: true });
});

const directory = (id: string): string => join(root, id);
const getAddress = (id: string): string => peers[id] ?? '';

async function start(id: string, options: Partial<NodeOptions> = {}): Promise<void> {
  const { a = '', b = '', c = '' } = peers;
  failures.delete(id);
  const node = await startNode({
    id,
    dataDir: directory(id),
    peers: { a, b, c },
    machines: { visits: new Counter() },
    logger: noopLogger,
    // Long election timeout, so that the leader stays on a busy computer.
    settings: { electionTicks: 40 },
    onFatal: (error) => failures.set(id, error as Error),
    ...options,
  });
  nodes.set(id, node);
}

async function close(id: string): Promise<void> {
  await nodes.get(id)?.close();
  nodes.delete(id);
}

/** Replaces the data directory of a closed node. */
async function restore(id: string, copy: string): Promise<void> {
  await rm(directory(id), { recursive: true });
  await cp(copy, directory(id), { recursive: true });
}

/** Runs `work` with a client of the given nodes. */
async function withClient<Result>(
  ids: readonly string[],
  work: (visits: CounterClient, health: (id: string) => Promise<string>) => Promise<Result>,
): Promise<Result> {
  const cluster = await connect(ids.map(getAddress));
  const visits = new CounterClient(cluster, 'visits').with({ timeoutMs: 30_000 });
  const health = (id: string) => new HealthClient(cluster.node(getAddress(id)), HEALTH_SERVICE).check('');
  try {
    return await work(visits, health);
  } finally {
    await cluster.close();
  }
}

const add = (ids: readonly string[], calls: number): Promise<number> =>
  withClient(ids, async (visits) => {
    for (let call = 1; call < calls; call++) await visits.add(1);
    return visits.add(1);
  });

const untilFailed = (id: string): Promise<Error> => until(`${id} has stopped`, () => failures.get(id));

describe('an older copy of a data directory', { tags: 'long' }, () => {
  it('restored while another node is down never leads to nodes with different results', async () => {
    for (const id of ['a', 'b', 'c']) await start(id);
    expect(await add(['a', 'b', 'c'], 5)).toBe(5);
    await close('c');
    await cp(directory('c'), join(root, 'copy'), { recursive: true });
    await start('c');
    await close('b');
    expect(await add(['a', 'c'], 10)).toBe(15);
    await close('a');
    const lastTerm = nodes.get('c')?.raft.term ?? 0;
    await close('c');

    await restore('c', join(root, 'copy'));
    await start('b');
    await start('c');
    // The restored node may have led the last term. Start a later one, in which a cannot be elected.
    await until('the term is new', async () => {
      if ((nodes.get('b')?.raft.term ?? 0) > lastTerm) return true;
      return nodes
        .get('b')
        ?.raft.transferLeadership()
        .then(undefined, () => undefined);
    });
    expect(await add(['b', 'c'], 1)).toBe(6);
    await start('a');
    const error = await untilFailed('a');
    expect(error).toMatchObject({ code: 'Corrupted' });
    expect(error.message).toContain(`start node a with an empty one`);
    await withClient(['b', 'c'], async (visits, health) => {
      expect(await health('a')).toBe('not-serving');
      expect(await health('b')).toBe('serving');
      expect(await visits.current()).toBe(6);
    });
    const reading = withClient(['a'], (visits) => visits.current());
    await expect(reading).rejects.toMatchObject({ code: 'Corrupted' });
  });

  it('restored while the leader runs stops its node at every start until the node is replaced', async () => {
    for (const id of ['a', 'b', 'c']) await start(id);
    expect(await add(['a', 'b', 'c'], 5)).toBe(5);
    const lost = ['a', 'b', 'c'].find((id) => !nodes.get(id)?.raft.isLeader) ?? '';
    const others = ['a', 'b', 'c'].filter((id) => id !== lost);
    await close(lost);
    await cp(directory(lost), join(root, 'copy'), { recursive: true });
    await start(lost);
    expect(await add(others, 10)).toBe(15);
    const getRaft = (id = '') => nodes.get(id)?.raft;
    for (let stops = 0; stops < 2;) {
      const { appliedIndex = 0, term } = getRaft(others[0]) ?? {};
      if (stops === 0) {
        await until('it has all', () => (getRaft(lost)?.appliedIndex ?? 0) >= appliedIndex);
        await close(lost);
        await restore(lost, join(root, 'copy'));
      }
      await start(lost);
      // A busy computer may change leaders. The new leader sends the missing entries again, so retry once.
      const error = await until('it has stopped', () => {
        return failures.get(lost) ?? (getRaft(others[0])?.term !== term && 'elected');
      });
      if (error === 'elected') {
        stops = 0;
        continue;
      }
      expect(error).toMatchObject({ code: 'Corrupted' });
      expect(error.message).toContain(`start node ${lost} with an empty one`);
      await close(lost);
      stops++;
    }

    const { d = '' } = peers;
    await start('d', { peers: { d }, join: { seeds: others.map(getAddress), replaces: lost } });
    const members = () => nodes.get('d')?.raft.members.map(({ id }) => id);
    await until('d has its place', () => members()?.includes(lost) === false);
    expect(await add(['d'], 1)).toBe(16);
  });
});
