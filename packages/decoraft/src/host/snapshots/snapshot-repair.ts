/**
 * Replaces a damaged snapshot by that of another member, before the node starts (Alagappan et al., FAST'18).
 * A snapshot holds only committed state, so any member may provide it, also without a leader. The node keeps
 * its term, its vote and its later entries, and therefore its identity.
 */
import { DecoraftError, getDetail, getErrorMessage, hasCode, sleep } from '../../base/index.js';
import { decodeMembershipSnapshot, getNodeName, GROUP_METHOD, toMemberId } from '../../protocol/index.js';
import { type LogStore, NO_NODE, type SnapshotMetadata, toIndex } from '../../raft/index.js';
import { readNodeSnapshot } from '../common/group-state.js';
import { getClusterFingerprint } from '../common/members.js';
import type { HostPorts } from '../common/ports.js';
import { callPeer } from '../peers/call-peer.js';
import type { ConfiguredPeers, Discovery } from '../peers/discovery.js';
import { downloadSnapshot } from './snapshot-download.js';
import {
  decodeSnapshotOffer,
  encodeSnapshotRequest,
  type MemberIdentity,
  type SnapshotOffer,
} from './snapshot-messages.js';

export const REPAIR_MESSAGES = {
  begun: 'the snapshot is damaged; replacing it by that of another member',
  ended: 'replaced the damaged snapshot; check the disk',
} as const;

const RETRY_MS = 500;
/** The member may have to take a snapshot first. It continues with that after a timeout. */
const OFFER_TIMEOUT_MS = 10_000;

interface RepairOptions {
  readonly damage: DecoraftError;
  readonly log: LogStore & {
    readonly diskId: number;
    readonly owner: { readonly nodeId: string; readonly clusterId?: string; readonly generation?: number };
  };
  readonly peers: ConfiguredPeers | undefined;
  readonly discovery: Discovery;
  readonly service: number;
  readonly ports: HostPorts;
  readonly signal: AbortSignal;
}

interface Source {
  readonly address: string;
  readonly offer: SnapshotOffer;
}

export class SnapshotRepair {
  readonly #options: RepairOptions;
  readonly #member: MemberIdentity;
  /** The other members, as of the salvaged snapshot. */
  readonly #addresses: readonly string[];
  #details: string[] = [];

  private constructor(options: RepairOptions, clusterId: string, addresses: readonly string[]) {
    const { diskId: disk, owner } = options.log;
    const cluster = getClusterFingerprint(owner.clusterId ?? clusterId);
    this.#options = options;
    this.#member = { cluster, disk, id: toMemberId(owner.nodeId, owner.generation) };
    this.#addresses = addresses;
  }

  /** Changes no file. @throws DecoraftError `Corrupted` if no other member is known. */
  static async prepare(options: RepairOptions): Promise<SnapshotRepair> {
    const { damage, log } = options;
    const remains = await log.abandonSnapshots?.(readNodeSnapshot);
    if (!remains)
      throw withAdvice(
        damage,
        'Start this node with an empty directory; without other nodes, restore a backup',
      );
    const { clusterId, members } = decodeMembershipSnapshot(remains.members);
    const others = members.filter(({ id, isDropped }) => !isDropped && getNodeName(id) !== log.owner.nodeId);
    if (others.length === 0)
      throw withAdvice(damage, 'The group has no other member to copy from: restore a backup');
    return new SnapshotRepair(
      options,
      clusterId,
      others.map(({ address }) => address),
    );
  }

  /**
   * Resolves when the log has an intact snapshot. Rejects when the signal aborts.
   *
   * @throws DecoraftError `DiskFailed`; `ClusterMismatch` if this node was removed.
   */
  async run(): Promise<void> {
    const { damage, ports } = this.#options;
    const file = String(getDetail(damage, 'file'));
    ports.logger.log('error', REPAIR_MESSAGES.begun, { file, problem: getDetail(damage, 'problem') });
    const what = `a snapshot of another member, to replace ${file}`;
    const { message } = (await ports.waits.during(what, this.#download(), () => this.#details.join('; ')))
      .header;
    await this.#install(message.snapshot);
    ports.logger.log('warn', REPAIR_MESSAGES.ended, {
      file,
      from: message.from,
      index: message.snapshot.index,
    });
  }

  async #download(): Promise<SnapshotOffer> {
    const { log, ports, service, signal } = this.#options;
    for (; ; await sleep(ports.clock, RETRY_MS, signal)) {
      signal.throwIfAborted();
      const source = await this.#findSource();
      if (!source) continue;
      const { address, offer } = source;
      try {
        this.#details = [`downloading from ${address}`];
        await downloadSnapshot(offer, {
          address,
          channels: ports.channels,
          log,
          member: this.#member,
          service,
          signal,
        });
        return offer;
      } catch (thrown) {
        if (hasCode(thrown, 'DiskFailed')) throw thrown;
        this.#details.push(getErrorMessage(thrown));
      }
    }
  }

  /** Prefers the leader, which then keeps the later entries. The order is stable, so that downloads resume. */
  async #findSource(): Promise<Source | undefined> {
    const { discovery, log, peers } = this.#options;
    const { failures, found } = await discovery.survey(peers, this.#addresses);
    const others = [...found].filter(([, { disk }]) => disk !== this.#member.disk);
    const leaders = others.map(([, { leaderAddress }]) => leaderAddress).filter(Boolean);
    this.#details = [...failures];
    let lastResort: Source | undefined;
    for (const address of new Set([...leaders, ...others.map(([other]) => other).toSorted()])) {
      try {
        const offer = await this.#requestOffer(address);
        if (offer.header.message.snapshot.index >= log.hardState().commit) return { address, offer };
        // The entries after an earlier snapshot may need the code of an earlier release.
        lastResort ??= { address, offer };
      } catch (thrown) {
        if (hasCode(thrown, 'ClusterMismatch') && getDetail(thrown, 'isRetired') === true) throw thrown;
        this.#details.push(`${address}: ${getErrorMessage(thrown)}`);
      }
    }
    return lastResort;
  }

  async #requestOffer(address: string): Promise<SnapshotOffer> {
    const { log, ports, service, signal } = this.#options;
    const { commit } = log.hardState();
    const payload = encodeSnapshotRequest({ member: this.#member, index: commit, offset: 0 });
    const call = { address, service, method: GROUP_METHOD.offerSnapshot, payload, signal };
    const offer = decodeSnapshotOffer(await callPeer(ports, { ...call, timeoutMs: OFFER_TIMEOUT_MS }));
    const { index, term } = offer.header.message.snapshot;
    if (index > commit || log.term(index) === term) return offer;
    throw new DecoraftError(
      'Unavailable',
      `its state at index ${index} does not fit this log, which begins at ${log.firstIndex()}`,
    );
  }

  /** The log only drops later entries if it conflicts with the snapshot. They can then never be committed. */
  #install(snapshot: SnapshotMetadata): Promise<void> {
    const { log } = this.#options;
    const own = log.hardState();
    const { term, vote } = snapshot.term > own.term ? { term: snapshot.term, vote: NO_NODE } : own;
    const commit = toIndex(Math.max(own.commit, snapshot.index));
    return log.append({ snapshot, entries: [], hardState: { term, vote, commit } });
  }
}

function withAdvice({ data }: DecoraftError, advice: string): DecoraftError {
  const { file, offset, problem } = data as { file: string; offset: number; problem: string };
  const message = `${file}, byte ${offset}: ${problem}; nothing was changed. ${advice}`;
  return new DecoraftError('Corrupted', message, { data });
}
