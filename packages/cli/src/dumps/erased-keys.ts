import {
  DEFAULT_GROUP,
  type ImportedData,
  type ImportTarget,
  type MachineId,
} from 'decoraft/internal/protocol';
import { COLUMN, getErasureFingerprint } from 'decoraft/internal/replay';
import { type ImportFile, readRows } from './import-file.js';

/** The entities of one machine that were erased after a dump. An import must not bring them back. */
export class ErasedKeys {
  readonly #machine: MachineId;
  readonly #fingerprints: Set<string>;

  constructor({ erased, machine }: ImportTarget) {
    this.#machine = machine;
    this.#fingerprints = new Set(erased);
  }

  /**
   * @param file The first file of the import for this machine. If it has only rows, the dump supplies their owners.
   * @param group The group in the dump, unless the target receives the rows of all groups.
   */
  static async read(target: ImportTarget, file: ImportFile, group: string | undefined): Promise<ErasedKeys> {
    const erased = new ErasedKeys(target);
    if (!file.owners || target.erased.length === 0) return erased;
    for await (const { readCells } of readRows(file.owners, () => undefined)) {
      const cells = readCells();
      if (group === undefined || group === (cells[COLUMN.group] ?? DEFAULT_GROUP))
        erased.#noteOwner(cells[COLUMN.key] as string, cells[COLUMN.owner]);
    }
    return erased;
  }

  /** The fields of an entity must precede its rows, because only they name the owner. */
  covers(key: string, data: ImportedData): boolean {
    if (this.#fingerprints.size === 0) return false;
    if (data.kind === 'fields') this.#noteOwner(key, data.owner);
    return this.#fingerprints.has(getErasureFingerprint({ machine: this.#machine, key }));
  }

  /** An erasure does not list the entities that its user had already destroyed. */
  #noteOwner(key: string, owner: unknown): void {
    if (typeof owner === 'string' && this.#fingerprints.has(getErasureFingerprint(owner)))
      this.#fingerprints.add(getErasureFingerprint({ machine: this.#machine, key }));
  }
}
