/**
 * Brings a snapshot to a follower that needs entries which the log no longer has (§7):
 *
 * 1. The leader opens a snapshot (`offered-snapshots.ts`) and offers it, in a call that lasts until step 3.
 * 2. The follower downloads the bytes that it lacks, on a connection of its own (`snapshot-download.ts`).
 * 3. The follower passes the leader's message to its Raft core, which installs the snapshot.
 *
 * No step has a deadline, because a link may be slow. The keep-alive of the connections detects a dead peer.
 */
import {
  assertInvariant,
  DecoraftError,
  getErrorMessage,
  hasCode,
  onAbort,
  type Wait,
} from '../../base/index.js';
import { GROUP_METHOD } from '../../protocol/index.js';
import type {
  InstallSnapshotRequest,
  LogStore,
  NodeId,
  RaftStatus,
  SnapshotDescription,
  SnapshotMetadata,
} from '../../raft/index.js';
import { methodId } from '../../rpc/index.js';
import type { MemberDirectory } from '../common/members.js';
import type { HostPorts } from '../common/ports.js';
import type { AddSender } from '../peers/raft-messages.js';
import { OfferedSnapshots, RESUME_MS } from './offered-snapshots.js';
import { downloadSnapshot } from './snapshot-download.js';
import {
  encodeSnapshotOffer,
  type MemberIdentity,
  type SnapshotOffer,
  type SnapshotRequest,
} from './snapshot-messages.js';

const INSTALL = methodId(GROUP_METHOD.installSnapshot);

interface TransferOptions {
  readonly node: MemberIdentity & {
    readonly members: Pick<MemberDirectory, 'findAddress'>;
    status(): Pick<RaftStatus, 'id' | 'progress' | 'term'>;
  };
  readonly service: number;
  readonly log: LogStore;
  readonly ports: Pick<HostPorts, 'channels' | 'clock' | 'logger' | 'waits'>;
}

interface SnapshotSenderOptions extends TransferOptions {
  readonly addSender: AddSender;
  /** Reports the result of a transfer to the Raft core, which continues or retries. */
  readonly reportSnapshot: (to: NodeId, outcome: 'finished' | 'failed') => void;
  /** See `NodeSnapshots.replaceIfDamaged`. */
  readonly replaceIfDamaged: () => Promise<void>;
  /** See `CopyGuard.approve`. */
  readonly approve: (index: number, recipient: string) => Promise<void>;
}

/** All attempts to send a snapshot to one follower, until one succeeds. */
interface Transfer {
  readonly sinceMs: number;
  isActive: boolean;
  failure?: { readonly reason: string; readonly atMs: number };
}

/** Transfers are independent, so an unreachable follower does not delay the others (checklist C34). */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  readonly #offered: OfferedSnapshots;
  readonly #transfers = new Map<NodeId, Transfer>();
  /** Followers that have their snapshot but still lag: their last index, and when it last grew. */
  readonly #catchingUp = new Map<NodeId, { readonly index: number; readonly atMs: number }>();
  #cancelling = new AbortController();

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
    this.#offered = new OfferedSnapshots(options.log, options.ports);
    options.ports.waits.watch(() => this.#waits());
  }

  /** The receivers of snapshots need the entries after this index, until they have caught up. */
  get oldestSent(): number | undefined {
    this.#updateCatchingUp();
    const indexes = [
      ...this.#offered.indexes,
      ...Array.from(this.#catchingUp.values(), ({ index }) => index),
    ];
    return indexes.length > 0 ? Math.min(...indexes) : undefined;
  }

  send(message: InstallSnapshotRequest): void {
    const earlier = this.#transfers.get(message.to);
    if (earlier?.isActive) return;
    const transfer = { sinceMs: this.#options.ports.clock.monotonicMs(), ...earlier, isActive: true };
    this.#transfers.set(message.to, transfer);
    void this.#sendAndReport(message, transfer, this.#cancelling.signal);
  }

  /** Returns an offer that a member has requested. This node need not lead. */
  offer(to: string, minIndex: number): Promise<Uint8Array> {
    const { id: from, term } = this.#options.node.status();
    return this.#offered.offer(to, { minIndex, signal: this.#cancelling.signal }, (snapshot) =>
      this.#prepareOffer({ kind: 'install-snapshot-request', from, to: to as NodeId, term }, snapshot),
    );
  }

  /** See `OfferedSnapshots.read`. */
  read(request: SnapshotRequest): AsyncIterable<Uint8Array> {
    return this.#offered.read(request);
  }

  /** Must be called when this node loses leadership or stops. */
  cancelAll(): void {
    this.#cancelling.abort();
    this.#cancelling = new AbortController();
    this.#transfers.clear();
    this.#catchingUp.clear();
    this.#offered.closeAll();
  }

  async #sendAndReport(
    message: InstallSnapshotRequest,
    transfer: Transfer,
    signal: AbortSignal,
  ): Promise<void> {
    const { ports, replaceIfDamaged, reportSnapshot } = this.#options;
    const { clock, logger } = ports;
    const { to } = message;
    try {
      const index = await this.#send(message, signal);
      if (signal.aborted) return;
      this.#transfers.delete(to);
      this.#offered.close(to);
      this.#catchingUp.set(to, { index, atMs: clock.monotonicMs() });
      reportSnapshot(to, 'finished');
    } catch (thrown) {
      // If this fails too, the next attempt repeats it.
      if (hasCode(thrown, 'Corrupted')) await replaceIfDamaged().catch(() => undefined);
      if (signal.aborted) return;
      const reason = getErrorMessage(thrown);
      // Retries may fail for the same reason for hours. Log it once; the pending wait reports it afterwards.
      if (reason !== transfer.failure?.reason)
        logger.log('warn', 'could not send a snapshot; retrying', { to, reason });
      transfer.failure = { reason, atMs: clock.monotonicMs() };
      transfer.isActive = false;
      reportSnapshot(to, 'failed');
    }
  }

  /** Returns the index of the snapshot. It may differ from the one that the core has requested. */
  async #send(message: InstallSnapshotRequest, signal: AbortSignal): Promise<number> {
    const { log, node, ports, service } = this.#options;
    const channel = await ports.channels.channel(getAddress(node, message.to), { signal });
    return this.#offered.offer(message.to, { minIndex: log.firstIndex() - 1, signal }, async (snapshot) => {
      await channel.call(service, INSTALL, await this.#prepareOffer(message, snapshot), { signal });
      return snapshot.index;
    });
  }

  async #prepareOffer(
    message: Omit<InstallSnapshotRequest, 'snapshot'>,
    snapshot: SnapshotDescription,
  ): Promise<Uint8Array> {
    await this.#options.approve(snapshot.index, message.to).catch((thrown: unknown) => {
      // The next attempt must open the snapshot that replaces a damaged one.
      this.#offered.close(message.to);
      throw thrown;
    });
    const { checksum, dataBytes, files } = snapshot;
    const header = this.#options.addSender({ ...message, snapshot });
    return encodeSnapshotOffer({ header, checksum, dataBytes, files });
  }

  #updateCatchingUp(): void {
    const { log, node, ports } = this.#options;
    const nowMs = ports.clock.monotonicMs();
    for (const [to, { atMs, index }] of this.#catchingUp) {
      const match = node.status().progress.find(({ id }) => id === to)?.match ?? Infinity;
      const hasEnded = match > index ? match >= (log.snapshot()?.index ?? 0) : nowMs - atMs >= RESUME_MS;
      if (hasEnded) this.#catchingUp.delete(to);
      else if (match > index) this.#catchingUp.set(to, { index: match, atMs: nowMs });
    }
  }

  #waits(): readonly Wait[] {
    const nowMs = this.#options.ports.clock.monotonicMs();
    return [...this.#transfers].flatMap(([to, { failure, isActive, sinceMs }]) => {
      // No attempt follows if the follower was removed or has caught up in another way.
      if (!isActive && nowMs - (failure?.atMs ?? 0) >= RESUME_MS) {
        this.#transfers.delete(to);
        return [];
      }
      const reason = failure ? `; the last attempt failed: ${failure.reason}` : '';
      return [
        {
          what: `${to} to receive a snapshot`,
          sinceMs,
          details: this.#offered.describeProgress(to) + reason,
        },
      ];
    });
  }
}

