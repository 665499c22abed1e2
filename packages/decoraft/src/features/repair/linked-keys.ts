/**
 * A transaction *links* the keys that it changes. If a repair corrected only one of them, it would keep half of a
 * transfer. Links are transitive, so the keys form sets, and each set is repaired as a whole.
 */
import {
  listLinks,
  listUniqueIndexes,
  type MachineId,
  type OperationTable,
} from '../../toolkit/protocol/index.js';

/** Disjoint sets of keys, by their names. */
export class LinkedKeys {
  /** Lacks the keys without a link. All keys of a set share one array. */
  readonly #sets = new Map<string, string[]>();

  link(names: readonly string[]): void {
    const [first, ...others] = new Set(names);
    for (const other of others) this.#merge(this.#getSet(first!), this.#getSet(other));
  }

  /** Returns all keys of a set, or the key alone. The first one identifies the set until the next link. */
  list(name: string): readonly string[] {
    return this.#sets.get(name) ?? [name];
  }

  /** Returns some keys together with all that are linked to them. */
  expand(names: Iterable<string>): ReadonlySet<string> {
    const sets = new Set(Array.from(names, (name) => this.list(name)));
    return new Set([...sets].flat());
  }

  #getSet(name: string): string[] {
    if (!this.#sets.has(name)) this.#sets.set(name, [name]);
    return this.#sets.get(name)!;
  }

  /** Moves the smaller set, so that each key moves a logarithmic number of times. */
  #merge(one: string[], other: string[]): void {
    if (one === other) return;
    const [larger, smaller] = one.length >= other.length ? [one, other] : [other, one];
    for (const name of smaller) {
      larger.push(name);
      this.#sets.set(name, larger);
    }
  }
}

export interface ClassOfMachine {
  readonly id: MachineId;
  readonly table: Pick<OperationTable, 'code' | 'machine'>;
}

/**
 * Returns the machines whose keys are not independent: those whose commands or rules use `ref`, their receivers, and
 * those with a unique index.
 *
 * @param classes May have several releases of one machine.
 */
export function listLinkedMachines(classes: readonly ClassOfMachine[]): ReadonlySet<MachineId> {
  const linked = new Set<MachineId>();
  for (const { id, table } of classes) {
    if (listUniqueIndexes(table).length > 0) linked.add(id);
    for (const { receiver } of listLinks(table).filter(({ isLogged }) => isLogged)) {
      const named = classes.filter((each) => each.table.machine === receiver);
      linked.add(id);
      // A receiver that is not registered under its own class, such as a base class, may be any machine.
      for (const each of named.length > 0 ? named : classes) linked.add(each.id);
    }
  }
  return linked;
}
