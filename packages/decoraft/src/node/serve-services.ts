/** The parts that a node and a plain server share: the port with its security, and the user's services. */
import { DecoraftError } from '../toolkit/base/index.js';
import type { Service } from '../toolkit/rpc/index.js';
import { RpcServer } from '../toolkit/rpc/server/index.js';
import type { NodePorts } from '../toolkit/server/index.js';
import type { NodeDescription, ServiceRegistration } from './options.js';

type ServerDescription = Omit<NodeDescription, 'id' | 'machines' | 'onFatal' | 'peers'>;

export function createServer(
  node: ServerDescription,
  address: string,
  ports: Partial<Pick<NodePorts, 'clock' | 'listener' | 'logger' | 'soon' | 'variables'>>,
): RpcServer {
  const { clock, listener, logger, soon, variables } = ports;
  const { insecure, interceptors, limits, origins } = node;
  const { auth, authorize, defaultRoles, isRevoked, quotas, roles, secret, tls, visitors } = node;
  const security = { auth, authorize, defaultRoles, isRevoked, quotas, roles, secret, tls, visitors };
  return new RpcServer({
    ...security,
    address,
    clock,
    insecure,
    interceptors,
    limits,
    listener,
    logger,
    origins,
    soon,
    variables,
  });
}

/**
 * Registers the services of a node. Throws like `RpcServer.register`.
 *
 * @param started Settles when `startNode` has returned the node, or failed. Until then, calls wait within
 *   their deadlines: handlers may use the node, and the port opens earlier because nodes need each other to
 *   start.
 */
export function registerServices(
  server: RpcServer,
  services: Readonly<Record<string, Service | ServiceRegistration>>,
  started: Promise<void>,
): void {
  for (const [name, registration] of Object.entries(services)) {
    const { service, ...options } = isRegistration(registration) ? registration : { service: registration };
    const stated: unknown = Reflect.get(service.constructor ?? Object, 'service');
    // Further names are allowed, because runs of earlier releases may call a former one.
    if (typeof stated === 'string' && !Object.hasOwn(services, stated)) {
      const problem = `${service.constructor.name} states \`service = '${stated}'\`, but is registered as ${name}`;
      throw new DecoraftError('InvalidArgument', `${problem}; pass \`services\` of generated/server.js`);
    }
    server.register(name, service, { ...options, ready: started });
  }
}

export function listServices(
  services: Readonly<Record<string, Service | ServiceRegistration>>,
): [string, Service][] {
  return Object.entries(services).map(([name, given]) => [
    name,
    isRegistration(given) ? given.service : given,
  ]);
}

/** A service may also have a field named `service`, but only a service has `methods`. */
function isRegistration(given: Service | ServiceRegistration): given is ServiceRegistration {
  return 'service' in given && !('methods' in given);
}
