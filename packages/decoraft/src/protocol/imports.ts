/**
 * The calls of `decoraft import`. Like those in `operator-calls.ts`, they are commands of a machine that has no state.
 * Everything in this file is part of the log's format.
 */
import { machineId } from './ids.js';
import { declare } from './operator-calls.js';
import type { Schema, StateTypes } from './schema.js';

export const IMPORT_NAME = 'decoraft.import';
export const IMPORT_MACHINE = /* @__PURE__ */ machineId(IMPORT_NAME);

const ORIGIN: Schema = {
  kind: 'object',
  properties: [
    { name: 'dumpedMs', schema: { kind: 'number' }, optional: false },
    { name: 'machine', schema: { kind: 'string' }, optional: false },
    { name: 'key', schema: { kind: 'string' }, optional: false },
    { name: 'owner', schema: { kind: 'string' }, optional: true },
  ],
};

/** Activates a new machine, logs the operator, and returns an {@link ImportTarget}. */
export const BEGIN_IMPORT = /* @__PURE__ */ declare('begin', { machine: { kind: 'string' } });

/** Stores data in one instance. Returns an {@link ImportResult}. */
export const IMPORT_DATA = /* @__PURE__ */ declare('store', {
  machine: { kind: 'string' },
  /** Empty for a single machine. */
  key: { kind: 'string' },
  /** An {@link ImportedData}, encoded like a state. It may contain secrets, so no tool may show it. */
  data: { kind: 'secret' },
  overwrites: { kind: 'boolean' },
  /** An {@link ImportOrigin}, if the data comes from a dump. */
  origin: { kind: 'union', options: [ORIGIN, { kind: 'void' }] },
});

/**
 * The leader logs this in place of an {@link IMPORT_DATA} with erased data, because even its key may be personal.
 * Returns `erased`. A refusal would make the client send all its later calls again.
 */
export const SKIP_ERASED = /* @__PURE__ */ declare('skipErased', { machine: { kind: 'string' } });

export interface ImportTarget {
  readonly hasKeys: boolean;
  readonly state: StateTypes;
}

/** The instance that had the data. An import may store it in another machine, or under another key. */
export interface ImportOrigin {
  /** The moment of the dump, in milliseconds since 1970. */
  readonly dumpedMs: number;
  readonly machine: string;
  /** Empty for a single machine. */
  readonly key: string;
  readonly owner?: string | undefined;
}

export interface ImportedFields {
  readonly kind: 'fields';
  readonly fields: Readonly<Record<string, unknown>>;
  /** See `StateMachine.declareOwner`. Empty for shared data. */
  readonly owner?: string | undefined;
}

/** Rows of a table, or entries of a Map. */
export interface ImportedRows {
  readonly kind: 'rows';
  readonly field: string;
  readonly rows: readonly (readonly [unknown, unknown])[];
  /** Only applies if the rows create their entity. */
  readonly owner?: string | undefined;
}

export type ImportedData = ImportedFields | ImportedRows;

/** `unchanged`: equal data was stored already. `kept`: other data was stored, and has stayed. */
export type ImportStatus = 'created' | 'replaced' | 'unchanged' | 'kept';

/** One status for fields, or one for each row. `erased`: nothing was stored, because of an erasure since the dump. */
export type ImportResult = readonly ImportStatus[] | 'erased';
