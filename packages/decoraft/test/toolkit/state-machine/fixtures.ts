import { concatBytes, stableHash } from '../../../src/toolkit/base/index.js';
import {
  type MachineId,
  machineId,
  type Operation,
  type OperationId,
  type OperationTable,
  type Schema,
} from '../../../src/toolkit/protocol/index.js';
import type { ValueCodec } from '../../../src/toolkit/state-machine/index.js';
import {
  EMPTY_HEAD,
  encodeHead,
  type ReplicaSnapshotHeader,
} from '../../../src/toolkit/state-machine/snapshot/replica-snapshot.js';
import {
  BlockWriter,
  headBytes,
  snapshotEnd,
  machineHead,
} from '../../../src/toolkit/state-machine/snapshot/snapshot-stream.js';

/** A JSON codec for tests without a serialization library; `undefined` is encoded as no bytes. */
export const jsonCodec: ValueCodec = {
  encode: (value) => new TextEncoder().encode(value === undefined ? '' : JSON.stringify(value)),
  decode: (bytes) => (bytes.length === 0 ? undefined : JSON.parse(new TextDecoder().decode(bytes))),
};

type Signature = readonly [kind: Operation['kind'], ...parameters: Schema[]];

/** Builds an operation table like the generated ones from a short description. */
export function createTable(
  machine: string,
  signatures: Readonly<Record<string, Signature>>,
): OperationTable {
  const operations = Object.entries(signatures).map(([name, [kind, ...schemas]]): Operation => ({
    id: stableHash(name),
    name,
    kind,
    parameters: schemas.map((schema, at) => ({ name: `p${at}`, schema, optional: false })),
    result: { kind: 'unknown' },
  }));
  return { format: 1, machine, operations, types: {} };
}

/** The fields of a proposal that call an operation. */
export function call(machine: string, operation: string, ...args: unknown[]) {
  return {
    machine: machineId(machine),
    operation: stableHash(operation) as OperationId,
    args: jsonCodec.encode(args),
  };
}

export interface Image extends Partial<ReplicaSnapshotHeader> {
  readonly states: readonly { readonly machine: MachineId; readonly state: Uint8Array }[];
}

/** Encodes a snapshot, including invalid ones that no replica would write. */
export function encodeImage({ states, ...head }: Image): Uint8Array {
  const pieces = [headBytes(encodeHead({ ...EMPTY_HEAD, ...head }))];
  for (const { machine, state } of states) {
    const blocks = new BlockWriter();
    pieces.push(machineHead(machine), ...blocks.add(state), ...blocks.end());
  }
  return concatBytes([...pieces, snapshotEnd()]);
}
