import { markCopy } from '../base/index.js';
import type { Cluster } from './cluster.js';
import type { ServerLocator } from './owners.js';
import { type ServiceCaller, type ServiceName, type ServiceTarget } from './service-calls.js';
import { type RemoteService, remoteService } from './service-client.js';

/**
 * One node or plain server, from `cluster.node(address)` or `ring.node(key)`: calls its instances of the services.
 * Closed with the cluster connection.
 */
export class ClusterNode implements ServiceTarget {
  static {
    markCopy(this.prototype);
  }

  readonly services: ServiceCaller;
  readonly #locator: ServerLocator;

  /** @internal */
  constructor(cluster: Cluster, locator: ServerLocator) {
    this.services = cluster.services.at(locator);
    this.#locator = locator;
  }

  /**
   * For a node that follows a function, this is its last answer.
   *
   * @throws DecoraftError `Unavailable` before that answer, and for the node of a ring while the key has no owner.
   */
  get address(): string {
    return this.#locator.getAddress();
  }

  /** Returns an untyped client of a service on this node. */
  service(name: ServiceName): RemoteService {
    return remoteService(this, name);
  }
}
