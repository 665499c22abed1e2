import { DecoraftError, rethrowFault } from '../../base/index.js';
import { BUNDLE_PART, type MachineId } from '../../protocol/index.js';
import type { CodePin, MachineClass } from '../machines/definition.js';
import type { MachineRegistry } from './machine-registry.js';
import { describeRecovery } from '../machines/mismatches.js';

/** Finds the code for work that outlasts an upgrade. Releases keep it, as they do for old entries of the log. */
export class PinnedCode {
  /** Set when this build has lacked such code. Other replicas may have it, so this one must stop. */
  failure: DecoraftError | undefined;
  readonly #machines: MachineRegistry;

  constructor(machines: MachineRegistry) {
    this.#machines = machines;
  }

  /** Names the code that the group has activated, which is the same on all replicas. */
  pin(machine: MachineId, part: string): CodePin {
    const { fingerprint, id, release } = this.#machines.activations.of(machine)!.code!;
    return { code: fingerprint[BUNDLE_PART] ?? fingerprint[part]!, releaseId: id, release };
  }

  /** Throws like {@link load}, but does not load a release that the build lists. */
  assertKept(id: MachineId, part: string, pin: CodePin): void {
    if (this.#machines.find(id)!.findReleaseId(pin.release) !== pin.releaseId) this.load(id, part, pin);
  }

  /** @throws DecoraftError `SchemaMismatch` if this build lacks the code. That stops the replica. */
  load(id: MachineId, part: string, pin: CodePin): MachineClass {
    const { release, releaseId } = pin;
    const machine = this.#machines.find(id)!;
    let cause: unknown;
    try {
      const type = machine.findCode(part, pin);
      if (type) return type;
    } catch (thrown) {
      rethrowFault(thrown);
      cause = thrown;
    }
    const message = `${machine.name} has runs that began with release ${release}, which this build lacks; ${describeRecovery(releaseId)}`;
    throw (this.failure = new DecoraftError('SchemaMismatch', message, { cause, data: { code: releaseId } }));
  }
}
