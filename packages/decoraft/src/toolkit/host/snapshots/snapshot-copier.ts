/**
 * Replaces the snapshot of a node by that of another member, before the node starts.
 * A snapshot holds only committed state, so any member may provide it, also without a leader. The node keeps
 * its term, its vote and its later entries, and therefore its identity.
 */
import { DecoraftError, getDetail, getErrorMessage, hasCode, sleep } from '../../base/index.js';
import { GROUP_METHOD, toMemberId } from '../../protocol/index.js';
import { type LogStore, NO_NODE, type SnapshotMetadata, toIndex } from '../../raft/index.js';
import { getClusterFingerprint } from '../common/members.js';
import type { HostPorts } from '../common/ports.js';
import type { ConfiguredPeers, Discovery } from '../peers/discovery.js';
import { downloadSnapshot, requestOffer } from './snapshot-download.js';
import { encodeSnapshotRequest, type MemberIdentity, type SnapshotOffer } from './snapshot-messages.js';

const RETRY_MS = 500;

export interface SnapshotCopierOptions {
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

export class SnapshotCopier {
  readonly #options: SnapshotCopierOptions;
  readonly member: MemberIdentity;
  /** The members that the node's own snapshot lists. */
  readonly #addresses: readonly string[];
  #details: string[] = [];

  constructor(options: SnapshotCopierOptions, clusterId: string, addresses: readonly string[]) {
    const { diskId: disk, owner } = options.log;
    const cluster = getClusterFingerprint(owner.clusterId ?? clusterId);
    this.#options = options;
    this.member = { cluster, disk, id: toMemberId(owner.nodeId, owner.generation) };
    this.#addresses = addresses;
  }

  /**
   * Resolves when the log has the snapshot. Rejects when the signal aborts.
   *
   * @param what Describes the wait, for operators.
   * @param minIndex Earlier snapshots are ignored.
   * @throws DecoraftError `DiskFailed`; `ClusterMismatch` if this node was removed.
   */
  async copy(what: string, minIndex = 0): Promise<SnapshotOffer['header']['message']> {
    const { waits } = this.#options.ports;
    const { header } = await waits.during(what, this.#download(minIndex), () => this.#details.join('; '));
    await this.#install(header.message.snapshot);
    return header.message;
  }

  async #download(minIndex: number): Promise<SnapshotOffer> {
    const { log, ports, service, signal } = this.#options;
    for (; ; await sleep(ports.clock, RETRY_MS, signal)) {
      signal.throwIfAborted();
      const source = await this.#findSource(minIndex);
      if (!source) continue;
      const { address, offer } = source;
      try {
        this.#details = [`downloading from ${address}`];
        await downloadSnapshot(offer, {
          address,
          channels: ports.channels,
          log,
          member: this.member,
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
  async #findSource(minIndex: number): Promise<Source | undefined> {
    const { discovery, log, peers } = this.#options;
    const { failures, found } = await discovery.survey(peers, this.#addresses);
    const others = [...found].filter(([, { disk }]) => disk !== this.member.disk);
    const leaders = others.map(([, { leaderAddress }]) => leaderAddress).filter(Boolean);
    this.#details = [...failures];
    let lastResort: Source | undefined;
    for (const address of new Set([...leaders, ...others.map(([other]) => other).toSorted()])) {
      try {
        const offer = await this.#requestOffer(address, minIndex);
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

  async #requestOffer(address: string, minIndex: number): Promise<SnapshotOffer> {
    const { log, ports, service, signal } = this.#options;
    const { commit } = log.hardState();
    const call = { address, service, method: GROUP_METHOD.offerSnapshot, signal };
    const request = { member: this.member, index: Math.max(commit, minIndex), offset: 0 };
    const offer = await requestOffer(ports, call, encodeSnapshotRequest(request));
    const { index, term } = offer.header.message.snapshot;
    if (index < minIndex) throw new DecoraftError('Unavailable', `it has not applied entry ${minIndex} yet`);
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
