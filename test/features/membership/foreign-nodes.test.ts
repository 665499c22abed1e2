import { encodeMessage, getClusterFingerprint, readFoundingId } from 'decoraft/internal/host';
import { decodeResponse, encodeProposal, GROUP_METHOD, groupServiceName } from 'decoraft/internal/protocol';
import { createConfiguration, type Index, type Message, nodeId, type Term } from 'decoraft/internal/raft';
import { type Channel, methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import { crc32 } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  encodeSnapshotOffer,
  encodeSnapshotRequest,
} from '../../../packages/decoraft/src/toolkit/host/snapshots/snapshot-messages.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';

const SERVICE = serviceId(groupServiceName('main'));
const DATA = Uint8Array.of(1, 2, 3);
const OPEN_SESSION = encodeProposal({ kind: 'open-session', timeoutMs: 5_000 });

let cluster: VirtualCluster;
let leader: string;
let follower: string;
let channel: Channel;
/** Origin of a message of this cluster. */
let own: { readonly cluster: number; readonly disk: number; readonly senderAddress: string };

beforeEach(async () => {
  cluster = await VirtualCluster.start();
  leader = await cluster.leader();
  await cluster.until(
    'all disks are known, the machines agreed on, and their digest logged',
    () => cluster.node('a').appliedIndex > 6,
  );
  follower = ['a', 'b', 'c'].find((id) => id !== leader) ?? '';
  const { clock, network: transport } = cluster;
  channel = await cluster.during(openChannel(cluster.address(follower), { transport, clock }));
  const clusterId = readFoundingId(cluster.node(leader).log!);
  own = {
    cluster: getClusterFingerprint(clusterId),
    disk: cluster.node(leader).log?.diskId ?? 0,
    senderAddress: cluster.address(leader),
  };
});

afterEach(async () => {
  channel.close();
  await cluster.close();
});

const call = (method: string, payload: Uint8Array): Promise<Uint8Array> =>
  cluster.during(channel.call(SERVICE, methodId(method), payload, { timeoutMs: 3_000 }));

/** From a leader of a term that no node has seen yet. */
const head = () => ({
  from: nodeId(leader),
  to: nodeId(follower),
  term: (cluster.node(follower).term + 7) as Term,
});

const heartbeat = (): Message => ({
  kind: 'heartbeat',
  ...head(),
  commit: 0 as Index,
  commitTerm: 0 as Term,
  readSequence: 0,
});

describe('a follower (C42)', () => {
  it('forwards a command to its leader', async () => {
    const { leaderAddress, replies } = decodeResponse(await call(GROUP_METHOD.propose, OPEN_SESSION));
    expect(replies[0]?.outcome.kind).toBe('value');
    expect(leaderAddress).toBe(cluster.address(leader));
  });

  it('does not forward a forwarded command, which prevents loops, and appends nothing', async () => {
    const before = cluster.node(leader).lastIndex;
    await expect(call(GROUP_METHOD.forward, OPEN_SESSION)).rejects.toMatchObject({ code: 'NotLeader' });
    await cluster.pass(1_000);
    expect(cluster.node(leader).lastIndex).toBe(before);
  });
});

describe('a sender of another cluster, or with another identity', () => {
  const strangers: readonly [string, () => typeof own][] = [
    ['of another cluster (C47)', () => ({ ...own, cluster: own.cluster + 1 })],
    ['with another disk (C45)', () => ({ ...own, disk: own.disk + 1 })],
  ];

  it.each(strangers)('%s, is ignored by the Raft core', async (_, from) => {
    const { term } = cluster.node(follower);
    const message = heartbeat();
    channel.send(SERVICE, methodId(GROUP_METHOD.step), encodeMessage({ ...from(), message }));
    await cluster.pass(1_000);
    expect(cluster.node(follower).term).toBe(term);
  });

  it.each(strangers)('%s, cannot install a snapshot', async (_, from) => {
    const { term } = cluster.node(follower);
    const configuration = createConfiguration({ voters: [nodeId('x')] });
    const snapshot = { index: 1_000 as Index, term: head().term, configuration };
    const message = { kind: 'install-snapshot-request', ...head(), snapshot } as const;
    const header = { ...from(), message };
    const offer = encodeSnapshotOffer({ header, dataBytes: DATA.length, checksum: crc32(DATA), files: [] });
    await expect(call(GROUP_METHOD.installSnapshot, offer)).rejects.toMatchObject({
      code: 'ClusterMismatch',
    });
    await cluster.pass(1_000);
    expect(cluster.node(follower).term).toBe(term);
  });

  it.each(strangers)('%s, cannot read a snapshot', async (_, from) => {
    const request = encodeSnapshotRequest({ member: { ...from(), id: head().from }, index: 1, offset: 0 });
    const chunks = channel.stream(SERVICE, methodId(GROUP_METHOD.readSnapshot), request);
    await expect(cluster.during(chunks[Symbol.asyncIterator]().next())).rejects.toThrow('ClusterMismatch');
  });

  it('does not prevent messages from a valid sender', async () => {
    const message = heartbeat();
    channel.send(SERVICE, methodId(GROUP_METHOD.step), encodeMessage({ ...own, message }));
    await cluster.until('the term is taken over', () => cluster.node(follower).term >= message.term);
  });
});