interface SnapshotReceiverOptions extends TransferOptions {
  /** Passes the message of a complete snapshot to the Raft core, synchronously. */
  readonly step: (message: InstallSnapshotRequest) => void;
}

/** Downloads the snapshots that leaders offer. Each offer cancels the one before. */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  /** Positions of complete snapshots passed to the core, until it installs or ignores them. */
  readonly #received = new Set<string>();
  #cancelling: AbortController | undefined;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the snapshot is durable and the core has its message.
   *
   * @throws DecoraftError `NotLeader` for an offer from an earlier term; also like `downloadSnapshot`.
   */
  async receive(offer: SnapshotOffer, cancelled: AbortSignal): Promise<void> {
    const { message } = offer.header;
    this.#checkTerm(message);
    await this.download(offer, cancelled);
    this.#checkTerm(message);
    this.#received.add(describePosition(message.snapshot));
    this.#options.step(message);
  }

  get isDownloading(): boolean {
    return this.#cancelling !== undefined;
  }

  /** Like {@link receive}, but leaves the installation to the caller. */
  async download(offer: SnapshotOffer, cancelled: AbortSignal): Promise<void> {
    const { log, node, ports, service } = this.#options;
    const address = getAddress(node, offer.header.message.from);
    this.cancel();
    const cancelling = (this.#cancelling = new AbortController());
    const options = {
      address,
      channels: ports.channels,
      log,
      member: node,
      service,
      signal: cancelling.signal,
    };
    try {
      await downloadSnapshot(offer, options).finally(onAbort(cancelled, () => cancelling.abort()));
    } finally {
      if (this.#cancelling === cancelling) this.#cancelling = undefined;
    }
  }

  /** Must be called when this node stops. */
  cancel(): void {
    this.#cancelling?.abort();
  }

  /** Returns the snapshot that the core installs, and forgets all others: the core has ignored them. */
  takeReceived(snapshot: SnapshotMetadata | undefined): SnapshotMetadata | undefined {
    const isHere = snapshot !== undefined && this.#received.has(describePosition(snapshot));
    this.#received.clear();
    assertInvariant(isHere || !snapshot, 'the core must only install snapshots that are complete');
    return snapshot;
  }

  #checkTerm({ term }: InstallSnapshotRequest): void {
    if (term >= this.#options.node.status().term) return;
    throw new DecoraftError('NotLeader', `the snapshot comes from term ${term}, which has ended`);
  }
}

function getAddress({ members }: TransferOptions['node'], id: NodeId): string {
  const address = members.findAddress(id);
  if (address === undefined) throw new DecoraftError('Unavailable', `the address of ${id} is unknown`);
  return address;
}

function describePosition({ index, term }: SnapshotMetadata): string {
  return `${index}/${term}`;
}
