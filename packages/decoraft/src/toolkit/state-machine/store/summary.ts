import type { ByteReader, ByteWriter } from '../../base/index.js';
import { type OperationTable, readMany } from '../../protocol/index.js';

/** A version of a machine, and the arguments that its constructor received. */
type Construction = Required<Pick<OperationTable, 'arguments' | 'version'>>;

/**
 * Facts about all tables of one machine, across its entities. Snapshots contain the summary, so a node finds its
 * pending work and the releases that it needs without reading any directory.
 */
export interface Summary {
  /** For each `TableHead.version`, the number of tables that have it. Empty if no table has rows. */
  readonly tablesByVersion: Map<number, number>;
  /** The constructor arguments of earlier versions. Migrating an old row needs an instance of its old class. */
  readonly constructions: Construction[];
  /** The number of tables with a row that could not be migrated or indexed. */
  failedTables: number;
  /** The number of machines or entities whose cleared tables still have rows to delete. */
  ownersWithGarbage: number;
}

export function createSummary(): Summary {
  return {
    tablesByVersion: new Map(),
    constructions: [],
    failedTables: 0,
    ownersWithGarbage: 0,
  };
}

/** Returns the oldest version of the machine that a row may still have; `Infinity` if there are no rows. */
export function getOldestVersion({ tablesByVersion }: Summary): number {
  return Math.min(...tablesByVersion.keys());
}

/** Returns how to construct the class of an earlier version. A version that is not recorded had no arguments. */
export function getConstruction({ constructions }: Summary, version: number): Construction {
  return constructions.find((construction) => construction.version === version) ?? { version, arguments: [] };
}

export function writeSummary(writer: ByteWriter, summary: Summary): void {
  const { constructions, failedTables, ownersWithGarbage, tablesByVersion } = summary;
  const oldestVersion = getOldestVersion(summary);
  const neededConstructions = constructions.filter(({ version }) => version >= oldestVersion);
  writer.text(JSON.stringify(neededConstructions));
  writer.u53(failedTables).u53(ownersWithGarbage);
  // The versions are sorted because replicas compare these bytes, and the order of the Map depends on its history.
  const counts = [...tablesByVersion].toSorted(([one], [other]) => one - other);
  writer.u32(counts.length);
  for (const [version, count] of counts) writer.u32(version).u53(count);
}

export function readSummary(reader: ByteReader): Summary {
  return {
    constructions: JSON.parse(reader.text()) as Construction[],
    failedTables: reader.u53(),
    ownersWithGarbage: reader.u53(),
    tablesByVersion: new Map(readMany(reader, () => [reader.u32(), reader.u53()] as const)),
  };
}
