/**
 * # Verification
 *
 * The same log should give the same state. But a call may depend on something that is not in the log, such as a
 * variable of a kept library or the version of Node.js. So every repeated run of a call is compared with its first:
 *
 * 1. **The leader publishes its digest,** a hash of the calls so far, together with its applied index: in its
 *    entries and in its messages. An idle leader appends an entry for that purpose.
 * 2. **Every replica compares its own digest** when it reaches that index: see `digest-check.ts`.
 * 3. **The first run is right,** because clients have received its results. A replica that differs has *diverged*. It
 *    applies nothing and answers no call, but still votes and stores entries. If elected, it passes leadership on.
 * 4. **A diverged replica copies the state of a member that has not diverged:** see `state-fetcher.ts`. If there is no
 *    such member, the group waits until an operator accepts the state that was right for longest.
 *
 * A state can also be *damaged*: changed by something other than a call. Healing must not spread that:
 *
 * 5. **If the calls agreed but the states differ, the majority is right:** see `comparisons.ts`. The others diverge,
 *    also a leader. The digests since that comparison no longer count, because a damaged state may have produced them.
 * 6. **The majority is also right if a call has differed because it has read another value:** see `read-trace.ts`.
 * 7. **A state is compared before it is copied,** and none is copied during a dispute: see `copy-guard.ts`.
 *
 * `docs/contributing/containment.md` shows why verdicts (entries that fail a call) stay safe.
 * `docs/operations/faults.md` lists what the comparison cannot see.
 */
import { createRefusal, DecoraftError, type Logger } from '../../base/index.js';
import {
  type CallsDiffered,
  describeDifferingCalls,
  type Dispute,
  type Divergence,
  type FirstRun,
  getNodeName,
  type MachineId,
  MASTER_MACHINE,
  readLeaderKind,
  type StateRead,
} from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import type { Comparisons, Difference, DivergenceFound, Finding } from '../../state-machine/index.js';
import type { NodeView, ProposeOwn } from '../common/node-view.js';
import type { Containment } from '../containment/containment.js';
import { hasProposal } from '../containment/settlement.js';
import { ComparisonReader } from './comparison-reader.js';
import { DigestCheck, OWN_ENGINE } from './digest-check.js';

/** Only the earliest suspect reads are listed: a damaged value precedes the first call that differs. */
const MAX_SUSPECT_READS = 20_000;

interface VerificationOptions {
  readonly node: Pick<NodeView, 'id' | 'replica'>;
  readonly containment: Pick<Containment, 'runsFirst'>;
  readonly logger: Logger;
  readonly proposeOwn: ProposeOwn;
  /** Called after {@link Verification.hasDiverged} has changed. */
  readonly onChange: () => void;
  /** Called if the group switches to other code while this node applies nothing. */
  readonly onSwitchSkipped: () => void;
  readonly onDiverged: (found: CallsDiffered | DivergenceFound) => void;
  /** See `StateFetcher.isRestoring`. */
  readonly isRestoring: () => boolean;
}

const isSwitch = (entry: Entry): boolean =>
  hasProposal(entry) && readLeaderKind(entry.data) === 'agree-machines';

/** Decides whether the state of this node matches the results that clients have received. */
export class Verification {
  /** The latest divergence of this process. It is kept after it is resolved, for operators. */
  divergence: Divergence | undefined;
  /** Describes the latest known divergence: of this node, a rejected member, or one that requested a copy. */
  report: string | undefined;
  /** A replay may be unable to pass this entry, because a member has diverged before it. 0 if none has. */
  unrepeatableIndex = 0;
  /** The last entry that declared this node's state wrong; 0 if none. Earlier snapshots may be damaged. */
  rejectedIndex = 0;
  /**
   * The last entry that declared any member's state wrong. A wrong state never reaches that entry, so this is
   * the lowest index at which a copy is safe.
   */
  minCopyIndex = 0;
  readonly #reader: ComparisonReader;
  readonly #options: VerificationOptions;
  readonly #check: DigestCheck;
  #progress: PromiseWithResolvers<void> | undefined;
  #digestAtLastTick = 0;
  #logging: Promise<unknown> | undefined;
  #isStopped = false;

