import { ValueClient } from '@decoraft/collections/client';
import { expect, test } from 'vitest';
import { startRig } from './rig.js';

const ELECTION_TIMEOUT_MS = 500;
/** The last heartbeat may be this old when the leader fails. */
const HEARTBEAT_MS = 100;

async function measureFailover(how: 'killed' | 'silent', leaseReads = false): Promise<number> {
  const { addresses, cluster, connect, from, isolateLeader, measure } = await startRig({ leaseReads });
  const { client, links } = await connect();
  const value = new ValueClient<number>(client, 'value');
  await cluster.during(value.set(1));
  links.refuse(addresses.a);
  if (how === 'silent') isolateLeader();
  else {
    from('a').silence(addresses.b, addresses.c);
    for (const id of 'bc') from(id).refuse(addresses.a);
  }
  return measure(value.set(2));
}

test('commands continue long before the election timeout when the leader is killed', async () => {
  expect(await measureFailover('killed')).toBeLessThan(150);
});

test('a silent leader is replaced after the election timeout', async () => {
  expect(await measureFailover('silent')).toBeGreaterThanOrEqual(ELECTION_TIMEOUT_MS - HEARTBEAT_MS);
});

test('with lease reads, followers wait for the lease of a leader that seems killed', async () => {
  expect(await measureFailover('killed', true)).toBeGreaterThanOrEqual(ELECTION_TIMEOUT_MS - HEARTBEAT_MS);
});

test('one follower that the leader refuses does not unseat it', async () => {
  const { addresses, cluster, from } = await startRig();
  const { term } = cluster.node('a').status!;
  from('b').refuse(addresses.a);
  await cluster.pass(3_000);
  for (const id of 'abc') expect(cluster.node(id).status).toMatchObject({ leader: 'a', term });
});

test('a client does not wait for its backoff to reach a leader that it has lost', async () => {
  const { addresses, cluster, connect, measure } = await startRig();
  const { client, links } = await connect();
  const value = new ValueClient<number>(client, 'value');
  await cluster.during(value.set(0));
  links.refuse(addresses.a);
  await cluster.during(value.set(0));
  for (let round = 0; round < 30; round++) {
    expect(await measure(value.set(round))).toBeLessThan(100);
    await cluster.pass(500);
  }
});
