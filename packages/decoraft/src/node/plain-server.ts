/** A server with services, but without a Raft group and without a data directory. */
import { createHttpApi } from '../features/http/index.js';
import { addMonitor } from '../features/monitoring/index.js';
import {
  afterEventLoopTurn,
  assertSpelling,
  createInstances,
  DecoraftError,
  runDisposer,
  secureRandom,
  systemClock,
} from '../toolkit/base/index.js';
import { API_PATH, PLAIN_SERVER_SERVICE, type PlainServerReport } from '../toolkit/protocol/index.js';
import {
  createFunctionService,
  formatAddress,
  isBuiltInService,
  parseAddress,
} from '../toolkit/rpc/index.js';
import type { SimulatedHost } from '../toolkit/rpc/server/index.js';
import { addHealth, addReflection, splitAddress, StartChecks } from '../toolkit/server/index.js';
import type { DecoraftNode } from './assemble-node.js';
import { checkPlainServerOptions } from './check-options.js';
import { type Environment, readEnvironment, resolveAddresses } from './environment.js';
import type { PlainServerOptions } from './options.js';
import { assertNotIntercepted } from './program.js';
import { createServer, registerServices } from './serve-services.js';
import { Shutdown } from './shutdown.js';

/** A running server without a Raft group. */
export interface PlainServer extends Pick<DecoraftNode, 'health' | 'http' | 'monitor' | 'server'> {
  /**
   * The address at which others reach it, for `Member.join`: the option `advertise`, or else `listen` with the actual
   * port, and with the only IP address of the host in place of a wildcard.
   */
  readonly address: string;
  /** Refuses new calls, ends all streams and subscriptions, and waits up to `shutdownTimeoutMs` for running calls. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Implements `startNode` for `machines: false`. */
export async function startPlainServer(
  options: PlainServerOptions,
  simulated: SimulatedHost | undefined,
): Promise<PlainServer> {
  assertNotIntercepted();
  const environment = simulated ? describeSimulated(simulated) : readEnvironment();
  assertSpelling(environment.variables, ['NODE_ENV']);
  checkPlainServerOptions(options, environment.variables);
  const { advertise, listen } = resolveAddresses(options, environment);
  const server = createServer(options, listen, { ...(options.logger && { logger: options.logger }) });
  const { clock = systemClock, insecure, logger } = server.options;
  const started = Promise.withResolvers<void>();
  // The caller receives the reason of a failed start, and no service may be waiting.
  started.promise.catch(() => undefined);
  registerServices(server, createInstances(options.services ?? {}), started.promise);
  const health = options.health === false ? undefined : addHealth({ server, clock });
  const monitor = addMonitor({ server, groups: () => [], health, token: options.monitorToken });
  if (options.reflection !== false) addReflection({ server });
  const report = async (): Promise<PlainServerReport> => ({
    services: server.services().flatMap(({ name }) => (isBuiltInService(name) ? [] : name)),
    problems: (await monitor.checkCluster()).problems,
  });
  server.register(PLAIN_SERVER_SERVICE, createFunctionService({ report }));
  const { origins = [] } = options;
  const withoutGroups = { groups: new Map(), listServed: () => [] };
  const http = createHttpApi({
    ...withoutGroups,
    clock,
    insecure,
    logger,
    origins,
    random: secureRandom,
    server,
  });
  if (options.http) server.serveApi(API_PATH, http.handle);
  const shutdown = new Shutdown({ server, http, health, timeoutMs: options.shutdownTimeoutMs });
  const close = async (): Promise<void> => {
    await shutdown.finish();
    await server.close();
  };
  const checks = new StartChecks(server, logger, () => []);
  try {
    checks.assertSafe();
    await server.listen();
  } catch (thrown) {
    started.reject(new DecoraftError('Unavailable', 'the server did not start'));
    await close();
    throw DecoraftError.from(thrown);
  }
  checks.warn();
  // Release waiting calls after the caller has received the server.
  afterEventLoopTurn(started.resolve);
  const { host, port } = splitAddress(advertise, 'advertise');
  const address = port === 0 ? formatAddress({ host, port: parseAddress(server.address).port }) : advertise;
  return { server, health, monitor, http, address, close, [Symbol.asyncDispose]: () => runDisposer(close) };
}

/** The variables of the real process must not influence a simulation. */
function describeSimulated({ id }: SimulatedHost): Environment {
  return { variables: { DECORAFT_LISTEN: `${id}:0` }, hostName: id, listAddresses: () => [id] };
}
