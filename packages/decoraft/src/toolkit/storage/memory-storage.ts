import { crc32 } from 'node:zlib';
import { DecoraftError, type Random, systemRandom } from '../base/index.js';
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
} from '../raft/index.js';
import { toLogChange, withoutSnapshotData } from './log/log-change.js';
import { LogView } from './log/log-view.js';
import { resolveLogOwner } from './metadata.js';
import { isSameSnapshot } from './snapshots/incoming-snapshot.js';
import type { LogOwner, NodeLog, OpenOptions, Storage } from './storage.js';

const NO_FILES =
  'the leader keeps its rows in files, which a node in memory cannot open; give this node a dataDir';

/** A snapshot in memory. Readers share its chunks, which never change. */
interface SavedSnapshot extends Omit<SnapshotDescription, 'files'> {
  readonly pieces: readonly Uint8Array[];
}

interface PartialSnapshot {
  readonly description: SnapshotDescription;
  pieces: Uint8Array[];
  receivedBytes: number;
}

/** The newest snapshot of a log in memory, and the one being received from a leader. */
class MemorySnapshots {
  #newest: SavedSnapshot | undefined;
  #incoming: PartialSnapshot | undefined;
  /** Complete snapshots from leaders that are not installed yet. */
  #received: readonly SavedSnapshot[] = [];

  get newest(): SnapshotMetadata | undefined {
    return this.#newest && withoutSnapshotData(this.#newest);
  }

  /** Rethrows errors of `chunks`, without any change. */
  async save(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const pieces: Uint8Array[] = [];
    for await (const chunk of chunks) pieces.push(chunk.slice());
    if (metadata.index <= (this.#newest?.index ?? 0)) return;
    this.#newest = { ...withoutSnapshotData(metadata), ...measure(pieces), pieces };
  }

  read(): StoredSnapshot | undefined {
    const newest = this.#newest;
    if (!newest) return undefined;
    const { checksum, dataBytes, pieces } = newest;
    let isOpen = true;
    async function* chunks(from = 0): AsyncGenerator<Uint8Array> {
      let start = 0;
      if (!isOpen) throw createClosedError();
      for (const piece of pieces) {
        if (!isOpen) throw createClosedError();
        const end = start + piece.length;
        if (end > from) yield piece.slice(Math.max(0, from - start));
        start = end;
      }
    }
    return {
      ...withoutSnapshotData(newest),
      checksum,
      dataBytes,
      files: [],
      chunks,
      contents: chunks,
      openRows: async () => undefined,
      close: async () => void (isOpen = false),
    };
  }

  receive(description: SnapshotDescription): IncomingSnapshot {
    if (!this.#incoming || !isSameSnapshot(this.#incoming.description, description)) {
      this.#incoming = { description, pieces: [], receivedBytes: 0 };
    }
    const incoming = this.#incoming;
    const check = (): void => {
      if (this.#incoming === incoming) return;
      throw new DecoraftError(
        'Unavailable',
        'this snapshot transfer was cancelled: the log was closed or another snapshot replaced it',
      );
    };
    return {
      get receivedBytes() {
        return incoming.receivedBytes;
      },
      write: async (data) => {
        check();
        if (incoming.receivedBytes + data.length > description.dataBytes) {
          throw new DecoraftError(
            'InvalidArgument',
            `the chunk exceeds the snapshot's size of ${description.dataBytes} bytes`,
          );
        }
        incoming.pieces.push(new Uint8Array(data));
        incoming.receivedBytes += data.length;
      },
      finish: async () => {
        check();
        return this.#finish(incoming);
      },
    };
  }

  /** The reason why the batch's snapshot cannot be installed; `undefined` if it can, or if there is none. */
  getInstallProblem({ snapshot }: AppendBatch): string | undefined {
    if (!snapshot || this.#find(snapshot)) return undefined;
    return `the snapshot of index ${snapshot.index} and term ${snapshot.term} was not received`;
  }

  /** Makes a received snapshot the newest one. */
  install(snapshot: SnapshotMetadata): void {
    this.#newest = this.#find(snapshot);
    this.#received = this.#received.filter(({ index }) => index > snapshot.index);
  }

  #finish(incoming: PartialSnapshot): boolean {
    const { description, pieces } = incoming;
    const { checksum, dataBytes } = measure(pieces);
    if (checksum !== description.checksum || dataBytes !== description.dataBytes) {
      incoming.pieces = [];
      incoming.receivedBytes = 0;
      return false;
    }
    this.#incoming = undefined;
    this.#received = [
      ...this.#received,
      { ...withoutSnapshotData(description), checksum, dataBytes, pieces },
    ];
    return true;
  }

  #find({ index, term }: SnapshotMetadata): SavedSnapshot | undefined {
    return this.#received.find((kept) => kept.index === index && kept.term === term);
  }
}

const createClosedError = (): DecoraftError => new DecoraftError('Unavailable', 'the snapshot was closed');

function measure(pieces: readonly Uint8Array[]): Pick<SnapshotDescription, 'checksum' | 'dataBytes'> {
  let checksum = 0;
  let dataBytes = 0;
  for (const piece of pieces) {
    checksum = crc32(piece, checksum);
    dataBytes += piece.length;
  }
  return { checksum, dataBytes };
}

/**
 * A log that lives as long as this object: for tests, and for clusters that need no durability. Like a
 * directory, it keeps its content when it is closed and opened again.
 *
 * @param random Random source for the disk id.
 */
export function memoryStorage(random: Random = systemRandom): Storage {
  const diskId = 1 + Math.floor(random() * 0xffff_ffff);
  const content: Content = { view: new LogView(), snapshots: new MemorySnapshots() };
  let owner: LogOwner | undefined;
  let isOpen = false;
  return {
    async open(options: OpenOptions) {
      if (isOpen) throw new DecoraftError('Unavailable', 'this memory log is already open; close it first');
      owner = resolveLogOwner(owner, options, 'this memory log');
      isOpen = true;
      content.view.recoverSnapshot(content.snapshots.newest);
      return new MemoryLog(content, diskId, owner, (last) => {
        owner = last;
        isOpen = false;
      });
    },
  };
}

/** The content that outlives a closed log. */
interface Content {
  readonly view: LogView;
  readonly snapshots: MemorySnapshots;
}

class MemoryLog implements NodeLog {
  readonly diskId: number;
  owner: LogOwner;
  readonly #content: Content;
  readonly #view: LogView;
  readonly #release: (owner: LogOwner) => void;
  /** Resolves when all pending snapshots are saved. Never rejects. */
  #saving: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(content: Content, diskId: number, owner: LogOwner, release: (owner: LogOwner) => void) {
    this.owner = owner;
    this.diskId = diskId;
    this.#content = content;
    this.#view = content.view;
    this.#release = release;
  }

