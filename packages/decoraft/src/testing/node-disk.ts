import type { Random } from '../toolkit/base/index.js';
import type { Disk } from '../toolkit/storage/index.js';
import { type DiskOperation, SimulatedDisk, systemError } from '../toolkit/storage/simulated.js';
import { integerBetween, millisecondsBetween } from './scheduler.js';
import type { SimulatedProcess } from './simulated-process.js';

/** Minimum and maximum duration of each operation, in milliseconds. Other operations take no time. */
const COST_MS: Partial<Record<DiskOperation, readonly [number, number]>> = {
  open: [0.02, 0.1],
  read: [0.02, 0.1],
  write: [0.01, 0.05],
  rename: [0.02, 0.1],
  fdatasync: [0.2, 2],
  fsyncDirectory: [0.2, 2],
};

/** These need a new descriptor. `openForReading` does too, but a real node keeps spare ones for it. */
const OPENING: ReadonlySet<DiskOperation> = new Set([
  'createDirectory',
  'fsyncDirectory',
  'list',
  'lock',
  'open',
]);

/** Log files. Incomplete records at their end are cut off at startup. */
const LOG_FILE = /\.segment$/;

const VOLUME_BYTES = 10 * 2 ** 30;
const LOW_SPACE_BYTES = 256 * 2 ** 20;

const ROW_FILE = /\.rows$/;

/** A flipped bit or a deleted file. */
interface Damage {
  /** The place of a single bit. */
  readonly path?: string;
  readonly byte?: number;
  /** Undoes it, like an operator with a backup. Data that was overwritten is no longer damaged. */
  mend(): void;
}

/** The disk of one simulated machine. It survives process restarts, and can be slow, hung, full or broken. */
export class NodeDisk {
  /** Factor by which operations take longer. */
  slowness = 1;
  /** Milliseconds that each flush takes in addition. */
  extraFlushMs = 0;
  /** Whether a fault has ever changed stored data. */
  wasDamaged = false;
  /** Whether the process cannot open files. Open files keep working. */
  lacksDescriptors = false;
  readonly #disk: SimulatedDisk;
  readonly #random: Random;
  #failsNextFlush = false;
  /** The operations that wait while the disk hangs. */
  #hung: (() => void)[] | undefined;
  /** Damage that no process has read yet. */
  readonly #unnoticed: Damage[] = [];

  constructor(random: Random) {
    this.#random = random;
    this.#disk = new SimulatedDisk(integerBetween(random, 0, 0x7fff_ffff));
    this.#disk.fault = (operation, path) => {
      if (this.lacksDescriptors && OPENING.has(operation)) return systemError('EMFILE', path);
      if (operation !== 'fdatasync' || !this.#failsNextFlush) return undefined;
      this.#failsNextFlush = false;
      return systemError('EIO', path);
    };
  }

  get isFull(): boolean {
    return this.#disk.full;
  }

  set isFull(isFull: boolean) {
    this.#disk.full = isFull;
  }

  get paths(): readonly string[] {
    return this.#disk.paths;
  }

  /**
   * Lets other programs use so much of the volume that the node refuses growth, although its writes succeed.
   */
  setLowOnSpace(isLow: boolean): void {
    this.#disk.capacityBytes = VOLUME_BYTES;
    this.#disk.otherBytes = isLow ? VOLUME_BYTES - LOW_SPACE_BYTES : 0;
  }

  /** See `SimulatedDisk.search`. */
  search(text: string): readonly string[] {
    return this.#disk.search(text);
  }

  /** Makes the next flush fail. Its data may be lost. */
  failNextFlush(): void {
    this.#failsNextFlush = true;
  }

