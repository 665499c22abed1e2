import type { Instances } from '../../instances/instances.js';
import { EntityRanges } from './entity-ranges.js';
import { EntityVisit } from './entity-visit.js';
import type { EntityStore } from './entity-store.js';
import type { ReplicaContext } from '../../registry/replica-context.js';
import type { TableStores } from '../tables/table-stores.js';

/** A machine with one instance per key. */
export function createEntityInstances(
  store: EntityStore,
  core: ReplicaContext,
  tables: TableStores,
): Instances {
  const { calls } = core;
  return {
    keys: {
      get count() {
        return store.status.count;
      },
      ranges: new EntityRanges(core, store),
      exists: (key) => store.load(key).exists,
      visit: (key) => new EntityVisit(store, key),
      copy: (key) => store.copy(key),
      listKeys: (prefix, after) => store.listKeys(prefix, after),
      getBytes: (key) => store.getBytes(key) + (tables.open({ ...store.machine, key })?.bytes ?? 0),
      getRecordBytes: (key) => store.getBytes(key),
      getUsage: (user) => store.getUsage(user),
      get userBytes() {
        return store.userBytes;
      },
      listUsers: (limit) => store.listUsers(limit),
      getTimers: (key) => store.load(key),
    },
    read: (key) => store.read(key),
    *endSession(ended, limit, release) {
      const maxKeys = ended.principal?.quotas ? Math.min(limit, core.semantics.quotas.runsPerTurn) : limit;
      const keys = store.listOfSession(ended.id, maxKeys);
      const share = Math.ceil(limit / keys.length);
      let hasMore = keys.length === maxKeys;
      const { verdictCount } = calls;
      for (const key of keys) {
        if (calls.verdictCount > verdictCount) return true;
        if (store.discardIfMoved(key)) continue;
        if (store.machine.instance.sessionEnded && (yield* release(share, key))) hasMore = true;
        else store.forgetSession(key, ended);
        yield;
      }
      return hasMore;
    },
    openView() {
      const source = store.openView();
      return { machine: store.machine.id, source, close: () => source.close() };
    },
    decode: (version, _table, stored) => store.decode(stored, version),
    restored: () => store.restored(),
    beforeSwitch: () => store.noteSwitch(),
    evictReplaced: (limit) => store.evictReplaced(limit),
  };
}
