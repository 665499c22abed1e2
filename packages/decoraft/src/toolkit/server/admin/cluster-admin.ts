import {
  DecoraftError,
  NO_BYTES,
  noopLogger,
  PendingWaits,
  systemClock,
  systemRandom,
} from '../../base/index.js';
import type { CallOptions, ServiceCaller, ServiceTarget } from '../../client/index.js';
import { callPeer } from '../../host/index.js';
import {
  ADMIN_SERVICE,
  DEFAULT_GROUP,
  GROUP_METHOD,
  type GroupInfo,
  groupServiceName,
  type MessageSelection,
} from '../../protocol/index.js';
import { type ChannelOptions, ChannelPool, decodeValue, serviceId } from '../../rpc/index.js';
import { AdminServiceClient } from '../group/generated/admin-service.client.js';
import { LeaderClient, toServiceTarget } from '../group/leader-client.js';

/** Options of {@link ClusterAdmin}. */
export interface ClusterAdminOptions extends ChannelOptions {
  /** Addresses of members, at least one of which must respond. */
  readonly addresses: readonly string[];
  /** `main` by default. */
  readonly group?: string | undefined;
  /** Time limit of each change in milliseconds; 30,000 by default. */
  readonly timeoutMs?: number;
}

/** The response of one node to a survey, or the reason why there is none. */
export interface NodeReport {
  readonly address: string;
  readonly info?: GroupInfo;
  readonly error?: DecoraftError;
}

export interface ClusterSurvey {
  /** The view of the leader or, without one, of the node that has applied the most. */
  readonly view: GroupInfo;
  /** All given addresses, and all members. */
  readonly nodes: readonly NodeReport[];
}

const INFO_TIMEOUT_MS = 3_000;
const SURVEY_VALID_MS = 30_000;
/** Longer than any method needs, so that a node which hangs is the only cause of a second attempt. */
const ATTEMPT_TIMEOUT_MS = 10_000;

const leaderTerm = ({ role, term }: GroupInfo): number => (role === 'leader' ? term : 0);

/**
 * Inspects and changes a running group from outside, as the command line does. Changes go to the leader. They throw
 * `Unavailable` if none confirms them in time, and are safe to repeat.
 *
 * It is also the target of the clients that features have for operators, as in
 * `new PauseServiceClient(admin, PAUSE_SERVICE)`.
 */
export class ClusterAdmin extends AdminServiceClient implements ServiceTarget {
  readonly group: string;
  /** The time limit of each change. */
  readonly timeoutMs: number;
  readonly #connections: AdminConnections;

  constructor(options: ClusterAdminOptions);
  /** @internal For `with`. */
  constructor(connections: ServiceTarget, name: string, callOptions: CallOptions);
  constructor(
    given: ClusterAdminOptions | ServiceTarget,
    name = ADMIN_SERVICE,
    callOptions: CallOptions = {},
  ) {
    const connections =
      given instanceof AdminConnections ? given : new AdminConnections(given as ClusterAdminOptions);
    super(connections, name, callOptions);
    this.group = connections.group;
    this.timeoutMs = connections.timeoutMs;
    this.#connections = connections;
  }

  get services(): ServiceCaller {
    return this.#connections.services;
  }

  /** @internal Calls the node with the newest state, and never repeats a call. */
  get newestNode(): ServiceTarget {
    return this.#connections.newestNode;
  }

  /** @internal The time that a node has for its response to a survey. */
  get surveyTimeoutMs(): number {
    return this.#connections.surveyTimeoutMs;
  }

  /** @internal Opens a connection of the admin, for the streams of a group's own service. */
  get channels(): Pick<ChannelPool, 'channel'> {
    return this.#connections.channels;
  }

  /**
   * Queries the given addresses and all members once. Needs no leader.
   *
   * @throws DecoraftError With each node's reason if none responds; `ClusterMismatch` if the given addresses
   *   belong to different clusters.
   */
  survey(): Promise<ClusterSurvey> {
    return this.#connections.survey();
  }

  /** Needs no `to` in the selection: it only resolves the messages that exist at the call. */
  override async resolveMessages(action: 'retry' | 'discard', selection: MessageSelection): Promise<number> {
    const { count, lastId: to } = await this.listMessages(selection);
    if (count > 0) await super.resolveMessages(action, { ...selection, to });
    return count;
  }

  /** Cancels pending requests and closes the connections. */
  close(): void {
    this.#connections.close();
  }
}

