import {
  ByteReader,
  ByteWriter,
  createDeferred,
  DecoraftError,
  type Deferred,
  getErrorMessage,
  retry,
} from '../../base/index.js';
import {
  decodeProposal,
  encodeProposal,
  GROUP_METHOD,
  type MachineHash,
  type StateHashesProposal,
} from '../../protocol/index.js';
import type { StateCheckDue } from '../../state-machine/index.js';
import { createNotLeaderError } from '../common/errors.js';
import type { GroupState, GroupStateView, YieldToEventLoop } from '../common/group-state.js';
import { getMemberIds } from '../common/members.js';
import type { NodeView, ProposeOwn } from '../common/node-view.js';
import type { HostPorts } from '../common/ports.js';
import { getElectionTimeoutMs, getIntervalFactor, type HostSettings } from '../common/settings.js';
import { callPeer } from '../peers/call-peer.js';

/** Maximum attempts to report hashes. The leader may change in between. */
const MAX_ATTEMPTS = 4;
/** Each open view holds memory. */
const MAX_OPEN_VIEWS = 8;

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
  readonly settings: HostSettings;
  readonly ports: HostPorts;
  readonly yieldToEventLoop: YieldToEventLoop;
}

/**
 * Compares the servers' states through the log. The leader proposes an entry that requests a comparison, each
 * server proposes the hashes of its state at that entry, and `Replica` compares them.
 */
export class DivergenceChecker {
  readonly #options: DivergenceCheckerOptions;
  /** Index of the last comparison, or of the initial state. */
  #lastCheckIndex: number;
  /** Number of entries that report hashes for the last comparison. They do not count towards the next one. */
  #expectedReports = 0;
  #isProposing = false;
  readonly #stopping = new AbortController();
  /** Set while a snapshot waits for the view that is compared. */
  #requestedView: Deferred<GroupStateView | undefined> | undefined;

  constructor(options: DivergenceCheckerOptions) {
    this.#options = options;
    this.#lastCheckIndex = options.group.appliedIndex;
  }

  /** Ends the retries of reports, which would keep the process running after the snapshot at a close. */
  stop(): void {
    this.#stopping.abort();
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
    const requestedView = createDeferred<GroupStateView | undefined>();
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
    const { group, node } = this.#options;
    this.#lastCheckIndex = index;
    this.#expectedReports = nodes.length;
    const view = group.takeCheck(index);
    if (!view) return;
    if (!nodes.includes(node.id)) return view.close();
    const requestedView = this.#requestedView;
    this.#requestedView = undefined;
    requestedView?.resolve(view);
    void this.#hashAndReport(view, requestedView !== undefined || share(view));
  }

  /** Counts the members that are to read their views for the comparison at `index` before this one. */
  countAhead(index: number): number {
    const { group, node } = this.#options;
    return group.replica.checks.countAhead(index, node.id);
  }

  async #proposeCheck(): Promise<void> {
    const { group, node, ports, proposeOwn } = this.#options;
    const ids = getMemberIds(group.configuration);
    // The order of the turns, see `SnapshotTurn`.
    const nodes = [...ids.filter((id) => id === node.id), ...ids.filter((id) => id !== node.id)];
    this.#isProposing = true;
    try {
      await proposeOwn({ kind: 'state-check', nodes });
    } catch (thrown) {
      const reason = getErrorMessage(thrown);
      ports.logger.log('debug', 'could not start a comparison of states', { reason });
    } finally {
      this.#isProposing = false;
    }
  }

  async #hashAndReport(view: GroupStateView, isShared: boolean): Promise<void> {
    const { node, ports } = this.#options;
    const { index } = view.metadata;
    try {
      const hashes = await this.#hash(view, isShared);
      await this.#reportWithRetries({ kind: 'state-hashes', node: node.id, index, hashes });
    } catch (thrown) {
      if (this.#stopping.signal.aborted) return;
      const reason = getErrorMessage(thrown);
      ports.logger.log('warn', 'could not report the state hashes of this server', { index, reason });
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
    await retry(() => this.#report(proposal), {
      clock: this.#options.ports.clock,
      signal: this.#stopping.signal,
      getDelayMs: (_, number) =>
        number + 1 < MAX_ATTEMPTS ? getElectionTimeoutMs(this.#options.settings) : undefined,
    });
  }

  /** Makes the leader, which may be this node, propose the hashes. Resolves when it has applied the entry. */
  async #report(proposal: StateHashesProposal): Promise<void> {
    const { node, ports, proposeOwn, service, settings } = this.#options;
    if (node.isLeader) return void (await proposeOwn(proposal));
    const { cluster, disk, leaderAddress } = node;
    if (leaderAddress === undefined) throw createNotLeaderError(node);
    await callPeer(ports, {
      address: leaderAddress,
      service,
      method: GROUP_METHOD.stateHashes,
      payload: encodeStateHashReport({ cluster, disk, proposal }),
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
