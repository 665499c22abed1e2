import { assertInvariant } from '../../base/index.js';
import type { AppendBatch, Entry, Message, Raft, Ready } from '../../raft/index.js';
import type { Containment } from '../containment/containment.js';
import type { WriteCounts } from '../health/disk-delays.js';
import type { PeerMessenger } from '../peers/peers.js';
import type { SnapshotReceiver, SnapshotSender } from '../snapshots/snapshot-transfer.js';
import type { ApplyLoop } from './apply-loop.js';
import type { LinearizableReads } from './linearizable-reads.js';
import type { RaftNodeOptions } from './node-options.js';
import type { PendingProposals } from './pending-proposals.js';

export interface ReadyLoopParts {
  readonly raft: Raft;
  readonly peers: PeerMessenger;
  readonly proposals: PendingProposals;
  readonly reads: LinearizableReads;
  readonly applyLoop: ApplyLoop;
  readonly containment: Pick<Containment, 'willAppend'>;
  readonly transfers: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly writeCounts: WriteCounts;
  /** Updates role, leader and term. Called with every `Ready`, before its entries are applied. */
  readonly updateState: (ready: Ready) => void;
  /** Stops the node after a fatal error. */
  readonly fail: (error: unknown) => void;
}

/** A `Ready` on its way to the disk. */
interface PendingWrite extends Pick<AppendBatch, 'snapshot'> {
  readonly ready: Ready;
  readonly isEmpty: boolean;
}

const isNotice = (message: Message): boolean =>
  message.kind === 'append-request' && message.entries.length === 0;
const isConfiguration = ({ kind }: Entry): boolean => kind === 'configuration';

/**
 * Drives the Raft core: input → step → ready → { persist ∥ send } → advance → apply → reply. Only this class
 * defines that order.
 */
export class ReadyLoop {
  readonly #options: RaftNodeOptions;
  readonly #parts: ReadyLoopParts;
  /** The oldest first. */
  readonly #writes: PendingWrite[] = [];
  /** Stays set while `#turn` runs, because `#turn` checks for further work at its end. */
  #isTurnScheduled = false;
  #stopped = false;

  constructor(options: RaftNodeOptions, parts: ReadyLoopParts) {
    this.#options = options;
    this.#parts = parts;
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Passes input to the Raft core, and schedules a turn of this loop to process any output. */
  input(act: () => void): void {
    if (this.#stopped) return;
    try {
      act();
    } catch (error) {
      this.#parts.fail(error);
    }
    this.turnSoon();
  }

  /** Schedules a turn only if there is work, to save an empty wake-up. So call it after adding the work. */
  turnSoon(): void {
    if (this.#isTurnScheduled || this.#stopped) return;
    const { proposals, raft, reads } = this.#parts;
    this.#isTurnScheduled = proposals.hasQueued || reads.hasQueued || raft.hasReady();
    if (this.#isTurnScheduled) this.#options.ports.soon(this.#turn);
  }

  /** Passes all input since the last turn to the core, and sends and persists the output as one batch. */
  readonly #turn = (): void => {
    if (this.#stopped) return;
    const { applyLoop, containment, fail, reads, updateState } = this.#parts;
    try {
      const ready = this.#takeReady();
      if (!ready) return;
      containment.willAppend(ready.entries);
      const notices = this.#sendAllButNotices(ready);
      this.#persist(ready);
      updateState(ready);
      applyLoop.apply(ready.committedEntries);
      if (notices) this.#send(notices);
      reads.confirm(ready.readStates);
    } catch (error) {
      fail(error);
    } finally {
      this.#isTurnScheduled = false;
    }
    this.turnSoon();
  };

  #takeReady(): Ready | undefined {
    const { settings, shared } = this.#options;
    const { proposals, raft, reads } = this.#parts;
    // Leases are measured in ticks, so count the elapsed ticks before any read relies on a lease.
    if (settings.leaseReads) shared.ticker.catchUp();
    if (proposals.hasQueued) proposals.flush(raft);
    if (reads.hasQueued) reads.flush();
    return raft.hasReady() ? raft.ready() : undefined;
  }

  /**
   * Sends the messages, but returns the *notices*: AppendRequests with only a commit index. Sent after this
   * node has applied the entries, a notice also lets the follower apply them. Nothing is held back at a
   * change of members, because a removed member is unreachable once the change is applied.
   */
  #sendAllButNotices({ committedEntries, messages }: Ready): readonly Message[] | undefined {
    if (committedEntries.length === 0 || !messages.some(isNotice) || committedEntries.some(isConfiguration)) {
      this.#send(messages);
      return undefined;
    }
    this.#send(messages.filter((message) => !isNotice(message)));
    return messages.filter(isNotice);
  }

  #send(messages: readonly Message[]): void {
    const { peers, transfers } = this.#parts;
    for (const message of messages) {
      if (message.kind === 'install-snapshot-request') transfers.send(message);
      else peers.send(message);
    }
  }

  /** A `Ready` with nothing to write still waits for earlier ones: its responses may acknowledge their entries. */
  #persist(ready: Ready): void {
    const { entries, hardState } = ready;
    const snapshot = this.#parts.receiver.takeReceived(ready.snapshot);
    const write = { ready, snapshot, isEmpty: entries.length === 0 && !hardState && !snapshot };
    this.#writes.push(write);
    if (!write.isEmpty) {
      this.#parts.writeCounts.begun++;
      // The disk works while this turn applies entries.
      const appending = this.#options.log.append({ entries, hardState, snapshot }, true);
      appending.then(() => this.input(() => this.#advance(write)), this.#parts.fail);
    } else if (this.#writes[0] === write) this.#advance(write);
  }

  /** Reports `written` and the empty writes after it to the core as durable, and sends their responses. */
  #advance(written: PendingWrite): void {
    assertInvariant(
      this.#writes[0] === written,
      'writes become durable in the order in which they were made',
    );
    if (!written.isEmpty) this.#parts.writeCounts.finished++;
    do {
      const { ready, snapshot } = this.#writes.shift()!;
      this.#parts.raft.advance(ready);
      if (snapshot) this.#parts.applyLoop.restore(snapshot);
      this.#send(ready.responses);
    } while (this.#writes[0]?.isEmpty && !this.#stopped);
  }
}
