import {
  type Clock,
  createSafeLogger,
  DecoraftError,
  is,
  type Logger,
  type OpenSandbox,
  parseOptions,
  type Random,
  type Variables,
} from '../../base/index.js';
import type { HostSettings } from '../../host/index.js';
import type { GroupLimits } from '../../protocol/index.js';
import type { Dialer, Listener, Method } from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import type { DurableStorageOptions, ReplicaStore, Storage } from '../../storage/index.js';
import type { Feature } from './feature.js';
import type { ResolveHost } from './peers.js';

/**
 * Everything nondeterministic that a node uses. `startNode` passes the system's clock, files and network; the
 * simulator passes simulated ones to the same function.
 */
export interface NodePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Creates the storage of `main`; called once. The options only apply to durable storage. */
  readonly storage: (options: SegmentOptions) => Storage;
  /** Keeps all other groups; required with the options `groups` and `placement`. */
  readonly replicas?: ReplicaStore;
  /** Calls `callback` after the input of this turn of the event loop, never synchronously. */
  readonly soon: (callback: () => void) => void;
  /** Connects to other nodes; uses WebSockets by default. */
  readonly dialer?: Dialer;
  /** Accepts connections; uses WebSockets by default. */
  readonly listener?: Listener;
  /** Limits the code of users. By default, time and memory only have limits with the system's clock. */
  readonly openSandbox?: OpenSandbox;
  /** Resolves a DNS name in `peers`; the system's resolver by default. */
  readonly resolveHost?: ResolveHost;
  /**
   * Replaces `process.env` for the secret, the backup, the monitor token and the refusal of an open server.
   *
   * @internal
   */
  readonly variables?: Variables;
}

export type SegmentOptions = Pick<DurableStorageOptions, 'segmentBytes' | 'startsSmall'>;

/** Connects a replica to the placement of its node. */
export interface PlacedReplica {
  /** Wraps each method of the group's service. */
  readonly wrap: (method: Method) => Method;
  /** Returns the addresses of the group's other nodes in the table. */
  readonly findHosts: () => readonly string[];
}

/** Options of `RaftService`. */
export interface RaftServiceOptions {
  /** Serves the group. Other services and groups may share it. */
  readonly server: RpcServer;
  readonly storage: Storage;
  /** Id of this node in the member list. Must not contain `#`. */
  readonly id: string;
  /**
   * Address at which others reach this node. By default its address in the peers, or else that of the server.
   */
  readonly advertise?: string | undefined;
  /** Resolves a DNS name in the peers; the system's resolver by default. */
  readonly resolveHost?: ResolveHost | undefined;
  /** Name of the group; the same on all nodes. Required if the server hosts several. */
  readonly group?: string;
  /**
   * The features of the group, such as `workflows` of `decoraft/features/workflows`; none by default. Their order
   * does not matter. All nodes must have the same: a node stops with `SchemaMismatch` if it lacks one that the group
   * uses. Keep a feature once you have used it, because the log and the snapshots may still refer to it.
   */
  readonly features?: readonly Feature[];
  /** Timing and limits; must be the same on all nodes. */
  readonly settings?: Partial<HostSettings>;
  /**
   * Initial limits of what the group keeps for its clients. The first leader proposes its own; after that,
   * only `configure` changes them.
   */
  readonly groupLimits?: Partial<GroupLimits>;
  /**
   * Election priority from 0 to 255; 0 by default. Among running nodes with equal logs, the one with the
   * highest priority becomes leader. It never overrides a more up-to-date log and does not replace a working
   * leader.
   */
  readonly priority?: number;
  /** Connects to other nodes; uses WebSockets by default. */
  readonly transport?: Dialer;
  readonly clock?: Clock;
  /** Also seeds `context.random()`, so it must be cryptographic outside of tests. The default is. */
  readonly random?: Random;
  /** By default that of the server. Also the default of the storage and of a membership. */
  readonly logger?: Logger;
  /** Runs a callback after pending I/O; `setImmediate` by default. */
  readonly soon?: (callback: () => void) => void;
  /** @internal */
  readonly openSandbox?: OpenSandbox | undefined;
  /** @internal */
  readonly placed?: PlacedReplica | undefined;
}

const RAFT_SERVICE = is.options<RaftServiceOptions>(
  {
    server: is.withMethod('register'),
    storage: is.withMethod('open'),
    id: is.checkedLater,
    advertise: is.text,
    resolveHost: is.callback,
    group: is.checkedLater,
    features: is.listOf(is.object, 'a list of features'),
    settings: is.object,
    groupLimits: is.object,
    priority: is.integer(0, 255),
    transport: is.withMethod('dial'),
    clock: is.withMethod('after'),
    random: is.checkedLater,
    logger: is.withMethod('log'),
    soon: is.callback,
    openSandbox: is.callback,
    placed: is.object,
  },
  ['server', 'storage'],
);

/**
 * Completes the options of a group from its server.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown or invalid option.
 */
export function resolveGroupOptions(given: RaftServiceOptions): RaftServiceOptions & { logger: Logger } {
  parseOptions('RaftService', RAFT_SERVICE, given);
  const { logger, variables } = given.server.options;
  if (variables['DECORAFT_BACKUP']?.trim() && !given.features?.some(({ name }) => name === 'backup')) {
    const remedy = 'add backup() of decoraft/features/backup to its features';
    throw new DecoraftError(
      'InvalidArgument',
      `DECORAFT_BACKUP is set, but a RaftService would upload nothing; ${remedy}`,
    );
  }
  return { ...given, logger: given.logger ? createSafeLogger(given.logger) : logger };
}
