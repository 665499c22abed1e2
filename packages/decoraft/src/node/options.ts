import type { InstancesOrFactories, Logger } from '../toolkit/base/index.js';
import type { BackupOptions } from '../features/backup/index.js';
import type { GroupDescription, PlacementOptions } from '../features/placement/index.js';
import type { HostSettings, NodeSettings } from '../toolkit/host/index.js';
import type { GroupLimitOptions, GroupLimits } from '../toolkit/protocol/index.js';
import type { ConnectionLimits, RpcLimits, Service } from '../toolkit/rpc/index.js';
import type { SecurityOptions, ServerInterceptor, ServiceOptions } from '../toolkit/rpc/server/index.js';
import type { StateMachine } from '../toolkit/state-machine/index.js';
import type { JoinTarget, Peers } from '../toolkit/server/index.js';

/** Options of `startNode`. */
export interface NodeOptions extends Omit<
  NodeDescription,
  'id' | 'peers' | 'settings' | 'limits' | 'groupLimits' | 'onFatal'
> {
  /** Name of this node in its cluster, without `#`. Default: `DECORAFT_ID`, or the host name. */
  readonly id?: string;
  /**
   * The nodes of the cluster, including this one: a list such as `{ a: 'db-0:2100', … }`, or a text as in
   * `DECORAFT_PEERS`. With an empty disk, the node joins their cluster, or creates it with them. Afterwards, the
   * members stored on disk apply, and the peers only provide addresses. Default: `DECORAFT_PEERS`, or a single node
   * at `127.0.0.1:2100`.
   */
  readonly peers?: Peers;
  /**
   * Whether SIGTERM and SIGINT close the node; true by default. Before that, they stop the queue and cron
   * workers of this process, and wait for running jobs and for the requests of its `node:http` and `node:https`
   * servers. Unless the program listens for the signal itself, those servers stop listening, and the process exits.
   */
  readonly handleSignals?: boolean;
  /**
   * Data directory; created if missing. The group `x` of `groups` uses the subdirectory `placed/x`.
   * `':memory:'` stores nothing on disk, for tests. Default: `DECORAFT_DATA`, which it must not contradict, or
   * `./data/<id>`, which a node in production never creates.
   */
  readonly dataDir?: string;
  /**
   * Whether to serve the page `/console`. With authentication, it needs a token with the role `decoraft:admin`.
   * `'open'` is for development: the node must listen on loopback, and issues that token to every user of
   * this computer. Default: `DECORAFT_CONSOLE`, or true.
   */
  readonly console?: boolean | 'open';
  /** Timing, snapshots and space; must be the same on all nodes. */
  readonly settings?: Partial<NodeSettings>;
  /** Limits of connections. */
  readonly limits?: Partial<ConnectionLimits>;
  /**
   * Initial limits of what a group keeps for its clients. The first leader proposes its own; after that, only
   * `node.raft.configure` changes them.
   */
  readonly groupLimits?: GroupLimitOptions;
  /**
   * An object with `log(level, message, fields)`. By default, warnings and errors go to standard error. Errors are
   * in the field `err`, as pino expects: `{ log: (level, message, fields) => pinoLogger[level](fields, message) }`.
   */
  readonly logger?: Logger;
  /**
   * Called with the error if the node cannot continue, for instance because its disk has failed. By default, the
   * process exits with that error.
   */
  readonly onFatal?: (error: unknown) => void;
}

/**
 * Options of `startNode` for a plain server, which has no Raft group and no data directory. The options of groups, and
 * the variables `DECORAFT_PEERS`, `DECORAFT_DATA`, `DECORAFT_BACKUP` and `DECORAFT_BACKUP_KEY`, are refused.
 */
export interface PlainServerOptions
  extends SecurityOptions, Pick<NodeOptions, (typeof PLAIN_SERVER_OPTIONS)[number]> {
  /** Unlike `{}`, which starts a node with an empty group, `false` starts no group. */
  readonly machines: false;
}

/** The options that a plain server shares with a node, in addition to those of security. */
export const PLAIN_SERVER_OPTIONS = [
  'advertise',
  'handleSignals',
  'health',
  'http',
  'insecure',
  'interceptors',
  'limits',
  'listen',
  'logger',
  'monitorToken',
  'origins',
  'reflection',
  'services',
  'shutdownTimeoutMs',
] as const;

