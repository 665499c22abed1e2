import { rethrowFault } from '../../../base/index.js';
import { listLinks, type MachineId } from '../../../protocol/index.js';
import { type CodeReloader, isOwnMachine, type UserCall } from '../execution/user-calls.js';
import type { MachineRegistry } from './machine-registry.js';

type Limit = (call: UserCall, work: () => void) => void;

/** Decides when the machines of one replica move to freshly evaluated code: directly before their next call. */
export class Reloader implements CodeReloader {
  readonly #core: { readonly machines: MachineRegistry };
  /**
   * The instances whose successors could not be constructed. They continue with their old code, because they have
   * the only copy of that state. Another try before each call could take a whole time limit.
   */
  readonly #stuck = new WeakSet<object>();

  constructor(core: { readonly machines: MachineRegistry }) {
    this.#core = core;
  }

  discard(id: MachineId): void {
    const machine = this.#core.machines.find(id);
    if (!machine) return;
    machine.discardCode();
    this.#stuck.delete(machine.active.instance);
  }

  discardAll(): void {
    for (const machine of this.#core.machines.registered())
      if (!isOwnMachine({ machine })) this.discard(machine.id);
  }

  maybeReload(id: MachineId, limit?: Limit): void {
    const { machines } = this.#core;
    const table = machines.find(id)?.active.table;
    if (!limit || !table || listLinks(table).length === 0) return this.#maybeReloadOne(id, limit);
    // A reload within a nested call would count against the time limit of its caller.
    for (const machine of machines.registered()) this.#maybeReloadOne(machine.id, limit);
  }

  #maybeReloadOne(id: MachineId, limit: Limit | undefined): void {
    const { machines } = this.#core;
    const machine = machines.find(id);
    if (!machine?.needsReload || this.#stuck.has(machine.active.instance)) return;
    const { active } = machine;
    const reload = (): void => machine.reload({ keepsState: true });
    try {
      if (limit) limit({ machine: active, method: `the reload of ${active.name}`, isLarge: true }, reload);
      else reload();
    } catch {
      // The supervisor reports a fault. A constructor that throws only now must not fail every call.
      rethrowFault();
      this.#stuck.add(active.instance);
    }
    machines.getInstances(id).reloaded?.();
  }
}
