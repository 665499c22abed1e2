/** Compares two images of a key, and creates the repair that leads from the first to the second. */
import { areEqualBytes, keyToBytes, NO_BYTES } from '../../toolkit/base/index.js';
import { encodeProposal } from '../../toolkit/protocol/index.js';
import { listFields } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { RegisteredMachine } from '../../toolkit/state-machine/machines/registration.js';
import { decodeState } from '../../toolkit/state-machine/fields/decoder.js';
import { encodeState } from '../../toolkit/state-machine/fields/encoder.js';
import { encodeRecord, type EntityHeader } from '../../toolkit/state-machine/store/entities/record.js';
import {
  type EntityReplica,
  hashEntity,
  type Image,
  listStoredFields,
  type PresentImage,
  type Rows,
} from './image.js';
import { MAX_REPAIR_BYTES, type RepairProposal, type RowRepair } from './records.js';

const NO_ROWS: Rows = new Map();

type Fields = Record<string, unknown>;

/** The fields that differ. A table is a Map with only the rows that differ. */
export interface ChangedFields {
  readonly before: Fields;
  readonly after: Fields;
}

export type Remedy =
  | { readonly kind: 'repair'; readonly repair: RepairProposal }
  | { readonly kind: 'impossible'; readonly reason: string }
  /** Only results or messages differ. */
  | { readonly kind: 'none' };

/**
 * Compares the fields that the candidate declares. A field that only the bad release has added is not damage.
 */
export function findChangedFields(before: Image, after: Image, candidate: RegisteredMachine): ChangedFields {
  const old = readFields(before, candidate);
  const now = readFields(after, candidate);
  const changed: ChangedFields = { before: {}, after: {} };
  for (const name of listFields(candidate.table)) {
    if (areEqualBytes(encodeState(old[name], name), encodeState(now[name], name))) continue;
    if (Object.hasOwn(old, name)) changed.before[name] = old[name];
    if (Object.hasOwn(now, name)) changed.after[name] = now[name];
  }
  for (const name of candidate.tables) {
    const keys = listChangedRows(getRows(before, name), getRows(after, name));
    if (keys.length === 0) continue;
    changed.before[name] = decodeRows(getRows(before, name), keys);
    changed.after[name] = decodeRows(getRows(after, name), keys);
  }
  return changed;
}

/** A field that is newer than the image has its initial value. */
function readFields(image: Image, { initial }: RegisteredMachine): Fields {
  if (image.kind !== 'present') return {};
  return { ...(decodeState(initial) as Fields), ...(decodeState(image.state) as Fields) };
}

function getRows(image: Image, table: string): Rows {
  return image.kind === 'present' ? (image.tables.get(table) ?? NO_ROWS) : NO_ROWS;
}

function listChangedRows(before: Rows, after: Rows): readonly string[] {
  const removed = [...before.keys()].filter((key) => !after.has(key));
  const written = [...after].filter(([key, value]) => !areEqualBytes(value, before.get(key)));
  return [...removed, ...written.map(([key]) => key)];
}

function decodeRows(rows: Rows, keys: readonly string[]): ReadonlyMap<unknown, unknown> {
  const present = keys.filter((key) => rows.has(key));
  return new Map(present.map((key) => [decodeState(keyToBytes(key)), decodeState(rows.get(key)!)]));
}

interface RemedyOptions extends Pick<RepairProposal, 'key' | 'sinceMs'> {
  /** The replica with the state of the cluster. */
  readonly actual: EntityReplica;
  readonly candidate: RegisteredMachine;
  readonly before: Image;
  readonly after: Image;
  readonly changed: ChangedFields;
  /** The header that belongs to `after`. */
  readonly header: EntityHeader;
}

export function findRemedy(options: RemedyOptions): Remedy {
  const { actual, after, before, candidate, key, sinceMs } = options;
  const reason = findObstacle(options);
  if (reason !== undefined) return { kind: 'impossible', reason };
  const clearsTables = before.kind !== 'present' || before.hasUnstoredRows;
  const repair: RepairProposal = {
    kind: 'repair.entity',
    operator: '',
    sinceMs,
    machine: candidate.id,
    key,
    changedAt: actual.entities.stores.get(candidate.id)!.load(key).header.changedAt,
    seenHash: hashAtOnce(options),
    record: after.kind === 'present' ? createRecord(options, after) : NO_BYTES,
    clearsTables,
    rows: after.kind === 'present' ? listRowRepairs(clearsTables ? { kind: 'absent' } : before, after) : [],
  };
  const bytes = encodeProposal(repair).length;
  const writes = repair.rows.length + (clearsTables ? candidate.tables.length : 0);
  const { maxWrites } = actual.semantics.tables;
  if (bytes <= MAX_REPAIR_BYTES && writes <= maxWrites) return { kind: 'repair', repair };
  const problem = `it needs ${writes} rows and ${bytes} bytes, but a repair may have ${maxWrites} and ${MAX_REPAIR_BYTES}`;
  return { kind: 'impossible', reason: `${problem}; correct it with commands of your own` };
}

function hashAtOnce({ actual, candidate, key }: RemedyOptions): string {
  const hashing = hashEntity(actual, { machine: candidate.id, key });
  let step = hashing.next();
  while (!step.done) step = hashing.next();
  return step.value;
}

function findObstacle({ actual, after, before, candidate, changed }: RemedyOptions): string | undefined {
  if (after.kind === 'failed')
    return 'the candidate cannot read its state; correct the migration or constructor';
  const active = actual.machines.activations.of(candidate.id)!;
  if (active.activated.version !== candidate.version)
    return 'the candidate has a migration that the cluster has not run; deploy it first';
  if (!active.state) return undefined;
  const declared = listFields(active);
  // Without an earlier state, a field that still has its initial value counts as changed too.
  const initial: Image = {
    kind: 'present',
    state: candidate.initial,
    tables: new Map(),
    hasUnstoredRows: false,
  };
  const needed = before.kind === 'present' ? changed : findChangedFields(initial, after, candidate);
  const missing = Object.keys(needed.after).find((name) => !declared.includes(name));
  return missing && `the active release has no field ${missing}; deploy the candidate first`;
}

/** A field that the candidate does not declare keeps its value. */
function createRecord({ actual, before, candidate, header }: RemedyOptions, after: PresentImage): Uint8Array {
  const active = actual.machines.activations.of(candidate.id)!;
  const { name, table, version } = candidate;
  const old = before.kind === 'present' ? (decodeState(before.state) as Fields) : {};
  const now = decodeState(after.state) as Fields;
  const own = listFields(table);
  const fields: Fields = {};
  for (const field of listStoredFields(active).toSorted()) {
    const source = own.includes(field) ? now : old;
    if (Object.hasOwn(source, field)) fields[field] = source[field];
  }
  const deletedFields = (active.fields ?? []).filter(
    (field) => own.includes(field) && !Object.hasOwn(now, field),
  );
  return encodeRecord({ header: { ...header, version, deletedFields }, state: encodeState(fields, name) });
}

function listRowRepairs(before: Image, after: PresentImage): readonly RowRepair[] {
  return [...after.tables].flatMap(([table, rows]) =>
    listChangedRows(getRows(before, table), rows).map((key) => ({
      table,
      key: keyToBytes(key),
      value: rows.get(key) ?? NO_BYTES,
    })),
  );
}
