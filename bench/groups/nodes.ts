/**
 * Measures the cost of idle groups on three nodes in one process: `nodes.ts COUNT [quiescent]`. Prints one
 * row as JSON. Subtracts the cost of the process and of everything that groups share, measured with one group
 * first.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { noopLogger, systemClock, systemRandom } from 'decoraft/internal/base';
import { decodeMessage, PEER_SERVICE_NAME } from 'decoraft/internal/host';
import { GROUP_METHOD } from 'decoraft/internal/protocol';
import {
  type Dialer,
  type Frame,
  methodId,
  readFrames,
  serviceId,
  webSocketDialer,
} from 'decoraft/internal/rpc';
import { assembleNode, type DecoraftNode, durableReplicaStore, durableStorage } from 'decoraft/server';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import '../../examples/counter/src/generated/operations.js';
import { freePeers, until } from '../../test/support/node-process.js';

/** Cost of one number of groups, with or without quiescence. */
export interface GroupsRow {
  readonly groups: number;
  readonly quiescent: boolean;
  /**
   * Messages between two nodes, in both directions, that contain heartbeats, their responses, or quiescence.
   */
  readonly heartbeatsPerSecond: number;
  /** Increase of all terms, counted on every node. Above 0 if the computer is too slow for three nodes. */
  readonly elections: number;
  /** CPU load of each node, in percent of one core. */
  readonly cpuPercent: number;
  /** Memory that each additional group takes on one node; 0 for one group. */
  readonly kibibytesPerGroup: number;
}

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] ??= 'true';
const [count = '1', quiescent = ''] = process.argv.slice(2);
const settings = { quiesceIdleGroups: quiescent === 'quiescent' };
const MEASURED_MS = 10_000;
/** Small, because segment files are preallocated. */
const SEGMENT_BYTES = 65_536;
const NODES = 3;
const NODE_PAIRS = 3;
const PEER_SERVICE_ID = serviceId(PEER_SERVICE_NAME);
const STEP_METHOD_ID = methodId(GROUP_METHOD.step);
let heartbeats = 0;

const directory = await mkdtemp(join(tmpdir(), 'decoraft-groups-'));
const peers = await freePeers();
const nodes = await Promise.all(Object.keys(peers).map((id) => start(id)));
const getAllGroups = () => nodes.flatMap((node) => [...node.groups.values()]);
try {
  await settle(1);
  const before = await memoryBytes();
  const names = Array.from({ length: Number(count) - 1 }, (_, at) => `group-${at + 1}`);
  for (const name of names) await Promise.all(nodes.map((node) => node.createGroup(name)));
  await settle(Number(count));
  const growthBytes = (await memoryBytes()) - before;
  heartbeats = 0;
  const terms = sumTerms();
  const cpu = process.cpuUsage();
  const startMs = performance.now();
  await pause(MEASURED_MS);
  const { system, user } = process.cpuUsage(cpu);
  const seconds = (performance.now() - startMs) / 1_000;
  const row: GroupsRow = {
    groups: Number(count),
    quiescent: settings.quiesceIdleGroups,
    heartbeatsPerSecond: heartbeats / seconds / NODE_PAIRS,
    elections: sumTerms() - terms,
    cpuPercent: (user + system) / 1e4 / seconds / NODES,
    kibibytesPerGroup: names.length === 0 ? 0 : growthBytes / 1024 / names.length / NODES,
  };
  console.log(JSON.stringify(row));
} finally {
  await Promise.all(nodes.map((node) => node.close()));
  await rm(directory, { recursive: true, force: true });
}
process.exit(0);

function start(id: string): Promise<DecoraftNode> {
  const groups = { 'group-*': () => ({ machines: { counter: new Counter() } }) };
  const sizes = { segmentBytes: SEGMENT_BYTES };
  return assembleNode(
    { id, peers, machines: { counter: new Counter() }, groups, settings, onFatal: console.error },
    {
      clock: systemClock,
      random: systemRandom,
      logger: noopLogger,
      storage: () => durableStorage(join(directory, id), sizes),
      replicas: durableReplicaStore(join(directory, id, 'placed'), sizes),
      soon: (callback) => void setImmediate(callback),
      dialer: countHeartbeats(webSocketDialer()),
    },
  );
}

/** Waits until all groups have a leader, are quiescent if enabled, and the work of the start is done. */
async function settle(groups: number): Promise<void> {
  await until(
    'all groups have a leader',
    () => getAllGroups().length === groups * NODES && getAllGroups().every(({ leader }) => leader),
    120_000,
  );
  if (settings.quiesceIdleGroups)
    await until(
      'all groups are quiescent',
      () => getAllGroups().every(({ isQuiescent }) => isQuiescent),
      120_000,
    );
  await pause(3_000);
}

async function memoryBytes(): Promise<number> {
  for (let round = 0; round < 3; round++) {
    globalThis.gc?.();
    await pause(100);
  }
  return process.memoryUsage().rss;
}

function countHeartbeats(dialer: Dialer): Dialer {
  return {
    dial: async (address, events, options) => {
      const connection = await dialer.dial(address, events, options);
      let hasSentGreeting = false;
      const send = connection.send.bind(connection);
      connection.send = (message) => {
        if (hasSentGreeting) countHeartbeatFrames(message);
        hasSentGreeting = true;
        send(message);
      };
      return connection;
    },
  };
}

function countHeartbeatFrames(message: Uint8Array): void {
  readFrames(message, (frame) => {
    if (isHeartbeat(frame)) heartbeats++;
    return true;
  });
}

function isHeartbeat(frame: Frame): boolean {
  if (frame.kind !== 'send') return false;
  if (frame.service === PEER_SERVICE_ID) return true;
  return frame.method === STEP_METHOD_ID && decodeMessage(frame.payload).message.kind.startsWith('heartbeat');
}

function sumTerms(): number {
  return getAllGroups().reduce((sum, { term }) => sum + term, 0);
}
