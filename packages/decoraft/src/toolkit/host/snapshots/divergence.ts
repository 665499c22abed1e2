import { ByteReader, ByteWriter, DecoraftError, getErrorMessage, retry } from '../../base/index.js';
import {
  decodeProposal,
  encodeProposal,
  GROUP_METHOD,
  type MachineHash,
  type StateCheckProposal,
  type StateHashesProposal,
  type StateRead,
} from '../../protocol/index.js';
import { decodeValue, encodeValue } from '../../rpc/index.js';
import type { Comparisons, StateCheckDue } from '../../state-machine/index.js';
import { createNotLeaderError } from '../common/errors.js';
import type { GroupState, GroupStateView, YieldToEventLoop } from '../common/group-state.js';
import { getMemberIds } from '../common/members.js';
import type { NodeView, ProposeOwn } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import { getElectionTimeoutMs, getIntervalFactor, type HostSettings } from '../common/settings.js';
import { callPeer } from '../peers/call-peer.js';
import type { MemberIdentity } from './snapshot-messages.js';

/** Maximum attempts to report hashes. The leader may change in between. */
const MAX_ATTEMPTS = 4;
/** Each open view holds memory. */
const MAX_OPEN_VIEWS = 8;
/** The time between the comparisons that may end a dispute or confirm a copy. */
const REPEAT_INTERVAL_MS = 30_000;

/** The request of `GROUP_METHOD.compareStates`. */
export interface ComparisonRequest {
  readonly member: MemberIdentity;
  /** See {@link DivergenceChecker.compare}. */
  readonly recipient: string | undefined;
}

/** Returns the reason for closing the view of a comparison unread. */
export function createSkippedError(): DecoraftError {
  return new DecoraftError(
    'Cancelled',
    'the comparison was skipped, because this node is still encoding an earlier state',
  );
}

export interface DivergenceCheckerOptions {
  readonly node: NodeView;
  readonly proposeOwn: ProposeOwn;
  readonly service: number;
  readonly group: GroupState;
  /** See `Verification`. */
  readonly verification: {
    readonly comparisons: Comparisons;
    findReadValue(read: StateRead): number | undefined;
  };
  /** See `CopyGuardOptions.isWell`. */
  readonly isWell: (id: string) => boolean;
  readonly settings: HostSettings;
  readonly ports: HostPorts;
  readonly yieldToEventLoop: YieldToEventLoop;
}

/**
 * Compares the servers' states through the log. The leader proposes an entry that requests a comparison, each
 * server proposes the hashes of its state at that entry, and `Comparisons` counts them.
 */
export class DivergenceChecker {
  /** The last comparison in which this process has taken part, with the monotonic time of its start. */
  latest: (Pick<StateCheckDue, 'index' | 'nodes'> & { readonly atMs: number }) | undefined;
  /** The comparisons whose reports this node is computing or sending. */
  readonly #reporting = new Set<number>();
  readonly #options: DivergenceCheckerOptions;
  /** Index of the last comparison, or of the initial state. */
  #lastCheckIndex: number;
  /** Number of entries that report hashes for the last comparison. They do not count towards the next one. */
  #expectedReports = 0;
  #isProposing = false;
  #proposedAtMs = -Infinity;
  readonly #stopping = new AbortController();
  /** Set while a snapshot waits for the view that is compared. */
  #requestedView: PromiseWithResolvers<GroupStateView | undefined> | undefined;

  constructor(options: DivergenceCheckerOptions) {
    this.#options = options;
    this.#lastCheckIndex = options.group.appliedIndex;
  }

  /** Ends the retries of reports, which would keep the process running after the snapshot at a close. */
  stop(): void {
    this.#stopping.abort();
  }

  /** Whether a report of this node is about to reach the log. */
  get isReporting(): boolean {
    const { node, verification } = this.#options;
    return verification.comparisons.open.some(
      ({ awaited, index }) => this.#reporting.has(index) && awaited.includes(node.id),
    );
  }

