import { DecoraftError } from '../../../toolkit/base/index.js';
import {
  type Dialer,
  type Method,
  Refusal,
  type Service,
  type UnaryMethod,
} from '../../../toolkit/rpc/index.js';
import { rpc, RpcService } from '../../../toolkit/service/index.js';
import type { StateMachine } from '../../../toolkit/state-machine/index.js';
import { checkOwnId, isOnlyMember } from '../member-role.js';
import type { HeartbeatResponse, MemberIncarnation } from '../records.js';
import type { MemberRegistry } from '../registry/member-registry.machine.js';
import type { FailureDetector } from './failure-detector.js';

/** The server that a membership runs on; implemented by `RpcServer`. */
export interface MembershipServer {
  /** Address of this server, reachable from this process. */
  readonly address: string;
  register(name: string, service: Service): void;
  unregister(name: string): void;
  dialAsNode(node: string, transport?: Dialer): Dialer;
}

/** The Raft group that keeps a membership; implemented by `RaftService`. */
export interface MembershipRaft {
  /** ID of this node. */
  readonly id: string;
  readonly group: string;
  /** Whether this node is the leader, as far as it knows. */
  readonly isLeader: boolean;
  readonly term: number;
  /** Identifies the cluster. Changes with a restore, and when the cluster is created again. */
  readonly clusterFingerprint: number;
  /** The current log time, in milliseconds since 1970. */
  readonly logTimeMs: number;
  /** ID of the leader, if known. */
  readonly leader: string | undefined;
  readonly members: readonly { readonly id: string; readonly address: string }[];
  register(name: string, machine: StateMachine): void;
  /** Returns the instance that holds the state of a machine, which may be of an earlier release. */
  findActiveMachine(name: string): StateMachine | undefined;
  /**
   * Resolves with the term once this node was the leader at some time after the call and has applied all
   * entries committed before it.
   *
   * @throws DecoraftError `NotLeader`, among others.
   */
  confirmLeadership(): Promise<number>;
}

/** Passes a heartbeat to the leader of a group that runs on other nodes. Rejects if none accepts it. */
export type RelayHeartbeat = (member: MemberIncarnation) => Promise<HeartbeatResponse>;

export interface HeartbeatsOptions {
  readonly raft: MembershipRaft;
  readonly registry: Pick<MemberRegistry, 'deposedVersion' | 'record' | 'standing' | 'version'>;
  readonly failureDetector: FailureDetector;
  /** Proposes to bring a member back online. */
  readonly markOnline: (term: number, member: MemberIncarnation) => Promise<void>;
  /** Forwards a heartbeat to the leader's address. */
  readonly forward: (address: string, member: MemberIncarnation) => Promise<HeartbeatResponse>;
}

/** Receives the heartbeats of members. Heartbeats only create a log entry when an offline member returns. */
export class Heartbeats extends RpcService {
  static override readonly roles = ['decoraft:backend', 'decoraft:member'];

  readonly #options: HeartbeatsOptions | undefined;
  readonly #relay: RelayHeartbeat | undefined;

  /**
   * @param options `undefined` on a node without a replica of the group.
   * @param relay Receives the heartbeats while this node has no address of the leader.
   */
  constructor(options: HeartbeatsOptions | undefined, relay?: RelayHeartbeat) {
    super();
    this.#options = options;
    this.#relay = relay;
  }

  override get ignoresContext(): boolean {
    return true;
  }

  /**
   * Checks the ID of each heartbeat on the node that receives it, because a forwarded one has the rights of a node.
   * The handlers cannot do that themselves, because they run without a context.
   */
  override get methods(): readonly Method[] {
    return (super.methods as readonly UnaryMethod[]).map((method): UnaryMethod => ({
      ...method,
      handle: (payload, call) => {
        if (isOnlyMember(call.principal)) {
          const [member] = method.readArguments!(payload) as [MemberIncarnation];
          checkOwnId(call.principal, member.id);
        }
        return method.handle(payload, call);
      },
    }));
  }

  /** Handles a heartbeat on the leader. Other nodes forward it once. */
  @rpc async beat(member: MemberIncarnation): Promise<HeartbeatResponse> {
    if (this.#options?.raft.isLeader) return this.beatHere(member);
    const address = this.#getLeaderAddress();
    if (this.#options && address !== undefined) return this.#options.forward(address, member);
    if (this.#relay) return this.#relay(member);
    throw this.#createNotLeaderError();
  }

  /**
   * Handles a heartbeat on this node only. The response extends the member's lease, so this node must have
   * been the leader after the heartbeat was sent: later leaders allow every member a full timeout. Waits for
   * pending reports about the member.
   */
  @rpc async beatHere(member: MemberIncarnation): Promise<HeartbeatResponse> {
    if (!this.#options?.raft.isLeader) throw this.#createNotLeaderError();
    const { failureDetector, raft, registry } = this.#options;
    await failureDetector.recordHeartbeat(member);
    const term = await raft.confirmLeadership();
    // Again, because the first call may have belonged to an earlier term, or a report may have started since.
    await failureDetector.recordHeartbeat(member);
    if (!raft.isLeader || raft.term !== term) throw this.#createNotLeaderError();
    const isOffline = registry.standing(member) === 'current' && !registry.record(member.id)?.isOnline;
    if (isOffline) await this.#options.markOnline(term, member);
    return this.#createResponse(this.#options, member);
  }

  #createResponse({ raft, registry }: HeartbeatsOptions, member: MemberIncarnation): HeartbeatResponse {
    const { version } = registry;
    const standing = registry.standing(member);
    if (standing !== 'current') return { kind: standing, version };
    const record = registry.record(member.id);
    if (!record?.isOnline) {
      const message = `member ${member.id} is still offline; the next heartbeat retries`;
      throw new DecoraftError('Unavailable', message);
    }
    return {
      kind: 'heard',
      version,
      onlineVersion: record.onlineVersion,
      deposedVersion: registry.deposedVersion(member.id),
      groups: record.groups,
      cluster: raft.clusterFingerprint,
      leader: this.#getLeaderAddress() ?? '',
    };
  }

  /** A heartbeat that is not acknowledged has no effect on the lease, so the member may send it elsewhere. */
  #createNotLeaderError(): DecoraftError {
    const leaderAddress = this.#getLeaderAddress();
    if (leaderAddress === undefined) {
      const message = 'this node is not the leader, and no leader is known; retry later';
      return new Refusal('NotLeader', message, { data: {} });
    }
    const message = `this node is not the leader; retry at ${leaderAddress}`;
    return new Refusal('NotLeader', message, { data: { leaderAddress } });
  }

  #getLeaderAddress(): string | undefined {
    const { leader, members = [] } = this.#options?.raft ?? {};
    return members.find(({ id }) => id === leader)?.address;
  }
}
