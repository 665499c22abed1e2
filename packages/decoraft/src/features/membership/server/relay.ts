import { DecoraftError } from '../../../toolkit/base/index.js';
import type { Cluster } from '../../../toolkit/client/index.js';
import { HeartbeatsClient } from '../heartbeats/generated/heartbeats.client.js';
import type { RelayHeartbeat } from '../heartbeats/heartbeats.service.js';
import { heartbeatServiceName } from '../records.js';
import { HEARTBEAT_TIMEOUT_MS } from './membership.js';

interface Hosts {
  /** Returns the addresses of the other nodes that may host the group. */
  findHosts(group: string): readonly string[];
  /** Returns a client with the rights of this node. */
  connect(): Promise<Cluster>;
}

/**
 * Sends each heartbeat to all hosts at once, so that a host that hangs cannot cost a member its lease. Only
 * the leader accepts it, and no host passes it on.
 */
export function createHeartbeatRelay(group: string, hosts: Hosts): RelayHeartbeat {
  const service = heartbeatServiceName(group);
  const options = { timeoutMs: HEARTBEAT_TIMEOUT_MS };
  return async (member) => {
    const cluster = await hosts.connect();
    const calls = hosts
      .findHosts(group)
      .map((address) => new HeartbeatsClient(cluster.node(address), service, options).beatHere(member));
    return Promise.any(calls).catch((cause: unknown) => {
      throw new DecoraftError('NotLeader', `found no leader of group ${group}; retry later`, { cause });
    });
  };
}
