import { ByteReader, getErrorMessage, type Logger } from '@decoraft/base';
import {
  decodeMember,
  decodeProposal,
  DecoraftError,
  encodeMembershipSnapshot,
  encodeMembershipUpdate,
  encodeProposal,
  GROUP_METHOD,
  type MemberRecord,
  type MembershipSnapshot,
  type MembershipUpdate,
} from '@decoraft/protocol';
import { type NodeId, nodeId, type RaftStatus, type SingleChange } from '@decoraft/raft';
import type { Method } from '@decoraft/rpc';
import { answerBootstrapQuery, decodeBootstrapQuery, encodeBootstrapAnswer } from './bootstrap.js';
import { decodeStateHashReport } from './divergence.js';
import {
  createNotLeaderError,
  getStartedNode,
  type GroupHost,
  createStartingError,
} from './execute-command.js';
import { checkJoining, createDiskMismatchError, type MemberDirectory } from './members.js';
import type { HostSettings } from './ports.js';
import type { RaftNode } from './raft-node.js';
import { decodeSnapshotChunk, encodeReceivedBytes } from './snapshot-transfer.js';

/** The node whose group's members change. */
export interface MembershipChangerNode {
  readonly id: NodeId;
  readonly disk: number;
  readonly members: MemberDirectory;
  status(): RaftStatus;
  /**
   * Proposes a configuration change; resolves when it has been applied here. Rejects with `NotLeader`, `Unavailable`,
   * or `Overloaded` while another change is in progress.
   */
  change(changes: readonly SingleChange[], update: MembershipUpdate): Promise<void>;
  /** Resolves when a majority has stored that the membership changes applied here are committed. */
  storeMembership(): Promise<void>;
  /** Resolves when one more entry has been applied. */
  nextApplied(): Promise<void>;
  /** Queries the applied index of another member; 0 if it does not respond. Never rejects. */
  queryAppliedIndex(id: string): Promise<number>;
}

/**
 * Changes the members of a group, on the leader (§6; thesis §4). A new server joins as a learner and becomes a voter
 * when it has applied the log; it can replace another member in one joint change. Every request is idempotent: it checks
 * the current state and only does what is missing.
 */
export class MembershipChanger {
  readonly #node: MembershipChangerNode;
  readonly #settings: HostSettings;
  readonly #logger: Logger;
  /** Disks seen in the messages of members. The leader registers them in the configuration. */
  readonly #disksSeen = new Map<string, number>();
  /** Learners that have received the log, with the index that each must apply. */
  readonly #learners = new Map<string, { readonly index: number; state: 'behind' | 'queried' | 'applied' }>();
  #isMaintaining = false;

  constructor(node: MembershipChangerNode, settings: HostSettings, logger: Logger) {
    this.#node = node;
    this.#settings = settings;
    this.#logger = logger;
  }

