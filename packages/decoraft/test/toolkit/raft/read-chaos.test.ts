import { expect, test } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { DecoraftError, seededRandom } from '../../../src/toolkit/base/index.js';
import type { Message } from '../../../src/toolkit/raft/index.js';
import { linearizableReads } from './facts/linearizable-reads.js';
import { Draw } from './support/chaos-draw.js';
import { bytes, Cluster } from './support/cluster.js';
import type { Server } from './support/server.js';

const NAMES = ['a', 'b', 'c', 'd', 'e'];
const SEEDS = 150;
const STEPS = 120;

/**
 * Reads on every server, while former leaders keep leading on their side of a partition. A request for a read index may
 * arrive any number of steps late. Returns the number of confirmed reads, in all and in a joint configuration.
 */
function run(seed: number): { reads: number; jointReads: number } {
  const draw = new Draw(seededRandom(seed));
  const voterCount = draw.oneOf([3, 3, 4, 5]);
  const company = { learners: NAMES.slice(voterCount) };
  const options = { checkQuorum: false, preVote: false };
  const cluster = new Cluster(NAMES.slice(0, voterCount), options, {}, company);
  const { servers } = cluster;
  const fact = linearizableReads();
  const counts = { reads: 0, jointReads: 0 };
  const delayed: Message[] = [];
  let side: readonly string[] = [];
  let context = 0;

  function act(leader: Server): void {
    const ticket = draw.random();
    if (ticket < 0.5) leader.raft.propose([bytes('write')]);
    else if (ticket < 0.6) leader.raft.transferLeadership(draw.oneOf(servers).id);
    else if (ticket < 0.8) leader.raft.tick();
    else changeMembers(leader);
  }

  function changeMembers({ raft }: Server): void {
    try {
      raft.proposeConfigurationChange(draw.change(NAMES));
    } catch (error) {
      if (!(error instanceof DecoraftError) || error.code !== 'InvalidArgument') throw error;
    }
  }

  function exchange(): void {
    for (const server of servers) {
      cluster.work(server.id);
      fact.taken!(server, servers);
      const { length } = server.reads.splice(0);
      counts.reads += length;
      if (server.status.configuration.votersOutgoing.length > 0) counts.jointReads += length;
    }
    delayed.push(...cluster.pick(({ kind }) => kind === 'read-index-request' && draw.chance(0.2)));
    cluster.drop(({ from, to }) => side.includes(from) !== side.includes(to));
    if (draw.chance(0.3)) cluster.inFlight.push(...delayed.splice(draw.upTo(delayed.length), 1));
    cluster.deliver();
  }

  cluster.elect('a');
  for (let step = 0; step < STEPS; step++) {
    if (draw.chance(0.06)) side = draw.shuffled(NAMES).slice(0, draw.upTo(2));
    if (draw.chance(0.1)) draw.oneOf(servers).raft.campaign();
    for (const server of servers) {
      if (server.status.role === 'leader') act(server);
      if (!draw.chance(0.5)) continue;
      fact.readRequested!(server, ++context, servers);
      server.raft.readIndex(context);
    }
    exchange();
  }
  return counts;
}

test('no read is stale, whatever delays its request, and through joint configurations and transfers', () => {
  const runs = Array.from({ length: scaled(SEEDS) }, (_, at) => {
    try {
      return run(at + 1);
    } catch (cause) {
      throw new Error(`seed ${at + 1}: ${String(cause)}`, { cause });
    }
  });
  // Make sure that the runs did something.
  expect(runs.reduce((sum, { reads }) => sum + reads, 0)).toBeGreaterThan(50 * runs.length);
  expect(runs.reduce((sum, { jointReads }) => sum + jointReads, 0)).toBeGreaterThan(5 * runs.length);
});
