import type { DecoraftError } from '../../base/index.js';
import { createNotLeaderError, createStartingError } from '../common/errors.js';
import type { HostPorts } from '../common/ports.js';
import type { BootstrappingNode } from '../members/bootstrap.js';
import type { Discovery } from '../peers/discovery.js';
import type { RaftNode } from './raft-node.js';

/**
 * The owner of a group's node. Exists before the node starts and after it stops, like the RPC services that
 * use it.
 */
export interface GroupHost {
  /** The name of the group. */
  readonly group: string;
  /** The running node; `undefined` before its log has begun and after it has stopped. */
  readonly servingNode: RaftNode | undefined;
  /** Set when this server must refuse all requests. */
  readonly outOfService: DecoraftError | undefined;
  /** Set if this server started with an empty disk. */
  readonly bootstrap: BootstrappingNode | undefined;
  readonly discovery: Discovery;
  readonly ports: HostPorts;
  /**
   * Set for a placed group. Returns addresses of probable members, which this server's log may not name yet.
   */
  readonly findHosts?: (() => readonly string[]) | undefined;
  /** Called when this server is no longer a member; may be called repeatedly. */
  handleRemoval(reason: DecoraftError): void;
}

/** @throws DecoraftError The reason why this server is out of service; `Unavailable` while it is starting. */
export function getStartedNode(host: GroupHost): RaftNode {
  const node = host.servingNode;
  if (!node) throw host.outOfService ?? createStartingError(host.ports);
  return node;
}

/** Like {@link getStartedNode}, and throws `NotLeader` unless the node leads. */
export function getLeaderNode(host: GroupHost): RaftNode {
  const node = getStartedNode(host);
  if (node.isElected) node.verification.assertUsable();
  if (!node.isLeader) throw createNotLeaderError(node);
  return node;
}