class AdminConnections implements ServiceTarget {
  readonly group: string;
  readonly timeoutMs: number;
  readonly surveyTimeoutMs: number;
  readonly services: ServiceCaller;
  readonly channels: ChannelPool;
  readonly newestNode = toServiceTarget(async (call, { timeoutMs = this.timeoutMs }) => {
    const { nodes, view } = await this.survey();
    const { address } = nodes.find(({ info }) => info === view)!;
    return callPeer({ channels: this.channels, clock: systemClock }, { ...call, address, timeoutMs });
  });
  readonly #options: ClusterAdminOptions;
  readonly #client: LeaderClient;
  #lastSurvey: ClusterSurvey | undefined;
  #surveyedMs = 0;

  constructor(options: ClusterAdminOptions) {
    const { addresses, group = DEFAULT_GROUP, timeoutMs = 30_000 } = options;
    const clock = systemClock;
    // The pin also applies to the addresses that the cluster reports.
    const pin = addresses.map((address) => address.split('#')[1]).find((each) => each !== undefined);
    const backoff = { baseMs: 50, maxMs: 500 };
    this.group = group;
    this.timeoutMs = timeoutMs;
    // A longer timeout also helps with nodes that are overloaded.
    this.surveyTimeoutMs = Math.max(INFO_TIMEOUT_MS, Math.floor(timeoutMs / 10));
    this.#options = options;
    this.channels = new ChannelPool({ pin, ...options, clock, random: systemRandom, backoff });
    this.#client = new LeaderClient({
      channels: this.channels,
      service: serviceId(groupServiceName(group)),
      clock,
      waits: new PendingWaits(clock, noopLogger),
    });
    this.services = this.#client.createTarget(group, async () => ({
      addresses: await this.#listReachable(),
      timeoutMs,
      attemptTimeoutMs: ATTEMPT_TIMEOUT_MS,
    })).services;
  }

  /**
   * Surveys before a change: the given node may be the one that is removed, and a list of two clusters must change
   * neither. An erasure makes thousands of calls, so a survey counts for a while.
   */
  async #listReachable(): Promise<readonly string[]> {
    const isRecent = systemClock.monotonicMs() < this.#surveyedMs + SURVEY_VALID_MS;
    const { nodes, view } = (isRecent && this.#lastSurvey) || (await this.survey());
    const reachable = nodes.filter(({ info }) => info);
    // The node with the view is the leader, if there is one.
    return reachable
      .toSorted((left, right) => Number(right.info === view) - Number(left.info === view))
      .map(({ address }) => address);
  }

  async survey(): Promise<ClusterSurvey> {
    const given = await Promise.all(this.#options.addresses.map((address) => this.#query(address)));
    const { cluster, members } = selectView(given);
    const foreign = given.find(({ info }) => info && info.cluster !== cluster);
    if (foreign) {
      const message =
        `${foreign.address} belongs to another cluster than the other addresses; correct the list. ` +
        'After a restore, stop the nodes of the old cluster, and start them with empty directories';
      throw new DecoraftError('ClusterMismatch', message);
    }
    const missing = members.filter(
      ({ address, id }) => !given.some((node) => node.info?.id === id || node.address === address),
    );
    const others = await Promise.all(missing.map(({ address }) => this.#query(address, cluster)));
    const nodes = [...given, ...others];
    this.#lastSurvey = { view: selectView(nodes), nodes };
    this.#surveyedMs = systemClock.monotonicMs();
    return this.#lastSurvey;
  }

  close(): void {
    this.#client.close();
    this.channels.close();
  }

  async #query(address: string, cluster?: number): Promise<NodeReport> {
    try {
      const response = await this.#client.callOne(address, GROUP_METHOD.info, NO_BYTES, this.surveyTimeoutMs);
      const info = decodeValue(response) as GroupInfo;
      if (info.cluster === (cluster ?? info.cluster)) return { address, info };
      return { address, error: new DecoraftError('ClusterMismatch', 'the node belongs to another cluster') };
    } catch (thrown) {
      return { address, error: DecoraftError.from(thrown) };
    }
  }
}

function selectView(nodes: readonly NodeReport[]): GroupInfo {
  const [view] = nodes
    .flatMap(({ info }) => info ?? [])
    .toSorted(
      (left, right) => leaderTerm(right) - leaderTerm(left) || right.appliedIndex - left.appliedIndex,
    );
  if (view) return view;
  const cause = nodes.find(({ error }) => error?.code !== 'Unavailable')?.error;
  const reasons = nodes.map(({ address, error }) => `\n  ${address}: ${error?.message}`).join('');
  throw new DecoraftError(cause?.code ?? 'Unavailable', `no node reported its status${reasons}`, { cause });
}
