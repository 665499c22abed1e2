import { type Brand, DecoraftError, stableHash } from '../base/index.js';

/** Identifies a machine within its group: the stable hash of the name used at registration. */
export type MachineId = Brand<number, 'MachineId'>;
/** Identifies a method or event within its machine: the stable hash of its name. */
export type OperationId = Brand<number, 'OperationId'>;
/** Identifies a client's session. It follows from the index of the entry that opened it. 0 means no session. */
export type SessionId = Brand<number, 'SessionId'>;
/** Identifies a subscription: the log index of the entry that created it. */
export type SubscriptionId = Brand<number, 'SubscriptionId'>;
/**
 * Identifies a timer of a machine. Timers are numbered from 1 in the order of scheduling. May be stored in a
 * field.
 */
export type TimerId = Brand<number, 'TimerId'>;

/** The machine that hosts all others. */
export const MASTER_MACHINE = 0 as MachineId;
/** The machine that manages members, sessions and subscriptions. */
export const CONFIGURATION_MACHINE = 1 as MachineId;

/** Name of the built-in machine that lists the others: `new MasterClient(cluster, MASTER_NAME).machines()`. */
export const MASTER_NAME = 'decoraft.master';
/**
 * Name of the built-in machine for `new ConfigurationClient(cluster, CONFIGURATION_NAME)`, which has `members()`,
 * `sessions()`, `subscriptions()` and `limits()`.
 */
export const CONFIGURATION_NAME = 'decoraft.configuration';

/** Whether the ID is reserved for one of the built-in machines. */
export const isReservedMachine = (id: MachineId): boolean =>
  id === MASTER_MACHINE || id === CONFIGURATION_MACHINE;

export function machineId(name: string): MachineId {
  if (name === MASTER_NAME) return MASTER_MACHINE;
  return name === CONFIGURATION_NAME ? CONFIGURATION_MACHINE : (stableHash(name) as MachineId);
}
export const operationId = (name: string): OperationId => stableHash(name) as OperationId;

/** Name of the RPC service of a Raft group. */
export const groupServiceName = (group: string): string => `decoraft.group.${group}`;

/** The group that a server hosts by default. */
export const DEFAULT_GROUP = 'main';

/** Group names are used for directories. No capital letters, because some file systems ignore case. */
const GROUP_NAME = /^[a-z0-9][a-z0-9_-]{0,63}$/;
const WINDOWS_DEVICE = /^(?:aux|con|nul|prn|com[1-9]|lpt[1-9])$/;

/**
 * Checks the name of a Raft group and returns it.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid name.
 */
export function checkGroupName(name: unknown): string {
  if (typeof name === 'string' && WINDOWS_DEVICE.test(name)) {
    const message = `a group cannot be called ${name}, because no directory on Windows can; choose another name`;
    throw new DecoraftError('InvalidArgument', message);
  }
  if (typeof name === 'string' && GROUP_NAME.test(name)) return name;
  throw new DecoraftError(
    'InvalidArgument',
    `the name of a group must have 1 to 64 lower-case letters, digits, dashes and underscores, and start with a letter or ` +
      `digit; got ${JSON.stringify(name)}`,
  );
}

/** Returns the beginning of the ID of every cluster that is restored from this history of a backup. */
export function getSuccessorPrefix(historyId: string): string {
  return stableHash(historyId).toString(16).padStart(8, '0');
}

/**
 * Returns the ID of the first cluster of a *line*: a cluster, and all that have replaced it, directly or not. A restored
 * copy begins a line of its own. A successor has this ID at the end of its own, so it needs no backup to find its line.
 */
export function getClusterLine(clusterId: string): string {
  return clusterId.slice(clusterId.lastIndexOf('.') + 1);
}

/** Returns the whole ID of a cluster that replaces another. */
export function continueLine(newId: string, replacedId: string): string {
  return `${newId}.${getClusterLine(replacedId)}`;
}
