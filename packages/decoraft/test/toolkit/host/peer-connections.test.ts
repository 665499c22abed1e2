import { expect, onTestFinished, test } from 'vitest';
import { seededRandom, noopLogger, VirtualClock } from '../../../src/toolkit/base/index.js';
import { PeerConnections } from '../../../src/toolkit/host/peers/peer-connections.js';
import { PeerMessenger } from '../../../src/toolkit/host/peers/peers.js';
import { GROUP_METHOD } from '../../../src/toolkit/protocol/index.js';
import { type Index, nodeId, type Term } from '../../../src/toolkit/raft/index.js';
import { ChannelPool, memoryNetwork, methodId, serviceId } from '../../../src/toolkit/rpc/index.js';
import { RpcServer } from '../../../src/toolkit/rpc/server/index.js';

const ADDRESS = 'peer:1';
const GROUP = serviceId('group');
const STEP = methodId(GROUP_METHOD.step);

function rig() {
  const clock = new VirtualClock();
  const network = memoryNetwork();
  const backoff = { baseMs: 20, maxMs: 250 };
  const channels = new ChannelPool({ clock, transport: network, random: seededRandom(1), backoff });
  const connections = new PeerConnections({ channels, clock, logger: noopLogger, soon: setImmediate });
  onTestFinished(() => {
    connections.removeGroup(GROUP);
    channels.close();
  });
  const received: string[] = [];
  const text = new TextDecoder();
  return {
    channels,
    clock,
    connections,
    received,
    async pass(durationMs: number): Promise<void> {
      for (let passedMs = 0; passedMs < durationMs; passedMs += 10) {
        for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
        clock.advance(10);
      }
    },
    async serve(): Promise<void> {
      const server = new RpcServer({ address: ADDRESS, listener: network, clock });
      const handle = (payload: Uint8Array): void => void received.push(text.decode(payload));
      server.register('group', { methods: [{ kind: 'one-way', name: GROUP_METHOD.step, handle }] });
      await server.listen();
    },
  };
}

function message(kind: string, payload: string) {
  return { service: GROUP, kind, payload: new TextEncoder().encode(payload), maxAgeMs: 1_000 };
}

test('keeps the newest message of each kind until the connection is open', async () => {
  const { connections, pass, received, serve } = rig();
  connections.setMembers(GROUP, new Set([ADDRESS]));
  await pass(300);
  connections.sendReliably(ADDRESS, message('vote-request', 'vote for term 1'));
  connections.send(ADDRESS, GROUP, STEP, new TextEncoder().encode('heartbeat'));
  await pass(100);
  connections.sendReliably(ADDRESS, message('vote-response', 'granted'));
  connections.sendReliably(ADDRESS, message('vote-request', 'vote for term 2'));
  await serve();
  await pass(500);
  expect(received.toSorted()).toEqual(['granted', 'vote for term 2']);
});

test('delivers a vote request to a peer whose connection has yet to open', async () => {
  const { channels, clock, connections, pass, received, serve } = rig();
  // The casts leave out what a vote does not use: the channels for large appends, and all members but one address.
  const messenger = new PeerMessenger({
    channels: channels as never,
    clock,
    connections,
    logger: noopLogger,
    service: GROUP,
    electionTimeoutMs: 1_000,
    node: { id: nodeId('a'), members: { findAddress: () => ADDRESS } } as never,
    addSender: (sent) => ({ cluster: 1, disk: 1, senderAddress: 'own:1', message: sent }),
  });
  await serve();
  const envelope = { from: nodeId('a'), to: nodeId('b'), term: 2 as Term };
  messenger.send({
    ...envelope,
    kind: 'vote-request',
    lastIndex: 1 as Index,
    lastTerm: 1 as Term,
    transfer: false,
    priority: 0,
  });
  await pass(100);
  expect(received).toHaveLength(1);
});

test.each([
  ['vote-request', ['text']],
  ['pre-vote-request', []],
])('dials a restarted peer at once for a vote, but not for a pre-vote: %s', async (kind, expected) => {
  const { connections, pass, received, serve } = rig();
  connections.setMembers(GROUP, new Set([ADDRESS]));
  await pass(1_000);
  await serve();
  connections.sendReliably(ADDRESS, message(kind, 'text'));
  // The clock only advances at the end of this.
  await pass(10);
  expect(received).toEqual(expected);
});

test('repeats a message on the next connection, because a dying one may have swallowed it', async () => {
  const { channels, connections, pass, received, serve } = rig();
  await serve();
  connections.setMembers(GROUP, new Set([ADDRESS]));
  await pass(20);
  connections.sendReliably(ADDRESS, message('vote-request', 'vote'));
  await pass(10);
  channels.peek(ADDRESS)?.close();
  await pass(500);
  expect(received).toEqual(['vote', 'vote']);
});

test('drops a kept message that is outdated when the connection opens', async () => {
  const { connections, pass, received, serve } = rig();
  connections.setMembers(GROUP, new Set([ADDRESS]));
  connections.sendReliably(ADDRESS, message('timeout-now', 'outdated'));
  await pass(1_100);
  await serve();
  await pass(500);
  connections.sendReliably(ADDRESS, message('timeout-now', 'new'));
  await pass(10);
  expect(received).toEqual(['new']);
});

test('closes a connection with the last group that has a member there', async () => {
  const { channels, connections, pass, serve } = rig();
  await serve();
  const other = serviceId('other');
  connections.setMembers(GROUP, new Set([ADDRESS]));
  connections.setMembers(other, new Set([ADDRESS]));
  await pass(20);
  connections.removeGroup(other);
  expect(channels.peek(ADDRESS)?.isOpen).toBe(true);
  connections.setMembers(GROUP, new Set());
  await pass(1_000);
  expect(channels.peek(ADDRESS)).toBeUndefined();
});