  constructor(options: VerificationOptions) {
    this.#options = options;
    this.#check = new DigestCheck(options.node.replica);
    this.#reader = new ComparisonReader(options.node.replica, (finding, index) => {
      if (finding.kind === 'difference') this.#reportDifference(finding.difference);
      else this.#reject(finding, index);
    });
  }

  // The first run

  /** The digest that this node publishes as leader; none until it has matched the digests of earlier leaders. */
  get firstRun(): FirstRun | undefined {
    const { containment, node } = this.#options;
    const { replica } = node;
    if (!containment.runsFirst || this.#check.isPending) return undefined;
    return { digest: replica.digest.value, engine: OWN_ENGINE };
  }

  /** Must be called on every tick. Logs the digest when idle; under load, the entries of clients carry it. */
  tick(): void {
    const { value } = this.#options.node.replica.digest;
    if (value === this.#digestAtLastTick && !this.#logging) void this.logDigest();
    this.#digestAtLastTick = value;
    this.#wake();
  }

  /** Makes a leader append its digest, if the log lacks it. Never rejects: a later tick tries again. */
  logDigest(): Promise<unknown> | undefined {
    const { node, proposeOwn } = this.#options;
    if (node.replica.digest.value === this.#check.loggedDigest || !this.firstRun) return undefined;
    // The entry in flight may have a digest from before the latest calls, so check again after it.
    if (this.#logging) return this.#logging.then(() => this.#logging ?? this.logDigest());
    this.#logging = proposeOwn({ kind: 'advance-time' })
      .catch(() => undefined)
      .finally(() => (this.#logging = undefined));
    return this.#logging;
  }

  // Repeated runs

  /** Must receive all committed entries in order, before they are applied. */
  read(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.#check.read(entry);
      this.#reader.read(entry);
    }
    this.#update();
    if (this.hasDiverged && entries.some(isSwitch)) this.#options.onSwitchSkipped();
  }

  /** Records the leader's digest at `index`, from a Raft message, to compare it with this node's digest. */
  expect(index: number, firstRun: FirstRun): void {
    this.#check.expect(index, firstRun);
    this.#update();
  }

  /** Must be called after each applied entry. */
  applied(): void {
    this.#check.applied();
    this.#update();
  }

  /** Must be called after the snapshot of another member was restored. */
  restored(): void {
    this.#check.restart();
    this.#reader.restored();
    if (this.hasDiverged && !this.#check.difference && !this.isRejected)
      this.#resolve('has copied the state of another node');
    this.#update();
  }

  /**
   * Resolves when no digest received from a leader can still contradict the state at `index`. A snapshot
   * waits for that, because it replaces the entries from which a restart could compute the right state.
   *
   * @throws DecoraftError `Cancelled` if this node has diverged or stopped.
   */
  async confirm(index: number): Promise<void> {
    while (!this.hasDiverged && !this.#isStopped) {
      if (!this.#check.isPending || this.#check.equalIndex >= index) return;
      await this.whenProgressed();
    }
    throw new DecoraftError(
      'Cancelled',
      `the state at entry ${index} is not saved: the node has diverged or stopped`,
    );
  }

  /** Whether the current state needs no further comparison: see {@link confirm}. */
  get isConfirmed(): boolean {
    return !this.#check.isPending || this.#check.equalIndex >= this.#options.node.replica.appliedIndex;
  }

  /** Resolves after the next entry, snapshot or tick, and when the node stops. */
  whenProgressed(): Promise<void> {
    this.#progress ??= Promise.withResolvers();
    return this.#progress.promise;
  }

  stop(): void {
    this.#isStopped = true;
    this.#wake();
  }

  // Damage

  /** The comparisons of the replicas' states, as of the last committed entry that this node has read. */
  get comparisons(): Comparisons {
    return this.#reader.comparisons;
  }

  get dispute(): Dispute | undefined {
    if (!this.comparisons.dispute) return undefined;
    const { index, machine, nodes } = this.comparisons.dispute;
    const listNames = (hash: string): string =>
      nodes
        .filter((each) => each.hash === hash)
        .map(({ node }) => getNodeName(node))
        .join(', ');
    const sides = Array.from(new Set(nodes.map(({ hash }) => hash)), listNames).join(' against ');
    return {
      index,
      description: `machine ${this.#getName(machine)} differs at entry ${index} without a majority (${sides})`,
    };
  }

  /** Whether a majority or an operator has rejected the current state of this node. */
  get isRejected(): boolean {
    return this.#options.node.replica.appliedIndex < this.rejectedIndex;
  }

  /** Lists the values that commands have read on this node since its digest last matched the leader's. */
  listSuspectReads(): readonly StateRead[] {
    if (this.isRejected) return [];
    return [...this.#options.node.replica.digest.reads.list(this.#check.equalIndex)].slice(
      0,
      MAX_SUSPECT_READS,
    );
  }

  /** Returns the hash of the value that this node saw for the same read as the leader; `undefined` if unknown. */
  findReadValue(read: StateRead): number | undefined {
    const { equalIndex, startIndex } = this.#check;
    if (read.index <= startIndex) return undefined;
    // Under load, the trace may have dropped the read. If the digests agreed there, use the leader's value.
    const hasAgreed = read.index <= equalIndex;
    return this.#options.node.replica.digest.reads.findValue(read) ?? (hasAgreed ? read.value : undefined);
  }

  #reportDifference({ index, machine: id, minority, nodes }: Difference): void {
    const { logger, onDiverged } = this.#options;
    const machine = this.#getName(id);
    const hashes = Object.fromEntries(nodes.map(({ hash, node }) => [node, hash]));
    const message = `the state of machine ${machine} differs between servers at index ${index}`;
    logger.log('error', message, { machine, index, nodes: hashes, minority });
    onDiverged({ kind: 'diverged', index, machine, nodes, minority });
  }

  #reject({ machine, nodes, since }: Finding & { kind: 'rejection' }, index: number): void {
    const { isRestoring, node } = this.#options;
    const description =
      machine === undefined
        ? `an operator has kept another state of entry ${since}`
        : `machine ${this.#getName(machine)} differed from the majority at entry ${since}`;
    this.#check.discard(since, index);
    this.noteUnrepeatable(index);
    this.minCopyIndex = index;
    // A node that is installing a copy counts as rejected too: the copy may come from a rejected member.
    if (nodes.includes(node.id) || (this.hasDiverged && isRestoring())) {
      this.rejectedIndex = index;
      this.#diverge({ index: since, description, rightIndex: 0 });
    } else if (this.hasDiverged && !this.#check.difference && !this.isRejected) {
      this.#resolve('continues with its own state, because that of another node was damaged');
      this.divergence = undefined;
    }
    for (const member of nodes) this.noteReport(member, description);
  }

  #getName(machine: MachineId): string {
    if (machine === MASTER_MACHINE) return '*';
    return this.#options.node.replica.machines.findName(machine) ?? `#${machine}`;
  }

  // Divergence

  get hasDiverged(): boolean {
    return this.divergence?.isResolved === false;
  }

  /** Returns the error for a call that needs the state; `undefined` unless this node has diverged. */
  findRefusal(): DecoraftError | undefined {
    if (!this.hasDiverged) return undefined;
    const problem = `node ${this.#options.node.id} answers no calls, because ${this.divergence!.description}`;
    return createRefusal('Unavailable', `${problem}; retry on another node, or run \`decoraft status\``, {
      hasDiverged: true,
    });
  }

  /** @throws DecoraftError `Unavailable` if this node has diverged. */
  assertUsable(): void {
    const refusal = this.findRefusal();
    if (refusal) throw refusal;
  }

  /** Stops serving the state of this node, until a copy from another member replaces it. */
  #diverge({ description, index, rightIndex }: Omit<Divergence, 'isResolved'>): void {
    const { logger, node, onChange } = this.#options;
    this.divergence = { index, description, rightIndex, isResolved: false };
    this.noteReport(node.id, description);
    logger.log('error', `this node has diverged, and runs no calls itself: ${description}`, { index });
    onChange();
    this.#wake();
  }

  /** Declares this node's state right. The node must be the elected leader, and have read all earlier entries. */
  accept(): void {
    this.#check.accept();
    this.#resolve('continues with its own state, which an operator has accepted');
  }

  noteReport(member: string, description: string): void {
    this.report = `node ${getNodeName(member)} had diverged: ${description}`;
  }

  noteUnrepeatable(index: number): void {
    this.unrepeatableIndex = Math.max(this.unrepeatableIndex, index);
  }

  #resolve(how: string): void {
    const { logger, node, onChange } = this.#options;
    this.divergence = { ...this.divergence!, isResolved: true };
    this.noteUnrepeatable(node.replica.appliedIndex);
    logger.log('warn', `this node ${how}`, { index: node.replica.appliedIndex });
    onChange();
  }

  #update(): void {
    const { difference, equalIndex: rightIndex } = this.#check;
    if (difference && !this.hasDiverged) {
      this.#diverge({ index: difference.index, description: describeDifferingCalls(difference), rightIndex });
      this.#options.onDiverged(difference);
    }
    this.#wake();
  }

  #wake(): void {
    this.#progress?.resolve();
    this.#progress = undefined;
  }
}
