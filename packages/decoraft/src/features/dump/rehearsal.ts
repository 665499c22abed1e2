import { afterEventLoopTurn, DecoraftError, Secret } from '../../toolkit/base/index.js';
import {
  BEGIN_IMPORT,
  IMPORT_DATA,
  IMPORT_MACHINE,
  IMPORT_PIECE,
  type ImportCounts,
  type ImportOrigin,
  type ImportPiece,
  type ImportResult,
  type ImportTarget,
  machineId,
  type Operation,
  type OperationId,
} from '../../toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../toolkit/rpc/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { hasData, Pauses } from '../pauses/index.js';
import type { Replay } from '../replay/index.js';
import { applyLocally, type ClusterCopy } from './cluster-copy.js';

/** The arguments of `IMPORT_DATA`, for one group. */
export interface ImportRequest {
  readonly group: string;
  readonly machine: string;
  readonly key: string;
  readonly data: string;
  readonly overwrites: boolean;
  readonly origin: ImportOrigin | undefined;
  readonly version: number;
}

/** Receives an import. The requests for one key take effect in the order of their calls. */
export interface ImportDestination {
  /** Must precede the first request for that machine and group. See `BEGIN_IMPORT`. */
  begin(group: string, machine: string): Promise<ImportTarget>;
  store(request: ImportRequest): Promise<ImportResult>;
  /** `data` is the text of that property. Resolves when all parts of a split group have the result. */
  storePiece(group: string, piece: Omit<ImportPiece, 'data'>, data: string): Promise<ImportCounts>;
  isPaused(group: string, machine: string): Promise<boolean>;
  /** Whether any part of the group has data of the machine. */
  hasData(group: string, machine: string): Promise<boolean>;
  /** Must be awaited after about a thousand requests. */
  drain?(): Promise<void>;
}

/** Imports into a copy of the cluster, with the code that the cluster would run. So it finds the same errors. */
export class ImportRehearsal implements ImportDestination {
  readonly #copy: ClusterCopy;
  /** The parts of each group that the import has reached, the root first. */
  readonly #parts = new Map<string, Replay[]>();

  constructor(copy: ClusterCopy) {
    this.#copy = copy;
  }

  async begin(group: string, name: string): Promise<ImportTarget> {
    const parts = await this.#openParts(group);
    for (const { replica } of parts) {
      // As in the cluster, this may be the first use of the machine.
      const all = replica.upgrades.createFirstProposal();
      const machines = all.machines.filter(
        (one) => one.name === name && !replica.machines.activations.of(one.machine),
      );
      applyLocally(replica, { ...all, machines, onlyFirst: false });
    }
    return run(parts[0]!.replica, BEGIN_IMPORT, [name]) as ImportTarget;
  }

  async store({
    data,
    group,
    key,
    machine,
    origin,
    overwrites,
    version,
  }: ImportRequest): Promise<ImportResult> {
    const holder = this.#parts
      .get(group)!
      .find(
        ({ replica: { features, machines } }) =>
          key === '' || features.ownership.holds(machines.translateId(machineId(machine)), key),
      );
    return run(holder!.replica, IMPORT_DATA, [
      machine,
      key,
      new Secret(data),
      overwrites,
      origin,
      version,
    ]) as ImportResult;
  }

  async storePiece(group: string, piece: Omit<ImportPiece, 'data'>, data: string): Promise<ImportCounts> {
    const [root] = await this.#openParts(group);
    return run(root!.replica, IMPORT_PIECE, [{ ...piece, data: new Secret(data) }]) as ImportCounts;
  }

  async isPaused(group: string, machine: string): Promise<boolean> {
    const [root] = await this.#openParts(group);
    return root!.replica.get(Pauses).names.includes(machine);
  }

  async hasData(group: string, machine: string): Promise<boolean> {
    return (await this.#openParts(group)).some(({ replica }) => hasData(replica, machine));
  }

  async drain(): Promise<void> {
    for (const { replica } of [...this.#parts.values()].flat()) {
      // The end of an entry passes the changed rows to the disk.
      applyLocally(replica, { kind: 'advance-time' });
      await replica.rows.drain();
    }
    await new Promise<void>((resolve) => afterEventLoopTurn(resolve));
  }

  async close(): Promise<void> {
    for (const part of [...this.#parts.values()].flat()) await part.close();
  }

  async #openParts(group: string): Promise<readonly Replay[]> {
    const parts = this.#parts.getOrInsert(group, []);
    if (parts.length === 0) for await (const part of this.#copy.openParts(group)) parts.push(part);
    if (parts.length > 0) return parts;
    throw new DecoraftError('Unimplemented', `the cluster has no group ${group}; create it first`);
  }
}

function run({ commands }: Replica, { id }: Operation, args: readonly unknown[]): unknown {
  const call = { machine: IMPORT_MACHINE, operation: id as OperationId, args: encodeValue(args) };
  const outcome = commands.run(call, undefined, undefined);
  if (outcome.kind === 'error') throw new DecoraftError(outcome.code, outcome.message);
  return decodeValue(outcome.value);
}
