import {
  type Configuration,
  type Entry,
  type Message,
  type NodeId,
  Raft,
  type RaftOptions,
  type RaftStatus,
  type ReadState,
  type Ready,
  type SnapshotMetadata,
} from '../../../../src/toolkit/raft/index.js';
import { type Image, Machine } from './machine.js';
import { type Disk, EMPTY_DISK, MemoryLog } from './memory-log.js';

export interface ServerOptions extends Omit<RaftOptions, 'id' | 'log' | 'hardState'> {
  /** If true, committed entries wait for {@link Server.finishApply}. */
  readonly delayedApply?: boolean;
}

/** The data of all snapshots ever taken, which drivers transfer separately. */
export type Snapshots = Map<string, Image>;

const getName = ({ index, term }: SnapshotMetadata): string => `${index}/${term}`;

/**
 * A core with a disk and a state machine, driven manually: each step of handling a ready is a separate call.
 */
export class Server {
  readonly id: NodeId;
  #options: ServerOptions;
  readonly #snapshots: Snapshots;
  raft: Raft;
  log: MemoryLog;
  machine: Machine;
  /** Readies taken but not durable yet, oldest first. */
  writing: Ready[] = [];
  /** With `delayedApply`: entries handed out but not applied yet, oldest first. */
  applying: (readonly Entry[])[] = [];
  reads: ReadState[] = [];
  /** Increases with every crash. */
  incarnation = 0;

  constructor(
    id: NodeId,
    options: ServerOptions,
    disk: Disk = EMPTY_DISK,
    snapshots: Snapshots = new Map<string, Image>(),
  ) {
    this.id = id;
    this.#options = options;
    this.#snapshots = snapshots;
    if (disk.snapshot) snapshots.set(getName(disk.snapshot), disk.snapshot);
    this.log = new MemoryLog(disk);
    this.machine = new Machine(options.configuration, disk.snapshot);
    this.raft = this.#start();
  }

  get options(): ServerOptions {
    return this.#options;
  }

  /** All applied entries, including those of the snapshot from which the state machine was restored. */
  get applied(): readonly Entry[] {
    return this.machine.entries;
  }

  get configuration(): Configuration {
    return this.status.configuration;
  }

  get status(): RaftStatus {
    return this.raft.status();
  }

  /** Whether anything is ready, being written or being applied. */
  get isBusy(): boolean {
    return this.raft.hasReady() || this.writing.length > 0 || this.applying.length > 0;
  }

  /** Takes a ready, starts its write, applies its entries and returns it. The caller sends its `messages`. */
  take(): Ready {
    const ready = this.raft.ready();
    this.reads.push(...ready.readStates);
    this.#write(ready);
    if (ready.committedEntries.length === 0) return ready;
    if (this.#options.delayedApply === true) this.applying.push(ready.committedEntries);
    else this.#apply(ready.committedEntries);
    return ready;
  }

  /** Makes the oldest write durable. Returns the messages that may be sent now. */
  finishWrite(): readonly Message[] {
    const ready = this.writing.shift();
    if (!ready) throw new Error(`${this.id} writes nothing`);
    this.log.flush();
    this.raft.advance(ready);
    if (ready.snapshot) this.raft.applied(this.#restore(ready.snapshot).index);
    return ready.responses;
  }

  /** With `delayedApply`: applies the oldest entries handed out. */
  finishApply(): void {
    const entries = this.applying.shift();
    if (!entries) throw new Error(`${this.id} applies nothing`);
    // A snapshot may have overtaken them.
    const { index } = this.machine.state;
    this.#apply(entries.filter((entry) => entry.index > index));
  }

  /** Takes a snapshot of the applied state, up to `at`. */
  snapshot(at: number = this.machine.state.index): Image {
    const snapshot = this.machine.snapshot(at);
    this.#snapshots.set(getName(snapshot), snapshot);
    this.log.saveSnapshot(snapshot);
    return snapshot;
  }

  /**
   * Drops entries up to `through`. By default, takes a snapshot first and drops everything that it covers.
   */
  compact(through: number = this.snapshot().index): void {
    this.log.compact(through);
  }

  /**
   * Loses everything that is not on disk, and restarts.
   *
   * @param finished Number of writes in flight that still reached the disk unnoticed.
   * @param options Options that change.
   */
  crash(finished = 0, options: Partial<ServerOptions> = {}): void {
    for (let write = 0; write < finished; write++) this.log.flush();
    this.#options = { ...this.#options, ...options };
    this.log = new MemoryLog(this.log.disk);
    this.machine = new Machine(this.#options.configuration, this.log.disk.snapshot);
    this.writing = [];
    this.applying = [];
    this.reads = [];
    this.incarnation++;
    this.raft = this.#start();
  }

  /** Crashes and restarts from an older copy of its disk. */
  restoreDisk(copy: Disk): void {
    this.log = new MemoryLog(copy);
    this.crash();
  }

  #start(): Raft {
    const { configuration, index } = this.machine.state;
    const { hardState } = this.log.disk;
    return new Raft({
      ...this.#options,
      id: this.id,
      log: this.log,
      hardState,
      configuration,
      applied: index,
    });
  }

  #apply(entries: readonly Entry[]): void {
    this.machine.apply(entries);
    const last = entries.at(-1);
    if (last) this.raft.applied(last.index);
  }

  #write(ready: Ready): void {
    const { entries, hardState, snapshot } = ready;
    this.log.append({
      entries,
      ...(hardState && { hardState }),
      ...(snapshot && { snapshot: this.#getData(snapshot) }),
    });
    this.writing.push(ready);
  }

  #restore(metadata: SnapshotMetadata): Image {
    const image = this.#getData(metadata);
    this.machine.restore(image);
    return image;
  }

  /** The snapshot data that the driver received separately. A test may also put it into the message. */
  #getData(metadata: SnapshotMetadata | Image): Image {
    if ('data' in metadata) return metadata;
    const known = this.#snapshots.get(getName(metadata));
    if (!known) throw new Error(`there is no snapshot at ${getName(metadata)}`);
    return { ...known, ...metadata };
  }
}
