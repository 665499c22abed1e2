import type { MachineId } from '../../../protocol/index.js';
import type { ReplicaOptions } from '../../replica-options.js';
import { toErrorOutcome } from '../../replica/entry-result.js';
import type { Instances } from '../../replica/machines/instances.js';
import type { VersionedMachine } from '../../replica/machines/machine-versions.js';
import type { Steps } from '../../replica/pausable.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { Feature } from '../../replica/seams.js';
import { createEntityInstances } from './entity-instances.js';
import { EntityStore, type EntityStoreOptions } from './entity-store.js';
import type { ScratchGuard } from './scratch-guard.js';

type Options = ReplicaOptions & Pick<EntityStoreOptions, 'shard'> & { readonly scratch: ScratchGuard };

/** The entities of all machines, with their timers and migrations. */
export class EntityStores implements Feature {
  /** Sorted by machine ID: the order must be the same on every replica. */
  readonly stores = new Map<MachineId, EntityStore>();
  readonly #core: ReplicaCore;
  readonly #options: Options;

  constructor(core: ReplicaCore, options: Options) {
    this.#core = core;
    this.#options = options;
  }

  /** Returns `undefined` for a single machine. */
  add(machine: VersionedMachine): Instances | undefined {
    const { entityOptions } = machine.newest;
    if (!entityOptions) return undefined;
    const { machines } = this.#core;
    const { beforeChange, onLargeEntity, scratch, shard } = this.#options;
    const store = new EntityStore({
      ...entityOptions,
      machine,
      shard,
      createTable: scratch.createTable,
      onFatal: scratch.fail,
      getVersion: () => machines.activations.of(machine.id)?.activated.version ?? 1,
      connect: (runnable, entity) => machines.toRunnable(runnable, entity),
      onLarge: onLargeEntity,
    });
    const sorted = [...this.stores.set(machine.id, store)].toSorted(([left], [right]) => left - right);
    this.stores.clear();
    for (const entry of sorted) this.stores.set(...entry);
    return createEntityInstances(store, (key) => shard.assertHolds(key), beforeChange);
  }

  get nextDueMs(): number {
    let dueMs = Infinity;
    for (const { nextDueMs } of this.stores.values()) dueMs = Math.min(dueMs, nextDueMs);
    return dueMs;
  }

  *runDue(limit: number, isIdle: boolean): Steps {
    const { commands, time } = this.#core;
    for (const store of this.stores.values()) {
      for (const timer of store.takeDue(time, limit)) {
        commands.fire(timer, `/${timer.key}`);
        yield;
      }
    }
    for (const store of isIdle ? this.stores.values() : [])
      yield* store.migrateSome(time, (key, thrown) => this.#reportMigration(store, key, thrown));
  }

  /** Frees the files of entities. They cannot be used afterwards. */
  close(): void {
    this.#options.scratch.close();
    for (const store of this.stores.values()) store.close();
  }

  #reportMigration({ machine: { name } }: EntityStore, key: string, thrown: unknown): void {
    const { codec, effects, visibleIndex: index } = this.#core;
    const { code, message } = toErrorOutcome(codec, thrown);
    effects.addEffects([{ kind: 'entity-migration-failed', index, machine: name, key, code, message }]);
  }
}
