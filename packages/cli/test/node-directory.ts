import { ReplicatedMap } from '@decoraft/collections';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { noopLogger, systemClock, systemRandom } from 'decoraft/internal/base';
import { type Cluster, connect } from 'decoraft/internal/client';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { assembleNode, type DecoraftNode } from 'decoraft/internal/node';
import { durableStorage } from 'decoraft/internal/storage';
import { onTestFinished } from 'vitest';
import { freePeers } from '../../../test/support/node-process.js';

export async function findFreeAddress(): Promise<string> {
  const { a = '' } = await freePeers(['a']);
  return a;
}

export interface NodeOptions {
  readonly id: string;
  readonly dataDir: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly join?: readonly string[];
  readonly segmentBytes?: number;
}

/** Starts a real node with a map of texts in this process. It stops at the end of the test. */
export async function startTextNode(node: NodeOptions): Promise<DecoraftNode> {
  const started = await assembleTextNode(node);
  onTestFinished(() => started.close().catch(() => undefined));
  return started;
}

async function assembleTextNode(node: NodeOptions): Promise<DecoraftNode> {
  const { dataDir, id, join: seeds, peers, segmentBytes = 16_384 } = node;
  const machines = { texts: new ReplicatedMap() };
  return assembleNode(
    {
      id,
      peers,
      machines,
      // On a busy host, slow commands would cause a snapshot, which removes segments.
      settings: { snapshotTailEntries: 5, snapshotApplyMs: 600_000 },
      onFatal: () => undefined,
      ...(seeds && { join: seeds }),
    },
    {
      clock: systemClock,
      random: systemRandom,
      logger: noopLogger,
      storage: () => durableStorage(dataDir, { segmentBytes }),
      soon: (callback) => void setImmediate(callback),
    },
  );
}

export function getTexts(cluster: Cluster): ReplicatedMapClient<string> {
  return new ReplicatedMapClient(cluster, 'texts');
}

/** Sets `key-FROM` to `key-TO`, inclusive, each to a text of a few hundred bytes. */
export async function fill(addresses: readonly string[], from: number, to: number): Promise<void> {
  const client = await connect(addresses, { connectTimeoutMs: 20_000 });
  const texts = getTexts(client);
  for (let at = from; at <= to; at++) await texts.set(`key-${at}`, createText(at));
  await client.close();
}

export const createText = (at: number): string => `${at}-`.repeat(100);

/** Creates the data directory of a stopped single-node cluster, with two snapshots and several segments. */
export async function createStoppedNode(directory: string): Promise<void> {
  const address = await findFreeAddress();
  const node = await assembleTextNode({ id: 'a', dataDir: directory, peers: { a: address } });
  await fill([address], 1, 40);
  await node.raft.takeSnapshot();
  await fill([address], 41, 80);
  await node.raft.takeSnapshot();
  // Ends in the middle of a segment: tests damage records of the open one.
  await fill([address], 81, 172);
  // A last snapshot would remove those segments.
  await node.raft.close({ handOver: false });
  await node.close();
}

/** Contents and metadata of every file, to check that a command changed nothing. */
export function snapshotDirectory(directory: string): ReadonlyMap<string, string> {
  return new Map(
    readdirSync(directory, { recursive: true, encoding: 'utf8' })
      .filter((name) => statSync(join(directory, name)).isFile())
      .toSorted()
      .map((name) => {
        const path = join(directory, name);
        const { ino, mode, mtimeNs, size } = statSync(path, { bigint: true });
        return [name, `${ino} ${mode} ${mtimeNs} ${size} ${readFileSync(path).toString('base64')}`];
      }),
  );
}
