import {
  type Clock,
  type CreateRowDatabase,
  DecoraftError,
  DurationHistogram,
  getErrorMessage,
  hasCode,
  type Logger,
  type RowCheckpoint,
  Semaphore,
} from '../../base/index.js';
import type {
  AppendBatch,
  Entry,
  HardState,
  IncomingSnapshot,
  Index,
  SnapshotDescription,
  SnapshotMetadata,
  StoredSnapshot,
  Term,
} from '../../raft/index.js';
import { type DirectoryLock, type Disk, isDiskFull } from '../disk.js';
import { isCorrupted, toStorageError } from '../errors.js';
import type { LogHistory } from '../log-history.js';
import { type Metadata, type PurgeRecord, writeMetadata } from '../metadata.js';
import type { RowDirectory } from '../rows/row-directory.js';
import { wrapIncomingSnapshot } from '../snapshots/incoming-snapshot.js';
import { SnapshotSourceFailed } from '../snapshots/snapshot-file.js';
import type { SnapshotFiles } from '../snapshots/snapshot-store.js';
import type { DiskUsage, LogOwner, LogStatistics, LogStoreWithStatistics, VolumeSpace } from '../storage.js';
import { type LogBase, type LogChange, toLogChange } from './log-change.js';
import type { LogView } from './log-view.js';
import { encodeChange, encodedChangeBytes, RecordBuffer } from './record.js';
import type { SegmentWriter } from './segment-writer.js';

/** Maximum size of a batch with several changes, to limit how much is read back at once. One change may be larger. */
const MAX_SHARED_BYTES = 1 << 20;

export interface DurableLogParts {
  readonly directory: string;
  readonly metadata: Metadata;
  readonly view: LogView;
  readonly segments: SegmentWriter;
  readonly snapshots: SnapshotFiles;
  readonly rows: RowDirectory;
  readonly lock: DirectoryLock;
  /** Ends the operations that wait for a file descriptor. */
  readonly retries: AbortController;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly disk: Disk;
  /** Maximum memory for cached entries. */
  readonly cacheBytes: number;
}

/**
 * Cache size for the entries that the caller has passed to `release`. Small, so that they die in V8's young
 * generation: a full cache of old buffers causes a major garbage collection every 20,000 commands.
 */
const RELEASED_CACHE_BYTES = 256 << 10;
/** The next record holds `front`, after `opening` if it begins a segment. `rest` goes into later records. */
interface Placement {
  readonly front: CommitBatch;
  readonly opening?: LogChange | undefined;
  readonly rest?: CommitBatch | undefined;
}

const MAX_BATCH_BYTES = 1 << 30;
const TOO_LARGE = `the batch exceeds the limit of ${MAX_BATCH_BYTES} bytes; split it`;

/**
 * The durable log. Appends are visible immediately in a memory view and queued for the disk. While one flush
 * is running the queue grows, and the next flush writes all of it (group commit).
 */
export class DurableLog implements LogStoreWithStatistics, LogHistory {
  installCount = 0;
  readonly #parts: DurableLogParts;
  #metadata: Metadata;
  /** Must be idle before the lock is released. */
  readonly #metadataWrites = new Semaphore(1);
  /** Whether the next record begins a segment, although the active one has room. */
  #endsSegment = false;
  readonly #queue = new CommitQueue();
  /** Beginning, last index and hard state of the changes written to segments so far. */
  #writtenBeginning: LogBase;
  #writtenIndex: number;
  #writtenState: HardState;
  #flushing: Promise<void> | undefined;
  /** Resolves when all pending snapshots are saved. Never rejects. */
  #saving: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  #failure: DecoraftError | undefined;
  readonly #flushDuration = new DurationHistogram();
  #lastFlushMs = 0;
  #flushStartedMs: number | undefined;
  #measuring: Promise<DiskUsage> | undefined;
  #fdatasyncs = 0;
  #appendedEntries = 0;
  #appendedBytes = 0;

  constructor(parts: DurableLogParts) {
    this.#metadata = parts.metadata;
    this.#parts = parts;
    this.#writtenBeginning = parts.view.beginning();
    this.#writtenIndex = parts.view.lastIndex();
    this.#writtenState = parts.view.hardState();
  }

  get owner(): LogOwner {
    return this.#metadata.owner;
  }

