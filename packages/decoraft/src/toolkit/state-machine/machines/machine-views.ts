import type { MachineId } from '../../protocol/index.js';
import { openMachineState } from '../fields/machine-state.js';
import type { WriteObserver } from '../fields/object-graph.js';
import type { StateSource } from '../fields/state-source.js';
import type { RegisteredMachine } from './registration.js';
import { findShallowCollections } from './without-rollback.js';

/** Encoding a larger machine takes seconds. */
const LARGE_BYTES = 32_000_000;

/** The state of one machine in a view. */
export interface MachineView {
  readonly machine: MachineId;
  readonly source: StateSource;
  readonly onEncoded?: (bytes: number) => void;
  readonly close: () => void;
}

/** Keeps the open views of one machine unchanged while a transaction runs. */
export interface CopyOnWrite extends WriteObserver {
  /** Must be called before changes that the observer does not see. */
  settle(): void;
}

interface OpenView extends MachineView {
  /** Whether the undo log sees the changes of the machine's commands. */
  readonly isObserved: boolean;
}

/** Open views of machine states. Each must keep showing the state from before the machine's next command. */
export class MachineViews {
  /** Almost always empty. A view is removed when it is settled. */
  readonly #views = new Set<OpenView>();
  /** The size at which each large machine is reported again. */
  readonly #largeBytes = new Map<MachineId, number>();
  readonly #onLarge: (name: string, bytes: number) => void;

  constructor(onLarge: (name: string, bytes: number) => void) {
    this.#onLarge = onLarge;
  }

  /** @throws DecoraftError See {@link openMachineState}. */
  open(machine: RegisteredMachine): MachineView {
    const isObserved = machine.isTransactional;
    const findShallow = isObserved ? undefined : findShallowCollections(machine.instance);
    const source = openMachineState(machine, findShallow);
    const view: OpenView = {
      machine: machine.id,
      source,
      isObserved,
      onEncoded: (bytes) => {
        if (bytes <= (this.#largeBytes.get(machine.id) ?? LARGE_BYTES)) return;
        this.#largeBytes.set(machine.id, 2 * bytes);
        this.#onLarge(machine.name, bytes);
      },
      close: () => {
        source.close();
        this.#views.delete(view);
      },
    };
    this.#views.add(view);
    return view;
  }

  /** Whether a command would have to wait for {@link settleSome}. */
  get needsSettling(): boolean {
    for (const { isObserved } of this.#views) if (!isObserved) return true;
    return false;
  }

  /** Call it before each command. Returns the observer for its transaction, if the machine has open views. */
  prepareChange(machine: MachineId): CopyOnWrite | undefined {
    if (this.#views.size === 0) return undefined;
    const views = [...this.#views].filter((view) => view.machine === machine);
    if (!views[0]?.isObserved) {
      this.settle(machine);
      return undefined;
    }
    const preserve = (value: object): void => {
      for (const { source } of views) source.preserve(value);
    };
    return { write: preserve, settle: () => this.settle(machine) };
  }

  /** Makes the views of a machine independent of it, so that it may change in any way. */
  settle(machine: MachineId): void {
    for (const view of this.#views) {
      if (view.machine !== machine) continue;
      view.source.settle();
      this.#views.delete(view);
    }
  }

  /** Does a piece of the work that the next commands would have to do. Returns true if nothing is left. */
  settleSome(): boolean {
    for (const view of this.#views) {
      if (view.isObserved) continue;
      if (!view.source.settleSome()) return false;
      this.#views.delete(view);
    }
    return true;
  }
}
