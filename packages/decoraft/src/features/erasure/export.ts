/** Reads the data that an erasure would remove, as JSON. Runs outside of the log. */
import { isSecret, maskEncodedSecrets, SECRET_MASK } from '../../toolkit/base/index.js';
import { type EntityAddress, toJson, toRevealedJson } from '../../toolkit/protocol/index.js';
import type { Letter } from '../../toolkit/state-machine/messages/message.js';
import { formatCommand } from '../../toolkit/state-machine/messages/selection.js';
import { decodeState } from '../../toolkit/state-machine/fields/decoder.js';
import { encodeState } from '../../toolkit/state-machine/fields/encoder.js';
import { copyGraph } from '../../toolkit/state-machine/fields/object-graph.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { decodeRecord } from '../../toolkit/state-machine/store/entities/record.js';
import { findStore } from './search.js';

const ROWS_PER_PAGE = 200;

export interface ExportOptions {
  readonly revealsSecrets: boolean;
}

export interface ExportedEntity {
  readonly json: string;
  readonly tables: readonly string[];
}

export interface RowPage {
  /** A list of objects with `key` and `value`. */
  readonly json: string;
  readonly next: string | undefined;
}

const getFormatter = (revealsSecrets: boolean) => (revealsSecrets ? toRevealedJson : toJson);

/** Returns the fields as they are stored, without a migration; `undefined` if the entity does not exist. */
export function exportEntity(
  replica: Replica,
  { key, machine, revealsSecrets }: EntityAddress & ExportOptions,
): ExportedEntity | undefined {
  const { codec, features, machines } = replica;
  features.ownership.assertHolds(machine, key);
  const store = findStore(replica, machine);
  const record = store?.readRecord(key);
  if (!store || !record) return undefined;
  const { header, state } = decodeRecord(record);
  const timers = header.timers.map(({ args, dueMs, operation }) => ({
    command: machines.activations.of(machine)?.operations.get(operation)?.name,
    args: (codec.decode(args) as unknown[]).slice(1),
    dueMs,
  }));
  const { tables } = store.machine;
  const format = getFormatter(revealsSecrets);
  const describeState = (fields: unknown) => features.runs?.describe(fields) ?? { fields };
  try {
    return { json: format({ ...describeState(decodeState(state)), timers }), tables };
  } catch {
    // JSON cannot express a cycle.
    return { json: format({ encodedFields: revealsSecrets ? state : maskState(state), timers }), tables };
  }
}

/** `toJson` cannot recognise the secrets in an encoded state. */
function maskState(state: Uint8Array): Uint8Array {
  const masked = copyGraph(decodeState(state), (leaf) =>
    isSecret(leaf) ? SECRET_MASK : maskEncodedSecrets(leaf),
  );
  return encodeState(masked, 'an export');
}

/** Needs no instance of the entity, which may fail to wake. Throws if the migration of a row does. */
export function exportRows(
  replica: Replica,
  { key, machine, revealsSecrets }: EntityAddress & ExportOptions,
  table: string,
  after: string | undefined,
): RowPage {
  const { calls, features, tables } = replica;
  features.ownership.assertHolds(machine, key);
  const active = findStore(replica, machine)?.machine;
  if (!active?.tables.includes(table)) return { json: '[]', next: undefined };
  return calls.runLocal({ machine: active, method: `an export of ${active.name}`, key }, () => {
    const open = tables.open({ ...active, key })!;
    const { items, next } = open.get(table).page({ after, limit: ROWS_PER_PAGE });
    return { json: getFormatter(revealsSecrets)(items), next };
  });
}

/** Returns `undefined` if the letter has run in the meantime. */
export function exportLetter(
  replica: Replica,
  { id, revealsSecrets }: ExportOptions & { readonly id: number },
): string | undefined {
  const letter: Letter | undefined =
    replica.messages.state.deadLetters.get(id) ??
    replica.messages.listLetters().find((other) => other.id === id);
  if (!letter) return undefined;
  const { args, key, sender, timeMs } = letter.message;
  const values = (replica.codec.decode(args) as unknown[]).slice(key === undefined ? 0 : 1);
  return getFormatter(revealsSecrets)({
    command: formatCommand(replica, letter.message),
    key,
    args: values,
    sender,
    timeMs,
  });
}
