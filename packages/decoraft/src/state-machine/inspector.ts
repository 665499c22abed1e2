import { isEvent } from './event.js';
import type { EntityStore } from './entities/entity-store.js';
import type { RunnableVersion } from './machine-versions.js';
import { isState } from './snapshot/machine-state.js';

/** Shows the state of a machine to an operator. Valid until the next entry is applied. */
export interface StateInspector {
  readonly name: string;
  readonly className: string;
  /** `undefined` for a single machine. */
  readonly entities:
    | {
        readonly count: number;
        /** See `LIST_KEYS`. */
        readonly listKeys: (prefix: string, after: string) => readonly string[];
        /** Estimates the size of an entity without waking it. */
        readonly getBytes: (key: string) => number;
      }
    | undefined;
  /** Returns the fields themselves, which must not be changed; `undefined` for an unknown entity. */
  readonly readFields: (key: string | undefined) => Readonly<Record<string, unknown>> | undefined;
}

export function createInspector(machine: RunnableVersion, store: EntityStore | undefined): StateInspector {
  return {
    name: machine.name,
    className: machine.table.machine,
    entities: store && {
      count: store.status.count,
      listKeys: (prefix, after) => store.listKeys(prefix, after),
      getBytes: (key) => store.getBytes(key),
    },
    readFields(key) {
      const entity = store?.load(key);
      if (entity?.exists === false) return undefined;
      const { instance } = store && entity ? store.wakeLocally(entity, machine) : machine;
      const fields = Object.entries(instance).filter(
        ([name, value]) => isState(machine, name) && !isEvent(value),
      );
      return Object.fromEntries(fields);
    },
  };
}
