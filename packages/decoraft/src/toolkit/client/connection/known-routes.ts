import { type ChildGroup, type GroupRoutes, hasSlot, machineId } from '../../protocol/index.js';
import { type Channel, decodeValue } from '../../rpc/index.js';
import type { GroupCallContext } from './group-call.js';

/** Returns the routes that a channel has received for the split group whose root has the RPC service ID `root`. */
export function findRoutes({ routes }: Channel, root: number): GroupRoutes | undefined {
  return routes && (decodeValue(routes) as GroupRoutes[]).find(({ service }) => service === root);
}

/**
 * Which child of a split group holds which keys, as a node has reported in its handshake. The routes may be
 * incomplete: `Moved` replies supply the rest.
 */
export class KnownRoutes {
  readonly #root: GroupCallContext;
  #machines: ReadonlyMap<number, boolean> | undefined;
  /** The child groups, by the RPC service ID of their parent. */
  #children: ReadonlyMap<number, readonly ChildGroup[]> | undefined;

  constructor(root: GroupCallContext) {
    this.#root = root;
  }

  /** Returns `undefined` unless the routes say that a split moves this machine's entities to child groups. */
  isPartitioned(machine: string): boolean | undefined {
    if (!this.#machines) this.#read();
    return this.#machines?.size ? this.#machines.get(machineId(machine)) : undefined;
  }

  /** @param parent The RPC service ID of the parent group. */
  findChild(parent: number, slot: number): ChildGroup | undefined {
    return this.#children?.get(parent)?.find((child) => hasSlot(child, slot));
  }

  /** Has no effect while no node is connected. */
  #read(): void {
    const { nodes, seen, service } = this.#root;
    const [address] = nodes.connectedAddresses;
    if (address === undefined) return;
    const routes = findRoutes(nodes.findConnected(address)!.channel, service);
    this.#machines = new Map();
    if (!routes || seen.checkCluster(routes)) return;
    // Record the root's cluster ID, so that a client that only calls children also notices a replaced
    // cluster.
    seen.note({ cluster: routes.cluster, index: 0 });
    this.#machines = new Map(routes.machines);
    this.#children = Map.groupBy(routes.parts, ({ parent }) => parent);
  }
}
