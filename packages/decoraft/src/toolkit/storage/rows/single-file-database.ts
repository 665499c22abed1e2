import { concatBytes, type RowCheckpoint, type RowFile } from '../../base/index.js';
import { ALL_ROWS, FrameReader, MemoryDatabase, writeFrames } from '../../rows/index.js';
import { crc32 } from '../checksum.js';
import { IncomingFiles } from './incoming-files.js';
import { readRowFile } from './row-files.js';
import type { RowDirectory } from './row-directory.js';

export const SINGLE_FILE = 'all.rows';

/** The engine for a simulated disk, which RocksDB cannot use. Its checkpoint is one file of frames. */
export class SingleFileDatabase extends MemoryDatabase {
  readonly #directory: Pick<RowDirectory, 'createCheckpoint' | 'disk'>;

  constructor(directory: Pick<RowDirectory, 'createCheckpoint' | 'disk'>) {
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
    return this.#directory.createCheckpoint(async (path) => {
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
  }
}
