import type { StateMachine } from 'decoraft';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { ClusterAdmin } from 'decoraft/server';
import { onTestFinished } from 'vitest';
import { FullReplica } from '../../../support/replicas.js';
import { SplitCluster } from '../../../features/split/support.js';

type Build = () => Record<string, StateMachine>;

/** Starts three nodes with the placed group `chat`, whose machines a deployment replaces. */
export async function startChat(first: Build) {
  const describe = (build: Build) => ({ groups: { chat: () => ({ machines: build() }) } });
  const cluster = await SplitCluster.create('abc', describe(first));
  onTestFinished(() => cluster.close());
  const admin = new ClusterAdmin({
    addresses: [cluster.address('a')],
    group: 'chat',
    transport: cluster.network,
  });
  onTestFinished(() => admin.close());
  const { chat, rooms } = await cluster.connectToRooms({ sessionTimeoutMs: 3_600_000 });
  await cluster.during(rooms.get('any').close());

  async function deploy(build: Build, ids = 'abc'): Promise<void> {
    for (const id of ids) {
      await cluster.closeNode(id);
      await cluster.startAll(id, describe(build));
    }
    await cluster.pass(8_000, 50);
  }

  return { admin, chat, cluster, deploy, rooms };
}

export function createReplica(machines: Record<string, StateMachine | undefined>): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  for (const [name, machine] of Object.entries(machines)) if (machine) replica.register(name, machine);
  return replica;
}
