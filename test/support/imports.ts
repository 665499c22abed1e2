/** Sends the calls of `decoraft import`, without its files and its own checks. */
import { type Cluster, Secret } from 'decoraft/client';
import { bytesToKey } from 'decoraft/internal/base';
import {
  BEGIN_IMPORT,
  IMPORT_DATA,
  IMPORT_NAME,
  IMPORT_PIECE,
  type ImportCounts,
  type ImportedData,
  type ImportedWhole,
  type ImportOrigin,
  type ImportResult,
} from 'decoraft/internal/protocol';
import { encodeImportedData, encodeState } from 'decoraft/internal/state-machine';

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

/** Sends a whole in two pieces, and runs `between` after the first. */
export async function importWhole(
  group: Group,
  name: string,
  whole: ImportedWhole,
  between?: () => Promise<unknown>,
): Promise<ImportCounts> {
  const text = bytesToKey(encodeState(whole, name));
  const common = {
    name,
    source: 'test',
    hash: 'test',
    dumpedMs: Date.now(),
    overwrites: false,
    isTrial: false,
    size: text.length,
  };
  const send = (offset: number, end?: number) =>
    group.command(toCall(IMPORT_PIECE, [{ ...common, offset, data: new Secret(text.slice(offset, end)) }]));
  const middle = text.length >> 1;
  await send(0, middle);
  await between?.();
  return send(middle) as Promise<ImportCounts>;
}

function toCall({ id, name }: typeof IMPORT_DATA, args: unknown[]) {
  return { machine: IMPORT_NAME, operation: id, name, args };
}
