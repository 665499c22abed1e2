import type { Random } from 'decoraft/internal/base';
import type { Routes } from '../processes/names.js';
import { Link } from './link.js';
import { Wire } from './wire.js';

export interface FaultyNetworkOptions {
  /** Addresses of the nodes by id. */
  readonly nodes: Readonly<Record<string, string>>;
  /** Parties other than nodes that connect to nodes. */
  readonly clients: readonly string[];
  readonly random: Random;
}

/**
 * A proxy between each pair of parties. Nodes and clients reach each node through a separate port, so that a
 * single pair can be disconnected, even in one direction only.
 */
export class FaultyNetwork {
  readonly #nodes: Readonly<Record<string, string>>;
  readonly #links = new Map<string, Link>();
  readonly #wires = new Map<string, Wire>();

  private constructor(nodes: Readonly<Record<string, string>>) {
    this.#nodes = nodes;
  }

  static async open({ clients, nodes, random }: FaultyNetworkOptions): Promise<FaultyNetwork> {
    const network = new FaultyNetwork(nodes);
    for (const from of [...Object.keys(nodes), ...clients]) {
      for (const [to, address] of Object.entries(nodes)) {
        if (from === to) continue;
        const [host = '', port] = address.split(':');
        const target = { host, port: Number(port) };
        const link = await Link.open({
          target,
          there: network.wire(from, to),
          back: network.wire(to, from),
          random,
        });
        network.#links.set(getKey(from, to), link);
      }
    }
    return network;
  }

  /** Addresses through which `from` reaches each node. */
  getRoutes(from: string): Routes {
    return Object.fromEntries(
      Object.entries(this.#nodes).flatMap(([to, address]) => {
        const link = this.#links.get(getKey(from, to));
        return link ? [[address, link.address]] : [];
      }),
    );
  }

  /** The direction from one party to another, regardless of which one opened the connection. */
  wire(from: string, to: string): Wire {
    const key = getKey(from, to);
    const wire = this.#wires.get(key) ?? new Wire();
    this.#wires.set(key, wire);
    return wire;
  }

  /** Closes all connections between two parties. */
  reset(one: string, other: string): void {
    for (const link of this.#between(one, other)) link.reset();
  }

  /** Refuses connections between two parties, or accepts them again. */
  refuse(one: string, other: string, isRefusing: boolean): void {
    for (const link of this.#between(one, other)) link.isRefusing = isRefusing;
    if (isRefusing) this.reset(one, other);
  }

  /**
   * Closes the ports of all proxies to a node while `work` runs. Connections then fail with `ECONNREFUSED`,
   * as at the port of a dead process; an open proxy accepts them first.
   */
  async withClosedPorts(node: string, work: () => Promise<void>): Promise<void> {
    const links = [...this.#links].filter(([key]) => key.endsWith(getKey('', node))).map(([, link]) => link);
    await Promise.all([...links.map((link) => link.close()), work()]);
    await Promise.all(links.map((link) => link.listen()));
  }

  async close(): Promise<void> {
    for (const wire of this.#wires.values()) wire.set({ kind: 'pass' });
    await Promise.all([...this.#links.values()].map((link) => link.close()));
  }

  #between(one: string, other: string): readonly Link[] {
    return [getKey(one, other), getKey(other, one)].flatMap((key) => this.#links.get(key) ?? []);
  }
}

function getKey(from: string, to: string): string {
  return `${from}→${to}`;
}
