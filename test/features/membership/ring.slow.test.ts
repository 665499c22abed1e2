import { type Cluster, connect } from 'decoraft/client';
import { Member } from 'decoraft/membership';
import { type DecoraftNode, ShardWeights, startNode } from 'decoraft/server';
import { getSlot, type RangeMoved, ShardRing, ShardWeightsClient } from 'decoraft/sharding';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { freePeers, until } from '../../support/node-process.js';
import { closeAll, later } from '../../support/later.js';

const IDS = ['a', 'b', 'c'];
const KEYS = Array.from({ length: 90 }, (_, at) => `user:${at}`);

let nodes: readonly DecoraftNode[];

beforeEach(async () => {
  const peers = await freePeers(IDS);
  const start = (id: string): Promise<DecoraftNode> =>
    startNode({
      id,
      dataDir: ':memory:',
      peers,
      membership: true,
      machines: { weights: new ShardWeights() },
    });
  nodes = (await Promise.all(IDS.map(start))).map((node) => later(node));
});

afterEach(closeAll);

async function client(): Promise<Cluster> {
  return later(await connect(nodes.map(({ address }) => address)));
}

describe('a ring over a membership group', () => {
  it('is identical in every client at the same version, while members join, leave and change weights', async () => {
    const [mine, yours] = await Promise.all(
      [await client(), await client()].map(async (cluster) =>
        later(await ShardRing.open(cluster, { group: 'storage', weights: 'weights' })),
      ),
    );
    if (!mine || !yours) throw new Error('there are two');
    expect(mine.ownerOf('k')).toEqual({ owner: undefined, version: { membership: 0, weights: 0 } });
    /** Rings of each client, by version. */
    const shown = new Map<string, Set<string>>();
    const note = (ring: ShardRing): void => {
      const owners = KEYS.map((key) => ring.ownerOf(key));
      for (const { version } of owners) expect(version).toEqual(ring.version);
      const seen = shown.get(JSON.stringify(ring.version)) ?? new Set();
      shown.set(JSON.stringify(ring.version), seen.add(JSON.stringify(owners)));
    };
    for (const ring of [mine, yours]) ring.onChange(() => note(ring));
    const keyMoves: unknown[] = [];
    mine.watchKey('user:1', ({ from, to }) => keyMoves.push([from, to]));
    const rangeMoves: RangeMoved[] = [];
    const slot = getSlot('user:1');
    mine.watchRange({ firstSlot: slot, lastSlot: slot }, (change) => rangeMoves.push(change));

    const members: Member[] = [];
    for (const id of ['m1', 'm2', 'm3']) {
      const join = { id, address: `${id}:1`, groups: ['storage'] };
      members.push(await Member.join(await client(), join));
    }
    await until('both see three', () => [mine, yours].every(({ state }) => state.ring.members.length === 3));
    const weights = new ShardWeightsClient(await client(), 'weights');
    const version = await weights.setWeights([
      { id: 'm1', weight: 3 },
      { id: 'm3', weight: 0 },
    ]);
    await until('both know', () => [mine, yours].every((ring) => ring.version.weights === version));
    expect(KEYS.map((key) => mine.ownerOf(key))).toEqual(KEYS.map((key) => yours.ownerOf(key)));
    expect(KEYS.some((key) => mine.ownerOf(key).owner === 'm3')).toBe(false);
    await members[0]?.leave();
    await until('both see two', () => [mine, yours].every(({ state }) => state.ring.members.length === 2));
    expect(new Set(KEYS.map((key) => yours.ownerOf(key).owner))).toEqual(new Set(['m2']));

    expect(shown.size).toBeGreaterThanOrEqual(5);
    for (const [at, seen] of shown) expect([at, seen.size]).toEqual([at, 1]);
    expect(keyMoves[0]).toEqual([undefined, 'm1']);
    expect(keyMoves.at(-1)).toEqual(['m1', 'm2']);
    expect(rangeMoves.map(({ ranges }) => ranges.map(({ from, to }) => [from, to])[0])).toEqual(keyMoves);
  });

  it('can exclude offline members', async () => {
    const open = async (members: 'joined' | 'online') =>
      later(await ShardRing.open(await client(), { group: 'storage', members }));
    const [joined, online] = [await open('joined'), await open('online')];
    const member = await Member.join(await client(), {
      id: 'm',
      address: 'm:1',
      groups: ['storage'],
      timeoutMs: 1_000,
    });
    await until('both see it', () => [joined, online].every((ring) => ring.ownerOf('k').owner === 'm'));
    await member.close();
    await until('it is offline', () => online.ownerOf('k').owner === undefined);
    expect(joined.ownerOf('k').owner).toBe('m');
  });

  it('rejects invalid options and weights', async () => {
    const cluster = await client();
    const open = (options: object) => ShardRing.open(cluster, options as never);
    await expect(open({})).rejects.toThrow(/^InvalidArgument: ring: group must be a non-empty string/);
    await expect(open({ group: 'g', members: 'all' })).rejects.toThrow(
      /members must be 'joined' or 'online'/,
    );
    await expect(open({ group: 'g', weights: 'no such' })).rejects.toMatchObject({ code: 'NotFound' });
    const weights = new ShardWeightsClient(cluster, 'weights');
    await expect(weights.setWeight('m', -1)).rejects.toThrow(/weight of m must be 0 or a number from 0.001/);
    await expect(weights.setWeight('', 1)).rejects.toThrow(/1 to 256 characters/);
    expect(await weights.view()).toEqual({ version: 0, weights: [] });
    expect(await weights.setWeight('m', 1)).toBe(1);
    expect(await weights.setWeight('m', 1)).toBe(1);
    expect(await weights.removeWeight('m')).toBe(2);
    expect(await weights.removeWeight('m')).toBe(2);
  });
});
