/** The services that describe a server: health and reflection. */
import type { Clock } from '../../base/index.js';
import { groupServiceName } from '../../protocol/index.js';
import { toUrgentService } from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import { HEALTH_SERVICE, type HealthStatus, REFLECTION_SERVICE } from '../../service/client.js';
import { Health, type HostedMachine, Reflection } from '../../service/standard/index.js';
import type { ServedGroup } from './feature.js';
import type { RaftService } from './raft-service.js';

/** Options of {@link addHealth} and {@link addReflection}. */
export interface StandardServicesOptions {
  readonly server: RpcServer;
  /** Returns the current Raft groups of the server; none by default. */
  readonly groups?: () => Iterable<RaftService>;
  /** The system clock by default. */
  readonly clock?: Clock;
}

/**
 * Adds the health service {@link HEALTH_SERVICE} to a server. A registered service is `serving`. A Raft group
 * and its machines are while this node takes part in it and has a leader. The server as a whole is while all
 * its groups are.
 *
 * @returns The service, to `set` further statuses and to `drain` it before the server closes.
 */
export function addHealth({ clock, groups = () => [], server }: StandardServicesOptions): Health {
  const health = new Health({
    statusOf: (service) => getStatus(service, server, [...groups()]),
    ...(clock && { clock }),
  });
  server.register(HEALTH_SERVICE, toUrgentService(health));
  return health;
}

/**
 * Adds the reflection service {@link REFLECTION_SERVICE} to a server, which lists its services and machines.
 */
export function addReflection({ groups = () => [], server }: StandardServicesOptions): void {
  reflect(server, groups);
}

/** Like {@link addReflection}, also for groups that run on other nodes. */
export function reflect(server: RpcServer, groups: () => Iterable<ServedGroup>): void {
  const machines = (): readonly HostedMachine[] =>
    [...groups()].flatMap(({ group, machines: hosted }) =>
      [...hosted].map(([name, machine]) => ({ name, group, machine })),
    );
  server.register(REFLECTION_SERVICE, new Reflection({ services: () => server.services(), machines }));
}

function getStatus(service: string, server: RpcServer, groups: readonly RaftService[]): HealthStatus {
  if (service === '') return toHealthStatus(groups.every((raft) => raft.isServing));
  const own = groups.find(({ group }) => groupServiceName(group) === service);
  if (own) return toHealthStatus(own.isServing);
  if (server.services().some(({ name }) => name === service)) return 'serving';
  const hostingGroups = groups.filter(({ machines }) => machines.has(service));
  return hostingGroups.length === 0
    ? 'unknown'
    : toHealthStatus(hostingGroups.every((raft) => raft.isServing));
}

function toHealthStatus(isServing: boolean): HealthStatus {
  return isServing ? 'serving' : 'not-serving';
}
