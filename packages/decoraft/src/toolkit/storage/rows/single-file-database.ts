import { crc32 } from 'node:zlib';
import { concatBytes, type RowCheckpoint, type RowFile } from '../../base/index.js';
import { ALL_ROWS, FrameReader, MemoryDatabase, writeFrames } from '../../rows/index.js';
import { IncomingFiles } from './incoming-files.js';
import { readRowFile } from './row-files.js';
import type { RowDirectory } from './row-directory.js';

export const SINGLE_FILE = 'all.rows';

type Directory = Pick<RowDirectory, 'closeAfter' | 'createCheckpoint' | 'disk'>;

/** The engine for a simulated disk, which RocksDB cannot use. Its checkpoint is one file of frames. */
export class SingleFileDatabase extends MemoryDatabase {
  readonly #directory: Directory;

  constructor(directory: Directory) {
    super();
    this.#directory = directory;
  }

  async load(path: string, file: RowFile): Promise<this> {
    const reader = new FrameReader();
    for await (const piece of readRowFile(this.#directory.disk, path, file))
      this.write(reader.push(new Uint8Array(piece)));
    return this;
  }

  checkpoint(): Promise<RowCheckpoint> {
    const creating = this.#directory.createCheckpoint(async (path) => {
      const data = concatBytes([...writeFrames(this.scan({ ...ALL_ROWS, from: '' }))]);
      const files = [{ name: SINGLE_FILE, bytes: data.length, checksum: crc32(data) }];
      const writer = new IncomingFiles(this.#directory.disk, path, files);
      try {
        await writer.begin();
        await writer.write(data);
      } finally {
        await writer.close();
      }
      return files;
    });
    // As with RocksDB, no file may appear after the log has closed: its directory may be deleted then.
    this.#directory.closeAfter(creating);
    return creating;
  }
}
