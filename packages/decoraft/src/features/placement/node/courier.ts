import { backoff, DecoraftError, getErrorMessage, sleep, type Wait } from '../../../toolkit/base/index.js';
import type { Duty, RaftNode } from '../../../toolkit/host/index.js';
import {
  type Finding,
  type DeliverProposal,
  encodeProposal,
  type Lane,
  MAX_PART_BYTES,
  type Receipt,
  type SplitProposal,
} from '../../../toolkit/protocol/index.js';
import { decodeValue } from '../../../toolkit/rpc/index.js';
import type { GroupStatus } from '../../../toolkit/server/index.js';
import { DELIVER_METHOD, isSessionItem, Split } from '../../split/index.js';
import type { ClusterView } from './cluster-view.js';

/** The limits of one delivery, which is one entry of the receiver. */
const MAX_PARTS = 1_024;
const MAX_BYTES = 2 * MAX_PART_BYTES;
const TIMEOUT_MS = 5_000;
const BACKOFF = { baseMs: 20, maxMs: 1_000 } as const;
/**
 * The pause after a delivery of sessions, during which the next ones gather. Every session enters every part, and each
 * delivery is an entry in both groups. Without the pause, that work would grow with all visits on each node.
 */
const SESSIONS_PAUSE_MS = 50;
/** The child takes all parts, but its split cannot finish yet. */
const OTHER_RELEASES = 'it runs other releases of the entities';

/** The attempts to empty the queue of one lane. */
interface Attempts {
  /** Why the last attempt did not get through; `undefined` if it did. */
  problem: string | undefined;
}

/**
 * While this node leads a split group, carries the items in its queues to the leaders of its neighbours. Has
 * no state that matters: receivers drop repeated parts, so several leaders may deliver the same ones.
 */
export class Courier implements Duty {
  readonly #group: GroupStatus;
  readonly #view: ClusterView;
  /** By neighbour and lane. */
  readonly #runs = new Map<string, Attempts>();
  #isFollowingTable = false;

  constructor(group: GroupStatus, view: ClusterView) {
    this.#group = group;
    this.#view = view;
  }

  applied(): void {
    this.#deliverAll();
  }

  waits(): readonly Wait[] {
    return [...this.#runs].flatMap(([key, { problem }]) =>
      problem === undefined ? [] : { what: `a delivery to the group ${key}`, details: problem },
    );
  }

  findProblems(): readonly Finding[] {
    return this.waits().map(({ details, what }) => ({
      code: 'part-waits',
      subject: what,
      message: `${what} fails: ${details}`,
    }));
  }

  /** Must be called in each round of placement: the table also changes while this group applies nothing. */
  followTable(): void {
    this.#deliverAll();
    const node = this.#leader;
    if (!node || this.#isFollowingTable) return;
    const task = this.#findTask(node);
    if (!task) return;
    this.#isFollowingTable = true;
    void task()
      .catch((thrown: unknown) => this.#log('could not follow a split in the table', thrown))
      .finally(() => (this.#isFollowingTable = false));
  }

  get #leader(): RaftNode | undefined {
    const node = this.#group.servingNode;
    return node?.isLeader && !node.snapshots.whenRestored() && !this.#view.closed.aborted ? node : undefined;
  }

  /** Starts a split that the table lists, or reports that this group has received its slots. */
  #findTask(node: RaftNode): (() => Promise<unknown>) | undefined {
    const { group } = this.#group;
    const { machines } = node.replica;
    const split = node.replica.get(Split);
    const { unfinishedSplits } = this.#view.table;
    if (!split.isReady || machines.activations.semanticsVersion === undefined) return undefined;
    if (unfinishedSplits.some(({ name }) => name === group))
      return async () => (await this.#view.connectToTable()).finishSplit(group);
    // The table lists the two children of `main` in the order in which they must receive their slots.
    const child = unfinishedSplits.find((other) => other.split.parent === group);
    if (!child || split.findLink(child.name)) return undefined;
    return () => propose(node, { kind: 'split.start', group: child.name, from: child.split.from });
  }

  #deliverAll(): void {
    const split = this.#leader?.replica.get(Split);
    for (const { group, lane } of split?.state.links ?? []) {
      const key = `${group} (${lane})`;
      if (this.#runs.has(key) || !this.#hasWork(group, lane)) continue;
      const run = { problem: undefined };
      this.#runs.set(key, run);
      void this.#keepDelivering(group, lane, run, () => this.#runs.delete(key));
    }
  }

  /** An empty delivery is work too: some confirmations add parts to an empty queue. */
  #hasWork(group: string, lane: Lane): boolean {
    const split = this.#leader?.replica.get(Split);
    const { isOutdated = false, outgoing = [] } = split?.findLink(group, lane) ?? {};
    return outgoing.length > 0 || isOutdated || split?.state.copy?.child.group === group;
  }

  /** Never rejects. @param onEnded Called in the turn that has found the queue empty. */
  async #keepDelivering(group: string, lane: Lane, run: Attempts, onEnded: () => void): Promise<void> {
    const { clock, random } = this.#group.ports;
    // The apply loop must not be entered again.
    await Promise.resolve();
    for (let failures = 0; this.#hasWork(group, lane);) {
      try {
        // A receiver that waits would log each attempt in full. One with other releases needs the settings in the queue.
        const isRefused = failures > 1 && run.problem !== OTHER_RELEASES;
        run.problem = await this.#deliver(group, lane, isRefused ? 1 : MAX_PARTS);
      } catch (thrown) {
        run.problem = getErrorMessage(thrown);
        this.#log(`could not deliver to the group ${group}`, thrown);
      }
      if (run.problem === undefined) failures = 0;
      else await sleep(clock, backoff(failures++, BACKOFF, random), this.#view.closed);
    }
    onEnded();
  }

  /** @returns The reason, if there was no progress. */
  async #deliver(group: string, lane: Lane, maxParts: number): Promise<string | undefined> {
    const node = this.#leader!;
    const { outgoing = [] } = node.replica.get(Split).findLink(group, lane) ?? {};
    let bytes = 0;
    const parts = outgoing.slice(0, maxParts).filter((part) => (bytes += part.bytes.length) <= MAX_BYTES);
    const delivery: DeliverProposal = { kind: 'split.deliver', group: this.#group.group, lane, parts };
    const request = encodeProposal(delivery);
    const response = await this.#view.callLeader(group, DELIVER_METHOD, request, TIMEOUT_MS);
    const { tables, through, waitsFor } = decodeValue(response) as Receipt;
    if (parts[0] && through < parts[0].number) return `it waits for ${waitsFor}`;
    await propose(node, { kind: 'split.confirm', group, lane, through, tables });
    // The confirmation has removed the delivered parts from `outgoing`, and may have added the hand-over of a split.
    const mayPause = parts.length > 0 && outgoing.length < MAX_PARTS;
    if (mayPause && [...parts, ...outgoing].every(isSessionItem))
      await sleep(this.#group.ports.clock, SESSIONS_PAUSE_MS, this.#view.closed);
    const { copy } = node.replica.get(Split).state;
    const isCopied = copy?.child.group === group && copy.hasBegun && !copy.cursor;
    return isCopied && tables !== node.replica.get(Split).tables ? OTHER_RELEASES : undefined;
  }

  #log(message: string, thrown: unknown): void {
    this.#group.ports.logger.log('debug', `${message}; retrying`, { reason: getErrorMessage(thrown) });
  }
}

async function propose(node: RaftNode, proposal: SplitProposal): Promise<void> {
  const { outcome } = await node.proposer.proposeOwn(proposal);
  if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
}
