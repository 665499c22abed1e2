import type { MachineId } from '../../../protocol/index.js';
import type { Instances } from '../../instances/instances.js';
import type { VersionedMachine } from '../../machines/versioned-machine.js';
import type { PausableWork } from '../../entry/pausable.js';
import { createEntityInstances } from './entity-instances.js';
import { type EntityGroup, EntityStore } from './entity-store.js';
import type { StoreContext } from '../machine-store.js';
import type { TableStores } from '../tables/table-stores.js';
import type { EntityIndexes } from '../indexes/entity-indexes.js';
import type { Messages } from '../../messages/messages.js';
import type { MessageRunner } from '../../messages/runner.js';
import type { GroupLedger } from '../../messages/group-ledger.js';

const MAX_NAMED_KEYS = 20;

export interface StoringGroup extends StoreContext {
  readonly indexes: EntityIndexes;
  readonly messages: Messages;
  readonly messageRunner: MessageRunner;
  readonly quotas: GroupLedger;
  readonly tables: TableStores;
}

type Core = EntityGroup & StoringGroup;

/** The entities of all machines, with their timers. */
export class EntityStores {
  /** Sorted by machine ID: the order must be the same on every replica. */
  readonly stores = new Map<MachineId, EntityStore>();
  readonly #core: Core;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Called at registration. Returns `undefined` for a single machine. */
  host(machine: VersionedMachine): Instances | undefined {
    if (!machine.newest.hasKeys) return undefined;
    const { indexes, tables } = this.#core;
    const indexer = indexes.add(tables.getStore(machine.id));
    const store = new EntityStore(this.#core, machine, indexer);
    const sorted = [...this.stores.set(machine.id, store)].toSorted(([left], [right]) => left - right);
    this.stores.clear();
    for (const entry of sorted) this.stores.set(...entry);
    return createEntityInstances(store, this.#core, tables);
  }

  get timerCount(): number {
    return [...this.stores.values()].reduce((sum, store) => sum + store.timerCount, 0);
  }

  get nextDueMs(): number {
    let dueMs = Infinity;
    for (const [machine, store] of this.stores)
      if (this.#core.messages.takesTimers(machine)) dueMs = Math.min(dueMs, store.nextDueMs);
    return dueMs;
  }

  *fireTimers(limit: number): PausableWork {
    const { calls, messageRunner, messages, quotas, time } = this.#core;
    for (const [machine, store] of this.stores) {
      if (!messages.takesTimers(machine)) continue;
      for (const timer of store.takeDue(time, limit, (principal) => quotas.takesTimer(principal))) {
        yield* calls.step(() => messageRunner.fire(timer, timer.key));
        yield;
      }
    }
  }

  /** Returns a line for operators about each machine with failed entities. */
  describeFailed(): readonly string[] {
    return [...this.stores.values()].flatMap((store) => {
      const keys = store.listFailed(MAX_NAMED_KEYS + 1).map((key) => JSON.stringify(key));
      if (keys.length === 0) return [];
      const list = keys.fill('and more', MAX_NAMED_KEYS).join(', ');
      return `entities of ${store.machine.name} cannot wake or migrate: ${list}`;
    });
  }

  close(): void {
    for (const store of this.stores.values()) store.close();
  }
}
