/** Reads and verifies the files of rows as plain bytes, without their engine. */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { RowFile } from '../../base/index.js';
import { type Disk, type DiskFile, readAll } from '../disk.js';
import { corrupted, ifExists } from '../errors.js';

const PIECE_BYTES = 2 ** 20;
/** On a busy node, each read of a snapshot waits for a whole turn of the event loop. */
const MEASURED_BYTES = 8 * 2 ** 20;

/** Whether RocksDB never changes this file, and verifies each block that it reads. */
export const isTableFile = (name: string): boolean => /\.(sst|blob)$/.test(name);

/** Yields the bytes from `from` up to `to` or the end. Each piece is only valid until the next is requested. */
async function* readPieces(
  file: DiskFile,
  from: number,
  to: number,
  pieceBytes = PIECE_BYTES,
): AsyncGenerator<Uint8Array> {
  const buffer = Buffer.allocUnsafeSlow(Math.min(pieceBytes, to - from));
  for (let at = from, count = 1; at < to && count > 0; at += count) {
    count = await file.read(buffer.subarray(0, to - at), at);
    yield buffer.subarray(0, count);
  }
}

/** Returns the size and checksum that a file has now. */
export async function measureRowFile(disk: Disk, folder: string, name: string): Promise<RowFile> {
  const file = await disk.open(join(folder, name), 'existing');
  try {
    const bytes = await file.size();
    let checksum = 0;
    for await (const piece of readPieces(file, 0, bytes, MEASURED_BYTES)) checksum = crc32(piece, checksum);
    return { name, bytes, checksum };
  } finally {
    await file.close();
  }
}

/**
 * Yields a file from byte `from` on. Each piece is only valid until the next is requested.
 *
 * @throws DecoraftError `Corrupted` if it is missing or has another size; from byte 0, also for its checksum.
 */
export async function* readRowFile(
  disk: Disk,
  folder: string,
  listed: RowFile,
  from = 0,
): AsyncGenerator<Uint8Array> {
  const path = join(folder, listed.name);
  const file = await ifExists(disk.open(path, 'existing'));
  if (!file) throw corrupted(path, 0, 'the file is missing');
  try {
    const bytes = await file.size();
    if (bytes !== listed.bytes)
      throw corrupted(path, bytes, `the file ends here but should have ${listed.bytes} bytes`);
    let at = from;
    let checksum = 0;
    for await (const piece of readPieces(file, from, bytes)) {
      at += piece.length;
      checksum = crc32(piece, checksum);
      if (from === 0 && at === bytes && checksum !== listed.checksum)
        throw corrupted(path, 0, 'the checksum of the file does not match');
      yield piece;
    }
  } finally {
    await file.close();
  }
}

/**
 * @param readsTables Whether to read the table files too. Their sizes are compared in any case.
 * @throws DecoraftError `Corrupted`
 */
export async function verifyRowFiles(
  disk: Disk,
  folder: string,
  files: readonly RowFile[],
  readsTables: boolean,
): Promise<void> {
  for (const file of files) {
    const from = readsTables || !isTableFile(file.name) ? 0 : file.bytes;
    for await (const _ of readRowFile(disk, folder, file, from)) void _;
  }
}

/** Returns `undefined` if the file is missing. */
export async function readSmallFile(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  const file = await ifExists(disk.open(path, 'existing'));
  try {
    return file && (await readAll(file, 0, await file.size()));
  } finally {
    await file?.close();
  }
}
