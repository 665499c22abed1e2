/**
 * Measures the memory of an idle session and of a queued command, and the longest stall of a node's event
 * loop while 10,000 sessions write 1,000,000 entries: `npm run bench -- sessions`.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { fileURLToPath } from 'node:url';
import * as protocol from 'decoraft/internal/protocol';
import { decodeValue, encodeValue, methodId, openChannel, serviceId } from 'decoraft/internal/rpc';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { freePeers } from '../../test/support/node-process.js';
import { rounded } from '../support/rounded.js';

const SESSIONS = 10_000;
const ENTRIES = 1_000_000;
const QUEUED = 50_000;
const IN_FLIGHT = 250;
const GROUP = serviceId(protocol.groupServiceName(protocol.DEFAULT_GROUP));
const SET = { machine: protocol.machineId('users'), operation: protocol.operationId('set') };

interface Sample {
  readonly bytes: number;
  /** The longest stall since the previous sample. */
  readonly stallMs: number;
}

function measureBytes(): number {
  if (!globalThis.gc) throw new Error('start Node with --expose-gc');
  // The second collection waits until the first has freed its buffers.
  globalThis.gc();
  globalThis.gc();
  const { arrayBuffers, heapUsed } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

async function serve(dataDir: string, address: string): Promise<void> {
  await startNode({ id: 'a', dataDir, peers: { a: address }, machines: { users: new KeyValue() } });
  let delays = monitorEventLoopDelay();
  process.on('message', () => {
    delays.disable();
    const sample: Sample = { stallMs: delays.max / 1e6, bytes: measureBytes() };
    delays = monitorEventLoopDelay({ resolution: 1 });
    delays.enable();
    process.send?.(sample);
  });
  process.send?.('started');
}

async function repeat(count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const runLane = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, runLane));
}

async function measureSessions(address: string, sample: () => Promise<Sample>) {
  const channel = await openChannel(address);
  const propose = async (proposal: protocol.ClientProposal): Promise<protocol.Reply> => {
    const response = await channel.call(GROUP, methodId('propose'), protocol.encodeClientProposal(proposal));
    const reply = protocol.decodeResponse(response).replies.at(0)!;
    if (reply.outcome.kind === 'error') throw new Error(reply.outcome.message);
    return reply;
  };
  const sessions: protocol.SessionId[] = [];
  const write = (at: number): Promise<unknown> => {
    const acknowledged = Math.floor(at / SESSIONS);
    const origin = {
      session: sessions.at(at % SESSIONS)!,
      sequence: acknowledged + 1,
      acknowledged,
    };
    return propose({
      kind: 'command',
      origin,
      calls: [{ ...SET, args: encodeValue([`${at % 1_000}`, 'value']) }],
    });
  };
  const empty = await sample();
  await repeat(SESSIONS, async () => {
    const opened = await propose({ kind: 'open-session', timeoutMs: 3_600_000 });
    sessions.push(protocol.getOpenedSession(opened, decodeValue));
  });
  await repeat(SESSIONS, write);
  const idle = await sample();
  await repeat(ENTRIES, (at) => write(SESSIONS + at));
  const { stallMs } = await sample();
  channel.close();
  return { bytesPerSession: (idle.bytes - empty.bytes) / SESSIONS, stallMs };
}

async function measureQueued(address: string): Promise<number> {
  await using cluster = await connect([address]);
  const users = new KeyValueClient(cluster, 'users', { timeoutMs: 60_000 });
  const before = measureBytes();
  const calls = Array.from({ length: QUEUED }, () => users.set('', ''));
  const bytes = measureBytes() - before;
  await Promise.all(calls);
  return bytes / QUEUED;
}

async function measure(): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'decoraft-bench-'));
  const [address = ''] = Object.values(await freePeers());
  const node = fork(fileURLToPath(import.meta.url), [directory, address]);
  const sample = async (): Promise<Sample> => {
    node.send('sample');
    return (await once(node, 'message'))[0] as Sample;
  };
  try {
    await once(node, 'message');
    const bytesPerQueuedCommand = await measureQueued(address);
    console.log(rounded({ bytesPerQueuedCommand, ...(await measureSessions(address, sample)) }));
  } finally {
    node.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  }
}

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';
const [nodeDirectory, nodeAddress] = process.argv.slice(2);
await (nodeDirectory && nodeAddress ? serve(nodeDirectory, nodeAddress) : measure());
