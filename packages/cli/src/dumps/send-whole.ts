import { bytesToKey, DecoraftError, hash128 } from 'decoraft/internal/base';
import type { ImportDestination } from 'decoraft/internal/features/dump';
import { encodeState } from 'decoraft/internal/features/replay';
import { type ImportCounts, type ImportPiece, MAX_WHOLE_BYTES } from 'decoraft/internal/protocol';
import type { Whole } from './import-file.js';

const PIECE_BYTES = 2 ** 18;

interface SendOptions extends Pick<ImportPiece, 'isTrial' | 'overwrites'> {
  /** The group of the cluster. */
  readonly group: string;
}

/** Sends one piece after the other. A group collects the pieces of only one whole at a time. */
export async function sendWhole(
  destination: ImportDestination,
  { dumped, group: dumpedGroup, machine = '', name, whole }: Whole,
  { group, isTrial, overwrites }: SendOptions,
): Promise<ImportCounts> {
  const encoded = encodeState(whole, name);
  if (encoded.length > MAX_WHOLE_BYTES) {
    const problem = `${name} has ${encoded.length} bytes, but an import takes at most ${MAX_WHOLE_BYTES} at once`;
    throw new DecoraftError('InvalidArgument', `${problem}; restore a backup instead`);
  }
  const source = `${dumpedGroup} ${dumped.table.machine} ${machine}`;
  const common = { name, source, hash: hash128(encoded), dumpedMs: dumped.manifest.timeMs, isTrial };
  const send = async (bytes: Uint8Array, mayOverwrite: boolean): Promise<ImportCounts> => {
    let counts: ImportCounts = {};
    for (let offset = 0; offset < bytes.length; offset += PIECE_BYTES) {
      const data = bytesToKey(bytes.subarray(offset, offset + PIECE_BYTES));
      const piece = { ...common, overwrites: mayOverwrite, size: bytes.length, offset };
      counts = await destination.storePiece(group, piece, data);
    }
    return counts;
  };
  if (isTrial && 'fields' in whole) {
    // A collection is usually empty, and then needs no comparison with the dumped data.
    const counts = await send(encodeState({ ...whole, fields: {} }, name), false);
    if (counts.created) return counts;
  }
  return send(encoded, overwrites);
}
