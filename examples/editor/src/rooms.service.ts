import { DecoraftError, event, rpc, RpcService, sub } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import type { Member } from 'decoraft/membership';
import type { ShardRing } from 'decoraft/sharding';
import * as Y from 'yjs';
import { createAppClient } from './generated/client.js';
import { Room } from './room.js';

export class Rooms extends RpcService {
  static readonly service = 'rooms';
  static override readonly roles = ['*'];
  readonly #rooms = new Map<string, Room>();
  readonly #open: (name: string) => Room;
  member: Member | undefined;

  constructor(cluster: Cluster, ring: ShardRing, maxRows: number) {
    super();
    const { documents } = createAppClient(cluster);
    this.#open = (name) => {
      const room = new Room(documents.get(name), ring.whileOwned(name, this.member), maxRows);
      room.closed.addEventListener('abort', () => this.#rooms.delete(name));
      this.#rooms.set(name, room);
      return room;
    };
  }

  @sub onUpdate = event<(name: string) => { isCursor: boolean; update: Uint8Array }>({
    admit: async (name) => {
      const { principal, signal } = this.context;
      return { until: await (this.#rooms.get(name) ?? this.#open(name)).enter(principal.id, signal) };
    },
  });

  /** Returns what the caller lacks, and the state vector of the room. */
  @rpc compare(name: string, vector: Uint8Array): { update: Uint8Array; vector: Uint8Array } {
    const { ydoc } = this.#find(name);
    return { update: Y.encodeStateAsUpdate(ydoc, vector), vector: Y.encodeStateVector(ydoc) };
  }

  /** The others receive the update at once. Returns when it is durable, with all that the room has received before. */
  @rpc async edit(name: string, update: Uint8Array): Promise<void> {
    const saved = this.#find(name).save(update);
    this.onUpdate(name).notify({ isCursor: false, update });
    await saved;
  }

  @rpc point(name: string, update: Uint8Array): void {
    this.#find(name);
    this.onUpdate(name).notify({ isCursor: true, update });
  }

  #find(name: string): Room {
    const room = this.#rooms.get(name);
    if (room?.isOpenTo(this.context.principal.id)) return room;
    throw new DecoraftError(
      'Unavailable',
      'this server has not admitted you to the document; subscribe first',
    );
  }
}
