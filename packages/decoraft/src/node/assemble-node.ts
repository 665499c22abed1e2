import { createInstances, DecoraftError, runDisposer } from '../toolkit/base/index.js';
import { DASHBOARD_SERVICE } from '../toolkit/dashboard/index.js';
import { Dashboards } from '../toolkit/dashboard/server.js';
import { GroupBackup } from '../features/backup/index.js';
import { keepFiles, type MarkedDirectory } from '../features/files/index.js';
import { createHttpApi, type HttpHandlers } from '../features/http/index.js';
import {
  Declarations,
  NodeGroups,
  NodePlacement,
  type PlacementOverview,
} from '../features/placement/index.js';
import { API_PATH, DEFAULT_GROUP } from '../toolkit/protocol/index.js';
import type { RpcServer } from '../toolkit/rpc/server/index.js';
import type { Health } from '../toolkit/service/standard/index.js';
import { addMonitor, type Monitor } from '../features/monitoring/index.js';
import {
  addHealth,
  findListedAddress,
  type NodePorts,
  parsePeers,
  type Peers,
  type RaftService,
  reflect,
  Revocations,
  type ServedGroup,
  StartChecks,
} from '../toolkit/server/index.js';
import { FEATURE_STATES, listFeatures } from './features.js';
import type { NodeDescription } from './options.js';
import { createServer, listServices, registerServices } from './serve-services.js';
import { Shutdown } from './shutdown.js';

