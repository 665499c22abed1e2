import { afterEventLoopTurn } from '../../base/index.js';
import type { SnapshotMetadata, StoredSnapshot } from '../../raft/index.js';
import { readTotals, readVerified, writeFrames } from '../../rows/index.js';
import { withoutSnapshotData } from '../log/log-change.js';

/** A snapshot whose data includes its rows, so that it depends on no engine. */
export interface ExportedSnapshot extends SnapshotMetadata {
  readonly dataBytes: number;
  /** Rejects with `Corrupted`, at the latest after the last chunk. */
  chunks(): AsyncIterable<Uint8Array>;
}

/**
 * Returns a snapshot for a backup. Valid while `stored` is open.
 *
 * @param soon Lets the event loop handle other events between two chunks of rows.
 * @param omitted The IDs of machines whose rows it leaves out. Its totals still have them, so no restore accepts it.
 */
export async function exportSnapshot(
  stored: Pick<StoredSnapshot, keyof ExportedSnapshot | 'openRows'>,
  soon: (task: () => void) => void = afterEventLoopTurn,
  omitted: readonly number[] = [],
): Promise<ExportedSnapshot & { readonly isPartial: boolean }> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield* stored.chunks();
    const rows = await stored.openRows('read');
    try {
      for (const chunk of writeFrames(rows ? readVerified(rows, omitted) : [])) {
        yield chunk;
        await new Promise<void>((resolve) => soon(resolve));
      }
    } finally {
      rows?.close();
    }
  }
  const rows = await stored.openRows('read');
  try {
    return {
      ...withoutSnapshotData(stored),
      dataBytes: stored.dataBytes + (rows ? readTotals(rows).without(omitted).bytes : 0),
      isPartial: rows !== undefined && readTotals(rows).machines.some((machine) => omitted.includes(machine)),
      chunks,
    };
  } finally {
    rows?.close();
  }
}
