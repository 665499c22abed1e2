import { bytesToKey, DecoraftError } from 'decoraft/internal/base';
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
  { dumped, group: dumpedGroup, name, whole }: Whole,
  { group, isTrial, overwrites }: SendOptions,
): Promise<ImportCounts> {
  const bytes = encodeState(whole, name);
  const size = bytes.length;
  if (size > MAX_WHOLE_BYTES) {
    const problem = `${name} has ${size} bytes, but an import takes at most ${MAX_WHOLE_BYTES} at once`;
    throw new DecoraftError('InvalidArgument', `${problem}; restore a backup instead`);
  }
  const source = `${dumpedGroup} ${dumped.table.machine}`;
  const common = { name, source, dumpedMs: dumped.manifest.timeMs, overwrites, isTrial, size };
  let counts: ImportCounts = {};
  for (let offset = 0; offset < size; offset += PIECE_BYTES) {
    const data = bytesToKey(bytes.subarray(offset, offset + PIECE_BYTES));
    counts = await destination.storePiece(group, { ...common, offset }, data);
  }
  return counts;
}