  /** Records the disk in a member's message. */
  recordDisk(id: string, disk: number): void {
    if (!this.#disksSeen.has(id) && this.#node.members.get(id)) this.#disksSeen.set(id, disk);
  }

  /**
   * Adds a server as a learner; resolves when it is one.
   *
   * @throws DecoraftError `InvalidArgument`, `ClusterMismatch`, or like {@link MembershipChangerNode.change}.
   */
  async join(joining: MemberRecord): Promise<void> {
    const { members } = this.#node;
    for (;;) {
      checkJoining(members, joining);
      const known = members.get(joining.id);
      const isVoter = this.#isVoter(joining.id);
      if (known && known.address === joining.address && (isVoter || known.promote === joining.promote))
        return;
      const kind = isVoter ? 'add-voter' : 'add-learner';
      await this.#changeWhenIdle([{ kind, id: nodeId(joining.id) }], { members: [joining] });
    }
  }

  /**
   * Removes a member permanently; resolves when no restarted member needs its vote any longer. Idempotent.
   *
   * @throws DecoraftError `NotFound` if there never was such a member, `InvalidArgument` for the last voter, or like
   *   {@link MembershipChangerNode.change}.
   */
  async remove(id: string): Promise<void> {
    const { members } = this.#node;
    if (!members.get(id) && !members.isRetired(id)) {
      throw new DecoraftError('NotFound', `no member of the cluster has the id ${JSON.stringify(id)}`);
    }
    while (members.get(id)) {
      const { voters } = this.#node.status().configuration;
      if (voters.length === 1 && this.#isVoter(id)) {
        throw new DecoraftError(
          'InvalidArgument',
          `cannot remove ${id}: it is the last voter of the cluster`,
        );
      }
      await this.#changeWhenIdle([{ kind: 'remove', id: nodeId(id) }], { members: [] });
    }
    await this.#node.storeMembership();
  }

  /**
   * Registers the disk of a member that bootstraps with it (see `bootstrap.ts`). Resolves with whether it is the
   * member's disk. Rejects like {@link MembershipChangerNode.change}.
   */
  async register(id: string, disk: number): Promise<boolean> {
    const { members } = this.#node;
    for (;;) {
      const member = members.get(id);
      if (!member || (this.#disksSeen.get(id) ?? disk) !== disk) return false;
      if (member.disk !== 0) return member.disk === disk;
      try {
        await this.#node.change([this.#createNoOpChange()], { members: [{ ...member, disk }] });
      } catch (thrown) {
        if (!isChangeInProgress(thrown)) throw thrown;
        // The change in progress may register another disk of this member.
        await this.#node.nextApplied();
      }
    }
  }

  /** Must be called regularly on the leader. Promotes learners that have caught up, and registers disks. */
  maintain(): void {
    if (this.#isMaintaining) return;
    const work = this.#findPromotion() ?? this.#findNewDisks();
    if (!work) return;
    this.#isMaintaining = true;
    this.#node
      .change(work.changes, work.update)
      .catch((thrown: unknown) => {
        this.#logger.log('debug', 'could not change the members; retrying', {
          reason: getErrorMessage(thrown),
        });
      })
      .finally(() => (this.#isMaintaining = false));
  }

  /** Finds a learner that has caught up and should vote. The member that it replaces leaves in the same change. */
  #findPromotion():
    | { readonly changes: readonly SingleChange[]; readonly update: MembershipUpdate }
    | undefined {
    const { members } = this.#node;
    const learners = members.all.filter(({ promote }) => promote);
    if (learners.length === 0) {
      this.#learners.clear();
      return undefined;
    }
    const { commit, progress } = this.#node.status();
    for (const member of learners) {
      const peer = progress.find(({ id }) => id === member.id);
      if (!peer?.isLearner || !peer.recentlyActive || peer.state !== 'replicate') continue;
      if (peer.match + this.#settings.promotionLagEntries < commit) continue;
      if (!this.#hasApplied(member.id)) continue;
      const changes: SingleChange[] = [{ kind: 'add-voter', id: nodeId(member.id) }];
      if (members.get(member.replaces)) changes.push({ kind: 'remove', id: nodeId(member.replaces) });
      return { changes, update: { members: [{ ...member, promote: false, replaces: '' }] } };
    }
    return undefined;
  }

  /**
   * Whether a learner has applied the log as it was when the learner had caught up. A build that cannot run an entry
   * stops there, and must not have a vote by then. Later upgrades wait for learners as well.
   */
  #hasApplied(id: string): boolean {
    const { lastIndex } = this.#node.status();
    const learner = this.#learners.get(id) ?? { index: lastIndex, state: 'behind' };
    this.#learners.set(id, learner);
    if (learner.state !== 'behind') return learner.state === 'applied';
    learner.state = 'queried';
    void this.#node.queryAppliedIndex(id).then((applied) => {
      // Another leader may have shortened the log.
      learner.state = applied >= Math.min(learner.index, lastIndex) ? 'applied' : 'behind';
      return learner.state === 'applied' ? this.maintain() : undefined;
    });
    return false;
  }

  /** Finds members with an unregistered disk, including this server. */
  #findNewDisks():
    | { readonly changes: readonly SingleChange[]; readonly update: MembershipUpdate }
    | undefined {
    const { id, members } = this.#node;
    const changed = members.all.flatMap((member): MemberRecord[] => {
      const disk = member.id === id ? this.#node.disk : this.#disksSeen.get(member.id);
      return member.disk === 0 && disk !== undefined ? [{ ...member, disk }] : [];
    });
    if (changed.length === 0) return undefined;
    return { changes: [this.#createNoOpChange()], update: { members: changed } };
  }

  /** Creates a change without effect on any vote, which only carries new member records. */
  #createNoOpChange(): SingleChange {
    const { id } = this.#node;
    return { kind: this.#isVoter(id) ? 'add-voter' : 'add-learner', id };
  }

  #isVoter(id: string): boolean {
    const { voters } = this.#node.status().configuration;
    return voters.includes(nodeId(id));
  }

  /** Proposes a change as soon as no other is in progress (§6). */
  async #changeWhenIdle(changes: readonly SingleChange[], update: MembershipUpdate): Promise<void> {
    for (;;) {
      try {
        return await this.#node.change(changes, update);
      } catch (thrown) {
        if (!isChangeInProgress(thrown)) throw thrown;
        await this.#node.nextApplied();
      }
    }
  }
}

function isChangeInProgress(thrown: unknown): boolean {
  return thrown instanceof DecoraftError && thrown.code === 'Overloaded';
}

/** Encodes the member records that a configuration change carries. */
export function encodeChangeContext(update: MembershipUpdate): Uint8Array {
  return encodeMembershipUpdate(update);
}

const EMPTY = new Uint8Array(0);

/**
 * RPC methods for requests between servers, in addition to Raft's messages: to bootstrap, join, remove members,
 * transfer leadership, change limits, receive snapshots and compare states.
 */
export class PeerService {
  readonly methods: readonly Method[];
  readonly #host: GroupHost;

  constructor(host: GroupHost) {
    this.#host = host;
    this.methods = [
      { kind: 'unary', name: GROUP_METHOD.joinCheck, handle: () => this.#listMachines() },
      { kind: 'unary', name: GROUP_METHOD.join, handle: (payload) => this.#join(payload) },
      { kind: 'unary', name: GROUP_METHOD.remove, handle: (payload) => this.#remove(payload) },
      { kind: 'unary', name: GROUP_METHOD.transfer, handle: (payload) => this.#transfer(payload) },
      { kind: 'unary', name: GROUP_METHOD.configure, handle: (payload) => this.#configure(payload) },
      { kind: 'unary', name: GROUP_METHOD.installSnapshot, handle: (payload) => this.#install(payload) },
      { kind: 'unary', name: GROUP_METHOD.stateHashes, handle: (payload) => this.#stateHashes(payload) },
      {
        kind: 'unary',
        name: GROUP_METHOD.memberDisk,
        handle: (payload) => this.#answerBootstrapQuery(payload),
      },
    ];
  }

  #listMachines(): Uint8Array {
    const machines = this.#getLeader().replica.machines.agreement.all;
    return encodeProposal({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  async #join(payload: Uint8Array): Promise<Uint8Array> {
    const node = this.#getLeader();
    await node.membership.join(decodeMember(payload));
    const { all, clusterId } = node.members;
    const snapshot: MembershipSnapshot = { clusterId, members: all, retired: [] };
    return encodeMembershipSnapshot(snapshot);
  }

  async #remove(payload: Uint8Array): Promise<Uint8Array> {
    await this.#getLeader().membership.remove(decodeText(payload));
    return EMPTY;
  }

  async #transfer(payload: Uint8Array): Promise<Uint8Array> {
    const to = decodeText(payload);
    await this.#getLeader().transferLeadership(to === '' ? undefined : to);
    return EMPTY;
  }

  async #configure(payload: Uint8Array): Promise<Uint8Array> {
    const node = this.#getLeader();
    const proposal = decodeProposal(payload);
    if (proposal.kind !== 'configure' && proposal.kind !== 'hold-upgrades') {
      throw new DecoraftError('InvalidArgument', `expected a configure proposal, got ${proposal.kind}`);
    }
    await node.proposeOwn(proposal);
    return EMPTY;
  }

  async #install(payload: Uint8Array): Promise<Uint8Array> {
    const node = getStartedNode(this.#host);
    const chunk = decodeSnapshotChunk(payload);
    const { cluster, disk, message, senderAddress } = chunk.header;
    if (cluster !== node.cluster) {
      throw new DecoraftError('ClusterMismatch', 'the snapshot comes from another cluster');
    }
    if (node.members.isOtherDisk(message.from, disk)) throw createDiskMismatchError(message.from);
    node.members.recordAddress(message.from, senderAddress);
    return encodeReceivedBytes(await node.receiveSnapshot(chunk));
  }

  /** Accepts hashes only from the server they describe, because they may put another server out of service. */
  async #stateHashes(payload: Uint8Array): Promise<Uint8Array> {
    const node = this.#getLeader();
    const { cluster, disk, proposal } = decodeStateHashReport(payload);
    if (cluster !== node.cluster) {
      throw new DecoraftError('ClusterMismatch', 'the state hashes come from another cluster');
    }
    if (node.members.isOtherDisk(proposal.node, disk)) throw createDiskMismatchError(proposal.node);
    await node.proposeOwn(proposal);
    return EMPTY;
  }

  async #answerBootstrapQuery(payload: Uint8Array): Promise<Uint8Array> {
    const { bootstrap, outOfService, servingNode } = this.#host;
    // A server out of service has a log and must not count as a new one.
    if (outOfService) throw outOfService;
    const answer = await answerBootstrapQuery(decodeBootstrapQuery(payload), servingNode, bootstrap);
    if (answer) return encodeBootstrapAnswer(answer);
    throw createStartingError(this.#host);
  }

  #getLeader(): RaftNode {
    const node = getStartedNode(this.#host);
    if (!node.isLeader) throw createNotLeaderError(node);
    return node;
  }
}

function decodeText(payload: Uint8Array): string {
  const reader = new ByteReader(payload);
  const text = reader.text();
  reader.end();
  return text;
}
