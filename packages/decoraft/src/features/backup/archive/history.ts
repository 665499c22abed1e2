import { ByteReader, ByteWriter, concatBytes, hasCode } from '../../../toolkit/base/index.js';
import { advanceLogTime } from '../../../toolkit/host/index.js';
import { type Entry, type SnapshotMetadata, toIndex, toTerm } from '../../../toolkit/raft/index.js';
import {
  type ExportedSnapshot,
  findEarlierEntries,
  findEarlierSnapshot,
  type ObjectStore,
} from '../../../toolkit/storage/index.js';
import { FileArchive } from '../../files/index.js';
import type { Envelope } from './envelope.js';
import {
  CLAIM_KEY,
  CLOCK_FOLDER,
  type ClockMark,
  getHourFolder,
  getMarkKey,
  getSegmentKey,
  getSnapshotKey,
  LOG_FOLDER,
  parseMarkName,
  parseSegmentName,
  parseSnapshotName,
  type SegmentObject,
  type SnapshotObject,
  SNAPSHOTS_FOLDER,
} from './layout.js';

/** The first frame of every object, as JSON. */
export interface ObjectOrigin {
  /** The node that uploaded the object. */
  readonly nodeId: string;
  /** Random IDs of the members' disks. They tell apart clusters that have the same ID. */
  readonly disks: readonly number[];
  /** The disks of the main group. They tell which histories of different groups belong to one cluster. */
  readonly mainDisks: readonly number[];
}

/** A snapshot in an archive. `chunks()` downloads it again at each call. */
export interface ArchivedSnapshot extends ExportedSnapshot, ObjectOrigin {
  /** Log time at its index, in milliseconds since 1970. */
  readonly timeMs: number;
}

export interface ArchivedSegment extends ObjectOrigin {
  readonly entries: readonly Entry[];
}

/** The content of the object `writer`: see `claim.ts`. */
export interface Claim {
  /** A random number, drawn by the uploader that has continued the history last. */
  readonly writer: number;
  /** The log time at which the first snapshot arrived. It stays when old objects expire. */
  readonly beganMs: number | undefined;
}

export interface HistoryOptions {
  readonly store: ObjectStore;
  readonly envelope: Envelope;
  readonly group: string;
  readonly id: string;
  readonly signal: AbortSignal | undefined;
}

const PARALLEL_LISTINGS = 8;
/** See `DirectoryStore.put`. */
const UNFINISHED_NAME = /^(.+)\.\d+\.partial$/;
/** The byte of an entry's kind. Never renumber. */
const KINDS = ['normal', 'configuration'] as const;

/**
 * The objects of one group of one cluster: a folder in which an index always means the same entry. Methods
 * reject like {@link ObjectStore}; those that read also like `Envelope.unwrap`.
 */
export class History {
  readonly group: string;
  /** The name of the folder: the cluster's ID, a dash and eight random hexadecimal digits. */
  readonly id: string;
  readonly clusterId: string;
  readonly url: string;
  /** The files of `sendFile`. Only a history of `main` has any. */
  readonly files: FileArchive;
  readonly #options: HistoryOptions;
  readonly #folder: string;

  constructor(options: HistoryOptions) {
    this.group = options.group;
    this.id = options.id;
    this.clusterId = decodeURIComponent(options.id.slice(0, options.id.lastIndexOf('-')));
    this.url = `${options.store.url}/${options.group}/${options.id}`;
    this.#options = options;
    this.#folder = `${options.group}/${options.id}/`;
    this.files = new FileArchive({ ...options, folder: `${this.#folder}files/` });
  }

  async isEmpty(): Promise<boolean> {
    return (await this.listSnapshots()).length === 0 && (await this.listSegments()).length === 0;
  }

