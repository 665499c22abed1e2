import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { DecoraftError, NO_BYTES, type RowFile } from '../../base/index.js';
import { type Disk, type DiskFile, PeriodicFlush, withDiskFullError, writeAll } from '../disk.js';
import { ifExists } from '../errors.js';
import { measureRowFile } from './row-files.js';

/** No such name leaves its folder. */
const FILE_NAME = /^\w[\w.-]{0,63}$/;
const DESCRIPTION = 'the rows from the leader';

/** @throws DecoraftError `InvalidArgument` */
export function checkFileNames(files: readonly RowFile[]): void {
  const seen = new Set<string>();
  for (const { name } of files) {
    if (!FILE_NAME.test(name) || seen.has(name))
      throw new DecoraftError(
        'InvalidArgument',
        `a snapshot lists the invalid or repeated file ${JSON.stringify(name.slice(0, 80))}`,
      );
    seen.add(name);
  }
}

/** The file that receives the next bytes. */
interface PartialFile {
  readonly file: DiskFile;
  readonly flusher: PeriodicFlush;
  bytes: number;
  checksum: number;
}

/** Divides received bytes among the files of a snapshot. A file with a wrong checksum starts again. */
export class IncomingFiles {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #files: readonly RowFile[];
  /** The files that are not verified and flushed yet. */
  #missing: RowFile[] = [];
  #completeBytes = 0;
  #partial: PartialFile | undefined;

  constructor(disk: Disk, path: string, files: readonly RowFile[]) {
    this.#disk = disk;
    this.#path = path;
    this.#files = files;
  }

  get receivedBytes(): number {
    return this.#completeBytes + (this.#partial?.bytes ?? 0);
  }

  get isComplete(): boolean {
    return this.#missing.length === 0;
  }

  /** Begins at the first byte, or at the position that an earlier process has reached. */
  async begin({ resumes = false } = {}): Promise<void> {
    await this.close();
    this.#missing = [...this.#files];
    this.#completeBytes = 0;
    if (this.isComplete) return;
    await withDiskFullError(this.#path, DESCRIPTION, () => this.#disk.createDirectory(this.#path));
    for (const { bytes, name } of resumes ? this.#files : []) {
      const found = await ifExists(measureRowFile(this.#disk, this.#path, name));
      if (!found || found.bytes > bytes) break;
      const file = await this.#disk.open(join(this.#path, name), 'existing');
      this.#partial = { ...found, file, flusher: new PeriodicFlush(file) };
      if (found.bytes < bytes || !(await this.#endFile())) break;
    }
    await this.write(NO_BYTES);
  }

  async write(data: Uint8Array): Promise<void> {
    for (let rest = data; !this.isComplete;) {
      const { bytes, name } = this.#missing[0]!;
      const path = join(this.#path, name);
      const partial = (this.#partial ??= await this.#create(path));
      const piece = rest.subarray(0, bytes - partial.bytes);
      const writing = withDiskFullError(path, DESCRIPTION, () =>
        writeAll(partial.file, piece, partial.bytes),
      );
      partial.checksum = crc32(piece, partial.checksum);
      await writing;
      partial.bytes += piece.length;
      if (partial.bytes < bytes) return partial.flusher.recordWrite(piece.length);
      if (!(await this.#endFile())) return;
      rest = rest.subarray(piece.length);
    }
  }

  async close(): Promise<void> {
    const partial = this.#partial;
    this.#partial = undefined;
    await partial?.file.close();
  }

  async #create(path: string): Promise<PartialFile> {
    const file = await withDiskFullError(path, DESCRIPTION, () => this.#disk.open(path, 'create'));
    return { file, flusher: new PeriodicFlush(file), bytes: 0, checksum: 0 };
  }

  /** Returns whether the file is intact. */
  async #endFile(): Promise<boolean> {
    const { checksum, file } = this.#partial!;
    await file.fdatasync();
    await this.close();
    if (checksum !== this.#missing[0]!.checksum) return false;
    if (this.#missing.length === 1) await this.#disk.fsyncDirectory(this.#path);
    this.#completeBytes += this.#missing.shift()!.bytes;
    return true;
  }
}
