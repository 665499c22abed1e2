import type { ImportedData, ImportTarget, MachineId } from 'decoraft/internal/protocol';
import { getErasureFingerprint } from 'decoraft/internal/replay';

/** The entities of one machine that were erased after a dump. An import must not bring them back. */
export class ErasedKeys {
  readonly #machine: MachineId;
  readonly #fingerprints: Set<string>;

  constructor({ erased, machine }: ImportTarget) {
    this.#machine = machine;
    this.#fingerprints = new Set(erased);
  }

  /** The fields of an entity must precede its rows, because only they name the owner. */
  covers(key: string, data: ImportedData): boolean {
    const fingerprints = this.#fingerprints;
    if (fingerprints.size === 0) return false;
    const ofEntity = getErasureFingerprint({ machine: this.#machine, key });
    // An erasure does not list the entities that its user had already destroyed.
    if (data.kind === 'fields' && data.owner && fingerprints.has(getErasureFingerprint(data.owner)))
      fingerprints.add(ofEntity);
    return fingerprints.has(ofEntity);
  }
}
