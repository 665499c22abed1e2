/** The nodes that the units of `decoraft init --systemd` run. The numbers here must match those in the units. */
import { InvalidArgumentError } from 'commander';
import { getErrorMessageWithoutCode } from 'decoraft/internal/base';
import { parsePeers } from 'decoraft/internal/server';
import { UsageError } from './command.js';

interface Host {
  /** The output of `hostname`. */
  readonly name: string;
  /** An IP address or a DNS name, without a port. */
  readonly address: string;
}

export interface SystemdHosts {
  readonly hosts?: readonly Host[];
  readonly nodesPerHost?: number;
}

const EXAMPLE_HOSTS: readonly Host[] = [1, 2, 3].map((at) => ({
  name: `node-${at}`,
  address: `10.0.0.${at}`,
}));
const FIRST_NODE_PORT = 2100;
const FIRST_WEB_PORT = 3000;
/** A unit appends the two digits of its instance to its ports. */
const MAX_NODES_PER_HOST = 100;
/** Admits no character with a meaning in a unit or a Caddyfile. */
const HOST = /^([\w.-]+)=([\w.-]+|\[[\da-f:]+\])$/i;

const toInstance = (at: number): string => String(at).padStart(2, '0');

export function parseHosts(list: string): readonly Host[] {
  return list.split(',').map((item) => {
    const [, name, address] = HOST.exec(item.trim()) ?? [];
    if (name !== undefined && address !== undefined) return { name, address };
    throw new InvalidArgumentError(
      `'${item}' must be a host name and an address without a port, such as db-1=10.0.0.1.`,
    );
  });
}

export function parseNodesPerHost(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 1 && count <= MAX_NODES_PER_HOST) return count;
  throw new InvalidArgumentError(`It must be a whole number from 1 to ${MAX_NODES_PER_HOST}.`);
}

/**
 * Returns the values of the placeholders in `deployments/systemd/`. The first node of a host has the ID and the ports
 * of a host with one node, so a deployment can grow without moving its data.
 *
 * @throws UsageError if two nodes would have the same ID or address.
 */
export function describeHosts(
  service: string,
  { hosts = EXAMPLE_HOSTS, nodesPerHost = 1 }: SystemdHosts,
): Readonly<Record<'instances' | 'peers' | 'upstreams', string>> {
  const numbers = Array.from({ length: nodesPerHost }, (_, at) => at);
  const peers = hosts.flatMap((host) => numbers.map((at) => toPeer(host, at))).join();
  try {
    parsePeers(peers);
  } catch (cause) {
    throw new UsageError(`${getErrorMessageWithoutCode(cause)}; correct --hosts`, { cause });
  }
  const units = numbers.slice(1).map((at) => `${service}@${toInstance(at)}.service`);
  const toUpstreams = ({ address }: Host): string =>
    `to ${numbers.map((at) => `${address}:${FIRST_WEB_PORT + at}`).join(' ')}`;
  return { peers, instances: units.join(' '), upstreams: hosts.map(toUpstreams).join('\n\t') };
}

function toPeer({ address, name }: Host, at: number): string {
  const id = at === 0 ? name : `${name}-${toInstance(at)}`;
  return `${id}=${address}:${FIRST_NODE_PORT + at}`;
}
