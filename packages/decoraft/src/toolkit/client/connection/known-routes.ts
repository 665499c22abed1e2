import { type ChildGroup, type GroupRoutes, hasSlot, machineId } from '../../protocol/index.js';
import { type Channel, decodeValue } from '../../rpc/index.js';
import type { GroupCallContext } from './group-call.js';

/** @param root The service of a group. */
export function findRoutes({ routes }: Channel, root: number): GroupRoutes | undefined {
  return routes && (decodeValue(routes) as GroupRoutes[]).find(({ service }) => service === root);
}

/** The routes of a split group from the hello of a node. Replies with `Moved` correct whatever they lack. */
export class KnownRoutes {
  readonly #root: GroupCallContext;
  #machines: ReadonlyMap<number, boolean> | undefined;
  /** By the service of their parent. */
  #children: ReadonlyMap<number, readonly ChildGroup[]> | undefined;

  constructor(root: GroupCallContext) {
    this.#root = root;
  }

  /** Returns `undefined` unless the entities of the machine are known to move. */
  isPartitioned(machine: string): boolean | undefined {
    if (!this.#machines) this.#read();
    return this.#machines?.size ? this.#machines.get(machineId(machine)) : undefined;
  }

  /** @param parent The service of a group. */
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
    // A client that only calls parts must also notice when another cluster has replaced this one.
    seen.note({ cluster: routes.cluster, index: 0 });
    this.#machines = new Map(routes.machines);
    this.#children = Map.groupBy(routes.parts, ({ parent }) => parent);
  }
}