  async updateOwner(update: Omit<LogOwner, 'nodeId'>): Promise<void> {
    this.owner = { nodeId: this.owner.nodeId, ...update };
  }

  firstIndex(): Index {
    return this.#view.firstIndex();
  }

  lastIndex(): Index {
    return this.#view.lastIndex();
  }

  term(index: Index): Term | undefined {
    return this.#view.term(index);
  }

  entries(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    return this.#view.entries(from, to, maxBytes);
  }

  hardState(): HardState {
    return this.#view.hardState();
  }

  snapshot(): SnapshotMetadata | undefined {
    return this.#view.snapshot();
  }

  async append(batch: AppendBatch): Promise<void> {
    const { snapshots } = this.#content;
    this.#check(this.#view.getBatchProblem(batch) ?? snapshots.getInstallProblem(batch));
    this.#view.apply(toLogChange(batch, this.#view));
    if (!batch.snapshot) return;
    snapshots.install(batch.snapshot);
    this.#view.showSnapshot(batch.snapshot);
  }

  async saveSnapshot(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#check(this.#view.getSnapshotProblem(metadata));
    const saved = this.#saving.then(() => this.#save(metadata, chunks));
    this.#saving = saved.catch(() => undefined);
    return saved;
  }

  async readSnapshot(): Promise<StoredSnapshot | undefined> {
    this.#check();
    return this.#content.snapshots.read();
  }

  async receiveSnapshot(snapshot: SnapshotDescription): Promise<IncomingSnapshot> {
    this.#check(snapshot.files.length > 0 ? NO_FILES : undefined);
    return this.#content.snapshots.receive(snapshot);
  }

  async compact(through: Index): Promise<void> {
    this.#check(this.#view.getCompactionProblem(through));
    const change = this.#view.createCompaction(through);
    if (change) this.#view.apply(change);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return this.#saving;
    this.#isClosed = true;
    await this.#saving;
    this.#release(this.owner);
  }

  #check(problem?: string): void {
    if (this.#isClosed) throw new DecoraftError('Unavailable', 'the log is closed');
    if (problem !== undefined) throw new DecoraftError('InvalidArgument', problem);
  }

  async #save(metadata: SnapshotMetadata, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    if (!this.#view.isNewer(metadata)) return;
    await this.#content.snapshots.save(metadata, chunks);
    if (this.#view.isNewer(metadata)) this.#view.showSnapshot(metadata);
  }
}
