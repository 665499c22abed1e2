/** Reads the data that an erasure would remove, as JSON. Runs outside of the log. */
import { isSecret, keyToBytes, maskEncodedSecrets, SECRET_MASK } from '../../../base/index.js';
import { type EntityAddress, toJson, toRevealedJson } from '../../../protocol/index.js';
import type { Letter } from '../../replica/messages/message.js';
import { formatCommand } from '../../replica/messages/selection.js';
import { decodeState } from '../../fields/decoder.js';
import { encodeState } from '../../fields/encoder.js';
import { copyGraph } from '../../fields/object-graph.js';
import { decodeRecord } from '../../store/entities/record.js';
import type { Encoded } from '../workflows/journal.js';
import type { RunRecord } from '../workflows/run.js';
import { type ErasableReplica, findStore, listLetters } from './search.js';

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
  replica: ErasableReplica,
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
  try {
    return { json: format({ ...describeState(replica, decodeState(state)), timers }), tables };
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

/** Leaves out the seed of a run, from which its idempotency keys follow. */
export function describeState({ codec }: ErasableReplica, state: unknown) {
  const { $run: run, ...fields } = Object(state) as { readonly $run?: RunRecord };
  if (!run) return { fields: state };
  const decode = (value: Encoded | undefined): unknown => value && codec.decode(keyToBytes(value));
  const steps = run.journal?.steps.map(({ args, call, name, outcome }) => ({
    name,
    args: decode(call?.args ?? args),
    outcome: decode(outcome?.data),
  }));
  const signals = run.queues.map(({ name, signals: kept }) => ({
    name,
    values: kept.map(({ value }) => decode(value)),
  }));
  return { fields, run: { args: run.journal?.args, status: run.journal?.status, steps, signals } };
}

/** Needs no instance of the entity, which may fail to wake. Throws if the migration of a row does. */
export function exportRows(
  replica: ErasableReplica,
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
  replica: ErasableReplica,
  { id, revealsSecrets }: ExportOptions & { readonly id: number },
): string | undefined {
  const letter: Letter | undefined =
    replica.messages.state.deadLetters.get(id) ?? listLetters(replica).find((other) => other.id === id);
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
