import { assertInvariant } from '../../base/index.js';
import type { AppendBatch, LogStore, Message, Raft, Ready } from '../../raft/index.js';
import type { PeerMessenger } from '../peers/peers.js';
import type { Quiescence } from '../peers/quiescence.js';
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
  readonly transfers: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly quiescence: Quiescence | undefined;
  /** Updates role, leader and term. Called with every `Ready`, before its entries are applied. */
  readonly updateState: (ready: Ready) => void;
  /** Stops the node after a fatal error. */
  readonly fail: (error: unknown) => void;
}

/**
 * Drives the Raft core: input → step → ready → { persist ∥ send } → advance → apply → reply. Only this class
 * defines that order.
 */
export class ReadyLoop {
  readonly #options: RaftNodeOptions;
  readonly #parts: ReadyLoopParts;
  readonly #writes: WriteQueue;
  #isTurnScheduled = false;
  #stopped = false;

  constructor(options: RaftNodeOptions, parts: ReadyLoopParts) {
    this.#options = options;
    this.#parts = parts;
    this.#writes = new WriteQueue(
      options.log,
      (write) => this.#guard(() => this.#durable(write)),
      parts.fail,
    );
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Passes input to the Raft core and schedules a turn to process its output, if there is any. */
  input(act: () => void): void {
    if (this.#stopped) return;
    this.#guard(act);
    this.turnSoon();
  }

  /**
   * Schedules a turn if there is work, so call it after adding the work. An empty turn would cost a wake-up.
   */
  turnSoon(): void {
    if (this.#isTurnScheduled || this.#stopped || !this.#hasWork) return;
    this.#isTurnScheduled = true;
    this.#options.ports.soon(() => {
      this.#isTurnScheduled = false;
      this.#guard(() => this.#turn());
    });
  }

  /**
   * Passes all input since the last turn to the core together, and sends and persists its output together.
   */
  #turn(): void {
    if (this.#stopped) return;
    const { settings, shared } = this.#options;
    const { applyLoop, proposals, quiescence, raft, reads, updateState } = this.#parts;
    if (proposals.hasQueued) proposals.flush(raft);
    // Leases are measured in ticks, so count the elapsed ticks before any read relies on a lease.
    if (settings.leaseReads) shared.ticker.catchUp();
    if (reads.hasQueued) reads.flush();
    quiescence?.check();
    if (!raft.hasReady()) return;
    const ready = raft.ready();
    this.#send(ready.messages);
    this.#persist(ready);
    updateState(ready);
    applyLoop.apply(ready.committedEntries);
    reads.confirm(ready.readStates);
    this.turnSoon();
  }

  get #hasWork(): boolean {
    const { proposals, quiescence, raft, reads } = this.#parts;
    return quiescence !== undefined || proposals.hasQueued || reads.hasQueued || raft.hasReady();
  }

  #send(messages: readonly Message[]): void {
    const { peers, transfers } = this.#parts;
    for (const message of messages) {
      if (message.kind === 'install-snapshot-request') transfers.send(message);
      else peers.send(message);
    }
  }

  #persist(ready: Ready): void {
    const snapshot = this.#parts.receiver.takeReceived(ready.snapshot);
    this.#writes.add({ ready, batch: { entries: ready.entries, hardState: ready.hardState, snapshot } });
  }

  #durable({ batch, ready }: PendingWrite): void {
    if (this.#stopped) return;
    this.#parts.raft.advance(ready);
    if (batch.snapshot) this.#parts.applyLoop.restore(batch.snapshot);
    this.#send(ready.responses);
    this.turnSoon();
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#parts.fail(error);
    }
  }
}

/** A `Ready` being written to disk. */
export interface PendingWrite {
  readonly ready: Ready;
  /** The part of `ready` to write. */
  readonly batch: AppendBatch;
}

/**
 * Writes the core's output to disk, in order. A `Ready` with nothing to write still waits for earlier ones,
 * because its responses may acknowledge their entries.
 */
export class WriteQueue {
  readonly #log: LogStore;
  readonly #durable: (write: PendingWrite) => void;
  readonly #failed: (error: unknown) => void;
  readonly #writing: PendingWrite[] = [];

  /**
   * @param durable Called in order for each `Ready`, including those with nothing to write. Must not throw.
   * @param failed Called if the disk has failed. Writes in progress will not become durable.
   */
  constructor(log: LogStore, durable: (write: PendingWrite) => void, failed: (error: unknown) => void) {
    this.#log = log;
    this.#durable = durable;
    this.#failed = failed;
  }

  add(write: PendingWrite): void {
    this.#writing.push(write);
    if (isEmpty(write)) {
      if (this.#writing[0] === write) this.#advance(write);
      return;
    }
    // The disk works while this turn applies entries.
    this.#log.append(write.batch, true).then(
      () => this.#advance(write),
      (error: unknown) => this.#failed(error),
    );
  }

  /** Completes `written` and the following writes that have nothing to write. */
  #advance(written: PendingWrite): void {
    assertInvariant(
      this.#writing[0] === written,
      'writes become durable in the order in which they were made',
    );
    do {
      const write = this.#writing.shift();
      if (write) this.#durable(write);
    } while (this.#writing[0] && isEmpty(this.#writing[0]));
  }
}

function isEmpty({ batch }: PendingWrite): boolean {
  return batch.entries.length === 0 && !batch.hardState && !batch.snapshot;
}