  updateOwner(update: Omit<LogOwner, 'nodeId'>): Promise<void> {
    return this.#updateMetadata({ owner: { nodeId: this.owner.nodeId, ...update } });
  }

  async #updateMetadata(update: Partial<Metadata>): Promise<void> {
    const { directory, disk } = this.#parts;
    if (this.#closing) throw new DecoraftError('Unavailable', 'the log is closed');
    try {
      await this.#metadataWrites.run(async () => {
        const metadata = { ...this.#metadata, ...update };
        await writeMetadata(disk, directory, metadata);
        this.#metadata = metadata;
      });
    } catch (error) {
      throw toStorageError(error, `could not write to ${directory}`);
    }
  }

  get directory(): string {
    return this.#parts.directory;
  }

  get diskId(): number {
    return this.#metadata.salt;
  }

  firstIndex(): Index {
    return this.#parts.view.firstIndex();
  }

  lastIndex(): Index {
    return this.#parts.view.lastIndex();
  }

  term(index: Index): Term | undefined {
    return this.#parts.view.term(index);
  }

  entries(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    try {
      return this.#parts.view.entries(from, to, maxBytes);
    } catch (error) {
      throw error instanceof RangeError ? error : this.#fail(error, 'reading');
    }
  }

  hardState(): HardState {
    return this.#parts.view.hardState();
  }

  snapshot(): SnapshotMetadata | undefined {
    return this.#parts.view.snapshot();
  }

  statistics(): LogStatistics {
    return {
      fdatasyncs: this.#fdatasyncs,
      flushDuration: this.#flushDuration,
      flushingMs: this.#flushingMs,
      appendedEntries: this.#appendedEntries,
      appendedBytes: this.#appendedBytes,
      cachedBytes: this.#parts.view.cachedBytes,
    };
  }

  /** Callers share a pending measurement: on a disk that hangs, each would block another thread. */
  async measureUsage(): Promise<DiskUsage | undefined> {
    const { directory, disk, snapshots } = this.#parts;
    const usage = await (this.#measuring ??= disk
      .measureUsage?.(directory)
      .finally(() => (this.#measuring = undefined)));
    return usage && { ...usage, snapshotBytes: usage.snapshotBytes + snapshots.rowBytes };
  }

  async measureSpace(): Promise<VolumeSpace | undefined> {
    return this.#parts.disk.measureSpace?.(this.#parts.directory);
  }

  loadRowEngine(): Promise<CreateRowDatabase> {
    this.#parts.rows.getFlushMs = () => this.#lastFlushMs;
    return this.#parts.rows.loadEngine();
  }

  get #flushingMs(): number {
    const startedMs = this.#flushStartedMs;
    return startedMs === undefined || this.#failure ? 0 : this.#parts.clock.monotonicMs() - startedMs;
  }

  append(batch: AppendBatch, isLastOfTurn = false): Promise<void> {
    const { view } = this.#parts;
    const change = toLogChange(batch, view);
    const bytes = encodedChangeBytes(change);
    const isTooLarge = bytes > MAX_BATCH_BYTES;
    const rejection = this.#getRejection(
      isTooLarge
        ? TOO_LARGE
        : (view.getBatchProblem(batch) ?? this.#parts.snapshots.getInstallProblem(batch)),
    );
    if (rejection) return Promise.reject(rejection);
    view.apply(change);
    if (batch.snapshot) {
      view.showSnapshot(batch.snapshot);
      this.installCount += 1;
    }
    return this.#enqueue(change, bytes, batch.snapshot, isLastOfTurn);
  }

  release(through: Index): void {
    this.#evict(RELEASED_CACHE_BYTES, through);
  }

  async saveSnapshot(
    metadata: SnapshotMetadata,
    chunks: AsyncIterable<Uint8Array>,
    rows?: RowCheckpoint,
  ): Promise<void> {
    const { view } = this.#parts;
    const rejection = this.#getRejection(view.getSnapshotProblem(metadata));
    if (rejection) throw rejection;
    const saved = this.#save(metadata, chunks, rows);
    // Drop the results of `allSettled`, or the chain would keep the results of all earlier calls in memory.
    this.#saving = Promise.allSettled([this.#saving, saved]).then(() => undefined);
    return saved;
  }

  async receiveSnapshot(snapshot: SnapshotDescription): Promise<IncomingSnapshot> {
    const incoming = await this.#runIncoming(() => this.#parts.snapshots.receive(snapshot));
    return wrapIncomingSnapshot(incoming, (work) => this.#runIncoming(work));
  }

  async readSnapshot(): Promise<StoredSnapshot | undefined> {
    const rejection = this.#getRejection();
    if (rejection) throw rejection;
    const { directory, snapshots, view } = this.#parts;
    const shown = view.snapshot();
    // The visible snapshot may not be durable yet.
    await this.#queue.snapshotsDurable?.promise;
    try {
      const snapshot = await snapshots.read(view.beginning().index);
      // The newest snapshot is damaged and was replaced by an older one.
      if (view.snapshot() === shown && snapshot?.index !== shown?.index) view.showSnapshot(snapshot);
      return snapshot;
    } catch (error) {
      throw toStorageError(error, `could not read the snapshot in ${directory}`);
    }
  }

  abandonSnapshots<Result>(
    salvage: (chunks: AsyncIterable<Uint8Array>) => Promise<Result>,
  ): Promise<Result | undefined> {
    this.#parts.view.showSnapshot(undefined);
    return this.#parts.snapshots.abandon(salvage);
  }

  compact(through: Index): Promise<void> {
    const { view } = this.#parts;
    const rejection = this.#getRejection(view.getCompactionProblem(through));
    if (rejection) return Promise.reject(rejection);
    const change = view.createCompaction(through);
    if (!change) return Promise.resolve();
    view.apply(change);
    const bytes = encodedChangeBytes(change);
    return this.#enqueue(change, bytes);
  }

  get history(): LogHistory {
    return this;
  }

  get lastPurge(): PurgeRecord {
    return this.#metadata.lastPurge;
  }

  get rowsSinceMs(): number {
    return this.#parts.rows.begunMs;
  }

  get hasOldReaders(): boolean {
    return this.#parts.snapshots.hasOldReaders;
  }

  async beginSegment(): Promise<void> {
    await this.#queue.allDurable?.promise;
    // Switch only once the next segment exists. Otherwise, on a full disk, commands would wait for that
    // segment although the active one has room.
    await this.#parts.segments.whenPrepared();
    this.#endsSegment = true;
    await this.append({ entries: [], hardState: this.hardState() });
  }

  outdateSnapshot(): void {
    this.#parts.snapshots.outdate();
  }

  async finishPurge(record: PurgeRecord): Promise<void> {
    const { directory, segments, snapshots } = this.#parts;
    // Wait for pending writes: a compaction only frees its segments when its record is durable.
    await this.#queue.allDurable?.promise;
    const rejection = this.#getRejection();
    if (rejection) throw rejection;
    try {
      await Promise.all([segments.removeFreed(), snapshots.removeOutdated()]);
    } catch (error) {
      throw toStorageError(error, `could not delete the old files in ${directory}`);
    }
    await this.#updateMetadata({ lastPurge: record });
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** The error for a call that must be rejected: the log failed or is closed, or there is a `problem`. */
  #getRejection(problem?: string): DecoraftError | undefined {
    if (this.#failure) return this.#failure;
    if (this.#closing) {
      return new DecoraftError('Unavailable', `the log in ${this.#parts.directory} is closed`);
    }
    return problem === undefined ? undefined : new DecoraftError('InvalidArgument', problem);
  }

  #enqueue(change: LogChange, bytes: number, snapshot?: SnapshotMetadata, startsNow = false): Promise<void> {
    const durable = this.#queue.add(change, bytes, snapshot);
    this.#flushing ??= this.#flush(startsNow);
    return durable;
  }

  async #save(
    metadata: SnapshotMetadata,
    chunks: AsyncIterable<Uint8Array>,
    rows?: RowCheckpoint,
  ): Promise<void> {
    const { snapshots, view } = this.#parts;
    // After a crash, a snapshot is only valid if the log has its index and term.
    await this.#queue.allDurable?.promise;
    if (this.#failure) throw this.#failure;
    try {
      await snapshots.save(metadata, chunks, rows);
    } catch (error) {
      if (error instanceof SnapshotSourceFailed) throw error.cause;
      throw isDiskFull(error) || hasCode(error, 'Cancelled') ? error : this.#fail(error);
    }
    if (view.isNewer(metadata)) view.showSnapshot(metadata);
  }

  /** Runs a step of receiving a snapshot. Disk errors are final, as in other operations. */
  async #runIncoming<Result>(work: () => Promise<Result>): Promise<Result> {
    const rejection = this.#getRejection(undefined);
    if (rejection) throw rejection;
    try {
      return await work();
    } catch (error) {
      throw error instanceof DecoraftError ? error : this.#fail(error);
    }
  }

  async #flush(startsNow: boolean): Promise<void> {
    // Wait for a microtask, so that all appends of the current synchronous code share one flush.
    if (!startsNow) await Promise.resolve();
    try {
      for (let batch = this.#queue.begin(); batch; batch = this.#queue.begin()) {
        await this.#writeBatch(batch);
        this.#queue.finish();
        // This only removes old files, so no caller needs to wait for it.
        if (batch.snapshot) void this.#parts.snapshots.activate(batch.snapshot);
      }
      this.#evict();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#flushing = undefined;
    }
  }

  /** Evicts cached entries above `maxBytes`, but only durable ones that no pending change replaces. */
  #evict(maxBytes = this.#parts.cacheBytes, through = Infinity): void {
    const { view } = this.#parts;
    // After a failure, the queue no longer shows which entries are not on the disk.
    if (view.cachedBytes <= maxBytes || this.#failure) return;
    view.evict(maxBytes, Math.min(through, view.lastIndex(), this.#queue.lowestIndex - 1));
  }

  /** Writes a batch as one record, or as several if the current segment has no space for all of it. */
  async #writeBatch(batch: CommitBatch): Promise<void> {
    if (batch.bytes === 0) return;
    const { segments } = this.#parts;
    const fits = !this.#endsSegment && batch.bytes <= segments.remainingBytes();
    const { front, opening, rest }: Placement = fits ? { front: batch } : await this.#makeRoom(batch);
    this.#flushStartedMs = this.#parts.clock.monotonicMs();
    const written = segments.write(front, opening);
    // Encode the next batch and evict entries while the disk is busy, when that adds no latency.
    this.#queue.prepareNext();
    this.#evict();
    await written;
    this.#lastFlushMs = this.#flushingMs;
    this.#flushDuration.record(this.#lastFlushMs);
    this.#flushStartedMs = undefined;
    this.#trackWritten(front);
    if (rest) await this.#writeBatch(rest);
  }

  /** Starts a new segment if not even the first change of the batch fits. */
  async #makeRoom(batch: CommitBatch): Promise<Placement> {
    const { segments } = this.#parts;
    const isFull = batch.firstBytes > segments.remainingBytes();
    const opening = isFull || this.#endsSegment ? this.#opening() : undefined;
    this.#endsSegment = false;
    const openingBytes = opening ? encodedChangeBytes(opening) : 0;
    if (opening) await segments.rollOver(batch.firstBytes + openingBytes, this.#writtenIndex + 1, isFull);
    const [front, rest] = batch.split(segments.remainingBytes() - openingBytes);
    return { front, opening, rest };
  }

  /** Every segment starts with the log's beginning and the hard state, so that earlier segments can be removed. */
  #opening(): LogChange {
    const hardState = this.#writtenState;
    if (this.#writtenBeginning.index === 0) return { entries: [], hardState };
    return { beginning: { ...this.#writtenBeginning, keepsEntries: true }, entries: [], hardState };
  }

  #trackWritten({ dataBytes, effect, entryCount, hardState }: CommitBatch): void {
    this.#fdatasyncs++;
    this.#appendedEntries += entryCount;
    this.#appendedBytes += dataBytes;
    if (hardState) this.#writtenState = hardState;
    for (const { beginning, entries } of effect) {
      if (beginning) this.#writtenBeginning = beginning;
      if (beginning?.keepsEntries === false) this.#writtenIndex = beginning.index;
      this.#writtenIndex = entries.at(-1)?.index ?? this.#writtenIndex;
    }
  }

  /**
   * Stops the log after a failure. The content of the disk is unknown then, so nothing more is written and no
   * flush is retried. Damage found while reading keeps its `Corrupted` error.
   */
  #fail(error: unknown, doing: 'reading' | 'writing' = 'writing'): DecoraftError {
    if (this.#failure) return this.#failure;
    const { directory, logger } = this.#parts;
    const message =
      `${doing} the log in ${directory} failed: ${getErrorMessage(error)}; ` +
      `restart the process; opening the directory again recovers all acknowledged entries`;
    const failure = isCorrupted(error) ? error : new DecoraftError('DiskFailed', message, { cause: error });
    logger.log('error', failure.message, { directory });
    this.#failure = failure;
    this.#queue.fail(failure);
    return failure;
  }

  async #close(): Promise<void> {
    this.#parts.retries.abort();
    await this.#metadataWrites.run(() => Promise.resolve());
    const { lock, rows, segments, snapshots } = this.#parts;
    segments.stopWaiting();
    await this.#flushing;
    await this.#saving;
    await snapshots.close();
    await rows.close();
    try {
      await segments.close();
    } finally {
      await lock.release();
    }
  }
}

/**
 * Changes that one flush makes durable as a single record. A batch is encoded once it is next in line, and
 * later changes as they are added, while the previous flush is running.
 */
export class CommitBatch {
  /** Shared by all changes of the batch: one promise per change would be too expensive. */
  readonly durable: PromiseWithResolvers<void>;
  readonly #changes: LogChange[] = [];
  #bytes = 0;
  #record: RecordBuffer | undefined;
  #snapshot: SnapshotMetadata | undefined;
  #hardState: HardState | undefined;
  #lowestIndex = Infinity;
  #entryCount = 0;
  #dataBytes = 0;
  /** Whether the changes are only consecutive entries of one term, from `#first` to `#last`. */
  #isRun = true;
  #first: Entry | undefined;
  #last: Entry | undefined;

  constructor(durable = Promise.withResolvers<void>()) {
    this.durable = durable;
  }

  /** Encoded size of all changes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Encoded size of the first change, the minimum space that a segment must have. */
  get firstBytes(): number {
    const [first] = this.#changes;
    return first ? encodedChangeBytes(first) : 0;
  }

  /** The snapshot that the first change installs. Later changes never have one, so a batch installs at most one. */
  get snapshot(): SnapshotMetadata | undefined {
    return this.#snapshot;
  }

  /** The last hard state among the changes; `undefined` if there is none. */
  get hardState(): HardState | undefined {
    return this.#hardState;
  }

  /** The lowest index of all entries; infinite if there are none. */
  get lowestIndex(): number {
    return this.#lowestIndex;
  }

  get entryCount(): number {
    return this.#entryCount;
  }

  /** Bytes of data of all entries. */
  get dataBytes(): number {
    return this.#dataBytes;
  }

  get isEncoded(): boolean {
    return this.#record !== undefined;
  }

  /**
   * The effect of the changes on the log, for users that do not need every entry. If the changes are
   * consecutive entries of one term, as almost always, only the first and last are included.
   */
  get effect(): readonly LogChange[] {
    return this.#isRun && this.#first && this.#last
      ? [{ entries: [this.#first, this.#last] }]
      : this.#changes;
  }

  hasRoomFor(bytes: number, snapshot: SnapshotMetadata | undefined): boolean {
    return this.#changes.length === 0 || (!snapshot && this.#bytes + bytes <= MAX_SHARED_BYTES);
  }

  /**
   * @param bytes Encoded size of the change.
   * @param snapshot The durable snapshot that the change installs. Takes effect once the record is durable.
   */
  add(change: LogChange, bytes: number, snapshot?: SnapshotMetadata): void {
    if (snapshot) this.#snapshot = snapshot;
    this.#track(change);
    this.#changes.push(change);
    this.#bytes += bytes;
    if (this.#record) encodeChange(this.#record.reserve(bytes), change);
  }

  /** Encodes all changes into `record`, and later ones as they are added. */
  encodeInto(record: RecordBuffer): void {
    this.#record = record.begin().reserve(this.#bytes);
    for (const change of this.#changes) encodeChange(record, change);
  }

  /** The encoded changes as the body of a record. More items may be appended. */
  encoded(): RecordBuffer {
    if (!this.#record) this.encodeInto(new RecordBuffer());
    return this.#record ?? new RecordBuffer();
  }

  /**
   * Splits the batch in two that are written one after the other and share one promise. The first gets as
   * many changes as fit into `limit`, but at least one. Returns only this batch if all of it fits.
   */
  split(limit: number): readonly [CommitBatch, CommitBatch?] {
    if (this.#bytes <= limit || this.#changes.length <= 1) return [this];
    const front = new CommitBatch(this.durable);
    const rest = new CommitBatch(this.durable);
    for (const change of this.#changes) {
      const bytes = encodedChangeBytes(change);
      const isFirst = front.#changes.length === 0;
      const fits = rest.#changes.length === 0 && front.#bytes + bytes <= limit;
      (isFirst || fits ? front : rest).add(change, bytes);
    }
    return [front, rest];
  }

  #track({ beginning, entries, hardState }: LogChange): void {
    if (hardState) this.#hardState = hardState;
    if (beginning) this.#isRun = false;
    const first = entries[0];
    const last = entries.at(-1);
    if (!first || !last) return;
    const follows = !this.#last || this.#last.index + 1 === first.index;
    if (!follows || last.term !== (this.#first ?? first).term) this.#isRun = false;
    if (first.index < this.#lowestIndex) this.#lowestIndex = first.index;
    for (const { data } of entries) this.#dataBytes += data.length;
    this.#entryCount += entries.length;
    this.#first ??= first;
    this.#last = last;
  }
}

/** Changes that are not durable yet, oldest first. */
class CommitQueue {
  /** The batch being flushed; `undefined` between flushes. */
  #flushing: CommitBatch | undefined;
  /** Later batches. Only the first is encoded, so that the others are not in memory twice. */
  #waiting: CommitBatch[] = [];
  /** Buffers of the current and the next flush. */
  #records: [RecordBuffer, RecordBuffer] = [new RecordBuffer(), new RecordBuffer()];

  /** The lowest index of all pending entries; infinite if there are none. */
  get lowestIndex(): number {
    let lowest = this.#flushing?.lowestIndex ?? Infinity;
    for (const { lowestIndex } of this.#waiting) lowest = Math.min(lowest, lowestIndex);
    return lowest;
  }

  /** Resolves when all pending changes are durable; `undefined` if there are none. */
  get allDurable(): PromiseWithResolvers<void> | undefined {
    return this.#all().at(-1)?.durable;
  }

  /** Resolves when the record of the last pending snapshot is durable; `undefined` if there is none. */
  get snapshotsDurable(): PromiseWithResolvers<void> | undefined {
    return this.#all().findLast(({ snapshot }) => snapshot)?.durable;
  }

  /** As {@link CommitBatch.add}. Resolves when this change and all earlier ones are durable. */
  add(change: LogChange, bytes: number, snapshot?: SnapshotMetadata): Promise<void> {
    let last = this.#waiting.at(-1);
    if (!last?.hasRoomFor(bytes, snapshot)) {
      last = new CommitBatch();
      this.#waiting.push(last);
      if (this.#waiting.length === 1) last.encodeInto(this.#records[1]);
    }
    last.add(change, bytes, snapshot);
    return last.durable.promise;
  }

  /** Returns the batch to flush next; `undefined` if nothing is pending. New changes go to later batches. */
  begin(): CommitBatch | undefined {
    this.#flushing = this.#waiting.shift();
    this.#records = [this.#records[1], this.#records[0]];
    if (this.#flushing?.isEncoded === false) this.#flushing.encodeInto(this.#records[0]);
    return this.#flushing;
  }

  /** Encodes the next batch. Call it during a flush, when this adds no latency. */
  prepareNext(): void {
    const next = this.#waiting[0];
    if (next?.isEncoded === false) next.encodeInto(this.#records[1]);
  }

  /** Marks the batch being flushed as durable. */
  finish(): void {
    const durable = this.#flushing;
    this.#flushing = undefined;
    durable?.durable.resolve();
  }

  fail(failure: DecoraftError): void {
    const failed = this.#all();
    this.#flushing = undefined;
    this.#waiting = [];
    for (const { durable } of failed) durable.reject(failure);
  }

  #all(): readonly CommitBatch[] {
    return this.#flushing ? [this.#flushing, ...this.#waiting] : this.#waiting;
  }
}
