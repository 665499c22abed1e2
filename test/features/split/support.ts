import { Queues } from '@decoraft/collections';
import type { Cluster } from 'decoraft/client';
import type { NodeDescription } from 'decoraft/internal/node';
import { getSlot, machineId, SLOT_COUNT } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { Account, Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { VirtualCluster, type VirtualOptions } from '../../support/virtual-cluster.js';

const SEEDS = ['host-a:1', 'host-b:1', 'host-c:1'];

export const createMachines = () => ({
  rooms: entities(Room),
  accounts: entities(Account),
  queues: new Queues(),
});

/** Returns keys in one of `parts` equal ranges of slots. A first split moves the upper half. */
export function findKeys(count: number, part: number, parts = 2): string[] {
  const keys: string[] = [];
  for (let at = 0; keys.length < count; at++)
    if (Math.floor((getSlot(`k${at}`) * parts) / SLOT_COUNT) === part) keys.push(`k${at}`);
  return keys;
}

export const [STAYS, MOVES] = [findKeys(1, 0)[0]!, findKeys(1, 1)[0]!];

/** Nodes with the placed group `chat`. */
export class SplitCluster extends VirtualCluster {
  #more: Partial<NodeDescription> = {};

  static async create(ids = 'abc', more: Partial<NodeDescription> = {}, options?: VirtualOptions) {
    const cluster = new SplitCluster({}, options);
    cluster.#more = more;
    await cluster.startAll(ids);
    return cluster;
  }

  async startAll(ids: string, more: Partial<NodeDescription> = {}): Promise<void> {
    for (const id of ids) {
      const groups = { chat: () => ({ machines: createMachines() }) };
      await this.startNode(id, {
        ...(!'abc'.includes(id) && { join: SEEDS }),
        groups,
        ...this.#more,
        ...more,
      });
    }
  }

  split(name = 'chat'): Promise<readonly string[]> {
    return this.during([...this.nodes.values()][0]!.splitGroup(name));
  }

  async connectToRooms(...options: Parameters<VirtualCluster['connect']>) {
    const chat = (await this.connect(...options)).group('chat');
    return { chat, rooms: getRooms(chat) };
  }

  /** The replicas of a group on the running nodes. */
  replicas(group: string) {
    return [...this.nodes.values()].flatMap(({ groups }) => groups.get(group) ?? []);
  }

  getLeader(group: string) {
    return this.replicas(group).find(({ isLeader }) => isLeader)!.groupStatus.node!;
  }

  getReplica(group: string) {
    return this.getLeader(group).replica;
  }

  /** The number of rooms that a replica stores, whether or not its group still holds them. */
  countStored(group: string): number {
    return this.replicas(group)[0]!.replica.entities.stores.get(machineId('rooms'))!.status.count;
  }

  /** Awaits equal indexes on the replicas of each group, and returns the groups whose states differ. */
  async findDiverged(...groups: readonly string[]): Promise<readonly string[]> {
    const count = (group: string, read: 'appliedIndex' | 'stateHash'): number =>
      new Set(this.replicas(group).map((raft) => raft[read])).size;
    await this.until('all have applied the same', () =>
      groups.every((group) => count(group, 'appliedIndex') === 1),
    );
    return groups.filter((group) => count(group, 'stateHash') > 1);
  }
}

export const getRooms = (cluster: Cluster) => RoomClient.entities(cluster, 'rooms');

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  return Array.fromAsync(items);
}

export const count = (length: number): string[] => Array.from({ length }, (_, at) => String(at));
