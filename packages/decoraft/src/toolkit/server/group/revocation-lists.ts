/** Marks the machines that revoke tokens. Generated code loads this file, so it only imports types. */
import type { Cluster } from '../../client/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import type { StateMachine } from '../../state-machine/index.js';

/** A server's copy of the revocations in a machine. */
export interface RevocationList {
  /** Like the option `isRevoked`. Must throw for the tokens that it covers, while the list is missing or outdated. */
  readonly isRevoked: NonNullable<RpcServer['options']['isRevoked']>;
  /** Loads the list, and keeps it current until the connection is closed. Is called again if it rejects. */
  follow(cluster: Cluster): Promise<void>;
}

const listFactories = new WeakMap<StateMachine, () => RevocationList>();

/** Makes each server that serves this machine, and has authentication, follow a list of its own. Returns the machine. */
export function withRevocations<Machine extends StateMachine>(
  machine: Machine,
  createList: () => RevocationList,
): Machine {
  listFactories.set(machine, createList);
  return machine;
}

export function createRevocationList(machine: StateMachine): RevocationList | undefined {
  return listFactories.get(machine)?.();
}
