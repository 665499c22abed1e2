import type { ByteReader, ByteWriter, RowKey } from '../../../base/index.js';
import { type OperationTable, readMany } from '../../../protocol/index.js';

type Start = Required<Pick<OperationTable, 'arguments' | 'version'>>;

/** The state of a store in addition to its rows. */
export interface Summary {
  /** The number of tables by `Head.version`. */
  readonly versions: Map<number, number>;
  /** The arguments with which the classes of earlier versions were constructed. Loading a migration needs them. */
  readonly starts: Start[];
  failedTables: number;
  ownersWithGarbage: number;
  /** The owners from here on may not fit the active code. Empty if all do. */
  unswept: RowKey;
}

export const createSummary = (): Summary => ({
  versions: new Map(),
  starts: [],
  failedTables: 0,
  ownersWithGarbage: 0,
  unswept: '',
});

export const getStart = ({ starts }: Summary, version: number): Start =>
  starts.find((start) => start.version === version) ?? { version, arguments: [] };

export function writeSummary(
  writer: ByteWriter,
  { failedTables, ownersWithGarbage, starts, unswept, versions }: Summary,
): void {
  writer.text(JSON.stringify(starts.filter(({ version }) => version >= Math.min(...versions.keys()))));
  writer.u53(failedTables).u53(ownersWithGarbage).text(unswept).u32(versions.size);
  for (const [version, count] of [...versions].toSorted(([one], [other]) => one - other))
    writer.u32(version).u53(count);
}

export function readSummary(reader: ByteReader): Summary {
  return {
    starts: JSON.parse(reader.text()) as Start[],
    failedTables: reader.u53(),
    ownersWithGarbage: reader.u53(),
    unswept: reader.text(),
    versions: new Map(readMany(reader, () => [reader.u32(), reader.u53()] as const)),
  };
}
