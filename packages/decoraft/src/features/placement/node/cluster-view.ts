import { DecoraftError } from '../../../toolkit/base/index.js';
import { type Cluster, connect } from '../../../toolkit/client/index.js';
import { isLost } from '../../../toolkit/host/index.js';
import { DEFAULT_GROUP, groupServiceName } from '../../../toolkit/protocol/index.js';
import { serviceId } from '../../../toolkit/rpc/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { LeaderClient, type NodePorts, type RaftService } from '../../../toolkit/server/index.js';
import { PlacementServiceClient } from '../generated/placement-service.client.js';
import { PlacementTableClient } from '../generated/placement-table.client.js';
import type { PlacementTable } from '../placement-table.machine.js';
import { type GroupPlacement, PLACEMENT_NAME, type SplitRecord } from '../records.js';

const TABLE_TIMEOUT_MS = 5_000;

export interface ClusterViewOptions {
  readonly main: RaftService;
  readonly server: RpcServer;
  readonly ports: NodePorts;
}

/** This node's copy of the table. After a start, it passes through earlier states. */
export interface TableCopy {
  readonly groups: ReadonlyMap<string, GroupPlacement>;
  readonly draining: readonly string[];
  readonly unfinishedSplits: readonly { readonly name: string; readonly split: SplitRecord }[];
}

/** The table and the other nodes, as one node reaches them. */
export class ClusterView {
  readonly main: RaftService;
  readonly #options: ClusterViewOptions;
  readonly #closing = new AbortController();
  #copy: TableCopy = { groups: new Map(), draining: [], unfinishedSplits: [] };
  readonly #leaders = new Map<string, LeaderClient>();
  #changeCount = 0;
  /** A client of this node: changes of the table are ordinary commands. */
  #cluster: Promise<Cluster> | undefined;

  constructor(options: ClusterViewOptions) {
    this.#options = options;
    this.main = options.main;
  }

  /** Aborts when the node closes. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** The same object until the table changes. */
  get table(): TableCopy {
    const { node } = this.main.groupStatus;
    if (!node || node.snapshots.whenRestored()) return this.#copy;
    const table = this.main.findActiveMachine(PLACEMENT_NAME) as PlacementTable;
    if (table.changeCount() === this.#changeCount) return this.#copy;
    const { draining, groups } = table.view();
    this.#changeCount = table.changeCount();
    const unfinishedSplits = groups.flatMap(({ name, split }) =>
      split?.isDone === false ? { name, split } : [],
    );
    return (this.#copy = {
      groups: new Map(groups.map((group) => [group.name, group])),
      draining,
      unfinishedSplits,
    });
  }

  /** Resolves when {@link table} contains all earlier changes. Rejects without a leader. */
  async catchUp(): Promise<void> {
    const { groupStatus, id, isClosed } = this.main;
    if (!groupStatus.node || isClosed) throw new DecoraftError('Unavailable', `node ${id} is not running`);
    await groupStatus.node.reads.linearize();
  }

  /** Returns the addresses of the other nodes in a group's entry, its preferred leader first. */
  findHosts(name: string): readonly string[] {
    return this.#findAddresses(this.#listNodes(name).filter((id) => id !== this.main.id));
  }

  /**
   * Returns the addresses of the other voters that should not lead a group. The nodes without a replica take turns in
   * which follower comes first, so that the followers get equal shares of their viewers.
   */
  findFollowers(name: string): readonly string[] {
    const { joining = [], nodes = [] } = this.table.groups.get(name) ?? {};
    const followers = nodes.slice(1).filter((id) => id !== this.main.id && !joining.includes(id));
    const earlierRelays = this.main.members.filter(({ id }) => id < this.main.id && !nodes.includes(id));
    const first = earlierRelays.length % Math.max(1, followers.length);
    return this.#findAddresses([...followers.slice(first), ...followers.slice(0, first)]);
  }

  /** Calls the leader of `main` or of a placed group. Throws like `LeaderClient.call`. */
  async callLeader(
    group: string,
    method: string,
    payload: Uint8Array,
    timeoutMs: number,
  ): Promise<Uint8Array> {
    const ids = group === DEFAULT_GROUP ? this.main.members.map(({ id }) => id) : this.#listNodes(group);
    const addresses = this.#findAddresses(ids);
    if (addresses.length === 0 || this.closed.aborted)
      throw new DecoraftError('Unavailable', `group ${group} does not run on any node yet; retry`);
    const { ports } = this.main.groupStatus;
    let client = this.#leaders.get(group);
    client ??= new LeaderClient({
      ...ports,
      forwarding: { isLost: (address) => isLost(ports.channels, address) },
      service: serviceId(groupServiceName(group)),
    });
    this.#leaders.set(group, client);
    return client.call(method, payload, { addresses, timeoutMs });
  }

  async connectToTable(timeoutMs = TABLE_TIMEOUT_MS): Promise<PlacementTableClient> {
    return new PlacementTableClient(await this.connect(), PLACEMENT_NAME, { timeoutMs });
  }

  async connectToNode(address: string, timeoutMs: number): Promise<PlacementServiceClient> {
    return new PlacementServiceClient((await this.connect()).node(address), PLACEMENT_NAME, { timeoutMs });
  }

  async close(): Promise<void> {
    this.#closing.abort(new DecoraftError('Cancelled', 'the node was closed'));
    for (const client of this.#leaders.values()) client.close();
    const cluster = await this.#cluster?.catch(() => undefined);
    await cluster?.close();
  }

  #listNodes(group: string): readonly string[] {
    const { leaving = [], nodes = [] } = this.table.groups.get(group) ?? {};
    return [...nodes, ...leaving];
  }

  #findAddresses(ids: readonly string[]): readonly string[] {
    const { members } = this.main;
    return ids.flatMap((id) => members.find((member) => member.id === id)?.address ?? []);
  }

  /** Returns the client of this node, which {@link close} closes. */
  connect(): Promise<Cluster> {
    const { main, ports, server } = this.#options;
    const { clock, dialer, random } = ports;
    const signal = this.closed;
    const transport = server.dialAsNode(main.id, dialer);
    this.#cluster ??= connect([server.address], {
      clock,
      reservedSession: true,
      random,
      signal,
      transport,
    }).catch((thrown: unknown) => {
      this.#cluster = undefined;
      throw thrown;
    });
    return this.#cluster;
  }
}