  /** Must be called on every tick. */
  tick(): void {
    const { group, isWell, node, ports, verification } = this.#options;
    this.#reportReads();
    if (!node.isLeader) return;
    const { copies, dispute } = verification.comparisons;
    const canConfirm =
      copies.length > 0 && getMemberIds(group.configuration).every((id) => id === node.id || isWell(id));
    if (!dispute && !canConfirm) return;
    const intervalMs = REPEAT_INTERVAL_MS * getIntervalFactor(group.snapshotBytes);
    if (ports.clock.monotonicMs() >= this.#proposedAtMs + intervalMs) void this.#proposeCheck();
  }

  /**
   * Makes the leader start a comparison. Returns its index; 0 if none has started. Never rejects.
   *
   * @param recipient A member that is about to copy the state of `source`, and so takes no part.
   */
  async compare(recipient: string | undefined, source: string = this.#options.node.id): Promise<number> {
    const { group, node, settings, verification } = this.#options;
    const hasWitness = getMemberIds(group.configuration).some((id) => id !== node.id && id !== recipient);
    if (settings.stateCheckEntries === 0 || !hasWitness || verification.comparisons.dispute) return 0;
    if (node.isLeader)
      return this.#proposeCheck(recipient === undefined ? {} : { copy: { source, recipient } });
    const request: ComparisonRequest = {
      member: { cluster: node.cluster, disk: node.disk, id: node.id },
      recipient,
    };
    const response = await this.#callLeader(GROUP_METHOD.compareStates, encodeValue(request)).catch(
      () => undefined,
    );
    return response ? (decodeValue(response) as number) : 0;
  }

  /** Makes a leader compare one of its reads, for which `member` has found another value. Never rejects. */
  async compareRead(read: StateRead, member: string): Promise<void> {
    const { node, verification } = this.#options;
    const isOpen = verification.comparisons.open.some(
      (each) => each.read?.place === read.place && each.awaited.includes(member),
    );
    if (node.isLeader && !isOpen) await this.#proposeCheck({ read });
  }

