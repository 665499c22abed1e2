/**
 * A cloned server has the same cluster ID, disks and log as its original, so it continues the same history. To the
 * store, it looks like a restart. Only the original can notice the clone, and must do so before its next upload.
 *
 * So each uploader stores a random number in the object `writer`, and reads it again before it appends. If it finds
 * another number, it compares the history with its log. A change of the leader passes that comparison.
 */
import type { Random } from '../../../toolkit/base/index.js';
import { type Claim, type History, isUnreadable } from './history.js';
import type { HistoryEnd } from './resume.js';

/** The claim of one uploader. Methods reject if the store fails. */
export class WriterClaim {
  readonly writer: number;
  /** See {@link Claim.beganMs}. */
  beganMs: number | undefined;

  constructor(random: Random) {
    this.writer = Math.floor(random() * 2 ** 48);
  }

  async isHeld(history: History): Promise<boolean> {
    return (await readClaim(history))?.writer === this.writer;
  }

  /** Replaces the claim of any other uploader, but keeps the beginning of the history. */
  async take({ history, snapshot }: HistoryEnd): Promise<void> {
    const stored = await readClaim(history);
    // An old history has no claim, and a leader may have stopped just after the first snapshot.
    const beganMs = snapshot && (stored?.beganMs ?? (await history.listSnapshots())[0]?.timeMs);
    if (stored?.writer !== this.writer || stored.beganMs !== beganMs)
      await history.writeClaim({ writer: this.writer, beganMs });
    this.beganMs = beganMs;
  }

  /** Records that the first snapshot has arrived, unless another uploader has taken over in the meantime. */
  async begin(history: History, beganMs: number): Promise<void> {
    if (this.beganMs !== undefined || !(await this.isHeld(history))) return;
    await history.writeClaim({ writer: this.writer, beganMs });
    this.beganMs = beganMs;
  }
}

/** An unreadable claim counts as absent, so that the uploader checks the history and replaces the claim. */
async function readClaim(history: History): Promise<Claim | undefined> {
  try {
    return await history.readClaim();
  } catch (thrown) {
    if (isUnreadable(thrown)) return undefined;
    throw thrown;
  }
}
