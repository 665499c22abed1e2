import type { RocksDatabase } from '@harperfast/rocksdb-js';
import { type RowKey, sleep, systemClock } from '../../base/index.js';

const SLICE_MS = 5;

/** Copies all rows in slices, between which the event loop runs. Rejects with the errors of the engine. */
export async function copyRows(from: RocksDatabase, to: RocksDatabase, signal: AbortSignal): Promise<void> {
  let sinceMs = performance.now();
  for (const { key, value } of from.getRange() as Iterable<{ key: RowKey; value: Buffer }>) {
    while (performance.now() - sinceMs > SLICE_MS || to.isWriteStalled()) {
      await sleep(systemClock, 1);
      signal.throwIfAborted();
      // A database that has failed may stay stalled.
      const failure = to.getLastError();
      if (failure) throw failure;
      sinceMs = performance.now();
    }
    to.putSync(key, value);
  }
}
