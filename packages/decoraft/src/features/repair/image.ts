/**
 * Reads all state of one key: its fields, rows and timers. A single machine counts as the key `undefined`.
 */
import {
  areEqualBytes,
  bytesToKey,
  ByteWriter,
  getErrorMessageWithoutCode,
  Hasher128,
  keyToBytes,
  NO_BYTES,
  type Row,
} from '../../toolkit/base/index.js';
import type { AnyTable } from '../../toolkit/state-machine/api/table.js';
import {
  type ActivatedOperations,
  listFields,
} from '../../toolkit/state-machine/machines/machine-versions.js';
import type { Address } from '../../toolkit/state-machine/entry/delivery.js';
import type { ReplicaCore } from '../../toolkit/state-machine/replica/replica-core.js';
import { encodeState } from '../../toolkit/state-machine/fields/encoder.js';
import { encodeMachineState } from '../../toolkit/state-machine/fields/machine-state.js';
import { initialRows } from '../../toolkit/state-machine/fields/table-fields.js';
import type { EntityStores } from '../../toolkit/state-machine/store/entities/entity-stores.js';
import {
  decodeRecord,
  type EntityHeader,
  type EntityTimer,
} from '../../toolkit/state-machine/store/entities/record.js';
import type { EntityAddress } from '../../toolkit/protocol/index.js';
import { toPrefixRange } from '../../toolkit/rows/index.js';
import { toOwner } from '../../toolkit/state-machine/store/keys.js';
import type { MachineStore } from '../../toolkit/state-machine/store/machine-store.js';

const ROWS_PER_PAGE = 1_000;
const ROWS_PER_READ = 256;

export interface EntityReplica extends ReplicaCore {
  readonly entities: EntityStores;
}

/** The encoded values of a table, by their encoded keys. */
export type Rows = ReadonlyMap<string, Uint8Array>;

export interface PresentImage {
  readonly kind: 'present';
  /** The encoded fields, migrated to the active version. */
  readonly state: Uint8Array;
  readonly tables: ReadonlyMap<string, Rows>;
  /** Whether a migration has created rows that no entry has stored yet. */
  readonly hasUnstoredRows: boolean;
}

/** `failed`: the active code cannot wake or migrate the key. */
export type Image =
  | PresentImage
  | { readonly kind: 'absent' }
  | { readonly kind: 'failed'; readonly reason: string };

/** Runs migrations, and changes nothing. Holds all rows of the key in memory. */
export function readImage({ machines, tables }: EntityReplica, { key, machine }: Address): Image {
  const instances = machines.getInstances(machine);
  if (instances.keys?.exists(key) === false) return { kind: 'absent' };
  try {
    const awake = instances.read(key);
    const open = tables.open(awake);
    return {
      kind: 'present',
      state: encodeMachineState(awake),
      tables: new Map(awake.tables.map((name) => [name, readRows(open!.get(name), name)])),
      hasUnstoredRows: initialRows.has(awake.instance),
    };
  } catch (thrown) {
    return { kind: 'failed', reason: getErrorMessageWithoutCode(thrown) };
  }
}

function readRows(table: AnyTable, name: string): Rows {
  const rows = new Map<string, Uint8Array>();
  let after: string | undefined;
  do {
    const page = table.page({ after, limit: ROWS_PER_PAGE });
    for (const { key, value } of page.items)
      rows.set(bytesToKey(encodeState(key, name)), new Uint8Array(encodeState(value, name)));
    after = page.next;
  } while (after !== undefined);
  return rows;
}

/** Includes the fields of a release that was rolled back, whose values wait for its correction. */
export function listStoredFields(table: ActivatedOperations): readonly string[] {
  return [...listFields(table), ...(table.activated.rollback?.ignoredFields ?? [])];
}

/** Returns `undefined` for a single machine. An entity that does not exist has an empty header. */
export function findHeader({ entities }: EntityReplica, { key, machine }: Address): EntityHeader | undefined {
  return entities.stores.get(machine)?.load(key).header;
}

/** Returns the timers that have not finished, by ID. A timer that waits or runs has left its owner. */
export function listTimers(replica: EntityReplica, address: Address): readonly EntityTimer[] {
  const { messages, timers } = replica;
  const pending =
    findHeader(replica, address)?.timers ??
    timers.all().find(({ machine }) => machine === address.machine)?.waiting;
  const places = messages.state.mailboxes.findTimers(address)?.values() ?? [];
  const letters = new Set(Array.from(places, ({ entry }) => entry.item.message));
  const { running } = messages;
  if (running?.machine === address.machine && running.key === address.key) letters.add(running);
  const due = [...letters].flatMap(({ args, operation, principal, timeMs, timer }) =>
    timer === undefined ? [] : { id: timer, dueMs: timeMs, operation, args, ...(principal && { principal }) },
  );
  return [...due, ...(pending ?? [])].toSorted((one, other) => one.id - other.id);
}

/** Ignores the IDs, which differ as soon as one side has scheduled a further timer. */
export function isSameTimer(one: Omit<EntityTimer, 'id'>, other: Omit<EntityTimer, 'id'>): boolean {
  return (
    one.dueMs === other.dueMs && one.operation === other.operation && areEqualBytes(one.args, other.args)
  );
}

/** Returns the items that have no counterpart in `others`. Each of those counts once. */
export function subtract<Item>(
  items: readonly Item[],
  others: readonly Item[],
  identify: (item: Item) => string,
): readonly Item[] {
  const counts = new Map<string, number>();
  for (const id of others.map(identify)) counts.set(id, (counts.get(id) ?? 0) + 1);
  return items.filter((item) => {
    const id = identify(item);
    const count = counts.get(id) ?? 0;
    counts.set(id, count - 1);
    return count <= 0;
  });
}

/** Returns a hash of the stored fields, timers and rows of an entity. Runs none of its code, and yields between pages of rows. */
export function* hashEntity(
  { entities, tables }: EntityReplica,
  { key, machine }: EntityAddress,
): Generator<void, string> {
  const store = entities.stores.get(machine)!;
  const record = store.readRecord(key);
  const stored = record && decodeRecord(record);
  const head = new ByteWriter().bytes(stored?.state ?? NO_BYTES);
  for (const { args, dueMs, operation } of stored?.header.timers ?? [])
    head.f64(dueMs).u32(operation).bytes(args);
  const hasher = new Hasher128().update(head.finish());
  let count = 0;
  for (const [row, value] of store.machine.tables.length > 0
    ? scanOwner(tables.getStore(machine), key)
    : []) {
    hasher.update(keyToBytes(row)).update(value);
    count += 1;
    if (count % ROWS_PER_READ === 0) yield;
  }
  return hasher.digest();
}

/** Returns all stored rows of the tables of one instance. */
export function* scanOwner({ rows }: MachineStore, key: string | undefined): Iterable<Row> {
  let range = toPrefixRange(toOwner(key));
  // An instance without a directory has no rows, and this read is much cheaper than a scan.
  if (!rows.get(range.from)) return;
  for (;;) {
    const page = rows.list(range, ROWS_PER_READ);
    yield* page;
    if (page.length < ROWS_PER_READ) return;
    range = { ...range, from: `${page.at(-1)![0]}\0` };
  }
}
