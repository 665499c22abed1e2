import { Counter } from '@decoraft/collections';
import { connect } from 'decoraft/client';
import { Member, MEMBER_REGISTRY_NAME, MemberRegistryClient } from 'decoraft/membership';
import { ClusterAdmin, entities, startNode } from 'decoraft/server';
import { expect, it } from 'vitest';
import { freePeers, until } from '../../support/node-process.js';

it('a node finds silent members and places groups while an earlier release of Decoraft is active', async () => {
  const peers = await freePeers(['a']);
  await using node = await startNode({
    id: 'a',
    peers,
    dataDir: ':memory:',
    machines: { counters: entities(Counter) },
    membership: true,
    placement: {},
  });
  await using cluster = await connect([node.address]);
  const registry = new MemberRegistryClient(cluster, MEMBER_REGISTRY_NAME);
  const member = await Member.join(cluster, { id: 'ada', address: 'here:1', timeoutMs: 500 });
  const admin = new ClusterAdmin({ addresses: [node.address] });
  await admin.rollBack({ application: 'decoraft', to: 2 }).finally(() => admin.close());

  // That release has no command for a member that closes, so the leader must notice the silence.
  await member.close();
  await until('ada is offline', async () => (await registry.member('ada')).member?.isOnline === false);
  expect(await node.splitGroup('main')).toEqual(['main--2', 'main--3']);
});