/** Describes a node, independent of the environment it runs in. */
export interface NodeDescription extends SecurityOptions {
  /** Id of this node in `peers`. */
  readonly id: string;
  /**
   * How long a shutdown waits for running work, in milliseconds; 15,000 by default. `close()` waits for the methods of
   * services and the requests of the API. After SIGTERM or SIGINT, the jobs and HTTP requests of the program share the
   * same limit. Work that runs longer is logged: a method is cancelled, and a job is repeated later. Keep it below the
   * time after which the process is killed.
   */
  readonly shutdownTimeoutMs?: number;
  /**
   * The nodes of the cluster, including this one. With an empty disk, the node joins their cluster, or
   * creates it with them. Afterwards, the members stored on disk apply, and the peers only provide addresses.
   */
  readonly peers: Peers;
  /**
   * Joins a running cluster instead: addresses of members, at least one of which must respond. `peers` then
   * only needs the address of this node.
   */
  readonly join?: JoinTarget;
  /**
   * Machines of the group `main` by name, or functions that create them; must be the same on all nodes. Usually
   * `machines` of `generated/server.js`, to which you can add others: `{ ...machines, jobs: new Queues() }`.
   * With `false`, `startNode` starts a plain server, which only has services.
   */
  readonly machines: InstancesOrFactories<StateMachine>;
  /**
   * Keeps a membership in the group, which processes can join and observe. Must be the same on all nodes. False by
   * default.
   */
  readonly membership?: boolean;
  /**
   * Further Raft groups by name, each with its own log, which the cluster spreads over its nodes. Must be the same
   * on all nodes. A name has lowercase letters, digits, dashes and underscores. A function may be called at any time,
   * and must return new machines each time. Implies `placement: {}`.
   */
  readonly groups?: Readonly<Record<string, (name: string) => GroupDescription>>;
  /**
   * How the cluster spreads groups. Without `groups`, it allows splitting the entities of `main`. Set it on all
   * nodes or on none. With it, `main` keeps three or five voters, and its other members are learners.
   */
  readonly placement?: PlacementOptions;
  /**
   * Additional RPC services by name, optionally each with its own ID, limits and interceptors. Calls that
   * arrive before the node has started wait within their deadlines.
   */
  readonly services?: InstancesOrFactories<Service | ServiceRegistration>;
  /**
   * Continuously backs up all groups to S3 or a directory. Also on if `DECORAFT_BACKUP` is set. It must not
   * contradict that variable, or `DECORAFT_BACKUP_KEY`.
   */
  readonly backup?: BackupOptions | undefined;
  /** Whether to serve the health of the node; true by default. See `HealthClient` of `decoraft/client`. */
  readonly health?: boolean;
  /**
   * Whether to serve a list of services and machines with their types; true by default. See
   * `ReflectionClient` of `decoraft/client`.
   */
  readonly reflection?: boolean;
  /**
   * Whether the node's port also serves machines and services as JSON over HTTP, below `/api`; false by
   * default. Tokens, roles and quotas apply as to all other calls. `/api/openapi.json` describes the API.
   */
  readonly http?: boolean;
  /**
   * Restricts `/metrics` and the reasons of failed probes to requests with `Authorization: Bearer <monitorToken>`.
   * Any random text other than the secret. Default: `DECORAFT_MONITOR_TOKEN`. Without a token, they are public, but
   * a node with authentication hides the reasons, and the names of groups, queues and other data. Against DNS
   * rebinding, it then also refuses a plain HTTP request for `/metrics` whose `Host` is a public name other than a
   * member's.
   */
  readonly monitorToken?: string | undefined;
  /**
   * Address to listen on. Default: `DECORAFT_LISTEN`, or the node's own address, with `[::]` in place of a host
   * name.
   */
  readonly listen?: string;
  /**
   * Address at which other nodes and clients reach this node. May change between restarts. Default:
   * `DECORAFT_ADVERTISE`, else the address in `peers`, else `listen`, else the only IP address of the host.
   */
  readonly advertise?: string;
  /**
   * Accepts unencrypted connections from other hosts. With a `secret`, clients still need a token. Without one, also
   * lets the node start in production. Default: `DECORAFT_INSECURE`, or false.
   */
  readonly insecure?: boolean;
  /**
   * Origins of web pages that may connect, exactly as browsers send them: `https://app.example.com`, without a path
   * or the default port. None by default, not even the node's own host.
   */
  readonly origins?: readonly string[];
  /** Functions around every call that the node receives, for services and machines. The first is the outermost. */
  readonly interceptors?: readonly ServerInterceptor[];
  /** Timing and limits; must be the same on all nodes. */
  readonly settings?: Partial<HostSettings>;
  /** Limits of connections and of the server: see `RpcLimits`. */
  readonly limits?: Partial<RpcLimits>;
  /** Initial limits of what the group keeps for its clients: see `RaftServiceOptions.groupLimits`. */
  readonly groupLimits?: Partial<GroupLimits>;
  /**
   * Election priority from 0, the default, to 255. Among nodes with equal logs, the one with the highest priority is
   * elected. It never replaces a working leader.
   */
  readonly priority?: number;
  /**
   * Size of a log file in bytes, for all groups without their own value: at least 4,096, 16 MiB by default. A
   * log preallocates the current file and, while it writes, the next one. May change between restarts.
   */
  readonly segmentBytes?: number;
  /**
   * Called when the main group, or a part of it, has stopped because its disk failed, or its state differs from
   * the other nodes'. Failures of `groups` are reported to their own `GroupDescription.onFatal`.
   */
  readonly onFatal: (error: unknown) => void;
}

/** A service with its own ID, limits or interceptors. */
export interface ServiceRegistration extends Omit<ServiceOptions, 'ready'> {
  readonly service: Service;
}
