import { NO_BYTES, type RowKey } from '../../../base/index.js';
import type { MachineId } from '../../../protocol/index.js';
import { type MachineRows, toPrefixRange } from '../../../rows/index.js';
import type { WatchedRows } from '../calls/live-queries.js';
import type { VersionedMachine } from '../machines/versioned-machine.js';
import type { ReplicaContext } from '../replica-context.js';
import { decodeDirectory, encodeDirectory, GARBAGE, OWNERS, readOwner, toTablePrefix } from './layout.js';
import { createSummary } from './summary.js';

/** A step of background work ends at this size of its rows. */
export const STEP_BYTES = 2 ** 20;
/** Visiting a directory costs as much as this many rows. */
export const DIRECTORY_ROWS = 4;

/** The rows of all tables of one machine. Runs no code of the user. */
export class TableStore {
  readonly id: MachineId;
  readonly rows: Pick<MachineRows, 'get' | 'list'>;
  /** Like {@link rows}, for reads on which a live query depends. */
  readonly watched: WatchedRows;
  summary = createSummary();
  readonly #core: ReplicaContext;

  constructor(core: ReplicaContext, id: MachineId) {
    const rows = core.rows.forMachine(id);
    this.#core = core;
    this.id = id;
    this.rows = rows;
    this.watched = core.live.watchRows(id, rows);
  }

  get machine(): VersionedMachine {
    return this.#core.machines.find(this.id)!;
  }

  /** `hashBehaviour` of the code that the group has activated. */
  get behaviour(): number {
    return this.#core.machines.activations.of(this.id)?.behaviour ?? 0;
  }

  get hasWork(): boolean {
    return this.summary.ownersWithGarbage > 0 || this.summary.unswept !== '';
  }

  /** Sets or deletes a row of an owner. Every change passes here, also those of a split. */
  write(key: RowKey, value: Uint8Array | undefined): void {
    if (key === readOwner(key)) {
      const [hadGarbage, hasGarbage] = [this.#count(this.rows.get(key), -1), this.#count(value, 1)];
      if (hasGarbage && !hadGarbage) this.watched.set(GARBAGE + key, NO_BYTES);
      if (hadGarbage && !hasGarbage) this.watched.delete(GARBAGE + key);
    }
    if (value) this.watched.set(key, value);
    else this.watched.delete(key);
    this.#core.features.ownership.noteRowChange(this.id, key);
  }

  beginSweep(): void {
    if (this.summary.versions.size > 0) this.summary.unswept = OWNERS;
  }

  /** Deletes the first rows from `from` up to `to`. Returns their number, or `limit` if they fill a step. */
  deleteSome(from: RowKey, to: RowKey, limit: number): number {
    const rows = this.rows.list({ from, to }, limit, 4 * STEP_BYTES);
    for (const [key] of rows) this.write(key, undefined);
    return rows.reduce((sum, [, value]) => sum + value.length, 0) >= STEP_BYTES ? limit : rows.length;
  }

  /** Deletes about `limit` rows of tables that were cleared, dropped or destroyed. */
  collectGarbage(limit: number): void {
    let left = limit;
    for (const [mark] of this.rows.list(toPrefixRange(GARBAGE), limit / DIRECTORY_ROWS)) {
      const owner = mark.slice(GARBAGE.length);
      const directory = decodeDirectory(this.rows.get(owner)!);
      const kept = Array.from(directory.heads.values(), (head) => toTablePrefix(owner, head));
      let from = `${owner}\0`;
      for (const to of [...kept.toSorted(), toPrefixRange(owner).to]) {
        if ((left -= this.deleteSome(from, to, left)) <= 0) return;
        from = toPrefixRange(to).to;
      }
      this.write(owner, encodeDirectory({ ...directory, hasGarbage: false }));
      left -= DIRECTORY_ROWS;
    }
  }

  /** Returns whether the directory has garbage. */
  #count(directory: Uint8Array | undefined, sign: 1 | -1): boolean {
    if (!directory) return false;
    const [{ summary }, { hasGarbage, heads }] = [this, decodeDirectory(directory)];
    if (hasGarbage) summary.ownersWithGarbage += sign;
    for (const { failedBehaviour, version } of heads.values()) {
      if (failedBehaviour !== 0) summary.failedTables += sign;
      const count = (summary.versions.get(version) ?? 0) + sign;
      if (count > 0) summary.versions.set(version, count);
      else summary.versions.delete(version);
    }
    return hasGarbage;
  }
}
