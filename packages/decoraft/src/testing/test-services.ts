import {
  ADMIN_ROLE,
  createInstances,
  type InstancesOrFactories,
  is,
  parseOptions,
  type Principal,
} from '../toolkit/base/index.js';
import { type Cluster, connect } from '../toolkit/client/index.js';
import { memoryNetwork, type Service } from '../toolkit/rpc/index.js';
import { RpcServer, SERVER_TYPES } from '../toolkit/rpc/server/index.js';
import type { AccessOptions } from './options.js';
import { JSON_TOKENS } from './simulated-node.js';

const TESTER: Principal = { id: 'test', roles: [ADMIN_ROLE] };

const { authorize, defaultRoles, quotas, roles } = SERVER_TYPES;
const OPTIONS = is.options<AccessOptions>({ authorize, defaultRoles, quotas, roles });

/**
 * Serves services in memory, without a port, and returns a connection for the generated `createAppClient`. Calls take
 * the same path as in production, so `this.context`, roles, streams and events all work. Closing the connection
 * closes the server.
 *
 * The connection has the role `decoraft:admin`. To call as a user, pass `actAs` to a client.
 *
 * @param access `roles`, `defaultRoles`, `authorize` and `quotas`, as for `startNode`.
 * @throws DecoraftError `InvalidArgument` for an invalid service or option.
 * @example
 * ```ts
 * await using cluster = await testServices({ greeter: new Greeter() });
 * const { greeter } = createAppClient(cluster, { actAs: { id: 'ada' } });
 * ```
 */
export async function testServices(
  services: InstancesOrFactories<Service>,
  access: AccessOptions = {},
): Promise<Cluster> {
  parseOptions('testServices', OPTIONS, access);
  const network = memoryNetwork();
  const server = new RpcServer({
    ...access,
    address: 'test:1',
    auth: JSON_TOKENS,
    listener: network,
    variables: {},
  });
  for (const [name, service] of Object.entries(createInstances(services))) server.register(name, service);
  await server.listen();
  const cluster = await connect([server.address], { token: JSON.stringify(TESTER), transport: network });
  return cluster.on('statusChanged', ({ status }) => {
    if (status === 'closed') void server.close();
  });
}