  /** Lets no operation end until the returned function is called; `undefined` if the disk hangs already. */
  hang(): (() => void) | undefined {
    if (this.#hung) return undefined;
    const hung: (() => void)[] = [];
    this.#hung = hung;
    return () => {
      if (this.#hung === hung) this.#hung = undefined;
      for (const resume of hung.splice(0)) resume();
    };
  }

  /** Returns the disk for one process, with simulated durations. */
  forProcess(process: SimulatedProcess): Disk {
    this.#disk.beforeOperation = (operation) => this.#wait(process, operation);
    return this.#disk.forProcess();
  }

  /** The process died, but the machine stays up. */
  kill(): void {
    this.#disk.kill();
    this.#failsNextFlush = false;
  }

  /** The machine lost power: unflushed data is lost, completely or in part. */
  crash(): void {
    this.#disk.crash();
    this.#failsNextFlush = false;
  }

  put(path: string, content: Uint8Array): void {
    this.#disk.put(path, content);
  }

  wipe(): void {
    for (const path of this.#disk.paths) this.#disk.delete(path);
  }

  /**
   * Flips a bit of older data; returns `undefined` if there is none. Spares the latest write to a log file:
   * damage there looks like a torn write, which is rightly cut off.
   */
  damage(random: Random): Damage | undefined {
    const written = this.#disk.paths
      .map((path) => ({ path, length: this.#lengthAtRest(path) }))
      .filter(({ length }) => length > 1);
    if (written.length === 0) return undefined;
    const file = written[integerBetween(random, 0, written.length)];
    return file && this.#flipBit(file.path, file.length, random);
  }

  /** Every second time, damages or deletes the rows of all snapshots, which share their files on a real disk. */
  damageRows(random: Random): Damage | undefined {
    const paths = this.#disk.paths.filter((path) => ROW_FILE.test(path));
    if (paths.length === 0 || random() < 0.5) return undefined;
    const damages = paths.map((path): Damage => {
      const content = this.#disk.content(path);
      if (content.length > 0 && random() < 0.5) return this.#flipBit(path, content.length, random);
      this.#disk.delete(path);
      return { mend: () => void (this.#disk.paths.includes(path) || this.#disk.put(path, content)) };
    });
    return { mend: () => damages.forEach((damage) => damage.mend()) };
  }

  #flipBit(path: string, length: number, random: Random): Damage {
    const byte = integerBetween(random, 0, length);
    const bit = integerBetween(random, 0, 8);
    this.#disk.flipBit(path, byte, bit);
    const value = this.#disk.content(path)[byte];
    return {
      path,
      byte,
      mend: () => {
        const isDamaged = this.#disk.paths.includes(path) && this.#disk.content(path)[byte] === value;
        if (isDamaged) this.#disk.flipBit(path, byte, bit);
      },
    };
  }

  /** Mends the damage once a node has read it. Nodes read most of the log only on demand. */
  mendWhenNoticed(damage: Damage): void {
    this.#unnoticed.push(damage);
  }

  /** The node stopped because it read damaged data. */
  noticed(): void {
    for (const damage of this.#unnoticed.splice(0).toReversed()) damage.mend();
  }

  #lengthAtRest(path: string): number {
    const inUse = lengthInUse(this.#disk.content(path));
    return LOG_FILE.test(path) ? Math.min(inUse, this.#disk.latestWrite(path)) : inUse;
  }

  #wait(process: SimulatedProcess, operation: DiskOperation): Promise<void> | undefined {
    const cost = COST_MS[operation];
    if (!cost) return undefined;
    const extraMs = operation === 'fdatasync' || operation === 'fsyncDirectory' ? this.extraFlushMs : 0;
    const durationMs = millisecondsBetween(this.#random, ...cost) * this.slowness + extraMs;
    return new Promise((resolve) => {
      const run = (): void => void process.schedule(durationMs, operation, resolve);
      if (this.#hung) this.#hung.push(run);
      else run();
    });
  }
}

/** Files are preallocated, so their length exceeds the written data. */
function lengthInUse(content: Uint8Array): number {
  return content.findLastIndex((byte) => byte !== 0) + 1;
}
