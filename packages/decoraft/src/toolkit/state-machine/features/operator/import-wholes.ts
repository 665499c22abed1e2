/**
 * Receives the parts of a dump that only make sense at once: see `ImportedWhole`. One may be larger than any command,
 * so the group collects its pieces, and stores it with the last one. A receipt then keeps a repeated import from storing
 * it again, because a message that has run since leaves no other trace.
 */
import {
  ByteReader,
  ByteWriter,
  concatBytes,
  DecoraftError,
  keyToBytes,
  readSecret,
} from '../../../base/index.js';
import {
  checkStoredValue,
  type ImportCounts,
  type ImportedWhole,
  type ImportPiece,
  type ImportStatus,
  type MachineId,
  MAX_WHOLE_BYTES,
  MESSAGES_TABLE,
  parseSchema,
  readMany,
  type SessionId,
} from '../../../protocol/index.js';
import { decodeState } from '../../fields/decoder.js';
import type { CommandPosition } from '../../entry/position.js';
import type { Section } from '../../sections/sections.js';
import type { GroupTable, ReplicaFeature } from '../../seams/seams.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { ImportedCollection } from './import-collection.js';
import { findActivatedId, findImportTarget, UPGRADE_UNFINISHED } from './intervention.js';

interface Received {
  /** The session of the import. Its end discards the pieces. */
  readonly session: number;
  readonly pieces: Uint8Array[];
  size: number;
}

const createReceived = (session = 0): Received => ({ session, pieces: [], size: 0 });
const refuse = (reason: string): DecoraftError => new DecoraftError('NotFound', reason);

export class WholeImports implements ReplicaFeature {
  readonly section: Section = {
    name: 'import-wholes',
    save: () => {
      const { pieces, session } = this.#received;
      if (this.#receipts.size === 0 && pieces.length === 0) return undefined;
      const writer = new ByteWriter().u53(session).u32(this.#receipts.size);
      for (const [receipt, hash] of this.#receipts) writer.text(receipt).text(hash);
      return { head: writer.finish(), chunks: [...pieces] };
    },
    decode: (data) => {
      const reader = data && new ByteReader(data.head);
      const received = createReceived(reader?.u53());
      const receipts = reader ? readMany(reader, () => [reader.text(), reader.text()] as const) : [];
      for (const piece of data?.chunks ?? []) addPiece(received, piece);
      return () => {
        this.#received = received;
        this.#receipts = new Map(receipts);
      };
    },
  };
  readonly #core: ReplicaCore;
  #received = createReceived();
  /** The hash of each stored whole. */
  #receipts = new Map<string, string>();

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  sessionRemoved(id: SessionId): void {
    if (id === this.#received.session) this.#received = createReceived();
  }

  machineRemoved(machine: MachineId): void {
    for (const receipt of this.#receipts.keys())
      if (receipt.startsWith(`${machine} `)) this.#receipts.delete(receipt);
  }

  /**
   * Returns the table that receives a piece, or `undefined` for a machine.
   *
   * @throws DecoraftError `NotFound` if the group cannot take that table. The message is the reason.
   */
  findTable({ dumpedMs, name }: ImportPiece): GroupTable | undefined {
    const { features, semantics } = this.#core;
    if (!semantics.imports.takesWholes) throw refuse(UPGRADE_UNFINISHED);
    const table = features.groupTables.get(name);
    if (!table && name.startsWith('_')) throw refuse(`the group lacks the feature that stores ${name}`);
    const { forgottenUntilMs, records } = features.erased;
    const hasErased = (): boolean =>
      dumpedMs <= forgottenUntilMs || records.some(({ timeMs }) => dumpedMs <= timeMs);
    if (table?.hasUserData && hasErased())
      throw refuse(
        'the group has erased data since the dump, which these rows could bring back; use a newer dump',
      );
    const obstacle = table?.findObstacle?.();
    if (obstacle !== undefined) throw refuse(obstacle);
    return table;
  }

  /** Runs `IMPORT_PIECE`. */
  receive(piece: ImportPiece, session: SessionId | undefined, position: CommandPosition): ImportCounts {
    const { dumpedMs, hash, isTrial, name, overwrites, source } = piece;
    const table = this.findTable(piece);
    const whole = this.#collect(piece, session);
    if (!whole) return {};
    const receiver = table ? name : findActivatedId(this.#core, name);
    const receipt = `${receiver} ${dumpedMs} ${source}`;
    // `--overwrite` returns the receivers to their state before the messages.
    const startsOver = overwrites && (!table || name === MESSAGES_TABLE);
    const storedHash = startsOver ? undefined : this.#receipts.get(receipt);
    const isRepeated = storedHash === hash;
    let statuses: readonly ImportStatus[];
    if (table) {
      const rows = checkRows(table, whole) as never[];
      if (isRepeated) return { unchanged: rows.length };
      if (storedHash !== undefined && name === MESSAGES_TABLE)
        throw refuse(
          'an earlier import of this dump had other messages for that machine; run the missing ones yourself',
        );
      if (isTrial) return countStatuses(table.compare?.(rows) ?? []);
      statuses = table.adopt(rows);
    } else {
      if (isRepeated) return { unchanged: 1 };
      const collection = new ImportedCollection(this.#core, findImportTarget(this.#core, name), whole);
      statuses = [collection.compare(overwrites)];
      if (isTrial) return countStatuses(statuses);
      if (statuses[0] === 'created' || statuses[0] === 'replaced') collection.store(dumpedMs, position);
    }
    if (!statuses.includes('kept')) this.#receipts.set(receipt, hash);
    return countStatuses(statuses);
  }

  /** Returns the whole, if this piece is its last. */
  #collect({ data, offset, size }: ImportPiece, session: SessionId | undefined): ImportedWhole | undefined {
    if (size > MAX_WHOLE_BYTES)
      throw new DecoraftError('InvalidArgument', `${size} bytes exceed the limit of ${MAX_WHOLE_BYTES}`);
    if (offset === 0) this.#received = createReceived(session);
    const received = this.#received;
    if (received.session !== (session ?? 0) || received.size !== offset)
      throw new DecoraftError(
        'Cancelled',
        'another import, or the end of its session, has interrupted this one',
      );
    addPiece(received, keyToBytes(readSecret(data)));
    if (received.size < size) return undefined;
    this.#received = createReceived();
    return decodeState(concatBytes(received.pieces)) as ImportedWhole;
  }
}

function addPiece(received: Received, piece: Uint8Array): void {
  if (piece.length > 0) received.pieces.push(new Uint8Array(piece));
  received.size += piece.length;
}

function checkRows({ name, rowType }: GroupTable, whole: ImportedWhole): readonly unknown[] {
  const schema = parseSchema(rowType);
  if (!Array.isArray(whole)) throw new DecoraftError('InvalidArgument', `${name} only takes rows`);
  for (const [at, row] of whole.entries()) checkStoredValue(schema, {}, row, `row ${at + 1}`);
  return whole;
}

function countStatuses(statuses: readonly ImportStatus[]): ImportCounts {
  const counts: ImportCounts = {};
  for (const status of statuses) counts[status] = (counts[status] ?? 0) + 1;
  return counts;
}