/** A running node. Changes of role, leader and term are events on `raft`. */
export interface DecoraftNode {
  /** The main group, `main`, with the machines of the option `machines`. */
  readonly raft: RaftService;
  /**
   * The replicas on this node by group, including `main` and failed ones. Changes as the cluster places groups:
   * see `GroupDescription.onReplica`.
   */
  readonly groups: ReadonlyMap<string, RaftService>;
  /**
   * Divides the entities of a group in two while clients continue. A new placed group receives half of the
   * keys. `main` runs on every node, so it gives all its entities to two new groups. Groups never merge.
   *
   * @param name `main`, a placed group, or the name of its entities. For a group that was split before, splits
   *   the part with the most keys. The name of such a part, `rooms--2`, selects that one.
   * @returns The names of the new groups, when they serve their keys. Waits without a limit.
   * @throws DecoraftError `NotFound`; `InvalidArgument` if the group has no entities, has 64 parts, or is in
   *   another split or an upgrade, or if a missing zone could leave the majority of a part on one host; `Cancelled` if
   *   this node closes; `Unavailable` or `Indeterminate` if `main` has no leader for 25 s; `Unavailable` if a new group
   *   does not start its machines within 10 s; `SchemaMismatch` while a node runs without `groups` or `placement`.
   *   After `Cancelled` or `Indeterminate`, {@link getPlacement} shows whether the split continues.
   */
  splitGroup(name: string): Promise<readonly string[]>;
  /**
   * Starts to move all placed groups and the vote in `main` off a node, or lets it receive groups again.
   * Resolves when the table has the change; {@link getPlacement} shows the progress.
   *
   * @throws DecoraftError `NotFound`; `InvalidArgument` if too few nodes would remain, or two of three zones; like
   *   {@link splitGroup} if `main` has no leader.
   */
  setDraining(id: string, isDraining: boolean): Promise<void>;
  /**
   * Lists the nodes and the placed groups. Needs no leader, and waits up to 3 s for nodes that are down.
   *
   * @throws DecoraftError `InvalidArgument` with neither the option `groups` nor `placement`.
   */
  getPlacement(): Promise<PlacementOverview>;
  readonly server: RpcServer;
  /** The health service, to set further statuses; `undefined` if `health` is false. */
  readonly health: Health | undefined;
  /** The source of `/livez`, `/readyz` and `/metrics`. */
  readonly monitor: Monitor;
  /** JSON over HTTP, for a server of your own. The option `http` serves the same on the node's port. */
  readonly http: HttpHandlers;
  /** The address it listens on. */
  readonly address: string;
  /** Waits up to `shutdownTimeoutMs` for running methods, then stops all groups, and releases port and disk. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/**
 * Assembles and starts a node: server, Raft groups, machines and services.
 *
 * @param onGroups Receives the map of the node's groups before any of them starts. The simulator observes them there.
 * @throws DecoraftError `InvalidArgument`, `Corrupted`, `DiskFailed`, `Unavailable` if the port is in use.
 */
export async function assembleNode(
  node: NodeDescription,
  ports: NodePorts & { readonly directory?: MarkedDirectory | undefined },
  onGroups?: (groups: DecoraftNode['groups']) => void,
): Promise<DecoraftNode> {
  const { machines, membership = false, onFatal, placement: placing = node.groups && {} } = node;
  const declarations = new Declarations(node.groups ?? {}, node, FEATURE_STATES);
  const [stored] = (await ports.replicas?.list()) ?? [];
  if (stored !== undefined && !placing) {
    const message = `node ${node.id} has a replica of the group ${stored}; pass the option groups or placement`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const server = createServer(node, node.listen ?? getAddress(node.peers, node.id), ports);
  const advertise = node.advertise ?? findListedAddress(parsePeers(node.peers), node.id);
  const services = createInstances(node.services ?? {});
  const files = keepFiles(listServices(services), (group) => group.findPart(GroupBackup), ports.directory);
  const features = [...listFeatures(node.backup), files];
  const groups = new NodeGroups({ node: { ...node, advertise, features }, ports, server });
  const raft = groups.add(DEFAULT_GROUP, { machines, membership, onFatal });
  onGroups?.(groups.all);
  const { clock } = ports;
  const started = Promise.withResolvers<void>();
  // The caller receives the reason of a failed start, and no service may be waiting.
  started.promise.catch(() => undefined);
  registerServices(server, services, started.promise);
  const placement =
    placing && new NodePlacement({ placement: placing, declarations, main: raft, groups, server, ports });
  const listStaying = () => [...groups.all.values()].filter((group) => !placement?.isInTransit(group));
  const listServed = (): readonly ServedGroup[] => [raft, ...(placement?.listServed() ?? [])];
  // A placed group does not check itself, because its errors must stop the start of every node.
  const checks = new StartChecks(server, ports.logger, () => placement?.listServed() ?? [], features);
  // This node may receive the tokens of a placed group without having a replica of it.
  const revocations = new Revocations(server, placement?.listServed() ?? [], raft.ports);
  const usePlacement = (): NodePlacement => {
    if (placement) return placement;
    throw new DecoraftError(
      'InvalidArgument',
      `node ${node.id} places no groups; pass the option groups or placement to all nodes`,
    );
  };
  const standard = { server, groups: listStaying, clock };
  const health = node.health === false ? undefined : addHealth(standard);
  const listPlaced = () => placement?.listChecked() ?? [];
  const monitor = addMonitor({ ...standard, health, listPlaced, token: node.monitorToken });
  if (node.reflection !== false) reflect(server, listServed);
  server.register(
    DASHBOARD_SERVICE,
    new Dashboards(() => Array.from(groups.all.values(), ({ groupStatus }) => groupStatus)),
  );
  const http = createHttpApi({
    ...ports,
    server,
    groups: groups.all,
    listServed,
    origins: node.origins ?? [],
    insecure: server.options.insecure,
  });
  if (node.http) server.serveApi(API_PATH, http.handle);
  const shutdown = new Shutdown({ server, http, health, timeoutMs: node.shutdownTimeoutMs });
  const close = async (): Promise<void> => {
    await shutdown.finish();
    await revocations.close();
    await (placement ? placement.close(() => groups.close()) : groups.close());
    await server.close();
  };
  try {
    checks.assertSafe();
    await server.listen();
    await startOrJoin(raft, node);
    await placement?.start();
  } catch (thrown) {
    started.reject(new DecoraftError('Unavailable', `node ${node.id} did not start`));
    await close();
    throw DecoraftError.from(thrown);
  }
  checks.warn();
  revocations.follow(node.id);
  // Release waiting calls after the caller has received the node.
  ports.soon(started.resolve);
  return {
    raft,
    groups: groups.all,
    splitGroup: async (name) => usePlacement().splitGroup(name),
    setDraining: async (id, isDraining) => usePlacement().setDraining(id, isDraining),
    getPlacement: async () => usePlacement().getOverview(),
    server,
    health,
    monitor,
    http,
    address: server.address,
    close,
    [Symbol.asyncDispose]: () => runDisposer(close),
  };
}

async function startOrJoin(raft: RaftService, { join, peers }: NodeDescription): Promise<void> {
  if (!join) return raft.bootstrap(peers);
  const { seeds, ...options } = 'seeds' in join ? join : { seeds: join };
  return raft.join(seeds, options);
}

function getAddress(peers: Peers, id: string): string {
  const address = findListedAddress(parsePeers(peers), id);
  if (address !== undefined) return address;
  throw new DecoraftError(
    'InvalidArgument',
    `node ${id} needs the option listen, because its peers are a DNS name`,
  );
}
