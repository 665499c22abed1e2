/**
 * The calls of `decoraft import`. Like those in `operator-calls.ts`, they are commands of a machine that has no state.
 * Everything in this file is part of the log's format.
 */
import { machineId, type MachineId } from './ids.js';
import { declare } from './operator-calls.js';
import type { StateTypes } from './schema.js';

export const IMPORT_NAME = 'decoraft.import';
export const IMPORT_MACHINE = /* @__PURE__ */ machineId(IMPORT_NAME);

/** Activates a new machine, logs the operator, and returns an {@link ImportTarget}. */
export const BEGIN_IMPORT = /* @__PURE__ */ declare('begin', {
  machine: { kind: 'string' },
  /** The moment of the dump, in milliseconds since 1970. 0 for other files. */
  dumpedMs: { kind: 'number' },
});

/** Stores data in one instance. Returns an {@link ImportStatus} for its fields, or one for each row. */
export const IMPORT_DATA = /* @__PURE__ */ declare('store', {
  machine: { kind: 'string' },
  /** Empty for a single machine. */
  key: { kind: 'string' },
  /** An {@link ImportedData}, encoded like a state. It may contain secrets, so no tool may show it. */
  data: { kind: 'secret' },
  overwrites: { kind: 'boolean' },
});

export interface ImportTarget {
  readonly machine: MachineId;
  readonly hasKeys: boolean;
  readonly state: StateTypes;
  /** The fingerprints of the entities and users that were erased after the dump. */
  readonly erased: readonly string[];
}

export type ImportedData =
  | {
      readonly kind: 'fields';
      readonly fields: Readonly<Record<string, unknown>>;
      /** See `StateMachine.declareOwner`. Empty for shared data. */
      readonly owner?: string | undefined;
    }
  /** Rows of a table, or entries of a Map. */
  | {
      readonly kind: 'rows';
      readonly field: string;
      readonly rows: readonly (readonly [unknown, unknown])[];
    };

/** `unchanged`: equal data was stored already. `kept`: other data was stored, and has stayed. */
export type ImportStatus = 'created' | 'replaced' | 'unchanged' | 'kept';
