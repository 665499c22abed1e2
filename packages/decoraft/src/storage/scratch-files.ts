/**
 * Scratch tables in files of lmdb. They are never flushed: a start deletes them, and a restore fills new
 * ones.
 */
import { rmSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { open as openLmdb, RootDatabase } from 'lmdb';
import {
  ByteReader,
  ByteWriter,
  type CreateScratchTable,
  DecoraftError,
  getErrorMessage,
  type Logger,
  type ScratchTable,
} from '../base/index.js';
import { crc32 } from './checksum.js';

/** Not a literal in the import, so that bundlers leave the native module alone. */
const LMDB = 'lmdb';
const CHECKSUM_BYTES = 4;
/** A transaction costs ten times as much as a change in it, so changes wait until there are this many. */
const BATCH_CHANGES = 256;
const BATCH_BYTES = 2 ** 20;

/**
 * Empties `directory`, and returns a function that creates tables in it; `undefined`, after a warning, if
 * lmdb cannot be loaded.
 */
export async function prepareScratchFiles(
  directory: string,
  logger: Logger,
): Promise<CreateScratchTable | undefined> {
  await rm(directory, { recursive: true, force: true });
  let open: typeof openLmdb;
  try {
    ({ open } = (await import(LMDB)) as { open: typeof openLmdb });
  } catch (thrown) {
    const message =
      'could not load lmdb, so idle entities stay in memory; run `npm install lmdb`, and keep it out of bundles';
    logger.log('warn', message, { reason: getErrorMessage(thrown) });
    return undefined;
  }
  await mkdir(directory, { recursive: true });
  let count = 0;
  // The number is the extension: lmdb retains the last database of each base name, 80 kB, even after close().
  return () => new ScratchFile(open, join(directory, `table.${++count}`));
}

class ScratchFile implements ScratchTable {
  readonly #path: string;
  readonly #database: RootDatabase<Uint8Array, Uint8Array>;
  /** Unwritten changes by their key in Latin-1. A deletion has no value. */
  readonly #changes = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array | undefined }>();
  #changedBytes = 0;

  constructor(open: typeof openLmdb, path: string) {
    this.#path = path;
    const options = {
      encoding: 'binary',
      keyEncoding: 'binary',
      noSync: true,
      overlappingSync: false,
    } as const;
    this.#database = this.#guard(() => open<Uint8Array, Uint8Array>({ ...options, path, noSubdir: true }));
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const change = this.#changes.get(toLatin1(key));
    if (change) return change.value;
    return this.#guard(() => {
      // Valid until the next read.
      const stored = this.#database.getBinaryFast(key);
      if (!stored) return undefined;
      const reader = new ByteReader(new Uint8Array(stored.subarray(0, stored.length)));
      const [checksum, value] = [reader.u32(), reader.rest()];
      if (checksum !== crc32(value, crc32(key))) throw new Error('a value does not match its checksum');
      return value;
    });
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.#change(key, value);
  }

  delete(key: Uint8Array): void {
    this.#change(key, undefined);
  }

  listKeys(first: Uint8Array, limit: number): readonly Uint8Array[] {
    this.#flush();
    // Read at once: an open read transaction would keep the file from reusing its pages.
    return this.#guard(() =>
      Array.from(this.#database.getKeys({ start: first, limit }), (key) => new Uint8Array(key)),
    );
  }

  close(): void {
    // If this fails, the next start deletes the files.
    this.#database.close().catch(() => undefined);
    try {
      for (const suffix of ['', '-lock']) rmSync(this.#path + suffix, { force: true });
    } catch {}
  }

  #change(key: Uint8Array, value: Uint8Array | undefined): void {
    this.#changes.set(toLatin1(key), { key, value });
    this.#changedBytes += value?.length ?? 0;
    if (this.#changes.size >= BATCH_CHANGES || this.#changedBytes >= BATCH_BYTES) this.#flush();
  }

  #flush(): void {
    if (this.#changes.size === 0) return;
    const write = (): void => {
      for (const { key, value } of this.#changes.values()) {
        if (value) this.#database.putSync(key, addChecksum(key, value));
        else this.#database.removeSync(key);
      }
    };
    this.#guard(() => this.#database.transactionSync(write));
    this.#changes.clear();
    this.#changedBytes = 0;
  }

  #guard<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (cause) {
      const message = `${this.#path} holds sleeping entities and has failed: ${getErrorMessage(cause)}; check the disk and its free space, then restart the node`;
      throw new DecoraftError('DiskFailed', message, { cause });
    }
  }
}

function addChecksum(key: Uint8Array, value: Uint8Array): Uint8Array {
  return new ByteWriter(CHECKSUM_BYTES + value.length)
    .u32(crc32(value, crc32(key)))
    .raw(value)
    .finish();
}

function toLatin1(key: Uint8Array): string {
  return String.fromCharCode.apply(undefined, key as unknown as number[]);
}
