/** Tells the HTTP API what this node serves. */
import type { ApiOperation } from '../../toolkit/protocol/index.js';
import { isProxied, type RpcServer } from '../../toolkit/rpc/server/index.js';
import { findServiceTable } from '../../toolkit/service/standard/index.js';
import {
  isEntities,
  getFormerNames,
  getOperationRoles,
  getOperations,
  getOriginal,
  needsSession,
} from '../../toolkit/state-machine/index.js';
import type { NodePorts, RaftService, ServedGroup } from '../../toolkit/server/index.js';
import { isOwnHost } from '../monitoring/index.js';
import { HttpApi, type ServedTarget } from './http-api.js';

interface HttpOptions extends Pick<NodePorts, 'clock' | 'logger' | 'random'> {
  readonly server: RpcServer;
  /** The main group first; empty on a plain server. */
  readonly groups: ReadonlyMap<string, RaftService>;
  /** Returns the groups of this node, and those that it relays. */
  readonly listServed: () => readonly ServedGroup[];
  readonly origins: readonly string[];
  readonly insecure: boolean;
}

export function createHttpApi({ groups, insecure, listServed, ...options }: HttpOptions): HttpApi {
  const { server } = options;
  let known: { readonly revision: string; readonly targets: readonly ServedTarget[] } | undefined;
  return new HttpApi({
    ...options,
    getAddress() {
      const [main] = groups.values();
      return main?.members.find(({ id }) => id === main.id)?.address ?? server.address;
    },
    getTargets() {
      let draftCount = 0;
      for (const { replica } of groups.values()) draftCount += replica.machines.refreshed.length;
      // A group is a service too.
      const revision = `${server.revision}/${groups.size}/${draftCount}`;
      if (known?.revision !== revision) known = { revision, targets: listTargets(server, listServed()) };
      return known.targets;
    },
    isOwnHost: (request) => isOwnHost(request, groups.values()) && (insecure || !isProxied(request)),
  });
}

function listTargets(server: RpcServer, groups: readonly ServedGroup[]): readonly ServedTarget[] {
  const machines = groups.flatMap((group) =>
    Array.from(group.machines, ([name, machine]): ServedTarget => {
      const { operations, types } = getOperations(machine);
      const kind = isEntities(machine) ? 'entities' : 'machine';
      return {
        name,
        formerNames: getFormerNames(machine),
        kind,
        operations,
        types,
        group,
        getAccess: (each) => getOperationRoles(machine, each),
        needsSession: (command, args) => needsSession(getOriginal(machine), command.name, () => args),
      };
    }),
  );
  const services = server.services().flatMap((service): ServedTarget[] => {
    const table = findServiceTable(service);
    const { id, methods, name } = service;
    const getAccess = (operation: ApiOperation) => methods.find((each) => each.id === operation.id)?.access;
    return table
      ? [{ name, id, kind: 'service', operations: table.methods, types: table.types, getAccess }]
      : [];
  });
  return [...machines, ...services].filter(({ name }) => !name.startsWith('decoraft.'));
}
