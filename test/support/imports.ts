/** Sends the calls of `decoraft import`, without its files and its own checks. */
import { type Cluster, Secret } from 'decoraft/client';
import {
  BEGIN_IMPORT,
  IMPORT_DATA,
  IMPORT_NAME,
  type ImportedData,
  type ImportOrigin,
  type ImportResult,
} from 'decoraft/internal/protocol';
import { encodeImportedData } from 'decoraft/internal/state-machine';

type Group = Pick<Cluster, 'command'>;

interface Target {
  readonly machine: string;
  /** Absent for a single machine. */
  readonly key?: string;
  readonly overwrites?: boolean;
  readonly origin?: ImportOrigin;
  readonly version?: number;
}

export async function beginImport(group: Group, machine: string): Promise<void> {
  await group.command(toCall(BEGIN_IMPORT, [machine]));
}

export function importData(
  group: Group,
  { key, machine, origin, overwrites = false, version }: Target,
  data: ImportedData,
): Promise<ImportResult> {
  const call = toCall(IMPORT_DATA, [
    machine,
    key ?? '',
    new Secret(encodeImportedData(data)),
    overwrites,
    origin,
    version,
  ]);
  return group.command({ ...call, key, keyMachine: machine }) as Promise<ImportResult>;
}

function toCall({ id, name }: typeof IMPORT_DATA, args: unknown[]) {
  return { machine: IMPORT_NAME, operation: id, name, args };
}
