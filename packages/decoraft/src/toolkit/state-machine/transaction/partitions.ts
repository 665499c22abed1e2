/**
 * Keeps the calls of a partitioned class within its partition. The checks do not depend on whether the group is split,
 * so a mistake fails in the first test. See `protocol/partitions.ts`.
 */
import { findIndexPartition, getPartition, hasPartitions, isLocalIndex } from '../../protocol/index.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { BoundOperation } from '../instances/operation.js';
import { refuseCall } from './receivers.js';

export interface PartitionedCaller {
  readonly machine: RegisteredMachine;
  /** Takes the place of the key for the access rule of an index: the partition that is being listed, if any. */
  readonly partition?: string | undefined;
}

/** @throws DecoraftError `InvalidArgument` */
export function assertReachesEntity(
  caller: PartitionedCaller,
  { name, table }: RegisteredMachine,
  key: string,
): void {
  const own = findOwnPartition(caller);
  if (own === undefined || getPartition(key, hasPartitions(table)) === own) return;
  const remedy = getPartition(key, true) === own ? toDeclaration(table.machine) : 'send it a message';
  refuseOutside(caller, `${name}[${JSON.stringify(key)}]`, remedy);
}

/** @throws DecoraftError `InvalidArgument` */
export function assertReachesIndex(caller: PartitionedCaller, index: BoundOperation, prefix: unknown): void {
  const { table } = index.machine;
  const own = findOwnPartition(caller);
  if (own === undefined || findIndexPartition(table, index.name, prefix) === own) return;
  if (!hasPartitions(table)) refuseOutside(caller, index.where, toDeclaration(table.machine));
  if (!isLocalIndex(table, index.name))
    refuseOutside(caller, `the global index ${index.where}`, 'let the client list it');
  refuseOutside(caller, `this range of ${index.where}`, 'begin its prefix with the partition');
}

/** Returns `undefined` for a class that may reach the whole group. */
function findOwnPartition({ machine, partition }: PartitionedCaller): string | undefined {
  if (!hasPartitions(machine.table)) return undefined;
  if (machine.key !== undefined) return getPartition(machine.key, true);
  return (
    partition ??
    refuseCall(
      `the rule of an index of ${machine.name} can only read entities if the range lies in one partition`,
    )
  );
}

const toDeclaration = (className: string): string =>
  `declare \`static readonly partitioned = true\` in ${className}`;

function refuseOutside(caller: PartitionedCaller, receiver: string, remedy: string): never {
  const partition = JSON.stringify(findOwnPartition(caller));
  return refuseCall(
    `${caller.machine.name} only reaches its partition ${partition}, and not ${receiver}; ${remedy}`,
  );
}