  /** A node that has diverged never applies the entry of such a comparison, so this does not wait for it. */
  #reportReads(): void {
    const { node, verification } = this.#options;
    for (const { awaited, index, read } of verification.comparisons.open) {
      if (!read || !awaited.includes(node.id) || this.#reporting.has(index)) continue;
      const value = verification.findReadValue(read);
      if (value === undefined) continue;
      // The place already includes the digest.
      void this.#reportHashes(
        index,
        0,
        Promise.resolve([{ machine: read.machine, hash: value.toString(16) }]),
      );
    }
  }

  /** Returns how many entries after `index` may be reports of the last comparison. */
  countReportsAfter(index: number): number {
    const end = Math.min(this.#options.group.appliedIndex, this.#lastCheckIndex + this.#expectedReports);
    return Math.max(0, end - Math.max(index, this.#lastCheckIndex));
  }

  /** Must be called after entries have been applied. Starts a comparison if one is due. */
  maybePropose(): void {
    const { group, node, settings } = this.#options;
    if (settings.stateCheckEntries === 0 || this.#isProposing || !node.isLeader) return;
    const interval = settings.stateCheckEntries * getIntervalFactor(group.snapshotBytes);
    const dueIndex = this.#lastCheckIndex + interval + this.#expectedReports;
    if (group.appliedIndex >= dueIndex) void this.#proposeCheck();
  }

  /**
   * Starts a comparison on the leader and returns the view of this server's state at that entry. The caller
   * must read it to its end or close it: its hashes are only reported afterwards. Returns `undefined` if this
   * node cannot start a comparison.
   */
  async viewToCompare(): Promise<GroupStateView | undefined> {
    const { node, settings } = this.#options;
    if (settings.stateCheckEntries === 0 || !node.isLeader || this.#requestedView) return undefined;
    const requestedView = Promise.withResolvers<GroupStateView | undefined>();
    this.#requestedView = requestedView;
    await Promise.race([requestedView.promise, this.#proposeCheck()]);
    // The entry was not applied, or produced no view.
    if (this.#requestedView === requestedView) this.#requestedView = undefined;
    requestedView.resolve(undefined);
    return requestedView.promise;
  }

  /**
   * Handles an entry that requests a comparison. Must be called before any later entry is applied.
   *
   * @param share Returns whether it takes the view, to read it to its end or close it.
   */
  due({ index, nodes }: StateCheckDue, share: (view: GroupStateView) => boolean): void {
    const { group, node, ports } = this.#options;
    this.#lastCheckIndex = index;
    this.#expectedReports = nodes.length;
    const view = group.takeCheck(index);
    if (!view) return;
    if (!nodes.includes(node.id)) return view.close();
    this.latest = { index, nodes, atMs: ports.clock.monotonicMs() };
    const requestedView = this.#requestedView;
    this.#requestedView = undefined;
    requestedView?.resolve(view);
    const hashing = this.#hash(view, requestedView !== undefined || share(view));
    void this.#reportHashes(index, group.replica.digest.value, hashing);
  }

  /** Counts the members that are to read their views for the comparison at `index` before this one. */
  countAhead(index: number): number {
    const { group, node } = this.#options;
    return group.replica.checks.countAhead(index, node.id);
  }

  async #proposeCheck({ copy, read }: Pick<StateCheckProposal, 'copy' | 'read'> = {}): Promise<number> {
    const { group, node, ports, proposeOwn } = this.#options;
    const ids = getMemberIds(group.configuration).filter((id) => id !== copy?.recipient);
    // The order of the turns, see `SnapshotTurn`.
    const nodes = [...ids.filter((id) => id === node.id), ...ids.filter((id) => id !== node.id)];
    const learners = nodes.filter((id) => !node.voters.some((voter) => voter === id));
    this.#isProposing = true;
    this.#proposedAtMs = ports.clock.monotonicMs();
    try {
      return (await proposeOwn({ kind: 'state-check', nodes, learners, read, copy })).index;
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      ports.logger.log('debug', 'could not start a comparison of states', { reason });
      return 0;
    } finally {
      this.#isProposing = false;
    }
  }

  async #reportHashes(
    index: number,
    digest: number,
    hashing: Promise<readonly MachineHash[]>,
  ): Promise<void> {
    const { node, ports } = this.#options;
    this.#reporting.add(index);
    try {
      const hashes = await hashing;
      await this.#reportWithRetries({ kind: 'state-hashes', node: node.id, index, digest, hashes });
    } catch (thrown) {
      if (this.#stopping.signal.aborted) return;
      const reason = getErrorMessage(thrown);
      ports.logger.log('warn', 'could not report the state hashes of this server', { index, reason });
    } finally {
      this.#reporting.delete(index);
    }
  }

  async #hash(view: GroupStateView, isShared: boolean): Promise<readonly MachineHash[]> {
    const { group, yieldToEventLoop } = this.#options;
    const read = (): Promise<readonly MachineHash[]> => view.hashes(yieldToEventLoop);
    if (isShared) return view.closed.then(read);
    view.rows.release();
    if (group.openViews.size <= MAX_OPEN_VIEWS) return group.readInTurn(read);
    view.close();
    throw createSkippedError();
  }

  async #reportWithRetries(proposal: StateHashesProposal): Promise<void> {
    const { ports, settings, verification } = this.#options;
    const isDecisive = (): boolean => verification.comparisons.dispute?.index === proposal.index;
    await retry(() => this.#report(proposal), {
      clock: ports.clock,
      signal: this.#stopping.signal,
      getDelayMs: (_, number) =>
        number + 1 < MAX_ATTEMPTS || isDecisive() ? getElectionTimeoutMs(settings) : undefined,
    });
  }

  /** Makes the leader, which may be this node, propose the hashes. Resolves when it has applied the entry. */
  async #report(proposal: StateHashesProposal): Promise<void> {
    const { node, proposeOwn, verification } = this.#options;
    if (!verification.comparisons.find(proposal.index)?.awaited.includes(node.id)) return;
    if (node.isLeader) return void (await proposeOwn(proposal));
    const { cluster, disk } = node;
    await this.#callLeader(GROUP_METHOD.stateHashes, encodeStateHashReport({ cluster, disk, proposal }));
  }

  async #callLeader(method: string, payload: Uint8Array): Promise<Uint8Array> {
    const { node, ports, service, settings } = this.#options;
    const address = node.leaderAddress;
    if (address === undefined) throw createNotLeaderError(node);
    return callPeer(ports, {
      address,
      service,
      method,
      payload,
      timeoutMs: 4 * getElectionTimeoutMs(settings),
    });
  }
}

/** The state hashes of a server, with the fields by which the leader checks the sender. */
export interface StateHashReport {
  /** See `AddressedMessage.cluster`. */
  readonly cluster: number;
  /** See `AddressedMessage.disk`. */
  readonly disk: number;
  readonly proposal: StateHashesProposal;
}

function encodeStateHashReport({ cluster, disk, proposal }: StateHashReport): Uint8Array {
  return new ByteWriter(256).u32(cluster).u32(disk).raw(encodeProposal(proposal)).finish();
}

/** @throws DecoraftError `InvalidArgument` if the bytes are malformed. */
export function decodeStateHashReport(bytes: Uint8Array): StateHashReport {
  const reader = new ByteReader(bytes);
  const sender = { cluster: reader.u32(), disk: reader.u32() };
  const proposal = decodeProposal(reader.rest());
  if (proposal.kind === 'state-hashes') return { ...sender, proposal };
  throw new DecoraftError(
    'InvalidArgument',
    `a report of state hashes must have a state-hashes proposal, got ${proposal.kind}`,
  );
}