  /** Sorted by index. */
  async listSnapshots(): Promise<readonly SnapshotObject[]> {
    return (await this.#list(SNAPSHOTS_FOLDER)).flatMap((name) => parseSnapshotName(name) ?? []);
  }

  /** Lists at least the segments that end within the given log times, sorted by first index. */
  async listSegments({ fromMs = 0, untilMs = Infinity } = {}): Promise<readonly SegmentObject[]> {
    const hours = (await this.#list(LOG_FOLDER)).filter(
      (hour) => hour >= getHourFolder(fromMs) && (untilMs === Infinity || hour <= getHourFolder(untilMs)),
    );
    const segments: SegmentObject[][] = [];
    for (let at = 0; at < hours.length; at += PARALLEL_LISTINGS) {
      const listings = hours.slice(at, at + PARALLEL_LISTINGS).map((hour) => this.#list(LOG_FOLDER + hour));
      for (const names of await Promise.all(listings))
        segments.push(names.flatMap((name) => parseSegmentName(name) ?? []));
    }
    return segments.flat().toSorted((left, right) => left.firstIndex - right.firstIndex);
  }

  /** Like {@link listSegments}, but holds only the segments of one hour at a time. */
  async *walkSegments(untilMs: number): AsyncGenerator<SegmentObject> {
    for (const hour of await this.#list(LOG_FOLDER)) {
      if (hour > getHourFolder(untilMs)) return;
      yield* (await this.#list(LOG_FOLDER + hour)).flatMap((name) => parseSegmentName(name) ?? []);
    }
  }

  /** The latest first. */
  async listMarks(): Promise<readonly ClockMark[]> {
    const marks = (await this.#list(CLOCK_FOLDER)).flatMap((name) => parseMarkName(name) ?? []);
    return marks.toSorted((left, right) => right.toMs - left.toMs);
  }

  writeMark(mark: ClockMark): Promise<void> {
    return this.#write(getMarkKey(mark), {}, []);
  }

  async readClaim(): Promise<Claim | undefined> {
    const frames = this.#read(CLAIM_KEY);
    try {
      return await readHead<Claim>(frames);
    } catch (thrown) {
      if (hasCode(thrown, 'NotFound')) return undefined;
      throw thrown;
    } finally {
      await frames.return(undefined);
    }
  }

  writeClaim(claim: Claim): Promise<void> {
    return this.#write(CLAIM_KEY, claim, []);
  }

  deleteClaim(): Promise<void> {
    return this.#options.store.delete(this.#folder + CLAIM_KEY, this.#options.signal);
  }

  /** @param timeMs Log time at the snapshot's index. */
  async writeSnapshot(
    snapshot: ExportedSnapshot,
    timeMs: number,
    origin: ObjectOrigin,
  ): Promise<SnapshotObject> {
    const { configuration, dataBytes, index, term } = snapshot;
    const object = { index, timeMs, dataBytes };
    await this.#write(getSnapshotKey(object), { ...origin, term, configuration }, snapshot.chunks());
    return object;
  }

  /** Downloads only the beginning. */
  async readSnapshot(object: SnapshotObject): Promise<ArchivedSnapshot> {
    const read = (): AsyncGenerator<Uint8Array> => this.#read(getSnapshotKey(object));
    const frames = read();
    const head = await readHead<SnapshotMetadata>(frames);
    await frames.return(undefined);
    return {
      ...head,
      ...object,
      index: toIndex(object.index),
      async *chunks() {
        const all = read();
        await all.next();
        yield* all;
      },
    };
  }

  /**
   * @param entries At least one; committed and consecutive.
   * @param timeMs Log time before the first entry.
   */
  async writeSegment(
    entries: readonly Entry[],
    timeMs: number,
    origin: ObjectOrigin,
  ): Promise<SegmentObject> {
    const dataBytes = entries.reduce((sum, { data }) => sum + data.length, 0);
    const object = {
      firstIndex: entries[0]!.index,
      lastIndex: entries.at(-1)!.index,
      firstTimeMs: advanceLogTime(timeMs, entries[0]!),
      lastTimeMs: entries.reduce(advanceLogTime, timeMs),
      dataBytes,
    };
    const writer = new ByteWriter(dataBytes + 13 * entries.length);
    for (const { data, kind, term } of entries) writer.u53(term).u8(KINDS.indexOf(kind)).bytes(data);
    await this.#write(getSegmentKey(object), origin, [writer.finish()]);
    return object;
  }

  async readSegment(object: SegmentObject): Promise<ArchivedSegment> {
    const frames = this.#read(getSegmentKey(object));
    const origin = await readHead(frames);
    const chunks = await Array.fromAsync(frames);
    const reader = new ByteReader(concatBytes(chunks));
    const entries: Entry[] = [];
    for (let index = object.firstIndex; index <= object.lastIndex; index++) {
      const term = toTerm(reader.u53());
      const kind = KINDS[reader.u8()]!;
      entries.push({ index: toIndex(index), term, kind, data: reader.bytes() });
    }
    reader.end();
    return { ...origin, entries };
  }

  /** Downloads a whole snapshot, and rejects if it is unreadable. */
  async verifySnapshot(object: SnapshotObject): Promise<void> {
    for await (const _ of this.#read(getSnapshotKey(object)));
  }

  /** Whether an object needs another key than the first. Reads its beginning, and rejects if that fails. */
  async needsOldKey(object: SnapshotObject | SegmentObject): Promise<boolean> {
    try {
      await this.#readBeginning(object, this.#options.envelope.withFirstKeyOnly());
      return false;
    } catch (thrown) {
      if (!hasCode(thrown, 'Unauthenticated')) throw thrown;
      await this.#readBeginning(object, this.#options.envelope);
      return true;
    }
  }

  /**
   * Checks the format of the newest snapshot. Resolves with false if there is no object to judge by.
   *
   * @throws DecoraftError `Unimplemented` for another format; errors of the store.
   */
  async checkFormat(): Promise<boolean> {
    const object = (await this.listSnapshots()).at(-1) ?? (await this.listSegments()).at(0);
    if (!object) return false;
    try {
      const refusal =
        'index' in object
          ? await findEarlierSnapshot(this.url, (await this.readSnapshot(object)).chunks())
          : findEarlierEntries(this.url, (await this.readSegment(object)).entries);
      if (refusal) throw refusal;
      return true;
    } catch (thrown) {
      // The history of another cluster may be unreadable for good, which must not stop a backup or a restore.
      if (hasCode(thrown, 'Corrupted', 'NotFound', 'PermissionDenied', 'Unauthenticated')) return false;
      throw thrown;
    }
  }

  delete(object: SnapshotObject | SegmentObject | ClockMark): Promise<void> {
    return this.#options.store.delete(this.#folder + getKey(object), this.#options.signal);
  }

  /**
   * Deletes the files that a crash during an upload has left in a directory, if they end before a snapshot.
   */
  async deleteUnfinished({ index, timeMs }: Pick<SnapshotObject, 'index' | 'timeMs'>): Promise<void> {
    const { signal, store } = this.#options;
    const hours = (await this.#list(LOG_FOLDER)).filter(
      (hour) => hour.endsWith('/') && (timeMs === Infinity || hour <= getHourFolder(timeMs)),
    );
    for (const folder of [SNAPSHOTS_FOLDER, ...hours.map((hour) => LOG_FOLDER + hour)]) {
      for (const name of await this.#list(folder)) {
        const finished = UNFINISHED_NAME.exec(name)?.[1] ?? '';
        const lastIndex = parseSnapshotName(finished)?.index ?? parseSegmentName(finished)?.lastIndex;
        if (lastIndex !== undefined && lastIndex <= index)
          await store.delete(this.#folder + folder + name, signal);
      }
    }
  }

  #list(folder: string): Promise<readonly string[]> {
    return this.#options.store.list(this.#folder + folder, this.#options.signal);
  }

  #write(key: string, head: object, data: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    const { envelope, signal, store } = this.#options;
    async function* getChunks(): AsyncGenerator<Uint8Array> {
      yield new TextEncoder().encode(JSON.stringify(head));
      yield* data;
    }
    return store.put(this.#folder + key, envelope.wrap(this.#folder + key, getChunks()), { signal });
  }

  async #readBeginning(object: SnapshotObject | SegmentObject, envelope: Envelope): Promise<void> {
    const frames = this.#read(getKey(object), envelope);
    await frames.next();
    await frames.return(undefined);
  }

  #read(key: string, envelope = this.#options.envelope): AsyncGenerator<Uint8Array> {
    const { signal, store } = this.#options;
    return envelope.unwrap(this.#folder + key, `${this.url}/${key}`, store.get(this.#folder + key, signal));
  }
}

/** Whether a read has failed because of the object, so that a retry would fail too. */
export function isUnreadable(thrown: unknown): boolean {
  return hasCode(thrown, 'Corrupted', 'Unauthenticated', 'Unimplemented');
}

function getKey(object: SnapshotObject | SegmentObject | ClockMark): string {
  if ('toMs' in object) return getMarkKey(object);
  return 'index' in object ? getSnapshotKey(object) : getSegmentKey(object);
}

async function readHead<Fields>(frames: AsyncIterator<Uint8Array>): Promise<ObjectOrigin & Fields> {
  return JSON.parse(new TextDecoder().decode((await frames.next()).value)) as ObjectOrigin & Fields;
}
