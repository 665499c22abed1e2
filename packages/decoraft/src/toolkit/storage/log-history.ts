import type { PurgeRecord } from './metadata.js';

/**
 * The steps by which a log gets rid of the files that may hold deleted data. `server/history/` decides when,
 * and runs them in this order. A crash between any two loses nothing. Methods reject like `LogStore.append`.
 */
export interface LogHistory {
  readonly lastPurge: PurgeRecord;
  /** When the open database of rows was begun, perhaps on another node. Infinite if there is none. */
  readonly rowsSinceMs: number;
  /** The number of snapshots of other nodes that this process has installed. */
  readonly installCount: number;
  /** Continues the log in a new segment. Afterwards, the older segments have no entry above `lastIndex()`. */
  beginSegment(): Promise<void>;
  /** Lets the next saved snapshot replace one of the same index. */
  outdateSnapshot(): void;
  /** Whether a transfer or a backup reads a snapshot that was saved before {@link outdateSnapshot}. */
  readonly hasOldReaders: boolean;
  /** Ends those readers. Deletes all snapshots but the newest, and the segments that compaction has freed. */
  finishPurge(record: PurgeRecord): Promise<void>;
}
