import { hostname, networkInterfaces } from 'node:os';
import { DecoraftError, readVariable, type VariableName, type Variables } from '../toolkit/base/index.js';
import { checkNodeName } from '../toolkit/protocol/index.js';
import { formatAddress, isLoopback } from '../toolkit/rpc/index.js';
import {
  findListedAddress,
  isWildcard,
  parsePeers,
  type Peers,
  splitAddress,
} from '../toolkit/server/index.js';
import type { NodeOptions } from './options.js';

/** The options that differ between deployments of one program. */
export interface Placement {
  readonly id: string;
  readonly peers: Peers;
  readonly dataDir: string;
  readonly listen: string;
  /** Omitted if the address in `peers` applies. */
  readonly advertise?: string;
}

/** The host or container of a node. */
export interface Environment {
  readonly variables: Variables;
  readonly hostName: string;
  /** Lists the IP addresses at which other hosts may reach it: neither loopback nor link-local IPv6. */
  readonly listAddresses: () => readonly string[];
}

const SINGLE_NODE_ADDRESS = '127.0.0.1:2100';

/** Kubernetes sets the first in every pod. Podman and the Dockerfile of `decoraft init` set the second. */
const CONTAINER_VARIABLES = ['KUBERNETES_SERVICE_HOST', 'container'];
/** The default host name in Docker. */
const CONTAINER_ID = /^[\da-f]{12}$/;

/** Contains the default directory of each node. */
export const DEFAULT_PARENT = './data';

export function readEnvironment(): Environment {
  return {
    variables: process.env,
    hostName: hostname(),
    listAddresses: () =>
      Object.values(networkInterfaces())
        .flatMap((addresses) => addresses ?? [])
        .filter(({ internal, scopeid }) => !internal && !scopeid)
        .map(({ address }) => address),
  };
}

/**
 * Completes options from environment variables, and then from defaults. An empty variable counts as missing.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function resolvePlacement(options: Partial<Placement>, environment: Environment): Placement {
  const read = (name: VariableName): string | undefined => readVariable(environment.variables, name);
  const {
    id = read('DECORAFT_ID') ?? environment.hostName,
    dataDir = read('DECORAFT_DATA') ?? `${DEFAULT_PARENT}/${id}`,
    peers = read('DECORAFT_PEERS'),
    listen = read('DECORAFT_LISTEN'),
    advertise = read('DECORAFT_ADVERTISE'),
  } = options;
  checkNodeName(id);
  if (listen !== undefined) splitAddress(listen, 'listen (DECORAFT_LISTEN)');
  if (advertise !== undefined) splitAddress(advertise, 'advertise (DECORAFT_ADVERTISE)');
  const parsed = peers === undefined ? undefined : parsePeers(peers);
  const listed = parsed && findListedAddress(parsed, id);
  const bound = listen ?? (parsed && !parsed.list ? `[::]:${parsed.port}` : undefined);
  const address = advertise ?? listed ?? toReachable(bound ?? SINGLE_NODE_ADDRESS, environment);
  return {
    id,
    dataDir,
    peers: peers ?? { [id]: address },
    listen: listen ?? toBindable(listed ?? address),
    ...(address !== listed && { advertise: address }),
  };
}

/**
 * Returns the addresses of a plain server: the one to listen on, and the one at which others reach it.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function resolveAddresses(
  options: Pick<NodeOptions, 'advertise' | 'listen'>,
  environment: Environment,
): { readonly listen: string; readonly advertise: string } {
  const { advertise, listen } = resolvePlacement({ ...options, id: 'server' }, environment);
  if (!isWildcard(advertise!)) return { listen, advertise: advertise! };
  const message = `advertise (DECORAFT_ADVERTISE) must be an address at which others reach this server, got ${advertise}`;
  throw new DecoraftError('InvalidArgument', `${message}; use a wildcard only in listen`);
}

/**
 * Returns the option, `DECORAFT_ZONE` or the name of the host. A container has a name of its own, which would make two
 * nodes on one host look independent. Its zone is therefore empty, unless all nodes share its loopback address.
 */
export function resolveZone(
  option: string | undefined,
  { advertise, id, peers }: Placement,
  { hostName, variables }: Environment,
): string {
  const given = option ?? readVariable(variables, 'DECORAFT_ZONE');
  if (given !== undefined) return given;
  const isContainer = CONTAINER_VARIABLES.some((name) => variables[name]) || CONTAINER_ID.test(hostName);
  if (!isContainer) return hostName;
  const address = advertise ?? findListedAddress(parsePeers(peers), id)!;
  return isLoopback(splitAddress(address, 'the address of this node').host) ? hostName : '';
}

/** Replaces a wildcard by the only address of this host. Prefers IPv4, like the lookup of peers. */
function toReachable(listen: string, { listAddresses }: Environment): string {
  if (!isWildcard(listen)) return listen;
  const { host, port } = splitAddress(listen, 'listen');
  const all = listAddresses();
  const ipv4 = all.filter((address) => !address.includes(':'));
  const usesIpv4 = ipv4.length > 0 || host === '0.0.0.0';
  const addresses = usesIpv4 ? ipv4 : all;
  if (addresses.length === 1) return formatAddress({ host: addresses[0]!, port });
  const family = usesIpv4 ? 'IPv4' : 'IP';
  throw new DecoraftError(
    'InvalidArgument',
    `cannot choose this node's address among the host's ${family} addresses (${addresses.join(', ') || 'none'}); ` +
      'set advertise (DECORAFT_ADVERTISE) to the host:port at which the other nodes reach it',
  );
}

/**
 * Replaces a host name by all interfaces: the name may not resolve yet, or resolve to loopback on its own
 * host. `::` accepts both IPv6 and IPv4, and only IPv4 on a host without IPv6.
 */
function toBindable(address: string): string {
  const { host, port } = splitAddress(address, 'the address of this node');
  const isName = !isLoopback(host) && !/^[\d.]+$|:/.test(host);
  return isName ? formatAddress({ host: '::', port }) : address;
}
