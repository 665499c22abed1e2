/**
 * # The address of a visitor
 *
 * A visitor has no ID, so its quotas belong to its address. A proxy appends the address of its caller to the header
 * `X-Forwarded-For`. The start of that list comes from the visitor, and may say anything. So the list is read from its
 * end, and only for as long as each entry was written by a trusted proxy.
 */
import { BlockList, isIP, isIPv4 } from 'node:net';
import { DecoraftError } from '../../base/index.js';
import { getHost, getNetwork } from './network.js';

/** The origin of a connection or of an HTTP request. */
export interface Sender {
  /** `host:port` of the other end of the socket. */
  readonly remoteAddress: string;
  /** The header `X-Forwarded-For`. */
  readonly forwardedFor?: string | undefined;
}

export class VisitorAddresses {
  readonly #proxies = new BlockList();

  /** @throws DecoraftError `InvalidArgument` */
  constructor(trustedProxies: readonly string[] = []) {
    for (const proxy of trustedProxies) {
      const [, host = '', bits] = /^([^/]*)(?:\/(\d+))?$/.exec(proxy) ?? [];
      const maxBits = isIPv4(host) ? 32 : 128;
      if (!isIP(host) || Number(bits) > maxBits) {
        const problem = `${JSON.stringify(proxy)} is not an IP address or a network`;
        const message = `visitors.trustedProxies: ${problem}; write it like '10.0.0.9' or '10.0.0.0/8'`;
        throw new DecoraftError('InvalidArgument', message);
      }
      this.#proxies.addSubnet(host, Number(bits ?? maxBits), getFamily(host));
    }
  }

  /** Whether the sender has a header `X-Forwarded-For`, but is not a trusted proxy. */
  ignoresHeader({ forwardedFor, remoteAddress }: Sender): boolean {
    return forwardedFor !== undefined && !this.#isTrusted(getHost(remoteAddress));
  }

  /** Returns an IPv4 address or an IPv6 network. A transport without IP addresses has other names for its hosts. */
  find(sender: Sender): string {
    return getNetwork(this.findHost(sender));
  }

  /** Returns the whole address of the caller, without a port. */
  findHost({ forwardedFor = '', remoteAddress }: Sender): string {
    const reported = forwardedFor.split(',');
    let host = getHost(remoteAddress);
    while (this.#isTrusted(host)) {
      const caller = getHost(reported.pop()?.trim() ?? '');
      if (!isIP(caller)) break;
      host = caller;
    }
    return host;
  }

  #isTrusted(host: string): boolean {
    return isIP(host) !== 0 && this.#proxies.check(host, getFamily(host));
  }
}

const getFamily = (host: string) => (isIPv4(host) ? 'ipv4' : 'ipv6');
