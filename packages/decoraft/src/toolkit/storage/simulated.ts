import { DecoraftError, type Random, seededRandom } from '../base/index.js';
import type { DirectoryLock, Disk, DiskFile, ReadOnlyFile } from './disk.js';

/**
 * # The simulated disk
 *
 * A {@link Disk} in memory for tests in other layers. Pass `disk.forProcess()` to `durableStorage`, then
 * crash the machine, kill the process, fill the disk, flip bits, or make operations fail or take time.
 * Opening the directory again runs the real recovery on the data that a real disk could have left.
 *
 * It never loses flushed data. It uses neither clock nor operating system: all randomness comes from its
 * seed.
 *
 * Not simulated:
 * - File metadata other than size: permissions, times, links.
 * - Separate directories: every path has a parent, and flushing one directory flushes the names in all.
 * - Single unreadable sectors: a `read` fault fails the whole call.
 */

/** The disk writes sectors of this size atomically. */
const SECTOR_BYTES = 512;

interface Write {
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** The content of a file, both in the system's cache and on disk. */
export class SimulatedFile {
  #cached: Uint8Array;
  #durable: Uint8Array;
  /** Writes since the last flush, oldest first. */
  #unflushed: Write[] = [];
  /** Position of the latest write. */
  #latestWrite = 0;

  constructor(content: Uint8Array = new Uint8Array()) {
    this.#cached = content;
    this.#durable = content;
  }

  /** The cached content, which readers see. */
  get content(): Uint8Array {
    return this.#cached;
  }

  get latestWrite(): number {
    return this.#latestWrite;
  }

