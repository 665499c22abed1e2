import { DecoraftError, getErrorMessage, NO_BYTES, unknownFormat } from '../../base/index.js';
import {
  type BootstrapQuery,
  decodeBootstrapResponse,
  encodeBootstrapQuery,
  type HostPorts,
  type PeerBootstrapResponse,
} from '../../host/index.js';
import {
  decodeMembershipSnapshot,
  decodeProposal,
  encodeMember,
  getGeneration,
  getNodeName,
  GROUP_METHOD,
  type MachineDefinition,
  type MemberAddress,
} from '../../protocol/index.js';
import { type LogReader, nodeId } from '../../raft/index.js';
import type { NodeLog } from '../../storage/index.js';
import { LeaderClient } from './leader-client.js';

/** Options of `RaftService.join`. */
export interface JoinOptions {
  /** Joins as a permanent learner, which replicates the log but never votes. */
  readonly learner?: boolean;
  /** Id of a member to replace. It leaves in the same step in which this node becomes a voter. */
  readonly replaces?: string;
  /** Timeout in milliseconds; 30,000 by default. */
  readonly timeoutMs?: number;
}

/** How to join a running cluster: addresses of members, at least one of which must respond. */
export type JoinTarget = readonly string[] | (JoinOptions & { readonly seeds: readonly string[] });

export interface JoiningNode {
  /** Its address for its peers. */
  readonly address: string;
  /** Must be empty. */
  readonly log: NodeLog;
  /** Addresses of members. */
  readonly seeds: readonly string[];
  /** Throws if the node cannot run a machine of the group. */
  readonly assertRunnable: (machine: MachineDefinition) => void;
}

export interface ClusterJoinerOptions {
  readonly id: string;
  readonly service: number;
  readonly ports: HostPorts;
}

const DEFAULT_TIMEOUT_MS = 30_000;
/** Timeout of a bootstrap query. A leader may have to commit an entry before it responds. */
const BOOTSTRAP_TIMEOUT_MS = 500;
/** The first byte of `agree-machines` in 1.0.0-rc.4. The handshake of its nodes does not differ from ours. */
const RC4_AGREE_MACHINES = 13;

/** Sends a node's requests to create and join a cluster. */
export class ClusterJoiner {
  readonly #options: ClusterJoinerOptions;
  readonly #calls: LeaderClient;

  constructor(options: ClusterJoinerOptions) {
    const { ports, service } = options;
    this.#options = options;
    this.#calls = new LeaderClient({ ...ports, service });
  }

  /** Rejects all requests in progress with `Cancelled`. No further ones are sent. */
  close(): void {
    this.#calls.close();
  }

  /** Joins as a learner, if this node can run the group's machines, and stores its cluster and generation. */
  async join(
    { address, assertRunnable, log, seeds }: JoiningNode,
    options: JoinOptions,
  ): Promise<StartupContext> {
    const { learner = false, replaces = '', timeoutMs = DEFAULT_TIMEOUT_MS } = options;
    const member = { id: this.#options.id, address, disk: log.diskId, promote: !learner, replaces };
    const { clock } = this.#options.ports;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const machines = await this.#calls.call(GROUP_METHOD.joinCheck, NO_BYTES, {
      addresses: seeds,
      timeoutMs,
    });
    if (machines[0] === RC4_AGREE_MACHINES)
      throw unknownFormat(`the log of the cluster at ${seeds.join(', ')}`, 'log entry', 5);
    const activated = decodeProposal(machines);
    if (activated.kind === 'agree-machines')
      for (const machine of activated.machines) assertRunnable(machine);
    const response = await this.#calls.call(GROUP_METHOD.join, encodeMember(member), {
      addresses: seeds,
      timeoutMs: Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs())),
    });
    const { clusterId, members } = decodeMembershipSnapshot(response);
    const own = members.find(({ disk, id }) => disk === member.disk && getNodeName(id) === member.id);
    if (!own) throw new DecoraftError('Unavailable', `${member.id} was removed while it was joining; retry`);
    await log.updateOwner({ clusterId, generation: getGeneration(own.id) });
    return createStartupContext(members);
  }

  /**
   * Asks all other nodes whether this node may start with its empty disk. @returns The responses that arrived
   * in time.
   */
  async queryPeers(
    query: BootstrapQuery,
    others: readonly MemberAddress[],
  ): Promise<readonly PeerBootstrapResponse[]> {
    const responses = await Promise.all(others.map((other) => this.#queryPeer(query, other)));
    return responses.filter((response) => response !== undefined);
  }

  async #queryPeer(
    query: BootstrapQuery,
    { address, id }: MemberAddress,
  ): Promise<PeerBootstrapResponse | undefined> {
    const { logger } = this.#options.ports;
    const payload = encodeBootstrapQuery(query);
    try {
      const response = await this.#calls.callOne(
        address,
        GROUP_METHOD.memberDisk,
        payload,
        BOOTSTRAP_TIMEOUT_MS,
      );
      return { from: nodeId(id), answer: decodeBootstrapResponse(response) };
    } catch (thrown) {
      const { code } = thrown as Partial<DecoraftError>;
      logger.log('debug', 'a peer did not respond to a bootstrap query', {
        address,
        code,
        reason: getErrorMessage(thrown),
      });
      return undefined;
    }
  }
}

/** Information about the cluster when a node starts. */
export interface StartupContext {
  /** Addresses by id, used until the log has the members. */
  readonly hints: ReadonlyMap<string, string>;
}

export function createStartupContext(members: readonly MemberAddress[] = []): StartupContext {
  return { hints: new Map(members.map(({ address, id }) => [id, address])) };
}

/** Whether the log belongs to no cluster yet. */
export function isEmptyLog(log: LogReader): boolean {
  return log.lastIndex() === 0 && !log.snapshot();
}
