import type { MachineId } from '../../../protocol/index.js';
import type { PausableWork } from '../../entry/pausable.js';
import type { ReplicaContext } from '../../registry/replica-context.js';
import type { EntityStore } from '../entities/entity-store.js';
import type { TableStores } from '../tables/table-stores.js';

export interface SweptGroup extends ReplicaContext {
  readonly entities: { readonly stores: ReadonlyMap<MachineId, EntityStore> };
  readonly tables: TableStores;
}

/** The progress of one pass over the instances of a machine. */
export interface Pass {
  /** The key of the last entity that was visited; empty at the start. */
  after: string;
  /** The log time of the next round. */
  dueMs: number;
}

interface Round {
  readonly pace: { readonly budget: number; readonly instanceCost: number; readonly intervalMs: number };
  /** Continues with the tables of an instance, in one call of the log. Returns the part of the budget that is used. */
  readonly visitRows: ((key: string | undefined, budget: number) => number) | undefined;
  readonly visitEntity: (store: EntityStore, key: string) => PausableWork;
}

/** Visits the next instances of a machine. Returns whether the pass has ended. */
export function* runRound(
  core: SweptGroup,
  machine: MachineId,
  pass: Pass,
  { pace, visitEntity, visitRows }: Round,
): PausableWork<boolean> {
  const { calls } = core;
  const { instanceCost } = pace;
  const store = core.entities.stores.get(machine);
  const maxKeys = Math.ceil(pace.budget / instanceCost);
  const keys = store?.listStored(pass.after, maxKeys) ?? [undefined];
  const { verdictCount } = calls;
  let { budget } = pace;
  const mustPause = (): boolean => budget <= 0 || calls.verdictCount > verdictCount;
  pass.dueMs = core.time + pace.intervalMs;
  for (const key of keys) {
    if (mustPause()) return false;
    if (!store?.discardIfMoved(key!)) {
      if (visitRows) budget -= yield* calls.step(() => visitRows(key, budget));
      // The instance may have further rows, so the next round visits it again.
      if (mustPause()) return false;
      if (store) yield* visitEntity(store, key!);
    }
    budget -= instanceCost;
    pass.after = key ?? '';
    yield;
  }
  return keys.length < maxKeys;
}