  write(bytes: Uint8Array, position: number): void {
    this.#latestWrite = position;
    // The durable content may still be the same array.
    if (this.#cached === this.#durable) this.#durable = this.#durable.slice();
    this.#cached = overwrite(this.#cached, bytes, position);
    this.#unflushed.push({ position, bytes });
  }

  flush(): void {
    for (const { bytes, position } of this.#unflushed) {
      this.#durable = overwrite(this.#durable, bytes, position);
    }
    this.#unflushed = [];
  }

  /** Makes the cached content durable and returns it. Later changes to the result are durable, too. */
  settle(): Uint8Array {
    this.#durable = this.#cached;
    this.#unflushed = [];
    return this.#cached;
  }

  /** Marks all written data as clean, so that the system never flushes it. */
  forgetUnflushed(): void {
    this.#unflushed = [];
  }

  /** Writes a random subset of the unflushed sectors to disk and drops the others. */
  tear(random: Random): void {
    for (const { bytes, position } of this.#unflushed) {
      for (let at = 0; at < bytes.length;) {
        const sectorEnd = (Math.floor((position + at) / SECTOR_BYTES) + 1) * SECTOR_BYTES - position;
        const part = bytes.subarray(at, sectorEnd);
        if (random() < 0.5) this.#durable = overwrite(this.#durable, part, position + at);
        at = sectorEnd;
      }
    }
    this.#unflushed = [];
  }

  /** Simulates a power failure: {@link tear}s unflushed writes and clears the cache. */
  crash(random: Random): void {
    this.tear(random);
    this.#cached = this.#durable.slice();
  }

  /** Flips a bit in the cache and on disk. Returns false if there is no such byte. */
  flipBit(byte: number, bit: number): boolean {
    if (byte >= this.#cached.length) return false;
    flip(this.#cached, byte, bit);
    if (this.#durable !== this.#cached) flip(this.#durable, byte, bit);
    return true;
  }
}

function flip(content: Uint8Array, byte: number, bit: number): void {
  const before = content[byte];
  if (before !== undefined) content[byte] = before ^ (1 << bit);
}

function overwrite(content: Uint8Array, bytes: Uint8Array, position: number): Uint8Array {
  if (position + bytes.length <= content.length) {
    content.set(bytes, position);
    return content;
  }
  const grown = grow(content, position + bytes.length);
  grown.set(bytes, position);
  return grown;
}

/** Buffers with spare capacity, so that appending to a file does not copy it every time. */
const growableBuffers = new WeakSet<ArrayBufferLike>();

function grow(content: Uint8Array, length: number): Uint8Array {
  if (growableBuffers.has(content.buffer) && length <= content.buffer.byteLength) {
    return new Uint8Array(content.buffer, 0, length);
  }
  const buffer = new ArrayBuffer(content.length === 0 ? length : Math.max(length, content.length * 2));
  growableBuffers.add(buffer);
  const grown = new Uint8Array(buffer, 0, length);
  grown.set(content);
  return grown;
}

/** A change of file names that is not durable yet. */
type NameChange =
  | { readonly kind: 'link'; readonly path: string; readonly file: SimulatedFile }
  | { readonly kind: 'rename'; readonly from: string; readonly to: string }
  | { readonly kind: 'remove'; readonly path: string };

/** The disk operations that faults and delays can intercept. */
export type DiskOperation =
  | 'createDirectory'
  | 'list'
  | 'lock'
  | 'open'
  | 'openForReading'
  | 'size'
  | 'read'
  | 'write'
  | 'fdatasync'
  | 'close'
  | 'rename'
  | 'remove'
  | 'fsyncDirectory';

/**
 * Returns an error to make an operation fail, such as {@link systemError}, or `undefined` to let it continue.
 * `path` is the current name of the file, the directory, or the new name of a rename.
 */
export type DiskFault = (operation: DiskOperation, path: string) => Error | undefined;

/**
 * A disk in memory that loses data like a real one:
 *
 * - A {@link crash} loses any subset of the 512-byte sectors that were written and not flushed, and any
 *   number of the latest name changes that no `fsyncDirectory` followed.
 * - A failed flush loses the same kind of sectors, while the cache still shows them (ATC'20, "Can
 *   applications recover from fsync failures?").
 *
 * Deterministic: the same seed and the same calls lose the same data. A disk belongs to one machine;
 * {@link forProcess} gives a process on it access. Faults, delays and limits persist across crashes until
 * they are changed.
 */
export class SimulatedDisk {
  /** Number of flushes of each file, by its name at that time. Includes failed ones. */
  readonly fdatasyncs = new Map<string, number>();
  /**
   * Maximum bytes that one write accepts; the caller writes the rest in further calls. At 0 every write
   * fails.
   */
  maxWriteBytes = Infinity;
  /** Whether the disk is full: writes beyond the end of a file fail with `ENOSPC`. */
  full = false;
  /** The size of the volume, if it reports one. Writes beyond it fail with `ENOSPC`. */
  capacityBytes: number | undefined;
  /** The part of {@link capacityBytes} that other programs use. */
  otherBytes = 0;
  /** Called by every operation at the moment when it takes effect. */
  fault: DiskFault | undefined;
  /**
   * Called by every operation before it takes effect. The operation waits for the returned promise, which
   * simulates a slow disk. If its process dies meanwhile, the operation has no effect.
   */
  beforeOperation: ((operation: DiskOperation, path: string) => Promise<void> | undefined) | undefined;
  #random: Random;
  #names = new Map<string, SimulatedFile>();
  #durableNames = new Map<string, SimulatedFile>();
  #nameChanges: NameChange[] = [];
  #locked = new Set<string>();
  /** Increases with every crash or kill: files opened before belong to a dead process and fail. */
  #generation = 0;

  /** @param seed Determines the data that crashes lose. */
  constructor(seed = 1) {
    this.#random = seededRandom(seed);
  }

  /** The paths of all files that a process would see. */
  get paths(): readonly string[] {
    return [...this.#names.keys()].toSorted();
  }

  /** The size of all files. */
  get usedBytes(): number {
    let sum = 0;
    for (const { content } of this.#names.values()) sum += content.length;
    return sum;
  }

  get #freeBytes(): number {
    return this.capacityBytes === undefined
      ? Infinity
      : Math.max(0, this.capacityBytes - this.otherBytes - this.usedBytes);
  }

  /** The sum of {@link fdatasyncs}. */
  get flushes(): number {
    let sum = 0;
    for (const count of this.fdatasyncs.values()) sum += count;
    return sum;
  }

  /** The content of a file, to inspect or damage. It becomes durable, and so do changes to the result. */
  content(path: string): Uint8Array {
    return this.#file(path).settle();
  }

  /** Adds a durable file. `content` is not copied. */
  put(path: string, content: Uint8Array): void {
    const file = new SimulatedFile(content);
    this.#names.set(path, file);
    this.#durableNames.set(path, file);
  }

  /** Removes a file durably. */
  delete(path: string): void {
    this.#names.delete(path);
    this.#durableNames.delete(path);
  }

  /**
   * Flips a bit in the stored file. All later reads return the changed value.
   *
   * @param byte Counted from 0. Throws a `RangeError` beyond the end of the file.
   * @param bit From 0, the lowest, to 7.
   */
  flipBit(path: string, byte: number, bit: number): void {
    if (!this.#file(path).flipBit(byte, bit))
      throw new RangeError(`cannot flip a bit of byte ${byte}: ${path} ends before it`);
  }

  /** Position of the latest write to the file, by any process; 0 if there was none. */
  latestWrite(path: string): number {
    return this.#file(path).latestWrite;
  }

  /** Copies all files as a process sees them, by path. For comparisons. */
  snapshot(): ReadonlyMap<string, Uint8Array> {
    return new Map([...this.#names].map(([path, file]) => [path, file.content.slice()]));
  }

  /** Returns the paths of the files that contain an ASCII text. */
  search(text: string): readonly string[] {
    const decoder = new TextDecoder();
    return this.paths.filter((path) => decoder.decode(this.#file(path).content).includes(text));
  }

  /** Kills the process but not the machine: written data stays in the cache, and locks are released. */
  kill(): void {
    this.#generation++;
    this.#locked.clear();
  }

  /**
   * Simulates a failed flush on Linux, for every file: the cache keeps the bytes and treats them as flushed.
   */
  forgetUnflushed(): void {
    for (const file of this.#names.values()) file.forgetUnflushed();
  }

  /**
   * Cuts the machine's power, which kills its processes.
   *
   * @param random Determines the lost data; the disk's own random source by default. Called once for every
   *   sector, which is kept below 0.5, then once for the number of name changes to keep.
   */
  crash(random = this.#random): void {
    this.kill();
    for (const file of new Set([...this.#names.values(), ...this.#durableNames.values()])) {
      file.crash(random);
    }
    const kept = Math.floor(random() * (this.#nameChanges.length + 1));
    for (const change of this.#nameChanges.slice(0, kept)) applyName(this.#durableNames, change);
    this.#nameChanges = [];
    this.#names = new Map(this.#durableNames);
  }

  /**
   * The disk as seen by a process that starts now. All calls fail once the process was killed or the machine
   * crashed.
   */
  forProcess(): Disk {
    const generation = this.#generation;
    return withSlashes({
      createDirectory: (path) => this.#perform('createDirectory', path, generation, () => undefined),
      list: (directory) => this.#perform('list', directory, generation, () => this.#list(`${directory}/`)),
      open: (path, mode) =>
        this.#perform('open', path, generation, () => {
          if (mode === 'create') this.#changeName({ kind: 'link', path, file: new SimulatedFile() });
          return this.#open(this.#file(path), generation);
        }),
      measureSpace: async () =>
        this.capacityBytes === undefined
          ? undefined
          : { freeBytes: this.#freeBytes, totalBytes: this.capacityBytes },
      openForReading: (path) => this.#openForReading(path, generation),
      rename: (from, to) =>
        this.#perform('rename', to, generation, () => {
          this.#file(from);
          this.#changeName({ kind: 'rename', from, to });
        }),
      remove: (path) =>
        this.#perform('remove', path, generation, () => {
          this.#file(path);
          this.#changeName({ kind: 'remove', path });
        }),
      fsyncDirectory: (path) =>
        this.#perform('fsyncDirectory', path, generation, () => {
          // Like the journal of a real file system, this also flushes earlier changes in other directories.
          for (const change of this.#nameChanges) applyName(this.#durableNames, change);
          this.#nameChanges = [];
        }),
      lock: (directory) =>
        this.#perform('lock', directory, generation, () => this.#lock(directory, generation)),
    });
  }

  #list(prefix: string): readonly string[] {
    return this.paths.filter((path) => path.startsWith(prefix)).map((path) => path.slice(prefix.length));
  }

  #changeName(change: NameChange): void {
    applyName(this.#names, change);
    this.#nameChanges.push(change);
  }

  #lock(directory: string, generation: number): DirectoryLock {
    if (this.#locked.has(directory)) throw new DecoraftError('Unavailable', `${directory} is in use`);
    this.#locked.add(directory);
    return {
      release: () => {
        if (generation === this.#generation) this.#locked.delete(directory);
        return Promise.resolve();
      },
    };
  }

  #open(file: SimulatedFile, generation: number): DiskFile {
    const perform = <Result>(operation: DiskOperation, effect: () => Result): Promise<Result> =>
      this.#perform(operation, this.#getName(file), generation, effect);
    return {
      size: () => perform('size', () => file.content.length),
      read: (target, position) => perform('read', () => readInto(target, file.content, position)),
      write: (bytes, position) => perform('write', () => this.#write(file, bytes, position)),
      fdatasync: () => this.#fdatasync(file, generation),
      close: async () => {
        // Closing a file of a dead process does nothing.
        if (generation === this.#generation) await perform('close', () => undefined);
      },
    };
  }

  /** Never waits, not even for `beforeOperation`. Faults apply as in other operations. */
  #openForReading(path: string, generation: number): ReadOnlyFile {
    const perform = <Result>(operation: DiskOperation, effect: () => Result): Result => {
      this.#checkAlive(generation);
      const error = this.fault?.(operation, path);
      if (error) throw error;
      return effect();
    };
    const file = perform('openForReading', () => this.#file(path));
    return {
      read: (target, position) => perform('read', () => readInto(target, file.content, position)),
      close: () => undefined,
    };
  }

  #write(file: SimulatedFile, bytes: Uint8Array, position: number): number {
    const taken = bytes.slice(0, Math.min(bytes.length, this.maxWriteBytes));
    const growth = position + taken.length - file.content.length;
    if (growth > 0 && (this.full || growth > this.#freeBytes)) throw systemError('ENOSPC');
    file.write(taken, position);
    return taken.length;
  }

  async #fdatasync(file: SimulatedFile, generation: number): Promise<void> {
    const path = this.#getName(file);
    await this.beforeOperation?.('fdatasync', path);
    this.#checkAlive(generation);
    this.fdatasyncs.set(path, (this.fdatasyncs.get(path) ?? 0) + 1);
    const error = this.fault?.('fdatasync', path);
    if (!error) return file.flush();
    file.tear(this.#random);
    throw error;
  }

  /** Takes effect synchronously after the check, so that no crash can happen in between. */
  async #perform<Result>(
    operation: DiskOperation,
    path: string,
    generation: number,
    effect: () => Result,
  ): Promise<Result> {
    await this.beforeOperation?.(operation, path);
    this.#checkAlive(generation);
    const error = this.fault?.(operation, path);
    if (error) throw error;
    return effect();
  }

  #checkAlive(generation: number): void {
    if (generation !== this.#generation) throw new Error('the process of this disk operation was killed');
  }

  /** The current name of the file, which may have been renamed since it was opened. */
  #getName(file: SimulatedFile): string {
    for (const [path, other] of this.#names) if (other === file) return path;
    return 'a removed file';
  }

  #file(path: string): SimulatedFile {
    const file = this.#names.get(path);
    if (!file) throw systemError('ENOENT', path);
    return file;
  }
}

const toSlashes = (path: string): string => path.replaceAll('\\', '/');

/** On Windows, storage joins its paths with backslashes. A simulation must take the same course on every system. */
function withSlashes(disk: Disk): Disk {
  return {
    ...disk,
    createDirectory: (path) => disk.createDirectory(toSlashes(path)),
    list: (directory) => disk.list(toSlashes(directory)),
    open: (path, mode) => disk.open(toSlashes(path), mode),
    openForReading: (path) => disk.openForReading(toSlashes(path)),
    rename: (from, to) => disk.rename(toSlashes(from), toSlashes(to)),
    remove: (path) => disk.remove(toSlashes(path)),
    fsyncDirectory: (path) => disk.fsyncDirectory(toSlashes(path)),
    lock: (directory) => disk.lock(toSlashes(directory)),
  };
}

function readInto(target: Uint8Array, content: Uint8Array, position: number): number {
  const part = content.subarray(position, position + target.length);
  target.set(part);
  return part.length;
}

function applyName(names: Map<string, SimulatedFile>, change: NameChange): void {
  switch (change.kind) {
    case 'link':
      names.set(change.path, change.file);
      break;
    case 'rename': {
      const file = names.get(change.from);
      if (file) names.set(change.to, file);
      names.delete(change.from);
      break;
    }
    case 'remove':
      names.delete(change.path);
      break;
  }
}

/** Creates an error like the operating system's, with a `code` such as `EIO` or `ENOSPC`. */
export function systemError(code: string, path = 'simulated'): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}
