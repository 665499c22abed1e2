/**
 * Keeps derived entities and their originals, such as those of the login, equal to their actual state. No candidate
 * changes or repairs them, but its rules and commands read them.
 */
import type { MachineId } from '../../toolkit/protocol/index.js';
import type { Address } from '../../toolkit/state-machine/entry/delivery.js';
import { hasDerivedEntities, isDerived } from '../../toolkit/state-machine/registry/derived.js';
import type { EntityReplica } from './image.js';
import type { Shadow } from './shadow.js';

export class DerivedMirror {
  readonly machines: ReadonlySet<MachineId>;
  readonly #shadow: Shadow;
  /** The entities that have changed since the last {@link update}, each with its part. */
  readonly #changed: (readonly [actual: EntityReplica, address: Address])[] = [];

  constructor(shadow: Shadow) {
    const registered = [...shadow.replica.machines.registered()];
    const mirrored = registered.filter(({ instance }) => isDerived(instance) || hasDerivedEntities(instance));
    this.machines = new Set(mirrored.map(({ id }) => id));
    this.#shadow = shadow;
  }

  /** Ignores other machines. Safe to call within a command. */
  noteChange(actual: EntityReplica, address: Address): void {
    if (this.machines.has(address.machine)) this.#changed.push([actual, address]);
  }

  /** Must be called before the candidate runs any code. */
  update(): void {
    for (const [actual, { key, machine }] of this.#changed.splice(0))
      this.#shadow.mirror(actual, { machine, key: key! });
  }
}
