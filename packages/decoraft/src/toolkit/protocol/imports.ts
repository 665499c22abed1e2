/**
 * The calls of `decoraft import`. Like those in `operator-calls.ts`, they are commands of a machine that has no state.
 * Everything in this file is part of the log's format.
 */
import type { LoggedPrincipal, Secret } from '../base/index.js';
import { machineId, type TimerId } from './ids.js';
import { declare } from './operator-calls.js';
import type { MachineDefinition } from './group-settings.js';
import type { Schema } from './schema.js';
import { parseSchema } from './table-text.js';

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
  /** The version of the machine that the data is meant for, if it matters. An upgrade may overtake an import. */
  version: { kind: 'union', options: [{ kind: 'number' }, { kind: 'void' }] },
});

/**
 * The leader logs this in place of an {@link IMPORT_DATA} with erased data, because even its key may be personal.
 * Returns `erased`. A refusal would make the client send all its later calls again.
 */
export const SKIP_ERASED = /* @__PURE__ */ declare('skipErased', { machine: { kind: 'string' } });

/** Sends a piece of an {@link ImportedWhole}. Its one argument is an {@link ImportPiece}. Returns {@link ImportCounts}. */
export const IMPORT_PIECE = /* @__PURE__ */ declare('piece', {
  piece: /* @__PURE__ */ parseSchema(
    '{ name: string; source: string; hash: string; dumpedMs: number; overwrites: boolean; isTrial: boolean; size: number; offset: number; data: Secret }',
  ),
});

/** A group keeps each {@link ImportedWhole} in memory until its last piece. */
export const MAX_WHOLE_BYTES = 2 ** 30;

/** The tables of a dump that belong to a group, and to none of its machines. Features add further ones. */
export const MESSAGES_TABLE = '_messages';
export const POSITIONS_TABLE = '_positions';

/** The table of a dump that lists the timers of all machines. */
export const TIMERS_TABLE = '_timers';
/** The table of a dump that lists the paused machines. An import adds its own pauses to it. */
export const PAUSES_TABLE = '_pauses';
/** No dump has this table. An import stores a row for its receipt, which marks a step as done. */
export const STEPS_TABLE = '_steps';

/** The type of {@link DumpedMessage}. */
export const MESSAGE_ROW =
  '{ machine: string; key?: string; command: string; args: unknown[]; ' +
  "state: 'pending' | 'failed'; sender: string; sent: Date; error?: string; code?: string; " +
  'principal?: { id: string; roles: string[] }; isGuarded?: boolean }';

export interface ImportTarget {
  readonly hasKeys: boolean;
  /** Set for a machine that only takes an {@link ImportedWhole}. */
  readonly isCollection?: true;
  /** The reason why the machine takes no data at all. */
  readonly obstacle?: string;
  readonly definition: MachineDefinition;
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

/**
 * A part of a whole instance from a dump. Its fields, rows and timers only make sense together, so an import stores all
 * of them or none. Most instances fit into one part. The parts of the others form a chain, and the instance remembers
 * the link that it awaits. So a repeated import completes its own instances, and adds nothing to any other.
 */
export interface ImportedPart {
  readonly kind: 'part';
  /** The {@link next} of the previous part. The first part has none. */
  readonly link?: string | undefined;
  /** A hash of all parts so far. The last part has none. */
  readonly next?: string | undefined;
  /** Only the first part has fields and an owner. */
  readonly fields: ImportedFields['fields'];
  readonly owner?: string | undefined;
  /** The first part lists all tables, also those for which it has no rows. */
  readonly tables: readonly Pick<ImportedRows, 'field' | 'rows'>[];
  /** The number of rows of each table in all parts. Set in the last part before the timers. */
  readonly sizes?: ReadonlyMap<string, number> | undefined;
  readonly timers: readonly ImportedTimer[];
  /** Stops the timers of the machine until the session ends, so that their messages follow those of the dump. */
  readonly holdsTimers?: true | undefined;
}

/** The call of a timer or message. */
export interface ImportedCall {
  readonly command: string;
  /** Without the key of an entity. */
  readonly args: readonly unknown[];
  readonly principal?: LoggedPrincipal | undefined;
}

export interface ImportedTimer extends ImportedCall {
  /** Stays the same, because fields and rows may store it. */
  readonly id: TimerId;
  readonly dueMs: number;
}

/** A pending message or a dead letter. Old dumps lack its code and its caller. */
export interface DumpedMessage extends ImportedCall {
  readonly machine: string;
  /** Missing for a single machine, and for the range of a `sendEach`. */
  readonly key?: string | undefined;
  readonly state: 'pending' | 'failed';
  /** See `Message.sender`. */
  readonly sender: string;
  readonly sent: Date;
  readonly error?: string | undefined;
  readonly code?: string | undefined;
  readonly isGuarded?: boolean | undefined;
}

/**
 * Data that a group stores at once, whatever its size: the rows of a `GroupTable`, or a collection. The part of a
 * collection has all its Maps as fields.
 */
export type ImportedWhole = readonly unknown[] | ImportedPart;

export interface ImportPiece {
  /** The table or the machine that receives the whole. */
  readonly name: string;
  /** With `name` and `dumpedMs`, it identifies the whole in a repeated import. */
  readonly source: string;
  /** Differs if the dump was edited, or if other rows were left out. */
  readonly hash: string;
  readonly dumpedMs: number;
  readonly overwrites: boolean;
  /** Whether the group only checks the whole. */
  readonly isTrial: boolean;
  /** The bytes of the whole, encoded like a state, and the position of this piece in them. */
  readonly size: number;
  readonly offset: number;
  /** One character for each byte. */
  readonly data: Secret;
}

export type ImportedData = ImportedFields | ImportedRows | ImportedPart;

/** `unchanged`: equal data was stored already. `kept`: other data was stored, and has stayed. */
export type ImportStatus = 'created' | 'replaced' | 'unchanged' | 'kept';

/** One status for each of {@link ImportedRows}, or else one. `erased`: an erasure since the dump forbids the data. */
export type ImportResult = readonly ImportStatus[] | 'erased';

/** The number of rows with each status. Empty before the last piece. */
export type ImportCounts = Partial<Record<ImportStatus, number>>;
