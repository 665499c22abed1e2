import { DecoraftError, getDetail, getErrorMessage, hasCode } from '../../base/index.js';
import { getNodeName, GROUP_METHOD, type StateRead } from '../../protocol/index.js';
import type { LogStore, NodeId, SnapshotMetadata } from '../../raft/index.js';
import { encodeValue } from '../../rpc/index.js';
import type { NodeView } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import type { DivergenceChecker } from '../snapshots/divergence.js';
import { requestOffer } from '../snapshots/snapshot-download.js';
import type { MemberIdentity } from '../snapshots/snapshot-messages.js';
import type { SnapshotReceiver } from '../snapshots/snapshot-transfer.js';
import type { Verification } from './verification.js';

/** The pause after no member has provided a state. */
const RETRY_MS = 500;
/** The pauses after the first, second and further copies. Code that differs at every call spoils each copy at once. */
const PAUSES_MS = [0, 1_000, 5_000, 30_000, 300_000, 3_600_000];
/** After this time without a divergence, the pauses start again with the first. */
const RECOVERY_MS = 60_000;

/** The request of `GROUP_METHOD.offerState`. */
export interface StateRequest {
  readonly member: MemberIdentity;
  /** The lowest index that the snapshot may have. */
  readonly minIndex: number;
  /** See `Divergence.description`. */
  readonly cause: string;
  /** See `Verification.listSuspectReads`. */
  readonly reads: readonly StateRead[];
}

interface StateFetcherOptions {
  readonly node: NodeView;
  readonly service: number;
  readonly log: LogStore;
  readonly ports: HostPorts;
  readonly verification: Pick<
    Verification,
    'dispute' | 'divergence' | 'hasDiverged' | 'listSuspectReads' | 'minCopyIndex'
  >;
  readonly checker: Pick<DivergenceChecker, 'isReporting'>;
  readonly receiver: Pick<SnapshotReceiver, 'download' | 'isDownloading'>;
  /** Whether another member runs the calls of clients. */
  readonly hasServingLeader: () => boolean;
  /** Replaces the state by a snapshot that the log has installed. */
  readonly restore: (snapshot: SnapshotMetadata) => void;
  readonly fail: (error: unknown) => void;
}

/**
 * Replaces the state of a diverged node by the snapshot of another member. Raft takes no part in that: the node
 * already has the entries that the snapshot covers, so for Raft it only compacts its log.
 */
export class StateFetcher {
  readonly #options: StateFetcherOptions;
  readonly #stopping = new AbortController();
  #isBusy = false;
  #isInstalling = false;
  /** A snapshot on the disk, which waits until this node has the entries up to it. */
  #downloaded: SnapshotMetadata | undefined;
  #failures: readonly string[] = [];
  #copyCount = 0;
  #retryAtMs = 0;
  #pauseEndsMs = 0;
  #lastDivergedMs = -Infinity;

  constructor(options: StateFetcherOptions) {
    this.#options = options;
  }

  /** Says why the node still lacks the state, for operators. */
  get progress(): string {
    const pauseS = Math.ceil((this.#pauseEndsMs - this.#options.ports.clock.monotonicMs()) / 1_000);
    if (pauseS > 0) return `${this.#copyCount} copies have differed again, so the next starts in ${pauseS} s`;
    return this.#failures.join('; ');
  }

  /** Whether the log has installed a snapshot that is about to replace the state. */
  get isRestoring(): boolean {
    const { log, node } = this.#options;
    return this.#isInstalling || (log.snapshot()?.index ?? 0) > node.replica.appliedIndex;
  }

  /** Must be called on every tick. */
  tick(): void {
    const { checker, fail, hasServingLeader, ports, receiver, verification } = this.#options;
    if (!verification.hasDiverged) return;
    const nowMs = ports.clock.monotonicMs();
    if (nowMs - this.#lastDivergedMs > RECOVERY_MS) this.endPause();
    this.#lastDivergedMs = nowMs;
    // Without a leader, no call can spoil the next copy, and the group may need this node.
    if (!hasServingLeader()) this.#pauseEndsMs = 0;
    if (this.#isBusy || this.isRestoring || receiver.isDownloading) return;
    // This node may have the intact state, and its report may show that.
    if (verification.dispute || (checker.isReporting && hasServingLeader())) return;
    if (nowMs < Math.max(this.#retryAtMs, this.#pauseEndsMs)) return;
    this.#isBusy = true;
    const step = this.#downloaded ? this.#install(this.#downloaded) : this.#download();
    step.then(() => (this.#isBusy = false), fail);
  }

  /** Lets the next copy start at once, because the cause may have been corrected. */
  endPause(): void {
    this.#copyCount = 0;
    this.#pauseEndsMs = 0;
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #download(): Promise<void> {
    const { node, ports, verification } = this.#options;
    const members = [node.state.leader, ...node.members.all.map(({ id }) => id as NodeId)];
    const failures: string[] = [];
    for (const id of new Set(members)) {
      if (!verification.hasDiverged) return;
      const address = node.members.findAddress(id);
      if (id === node.id || address === undefined) continue;
      try {
        this.#downloaded = await this.#downloadFrom(address);
        this.#failures = [];
        return;
      } catch (thrown) {
        if (hasCode(thrown, 'DiskFailed')) throw thrown;
        const reason =
          getDetail(thrown, 'hasDiverged') === true ? 'it has diverged too' : getErrorMessage(thrown);
        failures.push(`${getNodeName(id)}: ${reason}`);
        // Another member may have a copy of the same state, without its reads.
        if (getDetail(thrown, 'hasOtherRead') === true) break;
      }
    }
    this.#failures = failures;
    this.#retryAtMs = ports.clock.monotonicMs() + RETRY_MS;
  }

  async #downloadFrom(address: string): Promise<SnapshotMetadata> {
    const { node, ports, receiver, service, verification } = this.#options;
    const { signal } = this.#stopping;
    const minIndex = Math.max(node.replica.visibleIndex + 1, verification.minCopyIndex);
    const call = { address, service, signal, method: GROUP_METHOD.offerState };
    const member = { cluster: node.cluster, disk: node.disk, id: node.id };
    const request: StateRequest = {
      member,
      minIndex,
      cause: verification.divergence!.description,
      reads: verification.listSuspectReads(),
    };
    const offer = await requestOffer(ports, call, encodeValue(request));
    if (receiver.isDownloading) throw new DecoraftError('Cancelled', 'the leader is sending a snapshot');
    await receiver.download(offer, signal);
    return offer.header.message.snapshot;
  }

  async #install(snapshot: SnapshotMetadata): Promise<void> {
    const { log, node, ports, restore, verification } = this.#options;
    if (node.status().applied < snapshot.index) return;
    this.#downloaded = undefined;
    // A snapshot from the leader has overtaken this one.
    if (snapshot.index <= node.replica.appliedIndex) return;
    // Its source may have been rejected since.
    if (snapshot.index < verification.minCopyIndex) return;
    this.#isInstalling = true;
    await log.append({ snapshot, entries: [] });
    this.#isInstalling = false;
    this.#pauseEndsMs = ports.clock.monotonicMs() + (PAUSES_MS[this.#copyCount] ?? PAUSES_MS.at(-1)!);
    this.#copyCount += 1;
    restore(snapshot);
  }
}
